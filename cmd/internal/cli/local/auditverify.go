package local

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"

	"github.com/spf13/cobra"

	"chancery/audit/verify"
	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/config"
	"chancery/cmd/internal/database"
	"chancery/dbstore/protection"
	"chancery/dbstore/tables"
	"chancery/hsmstore/journal"
	"chancery/internal/exit"
	"chancery/internal/plaintext"
)

func auditVerifyCommand() *cobra.Command {
	var at snapshotFlags
	var asJSON bool
	c := &cobra.Command{
		Use: "verify [--dir DIR | --config FILE]", Short: "Verify the audit log, and check it against everything that was signed",
		Example: "  chancery audit verify",
		Long: "Reads a snapshot of the database, even while the server is running, and recomputes the Merkle tree\n" +
			"from its entries; checks tiles, head and every checkpoint's signature; that each intent is closed\n" +
			"once; that certificates and done entries match one to one; and that officers signed what they\n" +
			"decided. With the database secret it also finds tables that somebody else has written to.\n" +
			"Exit code 7 and the first bad entry, or the tables, if a check fails.",
		Args: command.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			cfg, err := at.config(c)
			if err != nil {
				return err
			}
			if err := cfg.BecomeServiceUser(); err != nil {
				return err
			}

			st, rep, err := verifiedSnapshot(c.Context(), cfg, at.name(c))
			if err != nil {
				return err
			}
			defer st.Close()

			if err := checkWorkerJournals(cfg); err != nil {
				return err
			}

			checked := hasCheckedTables(c.Context(), cfg, st)
			if !asJSON && !checked {
				fmt.Fprintln(c.ErrOrStderr(), "note: the rows that grant access were not checked, because that needs the database secret")
			}

			if asJSON {
				return plaintext.NewJSONEncoder(c.OutOrStdout()).Encode(verifiedDatabase{Report: rep, TablesChecked: checked})
			}

			fmt.Fprintf(c.OutOrStdout(), `ledger       %s
id           %s
entries      %d, root %s
intents      %d: %d done, %d failed, %d orphaned, %d in flight
certificates %d, each with its own done entry; %d revocations, each with its entry
grants       %d by officers, each with their signatures
personal     %d values open their commitments, %d were erased
checkpoints  %d, the newest covers %d entries
witnesses    %d entries of the intent journal and %d anchored checkpoints agree
`, rep.Origin, rep.Ledger, rep.Size, rep.Root, rep.Intents, rep.Done, rep.Failed, rep.Orphans, rep.Open, rep.Certificates, rep.Revocations,
				rep.Grants, rep.Opened, rep.Erased, rep.Checkpoints, rep.Signed, rep.Journaled, rep.Anchored)

			if hashes := rep.Hashes; hashes.Checked+hashes.Stated > 0 {
				fmt.Fprintf(c.OutOrStdout(), "file hashes  %d checked by somebody besides the requester, %d only stated\n",
					hashes.Checked, hashes.Stated)
			}
			fmt.Fprintln(c.OutOrStdout(), "OK")

			if rep.Uses > 0 {
				fmt.Fprintf(c.OutOrStdout(), "batched      %d uses of keys, each under the root of its intent\n", rep.Uses)
			}
			if rep.Archived > 0 {
				fmt.Fprintf(c.OutOrStdout(), "archived     %d entries were read from the archive\n", rep.Archived)
			}
			if rep.Succeeds != "" {
				fmt.Fprintf(c.OutOrStdout(), "succeeds     ledger %s: compare with what you know of it\n", rep.Succeeds)
			}

			if rep.Recovered > 0 {
				fmt.Fprintf(c.OutOrStdout(), "recovered    %d times the officers let the ledger continue from an older database\n",
					rep.Recovered)
			}
			if rep.Replaced > 0 {
				fmt.Fprintf(c.OutOrStdout(), "replaced     %d times the officers replaced lost HSMs and named a new checkpoint key\n",
					rep.Replaced)
			}

			for _, x := range rep.Exported {
				fmt.Fprintf(c.OutOrStdout(), "exported     key %s at entry %d: the ledger does not see what that copy does\n",
					visible(x.Key), x.Entry)
			}

			if rep.Keyless > 0 {
				fmt.Fprintf(c.OutOrStdout(), "note: the personal data of %d archived entries was not checked: it needs a database secret "+
					"that is not here, or was lost\n", rep.Keyless)
			}
			if rep.Backward > 0 {
				fmt.Fprintf(c.OutOrStdout(), "note: the clock went back %d times; the order of entries is their index\n", rep.Backward)
			}

			return nil
		},
	}

	at.flags(c)
	c.Flags().BoolVar(&asJSON, "json", false, "print the report as JSON")
	return command.NeedsNone(c, "reads the database beside the server")
}

