package crlcache

import (
	"crypto/sha256"
	"maps"
	"slices"
	"sync"
	"time"
)

// memory holds CRLs up to a number of bytes, and remembers what it has seen of those that it does not hold.
type memory struct {
	limit int

	mu       sync.Mutex
	entries  map[Key]entry
	size     int                   // bytes of all that are held
	requests uint64                // counts them, to order entries by their last one
	shards   map[[32]byte][]uint64 // of each issuer that was listed: those that are still renewed, ascending
}

// entry describes the newest CRL that was seen under a key.
type entry struct {
	crl       *CRL // nil: it is not held
	number    uint64
	size      int
	requested uint64 // 0: never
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

// wants reports whether to load a CRL that nobody is waiting for. One that is held must stay current, as it would be served in an
// outage; others may fill half of the memory.
func (m *memory) wants(k Key) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	e := m.entries[k]
	return e.crl != nil || m.size+e.size <= m.limit/2
}

// put replaces a CRL, unless a newer one is known. If there is no room for it, the previous one is dropped all the same.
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
		e.crl, m.size = crl, m.size+e.size
	}
	m.entries[k] = e

	if shards, listed := m.shards[k.Issuer]; listed {
		var next uint64
		if len(shards) > 0 {
			next = shards[len(shards)-1] + 1
		}
		for ; next <= k.Shard; next++ { // opened since the last listing
			m.shards[k.Issuer] = append(m.shards[k.Issuer], next)
		}
	}
}

// makeRoom evicts the CRLs that were not requested for longest, but none that was requested after e.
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
			least, before, found = k, e.requested, true
		}
	}
	return least, found
}

func (m *memory) drop(k Key) {
	if e := m.entries[k]; e.crl != nil {
		m.size, e.crl = m.size-e.size, nil
		m.entries[k] = e
	}
}

// forget drops a CRL that is no longer issued.
func (m *memory) forget(k Key) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.drop(k)
}

// noteShards records which shards an issuer has, and returns them. They are opened in ascending order and the last is never closed,
// so a known one above all of these stays: it was opened after they were listed, or the database was rolled back.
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
