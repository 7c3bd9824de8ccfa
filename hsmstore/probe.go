package hsmstore

import (
	"context"
	"encoding/binary"
	"fmt"
	"sync/atomic"
	"time"

	"chancery/audit"
	"chancery/hsmstore/protocol/keyuse"
)

const (
	probeInterval  = 2 * time.Second
	countsInterval = time.Hour
)

// ProbeKeyName returns the name of the probe key of a member.
func ProbeKeyName(member string) string { return "probe-" + member }

// counts counts the signatures of a member that have no intent of their own.
type counts struct{ probes, checkpoints atomic.Uint64 }

func (c *counts) add(k keyuse.Kind) {
	switch k {
	case keyuse.KindProbe:
		c.probes.Add(1)
	case keyuse.KindCheckpoint:
		c.checkpoints.Add(1)
	}
}

// Counts are the exempt signatures of one member since the last [Store.TakeCounts].
// Tries are counted, so a number is never below what the HSM has made.
type Counts struct {
	Member      string
	Probes      uint64
	Checkpoints uint64
	JournalHead [32]byte // chain of the worker's journal
}

// TakeCounts returns the counts of all members and resets them.
func (s *Store) TakeCounts() []Counts {
	out := make([]Counts, 0, len(s.cluster.list()))
	for _, m := range s.cluster.list() {
		st := m.status()
		out = append(out, Counts{
			Member:      m.cfg.Name,
			Probes:      m.count.probes.Swap(0),
			Checkpoints: m.count.checkpoints.Swap(0),
			JournalHead: st.JournalHead,
		})
	}

	return out
}

// HourlyCounts writes the counts to the ledger as one OpCounts leaf (promise P1). If the ledger does not accept them they are
// kept for the next time.
func (s *Store) HourlyCounts(ctx context.Context) {
	if s.ledger.ID() == (audit.LedgerID{}) {
		return
	}

	for _, m := range s.cluster.list() {
		ask, cancel := context.WithTimeout(ctx, time.Second)
		m.refreshStatus(ask)
		cancel()
	}

	taken := s.TakeCounts()
	var items [][]byte
	for _, c := range taken {
		items = append(items, []byte(c.Member), binary.BigEndian.AppendUint64(nil, c.Probes),
			binary.BigEndian.AppendUint64(nil, c.Checkpoints), c.JournalHead[:])
	}

	var f audit.Fields
	f.List(audit.TagCounts, items...)

	if _, err := s.ledger.Append(ctx, audit.Event(audit.OpCounts, f)); err != nil {
		for _, c := range taken {
			if m := s.cluster.member(c.Member); m != nil {
				m.count.probes.Add(c.Probes)
				m.count.checkpoints.Add(c.Checkpoints)
			}
		}
		s.log.Error("counts of exempt signatures could not be written", "err", err, "counts", fmt.Sprint(taken))
	}
}

// probeIdle has every member that has not signed lately sign its probe text: an open session proves nothing, a signature
// does.
func (s *Store) probeIdle(ctx context.Context) {
	for _, m := range s.cluster.list() {
		if time.Since(time.Unix(0, m.lastUse.Load())) < probeInterval {
			continue
		}

		k := s.keys.probeKey(m.cfg.Name)
		if k == nil || !k.usable() { // the worker may not know one that is being generated
			continue
		}

		l := m.linkFor(k.id)
		if l == nil || m.outstanding.Load() > 0 {
			continue
		}

		s.probing.Go(func() {
			if _, err := s.cluster.try(m, l, m.probe(k), s.cluster.signTimeout); err != nil && ctx.Err() == nil {
				m.log.Warn("probe failed", "err", err)
				m.suspect(l, err)
			}
		})
	}
}

// probe is one request to sign the member's probe text.
func (m *member) probe(k *Key) *signature {
	text := keyuse.ProbeText(m.status().Serial)
	return &signature{
		key:      k,
		intent:   audit.NoIndex,
		message:  text,
		digest:   k.alg.Digest(text),
		pinned:   m,
		attempts: 1,
		exempt:   keyuse.KindProbe,
	}
}
