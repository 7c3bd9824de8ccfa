package service

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"chancery/hsmstore/protocol"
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
