package local

import (
	"context"
	"encoding/hex"
	"errors"
	"math"
	"strings"

	"github.com/spf13/cobra"

	"chancery/audit"
	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/config"
	"chancery/cmd/internal/database"
	"chancery/cmd/internal/recovery"
	"chancery/cmd/internal/recovery/inputs"
	"chancery/cmd/internal/server"
	"chancery/dbstore/protection"
	"chancery/internal/exit"
	"chancery/internal/plaintext"
	"chancery/ops/backup/sets"
	"chancery/ops/health"
)

func auditRepairCommand() *cobra.Command {
	var at snapshotFlags
	var keyFiles []string
	c := &cobra.Command{
		Use:   "repair [FOLDER | FILE]… [--key FILE] [--dir DIR | --config FILE]",
		Short: "Repair a database in which rows were lost or changed",
		Example: "  chancery audit repair\n" +
			"  chancery audit repair --key recovery.key\n" +
			"  chancery audit repair /mnt/backups --key recovery.key",
		Long: "Rewrites the tables that grant and revoke access from the copy that the database secret protects, and rebuilds the\n" +
			"indexes and counts. With --key it also takes missing and modified rows from the newest backup, if the database secret\n" +
			"and the audit log prove them. You can instead name a folder of backups, or a copy of a SQLite database. Files\n" +
			"that the archive has lost come back from the backups too.\n\n" +
			"A repair needs no vote, and undoes no revocation. Stop this node's server first. Exit code 7 if damage remains.",
		Args: cobra.ArbitraryArgs,
		RunE: func(c *cobra.Command, paths []string) error {
			keys, err := readRecoveryKeys(keyFiles)
			if err != nil {
				return err
			}
			cfg, options, err := at.stoppedNode(c)
			if err != nil {
				return err
			}

			if len(keys) == 0 && len(paths) == 0 {
				const remedy = "To take the rows from a backup, run chancery audit repair --key FILE with the recovery key"
				return repairDatabase(c, cfg, options, nil, remedy)
			}
			return withBackups(c, cfg, inputs.Search{Paths: paths, Keys: keys, OnlyNamed: true}, func(backups []string) error {
				return repairDatabase(c, cfg, options, backups, "Name a backup that has the rows, or run chancery recover")
			})
		},
	}

	at.flags(c)
	c.Flags().StringArrayVar(&keyFiles, "key", nil, "`FILE` with the recovery key, which decrypts backups; may be given more than once")
	return command.NeedsNone(c, "works on the database of a stopped node, with the database secret")
}

// repairDatabase repairs, and then verifies. remedy says what to do if damage remains.
func repairDatabase(c *cobra.Command, cfg *config.Config, options server.Options, backups []string, remedy string) error {
	command.Stderr.Show("repairing the database")
	repaired, err := server.RepairRows(c.Context(), cfg, options, backups)
	command.Stderr.End()

	rolledBack := errors.Is(err, audit.ErrLost) || errors.Is(err, protection.ErrRolledBack) // that needs a recovery
	if errors.Is(err, audit.ErrTampered) && !rolledBack {
		return exit.Errorf(exit.Verify, "%w. %s", err, remedy)
	}
	if errors.Is(err, audit.ErrCorrupt) { // new indexes have not helped
		return exit.Errorf(exit.Verify, "%w. Check the disk, and then restore the database with chancery recover", err)
	}
	if err != nil {
		return err
	}

	out := c.OutOrStdout()
	if repaired.Indexes {
		plaintext.Printf(out, "The database file had damaged indexes, and was written again from its rows. Check the disk.\n")
	}
	if len(repaired.Tables) > 0 {
		plaintext.Printf(out, "Repaired these tables: %s\n", strings.Join(repaired.Tables, ", "))
	}
	if len(repaired.Rebuilt) > 0 {
		plaintext.Printf(out, "Rebuilt the derived tables: %s\n", strings.Join(repaired.Rebuilt, ", "))
	}

	if err := repairArchive(c, cfg); err != nil {
		return err
	}
	if err := checkCanSign(c.Context(), cfg, remedy); err != nil {
		return err
	}
	if len(repaired.Left) > 0 {
		return exit.Errorf(exit.Verify, "these tables are still damaged: %s. %s; see %s",
			strings.Join(repaired.Left, ", "), remedy, health.ProtectionPage)
	}
	return plaintext.Printf(out, "The database agrees with its audit log. Restart all nodes.\n")
}

// repairArchive needs no recovery key, because the database secret decrypts the archive's copies.
func repairArchive(c *cobra.Command, cfg *config.Config) error {
	ledger, err := ledgerID(c.Context(), cfg)
	if err != nil {
		return err
	}
	destinations, err := destinationsOf(cfg)
	if err != nil {
		return err
	}

	var places []sets.Place
	for _, d := range destinations {
		places = append(places, d.Place)
	}
	restored, err := recovery.RestoreArchive(c.Context(), cfg, ledger, places)
	if restored > 0 {
		plaintext.Printf(c.OutOrStdout(), "Files of the archive that were restored from the backups: %d\n", restored)
	}
	return err
}

func destinationsOf(cfg *config.Config) ([]sets.Destination, error) {
	network, err := cfg.Network(true)
	if err != nil {
		return nil, err
	}
	return cfg.BackupDestinations(network)
}

// withBackups calls fn with SQLite copies of the database: those that the operator has named, or else the newest sound backup.
func withBackups(c *cobra.Command, cfg *config.Config, search inputs.Search, fn func(backups []string) error) (err error) {
	ctx := c.Context()
	if search.Ledger, err = ledgerID(ctx, cfg); err != nil {
		return err
	}
	destinations, err := destinationsOf(cfg)
	if err != nil {
		return err
	}

	found, err := inputs.Gather(ctx, search)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, found.Remove()) }()
	if len(search.Paths) == 0 {
		if err := found.AddDestinations(ctx, destinations); err != nil {
			return err
		}
	}

	var backups []string
	if found.Backup != nil {
		if err := found.PreferSound(ctx); err != nil {
			return err
		}
		if err := found.Update(ctx); err != nil {
			return err
		}
		backups = append(backups, found.Backup.Path)
	}
	for _, why := range found.Unused {
		plaintext.Printf(c.ErrOrStderr(), "note: %s\n", why)
	}
	for _, named := range found.Copies {
		backups = append(backups, named.Path)
	}

	if len(backups) == 0 {
		return exit.Errorf(exit.Usage, "no backup of this database was found; name the folder that holds the backups")
	}
	return fn(backups)
}

// ledgerID returns the ID by which backups are found. Every entry has it, and entry 0 may be the entry that is missing.
func ledgerID(ctx context.Context, cfg *config.Config) (string, error) {
	snapshot, err := database.OpenSnapshot(ctx, cfg)
	if err != nil {
		return "", err
	}
	defer snapshot.Close()

	events, err := snapshot.Events(ctx, math.MaxInt64, 10)
	if err != nil {
		return "", err
	}
	for _, event := range events {
		if entry, err := audit.DecodeLeaf(event.Bytes); err == nil {
			return hex.EncodeToString(entry.Ledger[:]), nil
		}
	}
	return "", exit.Errorf(exit.Verify, "the database holds no audit log; run chancery recover")
}
