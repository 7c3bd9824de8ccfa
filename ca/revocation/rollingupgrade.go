package revocation

import (
	"context"
	"fmt"
	"slices"

	"chancery/ca"
)

// A node of release 0.5.0 takes the CRL of a whole issuer for a forgery if that issuer has shards. While such a node runs, shard 0 is
// therefore like any other shard: its CRL names its scope, and lists only its own revocations.

// olderNodesRun reports whether a node of the previous release is running.
func (pub *Publisher) olderNodesRun(ctx context.Context) (bool, error) {
	if pub.cfg.Nodes == nil {
		return false, nil
	}

	older, err := pub.cfg.Nodes.OlderNodes(ctx)
	if err != nil {
		return false, fmt.Errorf("looking for nodes of an older version: %w", err)
	}
	return older > 0, nil
}

// scopeOf returns the distribution points that the CRL of a shard names. There are none if it covers the whole issuer.
func (pub *Publisher) scopeOf(ctx context.Context, is *ca.Issuer, shard uint64) ([]string, error) {
	points := []string{pub.cfg.CRLURL(is.Name(), shard, false)}
	if shard > 0 {
		return points, nil
	}

	mixed, err := pub.olderNodesRun(ctx)
	if err != nil {
		return nil, err
	}
	if !mixed {
		return nil, nil
	}

	// The older node may have opened a shard a moment ago.
	if _, err := is.LoadShard(ctx); err != nil {
		return nil, err
	}
	if is.OpenShard() == 0 {
		return nil, nil
	}

	// Certificates from before an adoption are in shard 0, and name other URLs.
	if is.Adoption() != nil {
		points = append(points, is.Adoption().Points...)
	}
	return points, nil
}

// withinScope returns the revocations that belong on a planned CRL, of those that the database has for its shard.
func (plan crlPlan) withinScope(revoked []ca.RevokedSerial) []ca.RevokedSerial {
	if plan.scope.Shard > 0 || len(plan.points) == 0 {
		return revoked
	}
	return slices.DeleteFunc(revoked, func(r ca.RevokedSerial) bool { return r.Shard != 0 })
}
