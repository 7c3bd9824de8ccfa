// Package approve is chancery approve, with which officers vote, and [Request], with which other commands ask them.
//
// The server is not trusted with what officers sign: a proposal is recomputed from its bytes before it is shown.
package approve

import (
	"bytes"
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"golang.org/x/term"

	"chancery/admin"
	"chancery/admin/adminapi"
	"chancery/admin/approvalterms"
	"chancery/admin/quorum"
	"chancery/admin/requesters"
	"chancery/api"
	"chancery/api/rbac"
	"chancery/cmd/features"
	"chancery/cmd/internal/cli/client"
	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/cmdline"
	"chancery/internal/exit"
	"chancery/internal/interrupt"
	"chancery/internal/plaintext"
	"chancery/ops/requests"
)

// Proposal is a proposal as the server presents it, which an officer checks before signing.
type Proposal struct {
	adminapi.Approval
	inForce *quorum.UserList // as reported by the server; nil: not fetched
}

var idOrAddress = regexp.MustCompile(`^[0-9a-f]{16}$|/console/`)

// Command returns chancery approve.
func Command() *cobra.Command {
	c := &cobra.Command{
		Use: "approve", Short: "Review requests, and vote on them",
		Long: "Sensitive operations, such as adding a key or an HSM, wait until enough officers have signed exactly what will be\n" +
			"done. Each officer signs on their own machine, with the CLI key from chancery people new-key.\n" +
			"chancery approve ID is short for chancery approve sign ID.",
	}
	cmdline.Implies(c, "sign", idOrAddress)
	cmdline.Lacks(c, "create", "a command that needs approval submits its own request, as chancery key create does")
	c.AddCommand(approveList(), approveShow(), approveVote("sign", quorum.Approve), approveVote("reject", quorum.Reject), approveCancel())
	return c
}

var requestTable = cmdline.Table[*Proposal]{
	cmdline.Text("REQUEST", func(a *Proposal) string { return a.title() }),
	cmdline.State(nil, func(a *Proposal) string { return string(a.State) }),
	cmdline.Text("APPROVALS", func(a *Proposal) string { return fmt.Sprintf("%d of %d", approvalCount(a.Votes), a.Quorum) }),
	cmdline.Time("EXPIRES", "", func(a *Proposal) time.Time { return a.Expires }),
	cmdline.Text("REQUESTED BY", func(a *Proposal) string { return cmdline.Requester(a.Requester) }).Minor(),
	cmdline.ID("ID", func(a *Proposal) string { return a.ID }),
}

func approveList() *cobra.Command {
	var r client.Remote
	var state string
	var asJSON bool
	c := &cobra.Command{
		Use: "list", Short: "List requests awaiting approval", Args: command.NoArgs,
		Example: "  chancery approve list\n  chancery approve list --state all --json",
		RunE: func(c *cobra.Command, _ []string) error {
			state = strings.ToLower(state)
			query := url.Values{}
			if state != "all" {
				query.Set("state", state)
			}

			reply, err := r.GetReply(c.Context(), adminapi.ListApprovals.Where(query))
			if err != nil {
				return err
			}
			if asJSON {
				return command.PrintJSON(c.OutOrStdout(), reply.JSON)
			}

			list := reply.Value

			var rows []*Proposal
			for _, a := range list.Approvals {
				rows = append(rows, &Proposal{Approval: a, inForce: &list.Terms.UserList})
			}
			if err := requestTable.Write(c.OutOrStdout(), rows); err != nil {
				return err
			}

			for _, a := range list.Approvals {
				if a.WaitsFor != "" {
					plaintext.Printf(c.OutOrStdout(), "%s cannot run yet: %s\n", a.ID, withID(a.WaitsFor, a.ID))
				}
			}

			return nil
		},
	}

	r.Flags(c)
	c.Flags().StringVar(&state, "state", string(admin.Pending), "pending, approved, done, failed, rejected, expired, cancelled or all")
	c.Flags().BoolVar(&asJSON, "json", false, "print the server's response")
	command.CompleteFlag(c, "state", command.FixedWords(string(admin.Pending), string(admin.Approved), string(admin.Done),
		string(admin.Failed), string(admin.Rejected), string(admin.Expired), string(admin.Cancelled), "all"))
	return command.Needs(c, rbac.ReviewApprovals)
}

