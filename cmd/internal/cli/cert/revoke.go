package cert

import (
	"bufio"
	"context"
	"encoding/base64"
	"encoding/hex"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"chancery/api"
	"chancery/api/rbac"
	"chancery/ca"
	"chancery/ca/certsearch"
	"chancery/cmd/internal/cli/client"
	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/cmdline"
	"chancery/internal/certfile"
	"chancery/internal/exit"
	"chancery/internal/interrupt"
	"chancery/internal/plaintext"
	"chancery/internal/serial"
	"chancery/internal/textfile"
	"chancery/sshca"
	"chancery/sshca/sshapi"
)

// revocationView sums up the responses to one or more revocation requests.
type revocationView struct {
	api.BulkResult
	ID      string `json:"id"` // of the proposal, if the officers must decide
	refused int    // certificates of files, and files that cannot be read
	held    bool   // the reason is certificateHold

	stopped  string                // why not everything was tried, for --json
	affected *api.CompromiseImpact // what was listed first, for --json
}

// print writes the outcome to standard output.
func (v *revocationView) print(w io.Writer, asJSON bool) error {
	if !asJSON {
		done := "revoked"
		if v.held {
			done = "put on hold"
		}
		if cmdline.IsTerminal(w) {
			return plaintext.Printf(w, "%s.\n", v.sentence(done))
		}
		return plaintext.Printf(w, "%d %s, %d were already, %d could not be\n", v.Revoked, done, v.Already, len(v.Failed)+v.refused)
	}

	out := struct {
		api.BulkResult
		Refused  int                   `json:"refused_in_files,omitzero"`
		Request  string                `json:"request,omitempty"`
		Affected *api.CompromiseImpact `json:"recalled,omitempty"`
		Error    string                `json:"error,omitempty"`
	}{v.BulkResult, v.refused, v.ID, v.affected, v.stopped}
	if out.Failed == nil {
		out.Failed = []api.BulkFailure{}
	}
	return plaintext.PrintJSON(w, out)
}

// sentence returns the outcome for a reader, without the numbers that are zero.
func (v *revocationView) sentence(done string) string {
	text := cmdline.Count(v.Revoked, "certificate") + " " + done
	if v.Already > 0 {
		text += fmt.Sprintf("; %d already revoked or on hold", v.Already)
	}
	if failed := len(v.Failed) + v.refused; failed > 0 {
		text += fmt.Sprintf("; %d failed", failed)
	}
	return text
}

func (v *revocationView) add(more revocationView) {
	v.ID = more.ID
	v.OtherKinds += more.OtherKinds
	v.Revoked, v.Already, v.Failed = v.Revoked+more.Revoked, v.Already+more.Already, append(v.Failed, more.Failed...)
	v.Unpublished = slices.Compact(slices.Sorted(slices.Values(append(v.Unpublished, more.Unpublished...))))
	for _, c := range more.SameKey {
		if !slices.ContainsFunc(v.SameKey, func(o api.Summary) bool { return o.Serial == c.Serial && o.Issuer == c.Issuer }) {
			v.SameKey = append(v.SameKey, c)
		}
	}
}

// certBatch is how many serials one request takes.
const certBatch = 1000

// maxFailures stops a run in which everything fails.
const maxFailures = 1000

// revoker revokes serials as they come.
type revoker struct {
	r       client.Remote
	reason  string // the cause, as RFC 5280 names it
	comment string // the text of --reason
	list    string
	key     string
	found   string
	same    bool // with keyCompromise: also revoke all with the same keys
	asJSON  bool
	yes     bool

	keyName  string
	except   []string                // versions of that key
	versions []api.CompromiseVersion // the versions of that key, as the preview found them

	sinceText string
	since     *time.Time // when the keys were compromised; nil if that is not known
	looked    bool       // what the compromise takes back has been listed
}

func (v *revoker) flags(c *cobra.Command) {
	v.r.Flags(c)
	c.Flags().StringVar(&v.list, "list", "", "`FILE` with one serial per line; - is standard input")
	c.Flags().StringVar(&v.found, "search", "", "all certificates that match a search; preview it with chancery cert list")
	c.Flags().StringVar(&v.key, "of-key", "",
		"all certificates with this key, which is then blocked: its SHA-256 in hex, "+
			"or a file of the public key (PEM or SSH), a certificate or a request")
}

