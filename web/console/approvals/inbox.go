package approvals

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"chancery/admin"
	"chancery/admin/adminapi"
	"chancery/admin/quorum"
	"chancery/api/rbac"
	"chancery/internal/refusal"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

// The tabs of the inbox.
const (
	tabWaiting = "waiting" // for the user's vote
	tabPending = "pending" // for anyone's vote
	tabMine    = "mine"    // submitted by the user
	tabHistory = "history" // all, newest first
)

var tabs = []string{tabWaiting, tabPending, tabMine, tabHistory}

// approvalsData is what the inbox shows.
type approvalsData struct {
	Tab  string
	Tabs []kit.Tab
	Rows []Row

	// Of the history:
	Period   period
	Quarters []quarter
	Next     uint64
}

// Row is a request in a list.
type Row struct {
	ID        string
	Title     string
	Requester kit.Untrusted
	State     kit.Badge
	Votes     string
	Approvers kit.Untrusted
	Decided   kit.Timestamp
	Made      kit.Timestamp
	Expires   kit.Timestamp
}

// inbox is GET /console/approvals.
func (h *Handlers) inbox(w http.ResponseWriter, r *kit.Request) error {
	d := approvalsData{Tab: r.URL.Query().Get("tab")}
	if !slices.Contains(tabs, d.Tab) {
		d.Tab = tabWaiting
		isApprover := slices.Contains(r.Session.Officer.Roles, rbac.Assignment{Role: rbac.Approver})
		if !r.Session.UserList.Votes(r.Session.Officer) && !isApprover { // nothing ever awaits an auditor
			d.Tab = tabHistory
		}
	}

	all, err := h.Approvals.List(r.Context(), admin.Pending)
	if err != nil {
		return err
	}

	if d.Tab == tabMine { // pending requests stay in the list, however many closed ones are newer
		newest, err := h.Approvals.List(r.Context(), "")
		if err != nil {
			return err
		}
		pending := slices.DeleteFunc(all, func(a *admin.Approval) bool {
			return slices.ContainsFunc(newest, func(n *admin.Approval) bool { return n.ID == a.ID })
		})
		all = append(newest, pending...)
	}

	v := r.View("approvals", "approvals.title", nil)
	waiting := 0
	for _, a := range all {
		if !r.Session.Principal.MayReview(a) {
			continue
		}

		waits, mine := AwaitsVote(r.Session, a, r.Site.Now()), isRequester(r.Session, a)
		if waits {
			waiting++
		}
		if d.Tab == tabWaiting && waits || d.Tab == tabMine && mine || d.Tab == tabPending {
			d.Rows = append(d.Rows, NewRow(v, a))
		}
	}

	if d.Tab == tabHistory {
		if err := h.fillHistory(r, v, &d); err != nil {
			return err
		}
	}

	for _, name := range tabs {
		t := kit.Tab{Name: name, To: urls.Approvals.Tab(name), Text: v.Lang.Text("approvals." + name), Current: name == d.Tab}
		if name == tabWaiting {
			t.Count = waiting
		}
		d.Tabs = append(d.Tabs, t)
	}

	v.SetEquivalent("approve list", adminapi.ListApprovals.Path)
	v.Data = d
	return bundle.Show(w, http.StatusOK, "approvals", v)
}

// isRequester reports whether the user, or one of the user's service accounts, submitted a request.
func isRequester(s *kit.Session, a *admin.Approval) bool {
	return s.UserList.Asked(a.Asked.Requester, s.Officer.Name)
}

// AwaitsVote reports whether the user can vote on a request now.
func AwaitsVote(s *kit.Session, a *admin.Approval, now time.Time) bool {
	deciding, stillCounts := a.Voters(s.UserList)
	isOpen := a.State == admin.Pending && now.Before(a.Expires) && stillCounts
	user, decides := deciding.Officer(s.Officer.Name)
	mayVote := s.Principal.MaySome(rbac.Vote) && decides && deciding.Votes(user) && !isRequester(s, a)
	hasVoted := slices.ContainsFunc(a.Votes, func(v quorum.VoteRecord) bool { return v.Officer == s.Officer.Name })
	return isOpen && mayVote && !hasVoted
}

// countWaiting counts the requests that await the user's vote.
func (h *Handlers) countWaiting(ctx context.Context, v *kit.View) (n int, err error) {
	if !v.Session.Principal.MaySome(rbac.Vote) {
		return 0, nil
	}
	all, err := h.Approvals.List(ctx, admin.Pending)
	for _, a := range all {
		if AwaitsVote(v.Session, a, v.Now) {
			n++
		}
	}
	return n, err
}

var stateTones = map[admin.State]string{
	admin.Pending:   "warn",
	admin.Approved:  "event",
	admin.Done:      "ok",
	admin.Failed:    "bad",
	admin.Rejected:  "bad",
	admin.Expired:   "idle",
	admin.Cancelled: "idle",
}

// HeldUp reports whether a request has all its votes, and waits for something else, such as an SO PIN.
func HeldUp(v *kit.View, a *admin.Approval) bool {
	deciding, stillCounts := a.Voters(v.Session.UserList)
	if a.State != admin.Pending || a.WaitsFor.IsZero() || !stillCounts {
		return false
	}
	return !slices.ContainsFunc(requirementRows(v, deciding, a.Votes), requirementRow.isOpen)
}

func (r requirementRow) isOpen() bool {
	return r.Have < r.Want
}

func proposalState(v *kit.View, a *admin.Approval) kit.Badge {
	if HeldUp(v, a) && a.Obsolete.IsZero() {
		return v.Badge("warn", "proposal.heldUp")
	}
	tone, ok := stateTones[a.State]
	if !ok {
		return kit.Badge{Tone: "bad", Icon: "bad", Text: kit.Sanitize(string(a.State), 20)}
	}

	badge := v.Badge(tone, "proposal."+string(a.State))
	if a.State == admin.Pending {
		badge.Icon = "clock"
	}
	return badge
}

// NewRow describes a request for a list.
func NewRow(v *kit.View, a *admin.Approval) Row {
	approved := 0
	for _, vote := range a.Votes {
		if vote.Decision == quorum.Approve {
			approved++
		}
	}

	row := Row{
		ID:        a.ID,
		Title:     v.ListedTitle(a),
		Requester: v.Requester(a.Asked.Requester),
		State:     proposalState(v, a),
		Votes:     fmt.Sprintf("%d / %d", approved, a.Quorum),
		Approvers: voters(a, quorum.Approve),
		Made:      v.Timestamp(a.Asked.NotBefore),
	}
	if a.State == admin.Pending || a.State == admin.Approved { // a finished request no longer expires
		row.Expires = v.Timestamp(a.Asked.Expires)
	}
	return row
}

// findByID finds a request for Ctrl-K.
func (h *Handlers) findByID(ctx context.Context, v *kit.View, q string) ([]kit.Hit, error) {
	id := strings.ToLower(q)
	if !urls.IsID(id) || !v.MayOn(rbac.ReadApprovals, rbac.Resource{}) {
		return nil, nil
	}

	var none *refusal.Error
	if _, err := h.Approvals.Show(ctx, id); errors.As(err, &none) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}

	return []kit.Hit{v.Hit("proposal.title", q, urls.Approvals.Show(id))}, nil
}
