package signclient

import (
	"bytes"
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"chancery/formats"
	"chancery/formats/trust"
	"chancery/internal/certfile"
	"chancery/internal/egress"
	"chancery/internal/exit"
	"chancery/internal/interrupt"
	"chancery/internal/plaintext"
)

// verifyOptions are the flags of the verify command.
type verifyOptions struct {
	path, format, sig, trust, keyring, signer string
	offline, allowChanges, asJSON             bool
	exclude                                   exclusions
}

// VerifyCommand is `verify FILE|FOLDER…`, which needs no server. roots names the file of trusted roots; "":
// the roots of the system.
func VerifyCommand(roots func() (string, error)) *cobra.Command {
	var v verifyOptions
	c := &cobra.Command{
		Use: "verify FILE|FOLDER...", Short: "Check the signatures of files, without the server",
		Long: "Every signature in FILE, or its detached signature (FILE.p7s, FILE.asc, FILE.sig …), must be valid and chain to a\n" +
			"trusted root. The only exception is a vendor's Authenticode signature beside a trusted signature. A FOLDER stands for\n" +
			"all files below it, and each must be signed unless it is excluded. Revocation is checked against the CRLs that the\n" +
			"certificates name. After a key compromise, only signatures that were time-stamped before the compromise are valid,\n" +
			"and none are if it has no date.\n\n" +
			"Exit code 7: a signature is invalid or missing, or the file was changed. Exit code 8: revocation could not be checked.",
		Example: "  verify setup.exe --roots root.pem\n  verify notes.txt --sig notes.txt.p7s --roots root.pem --offline\n" +
			"  verify app.deb --keyring packages.asc\n  verify dist --roots root.pem --exclude '*.md' --json",
		RunE: func(c *cobra.Command, args []string) error {
			if len(args) == 0 {
				return usage("give a FILE or FOLDER; see %s --help", c.CommandPath())
			}

			var err error
			if v.trust, err = roots(); err != nil {
				return err
			}

			paths, expanded := expandPatterns(args)
			if expanded || len(paths) > 1 || isFolder(paths[0]) {
				return v.runMany(c, paths)
			}

			v.path = args[0]
			return v.run(c)
		},
	}

	f := c.Flags()
	f.StringVar(&v.sig, "sig", "", "signature file, if the signature is not embedded in FILE")
	f.StringVar(&v.format, "format", "", "format of the signature; default: detect from FILE or the signature")
	f.StringVar(&v.keyring, "keyring", "", "`FILE` of trusted OpenPGP keys, as gpg exports them")
	f.StringVar(&v.signer, "signer", "",
		"PEM `FILE` of the expected signer's certificate and chain, for signatures that carry none (ssh, dsse)")
	f.BoolVar(&v.offline, "offline", false, "do not check whether certificates are revoked")
	f.BoolVar(&v.allowChanges, "allow-changes", false,
		"accept later changes that the file's platform tolerates, such as annotations in a PDF or files removed from a JAR")
	v.exclude.addFlag(c)
	f.BoolVar(&v.asJSON, "json", false, "print the report as JSON")
	return c
}

func (v *verifyOptions) run(c *cobra.Command) error {
	anchors, err := v.anchors(c)
	if err != nil {
		return err
	}

	f, err := open(v.path)
	if err != nil {
		return err
	}
	defer f.Close()

	done := showProgress(c, "reading "+v.path)
	r, err := interrupt.Call(c.Context(), func() (*trust.Report, error) { return v.examine(f, anchors) })
	done()
	if err := interrupt.Err(c.Context()); err != nil { // this says nothing about the signature
		return err
	}
	if err != nil {
		return exit.Errorf(exit.Verify, "%s: %w", v.path, err)
	}

	if v.asJSON {
		if err := plaintext.PrintJSON(c.OutOrStdout(), r); err != nil {
			return err
		}
	}

	if err := r.Err(); err != nil {
		return exit.Errorf(exitCodeOf(err), "%s: %s", v.path, visible(withRemedy(err)))
	}
	if v.asJSON {
		return nil
	}

	for _, s := range r.Signatures {
		if s.Foreign {
			plaintext.Printf(c.OutOrStdout(), "NOTE: %s is %s\n", v.path, foreignNote(s))
			printNotes(c.OutOrStdout(), s)
			continue
		}

		at := " at " + s.Time.Format(time.RFC3339)
		if s.Time.IsZero() {
			at = ""
		}
		if s.StampedBy != "" {
			at += ", as " + visible(s.StampedBy) + " says"
		}

		plaintext.Printf(c.OutOrStdout(), "OK: %s signed by %s%s\n", v.path, s.Signer, at)
		printNotes(c.OutOrStdout(), s)
	}

	return nil
}

// exitCodeOf tells a signature that is not valid from one that could not be checked.
func exitCodeOf(err error) int {
	if errors.Is(err, trust.ErrRevocationUnknown) {
		return exit.Unavailable
	}
	return exit.Verify
}

