package local

import (
	"context"
	"fmt"
	"io"

	"chancery/cmd/internal/config"
	"chancery/cmd/internal/upgrade"
	"chancery/dbstore/tables"
	"chancery/internal/exit"
	"chancery/internal/plaintext"
)

// checkUpgrade prints the steps of an upgrade to this program. It reads a snapshot, so it migrates nothing and works beside a server.
func checkUpgrade(ctx context.Context, out io.Writer, cfg *config.Config) error {
	cfg.LeaveSignerAlone()
	if err := cfg.BecomeServiceUser(); err != nil {
		return err
	}

	db, err := tables.OpenSnapshot(ctx, cfg.Database)
	if step := upgrade.TLSStep(cfg); err != nil && step != "" {
		printSection(out, "Required before the upgrade", []string{step})
		return exit.Errorf(exit.Config, "do not upgrade yet: %w", err)
	}
	if err != nil {
		return err
	}
	defer db.Close()

	plan, err := upgrade.Check(ctx, cfg, db)
	if err != nil {
		return fmt.Errorf("database: %w", err)
	}
	if plan.From == "" && len(plan.Required) == 0 {
		return plaintext.Printf(out, "The upgrade needs no extra steps.\n")
	}

	if plan.From != "" {
		plaintext.Printf(out, "The database is from version %s.\n", plan.From)
	}
	printSection(out, "Required before the upgrade", plan.Required)
	printSection(out, "Review before the upgrade", plan.Before)
	printSection(out, "After the upgrade", plan.After)
	plaintext.Printf(out, "\nFor what cannot be detected here, read \"Before you upgrade\" in CHANGELOG.md\n")

	if len(plan.Required) > 0 {
		return exit.Errorf(exit.Config, "do not upgrade yet: take the required steps, and run this again")
	}
	return nil
}

func printSection(out io.Writer, title string, steps []string) {
	if len(steps) > 0 {
		plaintext.Printf(out, "\n%s:\n", title)
	}
	for _, step := range steps {
		plaintext.Printf(out, "  - %s\n", step)
	}
}
