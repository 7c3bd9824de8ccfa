package webhook

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"chancery/verifier/watch/report"
	"chancery/verifier/watch/store"
)

// Priority orders the events that wait.
type Priority int

// The priorities.
const (
	Urgent Priority = iota // troubles, which must not wait behind a backlog
	Normal
)

// fileName sorts by priority and then by age.
const fileName = "outbox/%d-%019d.json"

// The pauses between attempts, which double.
const (
	firstPause = time.Second
	lastPause  = 5 * time.Minute
)

// Outbox keeps events on disk until the receiver has taken them. One goroutine may put events while another delivers them.
type Outbox struct {
	folder   *store.Folder
	receiver *Receiver
	wake     chan struct{}

	mu      sync.Mutex
	waiting []string // names of files, sorted
	number  uint64   // of the newest file
}

// OpenOutbox finds the events that an earlier process has left.
func OpenOutbox(folder *store.Folder, receiver *Receiver) (*Outbox, error) {
	waiting, err := folder.Glob("outbox/*.json")
	if err != nil {
		return nil, err
	}

	o := &Outbox{folder: folder, receiver: receiver, wake: make(chan struct{}, 1), waiting: waiting}
	for _, name := range waiting {
		var priority Priority
		var number uint64
		if _, err := fmt.Sscanf(name, fileName, &priority, &number); err != nil {
			return nil, fmt.Errorf("%s is not a file of events; remove it", folder.Path(name))
		}
		o.number = max(o.number, number)
	}
	return o, nil
}

// Put returns once the events are on disk.
func (o *Outbox) Put(priority Priority, events []report.Event) error {
	o.mu.Lock()
	defer o.mu.Unlock()

	o.number++
	name := fmt.Sprintf(fileName, priority, o.number)
	if err := o.folder.WriteJSON(name, events); err != nil {
		return err
	}

	place, _ := slices.BinarySearch(o.waiting, name)
	o.waiting = slices.Insert(o.waiting, place, name)

	select {
	case o.wake <- struct{}{}:
	default:
	}
	return nil
}

// Run delivers events as they come, until ctx is done. warn is told of each failed attempt.
func (o *Outbox) Run(ctx context.Context, warn func(error)) {
	for o.Drain(ctx, warn) == nil {
		select {
		case <-o.wake:
		case <-ctx.Done():
			return
		}
	}
}

// Drain tries until no event waits, or returns the last failure when ctx is done.
func (o *Outbox) Drain(ctx context.Context, warn func(error)) error {
	pause := firstPause
	for {
		sent, err := o.Deliver(ctx)
		if err == nil || ctx.Err() != nil {
			return err
		}
		warn(err)

		// A receiver that only limits the rate takes some events at each attempt.
		if sent > 0 {
			pause = firstPause
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return err
		}
		pause = min(2*pause, lastPause)
	}
}

// Deliver posts the waiting events in order, up to the first failure.
func (o *Outbox) Deliver(ctx context.Context) (sent int, err error) {
	for name := o.first(); name != ""; name = o.first() {
		var events []report.Event
		if _, err := o.folder.ReadJSON(name, &events); err != nil {
			return sent, fmt.Errorf("%w; later events wait until you repair it or move it elsewhere", err)
		}

		for i, e := range events {
			// An attempt that has begun is finished even when the watch stops, or its event might be delivered twice.
			err := ctx.Err()
			if err == nil {
				err = o.receiver.send(context.WithoutCancel(ctx), e)
			}

			if err != nil {
				if i > 0 {
					err = errors.Join(err, o.folder.WriteJSON(name, events[i:]))
				}
				return sent, err
			}
			sent++
		}

		if err := o.remove(name); err != nil {
			return sent, err
		}
	}
	return sent, nil
}

func (o *Outbox) first() string {
	o.mu.Lock()
	defer o.mu.Unlock()

	if len(o.waiting) == 0 {
		return ""
	}
	return o.waiting[0]
}

func (o *Outbox) remove(name string) error {
	if err := o.folder.Remove(name); err != nil {
		return err
	}

	o.mu.Lock()
	defer o.mu.Unlock()
	o.waiting = slices.DeleteFunc(o.waiting, func(other string) bool { return other == name })
	return nil
}