func approvalCount(votes []adminapi.Vote) (n int) {
	for _, v := range votes {
		if v.Decision == quorum.Approve.String() {
			n++
		}
	}
	return n
}

func approveShow() *cobra.Command {
	var r client.Remote
	var asJSON bool
	c := &cobra.Command{
		Use: "show ID", Short: "Show what a request would do, derived from the text that officers sign",
		Example: "  chancery approve show 4f2a9c07d1e35b68",
		RunE: func(c *cobra.Command, args []string) error {
			id, err := oneID(c, args)
			if err != nil {
				return err
			}

			fetch := fetchToRead
			if asJSON {
				fetch = fetchApproval
			}
			a, raw, err := fetch(c.Context(), &r, id)
			if err != nil {
				return err
			}

			p, err := a.check(id)
			if err != nil {
				return err
			}
			if err := a.verifyState(c, &r, id, a.Proposal); err != nil {
				return err
			}
			if asJSON {
				return command.PrintJSON(c.OutOrStdout(), raw)
			}

			a.introduce(c.Context(), c.OutOrStdout(), &r)
			if err := a.print(c.OutOrStdout(), p); err != nil {
				return err
			}

			a.printWarnings(c.OutOrStdout())
			return a.showFiles(c.Context(), c.OutOrStdout(), &r)
		},
	}

	r.Flags(c)
	c.Flags().BoolVar(&asJSON, "json", false, "print the server's response")
	command.CompleteArg(c, requestIDs("all"))
	return command.Needs(c, rbac.ReviewApprovals)
}

