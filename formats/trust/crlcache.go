package trust

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"chancery/formats/pdf"
	"chancery/internal/certfile"
)

// CRLCache fetches lists of revoked certificates (CRLs). It asks each URL once, even if that fails. It lives as long as one
// verification, and is not safe for concurrent use.
type CRLCache struct {
	ctx      context.Context
	client   *http.Client
	seen     map[string]fetchedCRL        // by URL
	statuses map[string]certificateStatus // by the DER of a certificate and its issuer
}

// NewCRLCache returns an empty cache, whose downloads end with ctx.
func NewCRLCache(ctx context.Context, client *http.Client) *CRLCache {
	return &CRLCache{ctx: ctx, client: client}
}

// fetchedCRL is a CRL that was fetched from a URL. The signature is not checked yet.
type fetchedCRL struct {
	list *x509.RevocationList
	err  error
}

type certificateStatus struct {
	revocation *Revocation
	err        error
}

// Limits on the distribution points that are tried for one certificate, the size of a CRL, and the time to fetch it.
const (
	maxPoints = 4
	maxList   = 128 << 20
	listTime  = 15 * time.Second
)

// Revoked is for [Anchors.Revoked]. It looks a certificate up in the CRL that it names. The URL can be trusted, because the certificate
// chains to a trusted root.
func (l *CRLCache) Revoked(c, issuer *x509.Certificate) (*Revocation, error) {
	// A release has many files by one signer, and a CRL can be long.
	pair := string(c.Raw) + string(issuer.Raw)
	if known, ok := l.statuses[pair]; ok {
		return known.revocation, known.err
	}

	revocation, err := l.lookUp(c, issuer)
	if l.statuses == nil {
		l.statuses = map[string]certificateStatus{}
	}
	l.statuses[pair] = certificateStatus{revocation, err}
	return revocation, err
}

func (l *CRLCache) lookUp(c, issuer *x509.Certificate) (*Revocation, error) {
	list, err := l.CRLFor(c, issuer)
	if err == nil {
		return Listed(list, c), nil
	}

	// A CRL that is out of date, or of which it is not certain that it would list the certificate, still proves what it does list.
	for _, url := range c.CRLDistributionPoints {
		other := l.seen[url].list
		if other == nil || other.CheckSignatureFrom(issuer) != nil {
			continue
		}
		if revocation := Listed(other, c); revocation.IsFinal() {
			return revocation, nil
		}
	}

	return nil, err
}

// CRLFor fetches the CRL that a certificate names.
func (l *CRLCache) CRLFor(c, issuer *x509.Certificate) (list *x509.RevocationList, err error) {
	err = errors.New("it names no CRL that can be fetched")
	urls := slices.DeleteFunc(slices.Clone(c.CRLDistributionPoints), func(url string) bool { return !IsHTTP(url) })
	for _, url := range urls[:min(len(urls), maxPoints)] {
		if list, err = l.current(url, issuer); err != nil {
			continue
		}
		if pdf.Covers(list, c, issuer) {
			return list, nil
		}
		err = fmt.Errorf("%s: the CRL is for other certificates, or only for unexpired ones", url)
	}

	return nil, err
}

// current returns the CRL at a URL, if an issuer has signed it and it is not out of date.
func (l *CRLCache) current(url string, issuer *x509.Certificate) (*x509.RevocationList, error) {
	got, known := l.seen[url]
	if !known {
		got.list, got.err = l.fetch(url)
		if l.seen == nil {
			l.seen = map[string]fetchedCRL{}
		}
		l.seen[url] = got
	}
	if got.err != nil {
		return nil, got.err
	}

	if err := got.list.CheckSignatureFrom(issuer); err != nil {
		return nil, fmt.Errorf("%s: %w", url, err)
	}
	if time.Now().After(got.list.NextUpdate) {
		return nil, fmt.Errorf("%s: the CRL has been out of date since %s", url, got.list.NextUpdate.Format(time.RFC3339))
	}
	return got.list, nil
}

func (l *CRLCache) fetch(url string) (*x509.RevocationList, error) {
	der, err := l.Download(url, maxList)
	if err != nil {
		return nil, err
	}

	list, err := certfile.ParseCRL(der)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", url, err)
	}
	return list, nil
}

// IsHTTP reports whether [CRLCache.Download] can fetch a URL.
func IsHTTP(url string) bool {
	return strings.HasPrefix(url, "http://") || strings.HasPrefix(url, "https://")
}

// Download returns at most limit bytes of a file that a certificate names.
func (l *CRLCache) Download(url string, limit int64) ([]byte, error) {
	ctx, cancel := context.WithTimeout(l.ctx, listTime)
	defer cancel()

	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}

	resp, err := l.client.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()

	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s: %s", url, resp.Status)
	}
	return io.ReadAll(io.LimitReader(resp.Body, limit))
}
