// Package serviceaccounts is chancery service-account: the access of programs to the API.
package serviceaccounts

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"chancery/admin"
	"chancery/admin/adminapi"
	"chancery/admin/quorum"
	"chancery/api/rbac"
	"chancery/cmd/internal/cli/client"
	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/cli/officer"
	"chancery/cmd/internal/cmdline"
	"chancery/hsmstore/hsmapi"
	"chancery/internal/exit"
	"chancery/internal/plaintext"
	"chancery/internal/textfile"
	"chancery/kms/kmsapi"
)

// Command returns chancery service-account.
func Command() *cobra.Command {
	c := &cobra.Command{
		Use: "service-account", Short: "Manage the API tokens and client certificates of programs",
		Long: "Each service account has roles, an expiry and an owner (its creator). It can do no more than its owner may grant,\n" +
			"and its owner cannot approve its requests. It cannot create other service accounts.",
	}
	c.AddCommand(serviceAccountNewToken(), serviceAccountAddCertificate(), serviceAccountList(), serviceAccountShow(),
		serviceAccountRenew(), serviceAccountRevoke(),
		serviceAccountRotate(), serviceAccountRenewOwn(), serviceAccountAdopt(), serviceAccountCfsslKey(), serviceAccountAWSKey())
	return c
}

// serviceAccountMaker is what both ways of granting access to a service account have in common.
type serviceAccountMaker struct {
	r             client.Remote
	roles         []string
	lifetime      time.Duration
	tokenLifetime time.Duration
	json          bool
}

func (m *serviceAccountMaker) flags(c *cobra.Command) {
	m.r.Flags(c)
	officer.RoleFlags(c, &m.roles)
	cmdline.ValidFor(c.Flags(), &m.lifetime, 90*24*time.Hour, "how long the credential is valid, at most 8784h")
	c.Flags().BoolVar(&m.json, "json", false, "print the server's response")
}

func (m *serviceAccountMaker) make(c *cobra.Command, name, certificate string) (none accountReply, _ error) {
	roles, err := officer.ParseRoles(m.roles)
	if err != nil {
		return none, err
	}
	m.warnOfMissingKeys(c, roles)
	if len(m.roles) == 0 {
		return none, exit.Errorf(exit.Usage, "give at least one --role")
	}

	return m.r.PostReply(c.Context(), adminapi.CreateServiceAccount, adminapi.ServiceAccountRequest{
		Name:          name,
		Roles:         m.roles,
		Lifetime:      int64(m.lifetime / time.Second),
		TokenLifetime: int64(wholeSeconds(m.tokenLifetime)),
		Certificate:   certificate,
	})
}

type accountReply = client.Reply[adminapi.ServiceAccount]

func reportCertificate(c *cobra.Command, reply accountReply, asJSON bool) error {
	if asJSON {
		return command.PrintJSON(c.OutOrStdout(), reply.JSON)
	}

	one := reply.Value
	return plaintext.Printf(c.OutOrStdout(), "%s: certificate of %s, until %s\n", one.ID, one.Name, one.Expires)
}

// warnOfMissingKeys catches a misspelt key. It refuses nothing, because scripts may create the key later.
func (m *serviceAccountMaker) warnOfMissingKeys(c *cobra.Command, roles []rbac.Assignment) {
	limited := slices.ContainsFunc(roles, func(a rbac.Assignment) bool { return a.Key != "" })
	if !limited {
		return
	}
	list, err := m.r.Get(c.Context(), hsmapi.ListKeys)
	if err != nil {
		return
	}

	known := map[string]bool{"": true}
	for _, k := range list.Keys {
		known[k.Name] = true
	}

	for _, a := range roles {
		if !known[a.Key] {
			known[a.Key] = true
			plaintext.Printf(c.ErrOrStderr(), "warning: there is no key %s yet; check the name, or let chancery connect create both\n",
				a.Key)
		}
	}
}

