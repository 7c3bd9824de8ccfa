package audit

import (
	"errors"
	"io"
	"path/filepath"
	"slices"

	"github.com/spf13/cobra"

	"chancery/api"
	"chancery/api/rbac"
	"chancery/cmd/internal/cli/command"
	"chancery/internal/exit"
	"chancery/internal/plaintext"
	"chancery/internal/safefile/userfile"
)

// formatTiles is the format of a folder for chancery-verify. The other formats have the names of their kinds of task.
const formatTiles = "tiles"

func exportCommand(local Local) *cobra.Command {
	var at sourceFlags
	var out, format string
	var from uint64
	var openings, withoutArchive bool
	c := &cobra.Command{
		Use: "export --out FOLDER", Short: "Export the audit log for chancery-verify, or as lines for a SIEM",
		Example: "  chancery audit export --out audit-log\n  chancery audit export --format jsonl --from 1000 --out -",
		Long: "Reads a snapshot of the database, even while the server is running, and writes the entries up to the newest\n" +
			"signed checkpoint to FOLDER in the layout of C2SP tlog-tiles, with certificates, CRLs and officers' public\n" +
			"keys, so that chancery-verify can check them elsewhere. An export that was interrupted, or an older one, is\n" +
			"resumed in the same folder. With --format jsonl or syslog (RFC 5424) one line per entry goes to standard\n" +
			"output or the file --out instead; JSON lines also name keys and certificates, like chancery audit list.\n\n" +
			"Personal values (client addresses, requested names) appear in the entries as " +
			"commitments and\nare not exported; --with-openings writes them to chancery/openings.bin. " +
			"Treat such a folder accordingly.",
		Args: command.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			usage := func(text string) error { return exit.With(exit.Usage, errors.New(text)) }
			switch {
			case format != formatTiles && format != string(api.AuditJSONL) && format != string(api.AuditSyslog):
				return usage("--format must be tiles, jsonl or syslog")
			case format == formatTiles && out == "":
				return usage("--out FOLDER is needed; for lines that a SIEM can read, specify --format jsonl or --format syslog instead")
			case format != formatTiles && openings:
				return usage("--with-openings requires --format tiles")
			case format != formatTiles && withoutArchive:
				return usage("--without-archive requires --format tiles; lines begin at --from")
			case format != formatTiles && out == "" && c.Flags().Changed("json"):
				return usage("--json requires --out, because the lines would go to standard output too")
			case format == formatTiles && c.Flags().Changed("from"):
				return usage("--from requires --format jsonl or syslog; a folder is always complete")
			}

			if !c.Flags().Changed("format") && slices.Contains([]string{".jsonl", ".json", ".log"}, filepath.Ext(out)) {
				plaintext.Printf(c.ErrOrStderr(), "note: %s will be a folder; for one file of lines, add --format jsonl\n", out)
			}

			log, err := at.open(c)
			if err != nil {
				return err
			}
			if format != formatTiles {
				return exportLines(c, log, api.AuditOrder{Kind: api.AuditTaskKind(format), FirstEntry: from}, out)
			}

			order := api.AuditOrder{Kind: api.AuditExport, PersonalData: openings, WithoutArchive: withoutArchive}
			p := command.ProgressOf(c)
			e, err := log.Export(c.Context(), order, out, ShowSteps(p))
			p.End()
			if err != nil {
				return err
			}

			noteWhatIsMissing(c, e)
			command.SetResult(c.Context(), e)
			return plaintext.Printf(c.OutOrStdout(), "%s: %d entries of %s, %d certificates\n", out, e.Entries, e.Origin, e.Certificates)
		},
	}

	at.flags(c, local)
	command.OutOrStdoutFlag(c, &out, "folder to write to; with --format jsonl or syslog: file, default standard output")
	c.Flags().StringVar(&format, "format", formatTiles, "tiles: a folder for chancery-verify; jsonl or syslog: a line per entry")
	c.Flags().BoolVar(&openings, "with-openings", false, "export personal values too")
	c.Flags().BoolVar(&withoutArchive, "without-archive", false, "leave out what is archived; chancery-verify --archive "+
		"reads the archive in place")
	c.Flags().Uint64Var(&from, "from", 0, "first entry, with --format jsonl or syslog")
	command.CompleteFlag(c, "format", command.FixedWords(formatTiles, string(api.AuditJSONL), string(api.AuditSyslog)))
	return command.Needs(c, rbac.ReadAuditLog)
}

var lineFiles = map[api.AuditTaskKind]*userfile.Kind{
	api.AuditJSONL:  userfile.Matching("an audit log in JSON lines", `^\{"index":\d+,"tree_size":`),
	api.AuditSyslog: userfile.Matching("an audit log in syslog lines", `^<\d+>1 \S+ \S+ chancery - `),
}

// exportLines writes a line for each entry to a file, or to standard output if out is "".
func exportLines(c *cobra.Command, log Log, order api.AuditOrder, out string) error {
	p := command.ProgressOf(c)
	defer p.End()

	write := func(w io.Writer) error {
		_, err := log.Write(c.Context(), order, w, ShowSteps(p))
		return err
	}
	if out != "" {
		return userfile.Output{Path: out, Kind: lineFiles[order.Kind]}.Stream(write)
	}

	p = &command.Progress{} // It is silent, so that the lines have the terminal to themselves.
	return write(c.OutOrStdout())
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
