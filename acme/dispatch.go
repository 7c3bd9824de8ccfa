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

// dispatcher is the queue of validations in this process. It runs at most one validation for an authorization at a time, and serves the
// accounts round-robin. What one source (see sourceOf) has running and waiting is bounded too; validations that Run resumes have no source.
type dispatcher struct {
	run     func(context.Context, PendingValidation) bool // reports false if the validation must be repeated
	onRetry func()                                        // called after run has reported false, once the validation can be started again

	mu         sync.Mutex
	ctx        context.Context          // nil before open and after drain; validations then wait
	accounts   map[string]*accountQueue // by account
	sources    map[string]*sourceLoad
	roundRobin []string                 // accounts that have a validation to start, in the order in which they are served
	inProgress map[string]chan struct{} // by authorization; closed when its waiting or running validation has finished
	running    int
	waiting    int // including reserved slots
	wg         sync.WaitGroup
}

// accountQueue is the queue of one account.
type accountQueue struct {
	waiting  []PendingValidation
	reserved int // slots that reserve has given out and start has not filled yet
	running  int
	hasTurn  bool // the account is listed in dispatcher.roundRobin
}

// sourceLoad is how many validations one source has waiting and running.
type sourceLoad struct{ waiting, running int }

func newDispatcher(run func(context.Context, PendingValidation) bool, onRetry func()) *dispatcher {
	return &dispatcher{
		run:        run,
		onRetry:    onRetry,
		accounts:   map[string]*accountQueue{},
		sources:    map[string]*sourceLoad{},
		inProgress: map[string]chan struct{}{},
	}
}

// reserve takes a slot in the queue, and reports false if there is none. After true, the caller must call start.
func (d *dispatcher) reserve(account, source string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()

	if d.waiting >= maxWaiting || d.loadOf(source).waiting >= maxWaitingSource {
		return false
	}
	if queue := d.accounts[account]; queue != nil && len(queue.waiting)+queue.reserved >= maxWaitingAccount {
		return false
	}

	d.queueOf(account).reserved++
	d.addWaiting(source, 1)
	return true
}

func (d *dispatcher) loadOf(source string) sourceLoad {
	if s := d.sources[source]; s != nil {
		return *s
	}
	return sourceLoad{}
}

// addWaiting counts a slot of the queue as taken (+1) or freed (-1).
func (d *dispatcher) addWaiting(source string, n int) {
	d.waiting += n
	d.addToSource(source, n, 0)
}

// addRunning counts a validation as started (+1) or finished (-1).
func (d *dispatcher) addRunning(source string, n int) {
	d.running += n
	d.addToSource(source, 0, n)
}

func (d *dispatcher) addToSource(source string, waiting, running int) {
	if source == "" {
		return
	}
	s := d.loadOf(source)
	s.waiting += waiting
	s.running += running
	d.sources[source] = &s
	if s == (sourceLoad{}) {
		delete(d.sources, source)
	}
}

func (d *dispatcher) queueOf(account string) *accountQueue {
	queue := d.accounts[account]
	if queue == nil {
		queue = &accountQueue{}
		d.accounts[account] = queue
	}
	return queue
}

func (d *dispatcher) forgetIfIdle(account string) {
	queue := d.accounts[account]
	if queue == nil || queue.hasTurn {
		return
	}
	if queue.reserved+queue.running+len(queue.waiting) == 0 {
		delete(d.accounts, account)
	}
}

// start puts a validation into a reserved slot, and returns a channel that is closed when it has finished. If its authorization already has
// a validation, v is dropped, taken is false, and the channel belongs to the other validation.
func (d *dispatcher) start(v PendingValidation) (finished <-chan struct{}, taken bool) {
	d.mu.Lock()
	defer d.mu.Unlock()

	queue := d.queueOf(v.Account)
	queue.reserved--
	if ch, ok := d.inProgress[v.Challenge.Authz]; ok {
		d.addWaiting(v.source, -1)
		d.forgetIfIdle(v.Account)
		return ch, false
	}

	ch := make(chan struct{})
	d.inProgress[v.Challenge.Authz] = ch
	queue.waiting = append(queue.waiting, v)
	d.giveTurn(v.Account, queue)
	d.startWaiting()
	return ch, true
}

// giveTurn puts an account at the end of the round-robin, if it has a validation waiting and may run one more.
func (d *dispatcher) giveTurn(account string, queue *accountQueue) {
	canStart := len(queue.waiting) > 0 && queue.running < maxRunningAccount
	if canStart && !queue.hasTurn {
		queue.hasTurn = true
		d.roundRobin = append(d.roundRobin, account)
	}
}

// startWaiting starts as many validations as the limits allow. The caller holds mu.
func (d *dispatcher) startWaiting() {
	for next := 0; d.mayStartMore() && next < len(d.roundRobin); {
		account := d.roundRobin[next]
		queue := d.accounts[account]
		v := queue.waiting[0]

		// An account whose source is at its limit keeps its place, and the accounts behind it go first.
		if d.loadOf(v.source).running >= maxRunningSource {
			next++
			continue
		}

		d.roundRobin = slices.Delete(d.roundRobin, next, next+1)
		queue.waiting = queue.waiting[1:]
		queue.hasTurn = false
		queue.running++
		d.addWaiting(v.source, -1)
		d.addRunning(v.source, 1)
		d.giveTurn(account, queue)
		d.wg.Go(func() { d.runOne(v) })
	}
}

func (d *dispatcher) mayStartMore() bool {
	open := d.ctx != nil && d.ctx.Err() == nil
	return open && d.running < maxRunning
}

func (d *dispatcher) runOne(v PendingValidation) {
	// A validation that has started is not cancelled by a shutdown. Its own timeout bounds it.
	ok := d.run(context.Background(), v)

	// The retry is announced last. As long as the authorization is listed in inProgress, start would drop it.
	defer func() {
		if !ok {
			d.onRetry()
		}
	}()

	d.mu.Lock()
	defer d.mu.Unlock()

	queue := d.accounts[v.Account]
	queue.running--
	d.addRunning(v.source, -1)
	close(d.inProgress[v.Challenge.Authz])
	delete(d.inProgress, v.Challenge.Authz)
	d.giveTurn(v.Account, queue)
	d.forgetIfIdle(v.Account)
	d.startWaiting()
}

// open lets validations run until ctx is done.
func (d *dispatcher) open(ctx context.Context) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.ctx = ctx
	d.startWaiting()
}

// drain waits for running validations. Validations not yet started remain "processing" in the database.
func (d *dispatcher) drain() {
	d.mu.Lock()
	d.ctx = nil
	d.mu.Unlock()
	d.wg.Wait()
}
