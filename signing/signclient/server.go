package signclient

import (
	"context"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"

	"chancery/api"
	"chancery/formats"
	"chancery/formats/openpgp"
	"chancery/formats/registry"
	"chancery/internal/certfile"
	"chancery/signing/release"
	"chancery/signing/signapi"
)

// Server is a connection to a Chancery server. Once a first call has returned, it is safe for concurrent use.
type Server interface {
	// Send calls the API. id names the request, so that it can be repeated (Idempotency-Key); "" for
	// none. Without an error the response is 2xx, and the caller closes it. Errors report what the server said, and have an
	// exit code where that is not 1.
	Send(ctx context.Context, op api.Operation, id string, body []byte) (*http.Response, error)
	// Upload is Send for a POST whose body is long. It is not repeated.
	Upload(ctx context.Context, op api.Operation, contentType string, body io.Reader) (*http.Response, error)
}

// maxAnswer bounds an answer of the server, in bytes.
const maxAnswer = 16 << 20

// callAPI sends v as JSON, if v is given, and reads the answer into out.
func callAPI(ctx context.Context, s Server, op api.Operation, id string, v, out any) (status int, err error) {
	var body []byte
	if v != nil {
		if body, err = json.Marshal(v); err != nil {
			return 0, err
		}
	}

	resp, err := s.Send(ctx, op, id, body)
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
	signapi.Key
	Policy policy `json:"policy"` // in place of the undecoded policy

	signer *x509.Certificate   // first of Chain; nil: the key has no certificate
	above  []*x509.Certificate // the others of Chain
}

func findKey(ctx context.Context, s Server, name string) (*key, error) {
	k := &key{}
	if _, err := callAPI(ctx, s, signapi.ShowKey.For(name).Operation, "", nil, k); err != nil {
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

// maxAttachment bounds a font or a picture, in bytes, before its format has looked at it.
const maxAttachment = 64 << 20

// recipe returns how the user's files become statements for this key. Its time is set when the run begins.
func (k *key) recipe(w options) (release.Recipe, error) {
	r := release.Recipe{
		Fields:   w.fields,
		Detached: w.detached && w.format != "auto",
		Replace:  w.replace,
		Hash:     k.Hash,
		Stamped:  w.timestamp || k.Policy.Stamp == "always" || !w.noTimestamp && len(k.Timestamps) > 0,
	}

	r.OpenPGPKeyIDs = openpgp.KeyIDs([]byte(k.OpenPGP))

	// The files of two builders must agree, so neither writes its own name into them.
	if len(k.Policy.Builders) == 0 {
		r.Requester = k.Caller
	}
	if k.signer != nil {
		for _, c := range slices.Concat([]*x509.Certificate{k.signer}, k.above) {
			r.Chain = append(r.Chain, c.Raw)
		}
	}

	if w.apkCertificate != "" {
		pinned, err := certificatesAsPEM(w.apkCertificate)
		if err != nil {
			return r, fmt.Errorf("--apk-certificate: %w", err)
		}
		r.Fields = map[string]string{"apk:certificate": pinned}
		maps.Copy(r.Fields, w.fields)
	}

	for role, path := range map[string]string{"font": w.font, "picture": w.picture} {
		if path == "" {
			continue
		}
		content, err := readAttachment(path)
		if err != nil {
			return r, fmt.Errorf("--%s: %w", role, err)
		}

		if r.Attachments == nil {
			r.Attachments = map[string][]byte{}
		}
		r.Attachments[role] = content
	}
	return r, nil
}

// certificatesAsPEM returns the certificates of a file and nothing else, since fields may go to the server.
func certificatesAsPEM(path string) (string, error) {
	chain, err := certificates(path)
	var text []byte
	for _, c := range chain {
		text = append(text, certfile.PEM(c.Raw)...)
	}
	return string(text), err
}

func readAttachment(path string) ([]byte, error) {
	f, err := open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()

	content, err := io.ReadAll(io.LimitReader(f, maxAttachment+1))
	if len(content) > maxAttachment {
		return nil, fmt.Errorf("%s is larger than %d MiB", path, maxAttachment>>20)
	}
	return content, err
}

// checkOptions refuses options that the key's policy rules out, before any file is read.
func (k *key) checkOptions(w options) error {
	p := k.Policy
	needsUpload := p.Checked && !p.Approval && len(p.Builders) == 0
	switch {
	case needsUpload && !w.upload:
		return usage("key %s signs only files that the server has seen; add --upload to send them there", k.Name)
	case w.upload && len(p.Builders) > 0:
		return usage("key %s has its files checked by a second builder; omit --upload", k.Name)
	case w.request != "" && w.many && !p.Approval:
		return usage("key %s needs no approval; omit --request", k.Name)
	}
	return nil
}

// checkFormat refuses a format that the key's algorithm cannot sign.
func (k *key) checkFormat(format formats.Format) error {
	if k.signer == nil {
		return nil
	}
	if err := registry.CheckKey(format.Name(), k.signer.PublicKey); err != nil {
		return usage("key %s: %v", k.Name, err)
	}
	return nil
}

// pending is a request that officers must approve.
type pending signapi.Pending

// The states of a request that has not failed.
const (
	statePending  = "pending"
	stateApproved = "approved"
	stateDone     = "done"
)

// isDone reports whether a request was carried out, or why it never will be.
func (p *pending) isDone() (bool, error) {
	if p.Release && p.Obsolete != "" {
		return false, fmt.Errorf("request %s can no longer work: %s; sign again without --request to make a new one", p.ID, p.Obsolete)
	}

	switch p.State {
	case statePending, stateApproved:
		return false, nil
	case stateDone:
		return true, nil
	}

	err := fmt.Errorf("request %s is %s", p.ID, p.State)
	if p.Reason != "" {
		err = fmt.Errorf("%w: %s", err, p.Reason)
	}

	return false, err
}
