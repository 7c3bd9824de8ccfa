package recovery

import (
	"cmp"
	"context"
	"encoding/hex"
	"encoding/json/v2"
	"errors"
	"fmt"
	"slices"
	"time"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/cmd/internal/config"
	"chancery/cmd/internal/recovery/inputs"
	"chancery/cmd/internal/server"
	"chancery/internal/exit"
	"chancery/ops/replay"
	"chancery/ops/requests"
)

// LossEvidence says what a plan does if the journals know nothing that the database lacks.
type LossEvidence int

const (
	// LossMustBeProven refuses to plan a recovery.
	LossMustBeProven LossEvidence = iota
	// LossAssumed continues, and warns the officers that nobody knows what was lost.
	LossAssumed
	// lossAfterBackup continues without that warning. The journals are from a backup that was kept current, and a caveat says until when.
	lossAfterBackup
)

// LedgerOptions are the options of [PlanLedger].
type LedgerOptions struct {
	PlanOptions
	Journals []inputs.Journals // of other nodes
	Loss     LossEvidence

	isCopy  bool     // the database is not the one that the server has used
	caveats []string // what the officers must know besides what the journals show
}

// LedgerPlan is what continuing the audit log from a database would do.
type LedgerPlan struct {
	Size       uint64 // the entries in the database
	Common     uint64 // the first entry that would be abandoned
	LossProven bool   // the journals or the anchor know entries that the database lacks
	Revoked    int    // the certificates that would be revoked

	Back, NotBack []string // the lost changes that would be replayed, and those that would not
}

// PlanLedger rehearses continuing the audit log from the configured database, and returns the request for exactly that.
func PlanLedger(ctx context.Context, env Env, cfg *config.Config, options LedgerOptions) (*Plan, error) {
	var plan Plan
	err := withSession(ctx, env, cfg, func(r *session) error {
		planned, err := r.plan(ctx, options)
		if err != nil {
			return err
		}

		plan.Ledger = planned.summary()
		plan.Request, err = planned.request(options.PlanOptions, nil)
		return err
	})
	if err != nil {
		return nil, err
	}
	return &plan, nil
}

// plannedRecovery is a recovery that has been rehearsed.
type plannedRecovery struct {
	*replay.Outcome
	loss    audit.Loss // according to all journals
	lost    *replay.Lost
	notBack []string
}

// provesLoss reports whether the journals or the anchor know anything that the database lacks.
func (p plannedRecovery) provesLoss() bool {
	return p.loss.Known > p.loss.Size || p.loss.Common < p.loss.Size || p.loss.Begun
}

// unknownLoss is what the officers are told about a database that no journal contradicts.
const unknownLoss = "WARNING: no journal knows more than the database. If it is a copy, nobody can tell what happened after it was " +
	"made: repeat later revocations before serving"

// plan finds out what is lost, and rehearses putting it back.
func (r *session) plan(ctx context.Context, options LedgerOptions) (p plannedRecovery, err error) {
	losses, err := r.allLosses(ctx, options.Journals)
	if err != nil {
		return p, err
	}
	p.loss = losses[0]
	for _, other := range losses[1:] {
		p.loss.Common = min(p.loss.Common, other.Common)
		p.loss.Known = max(p.loss.Known, other.Known)
	}

	unexplained, err := r.addRollbackProof(ctx, &p.loss, 0)
	if err != nil {
		return p, err
	}
	if unexplained {
		options.caveats = append(options.caveats, "WARNING: the CA signed a checkpoint of entries that were not found. Look for a newer "+
			"backup, or revoke again the certificates and credentials that were revoked in that period")
	}

	if !p.provesLoss() && options.Loss == LossMustBeProven {
		return p, exit.Errorf(exit.Failure, "nothing is lost: the database holds the %d entries known to the intent journal and anchor; "+
			"start the server. If all of these were restored from a backup, add --old-copy", p.loss.Size)
	}
	if err := r.openLedger(ctx, false); err != nil {
		return p, err
	}

	p.lost = policies().Gather(losses...)
	if p.Outcome, err = r.replayer.Plan(ctx, p.lost, r.findKeys); err != nil {
		return p, err
	}

	if p.provesLoss() || options.isCopy {
		line, err := r.describeEnd(ctx, p.loss.Common)
		if err != nil {
			return p, err
		}
		options.caveats = append(options.caveats, line)
	}

	p.notBack = slices.Concat(options.caveats, blindSpots(p.loss.Common, losses), p.NotBack)
	if lost := p.loss.Known - p.loss.Common; lost > 0 {
		p.notBack = append(p.notBack, fmt.Sprintf("the audit log's last entries (at least %d), and changes from that period that are not "+
			"listed as restored, such as new ACME accounts", lost))
	}
	if r.unchecked != "" { // first, as the list may be cut
		p.notBack = slices.Insert(p.notBack, 0, r.unchecked)
	}
	if !p.provesLoss() && options.Loss == LossAssumed {
		p.notBack = append(p.notBack, unknownLoss)
	}
	return p, r.checkOfficers(p.loss, p.Outcome)
}

