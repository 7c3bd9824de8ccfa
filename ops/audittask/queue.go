// Package audittask runs the work that reads the whole audit log for somebody who has no shell on the server: evidence, exports and
// verifications.
//
// Such work may take minutes, so it is not done within a request. The requester starts a task, asks how far it is, and fetches its
// file. A node runs one task at a time, so that any number of auditors take no more from issuance than one does.
//
// Tasks live in the memory of the node that was asked, and their files have no name in any folder. So none outlasts the process,
// which matters because a file may have personal data.
package audittask

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"runtime/debug"
	"slices"
	"sync"
	"time"

	"chancery/api"
)

// Limits of a node.
const (
	// Keep is how long a task that has ended is kept, with its file.
	Keep = time.Hour

	maxPerRequester = 3
	maxTasks        = 16
)

// The errors of a queue.
var (
	ErrUnknown = errors.New("this node has no such task of yours: it has expired, the server was restarted, or another node has it")
	ErrNoFile  = errors.New("the task has no file, or not yet")
	ErrFull    = errors.New("too many tasks are waiting or kept; try again when one has finished, or discard one")
)

// Progress is told the step that the work has reached, and how much of it is done.
type Progress func(step string, done, of uint64)

// Work carries an order out, and writes its file to w.
type Work func(ctx context.Context, order api.AuditOrder, w io.Writer, progress Progress) (api.AuditResult, error)

// Violation is the error of work that has found that the log does not verify.
type Violation struct{ Err error }

func (v Violation) Error() string { return v.Err.Error() }

// Queue holds the tasks of a node.
type Queue struct {
	work Work
	log  *slog.Logger
	wake chan struct{}

	mu    sync.Mutex
	tasks []*task // the oldest first
}

type task struct {
	api.AuditTask
	requester string
	cancel    context.CancelFunc // set once it runs
	file      *os.File           // set once it is done
}

// New returns a queue, which does nothing until it is run.
func New(work Work, log *slog.Logger) *Queue {
	return &Queue{work: work, log: log, wake: make(chan struct{}, 1)}
}

// Start queues an order. The errors are [*BadOrder] and [ErrFull].
func (q *Queue) Start(requester string, order api.AuditOrder) (api.AuditTask, error) {
	order, err := Complete(order, time.Now())
	if err != nil {
		return api.AuditTask{}, err
	}

	q.mu.Lock()
	defer q.mu.Unlock()

	if err := q.makeRoom(requester); err != nil {
		return api.AuditTask{}, err
	}

	t := &task{ID: rand.Text(), Order: order, State: api.AuditWaiting, requester: requester}
	q.tasks = append(q.tasks, t)

	select {
	case q.wake <- struct{}{}:
	default:
	}
	return t.AuditTask, nil
}

// makeRoom lets a requester's new task take the place of their oldest task that has ended. Nobody displaces another requester's task.
func (q *Queue) makeRoom(requester string) error {
	var own []*task
	for _, t := range q.tasks {
		if t.requester == requester {
			own = append(own, t)
		}
	}
	if len(own) < maxPerRequester && len(q.tasks) < maxTasks {
		return nil
	}

	oldest := slices.IndexFunc(own, func(t *task) bool { return t.State.Ended() })
	if oldest < 0 {
		return ErrFull
	}
	q.drop(own[oldest])
	return nil
}

// Task returns a task of a requester, or [ErrUnknown].
func (q *Queue) Task(requester, id string) (api.AuditTask, error) {
	q.mu.Lock()
	defer q.mu.Unlock()

	t, err := q.find(requester, id)
	if err != nil {
		return api.AuditTask{}, err
	}
	return t.AuditTask, nil
}

// File returns the file of a task that is done. Reading it fails once the task is discarded.
func (q *Queue) File(requester, id string) (api.AuditTask, io.ReadSeeker, error) {
	q.mu.Lock()
	defer q.mu.Unlock()

	t, err := q.find(requester, id)
	if err != nil {
		return api.AuditTask{}, nil, err
	}
	if t.file == nil {
		return api.AuditTask{}, nil, ErrNoFile
	}

	return t.AuditTask, io.NewSectionReader(t.file, 0, t.Bytes), nil
}

// Discard stops a task, and frees its file.
func (q *Queue) Discard(requester, id string) error {
	q.mu.Lock()
	defer q.mu.Unlock()

	t, err := q.find(requester, id)
	if err != nil {
		return err
	}
	q.drop(t)
	return nil
}

