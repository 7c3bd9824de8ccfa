package rest

import (
	"context"
	"encoding/json/v2"
	"net/http"
	"slices"
	"time"

	"chancery/admin"
	"chancery/api"
	"chancery/audit"
	"chancery/ca"
	"chancery/internal/certfile"
	"chancery/web"
)

// Inventory finds certificates that were issued.
type Inventory interface {
	// Evidence returns what a certificate is based on; audit.ErrNotFound: none was kept.
	Evidence(ctx context.Context, c *ca.Certificate) (audit.Evidence, error)
	// Certificates finds certificates, newest first. Errors: *certsearch.Error.
	Certificates(ctx context.Context, q ca.Query) (ca.Page, error)
	// Renewal finds a certificate's predecessor and successor.
	Renewal(ctx context.Context, c *ca.Certificate) (ca.Renewal, error)
	// Expiry counts the certificates that expire on each day of a period.
	Expiry(ctx context.Context, from, until time.Time, within []ca.Scope) ([]ca.ExpiryCount, error)
}

func exactlyOne(given ...bool) bool {
	first := slices.Index(given, true)
	return first >= 0 && !slices.Contains(given[first+1:], true)
}

func summariesOf(certs []*ca.Certificate) (out []api.Summary) {
	for _, c := range certs {
		out = append(out, summaryOf(c))
	}
	return out
}

func summaryOf(c *ca.Certificate) api.Summary {
	s := api.Summary{
		Serial:     c.Serial,
		Issuer:     c.Issuer,
		Profile:    c.Profile,
		Requester:  c.Requester,
		NotBefore:  c.NotBefore.UTC(),
		NotAfter:   c.NotAfter.UTC(),
		Names:      web.NamesOf(c.Names),
		CommonName: certfile.CommonName(c.DER),
		Renewed:    c.Renewed,
		Foreign:    c.Predecessor,
	}

	if c.Revoked != nil {
		s.Revoked = &api.Revocation{Reason: c.Revoked.Reason.String(), At: c.Revoked.At.UTC(), Since: c.Revoked.Since}
	}

	return s
}

func certificateOf(c *ca.Certificate) api.CertificateDetail {
	out := api.CertificateDetail{Summary: summaryOf(c), Chain: web.PEMText(c.Chain...)}
	if len(c.DER) > 0 {
		out.Certificate = web.PEMText(c.DER)
	}
	out.Warnings = c.Warnings()
	if !c.Predecessor {
		out.Receipt = &api.Receipt{Origin: c.Receipt.Origin, Index: c.Receipt.Index, Leaf: c.Receipt.Leaf, ProofURL: c.Receipt.ProofURL}
	}
	return out
}

func requestOf(a *admin.Approval) api.CertificateRequest {
	out := api.CertificateRequest{ID: a.ID, State: string(a.State), Expires: a.Asked.Expires, Reason: a.Reason}
	var result struct{ Certificate string }
	if a.State == admin.Done && json.Unmarshal(a.Result, &result, json.MatchCaseInsensitiveNames(true)) == nil {
		out.Certificate = result.Certificate
	}
	return out
}

// accepted answers with a request that waits for the officers, and with the URL at which its requester can follow it.
func accepted(c web.Context, site web.Site, request api.CertificateRequest) error {
	c.Response().Header().Set("Location", site.Base+api.ShowCertificateRequest.For(request.ID).Path)
	return web.WriteJSON(c, http.StatusAccepted, request)
}
