package local

import (
	"context"
	"encoding/hex"
	"encoding/json/v2"
	"errors"
	"fmt"
	"slices"
	"strings"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/internal/exit"
	"chancery/ops/recovery"
	"chancery/ops/requests"
)

// plannedRecovery is a recovery that has been rehearsed.
type plannedRecovery struct {
	*recovery.Outcome
	loss    audit.Loss // according to all journals
	lost    *recovery.Lost
	notBack []string
}

// provesLoss reports whether the journals or the anchor know anything that the database lacks.
func (p plannedRecovery) provesLoss() bool {
	return p.loss.Known > p.loss.Size || p.loss.Common < p.loss.Size || p.loss.Begun
}

// writeRequest rehearses the recovery, and writes the request for exactly that.
func (r *recoverer) writeRequest(ctx context.Context) error {
	plan, err := r.plan(ctx)
	if err != nil {
		return err
	}
	w, err := r.draft(plan)
	if err != nil {
		return err
	}
	if err := r.save(w); err != nil {
		return err
	}

	_, err = fmt.Fprintf(r.out, "%s\nRequest %s\n", plan.inWords(), r.howToSign(plan.Rosters.Current()))
	return err
}

// unknownLoss is what the officers are told about a database that no journal contradicts.
const unknownLoss = "WARNING: no journal knows more than the database. If it is a copy, nobody can tell what happened after it was " +
	"made: repeat later revocations and withdrawals of access before serving"

// plan finds out what is lost, and rehearses putting it back.
func (r *recoverer) plan(ctx context.Context) (p plannedRecovery, err error) {
	losses, err := r.allLosses(ctx)
	if err != nil {
		return p, err
	}
	p.loss = losses[0]
	for _, other := range losses[1:] {
		p.loss.Common = min(p.loss.Common, other.Common)
		p.loss.Known = max(p.loss.Known, other.Known)
	}

	if !p.provesLoss() && !r.oldCopy {
		return p, exit.Errorf(exit.Failure, "nothing is lost: the database holds the %d entries known to the intent journal and anchor; "+
			"start the server. If all of these were restored from a backup, add --old-copy", p.loss.Size)
	}
	if err := r.openLedger(ctx, false); err != nil {
		return p, err
	}

	p.lost = fates().Gather(losses...)
	if p.Outcome, err = r.replayer.Plan(ctx, p.lost, r.findKeys); err != nil {
		return p, err
	}

	p.notBack = slices.Concat(r.lacks, blindSpots(p.loss.Common, losses), p.NotBack)
	if r.unchecked != "" { // first, as the list may be cut
		p.notBack = slices.Insert(p.notBack, 0, r.unchecked)
	}
	if !p.provesLoss() && !r.followed {
		p.notBack = append(p.notBack, unknownLoss)
	}
	return p, r.checkOfficers(p.loss, p.Outcome)
}

// draft returns the request for a plan.
func (r *recoverer) draft(plan plannedRecovery) (w *requests.WarrantFile, err error) {
	root := plan.Head.Root()
	decided := admin.RecoverParameters{
		Size:     plan.Head.Size,
		Root:     hex.EncodeToString(root[:]),
		Common:   plan.loss.Common,
		Known:    plan.loss.Known,
		Serials:  plan.Revoked,
		Reason:   audit.Text(r.reason, 500),
		Replayed: plan.Replayed,
		Back:     shortened(plan.Back),
		NotBack:  append(shortened(plan.notBack), fates().GoneInRecovery()...),
		Lists:    r.lists,
	}

	w = &requests.WarrantFile{}
	if w.Lost, decided.Lost, err = plan.lost.Encode(); err != nil {
		return nil, err
	}
	text, err := json.Marshal(decided)
	if err != nil {
		return nil, err
	}
	if w.Parameters, err = quorum.CanonicalParameters(text); err != nil {
		return nil, err
	}

	return w, r.propose(w, admin.RecoverLedger, plan.loss.Ledger, plan.Rosters.Current())
}

// inWords says what would come back, and what would not.
func (p plannedRecovery) inWords() string {
	var b strings.Builder
	if p.provesLoss() {
		fmt.Fprintf(&b, "The database holds %d entries. From entry %d on, the journals and anchor record other entries, which would be "+
			"abandoned; %d certificates that they issued or revoked would be revoked.\n", p.loss.Size, p.loss.Common, p.Revoked)
	} else {
		fmt.Fprintf(&b, "The database holds %d entries, and the journals record no others.\n", p.loss.Size)
	}

	writeList(&b, "Comes back", p.Back)
	writeList(&b, "Does not come back from the lost time", slices.Concat(p.notBack, fates().GoneInRecovery()))
	return b.String()
}

// allLosses returns what this node knows to be lost, and then what the other journals know.
func (r *recoverer) allLosses(ctx context.Context) ([]audit.Loss, error) {
	own, err := r.loss(ctx, r.journal, r.anchor, 0)
	if err != nil {
		return nil, err
	}

	losses := []audit.Loss{own}
	for _, other := range r.others {
		j, err := audit.InspectJournal(other.Intents)
		if err != nil {
			return nil, exit.With(exit.Usage, err)
		}

		loss, err := r.loss(ctx, j, other.Anchor, own.Size)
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

	const cure = "keys, policies, and withdrawals of access such as revoked service accounts and blocked keys. Repeat those before serving"
	switch {
	case since == audit.NoIndex:
		out = append(out, "WARNING: there is no decision journal, so nothing is known of lost "+cure)
	case since > common:
		out = append(out, fmt.Sprintf("WARNING: the decision journal starts at entry %d, and may lack earlier %s", since, cure))
	}

	if n := unjournaled(common, losses); n > 0 && since != audit.NoIndex {
		out = append(out, fmt.Sprintf("WARNING: the decision journal is an old or damaged copy: it lacks at least %d decisions that the "+
			"intent journal knows. Look for a newer one. They may be %s", n, cure))
	}
	if damaged > 0 {
		out = append(out, fmt.Sprintf("WARNING: %d lines of the decision journal cannot be read. A crash can leave one that was never "+
			"answered; others may be %s", damaged, cure))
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

// moreLines ends a list that was cut.
const moreLines = "more, which were printed when the request was written"

// shortened cuts a list so that two fit into the parameters of a request.
//
// "audit recover" checks the lists against the entries that it repeats. If a list was cut, it cannot check that nothing was left out.
func shortened(lines []string) []string {
	room := 12 << 10
	for i, line := range lines {
		room -= len(line) + strings.Count(line, `"`) + strings.Count(line, `\`) + len(`"",`)
		if room < 0 {
			return append(lines[:i:i], fmt.Sprintf("and %d %s", len(lines)-i, moreLines))
		}
	}
	return lines
}
