package batching

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"time"

	"chancery/audit"
	"chancery/hsmstore"
)

const batchTimeout = 30 * time.Second

// runWithinQuota gives each call its outcome. A batch that exceeds the quota, or the rate of the key's signing limit, is halved, so that
// these limits are used up exactly.
func runWithinQuota(lane Lane, batch []*call) {
	err := run(lane, batch)
	if err == nil {
		return
	}
	if len(batch) == 1 || !isAboveLimit(err) {
		fail(batch, err)
		return
	}

	// A refused batch has written no intent, so its halves can be tried. Once the first half has run out of quota, the second
	// need not be.
	half := len(batch) / 2
	runWithinQuota(lane, batch[:half])
	if last := batch[half-1].err; isAboveLimit(last) {
		fail(batch[half:], last)
		return
	}
	runWithinQuota(lane, batch[half:])
}

func isAboveLimit(err error) bool {
	return errors.Is(err, ErrQuota) || errors.Is(err, hsmstore.ErrRate)
}

// fail gives each call the error instead of any result.
func fail(batch []*call, err error) {
	for _, c := range batch {
		c.result = Result{}
		c.err = err
	}
}

// run takes one batch through the signing path. It belongs to no caller, so none can cancel it. After an error no result may be released.
func run(lane Lane, batch []*call) error {
	ctx, cancel := context.WithTimeout(context.Background(), batchTimeout)
	defer cancel()

	if len(batch) == 1 && batch[0].Alone != nil {
		return runAlone(ctx, lane.Key, batch[0])
	}

	op, err := begin(ctx, lane, batch)
	if err != nil {
		return err
	}
	defer op.Close()

	answers, err := op.SignAll()
	if err != nil {
		return err
	}

	// A use whose Finish fails does not fail the others. The done entry lists it as withheld.
	var done audit.Done
	for i, c := range batch {
		c.result.Value, c.err = c.finish(answers[i])
		if c.err != nil {
			done.Withheld = append(done.Withheld, byte(i))
		}
		if !lane.Op.Confidential() {
			sum := sha256.Sum256(c.result.Value)
			done.Results = append(done.Results, sum[:]...)
		}
	}

	// No caller is woken before this has returned. If it fails, runWithinQuota replaces the results with the error.
	entry, err := op.Commit(ctx, done)
	if err != nil {
		return err
	}

	for i, c := range batch {
		c.result.Done = entry.Index
		c.result.Position = i
	}

	return nil
}

// begin commits the intent of a batch, and with it what the batch spends of the quota.
func begin(ctx context.Context, lane Lane, batch []*call) (*hsmstore.Operation, error) {
	req := hsmstore.SignRequest{Op: lane.Op, Issuer: lane.Issuer, Class: lane.Class}
	if lane.Quota.Counter != ([32]byte{}) {
		req.RowChanges = []audit.RowChange{Spend{Quota: lane.Quota, Uses: uint64(len(batch)), At: time.Now()}}
	}

	messages := make([][]byte, len(batch))
	uses := make([]audit.Use, len(batch))
	for i, c := range batch {
		messages[i] = c.Message
		if c.Content != nil {
			req.Contents = append(req.Contents, c.Content)
		}
		uses[i] = audit.Use{Action: c.Action, Requester: c.Requester, Note: c.Note}
	}

	op, err := lane.Key.BeginUses(ctx, req, messages, uses)

	// The quota is the only row of this intent that can conflict.
	if errors.Is(err, audit.ErrConflict) {
		return nil, ErrQuota
	}

	return op, err
}

// runAlone takes a use through the signing path under its own intent, [Use.Alone].
func runAlone(ctx context.Context, key *hsmstore.Key, c *call) error {
	req := *c.Alone
	req.Message = c.Message
	if c.Content != nil {
		req.Contents = [][]byte{c.Content}
	}
	op, err := key.Begin(ctx, req)
	if err != nil {
		return err
	}
	defer op.Close()

	answer, err := op.SignMessage(nil, c.Message, nil)
	if err != nil {
		return err
	}
	value, err := c.finish(answer)
	if err != nil {
		return err
	}

	entry, err := op.Commit(ctx, audit.Done{Artefact: sha256.Sum256(value)})
	if err != nil {
		return err
	}
	c.result = Result{Value: value, Done: entry.Index}
	return nil
}

// finish turns the HSM's answer into the result. A panic fails this use only, as it would on the caller's own goroutine.
func (u Use) finish(answer []byte) (value []byte, err error) {
	if u.Finish == nil {
		return answer, nil
	}
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("finishing a use panicked: %v", r)
		}
	}()

	value, err = u.Finish(answer)
	if err != nil {
		return nil, err
	}

	return value, nil
}
