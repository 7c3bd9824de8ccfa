package local

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/cmd/features"
	"chancery/cmd/internal/cli/approve"
	"chancery/internal/exit"
	"chancery/ops/backup"
	"chancery/ops/requests"
	_ "chancery/test/kit/nocloud"
)

var derive = requests.Declared(features.All()).Derive

func TestOldManifest(t *testing.T) {
	m := &backup.Manifest{}
	m.Made = time.Now().Add(-49 * time.Hour)
	if err := (&restoreFlags{}).checkAge(m, time.Now()); exit.Code(err) != exit.Usage || !strings.Contains(err.Error(), "49h0m0s old") {
		t.Errorf("checkAge = %v, want an error of usage that says 49h0m0s old", err)
	}
	if err := (&restoreFlags{oldOK: true}).checkAge(m, time.Now()); err != nil {
		t.Error(err)
	}

	m.Made = time.Now().Add(-47 * time.Hour)
	if err := (&restoreFlags{}).checkAge(m, time.Now()); err != nil {
		t.Error(err)
	}
}

// Officers sign a restore from a file, after they have seen what it restores; nothing else.
func TestSignFile(t *testing.T) {
	dir := t.TempDir()
	userList := quorum.UserList{Quorum: 2}
	for _, name := range []string{"ada", "bob"} {
		k := must(admin.NewOfficerKey(name))
		if err := k.Save(filepath.Join(dir, name)); err != nil {
			t.Fatal(err)
		}
		userList.Officers = append(userList.Officers, must(k.Officer()))
	}

	m := &backup.Manifest{Hash: [32]byte{5}, LedgerID: audit.LedgerID{0xab, 0xcd}, Size: 4711, Revoked: 17}
	m.Ledger, m.UserLists.Base, m.Made = hex.EncodeToString(m.LedgerID[:]), userList, time.Date(2026, 11, 25, 9, 0, 0, 0, time.UTC)
	m.Recipient = backup.ManifestRecipient{Name: "far", Serial: "5e71a1"}

	file := filepath.Join(dir, "request.json")
	var out bytes.Buffer
	sign := func(officer string) error {
		out.Reset()
		c := &cobra.Command{}
		c.SetOut(&out)
		c.SetErr(&out)
		c.AddCommand(approve.Command())
		c.SetArgs([]string{"approve", "sign", "--file", file, "--officer", officer, "--officer-key", filepath.Join(dir, officer), "--yes"})
		return c.Execute()
	}

	if err := (&restoreFlags{request: file, lifetime: time.Hour, out: &out}).plan(m); err != nil {
		t.Fatal(err)
	}
	if err := sign("ada"); err != nil {
		t.Fatal(err)
	}

	for _, shown := range []string{
		"action     restore", hex.EncodeToString(m.LedgerID[:]), hex.EncodeToString(m.Hash[:]), "2026-11-25T09:00:00Z", "4711",
		"far", "5e71a1", "17",
	} {
		if !strings.Contains(out.String(), shown) {
			t.Errorf("officers do not see %s:\n%s", shown, out.String())
		}
	}

	if w := must(requests.ReadSignedApprovalFile(file)); len(w.SignedApproval.Votes) != 1 {
		t.Errorf("the warrant has %d votes, want 1", len(w.SignedApproval.Votes))
	}

	// What the file says beside the proposal is not trusted.
	whole := must(os.ReadFile(file))
	if err := os.WriteFile(file, bytes.Replace(whole, []byte(`"revocations": 17`), []byte(`"revocations": 18`), 1), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := sign("bob"); exit.Code(err) != exit.Verify {
		t.Errorf("signed other parameters: %v", err)
	}

	// Another action, perfect in its form.
	parameters := must(quorum.CanonicalParameters([]byte(`{"algorithm":"P-256","name":"k1","purpose":"document"}`)))
	terms := admin.Terms{Ledger: m.LedgerID, UserList: userList, UserListDigest: userList.Digest(), PolicyDigest: userList.PolicyDigest()}
	proposal := must(terms.Draft(admin.GenerateKey, must(derive(admin.GenerateKey, parameters)), parameters, quorum.AdminToken,
		time.Now(), time.Hour).Encode())
	w := requests.SignedApprovalFile{
		Parameters: json.RawMessage(parameters), SignedApproval: quorum.SignedApproval{
			Proposal: proposal, Votes: []quorum.VoteRecord{}, UserList: userList,
		},
	}
	if err := w.Save(file); err != nil {
		t.Fatal(err)
	}

	if err := sign("ada"); exit.Code(err) != exit.Verify || !strings.Contains(err.Error(), "only a restore") {
		t.Errorf("signing a %s = %v, want a failed verification that says only a restore", admin.GenerateKey, err)
	}
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}