func approveVote(use string, d quorum.Decision) *cobra.Command {
	var r client.Remote
	var officer, key string
	var yes, wait, asJSON bool
	var reason string
	var files []string
	c := &cobra.Command{
		Use:     use + " ID [--officer NAME --officer-key FILE]",
		Short:   map[quorum.Decision]string{quorum.Approve: "Approve a request", quorum.Reject: "Reject a request"}[d],
		Example: "  chancery approve " + use + " 4f2a9c07d1e35b68 --officer ada --officer-key ada.pem",
		Long: "Shows what the request would do, derived from the text to sign, asks for confirmation on a terminal, " +
			"and signs with the officer's\nkey. The private key stays on this machine. A vote is final.",
		RunE: func(c *cobra.Command, args []string) error {
			if len(files) == 1 && len(args) == 0 {
				if wait {
					return exit.Errorf(exit.Usage, "--wait needs the ID of a request; a request in a file is signed without a server")
				}
				return signApprovalFile(c, args, files[0], officer, key, yes)
			}

			// The shell turns --file dist/* into one flag and further arguments.
			if len(files) > 0 && len(args) > 1 {
				files = append(files, args[1:]...)
				args = args[:1]
			}

			id, err := oneID(c, args)
			if err != nil {
				return err
			}

			FindKey(&r, &officer, &key)
			if officer == "" || key == "" {
				return exit.Errorf(exit.Usage,
					"vote in the console, or give --officer NAME and --officer-key FILE, here or to chancery login")
			}

			k, err := admin.LoadOfficerKey(officer, key)
			if err != nil {
				return exit.With(exit.Auth, err)
			}

			a, _, err := fetchToRead(c.Context(), &r, id)
			if err != nil {
				return err
			}

			p, err := a.check(id)
			if err != nil {
				return err
			}
			if err := a.verifyState(c, &r, id, a.Proposal); err != nil {
				return err
			}

			a.introduce(c.Context(), c.ErrOrStderr(), &r)
			if err := a.print(c.ErrOrStderr(), p); err != nil {
				return err
			}

			a.printWarnings(c.ErrOrStderr())
			checked := false
			if d == quorum.Approve {
				if checked, err = a.reviewFiles(c.Context(), c.ErrOrStderr(), &r, files); err != nil {
					return err
				}
			}
			if !yes && !confirmed(c, d, a.describe().Final) {
				return errors.New("nothing was signed")
			}

			// A dry run prints the request, and anybody who saw a signature there could cast the vote.
			var sig []byte
			if !command.IsDryRun(c.Context()) {
				if sig, err = k.SignVote(d, a.Proposal); err != nil {
					return err
				}
			}

			body := adminapi.VoteRequest{Officer: officer, Decision: d.String(), Signature: sig, Reason: reason, Checked: checked}
			reply, err := r.PostReply(c.Context(), adminapi.CastVote.For(id), body)
			if err != nil {
				return err
			}

			// The proof must be for the request that the officer has signed, whichever request the server returns.
			after := Proposal{Approval: reply.Value}
			after.ID = id
			after.Proposal = a.Proposal
			if wait && after.State != admin.Done { // a request that has ended in another way is a failure, with its reason
				plaintext.Printf(c.ErrOrStderr(), "%s", plaintext.Verbatim(after.waitNote()))
				follower := Request{API: r, JSON: asJSON}
				return follower.Await(c, &after)
			}

			if err := after.verifyState(c, &r, id, a.Proposal); err != nil {
				return err
			}
			if d == quorum.Reject && after.State == admin.Pending {
				plaintext.Printf(c.ErrOrStderr(), "Your rejection was recorded. The request stays pending: others can still approve it.\n")
			}
			if asJSON {
				return command.PrintJSON(c.OutOrStdout(), reply.JSON)
			}

			return plaintext.Printf(c.OutOrStdout(), "%s: %s, %d of %d approvals\n%s",
				id, after.State, approvalCount(after.Votes), after.Quorum, plaintext.Verbatim(after.waitNote()))
		},
	}

	r.Flags(c)
	OfficerFlags(c, &officer, &key)
	r.Officer, r.OfficerKey = &officer, &key
	c.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask for confirmation")

	if d == quorum.Approve {
		c.Flags().StringArrayVarP(&files, "file", "f", nil,
			"with ID: your own copy of a `FILE` that the request would sign, or a folder of such files; without ID: "+
				"a request file from chancery recover, which is signed without a server")
		c.Flags().BoolVar(&wait, "wait", false, "wait until the request is approved and carried out; exit code 1 if it fails")
	} else {
		c.Flags().StringVar(&reason, "reason", "", "why you reject it, for the requester and the audit log")
	}

	c.Flags().BoolVar(&asJSON, "json", false, "print the server's response")
	command.CompleteArg(c, requestIDs(string(admin.Pending)))
	return command.Needs(c, rbac.ReviewApprovals, rbac.Vote)
}

func approveCancel() *cobra.Command {
	var r client.Remote
	var body api.ReasonRequest
	c := &cobra.Command{
		Use: "cancel ID", Short: "Cancel a pending request",
		Example: "  chancery approve cancel 4f2a9c07d1e35b68",
		RunE: func(c *cobra.Command, args []string) error {
			id, err := oneID(c, args)
			if err != nil {
				return err
			}

			after, err := r.Post(c.Context(), adminapi.CancelApproval.For(id), body)
			if err != nil {
				return err
			}

			// A request that is still open has no proof, so it fails here too.
			if err := VerifyEnd(c, &r, id, after.Proposal, after.State); err != nil {
				return err
			}

			return plaintext.Printf(c.OutOrStdout(), "%s: %s\n", id, after.State)
		},
	}

	r.Flags(c)
	command.ReasonFlag(c, &body.Reason)
	c.Flags().BoolP("yes", "y", false, "has no effect: cancel never asks for confirmation")
	command.CompleteArg(c, requestIDs(string(admin.Pending)))
	return command.Needs(c, rbac.CancelApprovals)
}

// OfficerFlags has --officer and --officer-key, which [client.Remote.Flags] added, name who signs. They then authenticate only
// where there is no token.
func OfficerFlags(c *cobra.Command, officer, key *string) {
	own := pflag.NewFlagSet("", pflag.ContinueOnError)
	own.StringVar(officer, "officer", "", "`NAME` of the officer who signs; default: that of the context")
	own.StringVar(key, "officer-key", "", "`FILE` with that officer's CLI key (0600); a development folder has its own")
	own.VisitAll(func(f *pflag.Flag) { *c.Flags().Lookup(f.Name) = *f })
	command.CompleteFlag(c, "officer", officerNames)
}