// serials calls fn for each batch of serials of the arguments, or of the list.
func (v *revoker) serials(in io.Reader, args []string, fn func([]string) error) error {
	if v.list == "" {
		for len(args) > certBatch {
			if err := fn(args[:certBatch]); err != nil {
				return err
			}
			args = args[certBatch:]
		}
		return fn(args)
	}

	if v.list != "-" {
		f, err := os.Open(v.list)
		if err != nil {
			return fmt.Errorf("--list: %w", err)
		}
		defer f.Close()
		in = f
	}

	var batch []string
	given := false
	sc := bufio.NewScanner(textfile.Lines(in))
	for sc.Scan() {
		one := strings.TrimSpace(sc.Text())
		if serial.Clean(one) == "" {
			continue
		}

		given = true
		if batch = append(batch, one); len(batch) == certBatch {
			if err := fn(batch); err != nil {
				return err
			}
			batch = batch[:0]
		}
	}

	switch {
	case sc.Err() != nil:
		return fmt.Errorf("--list: %w", sc.Err())
	case !given:
		return exit.Errorf(exit.Usage, "--list: the list is empty, so nothing was revoked; give one serial per line")
	case len(batch) == 0:
		return nil
	}

	return fn(batch)
}

// minSplitBytes is the length of the shortest random serial, 64 bits.
const minSplitBytes = 8

// refuseSplitSerial refuses what looks like one serial that the shell has split at its spaces. An issuer that counts its
// serials has a certificate for each of the pieces. In ascending order they are such a list, as random bytes hardly ever are.
func refuseSplitSerial(args []string) error {
	if len(args) < minSplitBytes || slices.IsSorted(args) ||
		slices.ContainsFunc(args, func(a string) bool { return len(serial.Clean(a)) != 2 }) {
		return nil
	}
	return exit.Errorf(exit.Usage,
		"these %d arguments look like one serial with spaces: put it in quotes, or write 0x before each if they are separate", len(args))
}

func (v *revoker) run(c *cobra.Command, args []string) error {
	if err := refuseSplitSerial(args); err != nil {
		return err
	}

	given := 0
	for _, b := range []bool{len(args) > 0, v.list != "", v.key != "", v.found != "", v.keyName != ""} {
		if b {
			given++
		}
	}

	if given != 1 {
		return exit.Errorf(exit.Usage,
			"give serials, or --list FILE, or --search SEARCH, or --of-key KEY, or --key-name NAME; see %s --help", c.CommandPath())
	}

	words, _ := files(args)
	_, namesCause := spellCause(v.comment)
	hasText := v.comment != "" && !namesCause
	if hasText && len(args) > 1 && slices.ContainsFunc(words, IsName) {
		return exit.Errorf(exit.Usage, "not every argument is a serial or a file; if the text of --reason has spaces, put it in quotes")
	}

	if err := v.readCause(c); err != nil {
		return err
	}
	if err := v.checkKeyName(); err != nil {
		return err
	}

	var sum revocationView
	if v.same && v.reason != ca.KeyCompromise.String() {
		return exit.Errorf(exit.Usage, "--same-key requires --cause keyCompromise")
	}

	if err := v.readSince(c); err != nil {
		return err
	}

	args, err := v.resolveName(c, args)
	if err != nil {
		return err
	}

	args, err = v.lookFirst(c, args, &sum)
	if errors.Is(err, errOnlyLooked) {
		return nil
	}
	if err != nil {
		return err
	}

	args, paths := files(args)
	skipped, err := v.revokeFiles(c, paths, &sum)
	onlyFiles := len(paths) > 0 && len(args) == 0
	if err == nil && !onlyFiles {
		err = v.revokeSelected(c, args, &sum)
	}
	if err == nil && sum.ID != "" {
		if v.asJSON {
			err = sum.print(c.OutOrStdout(), true)
		} else {
			err = plaintext.Printf(c.OutOrStdout(),
				"%s\nRevoking this many needs the officers' approval. View the request with: chancery approve show %[1]s\n",
				sum.ID)
		}
		if skipped != nil {
			for line := range strings.SplitSeq(skipped.Error(), "\n") {
				plaintext.Printf(c.ErrOrStderr(), "%s\n", line)
			}
		}
		return errors.Join(err, exit.Errorf(exit.Pending, "%s waits for approval", plaintext.Visible(sum.ID)))
	}

	for _, f := range sum.Failed {
		plaintext.Printf(c.ErrOrStderr(), "%s: %s\n", f.Serial, f.Detail)
	}
	for _, why := range sum.Unpublished {
		plaintext.Printf(c.ErrOrStderr(), "%s\n", why)
	}

	if failure := errors.Join(err, skipped); failure != nil {
		sum.stopped = failure.Error()
	}
	sum.held = strings.EqualFold(v.reason, "certificateHold")
	if perr := sum.print(c.OutOrStdout(), v.asJSON); perr != nil {
		return perr
	}
	if v.key != "" && err == nil {
		plaintext.Printf(c.ErrOrStderr(), "The key is blocked.\n")
	}
	if sum.OtherKinds > 0 {
		plaintext.Printf(c.ErrOrStderr(), "SSH certificates with the same key, revoked too: %d\n", sum.OtherKinds)
	}

	if err = errors.Join(err, skipped); err != nil {
		if stopped, ok := errors.AsType[client.StatusError](err); ok {
			sum.add(revocationView{SameKey: stopped.SameKey})
		}
		printSameKey(c.ErrOrStderr(), sum.SameKey)
		return fmt.Errorf("%w; completed revocations remain in effect, and the command may be repeated", err)
	}

	if v.found != "" && sum.Revoked+sum.Already+len(sum.Failed) == 0 {
		plaintext.Printf(c.ErrOrStderr(), "warning: no certificate matches %q; try the search with %s cert list\n", v.found,
			command.Program())
	}

	if err := v.offerSameKey(c, sum.SameKey); err != nil {
		return err
	}
	if len(sum.Failed) > 0 {
		return fmt.Errorf("certificates that were not revoked: %d", len(sum.Failed))
	}
	if len(sum.Unpublished) > 0 {
		return errors.New("not every revocation can be published, so clients still accept those certificates")
	}

	return nil
}

