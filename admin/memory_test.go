package admin_test

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"slices"
	"testing"
	"time"

	"chancery/admin"
	"chancery/admin/approvalterms"
	"chancery/admin/quorum"
	"chancery/admin/signlimit"
	"chancery/audit"
	"chancery/test/kit/expect"
	"chancery/test/kit/inject"
)

// memory is an audit log and its database, for tests that need exact times, or a new database for each fault. Each call can fail.
type memory struct {
	entries []audit.Leaf
	records []admin.Record
	votes   map[[32]byte][]quorum.VoteRecord
	history admin.History

	commitErr error // what Append returns for a grant, although it has committed
}

func (*memory) ID() audit.LedgerID { return audit.LedgerID{7} }
func (*memory) Node() string       { return "this" }

// answer returns a value, unless it is the turn of this call to fail.
func answer[T any](point string, value T) (none T, err error) {
	if err := inject.Point(point); err != nil {
		return none, err
	}
	return value, nil
}

func (m *memory) Leaf(_ context.Context, index uint64) (audit.Leaf, error) {
	return answer("Leaf", m.entries[index])
}

func (m *memory) UserLists(context.Context) (admin.History, error) {
	return answer("UserLists", m.history)
}

func (m *memory) UserListVersion(context.Context) (uint64, error) {
	return answer("UserListVersion", m.history.Current().Version)
}

func (m *memory) Votes(_ context.Context, proposal [32]byte) ([]quorum.VoteRecord, error) {
	return answer("Votes", slices.Clone(m.votes[proposal]))
}

func (m *memory) Proposals(_ context.Context, state admin.State, _ int) ([]admin.Record, error) {
	return answer("Proposals", slices.DeleteFunc(slices.Clone(m.records), func(r admin.Record) bool { return r.State != state }))
}

func (m *memory) Proposal(_ context.Context, id string) (admin.Record, error) {
	return answer("Proposal", *m.record(id))
}

func (m *memory) Granted(_ context.Context, after uint64, limit int) ([]admin.Record, error) {
	granted := slices.DeleteFunc(slices.Clone(m.records), func(r admin.Record) bool { return r.GrantLeaf <= after })
	return answer("Granted", granted[:min(limit, len(granted))])
}

func (m *memory) record(id string) *admin.Record {
	return &m.records[slices.IndexFunc(m.records, func(r admin.Record) bool { return quorum.ProposalID(r.Hash) == id })]
}

func (m *memory) Write(context.Context, ...audit.RowChange) error { return nil }

func (m *memory) Append(_ context.Context, e audit.Entry, changes ...audit.RowChange) (audit.Appended, error) {
	if err := inject.Point("Append"); err != nil {
		return audit.Appended{}, err
	}

	index := uint64(len(m.entries))
	for _, change := range changes {
		if err := m.apply(index, change); err != nil {
			return audit.Appended{}, err
		}
	}

	m.entries = append(m.entries, audit.Leaf{Kind: e.Kind, Op: e.Op, Time: time.Now(), Fields: e.Fields.Sorted()})
	if e.Op == audit.OpGrant && m.commitErr != nil {
		return audit.Appended{}, m.commitErr
	}
	return audit.Appended{Index: index}, nil
}

func (m *memory) apply(index uint64, change audit.RowChange) error {
	switch c := change.(type) {
	case admin.PutProposal:
		c.Leaf = index
		m.records = append(m.records, c.Record)

	case admin.PutVote:
		vote := quorum.VoteRecord{Officer: c.Officer, SPKI: c.SPKI, Decision: c.Decision, Signature: c.Signature, Leaf: index}
		m.votes[c.Proposal] = append(m.votes[c.Proposal], vote)

	case admin.SpendProposal:
		r := m.record(quorum.ProposalID(c.Proposal))
		r.State = admin.Approved
		r.Grant = c.Grant
		r.GrantLeaf = index
		r.Node = c.Node

	case admin.EndProposal:
		r := m.record(quorum.ProposalID(c.Proposal))
		if r.State != c.From {
			return audit.ErrConflict
		}
		r.State = c.To
		r.Result = c.Result
		r.Reason = c.Reason
		r.EndLeaf = index

	case admin.PutUserListChange:
		c.Leaf = index
		m.history.Changes = append(m.history.Changes, c.UserListChange)
	}
	return nil
}

