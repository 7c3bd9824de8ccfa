package signclient

import (
	"context"
	"crypto"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"

	"chancery/signing/artefact"
	"chancery/signing/artefact/formats"
	"chancery/signing/signapi"
)

// Server is a connection to a Chancery server.
type Server interface {
	// Send calls the API; path begins with /api/. id names the request, so that it can be repeated (Idempotency-Key); "" for
	// none. Without an error the response is 2xx, and the caller closes it. Errors report what the server said, and have an
	// exit code where that is not 1.
	Send(ctx context.Context, method, path, id string, body []byte) (*http.Response, error)
}

// maxAnswer bounds an answer of the server, in bytes.
const maxAnswer = 16 << 20

// callAPI sends v as JSON, if there is one, and reads the answer into out.
func callAPI(ctx context.Context, s Server, method, path, id string, v, out any) (status int, err error) {
	var body []byte
	if v != nil {
		if body, err = json.Marshal(v); err != nil {
			return 0, err
		}
	}

	resp, err := s.Send(ctx, method, path, id, body)
	if err != nil {
		return 0, err
	}
	defer resp.Body.Close()

	text, err := io.ReadAll(io.LimitReader(resp.Body, maxAnswer+1))
	if err == nil && len(text) > maxAnswer {
		err = fmt.Errorf("it is longer than %d MiB", maxAnswer>>20)
	}
	if err == nil {
		err = json.Unmarshal(text, out)
	}
	if err != nil {
		return 0, fmt.Errorf("reading the server's response: %w", err)
	}

	return resp.StatusCode, nil
}

// key is a signing key with its certificates parsed.
type key struct {
	signapi.Key[policy]
	signer *x509.Certificate   // first of Chain; nil: the key has no certificate
	above  []*x509.Certificate // the others of Chain
}

func findKey(ctx context.Context, s Server, name string) (*key, error) {
	k := &key{}
	if _, err := callAPI(ctx, s, http.MethodGet, "/api/v1/sign/keys/"+url.PathEscape(name), "", nil, k); err != nil {
		return nil, err
	}
	if k.Chain == "" {
		return k, nil
	}

	chain, err := certificatesIn([]byte(k.Chain))
	if err == nil && len(chain) == 0 {
		err = errors.New("the server sent none")
	}
	if err != nil {
		return nil, fmt.Errorf("certificate of key %s: %w", name, err)
	}

	k.signer, k.above = chain[0], chain[1:]
	return k, nil
}

// hash returns the function that a format's digests are made with; 0: the format decides.
func (k *key) hash(format string) crypto.Hash {
	if slices.Contains(formats.Textual, format) { // texts name their own
		return 0
	}
	return artefact.Hashes[k.Hash]
}

// checkFormat refuses a format that the key's algorithm cannot sign.
func (k *key) checkFormat(format artefact.Format) error {
	if k.signer == nil {
		return nil
	}
	if err := formats.CheckKey(format.Name(), k.signer.PublicKey); err != nil {
		return usage("key %s: %v", k.Name, err)
	}
	return nil
}

// pending is a request that officers must approve.
type pending signapi.Pending

// outcome returns the signature of a request, nil while it waits, or why there will be none.
func (p *pending) outcome() (*signapi.Signature, error) {
	switch p.State {
	case "pending", "approved":
		return nil, nil
	case "done":
		if p.Signature != nil {
			return p.Signature, nil
		}
		return nil, errors.New("the server says that the signature exists, but did not send it")
	}

	err := fmt.Errorf("request %s is %s", p.ID, p.State)
	if p.Reason != "" {
		err = fmt.Errorf("%w: %s", err, p.Reason)
	}

	return nil, err
}
