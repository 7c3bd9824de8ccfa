package cli

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"chancery/admin"
	"chancery/audit"
	"chancery/cmd/internal/cli/command"
	"chancery/internal/api"
	"chancery/internal/exit"
	"chancery/internal/ops/acts"
)

// request has the officers decide on an act.
type request struct {
	r            remote
	officer, key string
	lifetime     time.Duration
	wait, json   bool
	reason       string // what it is for

	ledger audit.LedgerID            // of the proposal that run has made
	done   func(*approvalView) error // takes the result in place of printing it; may be nil
}

func (g *request) flags(c *cobra.Command) {
	g.r.flags(c)
	officerFlags(c, &g.officer, &g.key)
	g.r.officer, g.r.officerKey = &g.officer, &g.key
	c.Flags().DurationVar(&g.lifetime, "lifetime", admin.DefaultLifetime, "how long the request may wait, at most 168h")
	c.Flags().StringVar(&g.reason, "reason", "", "the reason; the officers read and sign it")
	c.Flags().BoolVar(&g.wait, "wait", false, "wait until the request is approved and carried out")
	c.Flags().BoolVar(&g.json, "json", false, "print the server's response")
}

// run sends the request and reports what became of it.
func (g *request) run(c *cobra.Command, action string, parameters any) error {
	j, err := json.Marshal(parameters)
	if err != nil {
		return err
	}
	canonical, err := admin.WithReason(j, g.reason)
	if err != nil {
		return exit.With(exit.Usage, err)
	}
	list, err := acts.Derive(action, canonical)
	if err != nil {
		return exit.With(exit.Usage, err)
	}
	if g.lifetime < time.Second || g.lifetime > admin.MaxLifetime {
		return exit.Errorf(exit.Usage, "--lifetime %s must be 1s to %s", g.lifetime, admin.MaxLifetime)
	}
	body := map[string]any{"action": action, "parameters": json.RawMessage(canonical)}
	if g.officer != "" || g.key != "" {
		proposal, sig, err := g.sign(c.Context(), action, list, canonical)
		if err != nil {
			return err
		}
		body["officer"], body["proposal"], body["signature"] = g.officer, proposal, sig
	} else {
		body["lifetime"] = int64(g.lifetime / time.Second)
	}
	var raw json.RawMessage
	if err := g.r.post(c.Context(), "/api/v1/approvals", body, &raw); err != nil {
		return err
	}
	var a approvalView
	if err := json.Unmarshal(raw, &a); err != nil {
		return fmt.Errorf("reading the server's response: %w", err)
	}
	p, err := a.check(a.ID)
	if err != nil {
		return err
	}
	if !slices.Equal(p.Acts, list) || p.Parameters != admin.ParametersDigest(canonical) {
		return exit.Errorf(exit.Verify, "the server created request %s for something else; cancel it", visible(a.ID))
	}
	g.ledger = p.Ledger
	hint := fmt.Sprintf("%s waits for %d officers, until %s. Each of them:\n\n  %s approve sign %s --officer NAME --key FILE\n\n",
		a.ID, a.Quorum, a.Expires.UTC().Format(time.RFC3339), command.Program(), a.ID)
	switch {
	case g.wait:
		fmt.Fprint(c.ErrOrStderr(), hint)
		return g.await(c, &a)
	case g.json:
		if err := command.PrintJSON(c.OutOrStdout(), raw); err != nil {
			return err
		}
	default:
		fmt.Fprint(c.OutOrStdout(), hint)
	}
	return exit.Errorf(exit.Pending, "%s waits for approval", a.ID)
}