// expectEntry compares all fields of the newest entry of an operation.
func (m *memory) expectEntry(t *testing.T, op audit.Op, want audit.Fields) {
	t.Helper()

	for _, entry := range slices.Backward(m.entries) {
		if entry.Op == op {
			expect.Equal(t, "the fields of the entry "+op.String(), entry.Fields, want.Sorted())
			return
		}
	}
	t.Errorf("there is no entry %s", op)
}

// node is an approvals service on [memory], where two of ada, bob and cyd decide. Tests that run it need the clock of package synctest.
type node struct {
	*admin.Approvals
	*college
	t   *testing.T
	db  *memory
	cfg admin.Config
	log bytes.Buffer
}

// newNode starts a node. change may alter its configuration and its [testAction].
func newNode(t *testing.T, change func(*admin.Config, *admin.Action)) *node {
	n := &node{t: t, college: newCollege(2, "ada", "bob", "cyd")}
	history := admin.History{Base: n.userList}
	n.db = &memory{entries: []audit.Leaf{{Kind: audit.KindGenesis}}, votes: map[[32]byte][]quorum.VoteRecord{}, history: history}

	log := slog.New(slog.NewTextHandler(&n.log, &slog.HandlerOptions{Level: slog.LevelWarn}))
	n.cfg = admin.Config{Ledger: n.db, Storage: n.db, UserLists: history, Log: log}
	action := admin.Action{
		Acts:    checkTestAction,
		Execute: func(context.Context, *admin.Grant, []byte) (any, error) { return answer("Execute", "made") },
	}
	if change != nil {
		change(&n.cfg, &action)
	}
	n.cfg.Actions = map[string]admin.Action{testAction: action, admin.SignRelease: action}

	n.restart()
	return n
}

func (n *node) restart() { n.Approvals = must(admin.NewApprovals(n.cfg)) }

// work runs the node for less than the time between two sweeps.
func (n *node) work() {
	ctx, cancel := context.WithTimeout(n.t.Context(), time.Second)
	defer cancel()
	expect.ErrorIs(n.t, "Run", n.Run(ctx), nil)
}

var newKey = admin.Ask{Action: testAction, Parameters: []byte(`{"name":"k"}`)}

func (n *node) cast(officer int, a *admin.Approval, decision quorum.Decision, reason string) error {
	key := n.keys[officer]
	ballot := admin.Ballot{Officer: key.Name, Decision: decision, Signature: must(key.SignVote(decision, a.Proposal)), Reason: reason}
	return errorOf(n.Vote(n.t.Context(), a.ID, ballot))
}

// approveAll gives a request its quorum.
func (n *node) approveAll(a *admin.Approval) error {
	if err := n.cast(0, a, quorum.Approve, ""); err != nil {
		return err
	}
	return n.cast(1, a, quorum.Approve, "")
}

// approved makes a request and gives it its quorum.
func (n *node) approved(ask admin.Ask) (*admin.Approval, error) {
	a, err := n.Propose(n.t.Context(), ask)
	if err != nil {
		return nil, err
	}
	return a, n.approveAll(a)
}

// changeOfUsers returns a request to change the first user list.
func (n *node) changeOfUsers(edit func(*quorum.UserList)) admin.Ask {
	next := n.userList.Successor()
	edit(&next)
	return admin.Ask{Action: quorum.ChangeUserList, Parameters: must(admin.ChangeParameters(n.userList, next))}
}

func (n *node) expectState(a *admin.Approval, state admin.State, reason string) {
	n.t.Helper()

	r := n.db.record(a.ID)
	expect.Equal(n.t, "the state of the request", r.State, state)
	expect.Contains(n.t, "the reason", r.Reason, reason)
}

// warnings returns what the node has logged.
func (n *node) warnings() error {
	if n.log.Len() == 0 {
		return nil
	}
	return errors.New(n.log.String())
}

// webLimits gives each request a signing limit as its terms.
type webLimits struct{ inForce signlimit.Entries }

func (webLimits) InUse(context.Context) bool                  { return true }
func (l webLimits) Granted(context.Context) signlimit.Entries { return l.inForce }

func (webLimits) For(ctx context.Context, action string, parameters []byte) (approvalterms.Terms, error) {
	return answer("terms", must(changingLimits{}.For(ctx, action, parameters)))
}
