// Package trace has the command that shows and revokes all that descends from a credential.
package trace

import (
	"io"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"chancery/api/rbac"
	"chancery/cmd/internal/cli/client"
	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/cmdline"
	"chancery/feature/lineage"
	"chancery/internal/exit"
	"chancery/internal/period"
	"chancery/internal/plaintext"
	"chancery/ops/opsapi"
)

// tracer holds the flags of the command.
type tracer struct {
	view   client.View
	since  string
	revoke bool
	reason string
	yes    bool
}

// Command returns chancery trace.
func Command() *cobra.Command {
	var t tracer
	c := &cobra.Command{
		Use: "trace CREDENTIAL", Short: "Show or revoke everything that was obtained with a credential",
		Long: "After a leak, this lists everything that was obtained with a credential and is still valid: service accounts, pending\n" +
			"requests, invitations, external account keys, ACME accounts, and X.509 and SSH certificates with their renewals.\n" +
			"CREDENTIAL is one of:\n\n" +
			"  machine:NAME   officer:NAME   oidc:SUBJECT   login:NAME/ROLE   admin-token\n" +
			"  acme:ACCOUNT   eab:KID        invitation:ID  cert:SERIAL       ssh:SERIAL\n\n" +
			"--revoke revokes them all, and cannot be undone. First revoke the leaked account or token itself, or it can obtain\n" +
			"more.\n\n" +
			"Doubtful findings are listed separately. --revoke leaves them alone, and exits with code 1 while any are listed.\n" +
			"The column THROUGH gives the reason:\n\n" +
			"  its key logs in as ACCOUNT\n" +
			"    Revoking it would stop that service account. If the account is unaffected, first issue and install another\n" +
			"    certificate for the same key. Then revoke the listed certificate with --cause superseded.\n" +
			"  the key of a service account may be somebody else's\n" +
			"    If that key has leaked, use cert revoke --of-key. If it belongs to someone else, revoke the service account.\n" +
			"  after the name was given again\n" +
			"    It belongs to the new user or account of that name. If their credential is the one that leaked, specify --since\n" +
			"    with a time after they got the name.\n" +
			"  or its adopted namesake\n" +
			"    Two accounts of that name may have obtained it. Revoke it unless the adopted account uses it.\n\n" +
			"Findings without a reason are renewal chains whose origin is unknown, or, with --since, accounts that an older credential\n" +
			"has renewed or registered since then. Certificates that a CA for SPIRE or a service mesh has signed are not listed.\n" +
			"Among hundreds of thousands of device certificates, a search takes minutes.",
		Example: "  chancery trace machine:helpdesk\n" +
			"  chancery trace machine:helpdesk --since 2027-01-31 --revoke --reason \"token leaked\"",
		RunE: t.run,
	}

	t.view.Flags(c)
	c.Flags().StringVar(&t.since, "since", "",
		"only what the credential has obtained since this `TIME`: 2027-01-31 (UTC), 2027-01-31T08:00:00+01:00, or 36h for that long ago")
	c.Flags().BoolVar(&t.revoke, "revoke", false, "revoke everything that is listed")
	c.Flags().StringVar(&t.reason, "reason", "", "with --revoke: the reason, for the audit log")
	c.Flags().BoolVarP(&t.yes, "yes", "y", false, "with --revoke: do not ask for confirmation")
	return command.Needs(c, rbac.ReadCertificates)
}

func (t *tracer) run(c *cobra.Command, args []string) error {
	switch {
	case len(args) != 1:
		return exit.Errorf(exit.Usage, "give one CREDENTIAL, such as machine:NAME; see chancery trace --help")
	case t.revoke && t.view.JSON:
		return exit.Errorf(exit.Usage, "--json only lists; run the command again with --revoke and without --json")
	case !t.revoke && (t.reason != "" || t.yes):
		return exit.Errorf(exit.Usage, "--reason and --yes are for --revoke")
	}

	query := url.Values{"of": {args[0]}}
	if c.Flags().Changed("since") { // an empty one, as from a variable that is not set, must not mean all time
		since, err := parseSince(t.since, time.Now())
		if err != nil {
			return err
		}
		query.Set("since", since.UTC().Format(time.RFC3339))
	}
	search := opsapi.ListDescendants.Where(query)

	var found opsapi.Descendants
	err := t.view.Show(c, search, func(w io.Writer, response opsapi.Descendants) {
		found = response
		if len(found.Descendants) > 0 {
			descendantTable.Print(w, found.Descendants)
		}
	})
	if err != nil || t.view.JSON {
		return err
	}
	printNotes(c.ErrOrStderr(), args[0], found)

	if !t.revoke {
		return nil
	}
	return t.revokeAll(c, search, found)
}

// parseSince reads a date, a time, or a duration that is counted back from now.
func parseSince(text string, now time.Time) (time.Time, error) {
	since, err := period.ParseSince(text, now)
	if err != nil || since.IsZero() {
		return time.Time{}, exit.Errorf(exit.Usage, "--since: write %q as 2027-01-31, 2027-01-31T08:00:00+01:00 or 36h", text)
	}
	if since.After(now) {
		return time.Time{}, exit.Errorf(exit.Usage, "--since: %s is in the future", since.UTC().Format(time.RFC3339))
	}
	return since, nil
}

var descendantTable = cmdline.Table[lineage.Descendant]{
	cmdline.Text("KIND", func(d lineage.Descendant) string { return string(d.Kind) }),
	cmdline.Text("NAMES", func(d lineage.Descendant) string { return plaintext.Clip(strings.Join(d.Names, ", "), 60) }),
	cmdline.Time("EXPIRES", "never", func(d lineage.Descendant) time.Time { return d.Expires }),
	cmdline.Text("THROUGH", func(d lineage.Descendant) string { return d.Through }),
	cmdline.ID("ID", func(d lineage.Descendant) string { return d.ID }),
}

// printNotes says what the table does not show.
func printNotes(w io.Writer, credential string, found opsapi.Descendants) {
	if len(found.Descendants) == 0 {
		plaintext.Printf(w, "Nothing that still works was found for %s.\n", credential)
	}
	if found.HiddenAccounts > 0 {
		plaintext.Printf(w, "Service accounts that descend from it, and that only an administrator can see and revoke: %d\n",
			found.HiddenAccounts)
	}

	if len(found.Untraced) > 0 {
		plaintext.Printf(w, "--revoke leaves these to you, as they may not descend from it, or a service account depends on them:\n")
		descendantTable.Print(w, found.Untraced)

		if slices.ContainsFunc(found.Untraced, func(d lineage.Descendant) bool { return d.Kind == lineage.CertificateKind }) {
			plaintext.Printf(w,
				"If a certificate's key logs in as an unaffected account, first issue another certificate for the same key,\n"+
					"or the account is locked out. Then revoke the listed certificate with --cause superseded.\n")
		}
	}
}
