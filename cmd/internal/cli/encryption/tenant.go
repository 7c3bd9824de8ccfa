package encryption

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"path"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"chancery/api/rbac"
	"chancery/audit/activity"
	"chancery/cmd/internal/cli/client"
	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/cli/key"
	"chancery/cmd/internal/cmdline"
	"chancery/internal/exit"
	"chancery/internal/plaintext"
	"chancery/kms"
	"chancery/kms/blob"
	"chancery/kms/kmsapi"
	"chancery/kms/tenant"
)

func tenantCommand() *cobra.Command {
	c := &cobra.Command{Use: "tenant", Short: "Manage tenant keys, which programs create in a key family without a vote for each"}
	c.AddCommand(
		tenantListCommand(),
		tenantShowCommand(),
		tenantCreateCommand(),
		tenantActCommand(kmsapi.RotateTenantKey, "Add a version to a tenant key", &kms.TenantRequest{}),
		withReason(kmsapi.DisableTenantKey, "Disable a tenant key, so that only a crypto officer can enable it"),
		withReason(kmsapi.EnableTenantKey, "Enable a tenant key again, and cancel its destruction"),
		withReason(kmsapi.DestroyTenantKey, "Disable a tenant key now, and destroy it after its family's waiting period"),
		tenantRecoverCommand(),
	)

	return c
}

func tenantState(k kms.TenantDescription) string {
	state := plaintext.Visible(string(k.State))
	switch {
	case k.State == tenant.Doomed:
		return "disabled, destroyed on " + k.DestroyAt.Format(time.DateOnly)
	case k.State == tenant.Enabled && k.Stopped:
		return "stopped by its family"
	case k.State == tenant.Enabled && k.Object != nil && len(k.Names) == 0:
		return "hidden by another object of its label; destroy that, and enable this again"
	case k.State == tenant.Disabled && k.Held:
		return "disabled by a crypto officer"
	}

	return state
}

var tenantTable = cmdline.Table[kms.TenantDescription]{
	cmdline.ID("NAME", func(k kms.TenantDescription) string { return k.Name }),
	cmdline.Text("FAMILY", func(k kms.TenantDescription) string { return k.Family }),
	cmdline.State(nil, tenantState),
	cmdline.Number("VERSION", func(k kms.TenantDescription) int { return len(k.Versions) }),
	cmdline.ID("ID", func(k kms.TenantDescription) string { return k.ID }),
}

func tenantListCommand() *cobra.Command {
	var v client.View
	var family, text string
	var limit int
	c := &cobra.Command{
		Use: "list", Short: "List the tenant keys that you may use or read", Args: command.NoArgs,
		Example: "  chancery encryption tenant list --family customers",
		RunE: func(c *cobra.Command, _ []string) error {
			return v.List(c, kmsapi.ListTenantKeys, url.Values{"family": {family}, "q": {text}}, "keys", limit,
				func(w io.Writer, list kmsapi.TenantKeys) { tenantTable.Print(w, list.Keys) })
		},
	}

	v.Flags(c)
	familyFlag(c, &family, "only the keys below this encryption key")
	c.Flags().StringVar(&text, "search", "", "only keys with this text in a name or in the ID")
	c.Flags().IntVar(&limit, "limit", 1000, "maximum number of keys to list")
	command.CompleteFlag(c, "search", command.NoWords)
	return command.NeedsNone(c, "lists the caller's own keys; open to any authenticated caller")
}

func familyFlag(c *cobra.Command, family *string, usage string) {
	c.Flags().StringVar(family, "family", "", usage)
	command.CompleteFlag(c, "family", encryptionNames)
}

func tenantShowCommand() *cobra.Command {
	var v client.View
	var period string
	var asCSV bool

	c := &cobra.Command{Use: "show NAME|ID", Short: "Show a tenant key, its versions and who used it",
		Example: "  chancery encryption tenant show tenant-42 --period last-month"}
	c.RunE = command.WithName(func(c *cobra.Command, name string) error {
		if asCSV && v.JSON {
			return exit.Errorf(exit.Usage, "give --csv or --json, not both")
		}

		op := kmsapi.ShowTenantKey.Where(url.Values{"key": {name}, "period": {period}})
		if !asCSV {
			return v.Show(c, op, printTenant)
		}
		k, err := v.API.Get(c.Context(), op)
		if err != nil {
			return err
		}

		return key.WriteUses(c.OutOrStdout(), k.Uses)
	})

	v.Flags(c)
	c.Flags().StringVar(&period, "period", "", "the period to show uses for: today, 90d, last-month, 2026-Q4 or all; default 30d")
	c.Flags().BoolVar(&asCSV, "csv", false, "print only the uses, as CSV")
	command.CompleteArg(c, command.NoWords)
	command.CompleteFlag(c, "period", command.FixedWords(activity.Presets...))
	return command.Needs(c, rbac.ReadKeys)
}

