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
		Long: "Reads a snapshot of the database, even while the server is running, and recomputes the Merkle tree\n" +
			"from its entries; checks tiles, head and every checkpoint's signature; that each intent is closed\n" +
			"once; that certificates and done entries match one to one; and that officers signed what they\n" +
			"decided. With the database secret it also finds tables that somebody else has written to.\n" +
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

func showVerified(w io.Writer, rep integrity.NodeReport) {
	plaintext.Printf(w, `ledger       %s
id           %s
entries      %d, root %s
intents      %d: %d done, %d failed, %d orphaned, %d in flight
certificates %d, each with its own done entry; %d revocations, each with its entry
grants       %d by officers, each with their signatures
personal     %d values open their commitments, %d were erased
checkpoints  %d, the newest covers %d entries
witnesses    %d entries of the intent journal and %d anchored checkpoints agree
`, rep.Origin, rep.Ledger, rep.Size, rep.Root,
		rep.Intents, rep.Done, rep.Failed, rep.Orphans, rep.Open, rep.Certificates, rep.Revocations,
		rep.Grants, rep.Opened, rep.Erased, rep.Checkpoints, rep.Signed, rep.Journaled, rep.Anchored)

	if hashes := rep.Hashes; hashes.Checked+hashes.Stated > 0 {
		plaintext.Printf(w, "file hashes  %d checked by somebody besides the requester, %d only stated\n", hashes.Checked, hashes.Stated)
	}
	plaintext.Printf(w, "OK\n")

	if rep.Uses > 0 {
		plaintext.Printf(w, "batched      %d uses of keys, each under the root of its intent\n", rep.Uses)
	}
	if rep.Archived > 0 {
		plaintext.Printf(w, "archived     %d entries were read from the archive\n", rep.Archived)
	}
	if rep.Succeeds != "" {
		plaintext.Printf(w, "succeeds     ledger %s: compare with what you know of it\n", rep.Succeeds)
	}

	if rep.Recovered > 0 {
		plaintext.Printf(w, "recovered    %d (the officers approved continuing from an older database)\n", rep.Recovered)
	}
	if rep.Replaced > 0 {
		plaintext.Printf(w, "replaced     %d (the officers replaced lost HSMs and named a new checkpoint key)\n", rep.Replaced)
	}

	for _, x := range rep.Exported {
		plaintext.Printf(w, "exported     key %s at entry %d: the ledger does not see what that copy does\n", x.Key, x.Entry)
	}

	if rep.Keyless > 0 {
		plaintext.Printf(w, "note: the personal data of %d archived entries was not checked: it needs a database secret "+
			"that is not here, or was lost\n", rep.Keyless)
	}
	if rep.Backward > 0 {
		plaintext.Printf(w, "note: the clock went back %d times; the order of entries is their index\n", rep.Backward)
	}
}
