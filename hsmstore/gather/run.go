package gather

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"time"

	"chancery/audit"
	"chancery/hsmstore"
)

// runWithinQuota gives each call its outcome. A batch that exceeds the quota is halved, so that the quota is used up exactly.
func runWithinQuota(lane Lane, batch []*call) {
	err := run(lane, batch)
	if half := len(batch) / 2; half > 0 && errors.Is(err, ErrQuota) {
		runWithinQuota(lane, batch[:half])
		if !errors.Is(batch[half-1].err, ErrQuota) {
			runWithinQuota(lane, batch[half:])
			return
		}
		batch = batch[half:]
	}
	if err != nil {
		for _, c := range batch {
			c.result, c.err = Result{}, err
		}
	}
}

// run takes one batch through the door. It belongs to no caller, so none can cancel it.
func run(lane Lane, batch []*call) error {
	ctx, cancel := context.WithTimeout(context.Background(), batchTimeout)
	defer cancel()
	if len(batch) == 1 && batch[0].Alone != nil {
		return runAlone(ctx, lane.Key, batch[0])
	}
	req := hsmstore.SignRequest{Op: lane.Op, Issuer: lane.Issuer, Class: lane.Class}
	if lane.Quota.Counter != ([32]byte{}) {
		req.Projections = []audit.Projection{Spend{Quota: lane.Quota, Uses: uint64(len(batch)), At: time.Now()}}
	}
	messages, uses := make([][]byte, len(batch)), make([]audit.Use, len(batch))
	for i, c := range batch {
		messages[i], uses[i] = c.Message, audit.Use{Action: c.Action, Requester: c.Requester, Note: c.Note}
	}
	op, err := lane.Key.BeginUses(ctx, req, messages, uses)
	if errors.Is(err, audit.ErrConflict) {
		return ErrQuota
	}
	if err != nil {
		return err
	}
	defer op.Close()
	answers, err := op.SignAll()
	if err != nil {
		return err
	}
	var done audit.Done
	for i, c := range batch {
		c.finish(answers[i])
		if c.err != nil {
			done.Withheld = append(done.Withheld, byte(i))
		}
		if !lane.Op.Confidential() {
			sum := sha256.Sum256(c.result.Value)
			done.Results = append(done.Results, sum[:]...)
		}
	}
	entry, err := op.Commit(ctx, done)
	for i, c := range batch {
		c.result.Done, c.result.Position = entry.Index, i
	}
	return err
}

func runAlone(ctx context.Context, key *hsmstore.Key, c *call) error {
	req := *c.Alone
	req.Message = c.Message
	op, err := key.Begin(ctx, req)
	if err != nil {
		return err
	}
	defer op.Close()
	answer, err := op.SignMessage(nil, c.Message, nil)
	if err != nil {
		return err
	}
	c.finish(answer)
	if c.err != nil {
		return c.err
	}
	entry, err := op.Commit(ctx, audit.Done{Artefact: sha256.Sum256(c.result.Value)})
	c.result.Done = entry.Index
	return err
}

// finish makes the result of a call. A panic fails that call only, as it would on the caller's own goroutine.
func (c *call) finish(answer []byte) {
	defer func() {
		if r := recover(); r != nil {
			c.err = fmt.Errorf("finishing a use panicked: %v", r)
		}
	}()
	if c.Finish != nil {
		answer, c.err = c.Finish(answer)
	}
	if c.err == nil {
		c.result.Value = answer
	}
}