func printTenant(w io.Writer, k kms.TenantDescription) {
	plaintext.Printf(w, "id\t%s\nnames\t%s\nfamily\t%s\n", k.ID, strings.Join(k.Names, " "), k.Family)
	cmdline.States{}.PrintRow(w, tenantState(k))
	client.Row(w, "created by", cmdline.Requester(k.Creator))
	if o := k.Object; o != nil {
		plaintext.Printf(w, "PKCS #11\t%s, %d bytes, label %s, under version %d of the family's key\n",
			o.Kind, o.Size, o.Label, k.FamilyVersion)
	}

	for i, created := range k.Versions {
		retired := ""
		if i+1 < k.Oldest {
			retired = ", retired"
		}
		plaintext.Printf(w, "version %d\tsince %s%s\n", i+1, created.Format(time.DateOnly), retired)
	}

	for _, u := range k.Uses {
		plaintext.Printf(w, "%s\t%d by %s, last at %s\n", u.Action, u.Count, cmdline.Requester(u.Requester), u.Last.Format(time.RFC3339))
	}
}

// tenantActCommand makes the command of an operation. Its caller binds further flags to the request.
func tenantActCommand(op kmsapi.TenantAction, short string, request *kms.TenantRequest) *cobra.Command {
	act := kms.TenantAct(path.Base(op.Path))
	var v client.View
	c := &cobra.Command{Use: string(act) + " NAME|ID", Short: short, Example: "  chancery encryption tenant " + string(act) + " tenant-42"}
	c.RunE = func(c *cobra.Command, args []string) (err error) {
		if request.Key, err = command.OneName(c, args); err != nil {
			return err
		}

		reply, err := v.API.PostReply(c.Context(), op, *request)
		if err != nil {
			return withWhoMay(act, err)
		}

		return v.Print(c, reply, func(w io.Writer, k kms.TenantDescription) {
			plaintext.Printf(w, "tenant key %s (%s): version %d, %s\n", k.Name, k.ID, len(k.Versions), tenantState(k))
		})
	}

	v.Flags(c)
	command.CompleteArg(c, command.NoWords)
	return command.Needs(c, op.Permission)
}

// withWhoMay explains the server's refusal of a creator's operation to a caller without the role encrypt, such as a crypto officer.
func withWhoMay(act kms.TenantAct, err error) error {
	answer, _ := errors.AsType[client.StatusError](err)
	lacksRole := answer.Status == http.StatusForbidden && strings.Contains(answer.Error(), string(rbac.EncryptData))
	if !lacksRole {
		return err
	}
	return fmt.Errorf("%w. Only the creators that a family's policy lists may %s its keys; "+
		"a crypto officer stops one with chancery encryption tenant disable", err, act)
}

func withReason(op kmsapi.TenantAction, short string) *cobra.Command {
	var request kms.TenantRequest
	c := tenantActCommand(op, short, &request)
	command.ReasonFlag(c, &request.Reason)
	return c
}

func tenantCreateCommand() *cobra.Command {
	var request kms.TenantRequest
	c := tenantActCommand(kmsapi.CreateTenantKey, "Create a tenant key in a family that lists you among its creators", &request)
	c.Use = "create NAME"
	familyFlag(c, &request.Family, "the family, if more than one has this name")
	c.Flags().BoolVar(&request.MACOnly, "hmac", false, "create a key for HMACs instead of encryption")
	return c
}

func tenantRecoverCommand() *cobra.Command {
	var request kms.TenantRequest
	var from string
	c := tenantActCommand(kmsapi.RecoverTenantKey, "Recover a tenant key that was lost in a restore, from one of its ciphertexts", &request)
	c.Use = "recover NAME --family KEY --from FILE"
	_, permissions, _ := strings.Cut(c.Long, "\n\n") // without the summary, which the help prints itself
	c.Long = "Only the header of the ciphertext is sent. If another key has the name by now, the recovered key still decrypts under it.\n" +
		"The server cannot know whether the key had been disabled or deleted: check that first.\n\n" + permissions
	c.Example += " --family customers --from invoice.sealed"

	post := c.RunE
	c.RunE = func(c *cobra.Command, args []string) error {
		if _, err := command.OneName(c, args); err != nil {
			return err
		}
		if request.Family == "" || from == "" {
			return exit.Errorf(exit.Usage, "give --family KEY and --from FILE")
		}

		err := convertFile(c, from, stdio, func(_ io.Writer, in io.Reader) error {
			head, err := io.ReadAll(io.LimitReader(in, blob.SearchLimit))
			if headers := blob.FindHeaders(head); len(headers) > 0 {
				request.Ciphertext = headers[0].Bytes()
			}
			return err
		})
		if err != nil {
			return err
		}
		if request.Ciphertext == nil {
			return fmt.Errorf("%s has no ciphertext of Chancery in its first MiB", from)
		}

		return post(c, args)
	}

	familyFlag(c, &request.Family, "the encryption key below which the key was created")
	c.Flags().StringVar(&from, "from", "", "a file with a ciphertext of the key, preferably of its newest version; - for standard input")
	command.ReasonFlag(c, &request.Reason)
	return c
}
