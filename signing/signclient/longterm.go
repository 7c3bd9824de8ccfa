package signclient

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"chancery/internal/certfile"
	"chancery/signing/artefact/pdf"
	"chancery/signing/signapi"
)

// longTermSource gets long-term validation data for PDFs from the server, and from other CAs what the server does not know.
type longTermSource struct {
	server Server
	key    string
}

// Validation implements pdf.Source.
func (l longTermSource) Validation(ctx context.Context, of []*x509.Certificate) (*pdf.Validation, error) {
	body := signapi.ValidationRequest{Key: l.key}
	for _, c := range of {
		body.Certificates = append(body.Certificates, c.Raw)
	}

	var answer signapi.Validation
	if _, err := callAPI(ctx, l.server, http.MethodPost, "/api/v1/sign/validation", rand.Text(), body, &answer); err != nil {
		return nil, err
	}

	v := &pdf.Validation{}
	for _, der := range answer.Certificates {
		c, err := certfile.Parse(der)
		if err != nil {
			return nil, fmt.Errorf("reading a certificate from the server: %w", err)
		}
		v.Certificates = append(v.Certificates, c)
	}

	for _, der := range answer.CRLs {
		list, err := certfile.ParseCRL(der)
		if err != nil {
			return nil, fmt.Errorf("reading a CRL from the server: %w", err)
		}
		v.CRLs = append(v.CRLs, list)
	}

	others := crlCache{ctx: ctx}
	for _, c := range v.Missing(of) { // of another CA
		at := slices.IndexFunc(of, func(up *x509.Certificate) bool { return bytes.Equal(up.RawSubject, c.RawIssuer) })
		if at < 0 {
			continue
		}
		if list, err := others.crlFor(c, of[at]); err == nil {
			v.CRLs = append(v.CRLs, list)
		}
	}

	return v, nil
}

// Stamp implements pdf.Source.
func (l longTermSource) Stamp(ctx context.Context, digest []byte) ([]byte, error) {
	body := signapi.DigestRequest{Key: l.key, Hash: "sha256", Digest: digest}
	var answer signapi.Timestamp
	_, err := callAPI(ctx, l.server, http.MethodPost, "/api/v1/sign/timestamp", rand.Text(), body, &answer)
	if err == nil && len(answer.Token) == 0 {
		err = errors.New("the server sent no time-stamp")
	}
	return answer.Token, err
}
