package cert

import (
	"bufio"
	"encoding/base64"
	"encoding/hex"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"chancery/api"
	"chancery/api/rbac"
	"chancery/ca"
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
		return plaintext.Printf(w, "%s.\n", v.sentence(done))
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
	v.Also = append(v.Also, more.Also...)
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
	escaped bool // what earlier revocations should have covered
	only    bool // nothing but the named certificates
	same    bool // with only and keyCompromise: and all with the same keys
	asJSON  bool
	yes     bool

	keyName  string
	except   []string                // versions of that key
	versions []api.CompromiseVersion // the versions of that key, as the preview found them

	sinceText string
	since     *time.Time // when the keys were compromised; nil if that is not known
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
	for _, b := range []bool{len(args) > 0, v.list != "", v.key != "", v.found != "", v.keyName != "", v.escaped} {
		if b {
			given++
		}
	}

	if given != 1 {
		return exit.Errorf(exit.Usage,
			"give serials, or --list FILE, --search SEARCH, --of-key KEY, --key-name NAME or --escaped; see %s --help", c.CommandPath())
	}
	if v.escaped && slices.ContainsFunc([]string{"cause", "since", "only", "same-key"}, c.Flags().Changed) {
		return exit.Errorf(exit.Usage, "--escaped completes earlier revocations as they were made; leave out --cause, --since and --only")
	}

	words, _ := files(args)
	if v.comment != "" && len(args) > 1 && slices.ContainsFunc(words, IsName) {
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

	args, err = v.confirmCoverage(c, args)
	if err != nil {
		return err
	}

	serials, paths := files(args)
	skipped, err := v.revokeFiles(c, paths, &sum)
	onlyFiles := len(paths) > 0 && len(serials) == 0
	if err == nil && !onlyFiles {
		err = v.revokeSelected(c, serials, &sum)
	}
	if command.IsDryRun(c.Context()) && skipped == nil {
		return err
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
	if !v.asJSON {
		v.printCovered(c.ErrOrStderr(), sum.Also)
	}
	if v.key != "" && err == nil {
		plaintext.Printf(c.ErrOrStderr(), "The key is blocked.\n")
	}
	if sum.OtherKinds > 0 {
		plaintext.Printf(c.ErrOrStderr(), "SSH certificates with the same key, revoked too: %d\n", sum.OtherKinds)
	}

	if err = errors.Join(err, skipped); err != nil {
		stopped, _ := errors.AsType[client.StatusError](err)
		sum.add(revocationView{SameKey: stopped.SameKey})
		printSameKey(c.ErrOrStderr(), sum.SameKey)
		if stopped.Status == http.StatusBadRequest && sum.Revoked == 0 {
			return err
		}
		return fmt.Errorf("%w; completed revocations remain in effect, and the command may be repeated", err)
	}

	if v.found != "" && sum.Revoked+sum.Already+len(sum.Failed) == 0 {
		return v.explainNoMatch(c)
	}

	printSameKey(c.ErrOrStderr(), sum.SameKey)
	if len(sum.Failed) > 0 {
		return fmt.Errorf("certificates that were not revoked: %d", len(sum.Failed))
	}
	if len(sum.SameKey) > 0 && !v.only {
		return fmt.Errorf("certificates with the same key that were not revoked: %d", len(sum.SameKey))
	}
	if len(sum.Unpublished) > 0 {
		return errors.New("not every revocation can be published, so clients still accept those certificates")
	}

	v.noteSameNames(c, args)
	return nil
}

// explainNoMatch fails a search that has revoked nothing, unless that is because it is being repeated.
func (v *revoker) explainNoMatch(c *cobra.Command) error {
	done, err := v.r.Get(c.Context(), api.ListCertificates.Where(url.Values{"q": {v.found + " state:revoked"}, "limit": {"1"}}))
	if err != nil {
		return err
	}
	if len(done.Certificates) > 0 {
		return nil
	}
	return exit.Errorf(exit.Usage,
		"no certificate that you may revoke matches %q, so nothing was revoked; try the search with %s cert list",
		v.found, command.Program())
}

// revokeSelected revokes the certificates of --key-name, or those that [revoker.eachRequest] selects.
func (v *revoker) revokeSelected(c *cobra.Command, serials []string, sum *revocationView) error {
	if v.keyName != "" {
		return v.revokeVersions(c, sum)
	}
	return v.eachRequest(c, serials, func(body api.BulkRequest) error { return v.post(c, body, sum) })
}

// eachRequest calls fn with the selection of --escaped, --of-key or --search, or with each batch of --list or the serials given.
func (v *revoker) eachRequest(c *cobra.Command, serials []string, fn func(api.BulkRequest) error) error {
	switch {
	case v.escaped:
		return fn(api.BulkRequest{Escaped: true})
	case v.key != "":
		key, err := keyText(v.key)
		if err != nil {
			return err
		}
		return fn(api.BulkRequest{Key: key})
	case v.found != "":
		return fn(api.BulkRequest{Query: v.found})
	}

	stdin := interrupt.Reader(c.Context(), c.InOrStdin())
	return v.serials(stdin, serials, func(batch []string) error { return fn(api.BulkRequest{Serials: batch}) })
}

// complete adds to a selection why its certificates are revoked.
func (v *revoker) complete(body api.BulkRequest) api.BulkRequest {
	body.Comment = v.comment
	if body.Escaped {
		return body
	}

	body.Reason = v.reason
	body.Only = v.only
	body.SameKey = body.SameKey || v.same
	body.Since = v.since
	return body
}

// post sends one request for revocations, and adds its outcome to sum.
func (v *revoker) post(c *cobra.Command, body api.BulkRequest, sum *revocationView) error {
	// If the officers must decide, the response is their request.
	op := api.Action[api.BulkRequest, revocationView](api.RevokeCertificates)
	one, err := v.r.Post(c.Context(), op, v.complete(body))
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
			"\n" + coverageHelp + "\n\n" +
			"With --since, signatures that were time-stamped before that time stay valid; without --since, all of the key's\n" +
			"signatures become invalid. The date applies to all certificates of the key, and you can make it earlier by running the\n" +
			"command again. The command first lists what the key has signed since that date; with --dry-run it does nothing else. A\n" +
			"certificate is for one version of a signing key; --key-name covers each version that has signed since the date, and\n" +
			"leaves the others usable.\n\n" +
			"Serials are accepted as openssl, browsers and lists write them. Given a file, the certificate itself is sent: that\n" +
			"also works for a certificate that the database does not have, as after a restore. Every end-entity certificate in the\n" +
			"file is revoked; the CA certificates of their chains are not.\n\n" + NameHelp,
		Example: "  chancery cert revoke 4F:2A:9C:07:D1:E3:5B:68 --cause superseded --reason \"moved to ACME\"\n" +
			"  chancery cert revoke server.pem --cause keyCompromise\n" +
			"  chancery cert revoke --key-name release --cause keyCompromise --since 2026-01-31 --dry-run",
		RunE: v.run,
	}

	v.flags(c)
	v.coverageFlags(c)
	c.Flags().BoolVar(&v.same, "same-key", false, "with --only and keyCompromise: do revoke the other certificates of the same keys")
	c.Flags().BoolVar(&v.escaped, "escaped", false, "all valid certificates that an earlier revocation covers; see chancery status")
	c.Flags().StringVar(&v.keyName, "key-name", "",
		"with keyCompromise: the `NAME` of a signing key; its versions that have signed since the date are revoked and blocked")
	c.Flags().StringSliceVar(&v.except, "except", nil, "with --key-name: a `VERSION` not to revoke, such as release.v3")
	c.Flags().StringVar(&v.sinceText, "since", "",
		"with keyCompromise: the `TIME` of the compromise: 2027-01-31 (UTC), 2027-01-31T08:00:00+01:00, or 36h for that long ago")
	c.Flags().BoolVar(&v.asJSON, "json", false, "print the outcome as JSON, with what a compromised key has signed")
	c.Flags().StringVar(&v.reason, "cause", "unspecified",
		"unspecified, keyCompromise, affiliationChanged, superseded, cessationOfOperation, "+
			"certificateHold or privilegeWithdrawn (RFC 5280 §5.3.1)")
	command.ReasonFlag(c, &v.comment)
	command.CompleteFlag(c, "cause", command.FixedWords(causes...))
	return command.Needs(c, rbac.RevokeCertificates)
}
