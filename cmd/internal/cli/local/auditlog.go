package local

import (
	"context"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"

	"chancery/api"
	"chancery/api/whyapi"
	"chancery/audit/integrity"
	"chancery/audit/witness"
	"chancery/cmd/internal/cli/audit"
	"chancery/cmd/internal/cli/auditwhy"
	"chancery/cmd/internal/config"
	"chancery/cmd/internal/database"
	"chancery/cmd/internal/export"
	"chancery/cmd/internal/provenance"
	"chancery/cmd/internal/selfcheck"
	"chancery/dbstore/tables"
	"chancery/internal/exit"
	"chancery/ops/audittask"
)

// AuditDatabase is the [audit.Local] of the server's machine.
func AuditDatabase(c *cobra.Command) audit.Database {
	d := &auditDatabase{c: c}
	d.at.flags(c)
	return d
}

// auditDatabase reads the audit log in snapshots of the database. It is its own [audit.Log].
type auditDatabase struct {
	c   *cobra.Command
	at  snapshotFlags
	cfg *config.Config // set by Open
}

func (d *auditDatabase) CheckConfig() error { return checkReadable(d.at.name(d.c)) }

func (d *auditDatabase) Open() (_ audit.Log, err error) {
	d.cfg, err = d.at.config(d.c)
	return d, err
}

// Events opens a new snapshot for each query, in which a follower finds the new entries.
func (d *auditDatabase) Events(ctx context.Context, q whyapi.EventQuery) (whyapi.EventPage, error) {
	db, err := database.OpenSnapshot(ctx, d.cfg)
	if err != nil {
		return whyapi.EventPage{}, err
	}
	defer db.Close()

	return provenance.In(db).Events(ctx, q)
}

func (d *auditDatabase) Explain(ctx context.Context, subject auditwhy.Subject) (auditwhy.Result, error) {
	db, err := database.OpenSnapshot(ctx, d.cfg)
	if err != nil {
		return auditwhy.Result{}, err
	}
	defer db.Close()

	return auditwhy.Explain(ctx, provenance.In(db), subject), nil
}

func (d *auditDatabase) Verify(ctx context.Context) (integrity.NodeReport, error) {
	if err := d.cfg.BecomeServiceUser(); err != nil {
		return integrity.NodeReport{}, err
	}

	node := nodeOf(d.cfg, d.at.name(d.c))
	rep, err := node.Verify(ctx)
	if err != nil {
		return rep, err
	}
	return rep, node.CompareWithSigner(ctx)
}

func (d *auditDatabase) Write(ctx context.Context, order api.AuditOrder, w io.Writer, show audittask.Progress) (api.AuditResult, error) {
	e, err := d.openExport(ctx, order.Kind, show)
	if err != nil {
		return api.AuditResult{}, err
	}
	defer e.Close()

	return e.WriteOrder(ctx, order, w)
}

func (d *auditDatabase) Export(ctx context.Context, order api.AuditOrder, out string, show audittask.Progress) (*api.ExportSummary, error) {
	e, err := d.openExport(ctx, order.Kind, show)
	if err != nil {
		return nil, err
	}
	defer e.Close()

	e.WithOpenings = order.PersonalData
	e.WithoutArchive = order.WithoutArchive
	if err := e.WriteLedger(ctx, out); err != nil {
		return nil, fmt.Errorf("exporting to %s: %w", out, err)
	}
	return e.Summary(), nil
}

func (d *auditDatabase) openExport(ctx context.Context, kind api.AuditTaskKind, show audittask.Progress) (_ *export.Snapshot, err error) {
	// Lines carry no checkpoint, so they need not wait for its cosignatures.
	var witnesses []witness.Witness
	if kind != api.AuditJSONL && kind != api.AuditSyslog {
		if witnesses, err = d.cfg.Ledger.TypedWitnesses(); err != nil {
			return nil, exit.With(exit.Config, err)
		}
	}

	snapshot := func(ctx context.Context) (*tables.Store, error) { return database.OpenSnapshot(ctx, d.cfg) }
	e, err := export.Open(ctx, snapshot, witness.Keys(witnesses), show)
	if err != nil {
		return nil, fmt.Errorf("database of %s: %w", d.at.name(d.c), err)
	}
	return e, nil
}

// nodeOf returns the node that a configuration describes. name says whose audit log it is.
func nodeOf(cfg *config.Config, name string) selfcheck.Node {
	open := func(ctx context.Context) (*tables.Store, error) { return database.OpenSnapshot(ctx, cfg) }
	return selfcheck.Node{Config: cfg, Name: name, Open: open}
}

func checkReadable(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	return f.Close()
}
