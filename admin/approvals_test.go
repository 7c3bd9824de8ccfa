package admin_test

import (
	"context"
	"crypto/sha256"
	"database/sql"
	"encoding/asn1"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"math/big"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/audit/integrity"
	"chancery/dbstore/tables"
	"chancery/internal/refusal"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
	"chancery/test/kit/pgcluster"
)

// database is the setting "database" of a new database; the tests run with SQLite
// first, then with PostgreSQL.
var database func(testing.TB) string

func TestMain(m *testing.M) {
	os.Exit(pgcluster.RunTwice(m, func(ready, _ func(testing.TB) string) { database = ready }))
}

// room is an approval service on a real database and ledger.
type room struct {
	tokenOver atomic.Bool // the admin token has stopped
	needed    int         // how many officers a change of users must leave

	*college
	t         *testing.T
	url       string
	db        *tables.Store
	ledger    *audit.Ledger
	approvals *admin.Approvals
	now       atomic.Int64 // seconds since 1970
	ran       atomic.Int32 // executions
	spends    atomic.Int32 // acts that could be spent
	fail      error        // of the executor
	close     func()

	wrap func(admin.Ledger) admin.Ledger // what the next approval service sees of the ledger; nil: all
}

const testAction = "generate-key"

func newRoom(t *testing.T, quorum int, names ...string) *room {
	t.Helper()

	r := &room{college: newCollege(quorum, names...), t: t, url: database(t)}
	r.now.Store(1790000000)
	r.open()
	if err := r.ledger.Genesis(t.Context(), audit.Genesis{
		Random: [32]byte{1}, Dev: true, Domain: "d.example", CheckpointKeys: [][]byte{{1}}, UserList: r.userList.Digest(),
		Acts: []string{"x"},
	}, admin.PutUserList{Base: r.userList}); err != nil {
		t.Fatal(err)
	}

	r.build(r.userList)
	t.Cleanup(func() { r.close() })

	return r
}

func (r *room) open() {
	r.t.Helper()

	var err error
	if r.db, err = tables.Open(r.t.Context(), r.url); err != nil {
		r.t.Fatal(err)
	}
	if r.ledger, err = audit.Open(r.t.Context(), r.db, audit.Options{
		Node: "n", Build: "test", Log: slog.New(slog.DiscardHandler), Now: func() time.Time { return time.Unix(r.now.Load(), 0) },
	}); err != nil {
		r.t.Fatal(err)
	}

	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() { defer close(done); _ = r.ledger.Run(ctx) }()
	r.close = func() { cancel(); <-done; r.db.Close() }
}

// build recreates the approval service, as a start does.
func (r *room) build(userList quorum.UserList) {
	r.t.Helper()

	var ledger admin.Ledger = r.ledger
	if r.wrap != nil {
		ledger = r.wrap(ledger)
	}

	var err error
	r.approvals, err = admin.NewApprovals(admin.Config{
		Ledger: ledger, Storage: r.db.Users(), UserLists: admin.History{Base: userList}, Log: slog.New(slog.DiscardHandler),
		Now: func() time.Time { return time.Unix(r.now.Load(), 0) }, Actions: map[string]admin.Action{
			testAction: {Acts: checkTestAction, Execute: r.execute}, admin.SignFile: {Acts: checkTestAction, Execute: r.execute},
		},
		TokenOver: func(context.Context) (bool, error) { return r.tokenOver.Load(), nil },
		CheckUserList: func(_ context.Context, _, next quorum.UserList) error {
			if len(next.Officers) < r.needed {
				return errors.New("too few officers for the backup")
			}
			return nil
		},
	})
	if err != nil {
		r.t.Fatal(err)
	}
}

func checkTestAction(_ context.Context, parameters []byte) ([]string, error) {
	return testActs(parameters)
}

func testActs(parameters []byte) ([]string, error) {
	var p struct{ Name string }
	if err := json.Unmarshal(parameters, &p); err != nil || p.Name == "" {
		return nil, errors.New("name is missing")
	}
	return []string{quorum.GenerateKeyAct(p.Name, "code", "P-256", nil)}, nil
}

func (r *room) execute(_ context.Context, g *admin.Grant, parameters []byte) (any, error) {
	r.ran.Add(1)
	acts, _ := testActs(parameters)
	w, ok := g.SignedApproval()
	if !ok {
		return nil, errors.New("no signed approval")
	}

	if _, _, err := w.Check(r.ledger.ID(), r.userList.Digest(), time.Unix(r.now.Load(), 0)); err != nil {
		return nil, err
	}
	if w.Grant() != g.Hash() {
		return nil, errors.New("the warrant stands behind another grant")
	}
	if err := g.Spend(acts[0]); err != nil {
		return nil, err
	}

	r.spends.Add(1)
	return map[string]string{"key": "made"}, r.fail
}