// fetchApproval fetches one proposal.
func fetchApproval(ctx context.Context, r *client.Remote, id string) (*Proposal, json.RawMessage, error) {
	return fetchFrom(ctx, r, adminapi.ShowApproval.For(id))
}

// fetchToRead is fetchApproval with the server's assessment.
func fetchToRead(ctx context.Context, r *client.Remote, id string) (*Proposal, json.RawMessage, error) {
	return fetchFrom(ctx, r, adminapi.ShowApproval.For(id).Where(url.Values{"brief": {"true"}}))
}

func fetchFrom(ctx context.Context, r *client.Remote, op api.Query[adminapi.Approval]) (*Proposal, json.RawMessage, error) {
	reply, err := r.GetReply(ctx, op)
	if err != nil {
		return nil, nil, err
	}

	a := &Proposal{Approval: reply.Value}

	if a.Action == quorum.ChangeUserList {
		asked, _ := quorum.DecodeProposal(a.Proposal) // check refuses a request that cannot be read
		v, err := r.Get(ctx, adminapi.ListOfficers.Where(url.Values{"earlier": {quorum.HexHash(asked.UserList)}}))
		if err != nil {
			return nil, nil, err
		}

		// Its digest is compared with what the proposal says.
		a.inForce = &v.UserList
		if v.Earlier != nil && a.State == admin.Pending {
			a.inForce = v.Earlier
		}
	}

	return a, reply.JSON, nil
}

// check recomputes everything that the server says about a proposal from the bytes that would be signed: an officer need not
// trust the server.
func (a *Proposal) check(id string) (quorum.Proposal, error) {
	p, err := quorum.DecodeProposal(a.Proposal)
	if err != nil {
		return p, exit.With(exit.Verify, err)
	}

	parameters, err := quorum.CanonicalParameters(a.Parameters)
	if err != nil {
		return p, exit.With(exit.Verify, err)
	}

	list, err := requests.Declared(features.All()).Derive(p.Action, parameters)
	switch {
	case quorum.ProposalID(quorum.ProposalHash(a.Proposal)) != id:
		err = errors.New("the server sent a different request")
	case quorum.ParametersDigest(parameters) != p.Parameters:
		err = errors.New("the parameters do not match the request")
	case err != nil:
	case !slices.Equal(list, p.Acts):
		err = fmt.Errorf("the request would allow %q, but its parameters mean %q", p.Acts, list)
	case a.Action != p.Action || a.Requester != p.Requester || !slices.Equal(a.Acts, p.Acts):
		err = errors.New("the server's description of the request does not match its content")
	}
	if err != nil {
		return p, exit.Errorf(exit.Verify, "request %s: %w; do not sign it, and tell the other officers", id, err)
	}

	return p, nil
}

// own returns the canonical parameters of a checked proposal without their terms.
func (a *Proposal) own() []byte {
	parameters, _ := quorum.CanonicalParameters(a.Parameters) // check has read them
	return approvalterms.Without(parameters)
}

