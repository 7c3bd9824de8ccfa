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
	// saturatedSlowdown is the slowdown, relative to the best latency, that indicates a saturated HSM.
	saturatedSlowdown = 1.5
	// pauseAfterRefusal is how long to wait after a session was refused before asking again.
	pauseAfterRefusal = 30 * time.Second
)

// pool counts the sessions, and measures whether more would help. It holds none: each belongs to its goroutine.
type pool struct {
	mu          sync.Mutex
	n, max      int
	signing     int           // requests that are in the module
	pausedUntil time.Time     // no new session before this time
	lastLatency time.Duration // latency of the last signature
	slowdown    float64       // moving average of a signature's latency, divided by the best of its key
	sampled     time.Time     // when cpu was read
	cpu         time.Duration // processor time that the process had used then
	idle        bool          // it used less than half a processor between the last two samples
}

func (p *pool) size() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.n
}

// enter counts a request that goes into the module until leave is called, and reports whether it is the only request there.
func (p *pool) enter() (first bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.signing++
	return p.signing == 1
}

func (p *pool) leave() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.signing--
}

// observe records how long a signature took in the module. first is the result of [pool.enter].
func (p *pool) observe(k *workerKey, d time.Duration, first bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.lastLatency = d
	if k.bestLatency == 0 || d < k.bestLatency {
		k.bestLatency = d
	}

	// The best latency drifts slowly towards the current latency, so that one lucky signature does not count forever. A signature that
	// waited for no other signature says much more: the HSM itself is further away, as after a failover, and must not pass for saturated.
	if first {
		k.bestLatency += (d - k.bestLatency) / 8
	} else {
		k.bestLatency += (d - k.bestLatency) >> 16
	}
	p.slowdown += (float64(d)/float64(k.bestLatency) - p.slowdown) / 8
}

// reserve reports whether another session would help, and reserves it.
func (p *pool) reserve() bool {
	p.mu.Lock()
	defer p.mu.Unlock()

	now := time.Now()
	atLimit := p.n >= p.max || now.Before(p.pausedUntil)
	fastEnough := p.lastLatency < protocol.SlowSignature
	saturated := p.slowdown > saturatedSlowdown
	if atLimit || fastEnough || saturated {
		return false
	}

	// A module that computes in this process, like SoftHSM, is slow because it uses the processor. More sessions would not help
	// it.
	if since := now.Sub(p.sampled); since > 5*time.Millisecond {
		cpu := cpuTime()
		p.idle = cpu-p.cpu < since/2
		p.sampled = now
		p.cpu = cpu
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
	p.pausedUntil = time.Now().Add(pauseAfterRefusal)
	p.mu.Unlock()
}

// cpuTime returns the CPU time that this process has used so far.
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
		// 0 is CK_EFFECTIVELY_INFINITE, and ^0 is CK_UNAVAILABLE_INFORMATION. One session is already open, for control requests.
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

// addSession opens a session, and starts the goroutine that signs with it.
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

// growPool opens another session if requests wait and it would help. It is called for
// each request, by one goroutine.
func (w *worker) growPool() {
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

// retryThrottled retries a call into a vendor's cluster that answers "try later": it is throttled, out of sessions, or on a node
// that does not know a fresh key yet. Other modules get one try, because there these codes are faults, and a new process is the
// remedy. The time allowed counts from the arrival of the request, as the server's deadline does.
func (w *worker) retryThrottled(arrived time.Time, call func() error, isTransient func(pkcs11.Error) bool) error {
	pause := time.Millisecond
	for end := arrived.Add(w.retryFor); ; {
		err := call()
		rv, fromModule := err.(pkcs11.Error)
		if !fromModule || !w.native {
			return err
		}
		if !isTransient(rv) || time.Now().Add(pause).After(end) {
			return err
		}

		time.Sleep(pause)
		pause = min(2*pause, 50*time.Millisecond)
	}
}