// run starts the loop of the approval service until the test ends or stop is called.
func (r *room) run() (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func(b *admin.Approvals) { done <- b.Run(ctx) }(r.approvals)

	stop = sync.OnceFunc(func() {
		cancel()
		if err := <-done; err != nil {
			r.t.Error(err)
		}
	})
	r.t.Cleanup(stop)

	return stop
}

func (r *room) propose(name string) *admin.Approval {
	r.t.Helper()
	a, err := r.approvals.Propose(r.t.Context(), admin.Ask{Action: testAction, Parameters: fmt.Appendf(nil, `{"name": %q}`, name)})
	if err != nil {
		r.t.Fatal(err)
	}
	return a
}

// approve has officer i approve exactly what raw says, for the proposal id.
func (r *room) approve(i int, id string, raw []byte) error {
	_, err := r.approvals.Vote(r.t.Context(), id,
		admin.Ballot{Officer: r.keys[i].Name, Decision: quorum.Approve, Signature: must(r.keys[i].SignVote(quorum.Approve, raw))})
	return err
}

func (r *room) wait(id string, want admin.State) (a *admin.Approval) {
	r.t.Helper()
	await.Until(r.t, "the proposal is "+string(want), func() bool {
		var err error
		if a, err = r.approvals.Show(r.t.Context(), id); err != nil {
			r.t.Fatal(err)
		}
		return a.State == want
	})
	return a
}

// size returns the number of committed entries. The ledger's own head follows a commit, so it can lag behind the rows just read.
func (r *room) size() uint64 { return must(r.db.Head(r.t.Context())).Size }

// leaves counts the leaves of an operation.
func (r *room) leaves(op audit.Op) (n int) {
	r.t.Helper()

	err := r.db.Leaves(r.t.Context(), 0, r.size(), func(_ uint64, b []byte) error {
		l, err := audit.DecodeLeaf(b)
		if err == nil && l.Op == op {
			n++
		}
		return err
	})
	if err != nil {
		r.t.Fatal(err)
	}

	return n
}

func TestApprove(t *testing.T) {
	r := newRoom(t, 2, "ada", "bob", "cyd")
	r.run()
	a := r.propose("k1")
	if a.State != admin.Pending {
		t.Fatalf("a new request is %v, want %v", a.State, admin.Pending)
	}
	expect.Equal(t, "the requester", a.Asked.Requester, quorum.AdminToken)
	expect.Equal(t, "the acts", a.Asked.Acts, []string{"generate-key k1 code P-256"})
	expect.Equal(t, "the lifetime", a.Asked.Expires.Sub(a.Asked.NotBefore), quorum.DefaultLifetime)
	if a.Leaf == 0 {
		t.Error("the request names entry 0, want an entry of its own")
	}

	if err := r.approve(0, a.ID, a.Proposal); err != nil {
		t.Fatal(err)
	}
	if s := r.wait(a.ID, admin.Pending); len(s.Votes) != 1 || r.ran.Load() != 0 {
		t.Fatalf("after one vote: %d votes and %d executions, want 1 and 0", len(s.Votes), r.ran.Load())
	}
	if err := r.approve(2, a.ID, a.Proposal); err != nil {
		t.Fatal(err)
	}

	s := r.wait(a.ID, admin.Done)
	expect.Equal(t, "the result", string(s.Result), `{"key":"made"}`)
	expect.Equal(t, "how often the grant was spent", r.spends.Load(), 1)
	if s.Grant == ([32]byte{}) {
		t.Error("the request that is done names no grant")
	}
	if s.EndLeaf <= s.GrantLeaf {
		t.Errorf("the result is entry %d, want it after the grant in entry %d", s.EndLeaf, s.GrantLeaf)
	}
	if g, e := r.leaves(audit.OpGrant), r.leaves(audit.OpGrantResult); g != 1 || e != 1 {
		t.Errorf("the ledger has %d grants and %d results, want one of each", g, e)
	}

	// A spent proposal has no further effect, even after a late vote.
	if err := r.approve(1, a.ID, a.Proposal); !refused(err, refusal.Closed, "done") {
		t.Errorf("a late vote: got %v, want the refusal that the request is done", err)
	}
	if l := must(r.approvals.List(t.Context(), admin.Done)); len(l) != 1 || l[0].ID != a.ID || len(l[0].Votes) != 2 {
		t.Errorf("List(Done) = %v, want only request %s, with 2 votes", l, a.ID)
	}
	r.verify()
}

type otherNode struct{ admin.Ledger }

func (otherNode) Node() string { return "other" }

