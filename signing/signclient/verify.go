package signclient

import (
	"bytes"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/spf13/cobra"

	"chancery/formats"
	"chancery/formats/trust"
	"chancery/internal/certfile"
	"chancery/internal/exit"
	"chancery/internal/interrupt"
	"chancery/internal/plaintext"
)

// verifyOptions are the flags of the verify command.
type verifyOptions struct {
	path, format, sig, trust, keyring, signer string
	offline, asJSON                           bool
}

// VerifyCommand is `verify FILE|FOLDER…`, which needs no server. roots names the file of trusted roots that is used without --trust; "":
// the roots of the system.
func VerifyCommand(roots func() (string, error)) *cobra.Command {
	var v verifyOptions
	c := &cobra.Command{
		Use: "verify FILE|FOLDER...", Short: "Check the signatures of files, without the server",
		Long: "Every signature in FILE, or its detached signature (FILE.p7s, FILE.asc, FILE.sig …), must be valid and chain to a\n" +
			"trusted root. The only exception is a vendor's Authenticode signature beside a trusted signature. A FOLDER stands for\n" +
			"the files below it that have a format with embedded signatures, or a detached signature beside them. With several\n" +
			"files, each gets one line. Revocation is checked against the CRL that the signer's certificate names; an unreachable\n" +
			"CRL is reported but is not an error. After a key compromise, only signatures that were time-stamped before the\n" +
			"compromise are valid, and none are if it has no date. Exit code 7: a signature is invalid, or there is none.",
		Example: "  verify setup.exe --roots root.pem\n  verify notes.txt --sig notes.txt.p7s --roots root.pem --offline\n" +
			"  verify app.deb --keyring packages.asc\n  verify dist --roots root.pem --json",
		RunE: func(c *cobra.Command, args []string) error {
			if len(args) == 0 {
				return usage("give a FILE or FOLDER; see %s --help", c.CommandPath())
			}

			if v.trust == "" {
				var err error
				if v.trust, err = roots(); err != nil {
					return err
				}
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
	f.StringVar(&v.trust, "trust", "", "the released name of --roots, which each program adds")
	f.Lookup("trust").Hidden = true
	f.StringVar(&v.keyring, "keyring", "", "`FILE` of trusted OpenPGP keys, as gpg exports them")
	f.StringVar(&v.signer, "signer", "",
		"PEM `FILE` of the expected signer's certificate and chain, for signatures that carry none (ssh, dsse)")
	f.BoolVar(&v.offline, "offline", false, "do not check whether certificates are revoked")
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

	for _, s := range r.Signatures {
		if !s.Valid && !s.Foreign {
			return exit.Errorf(exit.Verify, "%s: %s", v.path, visible(s.Problem))
		}
		if v.asJSON {
			continue
		}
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

	for _, e := range DetachedExtensions {
		signature, missing := readFile(f.Name()+e.Ending, maxDetached)
		if missing != nil {
			continue
		}
		format := v.format
		if format == "" {
			format = e.Format
		}
		return trust.File(f, format, signature, a)
	}

	return nil, err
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

	if !v.offline {
		a.Revoked = (&crlCache{ctx: c.Context()}).revoked
	}

	return a, nil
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
