package admin

import (
	"context"
	"encoding/json/v2"
	"errors"
	"fmt"
	"slices"
	"time"

	"chancery/admin/quorum"
	"chancery/audit"
)

// job is a grant waiting to be executed.
type job struct {
	rec   Record
	p     quorum.Proposal
	grant *Grant
}

func (b *Approvals) enqueue(j job) {
	b.mu.Lock()
	b.queue = append(b.queue, j)
	b.mu.Unlock()

	// One pending signal is enough to wake Run, which then empties the whole queue.
	select {
	case b.queued <- struct{}{}:
	default:
	}
}

func (b *Approvals) dequeue() (j job, ok bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.queue) == 0 {
		return j, false
	}
	j, b.queue = b.queue[0], b.queue[1:]
	return j, true
}

// sweepEvery is how often pending proposals are checked: for expiry, and for votes whose grant a crash or an obstacle prevented.
const sweepEvery = 10 * time.Second

// Run carries out grants, one after the other, until ctx is done. It begins by failing the requests that a crash of this node
// left approved but without a result. Nobody knows how far they got, and no grant is ever carried out twice.
func (b *Approvals) Run(ctx context.Context) error {
	tick := time.NewTicker(sweepEvery)
	defer tick.Stop()

	for {
		// Both are repeated, because an outage of the database can interrupt a grant at any time.
		b.recordOutcomesAgain(ctx)
		if err := b.failInterrupted(ctx); err != nil && ctx.Err() == nil {
			b.cfg.Log.Warn("interrupted grants are not recorded yet", "err", err)
		}

		// Queued grants go first, because the sweep may wait for HSM tokens that these acts do not need.
		b.executeQueued(ctx)
		b.sweep(ctx)
		b.executeQueued(ctx)

		select {
		case <-ctx.Done():
			// Grants do not survive the process, so grants that have not begun fail now.
			for j, ok := b.dequeue(); ok; j, ok = b.dequeue() {
				b.recordOutcome(j, nil, errInterrupted)
			}
			return nil
		case <-b.queued:
		case <-tick.C:
		}
	}
}

func (b *Approvals) executeQueued(ctx context.Context) {
	for j, ok := b.dequeue(); ok; j, ok = b.dequeue() {
		b.execute(ctx, j)
	}
}

// errInterrupted is the result of a grant that was not carried out, or perhaps not completely.
var errInterrupted = errors.New("interrupted by the end of the server; look at what is there, then ask again")

// failInterrupted fails the grants of this node that have no result.
func (b *Approvals) failInterrupted(ctx context.Context) error {
	recs, err := b.cfg.Storage.Proposals(ctx, Approved, maxPending)
	if err != nil {
		return fmt.Errorf("listing proposals: %w", err)
	}

	for _, rec := range recs {
		// A grant of another node, or of this process, may still be running.
		if rec.Node != b.cfg.Ledger.Node() || b.madeHere(rec.Hash) {
			continue
		}
		if err := b.endProposal(ctx, rec, Approved, Failed, nil, errInterrupted.Error()); err != nil && !errors.Is(err, audit.ErrConflict) {
			return err
		}
	}

	return nil
}

// madeHere reports whether this process made the grant of a proposal. Votes can arrive before [Approvals.Run] has started, so an approved
// proposal of this node is not always a proposal that a crash left.
func (b *Approvals) madeHere(proposal [32]byte) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.made[proposal] > 0
}

func (b *Approvals) countMade(proposal [32]byte, change int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.made[proposal] += change
}

// sweep settles every pending proposal that can be settled. It is what expires requests, and what grants the requests whose last vote was
// followed by a crash or met an obstacle.
func (b *Approvals) sweep(ctx context.Context) {
	recs, err := b.cfg.Storage.Proposals(ctx, Pending, maxPending)
	if err != nil && ctx.Err() == nil {
		b.cfg.Log.Warn("proposals cannot be listed", "err", err)
	}
	for _, rec := range recs {
		if err := b.settle(ctx, rec); err != nil && ctx.Err() == nil {
			b.cfg.Log.Warn("proposal not settled", "id", quorum.ProposalID(rec.Hash), "err", err)
		}
		b.probeUnchecked(ctx, rec)
	}

	if err := b.failAbandoned(ctx); err != nil && ctx.Err() == nil {
		b.cfg.Log.Warn("the requests of stopped nodes are not ended yet", "err", err)
	}
}