func TestANodeAwaitsWhatAnotherHasCarriedOut(t *testing.T) {
	r := newRoom(t, 2, "ada", "bob")
	r.run()
	waits := 0
	other := must(admin.NewApprovals(admin.Config{
		Ledger: otherNode{r.ledger}, Storage: r.db.Users(), UserLists: admin.History{Base: r.userList},
		Now:             func() time.Time { return time.Unix(r.now.Load(), 0) },
		Actions:         map[string]admin.Action{testAction: {Acts: checkTestAction, Execute: r.execute}},
		AwaitOtherNodes: func(context.Context) { waits++ },
	}))

	expect := func(when string, want int) {
		t.Helper()
		if waits != want {
			t.Errorf("%s: %d waits, want %d", when, waits, want)
		}
	}

	a := r.propose("k1")
	must(other.Show(t.Context(), a.ID))
	expect("while it is pending", 0)
	if err := errors.Join(r.approve(0, a.ID, a.Proposal), r.approve(1, a.ID, a.Proposal)); err != nil {
		t.Fatal(err)
	}

	r.wait(a.ID, admin.Done)
	must(other.Show(t.Context(), a.ID))
	must(other.Show(t.Context(), a.ID))
	expect("once it is done", 1)

	must(other.Propose(t.Context(), admin.Ask{Action: testAction, Parameters: []byte(`{"name": "k2"}`)}))
	expect("before a new request", 2)
}

// WEB-07: someone who may submit requests cannot request a signature in the name of a build, with claims that no CI system
// made.
func TestAttack_WEB_07_ForgedRequester(t *testing.T) {
	r := newRoom(t, 2, "ada", "bob", "cyd")
	ask := admin.Ask{
		Action: admin.SignFile, Parameters: []byte(
			`{"name": "release", "requester": "workload:ci.example/release", "claims": {"ref": "refs/tags/v1"}}`),
		Requester: "machine:robot",
	}
	if a, err := r.approvals.Propose(t.Context(), ask); !refused(err, refusal.BadProposal, "who the requester is") {
		t.Errorf("ATTACK WORKED: %+v %v", a, err)
	}

	ask.Vouched = true
	if _, err := r.approvals.Propose(t.Context(), ask); err != nil {
		t.Error(err)
	}
}

func refused(err error, code refusal.Code, says string) bool {
	var r *refusal.Error
	return errors.As(err, &r) && r.Code == code && strings.Contains(r.Detail, says)
}

func (r *room) verify() {
	r.t.Helper()
	if _, err := integrity.Ledger(r.t.Context(), r.db.VerifySource(), nil); err != nil {
		r.t.Errorf("audit verify: %v", err)
	}
}

// otherS is the other valid form of an ECDSA signature, which anyone can make.
func otherS(t *testing.T, sig []byte) []byte {
	t.Helper()
	var v struct{ R, S *big.Int }
	if _, err := asn1.Unmarshal(sig, &v); err != nil {
		t.Fatal(err)
	}
	n, _ := new(big.Int).SetString("ffffffff00000000ffffffffffffffffbce6faada7179e84f3b9cac2fc632551", 16)
	v.S.Sub(n, v.S)
	return must(asn1.Marshal(v))
}

