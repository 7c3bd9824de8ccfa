package server

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"chancery/cmd/internal/config"
	"chancery/hsmstore"
	"chancery/test/kit/expect"
)

// Tokens are examined one after the other: each inspection may use up a PIN attempt.
func TestAttack_HSM_LooksAtOnce(t *testing.T) {
	done, err := beginInspection(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer done()

	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	reload := func() (*config.Config, error) { return nil, errors.New("ATTACK WORKED: a second look began") }
	s := &storage{node: &node{reload: reload}}
	_, err = s.tokens().Doctor(ctx, "alpha")
	expect.ErrorIs(t, "Doctor during an inspection", err, hsmstore.ErrBusy)
	_, _, err = s.tokens().Inspect(ctx, "alpha")
	expect.ErrorIs(t, "Inspect during an inspection", err, hsmstore.ErrBusy)
}

// An invalid configuration that is reread while the server runs changes nothing.
//
// Threat CFG-05 (audit log and deployment): Bad configuration read at run time. Defence: nothing changes.
func TestAttack_CFG_05_InvalidReload(t *testing.T) {
	path := filepath.Join(t.TempDir(), "chancery.yaml")
	write := func(text string) {
		t.Helper()
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	write("node_id: before\n")
	cfg, err := config.Load(path, "")
	if err != nil {
		t.Fatal(err)
	}

	s := &storage{node: &node{cfg: cfg, reload: func() (*config.Config, error) { return config.Load(path, "") }}}
	write("node_id: after\nhsm: {members: [{nme: gamma}]}\n")
	if _, _, err := s.tokens().Inspect(t.Context(), "gamma"); !errors.Is(err, hsmstore.ErrStanding) ||
		!strings.Contains(err.Error(), "line 2") {
		t.Errorf("a member that joins: %v", err)
	}

	if _, err := s.tokens().backupToken("far"); !errors.Is(err, hsmstore.ErrStanding) || !strings.Contains(err.Error(), "line 2") {
		t.Errorf("a backup token: %v", err)
	}
	if s.cfg != cfg || cfg.NodeID != "before" {
		t.Error("ATTACK WORKED: the settings in force have changed")
	}
}
