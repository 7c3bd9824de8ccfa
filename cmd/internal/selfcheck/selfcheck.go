// Package selfcheck verifies a snapshot of a node's database against what the node keeps outside it: its intent journal, its anchors
// and its mark. The commands on a server use it, and so does a server that is asked to verify itself.
package selfcheck

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"

	"chancery/audit/integrity"
	"chancery/cmd/internal/config"
	"chancery/dbstore"
	"chancery/dbstore/protection"
	"chancery/dbstore/tables"
	"chancery/hsmstore/journal"
	"chancery/internal/exit"
)

// Node is what is verified.
type Node struct {
	Config *config.Config
	Name   string // whose audit log it is, for messages
	Open   func(context.Context) (*tables.Store, error)
}

// Verify runs all checks.
func (n Node) Verify(ctx context.Context) (integrity.NodeReport, error) {
	st, rep, err := n.VerifiedSnapshot(ctx, integrity.Ledger, CheckAllTables)
	if err != nil {
		return integrity.NodeReport{}, dbstore.WithRepairRemedy(err)
	}
	defer st.Close()

	if err := checkWorkerJournals(n.Config); err != nil {
		return integrity.NodeReport{}, err
	}

	secret, _ := n.Config.DatabaseSecret() // CheckAllTables has read it
	state, err := st.ProtectionBy(ctx, secret)
	lacksSecret := errors.Is(err, protection.ErrOtherSecret)
	return integrity.NodeReport{Report: rep, TablesChecked: err == nil && state.Protected(), LacksSecret: lacksSecret}, nil
}

// checkWorkerJournals verifies the hash chains of this node's worker journals.
func checkWorkerJournals(cfg *config.Config) error {
	for _, m := range cfg.HSM.Members {
		err := journal.Check(cfg.WorkerJournal(m.Name))
		if errors.Is(err, journal.ErrDamaged) {
			return exit.Errorf(exit.Verify, "%w; %s", err, journal.Remedy)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// Verification is [integrity.Ledger], or a function like it.
type Verification func(ctx context.Context, src integrity.Source, journal io.Reader, anchors ...io.Reader) (integrity.Report, error)

// VerifiedSnapshot opens a snapshot of the database, and verifies it.
func (n Node) VerifiedSnapshot(ctx context.Context, check Verification, checkTables TableCheck) (*tables.Store, integrity.Report, error) {
	cfg := n.Config

	// The length of the files is fixed before the snapshot is taken, because a running server keeps writing.
	var intents io.Reader
	if f, err := openAsItIs(cfg.Ledger.Journal); err != nil {
		return nil, integrity.Report{}, err
	} else if f != nil {
		defer f.Close()
		intents = f
	}

	anchor, _, err := cfg.Anchors() // a log system's checkpoints are for chancery-verify --trusted-checkpoint
	if err != nil {
		return nil, integrity.Report{}, err
	}

	var anchors []io.Reader
	if f, err := openAsItIs(anchor); err != nil {
		return nil, integrity.Report{}, err
	} else if f != nil {
		defer f.Close()
		anchors = append(anchors, f)
	}

	var marked protection.Position
	if cfg.Ledger.Journal != "" {
		if marked, err = protection.ReadMark(cfg.MarkFile()); err != nil {
			return nil, integrity.Report{}, err
		}
	}

	st, err := n.Open(ctx)
	if err != nil {
		return nil, integrity.Report{}, err
	}

	// Damaged pages would look like forged rows to the other checks, or escape them.
	if err := st.CheckPages(ctx); err != nil {
		return nil, integrity.Report{}, errors.Join(err, st.Close())
	}

	tablesErr := checkTables(ctx, cfg, st, marked)
	rep, err := check(ctx, st.VerifySource(), intents, anchors...)
	if err := errors.Join(err, tablesErr); err != nil {
		return nil, rep, errors.Join(fmt.Errorf("audit log of %s: %w", n.Name, err), st.Close())
	}

	return st, rep, nil
}

// file is a file limited to the length it had when opened.
type file struct {
	*io.SectionReader
	io.Closer
}

// openAsItIs opens a file outside the database, or returns nil if it does not exist.
func openAsItIs(path string) (*file, error) {
	if path == "" {
		return nil, nil
	}

	f, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}

	st, err := f.Stat()
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}

	return &file{io.NewSectionReader(f, 0, st.Size()), f}, nil
}
