// Package encryption has the commands chancery encryption, encrypt, decrypt, reencrypt and kms-plugin.
package encryption

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/url"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"chancery/api"
	"chancery/api/rbac"
	"chancery/cmd/internal/cli/client"
	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/cli/key"
	"chancery/cmd/internal/cmdline"
	"chancery/hsmstore/hsmapi"
	"chancery/internal/plaintext"
	"chancery/kms"
	"chancery/kms/blob"
	"chancery/kms/kmsapi"
)

// Command returns chancery encryption.
func Command() *cobra.Command {
	c := &cobra.Command{Use: "encryption", Short: "Manage tenant keys, and find ciphertexts to re-encrypt",
		Long: "To create, list and rotate encryption keys, use chancery key. To trace a ciphertext, use chancery audit list --ciphertext."}
	cmdline.Lacks(c, "create", "chancery key create NAME --purpose encryption creates a key")
	cmdline.Lacks(c, "list", "chancery key list --usable lists the keys")
	cmdline.Lacks(c, "show", "chancery key show NAME --usage shows who uses a key")
	c.AddCommand(encryptionPendingCommand(), tenantCommand())
	return c
}

var encryptionNames = client.KeyNames(func(k hsmapi.Key) bool { return k.Purpose == "sealing" && !strings.Contains(k.Name, ".v") })

func findEncryptionKey(ctx context.Context, r *client.Remote, name string) (kms.Description, error) {
	list, err := r.Get(ctx, kmsapi.ListKeys)
	for _, k := range list.Keys {
		if k.Name == name && k.Purpose == "sealing" && len(k.Versions) > 0 {
			return k, nil
		}
	}

	unknown := cmdline.UnknownName(fmt.Errorf("there is no encryption key %s that you have a role for", plaintext.Visible(name)))
	return kms.Description{}, cmp.Or(err, unknown)
}

var eventTable = cmdline.Table[kms.Event]{
	cmdline.Time("TIME", "", func(e kms.Event) time.Time { return e.Time }),
	cmdline.Text("ACTION", func(e kms.Event) string { return key.ActionWord(e.Action) }),
	cmdline.Text("OUTCOME", func(e kms.Event) string { return e.Outcome }),
	cmdline.Text("REQUESTER", func(e kms.Event) string { return cmdline.Requester(e.Requester) }),
	cmdline.Text("KEY", func(e kms.Event) string { return e.ClusterKey }),
	cmdline.Text("ENTRY/POSITION", func(e kms.Event) string { return fmt.Sprintf("proof %d/%d", e.Done, e.Position) }),
	cmdline.Text("CIPHERTEXT", func(e kms.Event) string { return e.Ciphertext }),
	cmdline.Text("DETAILS", func(e kms.Event) string { return strings.Join(e.Note, " ") }),
}

// printPage prints events as a table, or as lines of JSON. It prints nothing if there are none.
func printPage(w io.Writer, events []kms.Event, asJSON bool) error {
	if !asJSON && len(events) > 0 {
		return eventTable.Write(w, events)
	}

	for _, e := range events {
		if err := plaintext.NewJSONEncoder(w).Encode(e); err != nil {
			return err
		}
	}
	return nil
}

// printEvents prints all pages of a list; path ends where a parameter can follow. It fails if the server knows the list to be incomplete:
// an empty list is taken as permission to retire a version.
func printEvents(c *cobra.Command, v *client.View, op api.Query[kms.Page], query url.Values) (n int, err error) {
	for before := uint64(0); ; {
		query.Set("before", fmt.Sprint(before))
		page, err := v.API.Get(c.Context(), op.Where(query))
		if err != nil {
			return n, err
		}

		n += len(page.Events)
		if err := printPage(c.OutOrStdout(), page.Events, v.JSON); err != nil {
			return n, err
		}

		before = page.Before
		switch {
		case before > 0:
		case page.UnknownBefore.IsZero():
			return n, nil
		default:
			return n, fmt.Errorf("the list may lack what was encrypted before %s, when the key was restored, imported or adopted, "+
				"or the database was recovered. Before you retire the version, look for older ciphertexts in your programs' data, "+
				"and re-encrypt them", page.UnknownBefore.UTC().Format(time.RFC3339))
		}
	}
}

// Trace lists all uses of the ciphertexts in a file, or of one that is given as text or by its ID.
func Trace(c *cobra.Command, v *client.View, file string) (err error) {
	ids := blob.Find([]byte(file))
	if len(ids) == 0 {
		err = convertFile(c, file, stdio, func(_ io.Writer, in io.Reader) error {
			head, err := io.ReadAll(io.LimitReader(in, blob.SearchLimit))
			ids = blob.Find(head)
			return err
		})
	}
	if err != nil || len(ids) == 0 {
		return cmp.Or(err, fmt.Errorf("%s has no ciphertext of Chancery in its first MiB", file))
	}

	for _, id := range ids {
		if n, err := printEvents(c, v, kmsapi.ShowHistory.For(id), url.Values{}); err != nil {
			return err
		} else if n == 0 {
			plaintext.Printf(c.ErrOrStderr(), "this audit log has no use of ciphertext %s\n", id)
		}
	}

	return nil
}

func encryptionPendingCommand() *cobra.Command {
	var v client.View
	var version int
	c := &cobra.Command{Use: "pending NAME --version N", Short: "List the ciphertexts of a key's version that have not been re-encrypted",
		Example: "  chancery encryption pending orders --version 1",
		Long: "A ciphertext leaves the list when the server re-encrypts it, whether or not the caller has stored the new one.\n" +
			"Exit code 1 if the audit log does not cover the whole lifetime of the version, as after a restore."}
	c.RunE = func(c *cobra.Command, args []string) error {
		name, err := command.OneName(c, args)
		if err == nil {
			_, err = printEvents(c, &v, kmsapi.ListPending.For(name), url.Values{"version": {fmt.Sprint(version)}})
		}
		return err
	}

	v.Flags(c)
	c.Flags().IntVar(&version, "version", 1, "the version of the key")
	command.CompleteArg(c, encryptionNames)
	return command.Needs(c, rbac.ReadAuditLog)
}
