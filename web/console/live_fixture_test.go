package console_test

import (
	"context"
	"crypto/rand"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/api/rbac"
	"chancery/audit"
	"chancery/dbstore/tables"
	"chancery/test/kit/await"
	. "chancery/test/kit/consoletest"
	"chancery/test/kit/readydb"
	"chancery/web/console/services"
)

// liveConsole is a console on a real ledger, database and approval service, served as http://localhost.
type liveConsole struct {
	*Fixture
	t         *testing.T
	base      string
	file      string // of the database
	db        *tables.Store
	ledger    *audit.Ledger
	approvals *admin.Approvals
	links     *admin.Enrolments
	people    map[string]*admin.OfficerKey // with CLI keys
}

// newLiveConsole begins as dev does: two officers with CLI keys, who decide 2 of 2.
func newLiveConsole(t *testing.T) *liveConsole {
	t.Helper()

	h := &liveConsole{t: t, people: map[string]*admin.OfficerKey{}}
	userList := quorum.UserList{Quorum: 2}
	for _, name := range []string{"officer-1", "officer-2"} {
		h.people[name] = Must(admin.NewOfficerKey(name))
		userList.Officers = append(userList.Officers, Must(h.people[name].Officer()))
	}

	ctx := t.Context()
	h.file = filepath.Join(t.TempDir(), "console.db")
	h.db = Must(tables.Open(ctx, readydb.SQLite(t, h.file)))
	h.ledger = Must(audit.Open(ctx, h.db, audit.Options{Node: "n", Build: "test", Log: slog.New(slog.DiscardHandler)}))

	run := func(loop func(context.Context) error) {
		ctx, cancel := context.WithCancel(context.Background())
		var wg sync.WaitGroup
		wg.Go(func() { _ = loop(ctx) })
		t.Cleanup(func() { cancel(); wg.Wait() })
	}

	t.Cleanup(func() { h.db.Close() })

	run(h.ledger.Run)
	if err := h.ledger.Genesis(ctx, audit.Genesis{
		Random: [32]byte{1}, Dev: true, Domain: "d.example", CheckpointKeys: [][]byte{{1}}, UserList: userList.Digest(),
		Acts: []string{"x"},
	}, admin.PutUserList{Base: userList}); err != nil {
		t.Fatal(err)
	}

	h.approvals = Must(admin.NewApprovals(admin.Config{
		Ledger: h.ledger, Storage: h.db.Users(), UserLists: admin.History{Base: userList}, Log: slog.New(slog.DiscardHandler),
		Actions: map[string]admin.Action{admin.GenerateKey: {Acts: keyActs, Execute: makeKey}},
	}))
	run(h.approvals.Run)

	srv := httptest.NewUnstartedServer(nil)
	h.base = "http://" + strings.Replace(srv.Listener.Addr().String(), "127.0.0.1", "localhost", 1)
	h.links = &admin.Enrolments{
		Ledger: h.ledger, Storage: h.db.Users(), Approvals: h.approvals, RPID: "localhost", Origins: []string{h.base},
	}
	secret := make([]byte, 32)
	rand.Read(secret)

	h.Fixture = Filled(t, func(f *Fixture, c *Backend) {
		f.Now = time.Now().UTC()
		c.Now, c.Dev, c.Secret, c.PublicURL = time.Now, true, secret, h.base
		c.Approvals, c.Enrolments, c.Sessions = h.approvals, h.links, h.db.Sessions(h.ledger)
		c.ServiceAccounts = &admin.ServiceAccounts{Ledger: h.ledger, Storage: h.db.ServiceAccounts(), Approvals: h.approvals}
		c.Recorder, c.Entries, c.RequestIndex = h.ledger, h.db, h.db.Users()
		c.AuditLog = withoutCheckpoint{c.AuditLog}
	})

	srv.Config.Handler = withSessions(t, h.Fixture)
	srv.Start()
	t.Cleanup(srv.Close)

	return h
}

func keyActs(_ context.Context, parameters []byte) ([]string, error) {
	var p admin.KeyParameters
	if err := json.Unmarshal(parameters, &p); err != nil || p.Name == "" {
		return nil, errors.New("name is missing")
	}
	return []string{quorum.GenerateKeyAct(p.Name, p.Purpose, p.Algorithm, nil)}, nil
}

func makeKey(_ context.Context, g *admin.Grant, parameters []byte) (any, error) {
	acts, err := keyActs(context.Background(), parameters)
	if err != nil {
		return nil, err
	}
	return map[string]string{"key": "made"}, g.Spend(acts[0])
}

// invite makes a link as the admin token does.
func (h *liveConsole) invite(name string, roles ...rbac.Assignment) string {
	h.t.Helper()
	secret, _, err := h.links.Open(h.t.Context(), name, roles, quorum.AdminToken, 0)
	if err != nil {
		h.t.Fatal(err)
	}
	return h.base + "/console/enrol#" + secret
}

// approve has the CLI keys approve a proposal, and waits until it is carried out.
func (h *liveConsole) approve(id string) {
	h.t.Helper()
	a := Must(h.approvals.Show(h.t.Context(), id))
	for name, k := range h.people {
		a = Must(h.approvals.Vote(h.t.Context(), id,
			admin.Ballot{Officer: name, Decision: quorum.Approve, Signature: Must(k.SignVote(quorum.Approve, a.Proposal))}))
	}
	h.settled(id, admin.Done)
}

// exec changes the database directly.
func (h *liveConsole) exec(query string) {
	h.t.Helper()
	db := Must(sql.Open("sqlite3", fmt.Sprint(h.file, "?_busy_timeout=", await.Patience.Milliseconds())))
	defer db.Close()
	if _, err := db.Exec(query); err != nil {
		h.t.Fatal(err)
	}
}

// stayConfirmed keeps a slow machine from adding passkey prompts to the open sessions.
func (h *liveConsole) stayConfirmed() {
	h.exec(fmt.Sprint("UPDATE console_session SET stepped = ", time.Now().Add(time.Hour).UnixMicro()))
}

// settled waits until a proposal has a state.
func (h *liveConsole) settled(id string, want admin.State) (a *admin.Approval) {
	h.t.Helper()
	await.Until(h.t, "proposal "+id+" is "+string(want), func() bool {
		a = Must(h.approvals.Show(h.t.Context(), id))
		return a.State == want
	})
	return a
}

type withoutCheckpoint struct{ services.AuditLog }

func (withoutCheckpoint) Checkpoint(context.Context) (string, error) { return "", audit.ErrNotFound }
