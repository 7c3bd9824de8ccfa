package local

import (
	"archive/zip"
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"

	"chancery/api"
	"chancery/api/rbac"
	"chancery/cmd/internal/cli/client"
	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/export"
	"chancery/cmd/internal/server"
	"chancery/internal/exit"
	"chancery/internal/plaintext"
	"chancery/internal/safefile"
)

func auditExportCommand() *cobra.Command {
	var at sourceFlags
	var out, format string
	var from uint64
	var openings, withoutArchive bool
	c := &cobra.Command{
		Use: "export --out FOLDER", Short: "Export the audit log for chancery-verify, or as lines for a SIEM",
		Example: "  chancery audit export --out ledger\n  chancery audit export --format jsonl --from 1000 --out -",
		Long: "Reads a snapshot of the database, even while the server is running, and writes the entries up to the newest\n" +
			"signed checkpoint to FOLDER in the layout of C2SP tlog-tiles, with certificates, CRLs and officers' public\n" +
			"keys, so that chancery-verify can check them elsewhere. An export that was interrupted, or an older one, is\n" +
			"resumed in the same folder. With --format jsonl or syslog (RFC 5424) one line per entry goes to standard\n" +
			"output or the file --out instead; JSON lines also name keys and certificates, like chancery audit list.\n\n" +
			"Personal values (client addresses, requested names) appear in the entries as " +
			"commitments and\nare not exported; --with-openings writes them to chancery/openings.bin. " +
			"Treat such a folder accordingly.\n\n" + sourceHelp,
		Args: command.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			usage := func(text string) error { return exit.With(exit.Usage, errors.New(text)) }
			switch {
			case format != export.FormatTiles && format != export.FormatJSONL && format != export.FormatSyslog:
				return usage("--format must be tiles, jsonl or syslog")
			case format == export.FormatTiles && out == "":
				return usage("--out FOLDER is needed; see chancery audit export --help")
			case format != export.FormatTiles && openings:
				return usage("--with-openings requires --format tiles")
			case format != export.FormatTiles && withoutArchive:
				return usage("--without-archive requires --format tiles; lines begin at --from")
			case format == export.FormatTiles && c.Flags().Changed("from"):
				return usage("--from requires --format jsonl or syslog; a folder is always complete")
			}

			if format != export.FormatTiles {
				return exportLines(c, &at, api.AuditOrder{Kind: api.AuditTaskKind(format), FirstEntry: from}, out)
			}

			order := api.AuditOrder{Kind: api.AuditExport, PersonalData: openings, WithoutArchive: withoutArchive}
			e, err := exportFolder(c, &at, order, out)
			if err != nil {
				return err
			}

			noteWhatIsMissing(c, e)
			return plaintext.Printf(c.OutOrStdout(), "%s: %d entries of %s, %d certificates\n", out, e.Entries, e.Origin, e.Certificates)
		},
	}

	at.flags(c)
	command.OutOrStdoutFlag(c, &out, "folder to write to; with --format jsonl or syslog: file, default standard output")
	c.Flags().StringVar(&format, "format", export.FormatTiles, "tiles: a folder for chancery-verify; jsonl or syslog: a line per entry")
	c.Flags().BoolVar(&openings, "with-openings", false, "export personal values too")
	c.Flags().BoolVar(&withoutArchive, "without-archive", false, "leave out what is archived; chancery-verify --archive "+
		"reads the archive in place")
	c.Flags().Uint64Var(&from, "from", 0, "first entry, with --format jsonl or syslog")
	command.CompleteFlag(c, "format", command.FixedWords(export.FormatTiles, export.FormatJSONL, export.FormatSyslog))
	return command.Needs(c, rbac.ReadAuditLog)
}

// exportLines writes a line for each entry to a file, or to standard output if out is "".
func exportLines(c *cobra.Command, at *sourceFlags, order api.AuditOrder, out string) error {
	server, err := at.server(c)
	if err != nil {
		return err
	}

	p := command.ProgressOf(c)
	defer p.End()

	write := func(w io.Writer) error {
		if server != nil {
			_, err := runTask(c.Context(), server, order, w, p)
			return err
		}

		e, err := at.export(c, p, string(order.Kind))
		if err != nil {
			return err
		}
		defer e.Close()
		return e.WriteLines(c.Context(), w, string(order.Kind), order.FirstEntry)
	}
	if out != "" {
		return safefile.Stream(out, 0o644, write)
	}

	p = &command.Progress{} // It is silent, so that the lines have the terminal to themselves.
	return write(c.OutOrStdout())
}