// withRemedy names the flag that accepts a failure, if there is one.
func withRemedy(err error) string {
	switch {
	case errors.Is(err, trust.ErrRevocationUnknown):
		return err.Error() + "; try again, or add --offline to skip this check"
	case errors.Is(err, trust.ErrUnsignedChange):
		return err.Error() + "; --allow-changes accepts that"
	}
	return err.Error()
}

func printNotes(w io.Writer, s trust.Verdict) {
	for _, note := range s.Notes {
		plaintext.Printf(w, "    %s\n", note)
	}
}

func foreignNote(s trust.Verdict) string { return "also signed by " + s.Signer + ", " + s.Problem }

// DetachedExtensions are the extensions of detached signatures, with the format where the signature itself does not show it.
var DetachedExtensions = []struct{ Ending, Format string }{
	{".p7s", ""}, {".asc", ""}, {".sig", ""}, {".sigstore.json", "sigstore"}, {".dsse.json", "dsse"}, {".jws", "jws"}, {".cose", "cose"},
	{".xmlsig", "xml"},
}

// examine looks for signatures in the file, and then beside it.
func (v *verifyOptions) examine(f *os.File, a trust.Anchors) (*trust.Report, error) {
	if v.sig != "" {
		signature, err := readFile(v.sig, maxDetached)
		if err != nil {
			return nil, err
		}
		return trust.File(f, v.format, signature, a)
	}

	r, err := trust.File(f, v.format, nil, a)
	if err == nil || !errors.Is(err, formats.ErrUnsigned) && !errors.Is(err, formats.ErrMalformed) &&
		!errors.Is(err, formats.ErrUnsupported) {
		return r, err
	}

	if beside := signaturesBeside(f.Name()); len(beside) > 0 {
		return v.examineDetached(f, beside[0], a)
	}
	return nil, err
}

// examineDetached checks a file against a signature that is named as in [DetachedExtensions].
func (v *verifyOptions) examineDetached(f *os.File, path string, a trust.Anchors) (*trust.Report, error) {
	signature, err := readFile(path, maxDetached)
	if err != nil {
		return nil, err
	}

	format := v.format
	for _, e := range DetachedExtensions {
		if strings.HasSuffix(path, e.Ending) {
			format = cmp.Or(format, e.Format)
		}
	}
	return trust.File(f, format, signature, a)
}

func (v *verifyOptions) anchors(c *cobra.Command) (a trust.Anchors, err error) {
	if v.trust != "" {
		a.Roots, err = rootsIn(v.trust)
	} else {
		a.Roots, err = x509.SystemCertPool()
	}
	if err != nil {
		return a, fmt.Errorf("trusted roots: %w", err)
	}

	if v.keyring != "" {
		if a.Keyring, err = readFile(v.keyring, maxDetached); err != nil {
			return a, fmt.Errorf("keyring: %w", err)
		}
	}

	if v.signer != "" {
		if a.Signer, err = certificates(v.signer); err != nil {
			return a, fmt.Errorf("signer: %w", err)
		}
	}

	a.AllowChanges = v.allowChanges
	if !v.offline {
		a.Revoked = newCRLCache(c.Context()).Revoked
	}

	return a, nil
}

func newCRLCache(ctx context.Context) *trust.CRLCache {
	return trust.NewCRLCache(ctx, egress.PublicClient())
}

func rootsIn(path string) (*x509.CertPool, error) {
	chain, err := certificates(path)
	if err != nil {
		return nil, err
	}
	pool := x509.NewCertPool()
	for _, c := range chain {
		pool.AddCert(c)
	}
	return pool, nil
}

// certificates reads a PEM file.
func certificates(path string) (out []*x509.Certificate, err error) {
	text, err := readFile(path, 16<<20)
	if err != nil {
		return nil, err
	}
	if out, err = certificatesIn(text); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	if len(out) == 0 {
		return nil, fmt.Errorf("%s contains no PEM certificate", path)
	}

	return out, nil
}

func certificatesIn(text []byte) (out []*x509.Certificate, err error) {
	if len(bytes.TrimSpace(text)) == 0 {
		return nil, nil
	}

	all, err := certfile.Certificates(text)
	if err != nil {
		return nil, err
	}

	var unread error
	for _, der := range all { // system bundles have roots that Go cannot read; nobody needs all of them
		c, err := certfile.Parse(der)
		if err != nil {
			unread = fmt.Errorf("certificate with %s: %w", certfile.Identify(der), err)
			continue
		}
		out = append(out, c)
	}

	if len(out) == 0 {
		return nil, unread
	}

	return out, nil
}

// maxDetached bounds a signature that accompanies its file, in bytes: some contain a copy of the file.
const maxDetached = 128 << 20

// readFile reads a file of a bounded size.
func readFile(path string, limit int64) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	b, err := io.ReadAll(io.LimitReader(f, limit+1))
	if err == nil && int64(len(b)) > limit {
		err = fmt.Errorf("%s is longer than %d MiB", path, limit>>20)
	}
	return b, err
}
