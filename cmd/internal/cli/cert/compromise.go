package cert

import (
	"cmp"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"chancery/api"
	"chancery/ca"
	"chancery/cmd/internal/cli/client"
	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/cmdline"
	"chancery/internal/crlentry"
	"chancery/internal/exit"
	"chancery/internal/interrupt"
	"chancery/internal/period"
	"chancery/internal/plaintext"
)

// How many signatures are listed one by one. All are counted.
const (
	listedAsText = 20
	listedAsJSON = 1000
)

// parseSince reads a date or a time, or a duration that is counted back from now.
func parseSince(text string, now time.Time) (time.Time, error) {
	// An empty text, as from a variable that is not set, must not turn into a compromise without a date.
	since, err := period.ParseSince(text, now)
	if err != nil || since.IsZero() {
		return since, exit.Errorf(exit.Usage,
			"--since: write %q as 2027-01-31, \"2027-01-31 08:00\" (both UTC), 2027-01-31T08:00:00+01:00 or 36h", text)
	}

	since = since.UTC().Truncate(time.Second)
	switch {
	case since.After(now):
		return since, exit.Errorf(exit.Usage, "--since: %s is in the future", since.Format(time.RFC3339))
	case since.Before(crlentry.Earliest):
		return since, exit.Errorf(exit.Usage, "--since: no CRL can have a date before %s", crlentry.Earliest.Format(time.DateOnly))
	}
	return since, nil
}

// readSince sets the date of the compromise, if --since is given.
func (v *revoker) readSince(c *cobra.Command) error {
	if !c.Flags().Changed("since") {
		return nil
	}

	switch {
	case v.reason != ca.KeyCompromise.String():
		return exit.Errorf(exit.Usage, "--since requires --cause keyCompromise")
	case v.found != "":
		return exit.Errorf(exit.Usage,
			"--since is for keys that you name: give serials, files, --list, --of-key or --key-name, not --search")
	}

	since, err := parseSince(v.sinceText, time.Now())
	if err != nil {
		return err
	}
	v.since = &since
	return nil
}

// errOnlyLooked ends the command after a preview that was all that it had to show.
var errOnlyLooked = errors.New("nothing was changed")

// lookFirst lists the impact of a compromise, and with --since or --key-name asks at a terminal whether to go on. It returns the serials,
// which it may have had to read from --list.
//
// Scripts that give none of --since, --dry-run and --json are not held up by it, and a listing that fails never keeps a stolen key valid.
// Only --key-name depends on the listing, which says which versions are meant.
func (v *revoker) lookFirst(c *cobra.Command, args []string, sum *revocationView) ([]string, error) {
	dry, _ := c.Flags().GetBool("dry-run")
	dated := v.since != nil
	atTerminal := command.AtTerminal(c.InOrStdin())
	named := v.keyName != ""
	onlyLooks := dry && (dated || named || v.asJSON)

	aboutKeys := v.reason == ca.KeyCompromise.String() && v.found == ""
	if onlyLooks && !aboutKeys {
		return nil, exit.Errorf(exit.Usage, "--dry-run --json lists the signatures that a compromise invalidates: "+
			"give --cause keyCompromise, no --search")
	}
	wanted := dated || named || v.asJSON || (dry || atTerminal) && v.list == ""
	if !aboutKeys || !wanted {
		return args, nil
	}

	args, err := v.readList(c, args)
	if err != nil {
		return nil, err
	}

	found, err := v.preview(c, args)
	switch {
	case onlyLooks && err != nil, interrupt.Err(c.Context()) != nil:
		return nil, errors.Join(err, interrupt.Err(c.Context()))
	case onlyLooks:
		return nil, cmp.Or(v.showPreview(c, found), errOnlyLooked)
	case err != nil && named:
		return nil, fmt.Errorf("nothing was revoked: %w; a serial or a certificate revokes one version without a listing", err)
	case err != nil:
		plaintext.Printf(c.ErrOrStderr(), "warning: cannot list what the key has signed: %s\n", err.Error())
	case v.asJSON:
		sum.affected = found
	case dated || found.Signed != nil:
		printCompromise(c.ErrOrStderr(), found)
	}

	if found != nil {
		v.versions = found.Versions
		warnOfOtherVersions(c.ErrOrStderr(), found.OtherVersions)
		warnOfEarlierIncident(c.ErrOrStderr(), found)
	}

	question := "Revoke, without a date?"
	if dated {
		question = "Revoke, with the date " + v.since.Format(time.RFC3339) + "?"
	}
	if (dated || named) && atTerminal && !v.yes && !command.Confirm(c, question) {
		return nil, errors.New("nothing was revoked")
	}
	return args, nil
}

// readList replaces --list by its serials, since standard input cannot be read twice.
func (v *revoker) readList(c *cobra.Command, args []string) ([]string, error) {
	if v.list == "" {
		return args, nil
	}

	err := v.serials(interrupt.Reader(c.Context(), c.InOrStdin()), nil, func(batch []string) error {
		args = append(args, batch...)
		return nil
	})
	v.list = ""
	return args, err
}

