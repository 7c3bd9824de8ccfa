package approve

import (
	"bytes"
	"context"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"net/url"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"chancery/admin"
	"chancery/admin/adminapi"
	"chancery/admin/approvalterms"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/cmd/features"
	"chancery/cmd/internal/cli/client"
	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/cmdline"
	"chancery/hsmstore/hsmapi"
	"chancery/internal/exit"
	"chancery/internal/plaintext"
	"chancery/ops/requests"
)

// Request has the officers decide on an operation.
type Request struct {
	API          client.Remote
	officer, key string
	Lifetime     time.Duration
	Wait, JSON   bool
	Reason       string // what it is for
	Remark       string // the user's reason, where the command writes Reason itself; [Request.Resume] ignores it
	Warned       bool   // the command has called [PlanPolicies] itself

	Ledger audit.LedgerID        // of the proposal that run has made
	ID     string                // the ID of that proposal
	Done   func(*Proposal) error // takes the result in place of printing it; may be nil
}

const remarkSeparator = "; "

// Flags adds the flags of a command that asks the officers.
func (g *Request) Flags(c *cobra.Command) {
	g.CallerFlags(c)
	OfficerFlags(c, &g.officer, &g.key)
	g.API.Officer, g.API.OfficerKey = &g.officer, &g.key
}

// CallerFlags is Flags for a request that only the caller can make, and not another officer.
func (g *Request) CallerFlags(c *cobra.Command) {
	g.API.Flags(c)
	cmdline.RequestExpires(c.Flags(), &g.Lifetime, quorum.DefaultLifetime, "how long the request may wait, at most 168h")
	c.Flags().StringVar(&g.Reason, "reason", "", "the reason; the officers read and sign it")
	c.Flags().BoolVar(&g.Wait, "wait", false, "wait until the request is approved and carried out")
	c.Flags().BoolVar(&g.JSON, "json", false, "print the server's response")
}

// WaitByDefault is for a command that has more to do after the vote. Call it after [Request.Flags].
func (g *Request) WaitByDefault(c *cobra.Command) {
	g.Wait = true
	c.Flags().Lookup("wait").DefValue = "true"
}

// NothingToDo tells the user that no request is needed.
func (g *Request) NothingToDo(c *cobra.Command, why string) error {
	if g.JSON {
		return plaintext.PrintJSON(c.OutOrStdout(), map[string][]string{"messages": {why}})
	}
	return plaintext.Printf(c.OutOrStdout(), "%s\n", why)
}

// Run sends the request and reports what became of it.
func (g *Request) Run(c *cobra.Command, action string, parameters any) error {
	j, err := json.Marshal(parameters)
	if err != nil {
		return err
	}

	reason := g.Reason
	if g.Remark != "" {
		reason += remarkSeparator + g.Remark
	}

	canonical, err := admin.WithReason(j, reason)
	if err != nil {
		return exit.With(exit.Usage, err)
	}

	list, err := requests.Declared(features.All()).Derive(action, canonical)
	if err != nil {
		return exit.With(exit.Usage, err)
	}
	if g.Lifetime < time.Second || g.Lifetime > quorum.MaxLifetime {
		return exit.Errorf(exit.Usage, "--request-expires %s must be 1s to %s", g.Lifetime, quorum.MaxLifetime)
	}

	body := adminapi.ProposalRequest{Action: action, Parameters: canonical}
	if err := g.API.Resolve(); err != nil {
		return err
	}

	FindKey(&g.API, &g.officer, &g.key) // an officer who authenticates with a key also asks with it
	if g.officer != "" || g.key != "" {
		signed, by, err := g.sign(c.Context(), action, list, canonical)
		if err != nil {
			return err
		}
		body.Parameters = signed
		body.AskedBy = by
	} else {
		body.Lifetime = int64(g.Lifetime / time.Second)
	}

	reply, err := g.API.PostReply(c.Context(), adminapi.Propose, body)
	if err != nil {
		return err
	}

	a := &Proposal{Approval: reply.Value}

	p, err := a.check(a.ID)
	if err != nil {
		return err
	}
	if !slices.Equal(p.Acts, list) || !bytes.Equal(a.own(), canonical) {
		return exit.Errorf(exit.Verify, "the server created request %s for something else; cancel it", plaintext.Visible(a.ID))
	}

	g.Ledger, g.ID = p.Ledger, a.ID
	if !g.Warned {
		a.warn(c.Context(), c.ErrOrStderr(), &g.API)
	}

	hint := fmt.Sprintf("%s waits for %d officers, until %s. You have asked to %s.\n",
		a.ID, a.Quorum, a.Expires.UTC().Format(time.RFC3339), plaintext.Visible(a.describe().Title.String()))
	hint += votingHint(&g.API, a) + a.waitNote()
	switch {
	case a.State != admin.Pending: // chancery dev --approve has voted
		return g.Await(c, a)
	case g.Wait:
		plaintext.Printf(c.ErrOrStderr(), "%s", plaintext.Verbatim(hint))
		return g.Await(c, a)
	case g.JSON:
		if err := command.PrintJSON(c.OutOrStdout(), reply.JSON); err != nil {
			return err
		}
	default:
		plaintext.Printf(c.OutOrStdout(), "%s", plaintext.Verbatim(hint))
	}

	return exit.Errorf(exit.Pending, "%s waits for approval", a.ID)
}

