package server

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"time"

	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/cmd/internal/config"
	"chancery/hsmstore"
	"chancery/hsmstore/hsmconfig"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/follower"
	"chancery/hsmstore/protocol/sopins"
	"chancery/hsmstore/protocol/spawn"
	"chancery/hsmstore/protocol/statelog"
	"chancery/internal/pause"
)

// A server without a separate signer starts one as its child, and uses it like a separate one. The two have one user, so the child stops a
// faulty server and somebody who writes to the database, but no intruder in the server. For the same reason nobody has to name the audit
// log to it: it takes over the log in the database at its first start.

const (
	// signerRestartDelay is the pause before a child signer that has ended is started again.
	signerRestartDelay = time.Second

	// signerStopTimeout is how long a child signer may take to stop its workers.
	signerStopTimeout = 5 * time.Second
)

// childSigner keeps the signer's service running.
type childSigner struct {
	configFiles []string
	log         *slog.Logger

	cancel context.CancelFunc
	done   chan error
}

// startChildSigner comes after the intent journal is locked, so that two servers never compete for one signer's folder.
func (s *storage) startChildSigner(ctx context.Context) error {
	if !s.serves || !s.cfg.HasChildSigner() {
		return nil
	}

	c := &childSigner{configFiles: s.cfg.Files(), log: s.log}
	listening := make(chan error, 1)
	c.cancel, c.done = background(func(ctx context.Context) error { return c.supervise(ctx, listening) })
	s.signer = c

	select {
	case err := <-listening:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// supervise reports the outcome of the first start, and restarts the signer until ctx is done.
func (c *childSigner) supervise(ctx context.Context, first chan<- error) error {
	wait, err := c.start(ctx)
	first <- err
	if err != nil {
		return err
	}

	for {
		if err == nil {
			err = wait()
		}
		if ctx.Err() == nil {
			c.log.Error("the signer has ended, and is started again", "err", err)
		}
		if err := pause.For(ctx, signerRestartDelay); err != nil {
			return err
		}
		wait, err = c.start(ctx)
	}
}

// start returns when the signer listens. It stops when ctx is done.
func (c *childSigner) start(ctx context.Context) (wait func() error, err error) {
	cmd := spawn.ChildSigner(c.configFiles...)
	cmd.Stderr = os.Stderr
	lifeline, err := cmd.StdinPipe()
	if err != nil {
		return nil, fmt.Errorf("starting the signer: %w", err)
	}
	ready, err := cmd.StdoutPipe()
	if err != nil {
		return nil, fmt.Errorf("starting the signer: %w", err)
	}
	if err := cmd.Start(); err != nil {
		return nil, fmt.Errorf("starting the signer: %w", err)
	}

	forget := context.AfterFunc(ctx, func() {
		lifeline.Close()
		time.AfterFunc(signerStopTimeout, func() { _ = cmd.Process.Kill() }) // it has usually ended by then
	})
	wait = func() error {
		defer forget()
		return cmd.Wait()
	}

	if _, err := ready.Read(make([]byte, 1)); err != nil {
		return nil, fmt.Errorf("the signer did not start, and has logged why: %w", errors.Join(wait(), ctx.Err()))
	}
	return wait, nil
}

// stop returns when the signer has ended.
func (c *childSigner) stop() {
	c.cancel()
	<-c.done
}

// removeSuppliedSOPINs removes the PINs of a ceremony that a crash has ended. The server would refuse to start before its child could.
func removeSuppliedSOPINs(cfg *config.Config) error {
	if !cfg.HasChildSigner() {
		return nil
	}

	for _, m := range slices.Concat(cfg.HSM.Members, cfg.HSM.Backups) {
		file, isFile := strings.CutPrefix(m.SOPIN, "file:")
		if !isFile || !hsmconfig.ServerCredentials.Readable(m.SOPIN) {
			continue
		}
		if _, err := sopins.RemoveIf(file, func(sopins.Lease) bool { return true }); err != nil {
			return fmt.Errorf("removing the SO PINs of an earlier ceremony: %w", err)
		}
	}
	return nil
}

// admitLedgerToChild has a new child signer take over the audit log: after an upgrade, and on an additional node.
func (s *storage) admitLedgerToChild(ctx context.Context) error {
	if s.ledger.Head().Size == 0 {
		return CheckServes(s.cfg, "")
	}

	// The signer would serve no unfinished CA, and this is the better message.
	if s.serves && !s.dev {
		if err := s.checkForProduction(ctx); err != nil {
			return err
		}
	}
	if err := CheckServes(s.cfg, quorum.HexHash(s.ledger.ID())); err != nil {
		return err
	}

	// The position is written last, so a crash repeats the takeover.
	_, err := follower.Read(s.cfg.SignerFolder())
	if err == nil && s.serves {
		return s.checkOfficersOfSigner(ctx)
	}
	if !errors.Is(err, follower.ErrNotStarted) {
		return err
	}

	finished, err := GenesisFinished(ctx, s.db)
	if err != nil {
		return err
	}
	if !finished {
		return nil // the end of the genesis tells the signer
	}

	decisions, err := ReadDecisions(ctx, s.db)
	if err != nil {
		return err
	}

	// Another node may have written since this one opened the audit log. A signer that is ahead of its server would suspect a rollback.
	start := &decisions.trust.Start
	if known := s.ledger.Head().Size; start.Tree.Size > known {
		if start.Tree, err = audit.TreeAt(ctx, s.db, start.Size, known); err != nil {
			return err
		}
	}
	return decisions.takeOver(ctx, s.cfg)
}

// checkOfficersOfSigner refuses a database that lacks a change of the users which the signer knows. A user who was removed could log in.
func (s *storage) checkOfficersOfSigner(ctx context.Context) error {
	genesis, err := s.ledger.Leaf(ctx, 0)
	if err != nil {
		return err
	}
	userLists, err := s.db.Users().UserLists(ctx)
	if err != nil {
		return fmt.Errorf("reading the officers: %w", err)
	}

	first, _ := genesis.Hash(audit.TagRoster)
	changes, err := userLists.CheckChain(first)
	if err != nil {
		return err
	}
	return checkNotOlder(protocol.NewUserListChain(s.ledger.ID(), first, changes), s.cfg.SignerFolder().Authority())
}

// checkNotOlder refuses a chain that lacks the newest user list of a state log.
func checkNotOlder(chain protocol.UserListChain, stateLog string) error {
	known, err := statelog.Read(stateLog)
	if err != nil {
		return err
	}
	if _, err := known.NewUserLists(chain); err != nil {
		return fmt.Errorf("%w: %s: %w", audit.ErrTampered, stateLog, err)
	}
	return nil
}

// takeOver makes a child signer serve this audit log. Earlier releases have recorded the officers in each token's state log, and the
// database must not lack a change that those know.
func (d Decisions) takeOver(ctx context.Context, cfg *config.Config) error {
	var journals []string
	for _, m := range cfg.HSM.Members {
		journals = append(journals, cfg.WorkerJournal(m.Name))
	}
	for _, m := range cfg.HSM.Backups {
		journals = append(journals, cfg.BackupJournal(m.Name))
	}

	for _, journal := range journals {
		if err := checkNotOlder(d.chain, journal+protocol.StateLogSuffix); err != nil {
			return err
		}
	}

	if err := cfg.SignerFolder().Create(); err != nil {
		return err
	}
	return hsmstore.FoundSigner(ctx, cfg.ForOperator().Signer(), d.trust)
}
