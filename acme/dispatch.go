package acme

import (
	"context"
	"slices"
	"sync"
)

// Limits on validations in this process. One takes 10 to 30 s if its target is a black hole, so nobody may occupy every slot.
const (
	maxRunning        = 256
	maxRunningAccount = 32
	maxWaiting        = 16384
	maxWaitingAccount = 1024
	// Accounts are free, so many accounts at one address must still leave room for others.
	maxRunningSource = 192
	maxWaitingSource = 8192
)

// dispatcher runs validations: at most one per authorization at a time, and the accounts take turns. What one source (see
// sourceOf) has running and waiting is bounded too; validations resumed after a restart have no source.
type dispatcher struct {
	run   func(context.Context, PendingValidation) bool
	again func() // called after a run that returned false, when it may be started again

	mu      sync.Mutex
	ctx     context.Context // nil: closed, new validations wait
	lanes   map[string]*lane
	sources map[string]*share
	turn    []string // accounts with something to start, next first
	flying  map[string]chan struct{}
	running int
	waiting int // including reserved slots
	wg      sync.WaitGroup
}

// lane is the queue of one account.
type lane struct {
	queue    []PendingValidation
	reserved int
	running  int
	queued   bool // is listed in turn
}

// share is what one source occupies.
type share struct{ waiting, running int }

func newDispatcher(run func(context.Context, PendingValidation) bool, again func()) *dispatcher {
	return &dispatcher{run: run, again: again, lanes: map[string]*lane{}, sources: map[string]*share{}, flying: map[string]chan struct{}{}}
}

// reserve takes a slot in the queue, or reports that there is none.
func (d *dispatcher) reserve(account, source string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if l := d.lanes[account]; d.waiting >= maxWaiting || l != nil && len(l.queue)+l.reserved >= maxWaitingAccount ||
		d.share(source).waiting >= maxWaitingSource {
		return false
	}
	d.lane(account).reserved++
	d.wait(source, 1)
	return true
}

func (d *dispatcher) share(source string) share {
	if s := d.sources[source]; s != nil {
		return *s
	}
	return share{}
}

// wait counts queue slots taken (+1) and freed (-1); occupy does so for running ones.
func (d *dispatcher) wait(source string, n int) {
	d.waiting += n
	d.count(source, n, 0)
}

func (d *dispatcher) occupy(source string, n int) {
	d.running += n
	d.count(source, 0, n)
}

func (d *dispatcher) count(source string, waiting, running int) {
	if source == "" {
		return
	}
	s := d.share(source)
	s.waiting, s.running = s.waiting+waiting, s.running+running
	d.sources[source] = &s
	if s == (share{}) {
		delete(d.sources, source)
	}
}

func (d *dispatcher) lane(account string) *lane {
	l := d.lanes[account]
	if l == nil {
		l = &lane{}
		d.lanes[account] = l
	}
	return l
}

func (d *dispatcher) tidy(account string) {
	if l := d.lanes[account]; l != nil && l.reserved+l.running+len(l.queue) == 0 && !l.queued {
		delete(d.lanes, account)
	}
}

// start puts a validation into a reserved slot. The channel closes when it finishes, or the one that its authorization has
// already; then v is dropped.
func (d *dispatcher) start(v PendingValidation) (finished <-chan struct{}, taken bool) {
	d.mu.Lock()
	defer d.mu.Unlock()

	l := d.lane(v.Account)
	l.reserved--
	if ch, ok := d.flying[v.Challenge.Authz]; ok {
		d.wait(v.source, -1)
		d.tidy(v.Account)
		return ch, false
	}

	ch := make(chan struct{})
	d.flying[v.Challenge.Authz] = ch
	l.queue = append(l.queue, v)
	d.enqueue(v.Account, l)
	d.pump()
	return ch, true
}

func (d *dispatcher) enqueue(account string, l *lane) {
	if !l.queued && len(l.queue) > 0 && l.running < maxRunningAccount {
		l.queued = true
		d.turn = append(d.turn, account)
	}
}

// pump starts as many validations as the limits allow. The caller holds mu.
func (d *dispatcher) pump() {
	for next := 0; d.ctx != nil && d.ctx.Err() == nil && d.running < maxRunning && next < len(d.turn); {
		account := d.turn[next]
		l := d.lanes[account]
		v := l.queue[0]
		if d.share(v.source).running >= maxRunningSource {
			next++
			continue
		}

		d.turn = slices.Delete(d.turn, next, next+1)
		l.queue = l.queue[1:]
		l.queued = false
		l.running++
		d.wait(v.source, -1)
		d.occupy(v.source, 1)
		d.enqueue(account, l)
		d.wg.Go(func() { d.runOne(v) })
	}
}

func (d *dispatcher) runOne(v PendingValidation) {
	ok := d.run(context.Background(), v) // a started validation runs to completion, bounded by its own timeout
	defer func() {
		if !ok {
			d.again()
		}
	}()

	d.mu.Lock()
	defer d.mu.Unlock()

	l := d.lanes[v.Account]
	l.running--
	d.occupy(v.source, -1)
	close(d.flying[v.Challenge.Authz])
	delete(d.flying, v.Challenge.Authz)
	d.enqueue(v.Account, l)
	d.tidy(v.Account)
	d.pump()
}

// open lets validations run until ctx is done.
func (d *dispatcher) open(ctx context.Context) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.ctx = ctx
	d.pump()
}

// drain waits for running validations. Those not yet started remain "processing" in the database.
func (d *dispatcher) drain() {
	d.mu.Lock()
	d.ctx = nil
	d.mu.Unlock()
	d.wg.Wait()
}
