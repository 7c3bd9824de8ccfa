package admin_test

import (
	"encoding/hex"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/test/kit/expect"
)

func TestGenesisOnlyWhileEmpty(t *testing.T) {
	if _, err := admin.Genesis(audit.Head{Size: 1}, []string{quorum.SignRootAct("root")}); !errors.Is(err, quorum.ErrNotGranted) {
		t.Fatalf("grant beside a ledger with a leaf: %v", err)
	}
	if _, err := admin.Genesis(audit.Head{}, nil); !errors.Is(err, quorum.ErrNotGranted) {
		t.Fatalf("grant without acts: %v", err)
	}
}

func TestSpendOnce(t *testing.T) {
	act := quorum.GenerateKeyAct("root", "issuer", "P-384", []byte{0x30, 0})
	g, err := admin.Genesis(audit.Head{}, []string{act, quorum.SignRootAct("root")})
	if err != nil {
		t.Fatal(err)
	}

	var won atomic.Int32
	var wg sync.WaitGroup
	for range 100 {
		wg.Go(func() {
			if g.Spend(act) == nil {
				won.Add(1)
			}
		})
	}
	wg.Wait()
	if won.Load() != 1 {
		t.Fatalf("spent %d times", won.Load())
	}

	for name, bad := range map[string]*admin.Grant{"nil": nil, "zero": {}, "other act": g} {
		expect.ErrorIs(t, "Spend with the grant "+name, bad.Spend(quorum.AddHSMAct("m9", "0001", "")), quorum.ErrNotGranted)
	}
}

func TestActsCannotPassForAnother(t *testing.T) {
	ambiguous := quorum.GenerateKeyAct("a b", "c", "d", nil) == quorum.GenerateKeyAct("a", "b", "c d", nil)
	if ambiguous || quorum.SignRootAct("") == "sign-root " {
		t.Fatal("two acts have one text")
	}
}

func TestResumeGenesis(t *testing.T) {
	acts := []string{quorum.GenerateKeyAct("a", "issuer", "P-256", []byte{0x30, 0}), quorum.SignRootAct("a")}
	g, err := admin.Genesis(audit.Head{}, acts)
	if err != nil {
		t.Fatal(err)
	}

	leaf, err := audit.Genesis{Random: [32]byte{1}, Dev: true, Domain: "d.example", Acts: acts}.Leaf(time.Unix(1, 0))
	if err != nil {
		t.Fatal(err)
	}

	again, err := admin.ResumeGenesis(leaf, func(a string) bool { return a == acts[0] })
	if err != nil {
		t.Fatal(err)
	}
	if again.Hash() != g.Hash() || g.Hash() == ([32]byte{}) {
		t.Error("the resumed grant has another name")
	}
	expect.ErrorIs(t, "Spend of an act that is done", again.Spend(acts[0]), quorum.ErrNotGranted)

	if err := again.Spend(acts[1]); err != nil {
		t.Error(err)
	}

	leaf.Kind = audit.KindEvent
	_, err = admin.ResumeGenesis(leaf, nil)
	expect.Error(t, "ResumeGenesis from an event", err, "is not a genesis")
}

func TestOfficerFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "officers", "ada.pem")
	k, err := admin.NewOfficerKey("ada")
	if err != nil {
		t.Fatal(err)
	}
	if err := k.Save(path); err != nil {
		t.Fatal(err)
	}
	if err := k.Save(path); !errors.Is(err, fs.ErrExist) {
		t.Errorf("overwrote a key: %v", err)
	}

	l, err := admin.LoadOfficerKey("ada", path)
	if err != nil {
		t.Fatal(err)
	}

	a, err := k.Officer()
	b, err2 := l.Officer()
	if err != nil || err2 != nil || !slices.Equal(a.SPKI, b.SPKI) {
		t.Errorf("another key came back: %v %v", err, err2)
	}

	if err := os.Chmod(path, 0o640); err != nil {
		t.Fatal(err)
	}
	if _, err := admin.LoadOfficerKey("ada", path); !errors.Is(err, fs.ErrPermission) {
		t.Errorf("read a key that others may read: %v", err)
	}
}

// The vector pins the encoding: a roster's digest is recorded in leaf 0 forever.
func TestUserListDigestVector(t *testing.T) {
	a, b := quorum.Officer{Name: "ada", SPKI: []byte{1, 2}}, quorum.Officer{Name: "bob", SPKI: []byte{3}}
	d := quorum.UserListDigest([]quorum.Officer{b, a}, 2)
	if d != quorum.UserListDigest([]quorum.Officer{a, b}, 2) || d == quorum.UserListDigest([]quorum.Officer{a, b}, 1) {
		t.Error("order matters, or the quorum does not")
	}
	if got := hex.EncodeToString(d[:]); got != userListVector {
		t.Errorf("digest is %s", got)
	}
}

const userListVector = "53320a5687ea7da42f21d4c64074d7939a2809bea7bf1512855bc4283a64bc47"
