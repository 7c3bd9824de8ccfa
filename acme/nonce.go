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

// A nonce is epoch u64 ‖ seconds u32 ‖ counter u64 ‖ tag 16, base64url: the first three say which process made it, when, and
// its sequence number; the tag is a truncated HMAC-SHA256 over them. Making one costs no memory, however many are asked for.
// Whether one was spent is a bit at its counter, in chunks that exist only once one of their nonces was spent by a request
// whose signature was valid.
//
// All nodes and processes share the key, so clients may talk to any of them, and a restarted one accepts earlier nonces. RFC
// 8555 §6.5 requires neither, but load balancers and dehydrated do not work otherwise. A process does not know which nonces
// another has seen spent, so someone who has recorded a request from the last few minutes can replay it once at each. That is
// why such nonces live for minutes only. At worst a replay restores older contacts or opens another order, because every
// other change names the state that it starts from.
const (
	nonceLife   = time.Hour
	foreignLife = 10 * time.Minute // of a nonce that another process made
	nonceSize   = 36
	chunkBits   = 1 << 16 // nonces per chunk; 8 KiB
	ownChunks   = 1 << 10 // 2^26 nonces back from the newest: 8 MiB at most
	itsChunks   = 1 << 6  // of another process: 512 KiB at most
	maxMakers   = 64      // processes whose nonces are known at a time
	nonceLength = nonceSize * 4 / 3
)

type nonces struct {
	macs    sync.Pool // of hash.Hash with the key
	now     func() time.Time
	epoch   uint64
	counter atomic.Uint64

	mu    sync.Mutex
	spent map[uint64]*spent // by epoch
}

// spent are the nonces of one process that were used here.
type spent struct {
	chunks         map[uint64]*[chunkBits / 64]uint64
	oldest, newest uint64 // chunks below oldest are gone
	used           time.Time
}

type nonce [nonceSize - 16]byte

func newNonces(key []byte, now func() time.Time) *nonces {
	var e [8]byte
	rand.Read(e[:])
	return &nonces{macs: sync.Pool{New: func() any { return hmac.New(sha256.New, key) }},
		now: now, epoch: binary.BigEndian.Uint64(e[:]), spent: map[uint64]*spent{}}
}

func (n *nonces) tag(b []byte) []byte {
	m := n.macs.Get().(hash.Hash)
	defer n.macs.Put(m)
	m.Reset()
	m.Write([]byte("chancery/acme-nonce/v1\n"))
	m.Write(b)
	return m.Sum(nil)[:16]
}

func (n *nonces) make() string {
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
	if err != nil || len(b) != nonceSize || !hmac.Equal(b[20:], n.tag(b[:20])) {
		return nonce{}, false
	}

	life := nonceLife
	if binary.BigEndian.Uint64(b) != n.epoch {
		life = foreignLife
	}

	age := n.now().Sub(time.Unix(int64(binary.BigEndian.Uint32(b[8:])), 0))
	return nonce(b[:20]), age < life && age > -time.Minute
}

// spend reports whether the nonce was still unused, once per nonce.
func (n *nonces) spend(x nonce) bool {
	epoch, counter := binary.BigEndian.Uint64(x[:]), binary.BigEndian.Uint64(x[12:])
	n.mu.Lock()
	defer n.mu.Unlock()

	s := n.spentBy(epoch)
	if s == nil {
		return false
	}

	at, most := counter/chunkBits, uint64(itsChunks)
	s.newest = max(s.newest, at)
	if epoch == n.epoch {
		s.newest, most = n.counter.Load()/chunkBits, ownChunks
	}

	for ; s.newest >= most && s.oldest <= s.newest-most; s.oldest++ {
		delete(s.chunks, s.oldest)
	}
	if at < s.oldest {
		return false
	}

	c := s.chunks[at]
	if c == nil {
		c = new([chunkBits / 64]uint64)
		s.chunks[at] = c
	}

	word, bit := counter%chunkBits/64, uint64(1)<<(counter%64)
	if c[word]&bit != 0 {
		return false
	}
	c[word] |= bit
	return true
}

// spentBy returns the spent nonces of a process, or nil if too many others are known.
func (n *nonces) spentBy(epoch uint64) *spent {
	now := n.now()
	s := n.spent[epoch]
	if s == nil {
		maps.DeleteFunc(n.spent, func(e uint64, s *spent) bool { return e != n.epoch && now.Sub(s.used) > foreignLife+time.Minute })
		if len(n.spent) > maxMakers && epoch != n.epoch {
			return nil
		}
		s = &spent{chunks: map[uint64]*[chunkBits / 64]uint64{}}
		n.spent[epoch] = s
	}

	s.used = now
	return s
}
