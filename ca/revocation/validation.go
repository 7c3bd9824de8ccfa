package revocation

import (
	"bytes"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"

	"chancery/ca"
	"chancery/internal/refusal"
)

// Validation returns the long-term validation data for certificates: the CAs above them, and the CRLs that cover them and
// those CAs. Certificates from other CAs are skipped.
func (pub *Publisher) Validation(
	ctx context.Context, certificates []*x509.Certificate,
) (above []*x509.Certificate, lists [][]byte, err error) {
	for waiting := slices.Clone(certificates); len(waiting) > 0; {
		c := waiting[0]
		waiting = waiting[1:]
		is := pub.registry.IssuerOf(c)

		// A root is a trust anchor, and needs no validation data.
		if is == nil || bytes.Equal(c.Raw, is.Certificate().Raw) {
			continue
		}

		if !slices.ContainsFunc(above, is.Certificate().Equal) {
			above = append(above, is.Certificate())
			waiting = append(waiting, is.Certificate())
		}

		p, err := pub.crlOf(ctx, is, c)
		if err != nil {
			return nil, nil, err
		}
		if p != nil && !slices.ContainsFunc(lists, func(der []byte) bool { return bytes.Equal(der, p.DER) }) {
			lists = append(lists, p.DER)
		}
	}

	return above, lists, nil
}

// crlOf returns the CRL that a certificate points to, or nil if there is none yet.
func (pub *Publisher) crlOf(ctx context.Context, is *ca.Issuer, c *x509.Certificate) (*Published, error) {
	shards, err := pub.cfg.Storage.CRLs.CRLs(ctx, is.SPKI())
	if err != nil {
		return nil, fmt.Errorf("reading the CRLs of issuer %s: %w", is.Name(), err)
	}

	var shard uint64
	for _, r := range shards {
		if slices.ContainsFunc(c.CRLDistributionPoints, func(url string) bool {
			return strings.HasSuffix(url, "/crl/"+ca.CRLPath(is.Name(), r.Shard, false))
		}) {
			shard = r.Shard
		}
	}

	p, err := pub.CurrentCRL(ctx, is.Name(), shard, false)
	if _, ok := errors.AsType[*refusal.Error](err); ok {
		return nil, nil
	}

	return p, err
}