// TestHSM11Quorum is HSM-11 of the attacks: each way to do without M people is refused, nothing is carried out, and the
// proposal can still be approved properly.
func TestHSM11Quorum(t *testing.T) {
	vote := func(r *room, id, officer string, key int, raw []byte) error {
		_, err := r.approvals.Vote(t.Context(), id,
			admin.Ballot{Officer: officer, Decision: quorum.Approve, Signature: must(r.keys[key].SignVote(quorum.Approve, raw))})
		return err
	}

	for name, c := range map[string]struct {
		attack func(r *room, a *admin.Approval) error
		code   refusal.Code
		says   string
		dead   bool // cannot be approved afterwards either
	}{
		"same person twice": {
			attack: func(r *room, a *admin.Approval) error { return r.approve(0, a.ID, a.Proposal) }, code: refusal.VoteRefused,
			says: "has already voted",
		},
		"same signature in its other form": {attack: func(r *room, a *admin.Approval) error {
			s := must(r.keys[0].SignVote(quorum.Approve, a.Proposal))
			_, err := r.approvals.Vote(t.Context(), a.ID, admin.Ballot{Officer: "ada", Decision: quorum.Approve, Signature: otherS(t, s)})
			return err
		}, code: refusal.VoteRefused, says: "has already voted"},
		"same person under a second name": {
			attack: func(r *room, a *admin.Approval) error {
				return vote(r, a.ID, "bob", 0, a.Proposal)
			}, code: refusal.VoteRefused, says: "not by officer bob",
		},
		"same person under a second key": {
			attack: func(r *room, a *admin.Approval) error {
				return vote(r, a.ID, "ada", 1, a.Proposal)
			}, code: refusal.VoteRefused, says: "not by officer ada",
		},
		"somebody else": {attack: func(r *room, a *admin.Approval) error {
			k := must(admin.NewOfficerKey("eve"))
			_, err := r.approvals.Vote(t.Context(), a.ID,
				admin.Ballot{Officer: "eve", Decision: quorum.Approve, Signature: must(k.SignVote(quorum.Approve, a.Proposal))})
			return err
		}, code: refusal.VoteRefused, says: "not a voting officer"},
		"nobody": {
			attack: func(r *room, a *admin.Approval) error { return vote(r, a.ID, "", 1, a.Proposal) }, code: refusal.VoteRefused,
			says: "not a voting officer",
		},
		"approval of another": {
			attack: func(r *room, a *admin.Approval) error {
				return vote(r, a.ID, "bob", 1, r.propose("k2").Proposal)
			}, code: refusal.VoteRefused, says: "not by officer bob",
		},
		"approval of the like": {
			attack: func(r *room, a *admin.Approval) error {
				return vote(r, a.ID, "bob", 1, r.propose("k1").Proposal)
			}, code: refusal.VoteRefused, says: "not by officer bob",
		},
		"altered payload": {attack: func(r *room, a *admin.Approval) error {
			p := a.Asked
			p.Acts = []string{quorum.SignRootAct("evil")}
			return vote(r, a.ID, "bob", 1, must(p.Encode()))
		}, code: refusal.VoteRefused, says: "not by officer bob"},
		"rejection passed off as approval": {attack: func(r *room, a *admin.Approval) error {
			_, err := r.approvals.Vote(t.Context(), a.ID,
				admin.Ballot{Officer: "bob", Decision: quorum.Approve, Signature: must(r.keys[1].SignVote(quorum.Reject, a.Proposal))})
			return err
		}, code: refusal.VoteRefused, says: "not by officer bob"},
		"request as a vote": {attack: func(r *room, a *admin.Approval) error {
			_, err := r.approvals.Vote(t.Context(), a.ID,
				admin.Ballot{Officer: "bob", Decision: quorum.Request, Signature: must(r.keys[1].SignVote(quorum.Request, a.Proposal))})
			return err
		}, code: refusal.BadProposal, says: "approve or reject"},
		"expired": {attack: func(r *room, a *admin.Approval) error {
			r.now.Add(86400)
			return r.approve(1, a.ID, a.Proposal)
		}, code: refusal.Closed, says: "expired", dead: true},
		"before its time": {attack: func(r *room, a *admin.Approval) error {
			r.now.Add(-60)
			defer r.now.Add(60)
			return r.approve(1, a.ID, a.Proposal)
		}, code: refusal.VoteRefused, says: "is valid from"},
		"M lowered by one person": {attack: func(r *room, a *admin.Approval) error {
			exec(r, "UPDATE roster SET quorum = 1")
			lowered := must(r.db.Users().UserLists(t.Context()))
			if err := lowered.Check(t.Context(), r.ledger.Leaf); !errors.Is(err, audit.ErrTampered) {
				t.Errorf("start with a lowered quorum: %v", err)
			}

			_, err := admin.NewApprovals(admin.Config{
				Ledger: r.ledger, Storage: r.db.Users(), UserLists: lowered, Actions: map[string]admin.Action{"x": {}},
			})
			expect.Error(t, "NewApprovals with a quorum of one", err, "a quorum of 1 of")
			if err := vote(r, a.ID, "ada", 0, a.Proposal); !errors.Is(err, audit.ErrTampered) {
				t.Errorf("a vote with a lowered quorum: %v", err)
			}

			exec(r, "UPDATE roster SET quorum = 2")
			return vote(r, a.ID, "ada", 0, a.Proposal)
		}, code: refusal.VoteRefused, says: "has already voted"},
		"cancelled": {attack: func(r *room, a *admin.Approval) error {
			must(r.approvals.Cancel(t.Context(), a.ID, ""))
			return r.approve(1, a.ID, a.Proposal)
		}, code: refusal.Closed, says: "cancelled", dead: true},
		"rejected by too many": {attack: func(r *room, a *admin.Approval) error {
			must(r.approvals.Vote(t.Context(), a.ID,
				admin.Ballot{Officer: "bob", Decision: quorum.Reject, Signature: must(r.keys[1].SignVote(quorum.Reject, a.Proposal))}))
			must(r.approvals.Vote(t.Context(), a.ID,
				admin.Ballot{Officer: "cyd", Decision: quorum.Reject, Signature: must(r.keys[2].SignVote(quorum.Reject, a.Proposal))}))
			return r.approve(1, a.ID, a.Proposal)
		}, code: refusal.Closed, says: "rejected", dead: true},
		"reject after approval": {attack: func(r *room, a *admin.Approval) error {
			_, err := r.approvals.Vote(t.Context(), a.ID,
				admin.Ballot{Officer: "ada", Decision: quorum.Reject, Signature: must(r.keys[0].SignVote(quorum.Reject, a.Proposal))})
			return err
		}, code: refusal.VoteRefused, says: "has already voted"},
		"no such proposal": {
			attack: func(r *room, a *admin.Approval) error {
				return r.approve(1, "0123456789abcdef", a.Proposal)
			}, code: refusal.NoSuchItem,
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRoom(t, 2, "ada", "bob", "cyd")
			r.run()
			a := r.propose("k1")
			if err := r.approve(0, a.ID, a.Proposal); err != nil { // M-1
				t.Fatalf("the first vote: %v", err)
			}

			if err := c.attack(r, a); !refused(err, c.code, c.says) {
				t.Errorf("%v; want %s: …%s…", err, c.code, c.says)
			}
			if r.ran.Load() != 0 || r.leaves(audit.OpGrant) != 0 {
				t.Fatal("it was carried out")
			}
			if c.dead {
				return
			}

			if err := r.approve(1, a.ID, a.Proposal); err != nil {
				t.Fatal(err)
			}
			r.wait(a.ID, admin.Done)
		})
	}
}

