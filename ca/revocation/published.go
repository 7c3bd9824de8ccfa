package revocation

import (
	"context"
	"errors"

	"chancery/audit"
	"chancery/ca"
	"chancery/ca/crlcache"
	"chancery/internal/pause"
	"chancery/internal/refusal"
	"chancery/internal/sharedread"
)

// Published is a CRL as it is served.
type Published = crlcache.CRL

// crlCacheSize bounds the cached bytes. That is about 1.6 million revocations, at about 40 bytes each.
const crlCacheSize = 64 << 20

// NewPublisher returns the publisher for the issuers of a registry, which must have no other. cfg is the configuration of its authority.
func NewPublisher(reg *ca.Registry, cfg ca.Config) *Publisher {
	cfg = cfg.WithDefaults()
	cache := crlcache.New(crlcache.Config{Source: storedCRLs{cfg.Storage.CRLs}, Bytes: crlCacheSize, Log: cfg.Log, Now: cfg.Now})
	return &Publisher{cfg: &cfg, registry: reg, cache: cache, firstRound: make(chan struct{}), states: map[string]*crlState{}}
}

// CRL returns the newest CRL of a shard, or its delta CRL, for a relying party. While the database is unavailable, that is the newest CRL
// that this node knows.
func (pub *Publisher) CRL(ctx context.Context, issuer string, shard uint64, delta bool) (*Published, error) {
	newest, err := pub.findCRL(ctx, issuer, ca.CRLKey{Shard: shard, Delta: delta}, pub.cache.Serve)

	// A CA whose key a restore did not bring back still has its last complete CRLs, until an issuer of that name signs its own.
	if keyless := pub.cfg.Keyless.Named(issuer); keyless != nil && !delta && keyless.Published[shard] != nil {
		if !pub.registry.HasIssuer(issuer) || refusal.Is(err, refusal.NotFound) {
			return keyless.Published[shard], nil
		}
	}
	return newest, err
}

// CurrentCRL is [Publisher.CRL] for copies that outlive the request, such as mirrors and the validation data of signatures. These must not
// be stale, so it fails while the database is unavailable.
func (pub *Publisher) CurrentCRL(ctx context.Context, issuer string, shard uint64, delta bool) (*Published, error) {
	return pub.findCRL(ctx, issuer, ca.CRLKey{Shard: shard, Delta: delta}, pub.cache.Current)
}

func (pub *Publisher) findCRL(
	ctx context.Context, issuer string, k ca.CRLKey, find func(context.Context, ca.CRLKey) (*Published, error),
) (*Published, error) {
	is, err := pub.registry.Issuer(issuer)
	if err != nil {
		return nil, err
	}
	k.Issuer = is.SPKI()
	p, err := find(ctx, k)
	if errors.Is(err, audit.ErrNotFound) {
		return nil, refusal.New(refusal.NotFound, "issuer", "issuer %s has no such CRL", is.Name())
	}
	return p, err
}

// followCRLs loads the CRLs of other nodes until ctx is done. It runs apart from issuing, which must not wait for a large read.
func (pub *Publisher) followCRLs(ctx context.Context) {
	for more := true; more; more = pause.For(ctx, crlTick) == nil {
		round := sharedread.AsOfNow(ctx)
		for _, is := range pub.registry.All() {
			// An outage is what the cache is for, so neither that nor a shutdown is logged here.
			err := pub.cache.Refresh(round, is.SPKI())
			expected := ctx.Err() != nil || crlcache.IsUnreachable(err)
			if err != nil && !expected {
				pub.cfg.Log.Error("CRLs cannot be read", "issuer", is.Name(), "err", err)
			}
		}
	}
}

// storedCRLs implements [crlcache.Source]. It hides rows with number 0, whose first CRL is not signed yet.
type storedCRLs struct{ rows ca.CRLRows }

func (s storedCRLs) Number(ctx context.Context, k ca.CRLKey) (uint64, error) {
	p, err := s.find(ctx, k, false)
	if err != nil {
		return 0, err
	}
	return p.Number, nil
}

func (s storedCRLs) Numbers(ctx context.Context, issuer [32]byte) (map[uint64]uint64, error) {
	list, err := s.rows.CRLs(ctx, issuer)
	numbers := map[uint64]uint64{}
	for _, r := range list {
		if r.Number > 0 {
			numbers[r.Shard] = r.Number
		}
	}
	return numbers, err
}

func (s storedCRLs) Read(ctx context.Context, k ca.CRLKey) (*Published, error) {
	return s.find(ctx, k, true)
}

func (s storedCRLs) find(ctx context.Context, k ca.CRLKey, der bool) (*Published, error) {
	r, err := s.rows.CRL(ctx, k, der)
	if err != nil {
		return nil, err
	}
	if r.Number == 0 {
		return nil, audit.ErrNotFound
	}
	return &Published{DER: r.DER, Number: r.Number, ThisUpdate: r.ThisUpdate, NextUpdate: r.NextUpdate}, nil
}

// Waits implements [integrity.CRLs]. It reports whether the issuer's key cannot sign, so that a stale CRL is not the server's fault.
func (pub *Publisher) Waits(issuer [32]byte) bool {
	for _, i := range pub.registry.All() {
		if i.SPKI() == issuer {
			return i.KeyUnavailableOnRecord()
		}
	}
	return false
}

// Halt implements [integrity.CRLs]. While a CRL is wrong, its issuer signs no certificates. An empty why says that it is right
// again.
func (pub *Publisher) Halt(issuer [32]byte, shard uint64, why string) {
	for _, i := range pub.registry.All() {
		if i.SPKI() != issuer {
			continue
		}
		if before, now := i.MarkCRL(shard, why != ""); before != now {
			pub.cfg.Log.Warn("issuer halted or resumed because of its CRL",
				"issuer", i.Name(), "shard", shard, "halted", now, "why", why)
		}
	}
}
