package signer

import (
	"bytes"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/hsmstore/internal/officertest"
	"chancery/hsmstore/journal"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/statelog"
	"chancery/hsmstore/worker/internal/child"
	"chancery/test/kit/expect"
	"chancery/test/kit/tier"
)

func TestJournalChain(t *testing.T) {
	tier.Slow(t)
	path := filepath.Join(t.TempDir(), "journal")
	j, err := openJournal(path, "s1")
	if err != nil {
		t.Fatal(err)
	}
	for i := range uint64(3 * journalTail) {
		kind := journal.KindIntent
		if i == 10 {
			kind = journal.KindCheckpoint
		}
		if err := j.append(journal.Record{Kind: kind, Key: [32]byte{1}, Number: i}); err != nil {
			t.Fatal(err)
		}
	}
	if r, ok, err := j.lastCheckpoint([32]byte{1}); !ok || err != nil || r.Number != 10 {
		t.Errorf("last checkpoint: %+v %v %v", r, ok, err)
	}
	if _, ok, _ := j.lastCheckpoint([32]byte{2}); ok {
		t.Error("found a checkpoint of a key that signed none")
	}
	last := j.last
	j.f.Close()

	// A record cut short by a crash is cut off.
	whole, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, append(bytes.Clone(whole), 1, 2, 3), 0o600); err != nil {
		t.Fatal(err)
	}
	if j, err = openJournal(path, "s1"); err != nil || j.last != last {
		t.Fatalf("reopened at %+v: %v", j, err)
	}
	if err := j.append(journal.Record{Kind: journal.KindProbe}); err != nil {
		t.Fatal(err)
	}
	j.f.Close()
	recs, err := journal.Read(path)
	if err != nil || len(recs) != 3*journalTail+1 || recs[len(recs)-1].Seq != uint64(len(recs)) {
		t.Fatalf("%d records: %v", len(recs), err)
	}
	_, err = openJournal(path, "s2")
	expect.Error(t, "openJournal for another token", err, "belongs to a token other than s2")
	whole, err = os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for _, at := range []int{20, 200, len(whole) - 200, len(whole) - 1} {
		bad := bytes.Clone(whole)
		bad[at] ^= 1
		if err := os.WriteFile(path, bad, 0o600); err != nil {
			t.Fatal(err)
		}

		if _, err := journal.Read(path); err == nil {
			t.Errorf("a flipped bit at %d was not seen by ReadJournal", at)
		}
		if _, err := openJournal(path, "s1"); err == nil && at != 200 {
			t.Errorf("a flipped bit at %d was not seen by openJournal", at)
		}
	}
}

// A worker that runs is told at once, and from then on refuses the signed approval that the old
// officers gave before, though the database still says what it said.
func TestHSM11WorkerIsToldOfAUserList(t *testing.T) {
	a := officertest.New(t)
	first, act := a.UserList.Digest(), quorum.RotateSOPINAct("m1", 2)
	ab, b := a.Succeed(t, 1, officertest.Without("ada"))
	w := &worker{ledger: a.Ledger, account: userListAccount(t, first), out: make(chan []byte, 1), failed: make(chan *protocol.Fault, 1)}
	w.child = &child.Process{Setup: protocol.Setup{Journal: strings.TrimSuffix(w.account, protocol.StateLogSuffix)}}
	tell := func(c protocol.UserListChain) byte {
		t.Helper()
		payload, err := json.Marshal(c)
		check(t, err)
		w.learnUserLists(protocol.Frame{ID: 1, Payload: payload})
		return (<-w.out)[12]
	}

	old := protocol.Approval{
		Acts: []string{act}, Session: "one", SignedApproval: a.SignedApproval(t, 9, act),
		UserListChain: protocol.NewUserListChain(a.Ledger, first, nil),
	}
	if got := tell(protocol.NewUserListChain(audit.LedgerID{8}, first, nil)); got != protocol.StatusRefused {
		t.Errorf("rosters of another ledger: status %d", got)
	}

	forged := ab
	forged.SignedApproval.Votes = forged.SignedApproval.Votes[:1]
	if got := tell(protocol.NewUserListChain(a.Ledger, first, []quorum.UserListChange{forged})); got != protocol.StatusRefused {
		t.Errorf("a change without a quorum: status %d", got)
	}
	if got := tell(protocol.NewUserListChain(a.Ledger, first, []quorum.UserListChange{ab})); got != protocol.StatusOK {
		t.Errorf("a change with a quorum: status %d, want %d", got, protocol.StatusOK)
	}

	if _, err := statelog.Accept(w.child.Setup, old, a.Now); !errors.Is(err, quorum.ErrNotGranted) ||
		!strings.Contains(err.Error(), "older than those recorded for this token") {
		t.Errorf("ATTACK WORKED: the warrant of a revoked officer: %v", err)
	}
	if got := tell(protocol.NewUserListChain(a.Ledger, first, nil)); got != protocol.StatusRefused {
		t.Errorf("the previous roster: status %d", got)
	}

	now := old
	now.SignedApproval, now.Changes = b.SignedApproval(t, 10, act), []quorum.UserListChange{ab}
	_, err := statelog.Accept(w.child.Setup, now, a.Now)
	check(t, err)
	if lines, _ := os.ReadFile(w.account); strings.Count(string(lines), "roster ") != 2 {
		t.Errorf("the account is %q, want two rosters in it", lines)
	}
}

// userListAccount returns an account that knows a roster, or a fresh one.
func userListAccount(t *testing.T, known ...[32]byte) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "m1.mandates")
	for _, d := range known {
		a, err := statelog.Read(path)
		check(t, err)
		check(t, a.RecordUserLists([]quorum.Tenure{quorum.TenureOf(d)}))
	}
	return path
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// A power cut can leave zeros from any byte on, up to a new length.
func TestJournalAfterAPowerCut(t *testing.T) {
	path := filepath.Join(t.TempDir(), "journal")
	j, err := openJournal(path, "s1")
	if err != nil {
		t.Fatal(err)
	}

	for range 3 {
		if err := j.append(journal.Record{Kind: journal.KindProbe}); err != nil {
			t.Fatal(err)
		}
	}

	j.f.Close()
	whole, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}

	for kept := range len(whole) + 1 {
		left := append(bytes.Clone(whole[:kept]), make([]byte, len(whole)+250-kept)...)
		if err := os.WriteFile(path, left, 0o600); err != nil {
			t.Fatal(err)
		}
		if err := journal.Check(path); err != nil {
			t.Fatalf("%d bytes kept: %v", kept, err)
		}

		j, err := openJournal(path, "s1")
		if err != nil {
			t.Fatalf("%d bytes kept: %v", kept, err)
		}

		err = j.append(journal.Record{Kind: journal.KindProbe})
		j.f.Close()
		recs, rerr := journal.Read(path)
		if want := max(1, kept/journal.RecordSize); err != nil || rerr != nil || len(recs) != want {
			t.Fatalf("%d bytes kept: %d records, want %d: %v, %v", kept, len(recs), want, err, rerr)
		}
	}
}
