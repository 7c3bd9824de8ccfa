package server

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"chancery/audit"
	"chancery/audit/verify"
	"chancery/ca"
	"chancery/cmd/internal/config"
	"chancery/dbstore"
	"chancery/hsmstore"
	"chancery/internal/exit"
	"chancery/internal/ops/backup"
	"chancery/web/problem"
)

// health watches a running server. It has three audiences: load balancers (ready), the public (alarms) and operators (troubles).
type health struct {
	cfg       *config.Config
	started   time.Time
	db        *dbstore.Store
	ledger    *audit.Ledger
	sweeper   *verify.Sweeper
	hsm       *hsmstore.Store
	authority *ca.Authority
	copies    *backup.Copies
	log       *slog.Logger
}

// ready reports whether a certificate could be signed and recorded now.
func (h *health) ready(ctx context.Context) error {
	for _, a := range h.sweeper.State().Alarms {
		switch {
		case a.Closed:
			return &problem.NotReadyError{Part: "ledger", Detail: "the ledger is closed, nothing is signed: " + a.String()}
		case a.Promise == "P4":
			return &problem.NotReadyError{Part: "ca", Detail: "an issuer cannot sign certificates: " + a.String()}
		}
	}
	if _, err := h.authority.Publisher.FromFuture(); err != nil {
		h.log.Warn("not ready", "err", err)
		return &problem.NotReadyError{
			Part: "ca",
			Detail: "clients will reject all certificates of an issuer: its CRL is dated ahead of the clock and could not be replaced; " +
				"the log has the cause",
		}
	}
	for _, file := range h.growingFiles() {
		if err := hasRoom(filepath.Dir(file)); err != nil {
			return fmt.Errorf("%w: nothing can be recorded in %s: %w", audit.ErrUnavailable, filepath.Dir(file), err)
		}
	}
	// A commit that reaches the disk: an empty one succeeds on a disk that is full.
	if err := h.ledger.Write(ctx, audit.Probe{Node: h.cfg.NodeID}); err != nil {
		return fmt.Errorf("ledger: %w", err)
	}
	if !h.hsm.Ready() {
		return fmt.Errorf("hsm: %w", hsmstore.ErrUnavailable)
	}
	return nil
}

// growingFiles returns the files that grow with each certificate, as far as they are on this machine.
func (h *health) growingFiles() []string {
	out := []string{h.cfg.Ledger.Journal}
	if path, ok := strings.CutPrefix(h.cfg.Database, "sqlite:"); ok {
		out = append(out, path)
	}
	return out
}

// room is more than a certificate takes in the database.
const room = 256 << 10

// hasRoom writes an unnamed file, which disappears with its descriptor whatever happens.
func hasRoom(dir string) error {
	fd, err := unix.Open(dir, unix.O_TMPFILE|unix.O_WRONLY|unix.O_CLOEXEC, 0o600)
	if errors.Is(err, unix.EOPNOTSUPP) || errors.Is(err, unix.EISDIR) { // not all file systems have it
		f, err := os.CreateTemp(dir, ".room-*")
		if err != nil {
			return exit.RootCause(err)
		}
		defer os.Remove(f.Name())
		defer f.Close()
		_, err = f.Write(make([]byte, room))
		return exit.RootCause(err)
	}
	if err != nil {
		return err
	}
	f := os.NewFile(uintptr(fd), dir)
	defer f.Close()
	_, err = f.Write(make([]byte, room))
	return exit.RootCause(err)
}

// alarms returns the problems that do not stop signing.
func (h *health) alarms() (out []string) {
	for _, a := range h.sweeper.State().Alarms {
		if !a.Closed {
			out = append(out, a.String())
		}
	}
	replaced, _ := h.authority.Publisher.FromFuture()
	out = append(out, replaced...)
	for _, name := range h.hsm.Idle() {
		out = append(out, fmt.Sprintf("no HSM member can sign with the key %q; chancery key list and chancery doctor say more", name))
	}
	return out
}