// preview asks the server what the compromise of the keys would take back.
func (v *revoker) preview(c *cobra.Command, args []string) (*api.CompromiseImpact, error) {
	serials, paths := files(args)
	ask := api.CompromiseRequest{Serials: serials, KeyName: v.keyName, Except: v.except, Since: v.since, Limit: listedAsText}
	if v.asJSON {
		ask.Limit = listedAsJSON
	}

	// A certificate in a file may be missing from the database, so it is asked for by its key.
	for _, path := range paths {
		certs, unreadable := certificatesToRevoke(path)
		if err := errors.Join(unreadable...); err != nil {
			return nil, err
		}
		for _, cert := range certs {
			key := ca.KeyOf(cert)
			ask.Keys = append(ask.Keys, hex.EncodeToString(key[:]))
		}
	}

	if v.key != "" {
		key, err := keyText(v.key)
		if err != nil {
			return nil, err
		}
		ask.Keys = append(ask.Keys, key)
	}

	if len(ask.Serials)+len(ask.Keys) > certBatch {
		return nil, fmt.Errorf("signatures are listed for at most %d certificates at once", certBatch)
	}

	found, err := v.r.Post(c.Context(), api.PreviewCompromise, ask)
	if err != nil {
		return nil, err
	}
	return &found, nil
}

func (v *revoker) showPreview(c *cobra.Command, found *api.CompromiseImpact) error {
	if v.asJSON {
		warnOfEarlierIncident(c.ErrOrStderr(), found)
		return plaintext.PrintJSON(c.OutOrStdout(), found)
	}

	printCompromise(c.OutOrStdout(), found)
	warnOfOtherVersions(c.ErrOrStderr(), found.OtherVersions)
	warnOfEarlierIncident(c.ErrOrStderr(), found)
	return plaintext.Printf(c.OutOrStdout(), "Nothing was changed.\n")
}

// warnOfEarlierIncident warns if the date is later than a revocation for a compromise that has none. That may have been another theft,
// and all of the key's signatures are refused for it until there is a date.
func warnOfEarlierIncident(w io.Writer, r *api.CompromiseImpact) {
	i := slices.IndexFunc(r.Certificates, func(c api.Summary) bool {
		undated := c.Revoked != nil && c.Revoked.Reason == ca.KeyCompromise.String() && c.Revoked.Since.IsZero()
		return undated && c.Revoked.At.Before(r.Since)
	})
	if i < 0 {
		return
	}

	c := r.Certificates[i]
	plaintext.Printf(w, "warning: certificate %s is compromised without a date, and has been revoked since %s. This later date makes its "+
		"signatures from before that revocation valid again; if a thief may have made some, give a date before the first of them\n",
		c.Serial, c.Revoked.At)
}

func printCompromise(w io.Writer, r *api.CompromiseImpact) {
	when := ""
	if !r.Since.IsZero() {
		when = " since " + r.Since.UTC().Format(time.RFC3339)
	}

	if len(r.Versions) > 0 {
		versionTable.Print(w, r.Versions)
	}
	plaintext.Printf(w, "Certificates that the key could use%s: %d\n", when, len(r.Certificates))
	table := cmdline.Align(w)
	for _, c := range r.Certificates[:min(len(r.Certificates), listedAsText)] {
		client.Row(table, "  "+c.Serial, c.Issuer, "until "+c.NotAfter.UTC().Format(time.DateOnly), stateOf(c), client.Whose(c))
	}
	table.Flush()
	if r.MoreCertificates || len(r.Certificates) > listedAsText {
		plaintext.Printf(w, "  … and more\n")
	}

	if r.KeysElsewhere > 0 {
		plaintext.Printf(w, "Keys that are not in the HSMs, so that their signatures are not known: %d\n", r.KeysElsewhere)
	}
	if r.SignedHidden {
		plaintext.Printf(w, "Listing the signatures needs the permission ledger.read.\n")
	}
	if r.Signed != nil {
		printSigned(w, r.Signed, when)
	}
}

func stateOf(c api.Summary) string {
	switch {
	case c.Revoked == nil:
		return "not revoked"
	case !c.Revoked.Since.IsZero():
		return "compromised since " + c.Revoked.Since.UTC().Format(time.RFC3339)
	}
	return "revoked (" + c.Revoked.Reason + ")"
}

// printUses lists signatures. The server knows the name of a file only if it was uploaded, so that column is often left out.
func printUses(w io.Writer, uses []api.KeyUse) {
	table := cmdline.Table[api.KeyUse]{
		cmdline.Time("TIME", "", func(u api.KeyUse) time.Time { return u.At }),
		cmdline.Number("ENTRY", func(u api.KeyUse) uint64 { return u.Entry }),
		cmdline.Text("FOR", func(u api.KeyUse) string { return cmdline.Requester(u.Requester) }),
	}
	if slices.ContainsFunc(uses, func(u api.KeyUse) bool { return u.File != "" }) {
		table = append(table, cmdline.Text("FILE", func(u api.KeyUse) string { return u.File }))
	}
	table = append(table, cmdline.Text("SHA-256", func(u api.KeyUse) string { return u.SHA256 }))
	table.Print(w, uses)
}

func printSigned(w io.Writer, s *api.KeySigned, when string) {
	plaintext.Printf(w, "Signatures%s: %d\n", when, s.Total)
	table := cmdline.Align(w)
	for _, r := range s.Requesters[:min(len(s.Requesters), listedAsText)] {
		client.Row(table, "  "+strconv.Itoa(r.Signatures), "for "+cmdline.Requester(r.Requester))
	}
	table.Flush()

	if len(s.Newest) > 0 {
		printUses(w, s.Newest)
	}

	if s.Total > len(s.Newest) {
		plaintext.Printf(w, "These are the newest. --dry-run --json lists %d, and the audit log has all.\n", listedAsJSON)
	}
	if s.Unsearched > 0 {
		plaintext.Printf(w, "There may be more: the time ran out before the audit log was searched below entry %d.\n", s.Unsearched)
	}
}