// exec writes directly to the database.
func exec(r *room, query string) {
	r.t.Helper()
	driver, source := "pgx", r.url
	if path, ok := strings.CutPrefix(r.url, "sqlite:"); ok {
		driver, source = "sqlite3", path
	}
	db := must(sql.Open(driver, source))
	defer db.Close()
	if _, err := db.Exec(query); err != nil {
		r.t.Fatal(err)
	}
}

// Votes that were put into the database directly make no grant.
func TestHSM11ForgedRows(t *testing.T) {
	r := newRoom(t, 2, "ada", "bob", "cyd")
	if !strings.HasPrefix(r.url, "sqlite:") {
		t.Skip("writes past the server into a SQLite file")
	}

	r.run()
	a := r.propose("k1")
	exec(r,
		fmt.Sprintf("INSERT INTO vote SELECT 90, hash, 'cyd', x'%x', 1, x'3006020101020101' FROM proposal", r.userList.Officers[2].SPKI))
	if err := r.approve(0, a.ID, a.Proposal); !errors.Is(err, audit.ErrTampered) {
		t.Errorf("with a forged vote: %v", err)
	}

	exec(r, "DELETE FROM vote WHERE leaf = 90; UPDATE proposal SET parameters = '{\"name\":\"evil\"}'")
	if err := r.approve(1, a.ID, a.Proposal); !errors.Is(err, audit.ErrTampered) {
		t.Errorf("with other parameters: %v", err)
	}
	if r.ran.Load() != 0 {
		t.Error("it was carried out")
	}
}

// A requesting officer is identified by signature and cannot approve.
func TestHSM11RequesterApprovesOwn(t *testing.T) {
	r := newRoom(t, 2, "ada", "bob", "cyd")
	r.run()

	ask := func(i int, edit func(*quorum.Proposal)) admin.Ask {
		params := must(quorum.CanonicalParameters([]byte(`{"name":"k1"}`)))
		p := must(r.approvals.Terms(t.Context())).Draft(testAction, must(testActs(params)), params, quorum.OfficerRequester(r.keys[i].Name),
			time.Unix(r.now.Load(), 0), 0)
		edit(&p)
		raw := must(p.Encode())
		return admin.Ask{
			Action: testAction, Parameters: params, Officer: r.keys[i].Name, Proposal: raw,
			Signature: must(r.keys[i].SignVote(quorum.Request, raw)),
		}
	}

	same := func(*quorum.Proposal) {}
	good := ask(0, same)
	a, err := r.approvals.Propose(t.Context(), good)
	if err != nil {
		t.Fatal(err)
	}
	if err := r.approve(0, a.ID, a.Proposal); !refused(err, refusal.VoteRefused, "is the requester") {
		t.Errorf("the requester approves: got %v, want the refusal that ada is the requester", err)
	}

	_, err = r.approvals.Vote(t.Context(), a.ID, admin.Ballot{Officer: "ada", Decision: quorum.Approve, Signature: good.Signature})
	if !refused(err, refusal.VoteRefused, "is the requester") {
		t.Errorf("the request's signature as a vote: got %v, want the refusal that ada is the requester", err)
	}
	if _, err := r.approvals.Propose(t.Context(), good); !refused(err, refusal.Closed, "already submitted") {
		t.Errorf("the same request again: %v", err)
	}

	for name, c := range map[string]struct {
		ask  admin.Ask
		says string
	}{
		"in another's name": {func() admin.Ask { x := ask(0, same); x.Officer = "bob"; return x }(), "not for this audit log"},
		"without signature": {func() admin.Ask { x := ask(0, same); x.Signature = nil; return x }(), "not by officer ada"},
		"other parameters": {func() admin.Ask { x := ask(0, same); x.Parameters = []byte(`{"name":"k2"}`); return x }(),
			"not for this audit log"},
		"other acts":         {ask(0, func(p *quorum.Proposal) { p.Acts = []string{"sign-root root"} }), "not for this audit log"},
		"other ledger":       {ask(0, func(p *quorum.Proposal) { p.Ledger[0]++ }), "not for this audit log"},
		"other roster":       {ask(0, func(p *quorum.Proposal) { p.UserList[0]++ }), "not for this audit log"},
		"other policy":       {ask(0, func(p *quorum.Proposal) { p.Policy[0]++ }), "not for this audit log"},
		"as the admin token": {ask(0, func(p *quorum.Proposal) { p.Requester = quorum.AdminToken }), "not for this audit log"},
		"long over": {ask(0, func(p *quorum.Proposal) {
			p.NotBefore, p.Expires = time.Unix(1700000000, 0), time.Unix(1700000060, 0)
		}), "set the clock"},
		"not yet": {ask(0, func(p *quorum.Proposal) {
			p.NotBefore, p.Expires = p.NotBefore.Add(time.Hour), p.Expires.Add(time.Hour)
		}), "set the clock"},
		"no officer":         {func() admin.Ask { x := ask(0, same); x.Officer = "eve"; return x }(), "not an officer"},
		"nameless":           {func() admin.Ask { x := ask(0, same); x.Officer = ""; return x }(), "must name its officer"},
		"unknown action":     {admin.Ask{Action: "fly", Parameters: []byte("{}")}, "no action"},
		"bad parameters":     {admin.Ask{Action: testAction, Parameters: []byte(`{"a":1,"a":2}`)}, "not valid JSON"},
		"refused parameters": {admin.Ask{Action: testAction, Parameters: []byte("{}")}, "name is missing"},
		"for a month":        {admin.Ask{Action: testAction, Parameters: []byte(`{"name":"k"}`), Lifetime: 31 * 24 * time.Hour}, "at most"},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := r.approvals.Propose(t.Context(), c.ask)
			expect.Error(t, "Propose", err, c.says)
		})
	}

	for i := 1; i < 3; i++ {
		if err := r.approve(i, a.ID, a.Proposal); err != nil {
			t.Fatal(err)
		}
	}

	r.wait(a.ID, admin.Done)
	r.verify()

	// Of two officers with a quorum of two, none can ask.
	two := newRoom(t, 2, "ada", "bob")
	r = two
	if _, err := r.approvals.Propose(t.Context(), ask(0, same)); !refused(err, refusal.VoteRefused, "not possible") {
		t.Errorf("one of two officers asks: got %v, want the refusal that a quorum is not possible", err)
	}
}

