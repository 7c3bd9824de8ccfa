package acme

import (
	"context"
	"encoding/pem"
	"fmt"
	"net/http"
	"strconv"
)

// certificate implements RFC 8555 §7.4.2. The certificate's id is the id of its order; alternate chains, through cross-certificates or with
// the root, have the query chain=1, 2 …
func (s *Server) certificate(ctx context.Context, req *request) (*reply, error) {
	if err := requirePostAsGet(req); err != nil {
		return nil, err
	}

	o, err := s.ownOrder(ctx, req)
	if err != nil {
		return nil, err
	}
	if o.Status != Valid {
		return nil, problem(http.StatusNotFound, Malformed, "the order is %s and has no certificate", o.At(s.cfg.Now()))
	}

	c, cached := s.issued.Peek(o.Serial)
	if cached {
		s.issued.Remove(o.Serial)
	} else if c, err = s.cfg.Authority.Certificate(ctx, o.Serial); err != nil {
		return nil, fmt.Errorf("reading certificate: %w", err)
	}

	// An order that had expired before the database was protected has no tag, so its serial may be anybody's.
	if c.Requester != requester(o.Account) {
		return nil, noSuch("certificate")
	}

	// For an issuer that the CA no longer has, the only chain is the chain that came with the certificate.
	chains, err := s.cfg.Authority.Chains(c.Issuer)
	issuerKnown := err == nil && len(chains) > 0
	if !issuerKnown {
		chains = [][][]byte{c.Chain}
	}

	nth := 0
	if req.dir.IncludeRoot {
		nth = len(chains) - 1
	}
	if text := req.http.URL.Query().Get("chain"); text != "" {
		if nth, err = strconv.Atoi(text); err != nil {
			nth = -1
		}
		if nth < 0 || nth >= len(chains) {
			return nil, problem(http.StatusNotFound, Malformed,
				"the certificate has %d chains; follow the Link headers with rel=\"alternate\"", len(chains))
		}
	}

	rep := &reply{contentType: "application/pem-certificate-chain"}
	for i := range chains {
		if i != nth {
			rep.links = append(rep.links, "<"+req.dir.url("/certificate/%s?chain=%d", o.ID, i)+`>;rel="alternate"`)
		}
	}

	var body []byte
	for _, der := range append([][]byte{c.DER}, chains[nth]...) {
		body = append(body, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})...)
	}

	rep.body = body
	return rep, nil
}
