package signclient

import (
	"context"
	"crypto/x509"
	"net/url"
	"slices"
	"sync"

	"chancery/formats/cms"
	"chancery/formats/timestamp"
	"chancery/formats/trust"
	"chancery/internal/exit"
	"chancery/signing/signapi"
)

// externalChecker looks for revocations that the server does not learn of: those of other CAs, which have certified the key, a
// time-stamping authority or one of the server's own CAs. It is safe for concurrent use.
type externalChecker struct {
	mu      sync.Mutex
	lists   *trust.CRLCache
	revoked map[string]bool // by DER
}

func newExternalChecker(ctx context.Context) *externalChecker {
	return &externalChecker{lists: newCRLCache(ctx), revoked: map[string]bool{}}
}

// check refuses a signature that has a revoked certificate in it. Build machines often cannot reach CRLs, so an unknown status passes.
func (e *externalChecker) check(sig *signapi.Signature, p policy) error {
	e.mu.Lock()
	defer e.mu.Unlock()

	namesOthers := p.Certificates != "" || p.StampURL != ""
	all := certificatesOf(sig.Signature)
	for _, c := range all {
		isOwn := slices.ContainsFunc(c.CRLDistributionPoints, func(crl string) bool { return hostOf(crl) == hostOf(sig.Receipt.ProofURL) })
		if len(c.CRLDistributionPoints) == 0 || isOwn && !namesOthers {
			continue
		}

		if _, known := e.revoked[string(c.Raw)]; !known {
			_, list, err := fetchStatus(e.lists, c, all)
			e.revoked[string(c.Raw)] = err == nil && trust.Listed(list, c) != nil
		}
		if e.revoked[string(c.Raw)] {
			return exit.Errorf(exit.Verify, "the certificate of %s is revoked, so the signature is invalid; nothing was written",
				visible(c.Subject.String()))
		}
	}
	return nil
}

// certificatesOf returns the certificates in a CMS signature and in its time-stamps. Other signatures have none.
func certificatesOf(signature []byte) []*x509.Certificate {
	signed, err := cms.Parse(signature)
	if err != nil {
		return nil
	}

	all := slices.Clone(signed.Chain)
	for _, token := range signed.Stamps() {
		if stamp, err := timestamp.Read(token); err == nil {
			all = append(all, stamp.Chain...)
		}
	}
	return all
}

func hostOf(address string) string {
	u, err := url.Parse(address)
	if err != nil {
		return ""
	}
	return u.Hostname()
}