// TestHSM12ParallelApprovals is HSM-12: however many votes reach M at once, the acts
// are carried out exactly once.
func TestHSM12ParallelApprovals(t *testing.T) {
	var names []string
	for i := range 20 {
		names = append(names, fmt.Sprintf("officer-%02d", i))
	}

	r := newRoom(t, 10, names...)
	r.run()
	boards := []*admin.Approvals{r.approvals}
	r.build(r.userList) // two boards on one database, as two servers have
	r.run()
	boards = append(boards, r.approvals)
	a := r.propose("k1")
	start := make(chan struct{})

	var wg sync.WaitGroup
	var counted atomic.Int32
	for i := range 100 { // each officer five times
		sig := must(r.keys[i%20].SignVote(quorum.Approve, a.Proposal))
		wg.Go(func() {
			<-start
			_, err := boards[i/20%2].Vote(t.Context(), a.ID, admin.Ballot{Officer: names[i%20], Decision: quorum.Approve, Signature: sig})
			var denial *refusal.Error
			switch {
			case err == nil:
				counted.Add(1)
			case !errors.As(err, &denial):
				t.Errorf("vote %d: %v", i, err)
			}
		})
	}

	close(start)
	wg.Wait()
	s := r.wait(a.ID, admin.Done)
	if r.ran.Load() != 1 || r.spends.Load() != 1 || r.leaves(audit.OpGrant) != 1 || r.leaves(audit.OpGrantResult) != 1 {
		t.Errorf("executed %d times, %d grants, %d results", r.ran.Load(), r.leaves(audit.OpGrant), r.leaves(audit.OpGrantResult))
	}
	if n := int(counted.Load()); n < 10 || n > 20 || n != len(s.Votes) || n != r.leaves(audit.OpVote) {
		t.Errorf("%d votes counted, %d stored, %d leaves", n, len(s.Votes), r.leaves(audit.OpVote))
	}
	r.verify()
}

// A crash between grant and result: nothing is carried out twice.
//
// Threat HSM-12 (HSMs and officers): Approvals race. Defence: an approved request runs only once. See also TestHSM12*.
func TestHSM12Crash(t *testing.T) {
	r := newRoom(t, 2, "ada", "bob")
	a, b, c := r.propose("k1"), r.propose("k2"), r.propose("k3")
	for i := range 2 {
		if err := r.approve(i, a.ID, a.Proposal); err != nil { // granted, but Run never ran
			t.Fatalf("vote %d: %v", i, err)
		}
	}

	r.wait(a.ID, admin.Approved)

	// The server restarts.
	r.close()
	r.open()
	r.build(must(r.db.Users().UserLists(t.Context())).Base)
	if err := r.approve(0, b.ID, b.Proposal); err != nil {
		t.Fatal(err)
	}
	if err := r.approve(1, b.ID, b.Proposal); err != nil { // before Run, in this process
		t.Fatalf("the second vote after the restart: %v", err)
	}

	stop := r.run()
	if s := r.wait(a.ID, admin.Failed); !strings.Contains(s.Reason, "interrupted") {
		t.Errorf("the request from before the restart failed with %q, want that it was interrupted", s.Reason)
	}

	r.wait(b.ID, admin.Done)
	if r.ran.Load() != 1 {
		t.Errorf("executed %d times, want once", r.ran.Load())
	}

	// An executor that fails.
	r.fail = errors.New("HSM member beta: unplugged")
	for i := range 2 {
		if err := r.approve(i, c.ID, c.Proposal); err != nil {
			t.Fatal(err)
		}
	}

	if s := r.wait(c.ID, admin.Failed); !strings.Contains(s.Reason, "unplugged") || s.Result != nil {
		t.Errorf("the request failed with %q and the result %q, want the executor's error and no result", s.Reason, s.Result)
	}
	stop()

	// An undecided proposal expires.
	d := r.propose("k4")
	r.now.Add(86400)
	r.run()
	r.wait(d.ID, admin.Expired)
	r.verify()
}

