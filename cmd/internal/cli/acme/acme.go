// Package acme is chancery acme: provisioners, orders, accounts and external account keys.
package acme

import (
	"cmp"
	"fmt"
	"io"
	"net/url"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"chancery/acme"
	"chancery/acme/acmeapi"
	"chancery/acme/validation"
	"chancery/api"
	"chancery/api/rbac"
	"chancery/cmd/internal/cli/cert"
	"chancery/cmd/internal/cli/client"
	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/cmdline"
	"chancery/internal/doclink"
	"chancery/internal/exit"
	"chancery/internal/plaintext"
)

// Command returns chancery acme.
func Command() *cobra.Command {
	c := &cobra.Command{Use: "acme", Short: "Manage ACME provisioners, orders, accounts, external account keys and early renewal"}
	order := &cobra.Command{Use: "order", Short: "Find orders, see why one failed, and retest it"}
	cmdline.Lacks(order, "create", "ACME clients place orders; chancery cert issue gets a certificate without an order")
	order.AddCommand(orderList(), orderShow(), orderTest())
	account := &cobra.Command{Use: "account", Short: "Manage ACME accounts"}
	cmdline.Lacks(account, "create", "ACME clients register themselves; chancery acme eab create creates a key for registration")
	account.AddCommand(accountList(), accountShow(), accountDeactivate())
	eab := &cobra.Command{Use: "eab", Short: "Manage external account keys, which clients use to register (RFC 8555 §7.3.4)"}
	eab.AddCommand(eabCreate(), eabList(), eabShow(), eabRevoke())
	c.AddCommand(provisionerCommand(), order, account, eab, renewEarly())
	return c
}

var states = cmdline.States{string(acme.Invalid): "failed", "orphaned": "creator has no access"}

func problemText(p *acme.Problem) string {
	if p == nil {
		return ""
	}
	var text strings.Builder
	text.WriteString(string(p.Type[strings.LastIndex(string(p.Type), ":")+1:]) + ": " + p.Detail)
	for _, s := range p.Subproblems {
		text.WriteString("; " + cmp.Or(s.Identifier, &acme.Identifier{}).Value + ": " + s.Detail)
	}
	return text.String()
}

// stepView is a [validation.Step] with the member names that acme order test --json prints.
type stepView struct {
	After                int64 `json:"after_us"`
	What, Target, Result string
}

func orderList() *cobra.Command {
	var v client.View
	limit := 50
	ask := map[string]*string{"status": new(string), "account": new(string), "name": new(string)}
	c := &cobra.Command{
		Use: "list", Short: "Find orders, newest first", Args: command.NoArgs,
		Example: "  chancery acme order list --state failed\n  chancery acme order list --name www.lab.example",
		RunE: func(c *cobra.Command, _ []string) error {
			*ask["status"] = states.Stored(*ask["status"])
			q := url.Values{}
			for name, value := range ask {
				if *value != "" {
					q.Set(name, *value)
				}
			}

			return v.List(c, acmeapi.ListOrders, q, "orders", limit, func(w io.Writer, list acmeapi.OrderList) {
				orderTable.Print(w, list.Orders)
			})
		},
	}

	v.Flags(c)
	c.Flags().StringVar(ask["status"], "state", "", "pending, ready, processing, valid, or failed, which includes expired orders")
	command.CompleteFlag(c, "state", command.FixedWords("pending", "ready", "processing", "valid", "failed"))
	c.Flags().StringVar(ask["account"], "account", "", "only orders of the account with this `ID`")
	c.Flags().StringVar(ask["name"], "name", "", "only orders for exactly this `NAME`")
	c.Flags().IntVar(&limit, "limit", limit, "maximum number of results")
	return command.Needs(c, rbac.ReadCertificates)
}

var orderTable = cmdline.Table[acmeapi.Order]{
	cmdline.Text("NAMES", func(o acmeapi.Order) string { return client.JoinNames(o.Names) }),
	cmdline.State(states, func(o acmeapi.Order) string { return string(o.Status) }),
	cmdline.Time("CREATED", "", func(o acmeapi.Order) time.Time { return o.Created }),
	cmdline.ID("ORDER", func(o acmeapi.Order) string { return o.ID }),
	cmdline.Text("PROBLEM", func(o acmeapi.Order) string { return problemText(o.Problem) }),
}

