package local

import (
	"context"
	"encoding/hex"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"chancery/admin"
	"chancery/audit"
	"chancery/internal/exit"
	"chancery/ops/requests"
)

// writeRequest rehearses the recovery, and writes the request for exactly that.
func (r *recoverer) writeRequest(ctx context.Context) error {
	losses, err := r.allLosses(ctx)
	if err != nil {
		return err
	}

	loss := losses[0]
	for _, other := range losses[1:] {
		loss.Common, loss.Known = min(loss.Common, other.Common), max(loss.Known, other.Known)
	}

	if loss.Known <= loss.Size && loss.Common == loss.Size && !loss.Begun {
		return exit.Errorf(exit.Failure,
			"nothing is lost: the database holds the %d entries known to the intent journal and anchor; start the server", loss.Size)
	}
	if err := r.openLedger(ctx, false); err != nil {
		return err
	}

	lost := fates().Gather(losses...)
	plan, err := r.replayer.Plan(ctx, lost, r.findKeys)
	if err != nil {
		return err
	}
	if err := r.checkOfficers(loss, plan); err != nil {
		return err
	}

	root := plan.Head.Root()
	notBack := append(blindSpots(loss.Common, losses), plan.NotBack...)
	decided := admin.RecoverParameters{
		Size:     plan.Head.Size,
		Root:     hex.EncodeToString(root[:]),
		Common:   loss.Common,
		Known:    loss.Known,
		Serials:  plan.Revoked,
		Reason:   audit.Text(r.reason, 500),
		Replayed: plan.Replayed,
		Back:     shortened(plan.Back),
		NotBack:  append(shortened(notBack), fates().GoneInRecovery()...),
	}

	var w requests.WarrantFile
	if w.Lost, decided.Lost, err = lost.Encode(); err != nil {
		return err
	}

	text, err := json.Marshal(decided)
	if err != nil {
		return err
	}
	if w.Parameters, err = admin.CanonicalParameters(text); err != nil {
		return err
	}

	roster := plan.Rosters.Current()
	if err := r.propose(w, admin.RecoverLedger, loss.Ledger, roster); err != nil {
		return err
	}

	var b strings.Builder
	fmt.Fprintf(&b, "The database holds %d entries. From entry %d on, the journals and anchor record other entries, which would be "+
		"abandoned; %d certificates that they issued or revoked would be revoked.\n", loss.Size, loss.Common, plan.Revoked)
	writeList(&b, "Comes back", plan.Back)
	writeList(&b, "Does not come back from the lost time", append(notBack, fates().GoneInRecovery()...))
	fmt.Fprintf(&b, "\nRequest %s\n", r.howToSign(roster))
	_, err = io.WriteString(r.out, b.String())
	return err
}

// allLosses returns what this node knows to be lost, and then what the journals of --journal know.
func (r *recoverer) allLosses(ctx context.Context) ([]audit.Loss, error) {
	own, err := r.loss(ctx, r.journal, r.anchor, 0)
	if err != nil {
		return nil, err
	}

	losses := []audit.Loss{own}
	for _, path := range r.others {
		j, err := audit.InspectJournal(path)
		if err != nil {
			return nil, exit.With(exit.Usage, err)
		}

		loss, err := r.loss(ctx, j, "", own.Size)
		if err := errors.Join(err, j.Close()); err != nil {
			return nil, fmt.Errorf("--journal %s: %w", path, err)
		}
		if loss.Common == 0 {
			return nil, exit.Errorf(exit.Usage, "--journal %s belongs to another ledger", path)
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
