package crlcache

import (
	"crypto/sha256"
	"sync"
	"time"
)

// memory is a least-recently-used cache of CRLs, bounded in bytes. It keeps the number of a CRL that it has evicted, so that an older CRL
// is never accepted in its place.
type memory struct {
	limit int

	mu       sync.Mutex
	entries  map[Key]entry
	size     int    // the total bytes of the CRLs that are held
	requests uint64 // a logical clock, which each request advances
}

// entry describes the newest CRL that was seen under a key.
type entry struct {
	crl       *CRL // nil if it is not held
	number    uint64
	size      int
	requested uint64 // the logical time of its last request, or 0 if there was none
}

func newMemory(limit int) *memory {
	return &memory{limit: limit, entries: map[Key]entry{}}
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

// forgetClosed drops the CRLs of an issuer's shards that are no longer renewed, because nothing would keep them current.
func (m *memory) forgetClosed(issuer [32]byte, renewed map[uint64]uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for k := range m.entries {
		if _, listed := renewed[k.Shard]; k.Issuer == issuer && k.Shard > 0 && !listed {
			m.drop(k)
		}
	}
}

func (e entry) isValid(now time.Time) bool { return e.crl != nil && now.Before(e.crl.NextUpdate) }

// held returns the CRLs of the issuers. ok is false if one is not in memory, or the first has expired. The others may have expired for
// good, as the CRL of a predecessor whose key is lost.
func (m *memory) held(issuers [][32]byte, now time.Time) (all []*CRL, ok bool) {
	m.mu.Lock()
	defer m.mu.Unlock()

	for _, issuer := range issuers {
		e := m.entries[Key{Issuer: issuer}]
		if e.crl == nil {
			return nil, false
		}
		all = append(all, e.crl)
	}

	return all, now.Before(all[0].NextUpdate)
}