// exportFolder writes the folder of an export.
func exportFolder(c *cobra.Command, at *sourceFlags, order api.AuditOrder, out string) (*api.ExportSummary, error) {
	server, err := at.server(c)
	if err != nil {
		return nil, err
	}

	p := command.ProgressOf(c)
	defer p.End()

	if server != nil {
		return fetchExport(c.Context(), server, order, out, p)
	}

	e, err := at.export(c, p, export.FormatTiles)
	if err != nil {
		return nil, err
	}
	defer e.Close()

	e.WithOpenings = order.PersonalData
	e.WithoutArchive = order.WithoutArchive
	if err := e.WriteLedger(c.Context(), out); err != nil {
		return nil, fmt.Errorf("exporting to %s: %w", out, err)
	}
	return e.Summary(), nil
}

// fetchExport downloads an export as a zip file, and unpacks it.
func fetchExport(
	ctx context.Context, server *client.Remote, order api.AuditOrder, out string, p *command.Progress,
) (*api.ExportSummary, error) {
	packed, err := os.CreateTemp("", "chancery-export-")
	if err != nil {
		return nil, err
	}
	defer os.Remove(packed.Name())
	defer packed.Close()

	result, err := runTask(ctx, server, order, packed, p)
	if err != nil {
		return nil, err
	}
	if result.Export == nil {
		return nil, errNoSummary
	}

	files, err := zip.OpenReader(packed.Name())
	if err != nil {
		return nil, fmt.Errorf("the server's export: %w", err)
	}
	defer files.Close()

	p.Show("unpacking")
	if err := export.Unpack(ctx, files, out); err != nil {
		return nil, fmt.Errorf("exporting to %s: %w", out, err)
	}
	return result.Export, nil
}

// noteWhatIsMissing says on standard error what an export lacks.
func noteWhatIsMissing(c *cobra.Command, e *api.ExportSummary) {
	for _, left := range e.LeftOut {
		plaintext.Printf(c.ErrOrStderr(), "left out, as it is newer than the checkpoint: %s\n", left)
	}
	if n := e.LacksCosignatures; n > 0 {
		plaintext.Printf(c.ErrOrStderr(), "witnesses that have not cosigned the checkpoint: %d; chancery status says why\n", n)
	}
}

func exportCommand() *cobra.Command {
	var at snapshotFlags
	var out string
	var all bool
	c := &cobra.Command{
		Use: "export --all --out FOLDER", Short: "Export everything needed to migrate to another CA",
		Example: "  chancery export --all --out everything",
		Long: "Reads a snapshot of the database, even while the server is running: certificates, CRLs, issuers with the files that " +
			"openssl ca needs,\nprofiles, ACME accounts, and the audit log with its proofs. " +
			"README.txt in the folder describes the contents. Keys stay in the HSMs.\nAn export that was interrupted, or an older one, " +
			"is resumed in the same folder.",
		Args: command.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if !all || out == "" {
				return exit.Errorf(exit.Usage,
					"give --all and --out FOLDER; for certificates only: chancery cert export, "+
						"for the audit log only: chancery audit export")
			}

			p := command.ProgressOf(c)
			defer p.End()

			e, err := at.export(c, p, export.FormatTiles)
			if err != nil {
				return err
			}
			defer e.Close()

			n, err := e.WriteAll(c.Context(), out, server.StoredFeatures)
			if err != nil {
				return err
			}

			p.End()
			return plaintext.Printf(c.OutOrStdout(), "%s: %d certificates of %d issuers, %d from elsewhere; begin with README.txt\n",
				out, n.Certificates, n.Issuers, n.Foreign)
		},
	}

	at.flags(c)
	c.Flags().BoolVar(&all, "all", false, "export everything; required")
	command.OutFlag(c, &out, "folder to write to")
	return command.NeedsNone(c, "reads the database beside the server")
}