func orderShow() *cobra.Command {
	var v client.View
	c := &cobra.Command{
		Use: "show ORDER|NAME", Short: "Show an order's outcome and how to fix it",
		Long: "Shows what this CA did to validate each name (DNS answers, addresses, redirects, status, TLS), " +
			"the requests that it refused,\n" +
			"and a remedy. ORDER is the ID at the end of the order's URL, or the URL; a problem's URL (its instance) works\n" +
			"too. NAME is a name that was ordered. If several orders have that name, they are listed.",
		Example: "  chancery acme order show www.lab.example\n  chancery acme order show 4bX0yJ1mQ2uF8sT7wZk3dA\n" +
			"  chancery acme order show https://ca.example/console/acme/problems/4bX0yJ1mQ2uF8sT7wZk3dA",
		RunE: command.WithName(func(c *cobra.Command, id string) error {
			if _, problem, ok := strings.Cut(id, "/acme/problems/"); ok {
				return showRefused(c, &v, problem)
			}
			return withOrder(c, &v, id, showOrder)
		}),
	}

	v.Flags(c)
	return command.Needs(c, rbac.ReadCertificates)
}

func showOrder(c *cobra.Command, v *client.View, id string) error {
	return v.Show(c, acmeapi.ShowOrder.For(id), func(w io.Writer, t acmeapi.Timeline) { printTimeline(w, &t) })
}

// showRefused shows the order of a request that was refused or, if it had none, the request.
func showRefused(c *cobra.Command, v *client.View, id string) error {
	reply, err := v.API.GetReply(c.Context(), acmeapi.ShowProblem.For(id))
	if err != nil {
		return fmt.Errorf("%w; problems that clients recover from automatically, like badNonce, are not kept", err)
	}

	if order := reply.Value.Order; order != "" {
		return showOrder(c, v, order)
	}

	return v.Print(c, reply, func(w io.Writer, r acmeapi.Incident) {
		printIncident(w, &r)
		plaintext.Printf(w, "what to do\t%s\n", r.Remedy)
	})
}

func printIncident(w io.Writer, r *acmeapi.Incident) {
	plaintext.Printf(w, "refused\t%s: %s from %s (%s)\n\t%s\n", r.At, r.Path, r.Client, r.Agent, problemText(r.Problem))
}

func printTimeline(w io.Writer, t *acmeapi.Timeline) {
	lines := [][2]string{
		{"order", t.Order.ID}, {"status", states.Shown(w, string(t.Order.Status))}, {"names", client.JoinNames(t.Order.Names)},
		{"made", t.Order.Created.UTC().Format(time.RFC3339)}, {"expires", t.Order.Expires.UTC().Format(time.RFC3339)},
		{"certificate", t.Order.Serial}, {"account", strings.TrimSpace(t.Account.ID + " " + strings.Join(t.Account.Contact, " "))},
		{"provisioner", t.Order.Provisioner}, {"group", t.Account.Group}, {"warning", t.Order.Warning},
	}
	if t.Order.Problem != nil {
		lines = append(lines, [2]string{"problem", problemText(t.Order.Problem)})
	}

	lines = append(lines, [2]string{"what to do", t.Remedy})
	for _, l := range lines {
		if l[1] != "" {
			plaintext.Printf(w, "%s\t%s\n", l[0], l[1])
		}
	}

	for _, a := range t.Authzs {
		how := ""
		if a.Approved {
			how = ", pre-approved"
		}
		plaintext.Printf(w, "\n%s\t%s%s\n", a.Name.Value, states.Shown(w, string(a.Status)), how)

		for _, ch := range a.Challenges {
			plaintext.Printf(w, "  %s\t%s  (%s)\n", ch.Type, states.Shown(w, string(ch.Status)), ch.ID)
			if ch.Problem != nil {
				plaintext.Printf(w, "\t%s\n", problemText(ch.Problem))
			}
			printTrace(w, ch.Steps)
		}
	}

	if len(t.Refused) > 0 {
		plaintext.Printf(w, "\n")
	}

	for _, r := range t.Refused {
		printIncident(w, &r)
	}
}