func serviceAccountNewToken() *cobra.Command {
	var m serviceAccountMaker
	var out string
	c := &cobra.Command{
		Use: "create NAME --role ROLE", Short: "Create a service account with an API token",
		Example: "  chancery service-account create ci --role signer,key=release --out ci.token\n" +
			"  chancery service-account create shop --role encrypt,key=orders --role decrypt,key=orders",
		Long: "The token is shown once, or written to a file (0600) with --out. Programs use it with chancery login --token-file.",
		RunE: func(c *cobra.Command, args []string) error {
			if len(args) != 1 {
				return exit.Errorf(exit.Usage, "give one NAME; see chancery service-account create --help")
			}
			return deliverToken(c, out, m.json, func() (accountReply, error) { return m.make(c, args[0], "") })
		},
	}

	m.flags(c)
	tokenLifetimeFlag(c, &m.tokenLifetime)
	command.OutOrStdoutFlag(c, &out, "new file for the token; default standard output")
	return command.Needs(c, rbac.ManageServiceAccounts)
}

func serviceAccountAddCertificate() *cobra.Command {
	var m serviceAccountMaker
	var file string
	c := &cobra.Command{
		Use: "add-certificate NAME --cert FILE --role ROLE", Short: "Grant access to a client certificate issued by this CA",
		Example: "  chancery service-account add-certificate deploy --cert deploy.pem --role registration-officer",
		Long: "The certificate, of profile tls-client, is presented to the admin listener (listen.admin) with --client-cert and " +
			"--client-key.\nIt is identified by its key and its issuer; a renewed certificate with the same key is accepted too.",
		RunE: func(c *cobra.Command, args []string) error {
			if len(args) != 1 || file == "" {
				return exit.Errorf(exit.Usage, "give one NAME and --cert FILE")
			}

			b, err := command.ReadFile(file)
			if err != nil {
				return fmt.Errorf("--cert: %w", err)
			}

			reply, err := m.make(c, args[0], string(textfile.Text(b)))
			if err != nil {
				return err
			}
			return reportCertificate(c, reply, m.json)
		},
	}

	m.flags(c)
	c.Flags().StringVar(&file, "cert", "", "the client certificate, PEM")
	return command.Needs(c, rbac.ManageServiceAccounts)
}

var accountTable = cmdline.Table[adminapi.ServiceAccount]{
	cmdline.ID("NAME", func(m adminapi.ServiceAccount) string { return m.Name }),
	cmdline.State(states, stateOf),
	cmdline.Text("ROLES", func(m adminapi.ServiceAccount) string { return plaintext.Roles(m.Roles) }),
	cmdline.Text("KIND", kindOf).Minor(),
	cmdline.Time("EXPIRES", "", func(m adminapi.ServiceAccount) time.Time { return m.Expires }),
	cmdline.Time("LAST USED", "never", func(m adminapi.ServiceAccount) time.Time { return *cmp.Or(m.LastUsed, &time.Time{}) }).Minor(),
	cmdline.Text("CREATED BY", creatorOf).Minor(),
	cmdline.ID("ID", func(m adminapi.ServiceAccount) string { return m.ID }),
}

func serviceAccountList() *cobra.Command {
	var r client.Remote
	var asJSON bool
	c := &cobra.Command{
		Use: "list", Short: "List API tokens and client certificates", Args: command.NoArgs,
		Example: "  chancery service-account list",
		RunE: func(c *cobra.Command, _ []string) error {
			reply, err := r.GetReply(c.Context(), adminapi.ListServiceAccounts)
			if err != nil {
				return err
			}
			if asJSON {
				return command.PrintJSON(c.OutOrStdout(), reply.JSON)
			}

			return accountTable.Write(c.OutOrStdout(), reply.Value.ServiceAccounts)
		},
	}

	r.Flags(c)
	c.Flags().BoolVar(&asJSON, "json", false, "print the server's response")
	return command.Needs(c, rbac.ReadServiceAccounts)
}

func serviceAccountShow() *cobra.Command {
	var v client.View
	c := &cobra.Command{Use: "show NAME|ID", Short: "Show a service account", Example: "  chancery service-account show shop"}
	c.RunE = command.WithName(func(c *cobra.Command, word string) error {
		m, err := findAccount(c.Context(), &v.API, word)
		if err != nil {
			return err
		}
		return v.PrintItem(c, m, func(w io.Writer) { printAccount(w, m) })
	})

	v.Flags(c)
	command.CompleteArg(c, accountNames)
	return command.Needs(c, rbac.ReadServiceAccounts)
}