// TestTamperApprovals changes what officers decided as someone with full access to the database would: audit verify notices
// each change.
func TestTamperApprovals(t *testing.T) {
	if !strings.HasPrefix(database(t), "sqlite:") {
		t.Skip("one database suffices: the verifier reads rows, not SQL")
	}

	for name, change := range map[string]string{
		"vote removed":       "DELETE FROM vote WHERE officer = 'ada' AND decision = 1",
		"vote of another":    "UPDATE vote SET officer = 'cyd' WHERE officer = 'bob'",
		"vote turned":        "UPDATE vote SET decision = 2 WHERE officer = 'bob'",
		"vote moved":         "UPDATE vote SET proposal = (SELECT hash FROM proposal WHERE state = 'pending') WHERE officer = 'bob'",
		"signature replaced": "UPDATE vote SET signature = x'3000' WHERE officer = 'bob'",
		"vote added":         "INSERT INTO vote SELECT 1, hash, 'cyd', x'00', 1, x'3000' FROM proposal WHERE state = 'pending'",
		"proposal removed":   "DELETE FROM vote; DELETE FROM proposal",
		"spent again": "UPDATE proposal SET state = 'pending', grant_hash = NULL, grant_leaf = NULL, " +
			"end_leaf = NULL WHERE state = 'done'",
		"approved without votes": "UPDATE proposal SET state = 'approved' WHERE state = 'pending'",
		"failure hidden":         "UPDATE proposal SET state = 'failed' WHERE state = 'done'",
		"parameters replaced":    "UPDATE proposal SET parameters = '{\"name\":\"evil\"}' WHERE state = 'pending'",
		"result replaced":        "UPDATE proposal SET result = '{}' WHERE state = 'done'",
		"officer replaced":       "UPDATE officer SET spki = x'3000' WHERE name = 'cyd'",
		"officer renamed":        "UPDATE officer SET name = 'eve' WHERE name = 'cyd'",
		"officer removed":        "DELETE FROM officer WHERE name = 'cyd'",
		"quorum lowered":         "UPDATE roster SET quorum = 1",
		"signature in the entry": "DROP TRIGGER ledger_leaf_keep_u; UPDATE ledger_leaf SET leaf = substr(leaf, 1, length(leaf) - 1) || " +
			"CASE WHEN substr(leaf, length(leaf)) = x'00' THEN x'01' ELSE x'00' END WHERE idx = (SELECT max(leaf) FROM vote)",
	} {
		t.Run(name, func(t *testing.T) {
			r := newRoom(t, 2, "ada", "bob", "cyd")
			r.run()
			a := r.propose("k1")
			for i := range 2 {
				if err := r.approve(i, a.ID, a.Proposal); err != nil {
					t.Fatal(err)
				}
			}

			r.wait(a.ID, admin.Done)
			r.propose("k2")
			if rep, err := integrity.Ledger(t.Context(), r.db.VerifySource(), nil); err != nil || rep.Grants != 1 {
				t.Fatalf("verifying the unchanged ledger = %+v, %v; want one grant", rep, err)
			}

			exec(r, change)
			_, err := integrity.Ledger(t.Context(), r.db.VerifySource(), nil)
			if _, ok := errors.AsType[*audit.Violation](err); !ok {
				t.Errorf("verify: %v; want a violation", err)
			}
			t.Log(err)
		})
	}
}