func printTrace[S validation.Step | stepView](w io.Writer, steps []S) {
	for _, step := range steps {
		s := validation.Step(step)
		plaintext.Printf(w, "    %s\t%s %s: %s\n",
			(time.Duration(s.After) * time.Microsecond).Round(100*time.Microsecond), s.What,
			s.Target, s.Result)
	}
}

func orderTest() *cobra.Command {
	var v client.View
	c := &cobra.Command{
		Use: "test ORDER|NAME", Short: "Try the challenges of an order again",
		Long: "Reports whether the names could be validated now. Nothing changes: a failed order stays failed, " +
			"and the client must create a\nnew one. Retries the challenges already attempted, or all if none was. " +
			"The client's responses must be in place.",
		Example: "  chancery acme order test 4bX0yJ1mQ2uF8sT7wZk3dA",
		RunE: command.WithName(func(c *cobra.Command, id string) error {
			return withOrder(c, &v, id, testOrder)
		}),
	}

	v.Flags(c)
	return command.Needs(c, rbac.ReadCertificates, rbac.IssueCertificates)
}

// attempt is the outcome of a challenge that was retried.
type attempt struct {
	Name      string `json:"name"`
	Challenge string `json:"challenge"`
	acmeapi.ChallengeTest
}

func testOrder(c *cobra.Command, v *client.View, id string) error {
	t, err := v.API.Get(c.Context(), acmeapi.ShowOrder.For(id))
	if err != nil {
		return err
	}

	all := []attempt{}
	for _, a := range t.Authzs {
		for _, ch := range toTest(a.Challenges) {
			result, err := v.API.Post(c.Context(), acmeapi.TestChallenge.For(ch.ID), api.Empty{})
			if err != nil {
				return err
			}
			all = append(all, attempt{Name: a.Name.Value, Challenge: ch.Type, ChallengeTest: result})
		}
	}

	bad := 0
	err = v.PrintItem(c, all, func(w io.Writer) {
		for _, one := range all {
			result := "proved"
			if !one.Proved {
				bad++
				result = one.Problem
			}
			plaintext.Printf(w, "%s %s\t%s\n", one.Name, one.Challenge, result)
			if one.Remedy != "" {
				plaintext.Printf(w, "  what to do\t%s\n", one.Remedy)
			}
			printTrace(w, one.Steps)
		}
	})
	if err == nil && bad > 0 {
		return fmt.Errorf("%d of %d challenges would fail now", bad, len(all))
	}

	return err
}

// toTest returns the challenges that the client chose or, if it chose none, all.
func toTest(all []acmeapi.Challenge) []acmeapi.Challenge {
	var tried []acmeapi.Challenge
	for _, ch := range all {
		if len(ch.Steps) > 0 || ch.Problem != nil {
			tried = append(tried, ch)
		}
	}
	if tried != nil {
		return tried
	}
	return all
}

func accountList() *cobra.Command {
	var v client.View
	limit := 50
	c := &cobra.Command{
		Use: "list", Short: "List accounts, newest first", Args: command.NoArgs, Example: "  chancery acme account list --limit 500",
		RunE: func(c *cobra.Command, _ []string) error {
			return v.List(c, acmeapi.ListAccounts, url.Values{}, "accounts", limit, func(w io.Writer, list acmeapi.AccountList) {
				accountTable.Print(w, list.Accounts)
			})
		},
	}

	v.Flags(c)
	c.Flags().IntVar(&limit, "limit", limit, "maximum number of results")
	return command.Needs(c, rbac.ReadCertificates)
}

