package revocation

import (
	"context"
	"fmt"
	"slices"

	"chancery/ca"
)

// CRLs calls fn for every CRL that a server needs to check the clients of an issuer with their chains, however often the issuer is
// rotated: see [ca.Issuer.Lineage]. It behaves like [Publisher.CRL] while the database is unavailable.
func (pub *Publisher) CRLs(ctx context.Context, issuer string, fn func(*Published) error) error {
	is, err := pub.registry.Issuer(issuer)
	if err != nil {
		return err
	}
	lineage, err := is.Lineage()
	if err != nil {
		return err
	}

	all, err := pub.wholeCRLs(ctx, lineage)
	if err != nil {
		return err
	}

	// The CAs above may include some that a restore could not bring back.
	var above [][]byte
	for _, member := range lineage {
		if member.IsTop() && member.Adoption() != nil {
			above = append(above, member.Adoption().Above...)
		}
	}
	for _, k := range pub.cfg.Keyless.In(above) {
		for _, shard := range k.Shards() {
			all = append(all, k.Published[shard])
			if !k.Published[shard].HasScope() {
				break
			}
		}
	}

	for _, p := range all {
		if err := fn(p); err != nil {
			return err
		}
	}

	return nil
}

// OwnCRLs is [Publisher.CRLs] without the CRLs of other issuers.
func (pub *Publisher) OwnCRLs(ctx context.Context, issuer string) ([]*Published, error) {
	is, err := pub.registry.Issuer(issuer)
	if err != nil {
		return nil, err
	}
	return pub.wholeCRLs(ctx, []*ca.Issuer{is})
}

// wholeCRLs returns CRLs that cover all certificates of some issuers. That is one CRL for each issuer, because GnuTLS keeps only the newest
// CRL of an issuer, and NSS rejects a CRL that names its scope.
func (pub *Publisher) wholeCRLs(ctx context.Context, issuers []*ca.Issuer) ([]*Published, error) {
	var keys [][32]byte
	for _, is := range issuers {
		keys = append(keys, is.SPKI())
	}
	all, err := pub.cache.ServeAll(ctx, keys)
	if err != nil {
		return nil, err
	}

	// The last CRL from release 0.5.0 covers only shard 0. It is served until the issuer's key can sign again, such as an offline key.
	if !slices.ContainsFunc(all, (*Published).HasScope) {
		return all, nil
	}

	all = nil
	for _, key := range keys {
		shards, err := pub.everyShard(ctx, key)
		if err != nil {
			return nil, err
		}
		all = append(all, shards...)
	}
	return all, nil
}

// everyShard returns the CRLs of an issuer's shards that are still renewed.
func (pub *Publisher) everyShard(ctx context.Context, issuer [32]byte) (all []*Published, err error) {
	shards, err := pub.cfg.Storage.CRLs.CRLs(ctx, issuer)
	if err != nil {
		return nil, fmt.Errorf("listing the shards of an issuer: %w", err)
	}

	for _, shard := range shards {
		if shard.Number == 0 {
			continue
		}
		crl, err := pub.cache.Serve(ctx, shard.CRLKey)
		if err != nil {
			return nil, err
		}
		all = append(all, crl)
	}
	return all, nil
}
