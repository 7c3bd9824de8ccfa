package site

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"

	"chancery/kms"
	"chancery/kms/blob"
)

// KMS is a running server that does not time out on a slow machine.
type KMS struct{ *Site }

func NewKMS(t testing.TB, database, settings string) *KMS {
	s := &KMS{NewOn(t, database)}
	text, err := os.ReadFile(s.OverlayFile)
	s.Check(err)
	s.Check(os.WriteFile(s.OverlayFile, append(text, "sealing:\n  timeout: 30s\n"+settings...), 0o600))
	s.Profiled()
	s.Start()
	return s
}

func (s *KMS) Check(err error) {
	s.T.Helper()
	if err != nil {
		s.T.Fatal(err)
	}
}

func (s *KMS) Generate(name, purpose, algorithm string) {
	s.T.Helper()
	s.Decided("key", "create", name, "--purpose", purpose, "--algorithm", algorithm)
}

// KMSClient speaks the APIs of AWS KMS, signed by AWS's own library, and of Vault.
type KMSClient struct {
	T           testing.TB
	HTTP        *http.Client
	Base, Token string
	Credentials aws.Credentials
	Clock       time.Duration
}

func (s *KMS) Machine(name string, roles ...string) KMSClient {
	s.T.Helper()
	var made struct{ Token string }
	_, err := s.API(s.Client(), s.Token(), "POST", "/api/v1/machines", members{"name": name, "roles": roles, "lifetime": 86400}, &made)
	s.Check(err)
	return s.ClientOf(made.Token)
}

// ClientOf returns the client of a machine's token.
func (s *KMS) ClientOf(token string) KMSClient {
	s.T.Helper()
	var key kms.AccessKey
	_, err := s.API(s.Client(), token, "GET", "/api/v1/sealing/access-key", nil, &key)
	s.Check(err)
	return KMSClient{s.T, s.Client(), s.URL(""), token, aws.Credentials{AccessKeyID: key.ID, SecretAccessKey: key.Secret}, 0}
}

type KMSAnswer struct {
	Type                                            string `json:"__type"`
	KeyID, KeySpec, NextMarker                      string
	Plaintext, CiphertextBlob, Signature, PublicKey []byte
	PrivateKeyPlaintext, PrivateKeyCiphertextBlob   []byte
	Data                                            members
	Auth                                            struct {
		Token string `json:"client_token"`
	}
	status int
	Raw    string
}

// Send calls an AWS operation, or a Vault path; that by GET if there is no body.
func (c KMSClient) Send(operation string, in members) (out KMSAnswer, err error) {
	body, err := json.Marshal(in)
	if err != nil {
		return out, err
	}
	r, err := http.NewRequest("POST", c.Base+"/", bytes.NewReader(body))
	if err != nil {
		return out, err
	}

	if strings.Contains(operation, "/") {
		r.URL.Path, r.URL.RawQuery, _ = strings.Cut("/v1/"+operation, "?")
		r.Header.Set("X-Vault-Token", c.Token)
		if in == nil {
			r.Method = "GET"
		}
	} else {
		r.Header.Set("X-Amz-Target", "TrentService."+operation)
		hash := fmt.Sprintf("%x", sha256.Sum256(body))
		if err := v4.NewSigner().SignHTTP(r.Context(), c.Credentials, r, hash, "kms", "eu-west-1", time.Now().Add(c.Clock)); err != nil {
			return out, err
		}
	}

	resp, err := c.HTTP.Do(r)
	if err != nil {
		return out, err
	}
	defer resp.Body.Close()

	body, err = io.ReadAll(resp.Body)
	out.status, out.Raw = resp.StatusCode, string(body)
	if err = cmp.Or(err, json.Unmarshal(body, &out)); out.status/100 != 2 {
		err = fmt.Errorf("%s: %d %s", operation, out.status, body)
	}

	return out, err
}

func (c KMSClient) Do(operation string, in members) KMSAnswer {
	c.T.Helper()
	out, err := c.Send(operation, in)
	if err != nil {
		c.T.Fatal(err)
	}
	return out
}

// Fails expects the name of an AWS error, or the status of one from Vault.
func (c KMSClient) Fails(want, operation string, in members) KMSAnswer {
	c.T.Helper()
	out, _ := c.Send(operation, in)
	if out.Type != want+"Exception" && strconv.Itoa(out.status) != want {
		c.T.Errorf("%s: %d %s; want %s", operation, out.status, out.Raw, want)
	}
	return out
}

var (
	Plaintext         = []byte("the-plaintext-canary")
	EncryptionContext = members{"customer": "jane-canary", "a": "bc"}
	ToEncrypt         = members{"KeyId": "alias/orders", "Plaintext": Plaintext, "EncryptionContext": EncryptionContext}
)

func ToDecrypt(blob []byte) members {
	return members{"CiphertextBlob": blob, "EncryptionContext": EncryptionContext}
}

func ButWith(m members, name string, value any) members {
	m = maps.Clone(m)
	m[name] = value
	return m
}

func (c KMSClient) Opens(blob []byte) {
	c.T.Helper()
	if got := c.Do("Decrypt", ToDecrypt(blob)).Plaintext; !bytes.Equal(got, Plaintext) {
		c.T.Errorf("it opens as %q", got)
	}
}

// Seals returns a new ciphertext, which must be of a version.
func (c KMSClient) Seals(version uint16) []byte {
	c.T.Helper()
	sealed := c.Do("Encrypt", ToEncrypt).CiphertextBlob
	if h, _ := blob.Parse(sealed); h.Version != version {
		c.T.Errorf("version %d has sealed, want %d", h.Version, version)
	}
	return sealed
}