var accountTable = cmdline.Table[acmeapi.Account]{
	cmdline.Text("CONTACT", func(a acmeapi.Account) string {
		return strings.ReplaceAll(strings.Join(a.Contact, ", "), "mailto:", "")
	}),
	cmdline.State(nil, func(a acmeapi.Account) string { return string(a.Status) }),
	cmdline.Time("CREATED", "", func(a acmeapi.Account) time.Time { return a.Created }),
	cmdline.Text("PROVISIONER", func(a acmeapi.Account) string { return a.Provisioner }),
	cmdline.Text("GROUP", func(a acmeapi.Account) string { return a.Group }).Minor(),
	cmdline.ID("ACCOUNT", func(a acmeapi.Account) string { return a.ID }),
}

func accountShow() *cobra.Command {
	var v client.View
	c := &cobra.Command{
		Use:     "show ACCOUNT|CONTACT",
		Short:   "Show an account and its refused requests",
		Example: "  chancery acme account show 4bX0yJ1mQ2uF8sT7wZk3dA",
		RunE: command.WithName(func(c *cobra.Command, id string) error {
			show := func(id string) error {
				return v.Show(c, acmeapi.ShowAccount.For(id), func(w io.Writer, a acmeapi.AccountDetail) { printAccount(w, &a) })
			}
			return client.ByIDOrName(id, show, func() (string, error) { return accountID(c, &v.API, id) })
		}),
	}

	v.Flags(c)
	return command.Needs(c, rbac.ReadCertificates)
}

func printAccount(w io.Writer, a *acmeapi.AccountDetail) {
	for _, l := range [][2]string{
		{"account", a.Account.ID}, {"status", string(a.Account.Status)}, {"contact", strings.Join(a.Account.Contact, " ")},
		{"made", a.Account.Created.UTC().Format(time.RFC3339)},
		{"provisioner", a.Account.Provisioner}, {"group", a.Account.Group}, {"binding", a.Account.Binding},
		{"key", a.Account.Thumbprint},
	} {
		if l[1] != "" {
			plaintext.Printf(w, "%s\t%s\n", l[0], l[1])
		}
	}

	for _, r := range a.Refused {
		printIncident(w, &r)
	}
}

func accountDeactivate() *cobra.Command {
	c := &cobra.Command{
		Use: "deactivate ACCOUNT", Short: "Deactivate an account permanently",
		Long: "Its key can no longer place orders. Its certificates stay valid; revoke them with chancery cert revoke --search " +
			"acct:ACCOUNT.",
		Example: "  chancery acme account deactivate 4bX0yJ1mQ2uF8sT7wZk3dA",
	}
	ending{op: api.DeactivateACMEAccount, done: "deactivated", idOf: refuseContact}.complete(c)
	return command.Needs(c, rbac.RevokeCertificates)
}

// ending permanently deactivates or revokes one object.
type ending struct {
	op   api.Action[api.ReasonRequest, api.Empty]
	done string
	idOf func(c *cobra.Command, r *client.Remote, name string) (string, error)
}

// complete gives a command its flags and its work.
func (e ending) complete(c *cobra.Command) {
	var r client.Remote
	var body api.ReasonRequest
	c.RunE = command.WithName(func(c *cobra.Command, word string) error {
		end := func(id string) error {
			if _, err := r.Post(c.Context(), e.op.For(id), body); err != nil {
				return err
			}
			return plaintext.Printf(c.OutOrStdout(), "%s: %s\n", id, e.done)
		}
		return client.ByIDOrName(word, end, func() (string, error) { return e.idOf(c, &r, word) })
	})

	r.Flags(c)
	command.ReasonFlag(c, &body.Reason)
}

func bindingState(b *acmeapi.Binding) string {
	switch {
	case b.Revoked != nil:
		return "revoked"
	case time.Now().After(b.Expires):
		return "expired"
	case b.Accounts > 0 && !b.Reusable:
		return "used"
	case b.Orphaned:
		return "orphaned"
	}

	return "valid"
}

