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
	held     map[Key]*entry
	size     int                   // bytes of all DER
	requests uint64                // counts them, to order entries by their last one
	highest  map[Key]uint64        // number
	shards   map[[32]byte][]uint64 // of each issuer that was listed: those that are still renewed, ascending
}

type entry struct {
	crl       *CRL
	requested uint64 // 0: never
}

func newMemory(limit int) *memory {
	return &memory{limit: limit, held: map[Key]*entry{}, highest: map[Key]uint64{}, shards: map[[32]byte][]uint64{}}
}

// get returns the CRL that is held, or nil, and the highest number that this one has had.
func (m *memory) get(k Key) (crl *CRL, highest uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if e := m.held[k]; e != nil {
		crl = e.crl
	}
	return crl, m.highest[k]
}

// noteRequest makes a CRL the last one to be evicted.
func (m *memory) noteRequest(k Key) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if e := m.held[k]; e != nil {
		m.requests++
		e.requested = m.requests
	}
}

// wants reports whether to load a CRL that nobody is waiting for. One that is held must stay current, as it would be served in an
// outage; others may fill half of the memory.
func (m *memory) wants(k Key) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.held[k] != nil || m.size <= m.limit/2
}

// note records that a CRL exists. An older one is no longer held, and never will be.
func (m *memory) note(k Key, number uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.raise(k, number)
}

func (m *memory) raise(k Key, number uint64) {
	if number > m.highest[k] {
		m.highest[k] = number
		m.remove(k)
	}
	if shards, listed := m.shards[k.Issuer]; listed && (len(shards) == 0 || k.Shard > shards[len(shards)-1]) {
		m.shards[k.Issuer] = append(shards, k.Shard)
	}
}

// put holds a CRL unless a newer one is known, and evicts those that were not requested for longest.
func (m *memory) put(k Key, crl *CRL) {
	crl.Hash = sha256.Sum256(crl.DER)
	m.mu.Lock()
	defer m.mu.Unlock()
	if crl.Number < m.highest[k] {
		return
	}
	e := &entry{crl: crl}
	if old := m.held[k]; old != nil {
		e.requested = old.requested
	}
	m.remove(k)
	m.raise(k, crl.Number)
	for len(m.held) > 0 && m.size+len(crl.DER) > m.limit {
		m.remove(m.leastRequested())
	}
	m.held[k], m.size = e, m.size+len(crl.DER)
}

func (m *memory) leastRequested() (least Key) {
	var oldest *entry
	for k, e := range m.held {
		if oldest == nil || e.requested < oldest.requested {
			least, oldest = k, e
		}
	}
	return least
}

func (m *memory) remove(k Key) {
	if e := m.held[k]; e != nil {
		m.size -= len(e.crl.DER)
		delete(m.held, k)
	}
}

// forget drops a CRL that is no longer issued.
func (m *memory) forget(k Key) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.remove(k)
}

// noteShards records which shards an issuer has. Shards are opened in ascending order, so a known one above all of these was opened
// after they were listed, and stays.
func (m *memory) noteShards(issuer [32]byte, numbers map[uint64]uint64) {
	shards := slices.Sorted(maps.Keys(numbers))
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, known := range m.shards[issuer] {
		if len(shards) == 0 || known > shards[len(shards)-1] {
			shards = append(shards, known)
		}
	}
	m.shards[issuer] = shards
}

// forgetClosed drops the CRLs of shards that are no longer listed, because nothing would keep them current.
func (m *memory) forgetClosed(issuer [32]byte) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for k := range m.held {
		if _, listed := slices.BinarySearch(m.shards[issuer], k.Shard); k.Issuer == issuer && !listed {
			m.remove(k)
		}
	}
}

// valid returns the CRL that is held, if it has not expired.
func (m *memory) valid(k Key, now time.Time) (*CRL, bool) {
	crl, _ := m.get(k)
	return crl, crl != nil && now.Before(crl.NextUpdate)
}

// allValid returns the complete CRLs of the issuers, if all of them are held and none has expired.
func (m *memory) allValid(issuers [][32]byte, now time.Time) (all []*CRL, ok bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, issuer := range issuers {
		shards, listed := m.shards[issuer]
		if !listed {
			return nil, false
		}
		for _, shard := range shards {
			e := m.held[Key{Issuer: issuer, Shard: shard}]
			if e == nil || !now.Before(e.crl.NextUpdate) {
				return nil, false
			}
			all = append(all, e.crl)
		}
	}
	return all, true
}
