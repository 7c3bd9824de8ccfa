package crlcache

import (
	"crypto/sha256"
	"maps"
	"slices"
	"sync"
	"time"
)

// memory is a least-recently-used cache of CRLs, bounded in bytes. It keeps the number of a CRL that it has evicted, so that an older CRL
// is never accepted in its place.
type memory struct {
	limit int

	mu       sync.Mutex
	entries  map[Key]entry
	size     int                   // the total bytes of the CRLs that are held
	requests uint64                // a logical clock, which each request advances
	shards   map[[32]byte][]uint64 // for each issuer that was listed, the shards that are still renewed, ascending
}

// entry describes the newest CRL that was seen under a key.
type entry struct {
	crl       *CRL // nil if it is not held
	number    uint64
	size      int
	requested uint64 // the logical time of its last request, or 0 if there was none
}

func newMemory(limit int) *memory {
	return &memory{limit: limit, entries: map[Key]entry{}, shards: map[[32]byte][]uint64{}}
}

func (m *memory) get(k Key) entry {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.entries[k]
}

// noteRequest makes a CRL the last one to be evicted. The CRL must exist.
func (m *memory) noteRequest(k Key) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.requests++
	e := m.entries[k]
	e.requested = m.requests
	m.entries[k] = e
}

// shouldPreload reports whether to load a CRL that nobody is waiting for. A CRL that is held must stay current, as it would be served in an
// outage. Others may fill half of the memory.
func (m *memory) shouldPreload(k Key) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	e := m.entries[k]
	return e.crl != nil || m.size+e.size <= m.limit/2
}

// put replaces a CRL, unless a newer CRL is known. If there is no room for it, the previous CRL is dropped all the same.
func (m *memory) put(k Key, crl *CRL) {
	crl.Hash = sha256.Sum256(crl.DER)
	m.mu.Lock()
	defer m.mu.Unlock()

	if crl.Number < m.entries[k].number {
		return
	}

	m.drop(k)
	e := entry{number: crl.Number, size: len(crl.DER), requested: m.entries[k].requested}
	if m.makeRoom(e) {
		e.crl = crl
		m.size += e.size
	}
	m.entries[k] = e

	// The shard may have been opened since the issuer's shards were last listed. It and those before it join the list, so that an
	// outage does not serve a set of CRLs that silently lacks one.
	if shards, listed := m.shards[k.Issuer]; listed {
		var next uint64
		if len(shards) > 0 {
			next = shards[len(shards)-1] + 1
		}
		for ; next <= k.Shard; next++ {
			m.shards[k.Issuer] = append(m.shards[k.Issuer], next)
		}
	}
}

// makeRoom evicts the least recently requested CRLs until e fits, and reports whether it may be held. It evicts none that was
// requested after e, and none at all for a CRL that nobody has requested.
func (m *memory) makeRoom(e entry) bool {
	if e.requested == 0 {
		return m.size+e.size <= m.limit/2
	}

	for m.size > 0 && m.size+e.size > m.limit {
		least, found := m.leastRequested(e.requested)
		if !found {
			return false
		}
		m.drop(least)
	}

	return true
}

func (m *memory) leastRequested(before uint64) (least Key, found bool) {
	for k, e := range m.entries {
		if e.crl != nil && e.requested < before {
			least = k
			before = e.requested
			found = true
		}
	}
	return least, found
}

func (m *memory) drop(k Key) {
	if e := m.entries[k]; e.crl != nil {
		m.size -= e.size
		e.crl = nil
		m.entries[k] = e
	}
}

// forget drops a CRL that is no longer issued.
func (m *memory) forget(k Key) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.drop(k)
}

// noteShards records which shards an issuer has, and returns them. They are opened in ascending order and the last is never closed, so a
// known shard above all of these stays: it was opened after they were listed, or the database was rolled back.
func (m *memory) noteShards(issuer [32]byte, numbers map[uint64]uint64) []uint64 {
	shards := slices.Sorted(maps.Keys(numbers))
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, known := range m.shards[issuer] {
		if len(shards) == 0 || known > shards[len(shards)-1] {
			shards = append(shards, known)
		}
	}
	m.shards[issuer] = slices.Clone(shards)
	return shards
}

// forgetClosed drops the CRLs of shards that are no longer listed, because nothing would keep them current.
func (m *memory) forgetClosed(issuer [32]byte) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for k := range m.entries {
		if _, listed := slices.BinarySearch(m.shards[issuer], k.Shard); k.Issuer == issuer && !listed {
			m.drop(k)
		}
	}
}

func (e entry) isValid(now time.Time) bool { return e.crl != nil && now.Before(e.crl.NextUpdate) }

// allValid returns the complete CRLs of the issuers, if all of them are held and none has expired.
func (m *memory) allValid(issuers [][32]byte, now time.Time) (all []*CRL, ok bool) {
	m.mu.Lock()
	defer m.mu.Unlock()

	for _, issuer := range issuers {
		if _, listed := m.shards[issuer]; !listed {
			return nil, false
		}

		for _, shard := range m.shards[issuer] {
			e := m.entries[Key{Issuer: issuer, Shard: shard}]
			if !e.isValid(now) {
				return nil, false
			}
			all = append(all, e.crl)
		}
	}

	return all, true
}