func eabCreate() *cobra.Command {
	var v client.View
	var provisioner, group string
	var reusable bool
	lifetime := 7 * 24 * time.Hour
	c := &cobra.Command{
		Use: "create LABEL", Short: "Create an external account key",
		Long: "The key is shown once. Its accounts inherit the group's permitted names, and names that need no challenge\n" +
			"(docs/certificates/acme.md). LABEL says whom it is for. To set up a client with the key, see docs/clients/README.md.",
		Example: "  chancery acme eab create web-team\n  chancery acme eab create ansible --provisioner internal --group servers " +
			"--reusable --valid-for 720h",
		RunE: command.WithName(func(c *cobra.Command, label string) error {
			return v.Run(c, acmeapi.CreateBinding, acmeapi.BindingRequest{
				Label:       label,
				Provisioner: provisioner,
				Group:       group,
				Reusable:    reusable,
				Lifetime:    int64(lifetime / time.Second),
			}, func(w io.Writer, b acmeapi.Binding) { printNewKey(w, &b) })
		}),
	}

	v.Flags(c)
	c.Flags().StringVar(&provisioner, "provisioner", "", "provisioner that the key is for; default: the provisioner at /acme/directory")
	c.Flags().StringVar(&group, "group", "", "group of the provisioner that the accounts belong to")
	c.Flags().BoolVar(&reusable, "reusable", false, "allow any number of accounts instead of one")
	cmdline.ValidFor(c.Flags(), &lifetime, lifetime,
		"how long the key can be used to create accounts, at most 8784h; the accounts do not expire")
	return command.Needs(c, rbac.IssueCertificates)
}

// printNewKey prints an external account key, and how to use it.
func printNewKey(w io.Writer, b *acmeapi.Binding) {
	plaintext.Printf(w, "kid\t%s\nkey\t%s\nuntil\t%s\n", b.KID, b.Key, b.Expires)

	plaintext.Printf(w, "\nGive both values to an ACME client, with the directory %s\n", b.Directory)
	plaintext.Printf(w, "%s\n", "To keep renewing, the client also needs the root certificate and a timer. For each client, see: "+
		doclink.Command("docs/clients/README.md"))
}

func eabList() *cobra.Command {
	var v client.View
	limit := 50
	c := &cobra.Command{
		Use: "list", Short: "List external account keys, newest first", Args: command.NoArgs, Example: "  chancery acme eab list",
		RunE: func(c *cobra.Command, _ []string) error {
			return v.List(c, acmeapi.ListBindings, url.Values{}, "bindings", limit, func(w io.Writer, list acmeapi.BindingList) {
				bindingTable.Print(w, list.Bindings)
			})
		},
	}

	v.Flags(c)
	c.Flags().IntVar(&limit, "limit", limit, "maximum number of results")
	return command.Needs(c, rbac.ReadCertificates)
}

var bindingTable = cmdline.Table[acmeapi.Binding]{
	cmdline.Text("LABEL", func(b acmeapi.Binding) string { return b.Label }),
	cmdline.State(states, func(b acmeapi.Binding) string { return bindingState(&b) }),
	cmdline.Time("EXPIRES", "", func(b acmeapi.Binding) time.Time { return b.Expires }),
	cmdline.Text("PROVISIONER", func(b acmeapi.Binding) string { return b.Provisioner }),
	cmdline.Text("GROUP", func(b acmeapi.Binding) string { return b.Group }).Minor(),
	cmdline.Number("ACCOUNTS", func(b acmeapi.Binding) int { return b.Accounts }),
	cmdline.ID("KID", func(b acmeapi.Binding) string { return b.KID }),
}

func eabShow() *cobra.Command {
	var v client.View
	c := &cobra.Command{
		Use: "show KID|LABEL", Short: "Show an external account key, without its secret", Example: "  chancery acme eab show web-team",
	}
	c.RunE = command.WithName(func(c *cobra.Command, word string) error {
		b, err := bindings.Only(c, &v.API, word, url.Values{}, func(b acmeapi.Binding) bool { return b.KID == word || b.Label == word })
		if err != nil {
			return err
		}
		return v.PrintItem(c, b, func(w io.Writer) { printBinding(w, b) })
	})

	v.Flags(c)
	return command.Needs(c, rbac.ReadCertificates)
}

