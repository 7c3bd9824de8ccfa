package acme

import (
	"bytes"
	"context"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"chancery/audit"
	"chancery/ca"
	"chancery/ca/revocation"
	"chancery/internal/certfile"
	"chancery/internal/refusal"
)

// revokeCert implements RFC 8555 §7.6. It may be requested by the account that ordered the certificate, by an account that holds valid
// authorizations for all its names, and by anyone who holds the certificate's key.
func (s *Server) revokeCert(ctx context.Context, req *request) (*reply, error) {
	var in struct {
		Certificate string         `json:"certificate"`
		Reason      jsontext.Value `json:"reason"`
	}
	if err := req.env.decodeObject(&in); err != nil {
		return nil, err
	}

	// The reason may be left out (RFC 8555 §7.6). Clients that write every member send null instead.
	reason := 0
	if in.Reason != nil && in.Reason.Kind() != 'n' {
		var err error
		if reason, err = strconv.Atoi(string(in.Reason)); err != nil {
			return nil, problem(http.StatusBadRequest, BadRevocationReason,
				"reason must be a whole number without quotes (RFC 8555 §7.6); allowed: 0, 1, 3, 4, 5, 9")
		}
	}

	if reason == int(ca.CertificateHold) { // ACME has no way to release a hold
		return nil, problem(http.StatusBadRequest, BadRevocationReason,
			"reason 6, certificateHold, cannot be requested through ACME, which has no way to release a hold; allowed: 0, 1, 3, 4, 5, 9")
	}

	der, err := decode64("certificate", in.Certificate)
	if err != nil {
		return nil, err
	}

	unknown := problem(http.StatusNotFound, Malformed, "this CA has not issued this certificate; certificate must be its DER in base64url")
	c, err := s.cfg.Authority.CertificateByDER(ctx, der)
	if errors.Is(err, audit.ErrNotFound) || refusal.Is(err, refusal.NotFound) {
		return nil, unknown
	}
	if err != nil {
		return nil, fmt.Errorf("looking up certificate: %w", err)
	}

	// Anyone can make a certificate with the serial of another's and a key of their own. Only the very bytes that were issued count.
	if !bytes.Equal(c.DER, der) {
		return nil, unknown
	}

	who, err := s.mayRevoke(ctx, req, c)
	if err != nil {
		return nil, err
	}

	ask := revocation.Request{Issuer: c.Issuer, Serial: c.Serial, Reason: ca.Reason(reason), Requester: who, Client: clientOf(req.http)}
	if c.Predecessor {
		ask.Certificate = c.DER
	}

	// The key speaks for all that the revocation covers, and the account that ordered the certificate has shown that key.
	// Another account has only proved names, and must do so for each certificate.
	ask.ByKey = req.byJWK
	holdsKey := req.byJWK || c.Requester == who
	if !holdsKey {
		ask.May = func(other *ca.Certificate) error {
			_, err := s.mayRevoke(ctx, req, other)
			return err
		}
	}

	// Once requested, a revocation completes even if the client disconnects.
	err = s.cfg.Authority.Revoke(context.WithoutCancel(ctx), ask)
	if err != nil {
		return nil, fmt.Errorf("revoking: %w", err)
	}

	return &reply{}, nil
}

// mayRevoke checks that the request's signer may revoke a certificate, and returns the requester that the audit log is to record.
func (s *Server) mayRevoke(ctx context.Context, req *request, c *ca.Certificate) (who string, err error) {
	// A request without an account must be signed with the certificate's own key.
	if req.byJWK {
		cert, err := certfile.Parse(c.DER)
		if err != nil {
			return "", fmt.Errorf("reading certificate %s: %w", c.Serial, err)
		}
		if !req.key.equal(cert.PublicKey) {
			return "", problem(http.StatusForbidden, Unauthorized,
				"jwk is not the certificate's key; sign with that key, or with the account's and kid")
		}
		return "acme:certificate-key", nil
	}

	if who = requester(req.account.ID); c.Requester == who {
		return who, nil
	}

	// Another account must have proved all the names, in the same view of DNS as the account that ordered them.
	resolvers, err := s.resolversOf(ctx, c)
	if err != nil {
		return "", err
	}
	if !slices.Equal(resolvers, req.dir.Validation.Resolvers) {
		return "", problem(http.StatusForbidden, Unauthorized,
			"the account did not order this certificate, and its authorizations were validated through different name servers")
	}

	for _, n := range c.Names {
		_, err := s.validAuthz(ctx, req, n, s.cfg.Now())
		if errors.Is(err, audit.ErrNotFound) {
			return "", problem(http.StatusForbidden, Unauthorized,
				"the account neither ordered this certificate nor holds valid authorizations for all its names")
		}
		if err != nil {
			return "", fmt.Errorf("looking for authorizations: %w", err)
		}
	}

	// For a certificate without names, the loop has proved nothing.
	if len(c.Names) == 0 {
		return "", problem(http.StatusForbidden, Unauthorized, "the account did not order this certificate")
	}

	return who, nil
}

// resolversOf returns the resolvers that validated a certificate's names; none means the CA's own. Someone who controls a name in
// one part of the network may not control it in another.
func (s *Server) resolversOf(ctx context.Context, c *ca.Certificate) ([]string, error) {
	id, byACME := strings.CutPrefix(c.Requester, requester(""))
	if !byACME {
		return nil, nil
	}

	owner, err := s.cfg.Storage.Accounts.ACMEAccount(ctx, id)
	var by directory
	if err == nil {
		by, err = s.dirs.byName(ctx, owner.Provisioner)
	}

	switch {
	case errors.Is(err, audit.ErrNotFound), errors.As(err, new(*Problem)): // the account or its provisioner no longer exists
		return nil, nil
	case err != nil:
		return nil, fmt.Errorf("looking up the certificate's requester: %w", err)
	}

	return by.Validation.Resolvers, nil
}
