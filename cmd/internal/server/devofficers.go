package server

import (
	"context"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"time"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/internal/refusal"
)

// devOfficerNames are the officers that chancery dev makes.
var devOfficerNames = []string{"officer-1", "officer-2"}

// devOfficers vote with the keys that chancery dev keeps in its folder. The votes are ordinary ones, which HSMs and verifiers check.
type devOfficers struct {
	dir       string
	approvals *admin.Approvals
	log       *slog.Logger
}

// Approve casts the votes that a request still lacks.
func (o devOfficers) Approve(ctx context.Context, id string) error {
	for _, name := range devOfficerNames {
		a, err := o.approvals.Show(ctx, id)
		if err != nil {
			return err
		}

		voted := slices.ContainsFunc(a.Votes, func(v quorum.VoteRecord) bool { return v.Officer == name })
		if a.State != admin.Pending || voted || a.Asked.Requester == quorum.OfficerRequester(name) {
			continue
		}

		key, err := admin.LoadOfficerKey(name, filepath.Join(o.dir, "officers", name+".pem"))
		if err != nil {
			return refusal.New(refusal.VoteRefused, "", "%v", err)
		}

		signature, err := key.SignVote(quorum.Approve, a.Proposal)
		if err != nil {
			return err
		}
		if _, err := o.approvals.Vote(ctx, id, admin.Ballot{Officer: name, Decision: quorum.Approve, Signature: signature}); err != nil {
			return err
		}
	}

	return nil
}

// Decide approves a request and waits until it is carried out.
func (o devOfficers) Decide(ctx context.Context, id string) error {
	if err := o.Approve(ctx, id); err != nil {
		return err
	}

	for {
		a, err := o.approvals.Show(ctx, id)
		if err != nil {
			return err
		}
		if a.State == admin.Done {
			return nil
		}
		if a.State != admin.Approved {
			return fmt.Errorf("request %s is %s: %s", id, a.State, a.WaitsFor.String()+a.Reason)
		}

		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(20 * time.Millisecond):
		}
	}
}

// approveOrWarn is Approve for --approve. A request that these officers cannot decide waits as it would without the flag.
func (o devOfficers) approveOrWarn(ctx context.Context, id string) {
	if err := o.Approve(ctx, id); err != nil {
		o.log.Warn("the development officers could not approve a request", "id", id, "err", err)
	}
}

// approvePending approves the requests of earlier starts, oldest first.
func (o devOfficers) approvePending(ctx context.Context) error {
	pending, err := o.approvals.List(ctx, admin.Pending)
	if err != nil {
		return err
	}
	for _, a := range slices.Backward(pending) {
		o.approveOrWarn(ctx, a.ID)
	}
	return nil
}