func printBinding(w io.Writer, b acmeapi.Binding) {
	allowed := "one"
	if b.Reusable {
		allowed = "any number"
	}

	client.Row(w, "label", b.Label)
	client.Row(w, "kid", b.KID)
	states.PrintRow(w, bindingState(&b))
	client.Row(w, "directory", b.Directory)
	client.Row(w, "provisioner", b.Provisioner)
	client.Row(w, "group", b.Group)
	client.Row(w, "accounts", fmt.Sprintf("%d, of %s allowed", b.Accounts, allowed))
	client.Row(w, "created", b.Created.UTC().Format(time.RFC3339))
	client.Row(w, "created by", cmdline.Requester(b.Creator))
	client.Row(w, "expires", b.Expires.UTC().Format(time.RFC3339))
}

func eabRevoke() *cobra.Command {
	c := &cobra.Command{
		Use: "revoke KID|LABEL", Short: "Revoke an external account key",
		Long:    "The key can no longer create accounts. Existing accounts are unaffected: use chancery acme account deactivate for those.",
		Example: "  chancery acme eab revoke web-team",
	}
	ending{op: api.RevokeACMEBinding, done: "revoked", idOf: bindingID}.complete(c)
	return command.Needs(c, rbac.IssueCertificates)
}

func renewEarly() *cobra.Command {
	var v client.View
	var search, issuer, why string
	var after, within time.Duration
	var waves int
	c := &cobra.Command{
		Use: "renew-early [SERIAL|NAME…]", Short: "Ask ACME clients and cert renew to renew early",
		Long: "Clients that support RFC 9773 (ARI) poll for their renewal window every few hours, and renew at a random moment between\n" +
			"--after and --within from now. For a mass revocation, run this first, and revoke when the clients have renewed:\n" +
			"chancery cert list state:valid. Certificates that are issued later are not affected. The command is safe to repeat.\n\n" +
			cert.NameHelp,
		Example: "  chancery acme renew-early --issuer issuing --within 48h --why https://status.example/2026-12\n" +
			"  chancery acme renew-early --search 'profile:tls-server state:valid'\n" +
			"  chancery acme renew-early 4f2a9c07d1e35b68 --within 1h",
		RunE: func(c *cobra.Command, args []string) error {
			given := 0
			for _, b := range []bool{len(args) > 0, search != "", issuer != ""} {
				if b {
					given++
				}
			}

			if given != 1 {
				return exit.Errorf(exit.Usage, "give serials, or --search SEARCH, or --issuer NAME; see chancery acme renew-early --help")
			}

			now := time.Now().UTC().Truncate(time.Second)
			body := api.RenewalsRequest{Start: now.Add(after), End: now.Add(within), Explanation: why}
			switch {
			case issuer != "":
				body.Issuer = issuer
				if waves > 1 {
					body.Waves = waves
				}
			case search != "":
				body.Query = search
			default:
				for _, s := range args {
					one, err := cert.Valid.Serial(c, &v.API, s)
					if err != nil {
						return err
					}
					body.Serials = append(body.Serials, one)
				}
			}

			return v.Run(c, api.RenewEarly, body, func(w io.Writer, out api.RenewalsResult) {
				which := "all certificates of " + issuer
				if out.Certificates != nil {
					which = fmt.Sprint(*out.Certificates, " certificates")
				}
				plaintext.Printf(w, "%s: to be renewed from %s to %s\n",
					which, now.Add(after).Format(time.RFC3339), now.Add(within).Format(time.RFC3339))
			})
		},
	}

	v.Flags(c)
	c.Flags().StringVar(&search, "search", "", "all certificates that match a search; preview it with chancery cert list")
	c.Flags().StringVar(&issuer, "issuer", "", "all certificates of a CA")
	c.Flags().IntVar(&waves, "waves", 1, "with --issuer: split the window into this many waves; each certificate is assigned to one")
	c.Flags().StringVar(&why, "why", "", "URL of a page that explains why")
	cmdline.Duration(c.Flags(), &after, "after", 0, "start of the renewal window, relative to now")
	cmdline.Duration(c.Flags(), &within, "within", 24*time.Hour, "end of the renewal window, relative to now")
	return command.Needs(c, rbac.RevokeCertificates)
}