// probeUnchecked checks PINs that were supplied after a request was made, so that officers see the result before they vote.
func (b *Approvals) probeUnchecked(ctx context.Context, rec Record) {
	p, err := quorum.DecodeProposal(rec.Proposal)
	if err != nil {
		return
	}
	obstacle := b.cfg.Actions[p.Action].Obstacle
	if obstacle != nil && errors.Is(obstacle(ctx, LastResult, rec.Parameters), ErrUnchecked) {
		// The obstacle remembers what it finds, and reports that to later calls with Recall.
		_ = obstacle(ctx, Probe, rec.Parameters)
	}
}

// maxResult is how long the JSON of a result may be. The longest is an exported ML-DSA-87 key, with 7.5 KB.
const maxResult = 16 << 10

// execute carries out a grant and records its outcome. These are separate commits: a crash between them leaves the acts done,
// and the next start records the request as interrupted.
func (b *Approvals) execute(ctx context.Context, j job) {
	// The acts may need the request's own signing limits, as a new CA does for its first CRL.
	if err := b.bringTermsIntoForce(ctx, j.p.Action, j.rec.Parameters); err != nil {
		b.recordOutcome(j, nil, err)
		return
	}

	result, err := b.carryOut(ctx, j)
	if errors.Is(err, errEndedElsewhere) {
		b.cfg.Log.Warn("an approved act is not carried out", "id", quorum.ProposalID(j.rec.Hash), "err", err)
		return
	}
	if err != nil {
		b.recordOutcome(j, nil, err)
		return
	}

	out, err := json.Marshal(result, json.Deterministic(true))
	if err == nil && len(out) > maxResult {
		out = []byte(`{"note":"the result is too long to be kept"}`)
	}
	b.recordOutcome(j, out, err)
}

// carryOut calls the executor of the action. A panic in it fails only that grant.
func (b *Approvals) carryOut(ctx context.Context, j job) (result any, err error) {
	defer func() {
		if r := recover(); r != nil {
			b.cfg.Log.Error("an approved act panicked", "id", quorum.ProposalID(j.rec.Hash), "panic", r)
			err = errors.New("the server failed unexpectedly; its log has the cause")
		}
	}()

	if err := j.grant.CheckStanding(ctx); err != nil {
		return nil, err
	}

	// The grant may have waited in the queue behind a grant that replaced the officers who approved it.
	f, err := b.refresh(ctx)
	if err != nil {
		return nil, err
	}
	if f.whyOutdated(j.p, j.rec.Parameters) != "" {
		return nil, errors.New("the users or approval rules changed before it was carried out; ask again")
	}

	action := b.cfg.Actions[j.p.Action]
	if action.Overtaken != nil {
		if err := action.Overtaken(ctx, j.rec.Leaf, j.rec.Parameters); err != nil {
			return nil, err
		}
	}

	b.cfg.Log.Info("officers approved; acting", "id", quorum.ProposalID(j.rec.Hash), "action", j.p.Action)
	return action.Execute(ctx, j.grant, j.rec.Parameters)
}

// resultTime is how long recording a result may take during shutdown.
const resultTime = 5 * time.Second

// recordOutcome ends an approved proposal as done or failed. It has a context of its own, because it must also work during shutdown.
func (b *Approvals) recordOutcome(j job, out []byte, failure error) {
	ctx, cancel := context.WithTimeout(context.Background(), resultTime)
	defer cancel()

	to := Done
	var reason string
	if failure != nil {
		to = Failed
		reason = reasonOf(failure)
		b.cfg.Log.Warn("an approved act failed", "id", quorum.ProposalID(j.rec.Hash), "err", failure)
	}

	if err := b.endProposal(ctx, j.rec, Approved, to, out, reason); err != nil {
		b.cfg.Log.Error("the outcome of an approved act is not recorded yet; after a restart it counts as interrupted",
			"id", quorum.ProposalID(j.rec.Hash), "err", err)
		b.unrecorded = append(b.unrecorded, outcome{j.rec, to, out, reason})
	}
}

// reasonOf returns an error as the reason for the end of a request.
func reasonOf(err error) string { return audit.Text(err.Error(), 500) }

// outcome is how a grant has ended.
type outcome struct {
	rec    Record
	state  State
	result []byte
	reason string
}

// recordOutcomesAgain repeats what [Approvals.recordOutcome] could not do. A conflict means that the request has ended meanwhile.
func (b *Approvals) recordOutcomesAgain(ctx context.Context) {
	b.unrecorded = slices.DeleteFunc(b.unrecorded, func(o outcome) bool {
		err := b.endProposal(ctx, o.rec, Approved, o.state, o.result, o.reason)
		return err == nil || errors.Is(err, audit.ErrConflict)
	})
}