// checkWorkerJournals verifies the hash chains of this node's worker journals.
func checkWorkerJournals(cfg *config.Config) error {
	for _, m := range cfg.HSM.Members {
		err := journal.Check(cfg.WorkerJournal(m.Name))
		if errors.Is(err, journal.ErrDamaged) {
			return exit.Errorf(exit.Verify, "%w; %s", err, journal.Cure)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// verifiedSnapshot opens a snapshot of a database and verifies it. name says whose it is.
func verifiedSnapshot(ctx context.Context, cfg *config.Config, name string) (*tables.Store, verify.Report, error) {
	return snapshotVerifiedBy(ctx, cfg, name, verify.Ledger, checkAllTables)
}

// verifiedRemains is [verifiedSnapshot] for a disaster. It continues without archived history that cannot be read, and names that.
func verifiedRemains(
	ctx context.Context, cfg *config.Config, name string, checkTables tableCheck,
) (st *tables.Store, rep verify.Report, unread []string, err error) {
	whatIsLeft := func(ctx context.Context, src verify.Source, journal io.Reader, anchors ...io.Reader) (verify.Report, error) {
		rep, stretches, err := verify.WhatIsLeft(ctx, src, journal, anchors...)
		unread = unreadInWords(stretches)
		return rep, err
	}
	st, rep, err = snapshotVerifiedBy(ctx, cfg, name, whatIsLeft, checkTables)
	return st, rep, unread, err
}

func unreadInWords(stretches []verify.Unread) (lines []string) {
	for _, s := range stretches {
		lines = append(lines, fmt.Sprintf("the audit log's entries %d to %d, which the archive cannot supply: they are not verified",
			s.From, s.To-1))
	}
	return lines
}

// verification is [verify.Ledger], or a function like it.
type verification func(ctx context.Context, src verify.Source, journal io.Reader, anchors ...io.Reader) (verify.Report, error)

func snapshotVerifiedBy(
	ctx context.Context, cfg *config.Config, name string, check verification, checkTables tableCheck,
) (st *tables.Store, rep verify.Report, err error) {
	// The witnesses outside the database, if present. Their length is fixed before the database snapshot is taken,
	// because a running server keeps writing.
	var intents io.Reader
	if f, err := openWitness(cfg.Ledger.Journal); err != nil {
		return nil, rep, err
	} else if f != nil {
		defer f.Close()
		intents = f
	}

	var anchors []io.Reader
	anchor, _, err := cfg.Anchors() // a log system's checkpoints are for chancery-verify --trusted-checkpoint
	if err != nil {
		return nil, rep, err
	}

	if f, err := openWitness(anchor); err != nil {
		return nil, rep, err
	} else if f != nil {
		defer f.Close()
		anchors = append(anchors, f)
	}

	var marked protection.Position
	if cfg.Ledger.Journal != "" {
		if marked, err = protection.ReadMark(cfg.MarkFile()); err != nil {
			return nil, rep, err
		}
	}

	if st, err = database.OpenSnapshot(ctx, cfg); err != nil {
		return nil, rep, err
	}

	tablesErr := checkTables(ctx, cfg, st, marked)
	rep, err = check(ctx, st.VerifySource(), intents, anchors...)
	if err := errors.Join(err, tablesErr); err != nil {
		return nil, rep, errors.Join(fmt.Errorf("ledger of %s: %w", name, err), st.Close())
	}

	return st, rep, nil
}

// file is a file limited to the length it had when opened.
type file struct {
	*io.SectionReader
	io.Closer
}

// openWitness opens a file outside the database, or returns nil if it does not exist.
func openWitness(path string) (*file, error) {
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

// verifiedDatabase is what audit verify prints with --json.
type verifiedDatabase struct {
	verify.Report
	TablesChecked bool `json:"tables_checked"`
}