// print shows a checked proposal to a person.
func (a *Proposal) print(w io.Writer, p quorum.Proposal) error {
	var b bytes.Buffer
	plaintext.Printf(&b, "request    %s, %s\naction     %s\n", a.ID, a.State, p.Action)

	// The description has named the requester, though perhaps not exactly. Nobody authenticates to write a file.
	if requesters.LosesDetailInWords(p.Requester) && !slices.Contains(signedInFiles, p.Action) {
		plaintext.Printf(&b, "asked by   %s\n", p.Requester)
	}
	plaintext.Printf(&b, "valid      %s to %s\naudit log  %x\n", p.NotBefore, p.Expires, p.Ledger)

	for _, act := range p.Acts {
		plaintext.Printf(&b, "would      %s\n", act)
	}

	if err := a.printContent(&b); err != nil {
		return err
	}

	for _, v := range a.Votes {
		plaintext.Printf(&b, "vote       %s by %s, audit log entry %d\n", v.Decision, v.Officer, v.Leaf)
		if v.Reason != "" {
			plaintext.Printf(&b, "           because: %s\n", v.Reason)
		}
	}

	plaintext.Printf(&b, "approvals  %d of %d\n", approvalCount(a.Votes), a.Quorum)
	if a.Obsolete != "" {
		plaintext.Printf(&b, "warning    %s", plaintext.Verbatim(a.waitNote()))
	} else if a.WaitsFor != "" {
		plaintext.Printf(&b, "blocked    %s\n", withID(a.WaitsFor, a.ID))
	}

	if a.Grant != "" {
		plaintext.Printf(&b, "approval   %s\n", a.Grant)
	}
	if len(a.Result) > 0 {
		plaintext.Printf(&b, "result     %s\n", string(a.Result))
	}
	if a.Reason != "" {
		plaintext.Printf(&b, "reason     %s\n", a.Reason)
	}
	plaintext.Printf(&b, "fingerprint %s\n", quorum.Fingerprint(a.Proposal))

	_, err := w.Write(b.Bytes())
	return err
}

// printUserList shows the whole user list, unless [Proposal.printUserChanges] could show how it differs from the user list in force.
func (a *Proposal) printUserList(b *bytes.Buffer) error {
	next, err := admin.DecodeParameters[admin.UserListParameters](a.Parameters)
	if err != nil {
		return exit.With(exit.Verify, err)
	}
	if next.Reason != "" {
		plaintext.Printf(b, "  reason     %s\n", next.Reason)
	}

	if a.inForce == nil {
		plaintext.Printf(b, "  the whole list of users: %s\n", string(a.Parameters))
		return nil
	}
	if err := a.inForce.Check(); err != nil { // its digest does not cover everything that the server could add
		return exit.Errorf(exit.Verify, "the current list of users, as the server reports it: %w; do not sign, "+
			"and tell the other officers", err)
	}

	if !a.changesUserListInForce(next) {
		// the server may lie about the user list in force
		plaintext.Printf(b,
			"  it is based on a list of users other than the current one: it is obsolete, or was already carried out\n"+
				"  the whole list of users: %s\n",
			string(a.Parameters))
	}
	return nil
}

// changesUserListInForce reports whether a change is based on the user list that the server has sent. The digest of a user list does not
// cover everything that the server could add to it, and the check refuses the rest.
func (a *Proposal) changesUserListInForce(next admin.UserListParameters) bool {
	if a.inForce == nil || a.inForce.Check() != nil {
		return false
	}
	digest := a.inForce.Digest()
	return hex.EncodeToString(digest[:]) == next.Before
}

// confirmed asks on a terminal; without one, running the command counts as confirmation.
func confirmed(c *cobra.Command, d quorum.Decision, isFinal bool) bool {
	in, ok := c.InOrStdin().(*os.File)
	if !ok || !term.IsTerminal(int(in.Fd())) {
		return true
	}

	// For something that cannot be undone, one letter is typed too easily.
	needsWholeYes := isFinal && d == quorum.Approve
	prompt := "Sign to %s this? [y/N] "
	if needsWholeYes {
		prompt = "Sign to %s this? It cannot be undone. Type yes: "
	}
	plaintext.Printf(c.ErrOrStderr(), prompt, d)
	var answer string
	_, err := fmt.Fscanln(interrupt.Reader(c.Context(), in), &answer)
	answer = strings.ToLower(answer)
	return err == nil && (answer == "yes" || answer == "y" && !needsWholeYes)
}

// signedInFiles are the actions for which no server can run.
var signedInFiles = []string{admin.Restore, admin.RecoverLedger, admin.ReplaceHSMs}

func oneID(c *cobra.Command, args []string) (string, error) {
	if len(args) != 1 {
		return "", exit.Errorf(exit.Usage, "give one ID; chancery approve list shows them; see %s --help", c.CommandPath())
	}
	return client.RequestID(args[0]), nil
}
