package ca

import (
	"context"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
)

// openShard is the shard of an issuer that new certificates are put into, and roughly how much room it has left. Each node
// counts for itself and rereads the real count periodically, so that choosing a shard costs no write.
type openShard struct {
	number atomic.Uint64
	room   atomic.Int64
}

// OpenShard returns the newest shard. New certificates are put into it if the issuer's settings ask for shards.
func (i *Issuer) OpenShard() uint64 { return i.shard.number.Load() }

// nextShard returns the shard for the next certificate. When the shard is full the CRL loop opens another shard, by issuing its first CRL:
// until that exists, this shard stays in use.
func (i *Issuer) nextShard() uint64 {
	if i.settings().CRL.ShardSize == 0 {
		return 0
	}

	if i.shard.room.Add(-1) == 0 {
		i.registry.RequestCRL()
	}
	return i.shard.number.Load()
}

// LoadShard reads which shard is open and reports whether it is full.
func (i *Issuer) LoadShard(ctx context.Context) (full bool, err error) {
	size := i.CRLSettings().ShardSize
	shard, n, err := i.registry.cfg.Storage.CRLs.OpenShard(ctx, i.spki, size)
	if err != nil {
		return false, fmt.Errorf("issuer %s: looking for its open shard: %w", i.name, err)
	}
	i.shard.number.Store(shard)
	i.shard.room.Store(int64(size - n))
	return size > 0 && n >= size, nil
}

// CRLURL returns the distribution point of a shard (RFC 5280 §4.2.1.13), or where its delta CRL is. The CRL of shard 0 covers
// the whole issuer, and has its plain name.
func (c *Config) CRLURL(issuer string, shard uint64, delta bool) string {
	return c.URL + "/crl/" + CRLPath(issuer, shard, delta)
}

// CRLPath returns the path of a CRL below /crl/: issuing.crl, issuing/7.crl, issuing/7-delta.crl.
func CRLPath(issuer string, shard uint64, delta bool) string {
	switch {
	case delta:
		return issuer + "/" + strconv.FormatUint(shard, 10) + "-delta.crl"
	case shard == 0:
		return issuer + ".crl"
	}
	return issuer + "/" + strconv.FormatUint(shard, 10) + ".crl"
}

// wrongCRLs are the shards of an issuer whose CRLs the sweeper found wrong.
type wrongCRLs struct {
	mu     sync.Mutex
	shards map[uint64]bool
}

// MarkCRL notes whether the sweeper, which verifies the audit log and the CRLs in the background, has found the CRL of a shard wrong. It
// reports whether the issuer was halted before, and whether it is now.
func (i *Issuer) MarkCRL(shard uint64, wrong bool) (before, now bool) {
	w := &i.wrong
	w.mu.Lock()
	defer w.mu.Unlock()

	before = len(w.shards) > 0
	if !wrong {
		delete(w.shards, shard)
	} else if w.shards == nil {
		w.shards = map[uint64]bool{shard: true}
	} else {
		w.shards[shard] = true
	}

	return before, len(w.shards) > 0
}

// Halted reports whether one of the issuer's CRLs is wrong. It then signs no certificates.
func (i *Issuer) Halted() bool { return len(i.WrongCRLs()) > 0 }

// WrongCRLs returns the shards whose CRLs the sweeper found wrong.
func (i *Issuer) WrongCRLs() (out []uint64) {
	w := &i.wrong
	w.mu.Lock()
	defer w.mu.Unlock()
	for s := range w.shards {
		out = append(out, s)
	}
	return out
}
