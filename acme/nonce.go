package acme

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"hash"
	"maps"
	"sync"
	"sync/atomic"
	"time"
)

// A nonce is epoch u64 ‖ seconds u32 ‖ counter u64 ‖ tag 16, in base64url. The epoch is a random number that identifies the
// process that made the nonce, and the counter is its sequence number there. The tag is a truncated HMAC-SHA256 over the first
// three, so issuing a nonce stores nothing, however many are asked for.
//
// Spent nonces are kept in a sliding window of bitmaps, with one bit for each counter. A chunk of the bitmap is allocated only
// when a request with a valid signature spends one of its nonces.
//
// All nodes and processes share the key, so clients may talk to any of them, and a restarted one accepts earlier nonces. RFC
// 8555 §6.5 requires neither, but load balancers and dehydrated do not work otherwise. A process does not know which nonces
// another has seen spent, so someone who has recorded a request from the last few minutes can replay it once at each. That is
// why such nonces live for minutes only. At worst a replay restores older contacts or opens another order, because every
// other change names the state that it starts from.
const (
	nonceLifetime   = time.Hour
	foreignLifetime = 10 * time.Minute // of a nonce that another process made
	nonceSize       = 36
	chunkBits       = 1 << 16 // nonces per chunk; 8 KiB
	ownChunks       = 1 << 10 // the window for this process: the newest 2^26 nonces, in at most 8 MiB
	foreignChunks   = 1 << 6  // the window for each other process, in at most 512 KiB
	maxProcesses    = 64      // other processes whose nonces are tracked at a time
	nonceLength     = nonceSize * 4 / 3
)

// nonces issues nonces, and remembers which have been spent in this process.
type nonces struct {
	macs    sync.Pool // of hash.Hash with the key
	now     func() time.Time
	epoch   uint64
	counter atomic.Uint64

	mu    sync.Mutex
	spent map[uint64]*spentNonces // by epoch
}

// spentNonces is the bitmap of those nonces of one process that were spent here.
type spentNonces struct {
	chunks         map[uint64]*[chunkBits / 64]uint64
	oldest, newest uint64 // the window, in chunks; a nonce below it counts as spent
	used           time.Time
}

// nonce is a nonce without its tag, which has been verified.
type nonce [nonceSize - 16]byte

func newNonces(key []byte, now func() time.Time) *nonces {
	var e [8]byte
	rand.Read(e[:])
	return &nonces{macs: sync.Pool{New: func() any { return hmac.New(sha256.New, key) }},
		now: now, epoch: binary.BigEndian.Uint64(e[:]), spent: map[uint64]*spentNonces{}}
}

func (n *nonces) tag(b []byte) []byte {
	m := n.macs.Get().(hash.Hash)
	defer n.macs.Put(m)
	m.Reset()
	m.Write([]byte("chancery/acme-nonce/v1\n"))
	m.Write(b)
	return m.Sum(nil)[:16]
}

func (n *nonces) issue() string {
	b := make([]byte, 20, nonceSize)
	binary.BigEndian.PutUint64(b, n.epoch)
	binary.BigEndian.PutUint32(b[8:], uint32(n.now().Unix()))
	binary.BigEndian.PutUint64(b[12:], n.counter.Add(1))
	return base64.RawURLEncoding.EncodeToString(append(b, n.tag(b)...))
}

// check reports whether s is a nonce of this CA that is not too old. It does not spend it.
func (n *nonces) check(s string) (nonce, bool) {
	if len(s) != nonceLength {
		return nonce{}, false
	}

	b, err := base64.RawURLEncoding.Strict().DecodeString(s)
	if err != nil {
		return nonce{}, false
	}
	authentic := len(b) == nonceSize && hmac.Equal(b[20:], n.tag(b[:20]))
	if !authentic {
		return nonce{}, false
	}

	lifetime := nonceLifetime
	if binary.BigEndian.Uint64(b) != n.epoch {
		lifetime = foreignLifetime
	}

	// The clock of the node that made the nonce may be up to a minute ahead.
	age := n.now().Sub(time.Unix(int64(binary.BigEndian.Uint32(b[8:])), 0))
	return nonce(b[:20]), age < lifetime && age > -time.Minute
}

// spend marks a nonce as used. It reports true at most once for each nonce, and false whenever it cannot tell.
func (n *nonces) spend(x nonce) bool {
	epoch := binary.BigEndian.Uint64(x[:])
	counter := binary.BigEndian.Uint64(x[12:])
	n.mu.Lock()
	defer n.mu.Unlock()

	s := n.bitmapOf(epoch)
	if s == nil {
		return false
	}

	// The window ends at the newest nonce that this process has issued or, for another process, at the newest that was seen.
	chunk := counter / chunkBits
	window := uint64(foreignChunks)
	s.newest = max(s.newest, chunk)
	if epoch == n.epoch {
		s.newest = n.counter.Load() / chunkBits
		window = ownChunks
	}

	// Chunks that leave the window are dropped. Their nonces are refused from then on, since nothing says which were spent.
	for ; s.newest >= window && s.oldest <= s.newest-window; s.oldest++ {
		delete(s.chunks, s.oldest)
	}
	if chunk < s.oldest {
		return false
	}

	c := s.chunks[chunk]
	if c == nil {
		c = new([chunkBits / 64]uint64)
		s.chunks[chunk] = c
	}

	word := counter % chunkBits / 64
	bit := uint64(1) << (counter % 64)
	if c[word]&bit != 0 {
		return false
	}
	c[word] |= bit
	return true
}

// bitmapOf returns the spent nonces of the process with an epoch, or nil if too many other processes are tracked. The caller
// holds mu.
func (n *nonces) bitmapOf(epoch uint64) *spentNonces {
	now := n.now()
	s := n.spent[epoch]
	if s == nil {
		// Another process is forgotten only when every nonce of it that was spent here has expired.
		maps.DeleteFunc(n.spent, func(e uint64, s *spentNonces) bool {
			return e != n.epoch && now.Sub(s.used) > foreignLifetime+time.Minute
		})
		if len(n.spent) > maxProcesses && epoch != n.epoch {
			return nil
		}
		s = &spentNonces{chunks: map[uint64]*[chunkBits / 64]uint64{}}
		n.spent[epoch] = s
	}

	s.used = now
	return s
}
