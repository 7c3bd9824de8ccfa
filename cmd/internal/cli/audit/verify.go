package audit

import (
	"io"

	"github.com/spf13/cobra"

	"chancery/api/rbac"
	"chancery/audit/integrity"
	"chancery/cmd/internal/cli/ceremony"
	"chancery/cmd/internal/cli/command"
	"chancery/internal/exit"
	"chancery/internal/plaintext"
)

func verifyCommand(local Local) *cobra.Command {
	var at sourceFlags
	var asJSON, withoutSecret bool
	var transcript string
	var check ceremony.TranscriptCheck
	c := &cobra.Command{
		Use: "verify", Short: "Verify the audit log, and check it against everything that was signed",
		Example: "  chancery audit verify\n  chancery audit verify --transcript lab.json --ledger 4f2a…",
		Long: "Reads a snapshot of the database, even while the server is running. Checks that the entries match the\n" +
			"signed checkpoints, that each use of a key has one outcome, that each certificate has its entry, and that\n" +
			"officers signed what they decided. With the database secret it also finds tables that somebody else has\n" +
			"written to.\n" +
			"Exit code 7 and the first bad entry, or the tables, if a check fails.\n\n" +
			"With --transcript it checks and prints the transcript of one ceremony instead, without a server: the officers'\n" +
			"signatures, and each step and certificate against its entry.",
		Args: command.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			switch {
			case c.Flags().Changed("transcript") && asJSON:
				return exit.Errorf(exit.Usage, "a transcript is JSON already; leave out --json")
			case c.Flags().Changed("transcript") && firstGiven(c, "dir", "config", "server", "context") != "":
				return exit.Errorf(exit.Usage, "--transcript reads no database and asks no server; name the CA with --ledger ID")
			case c.Flags().Changed("transcript"):
				return check.Verify(c, transcript)
			case firstGiven(c, "ledger", "any-ledger", "replacement-key") != "":
				return exit.Errorf(exit.Usage, "--ledger and --replacement-key require --transcript; to check a whole audit log against "+
					"them, use chancery-verify")
			}

			log, err := at.open(c)
			if err != nil {
				return err
			}
			rep, err := log.Verify(c.Context())
			if err != nil {
				return err
			}

			if rep.LacksSecret && !withoutSecret {
				return exit.Errorf(exit.Config, "the tables cannot be checked without the database secret, which is not on this machine; "+
					"name it in ledger.secret, or add --without-secret to check only the audit log")
			}
			if asJSON {
				return plaintext.NewJSONEncoder(c.OutOrStdout()).Encode(rep)
			}
			if !rep.TablesChecked {
				plaintext.Printf(c.ErrOrStderr(),
					"note: the rows that grant access were not checked, because that needs the database secret\n")
			}

			showVerified(c.OutOrStdout(), rep)
			return nil
		},
	}

	at.flags(c, local)
	c.Flags().StringVar(&transcript, "transcript", "", "verify only this `FILE` of chancery ceremony run")
	check.Flags(c)
	c.Flags().BoolVar(&withoutSecret, "without-secret", false, "accept that the tables are not checked, as in a copy of the database")
	c.Flags().BoolVar(&asJSON, "json", false, "print the report as JSON")
	return command.Needs(c, rbac.ReadAuditLog)
}

// showVerified tells an auditor what was checked. The last line is OK.
func showVerified(w io.Writer, rep integrity.NodeReport) {
	line := func(label, format string, args ...any) {
		plaintext.Printf(w, "%-12s "+format+"\n", append([]any{label}, args...)...)
	}

	line("audit log", "%s", rep.Origin)
	line("id", "%s", rep.Ledger)
	line("entries", "%d, which together have the hash %s", rep.Size, rep.Root)
	if rep.Archived > 0 {
		line("archived", "%d of these entries were read from the archive", rep.Archived)
	}

	line("operations", "%d uses of keys, each recorded before it began: %d completed, %d failed, %d interrupted, %d in progress",
		rep.Intents, rep.Done, rep.Failed, rep.Orphans, rep.Open)
	if rep.Orphans > 0 {
		line("", "an interrupted operation may have signed, as before a crash; "+
			"nobody got its result, and such a certificate is revoked")
	}
	if rep.Uses > 0 {
		line("batches", "requests to encrypt, decrypt or sign: %d; each batch of them is one operation", rep.Uses)
	}
	line("certificates", "%d issued and %d revoked, each as the audit log records it", rep.Certificates, rep.Revocations)
	line("approvals", "%d approved requests, each with enough valid signatures of officers", rep.Grants)
	if hashes := rep.Hashes; hashes.Checked+hashes.Stated > 0 {
		line("file hashes", "of signed files: %d checked by somebody besides the requester, %d only stated by the requester",
			hashes.Checked, hashes.Stated)
	}

	line("privacy", "%d personal values, such as client addresses, are unchanged; %d were erased", rep.Opened, rep.Erased)
	line("checkpoints", "%d signed checkpoints match; the newest covers %d entries", rep.Checkpoints, rep.Signed)
	line("local files", "%d entries and %d checkpoints that this node keeps outside the database match", rep.Journaled, rep.Anchored)

	if rep.Succeeds != "" {
		line("restored", "from the audit log %s; compare that ID with your records", rep.Succeeds)
	}
	if rep.Recovered > 0 {
		line("recovered", "%d (the officers approved continuing from an older database)", rep.Recovered)
	}
	if rep.Replaced > 0 {
		line("replaced", "%d (the officers replaced lost HSMs and named a new checkpoint key)", rep.Replaced)
	}
	for _, x := range rep.Exported {
		line("exported", "key %s at entry %d: the audit log does not see what that copy does", x.Key, x.Entry)
	}

	if rep.Keyless > 0 {
		line("note", "the personal data of %d archived entries was not checked: it needs a database secret that is not here, or was lost",
			rep.Keyless)
	}
	if rep.Backward > 0 {
		line("note", "the clock went back %d times, so only the numbers of the entries give their order", rep.Backward)
	}
	plaintext.Printf(w, "OK\n")
}
