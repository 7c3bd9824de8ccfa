// Package externalkms encrypts and decrypts at AWS KMS and at Vault's transit engine, to move ciphertexts in and out. Addresses and
// credentials come from where those products' own tools take them. No address that gets a plaintext is assumed.
package externalkms

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path"
	"strings"
	"time"

	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"

	"chancery/internal/awsauth"
	"chancery/internal/certfile"
	"chancery/internal/egress"
	"chancery/internal/plaintext"
	"chancery/kms/blob"
)

// Service is a key somewhere. Ciphertexts are text, as that service writes them.
type Service interface {
	Encrypt(ctx context.Context, plaintext []byte, b blob.Binding) (string, error)
	Decrypt(ctx context.Context, ciphertext string, b blob.Binding) ([]byte, error)
}

// The variables that hold the addresses.
const (
	AWSAddress   = "AWS_ENDPOINT_URL_KMS"
	VaultAddress = "VAULT_ADDR"
)

type endpoint struct {
	base   string
	roots  *x509.CertPool // nil: the system's
	client *http.Client
}

// newEndpoint takes the names of variables.
func newEndpoint(address, roots string, required ...string) (endpoint, error) {
	for _, name := range append(required, address) {
		if os.Getenv(name) == "" {
			return endpoint{}, fmt.Errorf("set the variable %s", name)
		}
	}

	var pool *x509.CertPool
	if file := os.Getenv(roots); file != "" {
		text, err := os.ReadFile(file)
		if err != nil {
			return endpoint{}, fmt.Errorf("%s: %w", roots, err)
		}
		pool = certfile.Pool(text)
		if pool == nil {
			return endpoint{}, fmt.Errorf("%s: the file holds no PEM certificate", roots)
		}
	}

	return endpoint{strings.TrimSuffix(os.Getenv(address), "/"), pool, egress.Command{Roots: pool}.Client(time.Minute)}, nil
}

func (e endpoint) post(ctx context.Context, path string, in, out any, authorize func(*http.Request, []byte) error) error {
	body, err := json.Marshal(in)
	if err != nil {
		return err
	}

	r, err := http.NewRequestWithContext(ctx, http.MethodPost, e.base+path, bytes.NewReader(body))
	if err != nil {
		return err
	}
	if err := authorize(r, body); err != nil {
		return err
	}

	resp, err := e.client.Do(r)
	if err != nil {
		return err
	}
	defer resp.Body.Close()

	if body, err = io.ReadAll(io.LimitReader(resp.Body, 1<<20)); err != nil {
		return err
	}
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("%s answered %d: %.300s", e.base, resp.StatusCode, plaintext.Visible(string(body)))
	}

	return json.Unmarshal(body, out)
}

type awsKey struct {
	endpoint
	key         string
	credentials *awsauth.Source
}

// AWS returns a key of AWS KMS. For decryption key may be "".
func AWS(key string) (Service, error) {
	e, err := newEndpoint(AWSAddress, "AWS_CA_BUNDLE", "AWS_REGION")
	if err != nil {
		return nil, err
	}

	guard := &egress.Guard{Roots: e.roots, Proxy: egress.Environment()}
	return awsKey{e, key, awsauth.New(os.Getenv("AWS_REGION"), guard)}, nil
}

type awsMessage struct {
	Key            string            `json:"KeyId,omitempty"`
	Context        map[string]string `json:"EncryptionContext,omitempty"`
	Plaintext      []byte            `json:",omitempty"`
	CiphertextBlob string            `json:",omitempty"`
}

func (k awsKey) call(ctx context.Context, operation string, in awsMessage, b blob.Binding) (out awsMessage, err error) {
	if len(b.AAD) > 0 {
		return out, errors.New("AWS KMS cannot bind associated_data")
	}

	in.Key = k.key
	in.Context = b.Context

	err = k.post(ctx, "/", in, &out, func(r *http.Request, body []byte) error {
		r.Header.Set("Content-Type", "application/x-amz-json-1.1")
		r.Header.Set("X-Amz-Target", "TrentService."+operation)
		credentials, err := k.credentials.Retrieve(ctx)
		if err != nil {
			return err
		}
		return v4.NewSigner().SignHTTP(ctx, credentials, r, fmt.Sprintf("%x", sha256.Sum256(body)),
			"kms", os.Getenv("AWS_REGION"), time.Now())
	})

	return out, err
}

func (k awsKey) Encrypt(ctx context.Context, plaintext []byte, b blob.Binding) (string, error) {
	out, err := k.call(ctx, "Encrypt", awsMessage{Plaintext: plaintext}, b)
	return out.CiphertextBlob, err
}

func (k awsKey) Decrypt(ctx context.Context, ciphertext string, b blob.Binding) ([]byte, error) {
	out, err := k.call(ctx, "Decrypt", awsMessage{CiphertextBlob: ciphertext}, b)
	return out.Plaintext, err
}

type vaultKey struct {
	endpoint
	mount, key string
}

// Vault returns a transit key, named as KEY or MOUNT/KEY.
func Vault(key string) (Service, error) {
	e, err := newEndpoint(VaultAddress, "VAULT_CACERT", "VAULT_TOKEN")
	if err != nil {
		return nil, err
	}
	mount, key := path.Split(key)
	return vaultKey{e, cmp.Or(mount, "transit/"), key}, nil
}

type vaultMessage struct {
	Plaintext  []byte `json:"plaintext,omitzero"`
	Ciphertext string `json:"ciphertext,omitempty"`
	Context    string `json:"context,omitempty"`
	AAD        []byte `json:"associated_data,omitempty"`
}

func (k vaultKey) call(ctx context.Context, operation string, in vaultMessage, b blob.Binding) (vaultMessage, error) {
	var out struct {
		Data vaultMessage `json:"data"`
	}
	in.AAD = b.AAD
	in.Context = cmp.Or(b.Context["vault-base64"], base64.StdEncoding.EncodeToString([]byte(b.Context["vault"])))
	if len(b.Context) > 1 || len(b.Context) == 1 && in.Context == "" {
		return out.Data, errors.New("a context for Vault must be one string in base64")
	}

	err := k.post(ctx, "/v1/"+k.mount+operation+"/"+k.key, in, &out, func(r *http.Request, _ []byte) error {
		r.Header.Set("X-Vault-Token", os.Getenv("VAULT_TOKEN"))
		r.Header.Set("X-Vault-Namespace", os.Getenv("VAULT_NAMESPACE"))
		return nil
	})

	return out.Data, err
}

func (k vaultKey) Encrypt(ctx context.Context, plaintext []byte, b blob.Binding) (string, error) {
	out, err := k.call(ctx, "encrypt", vaultMessage{Plaintext: plaintext}, b)
	return out.Ciphertext, err
}

func (k vaultKey) Decrypt(ctx context.Context, ciphertext string, b blob.Binding) ([]byte, error) {
	out, err := k.call(ctx, "decrypt", vaultMessage{Ciphertext: ciphertext}, b)
	return out.Plaintext, err
}