// sign makes the proposal of an officer who asks.
func (g *request) sign(ctx context.Context, action string, acts []string, canonical []byte) (proposal, sig []byte, err error) {
	if g.officer == "" || g.key == "" {
		return nil, nil, exit.Errorf(exit.Usage, "--officer NAME and --key FILE must be used together")
	}
	k, err := admin.LoadOfficerKey(g.officer, g.key)
	if err != nil {
		return nil, nil, exit.With(exit.Auth, err)
	}
	var list api.ApprovalList
	if err := g.r.get(ctx, "/api/v1/approvals?state=pending", &list); err != nil {
		return nil, nil, err
	}
	ledger, err := hex.DecodeString(list.Terms.Ledger)
	roster := list.Terms.Roster
	if err != nil || len(ledger) != len(audit.LedgerID{}) {
		return nil, nil, exit.Errorf(exit.Verify, "the server sent no ledger id")
	}
	t := admin.Terms{Ledger: audit.LedgerID(ledger), Roster: roster, RosterDigest: roster.Digest(), PolicyDigest: roster.PolicyDigest()}
	if proposal, err = t.Draft(action, acts, canonical, admin.OfficerRequester(g.officer), time.Now(), g.lifetime).Encode(); err != nil {
		return nil, nil, err
	}
	sig, err = k.SignVote(admin.Request, proposal)
	return proposal, sig, err
}

// await follows a proposal to its end.
func (g *request) await(c *cobra.Command, a *approvalView) error {
	id := a.ID
	var raw json.RawMessage
	var err error
	p := command.ProgressOf(c)
	defer p.End()
	for a.State == admin.Pending || a.State == admin.Approved {
		if p.Live {
			p.Show("%s %s", id, g.stage(c.Context(), a))
		}
		select {
		case <-c.Context().Done():
			return exit.Errorf(exit.Pending, "%s waits for approval", id)
		case <-time.After(pollEvery):
		}
		if a, raw, err = g.r.approval(c.Context(), id); err != nil {
			return err
		}
	}
	p.End()
	if g.json {
		if err := command.PrintJSON(c.OutOrStdout(), raw); err != nil {
			return err
		}
	}
	if a.State != admin.Done {
		return fmt.Errorf("%s is %s: %s", id, visible(string(a.State)), visible(a.Reason))
	}
	if g.done != nil {
		return g.done(a)
	}
	if !g.json {
		fmt.Fprintf(c.OutOrStdout(), "%s: done, %s\n", id, visible(string(a.Result)))
	}
	return nil
}

// stage says what a proposal waits for, as far as the server reports.
func (g *request) stage(ctx context.Context, a *approvalView) string {
	if a.State == admin.Pending {
		return fmt.Sprintf("waits for %d more approvals", max(0, a.Quorum-approvalCount(a.Votes)))
	}
	var list api.Ceremonies
	if err := g.r.get(ctx, "/api/v1/hsm/ceremonies", &list); err == nil && len(list.Ceremonies) > 0 {
		return "member " + list.Ceremonies[0].Member + " waits for " + waitsFor(list.Ceremonies[0])
	}
	return "runs"
}

// pollEvery is how often a waiting command polls.
const pollEvery = 500 * time.Millisecond

// resume continues with the proposal that an earlier call made. It compares the content, because anyone can attach the same
// reason to a different request.
func (g *request) resume(cmd *cobra.Command, action string, parameters any) (asked bool, err error) {
	j, err := json.Marshal(parameters)
	if err != nil {
		return false, err
	}
	ours, err := admin.WithReason(j, g.reason)
	if err != nil {
		return false, exit.With(exit.Usage, err)
	}
	var list api.ApprovalList
	if err := g.r.get(cmd.Context(), "/api/v1/approvals?state=pending", &list); err != nil {
		return false, err
	}
	for _, pending := range list.Approvals {
		a := approvalView{Approval: pending}
		var why admin.Why
		if json.Unmarshal(a.Parameters, &why) != nil || why.Reason != g.reason {
			continue
		}
		p, err := a.check(a.ID)
		if err != nil {
			return true, err
		}
		if p.Action != action || p.Parameters != admin.ParametersDigest(ours) {
			fmt.Fprintf(cmd.ErrOrStderr(), "%s has the same reason and asks for something else; it is left alone\n", visible(a.ID))
			continue
		}
		fmt.Fprintf(cmd.ErrOrStderr(), "%s is already waiting for the officers\n", visible(a.ID))
		if !g.wait {
			return true, exit.Errorf(exit.Pending, "%s waits for approval", visible(a.ID))
		}
		return true, g.await(cmd, &a)
	}
	return false, nil
}