// revokeSelected revokes the certificates of --key-name, --of-key, --search, --list or the serials given.
func (v *revoker) revokeSelected(c *cobra.Command, serials []string, sum *revocationView) error {
	switch {
	case v.keyName != "":
		return v.revokeVersions(c, sum)
	case v.key != "":
		key, err := keyText(v.key)
		if err != nil {
			return err
		}
		return v.post(c, api.BulkRequest{Key: key}, sum)
	case v.found != "":
		return v.post(c, api.BulkRequest{Query: v.found}, sum)
	}

	stdin := interrupt.Reader(c.Context(), c.InOrStdin())
	return v.serials(stdin, serials, func(batch []string) error { return v.post(c, api.BulkRequest{Serials: batch}, sum) })
}

// post sends one request for revocations, and adds its outcome to sum.
func (v *revoker) post(c *cobra.Command, body api.BulkRequest, sum *revocationView) error {
	body.Reason = v.reason
	body.Comment = v.comment
	body.SameKey = body.SameKey || v.same
	body.Since = v.since

	// If the officers must decide, the response is their request.
	op := api.Action[api.BulkRequest, revocationView](api.RevokeCertificates)
	one, err := v.r.Post(c.Context(), op, body)
	if err != nil {
		return err
	}

	sum.noteRevoked(body.Serials, one.Failed)
	sum.add(one)
	if len(sum.Failed) >= maxFailures {
		return errors.New("too many certificates cannot be revoked; stopping")
	}

	return nil
}

// keyText returns a key as the API takes it: hex, or the PEM of a file.
func keyText(s string) (string, error) {
	if len(s) == 64 && strings.Trim(strings.ToLower(s), "0123456789abcdef") == "" {
		return strings.ToLower(s), nil
	}
	if strings.HasPrefix(s, "SHA256:") {
		return "", exit.Errorf(exit.Usage, "an SSH fingerprint does not identify the key for X.509; give the file of the public key, "+
			"or use chancery ssh revoke --key, which blocks it for both and for good")
	}

	b, err := command.ReadFile(s)
	if hash, ok := sshKeyHash(b); ok {
		return hash, nil
	}

	var all []certfile.DER
	if err == nil {
		all, err = certfile.Objects(b)
	}

	for _, one := range all {
		if strings.HasSuffix(one.Kind, "PRIVATE KEY") {
			err = errors.New(
				"it contains a private key, which is never sent; give the certificate, or the public key (openssl pkey -pubout)")
		}
	}
	if err != nil {
		return "", fmt.Errorf("key %s: %w", s, err)
	}

	first := all[0] // fullchain.pem has the issuers after it
	if first.Kind == "" {
		return base64.StdEncoding.EncodeToString(first.Bytes), nil
	}

	return string(pem.EncodeToMemory(&pem.Block{Type: first.Kind, Bytes: first.Bytes})), nil
}

// sshKeyHash returns the SHA-256 of the SPKI, in hex, if a file has an SSH public key or certificate.
func sshKeyHash(file []byte) (hash string, ok bool) {
	key, err := sshapi.Read(file)
	if err != nil {
		return "", false
	}
	spki, ok := sshca.SPKIHash(key)
	return hex.EncodeToString(spki[:]), ok
}