func (q *Queue) find(requester, id string) (*task, error) {
	for _, t := range q.tasks {
		if t.ID == id && t.requester == requester {
			return t, nil
		}
	}
	return nil, ErrUnknown
}

// drop forgets a task. It may be called again.
func (q *Queue) drop(t *task) {
	q.tasks = slices.DeleteFunc(q.tasks, func(other *task) bool { return other == t })
	if t.cancel != nil {
		t.cancel()
	}
	if t.file != nil {
		t.file.Close()
		t.file = nil
	}
}

// Run carries the tasks out, one after the other, until ctx is done.
func (q *Queue) Run(ctx context.Context) error {
	for ctx.Err() == nil {
		if q.runNext(ctx) {
			continue
		}

		select {
		case <-ctx.Done():
		case <-q.wake:
		}
	}

	q.mu.Lock()
	defer q.mu.Unlock()
	for len(q.tasks) > 0 {
		q.drop(q.tasks[0])
	}
	return nil
}

// runNext carries out the task that has waited longest, and reports whether there was one.
func (q *Queue) runNext(ctx context.Context) bool {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	t := q.takeNext(cancel)
	if t == nil {
		return false
	}

	progress := func(step string, done, of uint64) {
		q.mu.Lock()
		defer q.mu.Unlock()
		t.Step = step
		t.Percent = int(min(done*100/max(of, 1), 100))
	}

	began := time.Now()
	out, err := q.carryOut(ctx, t.Order, progress)
	q.end(t, out, err)

	q.log.Info("a task on the audit log has finished",
		"kind", t.Order.Kind, "requester", t.requester, "personal_data", t.Order.PersonalData,
		"took", time.Since(began).Round(time.Millisecond), "err", err)
	return true
}

func (q *Queue) takeNext(cancel context.CancelFunc) *task {
	q.mu.Lock()
	defer q.mu.Unlock()

	for _, t := range q.tasks {
		if t.State == api.AuditWaiting {
			t.State = api.AuditRunning
			t.cancel = cancel
			return t
		}
	}
	return nil
}

// outcome is what successful work leaves.
type outcome struct {
	result api.AuditResult
	file   *os.File // nil for a verification
	bytes  int64
}

func (q *Queue) carryOut(ctx context.Context, order api.AuditOrder, progress Progress) (outcome, error) {
	if order.Kind == api.AuditVerify {
		result, err := q.guardedWork(ctx, order, io.Discard, progress)
		return outcome{result: result}, err
	}

	file, err := namelessFile()
	if err != nil {
		return outcome{}, fmt.Errorf("making a temporary file: %w", err)
	}

	ctx, stop := whileThereIsRoom(ctx)
	defer stop()

	result, err := q.guardedWork(ctx, order, file, progress)
	if cause := context.Cause(ctx); err != nil && errors.Is(cause, errNoRoom) {
		err = cause
	}
	if err != nil {
		return outcome{}, errors.Join(err, file.Close())
	}

	size, err := file.Seek(0, io.SeekEnd)
	if err != nil {
		return outcome{}, errors.Join(err, file.Close())
	}
	return outcome{result: result, file: file, bytes: size}, nil
}

// guardedWork turns a panic into an error, as a request's handler does. The work reads all that a damaged database holds, and must not
// stop the CA.
func (q *Queue) guardedWork(ctx context.Context, order api.AuditOrder, w io.Writer, progress Progress) (_ api.AuditResult, err error) {
	defer func() {
		if cause := recover(); cause != nil {
			q.log.Error("a task on the audit log has panicked", "cause", cause, "stack", string(debug.Stack()))
			err = errors.New("the server failed; its log has the cause")
		}
	}()

	return q.work(ctx, order, w, progress)
}

func (q *Queue) end(t *task, out outcome, err error) {
	q.mu.Lock()
	defer q.mu.Unlock()

	t.file = out.file
	if !slices.Contains(q.tasks, t) { // The task was discarded meanwhile.
		q.drop(t)
		return
	}

	t.Step = ""
	t.Expires = time.Now().Add(Keep).UTC().Truncate(time.Second)
	time.AfterFunc(Keep, func() { _ = q.Discard(t.requester, t.ID) }) // The task may be gone by then.

	_, violated := errors.AsType[Violation](err)
	switch {
	case violated:
		t.State = api.AuditViolated
		t.Error = err.Error()
	case err != nil:
		t.State = api.AuditFailed
		t.Error = err.Error()
	default:
		t.State = api.AuditDone
		t.Percent = 100
		t.AuditResult = out.result
		t.Bytes = out.bytes
	}
}
