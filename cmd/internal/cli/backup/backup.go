// Package backup has the commands for the backups of the database: chancery backup, and the key that opens them.
package backup

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"github.com/spf13/cobra"

	"chancery/api/rbac"
	"chancery/cmd/internal/cli/client"
	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/cmdline"
	"chancery/hsmstore/hsmapi"
	"chancery/internal/exit"
	"chancery/internal/plaintext"
	"chancery/internal/safefile/userfile"
	"chancery/ops/backup/sets"
)

// Command returns chancery backup.
func Command() *cobra.Command {
	c := writeCommand()
	c.Example = "  chancery backup"
	c.AddCommand(newKeyCommand())

	const kept = "backups are files in the folders and buckets of backup.to; chancery status says whether they are recent"
	cmdline.Lacks(c, "create", "chancery backup writes one")
	cmdline.Lacks(c, "list", kept)
	cmdline.Lacks(c, "show", kept)
	return c
}

func writeCommand() *cobra.Command {
	var r client.Remote
	var asked hsmapi.WriteBackup
	var asJSON bool
	c := &cobra.Command{
		Use: "backup", Short: "Back up the database, the journals and the wrapped keys now",
		Long: "Makes the server write a backup to each folder or bucket of backup.to, as it does every day. A backup is encrypted to\n" +
			"the recovery keys of backup.encrypt_to, and is read back to verify it. Exit code 1 if a destination did not get it. To\n" +
			"set up backups, run chancery backup new-key and add to the configuration file:\n\n" +
			"  backup:\n" +
			"    encrypt_to: [/etc/chancery/recovery.key.pub]\n" +
			"    to: [{name: other-site, folder: /mnt/other-site/chancery}]",
		Args: command.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			progress := command.ProgressOf(c)
			progress.Show("writing the backup")
			answer, err := r.Post(c.Context(), hsmapi.CreateBackup, asked)
			progress.End()
			if err != nil {
				return err
			}
			return report(c, answer, asJSON)
		},
	}

	r.Flags(c)
	c.Flags().BoolVar(&asJSON, "json", false, "print the server's response")
	c.Flags().BoolVar(&asked.StartOver, "start-over", false, "write even to a folder that was emptied, "+
		"or that holds backups of a later history")
	return command.Needs(c, rbac.ManageBackups)
}

// report prints the sets that were written, and returns the failures.
func report(c *cobra.Command, answer hsmapi.BackupSets, asJSON bool) error {
	var text strings.Builder
	var failures []error
	for _, set := range answer.Sets {
		to := plaintext.Visible(set.To)
		if set.Error != "" {
			failures = append(failures, fmt.Errorf("%s did not get the backup: %s", to, plaintext.Visible(set.Error)))
			continue
		}
		plaintext.Printf(&text, "%s: %s, %.1f MB\n", to, set.Name, max(float64(set.Bytes)/1e6, 0.1))
	}

	var err error
	if asJSON {
		err = plaintext.NewJSONEncoder(c.OutOrStdout()).Encode(answer)
	} else {
		err = plaintext.Printf(c.OutOrStdout(), "%s", plaintext.Verbatim(text.String()))
	}
	return errors.Join(append(failures, err)...)
}

func newKeyCommand() *cobra.Command {
	var out string
	c := &cobra.Command{
		Use: "new-key --out FILE", Short: "Generate the post-quantum recovery key, to which backups are encrypted",
		Example: "  chancery backup new-key --out recovery.key",
		Long: "Writes the private key to FILE (0600), and the public key to FILE.pub. The server gets only the public key, in\n" +
			"backup.encrypt_to. Keep the private key away from the server and from the backups: no backup can be decrypted without\n" +
			"it.",
		Args: command.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if out == "" {
				return exit.Errorf(exit.Usage, "give --out FILE")
			}
			private, public, err := sets.NewKey()
			if err != nil {
				return err
			}

			privateFile := userfile.Output{Path: out, Mode: userfile.Private}
			publicFile := userfile.Output{Path: out + ".pub", Kind: userfile.Matching("a public key of age", `^age1\S+\s*$`)}
			if err := publicFile.Check(); err != nil {
				return err
			}

			err = privateFile.Write(private)
			if errors.Is(err, fs.ErrExist) {
				return exit.Errorf(exit.Usage, "%s exists, and backups may need the key in it; name another file", out)
			}
			if err != nil {
				return err
			}
			if err := publicFile.Write(public); err != nil {
				return err
			}

			return plaintext.Printf(c.OutOrStdout(), "private key %s (keep it off the server), public key %s.pub\n", out, out)
		},
	}

	command.OutFlag(c, &out, "file for the private key")
	return command.NeedsNone(c, "generates a key on this machine")
}