func certRevoke() *cobra.Command {
	var v revoker
	c := &cobra.Command{
		Use: "revoke SERIAL|FILE.pem... | revoke NAME", Short: "Revoke certificates",
		Long: "Revocation is permanent, unless the cause is certificateHold. When the command exits, all revocations are in the\n" +
			"audit log; the CRLs have them within seconds. --list takes any number of serials. It is safe to repeat: existing\n" +
			"revocations are unchanged, but keyCompromise replaces another cause, and any cause replaces a hold.\n" +
			"After keyCompromise the key is blocked, its SSH certificates are revoked, and its other certificates are listed.\n\n" +
			"With --since, signatures that were time-stamped before that time stay valid; without --since, all of the key's\n" +
			"signatures become invalid. The date applies to all certificates of the key, and you can make it earlier by running the\n" +
			"command again. The command first lists what the key has signed since that date; with --dry-run it does nothing else. A\n" +
			"certificate is for one version of a signing key; --key-name covers each version that has signed since the date, and\n" +
			"leaves the others usable.\n\n" +
			"Serials are accepted as openssl, browsers and lists write them. Given a file, the certificate itself is sent: that\n" +
			"also works for a certificate that the database does not have, as after a restore. Every end-entity certificate in the\n" +
			"file is revoked; the CA certificates of their chains are not.\n\n" + NameHelp,
		Example: "  chancery cert revoke 4F:2A:9C:07:D1:E3:5B:68 --cause superseded --reason \"moved to ACME\"\n" +
			"  chancery cert revoke server.pem --cause keyCompromise --same-key\n" +
			"  chancery cert revoke --key-name release --cause keyCompromise --since 2026-01-31 --dry-run",
		RunE: v.run,
	}

	v.flags(c)
	c.Flags().BoolVar(&v.same, "same-key", false, "with keyCompromise: also revoke all other certificates that have the same keys")
	c.Flags().StringVar(&v.keyName, "key-name", "",
		"with keyCompromise: the `NAME` of a signing key; its versions that have signed since the date are revoked and blocked")
	c.Flags().StringSliceVar(&v.except, "except", nil, "with --key-name: a `VERSION` not to revoke, such as release.v3")
	c.Flags().StringVar(&v.sinceText, "since", "",
		"with keyCompromise: the `TIME` of the compromise: 2027-01-31 (UTC), 2027-01-31T08:00:00+01:00, or 36h for that long ago")
	c.Flags().BoolVarP(&v.yes, "yes", "y", false, "with a NAME, --since or --key-name: do not ask for confirmation")
	c.Flags().BoolVar(&v.asJSON, "json", false, "print the outcome as JSON, with what a compromised key has signed")
	c.Flags().StringVar(&v.reason, "cause", "unspecified",
		"unspecified, keyCompromise, affiliationChanged, superseded, cessationOfOperation, "+
			"certificateHold or privilegeWithdrawn (RFC 5280 §5.3.1)")
	command.ReasonFlag(c, &v.comment)
	c.Flag("reason").Usage += "; the name of a cause counts as --cause"
	command.CompleteFlag(c, "cause", command.FixedWords(causes...))
	return command.Needs(c, rbac.RevokeCertificates)
}

func certHold() *cobra.Command {
	v := revoker{reason: "certificateHold"}
	c := &cobra.Command{
		Use: "hold SERIAL|FILE.pem... | hold NAME", Short: "Put certificates on hold",
		Example: "  chancery cert hold www.pem",
		RunE:    v.run,
		Long:    "They count as revoked until chancery cert release, or are revoked permanently with chancery cert revoke.\n\n" + NameHelp,
	}
	v.r.Flags(c)
	command.ReasonFlag(c, &v.comment)
	c.Flags().BoolVar(&v.asJSON, "json", false, "print JSON")
	c.Flags().StringVar(&v.list, "list", "", "`FILE` with one serial per line; - is standard input")
	return command.Needs(c, rbac.RevokeCertificates)
}

