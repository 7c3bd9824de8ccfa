package service

import (
	"crypto/ecdsa"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"chancery/audit/logformat"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/follower"
	"chancery/hsmstore/protocol/refusals"
	"chancery/test/kit/expect"
)

// newService returns a signer with the HSM alpha, the offline HSM safe, and the backup HSM far. It starts no process.
func newService(t *testing.T) *service {
	folder := protocol.SignerFolder(t.TempDir())
	module := filepath.Join(string(folder), "module.so")
	err := errors.Join(os.Chmod(string(folder), 0o700), folder.Create(), os.WriteFile(module, nil, 0o600),
		os.WriteFile(folder.Authority(), []byte("ledger 01\n"), 0o600))
	if err != nil {
		t.Fatal(err)
	}

	settings, err := load(t, fmt.Sprintf(`hsm:
  signer: %[1]s/socket
  signer_folder: %[1]s
  members:
    - {name: alpha, module: %[2]s, token: alpha, pin: "env:PIN"}
    - {name: safe, module: %[2]s, token: safe, role: offline, pin: "shares:"}
  backups:
    - {name: far, module: %[2]s, token: far, pin: "env:PIN"}
`, folder, module))
	if err != nil {
		t.Fatal(err)
	}

	ofOtherHSM := map[int]*running{7: {journal: "other"}}
	return &service{log: slog.New(slog.DiscardHandler), folder: folder, settings: settings, running: ofOtherHSM}
}

func TestServerCanStartOnlyRestrictedProcesses(t *testing.T) {
	type request = protocol.ServiceRequest
	s := newService(t)

	_, _, err := s.orderFor(request{Command: protocol.WorkerCommand, HSM: "alpha", PINs: protocol.PINs{User: true}})
	expect.ErrorIs(t, "before the signer follows the audit log", err, follower.ErrNotStarted)
	start := protocol.Start{Ledger: "01"}
	expect.ErrorIs(t, "the start", follower.Start(s.folder, start, follower.ByServer), nil)

	for name, c := range map[string]struct {
		change func(*request)
		reason string
	}{
		"unchanged":          {func(*request) {}, ""},
		"other command":      {func(q *request) { q.Command = "doctor" }, "cannot start"},
		"SO PIN":             {func(q *request) { q.PINs.SO = true }, "only its user PIN"},
		"backup HSM":         {func(q *request) { q.Backup = true }, "a worker serves one HSM"},
		"offline HSM":        {func(q *request) { q.HSM = "safe" }, "needs the keeper of its PIN"},
		"PIN of another HSM": {func(q *request) { q.Keeper = 7 }, "not running for this HSM"},
	} {
		q := request{Command: protocol.WorkerCommand, HSM: "alpha", PINs: protocol.PINs{User: true}}
		c.change(&q)
		_, _, err := s.orderFor(q)
		expect.Outcome(t, name, err, c.reason)
	}
}

func TestServerCanDeleteOnlyClosedJournalParts(t *testing.T) {
	s := newService(t)
	_, err := s.dropPart(protocol.ServiceRequest{HSM: "alpha", Part: filepath.Base(s.folder.Authority())})
	expect.Error(t, "dropPart of the signer's account", err, "not a closed part")

	_, err = os.Stat(s.folder.Authority())
	expect.Outcome(t, "the account afterwards", err, "")
}

func TestReportIsSignedByTheIdentityKey(t *testing.T) {
	s := newService(t)
	start := protocol.Start{Ledger: "01"}
	expect.ErrorIs(t, "the start", follower.Start(s.folder, start, follower.ByServer), nil)
	refusals.ReportMissing(s.folder, "alpha", "a use")

	var err error
	s.identity, err = Identity(s.folder)
	expect.ErrorIs(t, "Identity", err, nil)
	report, err := s.report()
	expect.ErrorIs(t, "report", err, nil)
	items, err := logformat.ParseList(report)
	expect.ErrorIs(t, "its items", err, nil)

	identity, spki, err := protocol.ParseIdentity(s.identity)
	expect.ErrorIs(t, "ParseIdentity", err, nil)
	digest := logformat.Digest("signer-report", items[0])
	expect.Equal(t, "the key", items[1], spki)
	expect.Equal(t, "whether the signature verifies", ecdsa.VerifyASN1(&identity.PublicKey, digest[:], items[2]), true)
	expect.Contains(t, "the statement", string(items[0]), `"alarm_count":1,"alarms":[{"number":1,`)
}