func printAccount(w io.Writer, m adminapi.ServiceAccount) {
	client.Row(w, "name", m.Name)
	client.Row(w, "ID", m.Account)
	states.PrintRow(w, stateOf(m))
	if m.KeyProblem != "" {
		client.Row(w, "why", m.KeyProblem)
	}

	client.Row(w, "roles", plaintext.Roles(m.Roles))
	client.Row(w, "kind", kindOf(m))
	client.Row(w, "created", m.Created.UTC().Format(time.RFC3339))
	client.Row(w, "created by", creatorOf(m))
	client.Row(w, "expires", m.Expires.UTC().Format(time.RFC3339))
	client.Row(w, "last used", lastUseOf(m))
}

var states = cmdline.States{"active": "valid"}

func stateOf(m adminapi.ServiceAccount) string {
	switch {
	case m.Revoked != nil:
		return "revoked"
	case !m.Expires.After(time.Now()):
		return "expired"
	case m.KeyProblem != "":
		return "stopped"
	case m.Replaced != nil:
		return "replaced"
	}
	return "active"
}

func kindOf(m adminapi.ServiceAccount) string {
	kind := plaintext.Visible(string(m.Kind))
	if m.TokenLifetime > 0 && m.Replaced == nil {
		kind += ", renews until " + m.AccountEnds.UTC().Format(time.DateOnly)
	}
	return kind
}

func lastUseOf(m adminapi.ServiceAccount) string {
	if m.LastUsed == nil {
		return "never"
	}
	return m.LastUsed.UTC().Format(time.RFC3339)
}

func creatorOf(m adminapi.ServiceAccount) string {
	creator := cmdline.Requester(m.Owner)
	if m.Organisation {
		creator += " (now the organisation's)"
	}
	return creator
}

func serviceAccountCfsslKey() *cobra.Command {
	var file string
	c := &cobra.Command{
		Use: "cfssl-key --token-file FILE", Short: "Print the cfssl auth key for an API token", Args: command.NoArgs,
		Example: "  chancery service-account cfssl-key --token-file ci.token",
		Long: "Write it into auth_keys of cfssl's configuration (type standard). The server accepts it if its configuration has\n" +
			"cfssl_auth: true.",
		RunE: func(c *cobra.Command, _ []string) error {
			b, err := command.ReadFile(file)
			if err != nil {
				return exit.Errorf(exit.Usage, "--token-file: %w", err)
			}
			key, err := admin.MACKey(strings.TrimSpace(string(textfile.Text(b))))
			if err != nil {
				return exit.With(exit.Usage, err)
			}

			return plaintext.Printf(c.OutOrStdout(), "%x\n", key)
		},
	}

	c.Flags().StringVar(&file, "token-file", "", "`FILE` with the token, as chancery service-account create --out writes it")
	return command.NeedsNone(c, "derives a key from a token")
}

func serviceAccountRevoke() *cobra.Command {
	var r client.Remote
	var body adminapi.ServiceAccountRevocation
	c := &cobra.Command{
		Use: "revoke NAME|ID", Short: "Revoke a service account's access, or the admin token, immediately",
		Long: "The name admin-token revokes the admin token for good. The service accounts that it has created stop with it, unless\n" +
			"they belong to the organisation.",
		Example: "  chancery service-account revoke shop --reason leaked\n  chancery service-account revoke admin-token",
		RunE: func(c *cobra.Command, args []string) error {
			if len(args) != 1 {
				return exit.Errorf(exit.Usage, "give one NAME or ID, as chancery service-account list shows it")
			}
			body.Reason = command.OrNoReason(body.Reason)

			id, err := idToRevoke(c.Context(), &r, args[0])
			if err != nil {
				return err
			}
			if _, err := r.Post(c.Context(), adminapi.RevokeServiceAccount.For(id), body); err != nil {
				return err
			}

			done := "revoked"
			if body.Replaced {
				done = "its replaced credential is revoked"
			}

			return plaintext.Printf(c.OutOrStdout(), "%s: %s\n", args[0], done)
		},
	}

	r.Flags(c)
	command.ReasonFlag(c, &body.Reason)
	c.Flags().BoolVar(&body.Replaced, "replaced", false, "revoke only the credential that was replaced; "+
		"otherwise all credentials are revoked")
	command.CompleteArg(c, accountNames)
	return command.Needs(c, rbac.ManageServiceAccounts, rbac.ReadServiceAccounts)
}