func certRelease() *cobra.Command {
	var r client.Remote
	var body api.ReasonRequest
	c := &cobra.Command{
		Use: "release SERIAL|FILE.pem|NAME...", Short: "Release certificates from hold",
		Long:    NameHelp,
		Example: "  chancery cert release 4f2a9c07d1e35b68",
		RunE: func(c *cobra.Command, args []string) error {
			if len(args) == 0 {
				return exit.Errorf(exit.Usage, "give at least one SERIAL")
			}
			if err := refuseSplitSerial(args); err != nil {
				return err
			}

			serials, err := serialsOf(args)
			if err != nil {
				return err
			}

			for _, text := range serials {
				which, err := onHold.Serial(c, &r, text)
				if err != nil {
					return err
				}

				one, err := r.Post(c.Context(), api.ReleaseCertificate.For(which), body)
				if err != nil {
					return fmt.Errorf("%s: %w", plaintext.Visible(text), err)
				}

				out := c.OutOrStdout()
				if err := plaintext.Printf(out, "%s is %s again\n", one.Serial, states.Shown(out, "good")); err != nil {
					return err
				}
			}

			return nil
		},
	}

	r.Flags(c)
	command.ReasonFlag(c, &body.Reason)
	return command.Needs(c, rbac.RevokeCertificates)
}

// keyChanger is what blocking and unblocking a key have in common.
func keyChanger(c *cobra.Command, ask func(r *client.Remote, c *cobra.Command, key, reason string) error) *cobra.Command {
	var r client.Remote
	var reason string
	c.RunE = func(c *cobra.Command, args []string) error {
		if len(args) != 1 {
			return exit.Errorf(exit.Usage, "give one KEY")
		}
		key, err := keyText(args[0])
		if err != nil {
			return err
		}
		return ask(&r, c, key, command.OrNoReason(reason))
	}

	r.Flags(c)
	command.ReasonFlag(c, &reason)
	return c
}

func certBlockKey() *cobra.Command {
	c := keyChanger(&cobra.Command{
		Use: "block-key KEY", Short: "Block a public key from being certified",
		Example: "  chancery cert block-key leaked.pem --reason \"found in a public repository\"",
		Long: "KEY is the SHA-256 of its SubjectPublicKeyInfo in hex, or a PEM file of the public key, of a certificate or of a\n" +
			"request. A blocked key cannot be certified, and cannot be used to renew or to log in. Its existing\n" +
			"certificates stay valid for others; chancery cert revoke --of-key revokes those too.",
	}, func(r *client.Remote, c *cobra.Command, key, reason string) error {
		out, err := r.Post(c.Context(), api.BlockKey, api.BlockRequest{Key: key, Reason: reason})
		if err != nil {
			return err
		}
		return plaintext.Printf(c.OutOrStdout(), "%s is blocked\n", out.Key)
	})

	return command.Needs(c, rbac.RevokeCertificates)
}

func certUnblockKey() *cobra.Command {
	c := keyChanger(&cobra.Command{
		Use: "unblock-key KEY", Short: "Unblock a public key",
		Example: "  chancery cert unblock-key www.pem --reason \"blocked by mistake\"",
		Long:    "KEY is its SHA-256 as chancery cert blocked-keys shows it, or a PEM file.",
	}, func(r *client.Remote, c *cobra.Command, key, reason string) error {
		hash, err := certsearch.KeyOf(key)
		if err != nil {
			return err
		}

		out, err := r.Post(c.Context(), api.UnblockKey.For(hex.EncodeToString(hash[:])), api.ReasonRequest{Reason: reason})
		if err != nil {
			return err
		}

		return plaintext.Printf(c.OutOrStdout(), "%s may have certificates again\n", out.Key)
	})

	return command.Needs(c, rbac.RevokeCertificates)
}

func certBlockedKeys() *cobra.Command {
	var v client.View
	c := &cobra.Command{
		Use: "blocked-keys", Short: "List blocked public keys", Args: command.NoArgs,
		Example: "  chancery cert blocked-keys",
		RunE: func(c *cobra.Command, _ []string) error {
			keys, err := fetchBlockedKeys(c.Context(), &v.API)
			if err != nil {
				return err
			}

			return v.PrintItem(c, api.BlockedPage{Keys: keys}, func(w io.Writer) {
				for _, k := range keys {
					plaintext.Printf(w, "%s  %s  %s\n", k.Key, k.At, k.Reason)
				}
			})
		},
	}

	v.Flags(c)
	return command.Needs(c, rbac.ReadCertificates)
}

func fetchBlockedKeys(ctx context.Context, r *client.Remote) ([]api.BlockedKey, error) {
	all := []api.BlockedKey{}
	for query := (url.Values{}); ; {
		page, err := r.Get(ctx, api.ListBlockedKeys.Where(query))
		if err != nil {
			return nil, err
		}
		all = append(append(all, page.Keys...), page.OfOtherKinds...)
		if page.Next == "" {
			return all, nil
		}

		next, err := url.Parse(page.Next)
		if err != nil {
			return nil, err
		}
		query = next.Query()
	}
}
