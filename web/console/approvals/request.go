package approvals

import (
	"bytes"
	"context"
	"encoding/hex"
	"encoding/json/v2"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"chancery/admin"
	"chancery/admin/adminapi"
	"chancery/admin/quorum"
	"chancery/api/rbac"
	"chancery/ops/requests"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

// voteRow is a vote as its page shows it.
type voteRow struct {
	Officer  kit.Untrusted
	Decision kit.Badge
	Key      string // kind of key
	Label    kit.Untrusted
	Reason   kit.Verbatim
	At       kit.Timestamp
	Leaf     uint64
}

// requirementRow is a quorum rule and the progress towards it.
type requirementRow struct {
	Text       string
	Have, Want int
	State      kit.Badge
}

// proposalData is what the page of a request shows. Script compares it with Bytes before anything is signed.
type proposalData struct {
	ID string // "" while it is only drafted
	brief
	Why         kit.Verbatim // the requester's reason
	Action      kit.Verbatim
	Requester   kit.Verbatim
	Acts        []kit.Verbatim
	From        kit.Timestamp
	Expires     kit.Timestamp
	Changes     []kit.Change      // the changes of a user list
	Words       []kit.Explanation // for parameters that users cannot read
	Folded      []kit.Explanation // those that Words makes unnecessary
	Details     []kit.Row
	Terms       []kit.Explanation // what the request tells the signer
	Parameters  parameterRows
	JSON        kit.Verbatim
	JSONHex     string
	Bytes       string // hex
	Octets      int
	Fingerprint string

	RP          string
	Credentials string // the user's, in hex, separated by spaces

	State         kit.Badge
	Shown         string       // see [shownState]
	Open          bool         // the request can still change
	Outcome       *kit.Outcome // once the request is done
	Buttons       []kit.ActionLink
	WaitsFor      kit.Untrusted // besides votes
	Obsolete      kit.Untrusted // why the request can no longer work
	Decided       kit.Timestamp
	Approvers     kit.Untrusted
	Rejecters     kit.Untrusted
	Applied       bool // the request was carried out
	Pending       bool
	Leaf          uint64
	EndLeaf       uint64
	Votes         []voteRow
	Needs         []requirementRow
	Result        kit.Verbatim
	Exposed       int // certificates that a revocation left valid with a compromised key
	RevokeExposed urls.Path
	Reason        kit.Untrusted
	Own           bool
	MayVote       bool
	CheckFirst    bool // the user may approve only after checking the files
	Mismatches    []kit.Verbatim
	Voted         bool
	Outdated      bool // the user list changed since
	Problem       string
	Lines         []kit.Snippet // for CLI keys
}

// describeProposal fills in what follows from the bytes of a request and its parameters.
func describeProposal(v *kit.View, userLists admin.History, p quorum.Proposal, raw, parameters []byte) proposalData {
	d := proposalData{
		Why:         kit.Verbatim(readTopic(parameters).Reason),
		Action:      kit.Verbatim(p.Action),
		Requester:   kit.Verbatim(p.Requester),
		From:        v.Timestamp(p.NotBefore),
		Expires:     v.Timestamp(p.Expires),
		JSON:        kit.Verbatim(parameters),
		JSONHex:     hex.EncodeToString(parameters),
		Bytes:       hex.EncodeToString(raw),
		Octets:      len(raw),
		Fingerprint: quorum.Fingerprint(raw),
	}

	for _, a := range p.Acts {
		d.Acts = append(d.Acts, kit.Verbatim(a))
	}

	if p.Action == quorum.ChangeUserList {
		d.Changes = userListChanges(v, userLists, parameters)
	}

	s := v.Session
	d.RP = s.UserList.RPID
	var ids []string
	for _, k := range s.Officer.Passkeys {
		ids = append(ids, hex.EncodeToString(k.ID))
	}

	d.Credentials = strings.Join(ids, " ")
	return d
}

// differenceWords are the prefixes that quorum.UserList.Differences puts before a name.
var differenceWords = []string{"roles of officer ", "CLI key of officer ", "passkey of officer ", "officer ", "group "}

// userListChanges lists the differences between a proposed user list and its predecessor.
func userListChanges(v *kit.View, userLists admin.History, parameters []byte) (out []kit.Change) {
	var p admin.UserListParameters
	if json.Unmarshal(parameters, &p) != nil {
		return nil
	}

	before := userLists.Base
	for _, r := range append([]quorum.UserListChange{{UserList: userLists.Base}}, userLists.Changes...) {
		if digest := r.UserList.Digest(); hex.EncodeToString(digest[:]) == p.Before {
			before = r.UserList
		}
	}

	for _, d := range admin.Differences(before, p.UserList) {
		what := v.Label("difference.", strings.ReplaceAll(d.What, " ", "-"))
		for _, word := range differenceWords {
			if name, ok := strings.CutPrefix(d.What, word); ok {
				what = v.Lang.Text("difference."+strings.ReplaceAll(strings.TrimSpace(word), " ", "-"), kit.Sanitize(name, 64))
				break
			}
		}
		if strings.HasPrefix(d.What, "officer ") {
			d.Before, d.After = presence(v, d.Before), presence(v, d.After)
		}
		out = append(out, kit.Change{What: kit.Untrusted(what), Before: kit.Verbatim(d.Before), After: kit.Verbatim(d.After)})
	}

	return out
}

func presence(v *kit.View, stated string) string {
	if stated == "" {
		return ""
	}
	return v.Lang.Text("difference.present")
}

// proposal is GET /console/approvals/{id}.
func (h *Handlers) proposal(w http.ResponseWriter, r *kit.Request) error {
	return h.showProposal(w, r, http.StatusOK, "")
}

// proposalLive is GET /console/approvals/{id}/live: the votes so far. The rest of the page, with what the user is typing, is loaded
// again only when the request has changed its state.
func (h *Handlers) proposalLive(w http.ResponseWriter, r *kit.Request) error {
	a, err := h.find(r.Context(), r)
	if err != nil {
		return err
	}

	v := r.View("approvals", "proposal.title", nil)
	d, err := h.describeProgress(r.Context(), v, a)
	if err != nil {
		return err
	}
	if shown := r.URL.Query().Get("state"); shown != "" && shown != d.Shown {
		return kit.RedirectPage(w, r, urls.Approvals.Show(a.ID))
	}

	return bundle.ShowBlock(w, http.StatusOK, "proposal", "progress", v.With(d))
}

// shownState changes when the whole page is out of date: with the state of the request, and when an approver finds that a file differs.
func shownState(v *kit.View, a *admin.Approval, mismatches []admin.Mismatch) string {
	state := string(a.State)
	if HeldUp(v, a) {
		state = "blocked"
	}

	if len(mismatches) == 0 {
		return state
	}
	return fmt.Sprint(state, "-", len(mismatches))
}

func (h *Handlers) showProposal(w http.ResponseWriter, r *kit.Request, status int, problem string) error {
	a, err := h.find(r.Context(), r)
	if err != nil {
		return err
	}
	return h.ShowRequest(w, r, status, a, problem, r.Site.Subject(a.Asked.Action))
}

// ShowRequest renders the page of a request that the user may see. problem is the key of a text, or "". subject may be nil.
func (h *Handlers) ShowRequest(
	w http.ResponseWriter, r *kit.Request, status int, a *admin.Approval, problem string, subject kit.Subject,
) error {
	ctx := r.Context()
	v := r.View("approvals", "proposal.title", nil)
	v.DecidedAt = decisionEntry(a)
	d, err := h.describeProgress(ctx, v, a)
	if err != nil {
		return err
	}

	decided, err := h.decisionTime(ctx, a)
	if err != nil {
		return err
	}

	if d.MayVote {
		if d.CheckFirst, err = h.lacksCheck(ctx, a, r.Session.Officer.Name); err != nil {
			return err
		}
	}
	if subject != nil {
		if d.Subject, err = subject(ctx, v, a); err != nil {
			return err
		}
	}

	d.Problem = problem
	d.Decided = v.Timestamp(decided)
	if err := d.describe(ctx, v, a.Asked.Action, a.Parameters); err != nil {
		return err
	}

	v.Title = d.Title
	if d.Applied {
		made, err := outcome(ctx, v, a)
		if err != nil {
			return err
		}
		d.Outcome = &made
	}

	who := r.Session.Principal
	if res := new(requests.Revoked); a.Asked.Action == admin.RevokeMany && json.Unmarshal(a.Result, res) == nil {
		d.Exposed = res.SameKey
		if who.MaySome(rbac.RevokeCertificates) {
			d.RevokeExposed = urls.Certificates.RevokeSearch(res.Search)
		}
	}

	if d.Own && d.Pending && who.MaySome(rbac.CancelApprovals) {
		cancel := kit.ActionLink{ID: "cancel", Text: v.Lang.Text("cancelProposal.link"), To: urls.Approvals.Cancel(a.ID), Danger: true}
		d.Buttons = append(d.Buttons, cancel)
	}

	v.SetEquivalent("approve show "+a.ID, adminapi.ShowApproval.For(a.ID).Path)
	v.Data = d
	return bundle.Show(w, status, "proposal", v)
}

// describeProgress describes a request with its votes, and what the user can do about it.
func (h *Handlers) describeProgress(ctx context.Context, v *kit.View, a *admin.Approval) (proposalData, error) {
	userLists, err := h.Approvals.UserLists(ctx)
	if err != nil {
		return proposalData{}, err
	}

	mismatches, err := h.ReleaseReviews.Mismatches(ctx, a)
	if err != nil {
		return proposalData{}, err
	}

	s, now := v.Session, userLists.Current()
	d := describeProposal(v, userLists, a.Asked, a.Proposal, a.Parameters)
	d.ID = a.ID
	d.Mismatches = DescribeMismatches(v, mismatches)
	d.State = proposalState(v, a)
	d.Shown = shownState(v, a, mismatches)
	d.Pending, d.Applied = a.State == admin.Pending, a.State == admin.Done
	d.Open = d.Pending || a.State == admin.Approved
	d.Leaf, d.EndLeaf = a.Leaf, a.EndLeaf
	d.Result, d.Reason = kit.Verbatim(a.Result), kit.Untrusted(a.Reason)
	d.Approvers, d.Rejecters = voters(a, quorum.Approve), voters(a, quorum.Reject)
	d.WaitsFor = v.Lang.WaitsFor(a)
	d.Obsolete = kit.Untrusted(v.Lang.Phrase(a.Obsolete))
	d.Own, d.MayVote = isRequester(s, a), AwaitsVote(s, a, v.Now)
	d.Voted = slices.ContainsFunc(a.Votes, func(v quorum.VoteRecord) bool { return v.Officer == s.Officer.Name })
	deciding, stillCounts := a.Voters(now)
	d.Outdated = d.Pending && !stillCounts

	userList, known := userLists.WithDigest(a.Asked.UserList)
	if known {
		d.Needs = requirementRows(v, userList.Deciding(a.Panel), a.Votes)
	}

	if d.Pending && !d.Outdated {
		line := "approve sign " + a.ID
		if a.NeedsCheck {
			line += " --file FOLDER"
		}
		for _, o := range deciding.ShareHolders() {
			if !now.Asked(a.Asked.Requester, o.Name) {
				d.Lines = append(d.Lines, v.Site.Shell.AsOfficer(line, o.Name))
			}
		}
	}

	d.Votes, err = h.voteRows(ctx, v, userList, a)
	return d, err
}

// byCLI reports whether a vote is by an officer's CLI key.
func byCLI(r quorum.UserList, v quorum.VoteRecord) bool {
	o, ok := r.Officer(v.Officer)
	return ok && o.SPKI != nil && bytes.Equal(o.SPKI, v.SPKI)
}

func (h *Handlers) voteRows(ctx context.Context, v *kit.View, userList quorum.UserList, a *admin.Approval) (out []voteRow, err error) {
	for _, vote := range a.Votes {
		row := voteRow{
			Officer:  kit.Untrusted(vote.Officer),
			Decision: v.Badge("ok", "vote.approve"),
			Key:      v.Lang.Text("key.passkey"),
			Leaf:     vote.Leaf,
			Reason:   kit.Verbatim(a.Objections[vote.Officer]),
		}

		if vote.Decision != quorum.Approve {
			row.Decision = v.Badge("bad", "vote.reject")
		}
		if byCLI(userList, vote) {
			row.Key = v.Lang.Text("key.cli")
		}

		o, _ := userList.Officer(vote.Officer)
		for _, k := range o.Passkeys {
			if bytes.Equal(k.SPKI, vote.SPKI) {
				row.Label = kit.Untrusted(k.Label)
			}
		}

		at, err := h.Ledger.Time(ctx, vote.Leaf)
		if err != nil {
			return nil, err
		}
		row.At = v.Timestamp(at)
		out = append(out, row)
	}

	return out, nil
}

// requirementRows are the quorum rules of a user list, with the votes so far.
func requirementRows(v *kit.View, r quorum.UserList, votes []quorum.VoteRecord) (out []requirementRow) {
	var names []string
	cli := 0
	for _, vote := range votes {
		if vote.Decision == quorum.Approve {
			names = append(names, vote.Officer)
			if byCLI(r, vote) {
				cli++
			}
		}
	}

	add := func(text string, have, want int) {
		state := v.Badge("warn", "need.open", max(0, want-have))
		if have >= want {
			state = v.Badge("ok", "need.met")
		}
		out = append(out, requirementRow{text, have, want, state})
	}

	add(v.Lang.Text("col.votes"), len(names), r.Quorum)
	if r.CLI > 0 {
		add(v.Lang.Text("need.cli"), cli, r.CLI)
	}

	for _, g := range r.Groups {
		n := 0
		for _, name := range names {
			if slices.Contains(g.Members, name) {
				n++
			}
		}
		add(v.Lang.Text("need.group", kit.Sanitize(g.Name, 64)), n, g.Quorum)
	}

	return out
}

// proposalBytes is GET /console/approvals/{id}/proposal.bin.
func (h *Handlers) proposalBytes(w http.ResponseWriter, r *kit.Request) error {
	a, err := h.find(r.Context(), r)
	if err != nil {
		return err
	}
	return kit.Download(w, "application/octet-stream", a.ID+".bin", a.Proposal)
}

// proposalParameters is GET /console/approvals/{id}/parameters.json.
func (h *Handlers) proposalParameters(w http.ResponseWriter, r *kit.Request) error {
	a, err := h.find(r.Context(), r)
	if err != nil {
		return err
	}
	return kit.Download(w, "application/json", a.ID+".json", a.Parameters)
}
