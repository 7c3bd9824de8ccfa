package recovery

import (
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"

	"encoding/hex"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/mod/sumdb/note"
	"golang.org/x/mod/sumdb/tlog"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/cmd/internal/config"
	"chancery/cmd/internal/server"
	"chancery/dbstore"
	"chancery/dbstore/tables"
	"chancery/internal/exit"
	"chancery/ops/requests"
	"chancery/test/kit/expect"
	_ "chancery/test/kit/nocloud"
	"chancery/test/kit/readydb"
)

var (
	testEnv     = Env{Build: "test", Log: slog.New(slog.DiscardHandler), Progress: noProgress{}}
	testOptions = PlanOptions{Reason: "a test", Lifetime: time.Hour}
)

type noProgress struct{}

func (noProgress) Show(string, ...any) {}
func (noProgress) End()                {}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func expectExit(t *testing.T, what string, err error, code int, reason string) {
	t.Helper()
	expect.Error(t, what, err, reason)
	expect.Equal(t, "the exit code of "+what, exit.Code(err), code)
}

// officers are two officers who must both sign.
type officers struct {
	keys     []*admin.OfficerKey
	userList quorum.UserList
}

func newOfficers() officers {
	o := officers{userList: quorum.UserList{Quorum: 2}}
	for _, name := range []string{"ada", "bob"} {
		key := must(admin.NewOfficerKey(name))
		o.keys = append(o.keys, key)
		o.userList.Officers = append(o.userList.Officers, must(key.Officer()))
	}
	return o
}

// approve returns a copy of a request with the votes of all officers.
func (o officers) approve(request *requests.SignedApprovalFile) Approval {
	signed, _ := requests.ParseSignedApprovalFile(must(request.Text()))
	for i, key := range o.keys {
		officer := o.userList.Officers[i]
		signed.SignedApproval.Votes = append(signed.SignedApproval.Votes, quorum.VoteRecord{
			Officer:   officer.Name,
			SPKI:      officer.SPKI,
			Decision:  quorum.Approve,
			Signature: must(key.SignVote(quorum.Approve, signed.SignedApproval.Proposal)),
			Leaf:      uint64(i),
		})
	}
	return Approval{SignedApprovalFile: signed, Path: "request.json"}
}

// node is a stopped node with a SQLite database and journals. It has no HSMs.
type node struct {
	officers
	t        *testing.T
	cfg      *config.Config
	database string
	ledger   string

	checkpointKey crypto.Signer
}

func newNode(t *testing.T) *node {
	dir := t.TempDir()
	n := &node{officers: newOfficers(), t: t, database: filepath.Join(dir, "chancery.db")}
	n.cfg = &config.Config{NodeID: "node", Database: readydb.SQLite(t, n.database)}
	n.cfg.Ledger.Journal = filepath.Join(dir, "intents")

	n.checkpointKey = must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))

	check(t, n.serve(func(ledger *audit.Ledger) {
		genesis := audit.Genesis{Random: [32]byte{1}, Dev: true, Domain: "ca.example", UserList: n.userList.Digest(), Acts: []string{"x"}}
		genesis.CheckpointKeys = [][]byte{must(x509.MarshalPKIXPublicKey(n.checkpointKey.Public()))}
		check(t, ledger.Genesis(t.Context(), genesis))
		check(t, ledger.Write(t.Context(), admin.PutUserList{Base: n.userList}))

		id := ledger.ID()
		n.ledger = hex.EncodeToString(id[:])
	}))
	return n
}

// serve calls work with the running audit log. It returns the error with which a server would refuse to start.
func (n *node) serve(work func(*audit.Ledger)) error {
	db := must(tables.Open(n.t.Context(), n.cfg.Database))
	defer db.Close()
	journal := must(audit.OpenJournal(n.cfg.Ledger.Journal))
	defer journal.Close()

	ledger, err := audit.Open(n.t.Context(), db, audit.Options{Node: n.cfg.NodeID, Journal: journal, Log: testEnv.Log})
	if err != nil {
		return err
	}

	ctx, stop := context.WithCancel(n.t.Context())
	done := make(chan error, 1)
	go func() { done <- ledger.Run(ctx) }()

	work(ledger)
	stop()
	return <-done
}

func (n *node) start() error { return n.serve(func(*audit.Ledger) {}) }

func (n *node) appendEntries(count int) {
	check(n.t, n.serve(func(ledger *audit.Ledger) {
		for range count {
			must(ledger.Append(n.t.Context(), audit.RepairRows{Tables: []string{"machine"}}.Entry(n.cfg.NodeID)))
		}
	}))
}

// copyDatabase returns the path of a copy.
func (n *node) copyDatabase() string {
	path := filepath.Join(n.t.TempDir(), "copy.db")
	check(n.t, dbstore.Copy(n.t.Context(), n.cfg.Database, path))
	return path
}

// loseEntries appends entries, and then rolls the database back.
func (n *node) loseEntries(count int) {
	older := n.copyDatabase()
	n.appendEntries(count)
	must(setAsideSQLite(n.database))
	check(n.t, os.Rename(older, n.database))
}

func (n *node) planLedger(loss LossEvidence) (*Plan, error) {
	return PlanLedger(n.t.Context(), testEnv, n.cfg, LedgerOptions{PlanOptions: testOptions, Loss: loss})
}

func (n *node) applyLedger(approval Approval) (*LedgerResult, error) {
	return ApplyLedger(n.t.Context(), testEnv, n.cfg, approval)
}

// noteSigner signs any text with the checkpoint key.
type noteSigner struct {
	note.Verifier
	key crypto.Signer
}

func (s noteSigner) Sign(body []byte) ([]byte, error) {
	return crypto.SignMessage(s.key, rand.Reader, body, crypto.SHA256)
}

// proveRollback leaves the file of a server that has found a checkpoint of another history. size must be a power of two.
func (n *node) proveRollback(size uint64) {
	check(n.t, n.serve(func(ledger *audit.Ledger) {
		verifier := must(audit.NoteVerifier(ledger.Origin(), must(x509.MarshalPKIXPublicKey(n.checkpointKey.Public()))))
		other := audit.Head{Size: size, Range: []tlog.Hash{{1}}}
		signed := must(note.Sign(&note.Note{Text: string(other.Body(ledger.Origin()))}, noteSigner{verifier, n.checkpointKey}))
		check(n.t, os.WriteFile(server.RollbackProof(n.cfg), append(signed, '\n'), 0o600))
	}))
}