// Leaves that the approval service would never write are noticed, although rows and tree agree.
func TestForgedDecisions(t *testing.T) {
	for name, forge := range map[string]func(r *room, f *audit.Fields, a *admin.Approval) audit.Op{
		"key without a grant": func(*room, *audit.Fields, *admin.Approval) audit.Op { return audit.OpKeyGenerate },
		"key with a grant that was never made": func(_ *room, f *audit.Fields, _ *admin.Approval) audit.Op {
			f.Hash(audit.TagGrant, [32]byte{9})
			return audit.OpKeyGenerate
		},
		"grant without votes": func(_ *room, f *audit.Fields, a *admin.Approval) audit.Op {
			f.Hash(audit.TagProposalHash, a.Hash)
			f.Hash(audit.TagGrant, quorum.GrantHash(a.Hash, nil))
			return audit.OpGrant
		},
		"vote that nobody signed": func(r *room, f *audit.Fields, a *admin.Approval) audit.Op {
			f.Hash(audit.TagProposalHash, a.Hash)
			f.Hash(audit.TagOfficer, sha256.Sum256(r.userList.Officers[0].SPKI))
			f.Uint8(audit.TagDecision, 1)
			f.Bytes(audit.TagVote, []byte{0x30, 0})
			return audit.OpVote
		},
		"vote on nothing": func(_ *room, f *audit.Fields, _ *admin.Approval) audit.Op {
			f.Hash(audit.TagProposalHash, [32]byte{9})
			return audit.OpVote
		},
		"result without a grant": func(_ *room, f *audit.Fields, a *admin.Approval) audit.Op {
			f.Hash(audit.TagProposalHash, a.Hash)
			f.Text(audit.TagOutcome, "done")
			return audit.OpGrantResult
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRoom(t, 2, "ada", "bob", "cyd")
			a := r.propose("k1")
			r.verify()
			var f audit.Fields
			op := forge(r, &f, a)
			must(r.ledger.Append(t.Context(), audit.Event(op, f)))

			_, err := integrity.Ledger(t.Context(), r.db.VerifySource(), nil)
			if _, ok := errors.AsType[*audit.Violation](err); !ok {
				t.Errorf("verify: %v; want a violation", err)
			}
			t.Log(err)
		})
	}
}

// One machine that asks for certificates cannot fill the officers' approval service.
func TestOneRequesterCannotFillTheBoard(t *testing.T) {
	r := newRoom(t, 2, "anna", "bert", "cora")
	ask := func(requester string, i int) error {
		_, err := r.approvals.Propose(t.Context(),
			admin.Ask{Action: testAction, Parameters: fmt.Appendf(nil, `{"name": "k%d"}`, i), Requester: requester})
		return err
	}

	made := 0
	for i := range 100 {
		if ask("machine:build", i) == nil {
			made++
		}
	}

	if err := ask("machine:build", 100); made == 0 || made > 20 || !refused(err, refusal.Closed, "machine:build") {
		t.Errorf("%d proposals, then %v; want 1 to 20, then a refusal that names the requester", made, err)
	}
	if err := ask("", 101); err != nil {
		t.Errorf("others: %v", err)
	}
}

// An approved act, such as a revocation, does not wait for the token that another request needs.
func TestApprovedActsPrecedeTheSweep(t *testing.T) {
	r := newRoom(t, 2, "ada", "bob", "cyd")
	var hangs atomic.Bool
	obstacle := func(ctx context.Context, effort admin.Effort, parameters []byte) error {
		if !strings.Contains(string(parameters), "waiting") {
			return nil
		}
		if effort == admin.Probe && hangs.Load() {
			<-ctx.Done()
		}
		return errors.New("its token is away")
	}

	r.approvals = must(admin.NewApprovals(admin.Config{
		Ledger: r.ledger, Storage: r.db.Users(), UserLists: admin.History{Base: r.userList}, Log: slog.New(slog.DiscardHandler),
		Now:     func() time.Time { return time.Unix(r.now.Load(), 0) },
		Actions: map[string]admin.Action{testAction: {Acts: checkTestAction, Execute: r.execute, Obstacle: obstacle}},
	}))

	waiting, urgent := r.propose("waiting"), r.propose("urgent")
	for _, a := range []*admin.Approval{waiting, urgent} {
		if err := errors.Join(r.approve(0, a.ID, a.Proposal), r.approve(1, a.ID, a.Proposal)); err != nil {
			t.Fatal(err)
		}
	}

	hangs.Store(true)
	r.run()
	r.wait(urgent.ID, admin.Done)
	r.wait(waiting.ID, admin.Pending)
}

func TestOnlyARequestThatStaysPendingIsObsolete(t *testing.T) {
	r := newRoom(t, 2, "ada", "bob", "cyd")
	meanwhile := func() {}
	recheck := func(context.Context, []byte) error {
		meanwhile()
		return errors.New("its key exists")
	}
	r.approvals = must(admin.NewApprovals(admin.Config{
		Ledger: r.ledger, Storage: r.db.Users(), UserLists: admin.History{Base: r.userList}, Log: slog.New(slog.DiscardHandler),
		Now:     func() time.Time { return time.Unix(r.now.Load(), 0) },
		Actions: map[string]admin.Action{testAction: {Acts: checkTestAction, Execute: r.execute, Recheck: recheck}},
	}))

	id := r.propose("k").ID
	if got := must(r.approvals.Show(t.Context(), id)).Obsolete.String(); got != "its key exists" {
		t.Errorf("while it is pending: %q", got)
	}

	meanwhile = func() { must(r.approvals.Cancel(t.Context(), id, "")) }
	if got := must(r.approvals.Show(t.Context(), id)).Obsolete.String(); got != "" {
		t.Errorf("decided during the recheck: %q", got)
	}
}
