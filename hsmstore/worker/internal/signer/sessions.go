package signer

import (
	"encoding/binary"
	"runtime"
	"sync"
	"time"

	"github.com/miekg/pkcs11"
	"golang.org/x/sys/unix"

	"chancery/hsmstore/protocol"
	"chancery/hsmstore/worker/internal/token"
)

// Each signing session belongs to one goroutine, which takes requests as they come. A worker begins with few sessions. It
// opens another when requests wait although the processor is idle and signatures do not take longer than they did at their
// best: then latency to the HSM is the bottleneck, and only more requests in progress help. A token that refuses more
// sessions is not at fault.

const (
	defaultSessions = 64
	// crowded is the slowdown, relative to the best latency, that indicates a saturated HSM.
	crowded = 1.5
	// capPause is how long to wait after a session was refused before asking again.
	capPause = 30 * time.Second
)

// pool counts the sessions.
type pool struct {
	mu      sync.Mutex
	n, max  int
	until   time.Time     // no new session before this time
	last    time.Duration // of the last signature
	ratio   float64       // of the time of signatures to the best of their key; a moving average
	sampled time.Time     // when cpu was read
	cpu     time.Duration
	idle    bool
}

func (p *pool) size() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.n
}

// observe notes how long a signature took in the module. The best time decays slowly.
func (p *pool) observe(k *workerKey, d time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.last = d
	if k.best == 0 || d < k.best {
		k.best = d
	}
	k.best += (d - k.best) >> 16
	p.ratio += (float64(d)/float64(k.best) - p.ratio) / 8
}

// reserve reports whether another session would help, and reserves it.
func (p *pool) reserve() bool {
	p.mu.Lock()
	defer p.mu.Unlock()

	now := time.Now()
	if p.n >= p.max || p.last < protocol.SlowSignature || p.ratio > crowded || now.Before(p.until) {
		return false
	}

	if since := now.Sub(p.sampled); since > 5*time.Millisecond {
		cpu := cpuTime()
		p.idle = cpu-p.cpu < since/2
		p.sampled, p.cpu = now, cpu
	}

	if p.idle {
		p.n++
	}

	return p.idle
}

// unreserve releases the reservation of a session that could not be opened.
func (p *pool) unreserve() {
	p.mu.Lock()
	p.n--
	p.until = time.Now().Add(capPause)
	p.mu.Unlock()
}

// cpuTime returns what this process has used so far.
func cpuTime() time.Duration {
	var u unix.Rusage
	if unix.Getrusage(unix.RUSAGE_SELF, &u) != nil {
		return 0
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// startSessions opens the first sessions; the token's own limit, and any refusal after the first session, are accepted
// (PKCS#11 §5.6.1, CKR_SESSION_COUNT).
func (w *worker) startSessions(want int, info pkcs11.TokenInfo) error {
	w.pool.max = defaultSessions
	if want > 0 {
		w.pool.max = want
	}

	for _, limit := range []uint{info.MaxSessionCount, info.MaxRwSessionCount} {
		// 0 is CK_EFFECTIVELY_INFINITE, ^0 CK_UNAVAILABLE_INFORMATION; one is for control.
		if limit > 1 && limit < 1<<16 {
			w.pool.max = min(w.pool.max, int(limit)-1)
		}
	}

	for w.pool.n < min(protocol.FirstSessions, w.pool.max) {
		w.pool.n++
		if err := w.addSession(); err != nil {
			w.pool.unreserve()
			if w.pool.size() == 0 {
				return err
			}
			break
		}
	}

	return nil
}

// addSession opens a session and serves with it.
func (w *worker) addSession() error {
	var s pkcs11.SessionHandle
	err := w.retryThrottled(time.Now(), func() (err error) {
		s, err = w.token.Module.OpenSession(w.token.Slot, pkcs11.CKF_SERIAL_SESSION|pkcs11.CKF_RW_SESSION)
		return err
	}, func(rv pkcs11.Error) bool { return rv == pkcs11.CKR_SESSION_COUNT && w.pool.size() <= 1 })
	if err != nil {
		return token.Classify("C_OpenSession", err)
	}

	go func() {
		for j := range w.jobs {
			w.sign(s, j)
		}
	}()

	return nil
}

// grow opens another session if requests wait and it would help. It is called for
// each request, by one goroutine.
func (w *worker) grow() {
	if len(w.jobs) == 0 || !w.pool.reserve() {
		return
	}
	if runtime.GOMAXPROCS(0) == 1 {
		runtime.GOMAXPROCS(min(4, runtime.NumCPU()))
	}

	go func() {
		if err := w.addSession(); err != nil {
			w.pool.unreserve()
			return
		}
		w.reply(0, protocol.StatusSessions, binary.BigEndian.AppendUint16(nil, uint16(w.pool.size())))
	}()
}

// retryThrottled retries a call into a vendor's cluster that answers "try later": throttled, out of sessions, or on a node
// that does not know a fresh key yet. Other modules get one try: there these codes are faults, and a new process is the
// remedy. RetryMillis counts from the arrival of the request: the store's deadline does too.
func (w *worker) retryThrottled(came time.Time, call func() error, more func(pkcs11.Error) bool) error {
	pause := time.Millisecond
	for end := came.Add(w.retryFor); ; {
		err := call()
		rv, is := err.(pkcs11.Error)
		if !is || !w.native || !more(rv) || time.Now().Add(pause).After(end) {
			return err
		}
		time.Sleep(pause)
		pause = min(2*pause, 50*time.Millisecond)
	}
}