// sign makes the proposal of an officer who asks, and returns it with the parameters that it is for.
func (g *Request) sign(
	ctx context.Context, action string, acts []string, canonical []byte,
) (signed []byte, by adminapi.AskedBy, err error) {
	if g.officer == "" || g.key == "" {
		return nil, by, exit.Errorf(exit.Usage, "--officer NAME and --officer-key FILE must be used together")
	}
	k, err := admin.LoadOfficerKey(g.officer, g.key)
	if err != nil {
		return nil, by, exit.With(exit.Auth, err)
	}

	list, err := g.API.Get(ctx, adminapi.ListApprovals.Where(url.Values{"state": {"pending"}}))
	if err != nil {
		return nil, by, err
	}
	ledger, err := hex.DecodeString(list.Terms.Ledger)
	userList := list.Terms.UserList
	if err != nil || len(ledger) != len(audit.LedgerID{}) {
		return nil, by, exit.Errorf(exit.Verify, "the server sent no audit log ID")
	}

	signed = canonical
	if list.Terms.ForSigner || action == admin.SetSigningLimits {
		if signed, err = g.withTerms(ctx, action, canonical); err != nil {
			return nil, by, err
		}
	}

	t := admin.Terms{
		Ledger: audit.LedgerID(ledger), UserList: userList, UserListDigest: userList.Digest(), PolicyDigest: userList.PolicyDigest(),
	}
	by.Officer = g.officer
	if by.Proposal, err = t.Draft(action, acts, signed, quorum.OfficerRequester(g.officer), time.Now(), g.Lifetime).Encode(); err != nil {
		return nil, by, err
	}
	by.Signature, err = k.SignVote(quorum.Request, by.Proposal)
	return signed, by, err
}

// withTerms adds the terms that the server derives. It takes nothing else from the server, and no terms that the voters could not read.
func (g *Request) withTerms(ctx context.Context, action string, canonical []byte) ([]byte, error) {
	draft, err := g.API.Post(ctx, adminapi.AddTerms, adminapi.Draft{Action: action, Parameters: canonical})
	if err != nil {
		return nil, err
	}

	t, err := approvalterms.Of(action, draft.Parameters)
	if err != nil {
		return nil, exit.With(exit.Verify, err)
	}
	return approvalterms.With(canonical, t)
}

// open reports whether a proposal still waits for votes or for its run.
func (a *Proposal) open() bool { return a.State == admin.Pending || a.State == admin.Approved }

// Follow treats an earlier request as [Request.Run] treats a new one.
func (g *Request) Follow(c *cobra.Command, id string) error {
	a, _, err := fetchApproval(c.Context(), &g.API, id)
	if err != nil {
		return err
	}

	a.ID = id // the proof must be for the request that the user named
	if a.State == admin.Pending && !g.Wait {
		return exit.Errorf(exit.Pending, "%s %s", plaintext.Visible(a.ID), g.stage(c.Context(), a))
	}
	return g.Await(c, a)
}

// Await follows a proposal to its end, which the server must prove.
func (g *Request) Await(c *cobra.Command, a *Proposal) error {
	id := a.ID
	proposal := a.Proposal // later responses cannot replace it
	var raw json.RawMessage
	var err error
	p := command.ProgressOf(c)
	defer p.End()

	for a.open() {
		if p.Live {
			p.Show("%s %s", id, g.stage(c.Context(), a))
		}

		select {
		case <-c.Context().Done():
			return exit.Errorf(exit.Pending, "%s waits for approval", id)
		case <-time.After(PollEvery):
		}

		if a, raw, err = fetchApproval(c.Context(), &g.API, id); err != nil {
			return err
		}
	}

	p.End()
	if raw == nil && g.JSON { // the request had ended already
		if a, raw, err = fetchApproval(c.Context(), &g.API, id); err != nil {
			return err
		}
	}

	if err := a.verifyState(c, &g.API, id, proposal); err != nil {
		return err
	}

	if g.JSON {
		if err := command.PrintJSON(c.OutOrStdout(), raw); err != nil {
			return err
		}
	}

	if a.State != admin.Done {
		return fmt.Errorf("%s is %s: %s", id, plaintext.Visible(string(a.State)), plaintext.Visible(a.Reason))
	}
	if g.Done != nil {
		return g.Done(a)
	}

	if g.JSON {
		return nil
	}
	return PrintResult(c.OutOrStdout(), id, a.describe().Title.String(), a.Result)
}

// stage says what a proposal waits for, as far as the server reports.
func (g *Request) stage(ctx context.Context, a *Proposal) string {
	if a.Obsolete != "" {
		return "can no longer work: " + plaintext.Visible(a.Obsolete)
	}
	if a.WaitsFor != "" && approvalCount(a.Votes) >= a.Quorum {
		return "cannot run yet: " + plaintext.Visible(withID(a.WaitsFor, a.ID))
	}
	if a.State == admin.Pending {
		return "waits for " + cmdline.Count(max(0, a.Quorum-approvalCount(a.Votes)), "more approval")
	}

	if list, err := g.API.Get(ctx, hsmapi.ListCeremonies); err == nil && len(list.Ceremonies) > 0 {
		return "HSM " + list.Ceremonies[0].HSM + " waits for " + client.WaitsFor(list.Ceremonies[0])
	}

	return "runs"
}

// PollEvery is how often a waiting command polls.
const PollEvery = 500 * time.Millisecond