var idPattern = regexp.MustCompile(`^[0-9a-f]{16}$`)

// idToRevoke returns the ID for a name or an ID.
func idToRevoke(ctx context.Context, r *client.Remote, word string) (string, error) {
	if idPattern.MatchString(word) || word == quorum.AdminToken {
		return word, nil
	}
	one, err := findAccount(ctx, r, word)
	return one.Account, err
}

// findAccount finds a service account by its name or an ID. Of the accounts with that name it takes the active one, or else the newest.
func findAccount(ctx context.Context, r *client.Remote, word string) (adminapi.ServiceAccount, error) {
	list, err := r.Get(ctx, adminapi.ListServiceAccounts)
	if err != nil {
		return adminapi.ServiceAccount{}, err
	}

	named := slices.DeleteFunc(list.ServiceAccounts, func(m adminapi.ServiceAccount) bool {
		return m.Name != word && m.ID != word && m.Account != word
	})
	active := slices.DeleteFunc(slices.Clone(named), func(m adminapi.ServiceAccount) bool {
		return m.Revoked != nil || !m.Expires.After(time.Now())
	})
	active = slices.CompactFunc(active, func(a, b adminapi.ServiceAccount) bool { return a.Account == b.Account })
	switch {
	case len(named) == 0:
		return adminapi.ServiceAccount{}, noAccount(word)
	case len(active) > 1:
		return adminapi.ServiceAccount{}, fmt.Errorf("%d service accounts have this name; give an ID from chancery service-account list",
			len(active))
	case len(active) == 1:
		return active[0], nil
	}

	return named[0], nil
}

func noAccount(name string) error {
	return cmdline.UnknownName(
		fmt.Errorf("there is no service account %s; chancery service-account list shows all", plaintext.Visible(name)))
}

var accountNames = client.NamesIn(adminapi.ListServiceAccounts, func(list adminapi.ServiceAccountList) (names []string) {
	for _, m := range list.ServiceAccounts {
		names = append(names, m.Name)
	}
	return names
})

// described returns an account as a request to the officers names it.
func described(m adminapi.ServiceAccount) admin.RenewedServiceAccount {
	return admin.RenewedServiceAccount{ID: m.Account, Name: m.Name, Owner: m.Owner, Roles: m.Roles}
}

func serviceAccountAWSKey() *cobra.Command {
	var r client.Remote
	var store string
	c := &cobra.Command{
		Use: "aws-key --token-file FILE", Short: "Print the AWS access key for an API token", Args: command.NoArgs,
		Example: "  chancery service-account aws-key --token-file shop.token",
		Long: "The server derives it from the token and its key aws-access. It has the roles of the token, and is valid as long as the\n" +
			"token is. A development server works without that key; generating the key there invalidates the access keys that were\n" +
			"printed before.",
		RunE: func(c *cobra.Command, _ []string) error {
			key, err := r.Get(c.Context(), kmsapi.ShowAccessKey)
			if err != nil {
				return err
			}

			text := fmt.Appendf(nil, "AWS_ACCESS_KEY_ID=%s\nAWS_SECRET_ACCESS_KEY=%s\n",
				plaintext.Visible(key.ID), plaintext.Visible(key.Secret))
			if store != "" {
				text = key.StoreFile(store)
			}

			_, err = c.OutOrStdout().Write(text)
			return err
		},
	}

	r.Flags(c)
	c.Flags().StringVar(&store, "xks", "", "print the file that the AWS console reads, for this external key store")
	return command.NeedsNone(c, "a machine asks for its own key")
}