// describeEnd says since when changes are lost. Transactions have one order, so the database has all changes up to its last entry. The
// time of a backup's last update would be too late, because that may have had only journals.
func (r *session) describeEnd(ctx context.Context, entries uint64) (string, error) {
	last, err := r.ledger.Leaf(ctx, max(entries, 1)-1)
	if err != nil {
		return "", fmt.Errorf("reading the last entry: %w", err)
	}
	return "any change after " + last.Time.UTC().Format(time.RFC3339) + ", when the database ends, that is not listed as restored", nil
}

// addRollbackProof widens a loss by the checkpoint that has stopped this node, if there is one. It reports whether that changed the loss.
func (r *session) addRollbackProof(ctx context.Context, loss *audit.Loss, at uint64) (widened bool, err error) {
	proof := audit.AnchorFile{Path: server.RollbackProof(r.cfg), AfterRecoveries: true}
	proved, err := r.loss(ctx, r.journal, proof, at)
	if err != nil {
		return false, err
	}

	widened = proved.Common < loss.Common || proved.Known > loss.Known
	loss.Common = min(loss.Common, proved.Common)
	loss.Known = max(loss.Known, proved.Known)
	loss.Checkpoint = cmp.Or(loss.Checkpoint, proved.Checkpoint)
	return widened, nil
}

// request returns the request for the plan. lists describes the revocation lists to import.
func (p plannedRecovery) request(options PlanOptions, lists []string) (w *requests.SignedApprovalFile, err error) {
	root := p.Head.Root()
	decided := admin.RecoverParameters{
		Size:     p.Head.Size,
		Root:     hex.EncodeToString(root[:]),
		Common:   p.loss.Common,
		Known:    p.loss.Known,
		Serials:  p.Revoked,
		Reason:   audit.Text(options.Reason, 500),
		Replayed: p.Replayed,
		Back:     shortened(p.Back),
		NotBack:  shortened(p.notBack),
		Lists:    lists,
	}

	w = &requests.SignedApprovalFile{}
	if w.Lost, decided.Lost, err = p.lost.Encode(); err != nil {
		return nil, err
	}
	text, err := json.Marshal(decided)
	if err != nil {
		return nil, err
	}
	if w.Parameters, err = quorum.CanonicalParameters(text); err != nil {
		return nil, err
	}

	return w, propose(w, admin.RecoverLedger, p.loss.Ledger, p.UserLists.Current(), options.Lifetime)
}

func (p plannedRecovery) summary() *LedgerPlan {
	return &LedgerPlan{
		Size:       p.loss.Size,
		Common:     p.loss.Common,
		LossProven: p.provesLoss(),
		Revoked:    p.Revoked,
		Back:       p.Back,
		NotBack:    p.notBack,
	}
}

// allLosses returns what this node knows to be lost, and then what the other journals know.
func (r *session) allLosses(ctx context.Context, others []inputs.Journals) ([]audit.Loss, error) {
	own, err := r.loss(ctx, r.journal, audit.AnchorFile{Path: r.anchor}, 0)
	if err != nil {
		return nil, err
	}

	if err := r.addSignerLoss(ctx, &own); err != nil {
		return nil, err
	}

	losses := []audit.Loss{own}
	for _, other := range others {
		j, err := audit.InspectJournal(other.Intents)
		if err != nil {
			return nil, exit.With(exit.Usage, err)
		}

		loss, err := r.loss(ctx, j, audit.AnchorFile{Path: other.Anchor}, own.Size)
		if err := errors.Join(err, j.Close()); err != nil {
			return nil, fmt.Errorf("%s: %w", other.From, err)
		}
		if loss.Common == 0 {
			return nil, exit.Errorf(exit.Usage, "%s belongs to another audit log", other.From)
		}
		losses = append(losses, loss)
	}

	return losses, nil
}

// blindSpots says where the decision journals cannot know what was lost.
func blindSpots(common uint64, losses []audit.Loss) (out []string) {
	since, damaged := uint64(audit.NoIndex), 0
	for _, l := range losses {
		since, damaged = min(since, l.Decided.Since), damaged+l.Decided.Damaged
	}

	const remedy = "keys, policies, revoked service accounts and blocked keys. " +
		"Repeat those before serving"
	switch {
	case since == audit.NoIndex:
		out = append(out, "WARNING: there is no decision journal, so nothing is known of lost "+remedy)
	case since > common:
		out = append(out, fmt.Sprintf("WARNING: the decision journal starts at entry %d, and may lack earlier %s", since, remedy))
	}

	if n := unjournaled(common, losses); n > 0 && since != audit.NoIndex {
		out = append(out, fmt.Sprintf("WARNING: the decision journal is an old or damaged copy: it lacks at least %d decisions that the "+
			"intent journal knows. Look for a newer one. They may be %s", n, remedy))
	}
	if damaged > 0 {
		out = append(out, fmt.Sprintf("WARNING: %d lines of the decision journal cannot be read. A crash can leave one that was never "+
			"answered; others may be %s", damaged, remedy))
	}

	return out
}

// unjournaled counts the lost decisions that an intent journal names and no decision journal has.
func unjournaled(common uint64, losses []audit.Loss) (n int) {
	for _, l := range losses {
		for hash, size := range l.Answered {
			if size > common && !slices.ContainsFunc(losses, func(other audit.Loss) bool { return other.Decided.Seen[hash] }) {
				n++
			}
		}
	}
	return n
}
