package signclient

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"chancery/internal/certfile"
	"chancery/internal/egress"
	"chancery/signing/artefact/pdf"
)

// crlCache fetches lists of revoked certificates (CRLs), each once.
type crlCache struct {
	ctx  context.Context
	seen map[string]*x509.RevocationList
}

// Limits on the size of a CRL and the time to fetch it.
const (
	maxList  = 128 << 20
	listTime = 15 * time.Second
)

// revoked looks a certificate up in the CRL that it names. The URL can be trusted, because the certificate chains to a
// trusted root.
func (l *crlCache) revoked(c, issuer *x509.Certificate) (since time.Time, revoked bool, err error) {
	list, err := l.crlFor(c, issuer)
	if err != nil {
		return time.Time{}, false, err
	}
	for _, e := range list.RevokedCertificateEntries {
		if e.SerialNumber.Cmp(c.SerialNumber) == 0 {
			return e.RevocationTime, true, nil
		}
	}
	return time.Time{}, false, nil
}

// crlFor fetches the CRL that a certificate names.
func (l *crlCache) crlFor(c, issuer *x509.Certificate) (list *x509.RevocationList, err error) {
	err = errors.New("it names no CRL that can be fetched")
	for _, url := range c.CRLDistributionPoints {
		if !strings.HasPrefix(url, "http://") && !strings.HasPrefix(url, "https://") {
			continue
		}
		if list, err = l.fetch(url, issuer); err != nil {
			continue
		}
		if pdf.Covers(list, c, issuer) {
			return list, nil
		}
		err = fmt.Errorf("%s: the CRL is for other certificates, or only for unexpired ones", url)
	}

	return nil, err
}

func (l *crlCache) fetch(url string, issuer *x509.Certificate) (*x509.RevocationList, error) {
	if known := l.seen[url]; known != nil {
		return known, known.CheckSignatureFrom(issuer)
	}

	ctx, cancel := context.WithTimeout(l.ctx, listTime)
	defer cancel()

	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}

	resp, err := egress.PublicClient().Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()

	der, err := io.ReadAll(io.LimitReader(resp.Body, maxList))
	if err == nil && resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", url, resp.Status)
	}
	if err != nil {
		return nil, err
	}

	list, err := certfile.ParseCRL(der)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", url, err)
	}
	if err := list.CheckSignatureFrom(issuer); err != nil {
		return nil, fmt.Errorf("%s: %w", url, err)
	}
	if time.Now().After(list.NextUpdate) {
		return nil, fmt.Errorf("%s: the CRL has been out of date since %s", url, list.NextUpdate.Format(time.RFC3339))
	}

	if l.seen == nil {
		l.seen = map[string]*x509.RevocationList{}
	}
	l.seen[url] = list
	return list, nil
}
