package signclient

import (
	"errors"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"chancery/internal/exit"
	"chancery/internal/plaintext"
	"chancery/signing/artefact/pdf"
)

// options are the flags of the sign command.
type options struct {
	path, key, format, out, reason string
	fields                         map[string]string
	timestamp, detached            bool
	wait, dry, asJSON              bool
	level                          pdf.Level
	request                        string    // officers were already asked
	at                             time.Time // the signing time written into the file
}

// stdout is the value of --out for standard output.
const stdout = "-"

// SignCommand is `sign FILE`. defaultKey is used without --key; "": it must be given.
func SignCommand(s Server, defaultKey string) *cobra.Command {
	var w options
	var request, level string
	c := &cobra.Command{
		Use: "sign FILE", Short: "Sign a program, package or document; the file stays on this machine",
		Long: "Hashes FILE locally, has the server sign the data that FILE's format requires with a key in the HSM cluster, " +
			"verifies the\nsignature, and only then writes it.\n\nFormats that embed signatures (pe, msi, cab, powershell, jar, kmod, " +
			"pdf, rpm, deb) are signed in place: the signed file replaces FILE\natomically. With --out, FILE is left unchanged. " +
			"A Release file produces InRelease next to it. All other files, formats that the key\n" +
			"does not sign, and any file with --detached get a detached signature: FILE.p7s (CMS), or FILE.asc with an OpenPGP key. " +
			"A detached\nsignature is never written to an --out that is named like a signed file. " +
			"A file whose content does not match its name is refused,\nwith the reason.\n\nExit code 5: officers must approve it first; " +
			"the message says how to fetch the signature afterwards.",
		Example: "  sign setup.exe --key release --timestamp\n" +
			"  sign contract.pdf --key document --field reason=Approved --out signed.pdf\n" +
			"  sign deed.pdf --key document --level B-LTA\n  sign notes.txt --key release --format ssh --field namespace=file\n" +
			"  sign app.jar --key release --wait --reason \"release 1.4\"",
		RunE: func(c *cobra.Command, args []string) error {
			if len(args) != 1 {
				return usage("give one FILE; see %s --help", c.CommandPath())
			}
			if w.key == "" {
				return usage("--key is needed: the name of the signing key")
			}
			if w.out == stdout && w.asJSON {
				return usage("--out - and --json both write to standard output; give --out a file")
			}

			w.path, w.at = args[0], time.Now().UTC().Truncate(time.Second)
			var err error
			if w.level, err = pdf.ParseLevel(level); err != nil {
				return usage("--level: %w", err)
			}
			if w.level == pdf.LevelB && w.timestamp {
				return usage("signatures at level B-B have no time-stamp; omit --timestamp")
			}

			w.timestamp = w.timestamp || w.level.Stamped()
			if request != "" {
				id, at, ok := strings.Cut(request, "@")
				t, err := time.Parse(time.RFC3339, at)
				if !ok || err != nil {
					return usage("--request must be ID@TIME, as printed by the command that made the request")
				}
				w.request, w.at = id, t
			}

			return run(c, s, w)
		},
	}

	f := c.Flags()
	f.StringVar(&w.key, "key", defaultKey, "name of the signing key")
	f.StringVar(&w.format, "format", "auto",
		"pe, msi, cab, powershell, jar, kmod, pdf, rpm, deb, inrelease, openpgp, cms, cms-attached, ssh, dsse, sigstore, jws, "+
			"cose or xml; auto: detect from FILE")
	f.BoolVar(&w.timestamp, "timestamp", false, "add a time-stamp (RFC 3161), so that the signature outlives the certificate")
	f.StringVar(&level, "level", "",
		"PAdES level of a PDF signature: B-B, B-T, B-LT (adds long-term validation data) or B-LTA (also time-stamps that data)")
	f.BoolVar(&w.detached, "detached", false, "leave FILE unchanged and write a detached signature")
	f.StringVar(&w.out, "out", "", "`FILE` to write, or - for standard output; the default depends on the format")

	f.StringToStringVar(&w.fields, "field", nil,
		"`name=value` option of the format, e.g. reason=Approved for pdf; may be given more than once")
	f.BoolVar(&w.wait, "wait", false, "wait until the officers have decided")
	f.BoolVar(&w.wait, "wait-approval", false, "the released name of --wait")
	f.Lookup("wait-approval").Hidden = true
	f.StringVar(&w.reason, "reason", "", "reason shown to the officers")
	f.StringVar(&request, "request", "", "`ID@TIME` of a request that officers have since approved")
	f.BoolVar(&w.dry, "dry-run", false, "only ask the server whether it would sign; nothing is written")
	f.BoolVar(&w.asJSON, "json", false, "print the result as JSON")
	return c
}

func usage(format string, args ...any) error {
	return exit.Errorf(exit.Usage, format, args...)
}

func visible(s string) string { return plaintext.Visible(s) }

var errNoSignature = errors.New("the server sent no signature")
