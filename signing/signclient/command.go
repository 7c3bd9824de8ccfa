package signclient

import (
	"errors"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"chancery/formats/pdf"
	"chancery/formats/registry"
	"chancery/internal/exit"
	"chancery/internal/plaintext"
)

// options are the arguments and flags of the sign command.
type options struct {
	paths   []string
	exclude exclusions
	many    bool // there may be more than one signature, so a summary is printed, and --out is a folder

	key, format, reason    string
	fields                 map[string]string
	font, picture          string
	apkCertificate         string
	timestamp, noTimestamp bool
	detached               bool
	replace, inside        bool
	level                  pdf.Level

	upload, wait, dry, asJSON bool
	request                   string    // its approval was already asked for
	at                        time.Time // the signing time written into the file

	path, out string // see [options.of]
}

// of returns the options with the paths of one file.
func (w options) of(j job) options {
	w.path = j.path
	w.out = j.out
	w.detached = w.detached || j.detached
	return w
}

// stdout is the value of --out for standard output.
const stdout = "-"

const signHelp = `Hashes each FILE locally, has the server sign the data that its format requires with a key in the HSM cluster, verifies
the signature, and only then writes it. Wherever the format allows, a timestamp makes the signature outlive the certificate.

Formats that embed signatures, such as pe, msi, jar, pdf, nuget, apk and rpm, are signed in place: the signed file
replaces FILE atomically. Existing signatures by others are kept. With --out, FILE is left unchanged. A Release file
produces InRelease next to it. All other files, formats that the key does not sign, and any file with --detached get a
detached signature: FILE.p7s (CMS), or FILE.asc with an OpenPGP key. A detached signature is never written to an --out
that is named like a signed file. A file whose content does not match its name is refused, with the reason.

A FOLDER stands for all files below it: those that cannot embed a signature get a detached one. With --out or --format,
only the files that embed one are signed. Many files need one approval.
If a run is interrupted, the same command resumes it, and signs nothing twice.

Exit code 5: an approval or a second builder is missing; the message says how to continue.`

const signExamples = `  sign setup.exe --key release
  sign dist --key release --inside --wait --reason "release 1.4"
  sign contract.pdf --key document --field reason=Approved --out signed.pdf
  sign deed.pdf --key document --level B-LTA
  sign notes.txt --key release --format ssh --field namespace=file`

// SignCommand is `sign FILE|FOLDER…`. defaultKey is used without --key; "": it must be given.
func SignCommand(s Server, defaultKey string) *cobra.Command {
	var w options
	var request, level string
	c := &cobra.Command{
		Use:     "sign FILE|FOLDER...",
		Short:   "Sign programs, packages and documents; the files stay on this machine",
		Long:    signHelp + "\n\nA PDF takes these values of --field:\n\n" + strings.TrimRight(pdf.OptionsHelp(), "\n"),
		Example: signExamples,
		RunE: func(c *cobra.Command, args []string) error {
			if len(args) == 0 {
				return usage("give a FILE or a FOLDER; see %s --help", c.CommandPath())
			}

			w.noTimestamp = w.noTimestamp || c.Flags().Changed("timestamp") && !w.timestamp
			w.paths, w.many = expandPatterns(args)
			intoFolder := isFolder(w.out) || w.out != "" && os.IsPathSeparator(w.out[len(w.out)-1])
			w.many = w.many || len(w.paths) > 1 || isFolder(w.paths[0]) || w.inside || intoFolder
			if err := errors.Join(w.setLevel(level), w.setRequest(request), w.check(), w.exclude.check()); err != nil {
				return err
			}
			return run(c, s, w)
		},
	}

	f := c.Flags()
	f.StringVar(&w.key, "key", defaultKey, "name of the signing key")
	f.StringVar(&w.format, "format", "auto", strings.Join(registry.Names(), ", ")+"; auto: detect from FILE")
	f.BoolVar(&w.timestamp, "timestamp", false, "fail if the format or the CA cannot add a timestamp (RFC 3161)")
	f.BoolVar(&w.noTimestamp, "no-timestamp", false, "add no timestamp; the signature then expires with the key's certificate")
	f.StringVar(&level, "level", "",
		"PAdES level of a PDF signature: B-B, B-T, B-LT (adds long-term validation data) or B-LTA (also time-stamps that data)")
	f.BoolVar(&w.detached, "detached", false, "leave FILE unchanged and write a detached signature")
	f.BoolVar(&w.replace, "replace", false, "remove the signatures of others")
	f.BoolVar(&w.inside, "inside", false, "first sign the programs and other files inside ZIP, NuGet and MSIX packages")
	w.exclude.addFlag(c)
	f.StringVarP(&w.out, "out", "o", "",
		"`FILE` to write, or - for standard output; a folder for many files; the default depends on the format")

	f.Var(fieldFlag{&w.fields}, "field",
		"`name=value` option of the format, e.g. reason=Approved; pe:name=value is for one format only; may be given more than once")
	f.StringVar(&w.font, "font", "", "font `FILE` for the text of a visible PDF signature")
	f.StringVar(&w.picture, "picture", "", "PNG or JPEG `FILE` to show in a visible PDF signature")
	f.StringVar(&w.apkCertificate, "apk-certificate", "", "`FILE` with the certificate of an Android app's earlier releases")

	f.BoolVar(&w.upload, "upload", false, "send the files to the server, which checks the digests against them and keeps nothing")
	f.BoolVar(&w.wait, "wait", false, "wait for the approval, or for the second builder")
	f.StringVar(&w.reason, "reason", "", "reason shown to the approvers")
	f.StringVar(&request, "request", "", "`ID@TIME` of a request that has since been approved")
	f.BoolVar(&w.dry, "dry-run", false, "only ask the server whether it would sign; nothing is written")
	f.BoolVar(&w.asJSON, "json", false, "print the result as JSON")
	return c
}

func (w *options) setLevel(text string) (err error) {
	if w.level, err = pdf.ParseLevel(text); err != nil {
		return usage("--level: %w", err)
	}
	if w.level == pdf.LevelB && w.timestamp {
		return usage("signatures at level B-B have no time-stamp; omit --timestamp")
	}

	w.timestamp = w.timestamp || w.level.Stamped()
	w.noTimestamp = w.noTimestamp || w.level == pdf.LevelB
	if w.timestamp && w.noTimestamp {
		return usage("--no-timestamp contradicts --timestamp and the levels above B-B")
	}
	return nil
}

// timestampChoice returns the member timestamp of a request.
func (w options) timestampChoice() *bool {
	if !w.timestamp && !w.noTimestamp {
		return nil
	}
	return &w.timestamp
}

// setRequest reads --request. The request's time is the time of the signature, because some formats have it in what is signed.
func (w *options) setRequest(text string) error {
	w.at = time.Now().UTC().Truncate(time.Second)
	if text == "" {
		return nil
	}

	id, at, ok := strings.Cut(text, "@")
	t, err := time.Parse(time.RFC3339, at)
	if !ok || err != nil {
		return usage("--request must be ID@TIME, as printed by the command that made the request")
	}

	w.request = id
	w.at = t
	return nil
}

// check refuses flags that contradict each other.
func (w *options) check() error {
	switch {
	case w.key == "":
		return usage("--key is needed: the name of the signing key")
	case w.out == stdout && w.asJSON:
		return usage("--out - and --json both write to standard output; give --out a file")
	case w.many && (w.out == stdout || !isFolder(w.out) && registry.ImpliesEmbedded(w.out) || hasExtension(w.out, ".zip")):
		return usage("with a folder, several files or --inside, --out is the folder that gets the signed files")
	case w.inside && (w.detached || w.format != "auto" || w.level.Lasting()):
		return usage("--inside embeds each signature in the format of its file; omit --detached, --format and --level")
	}
	return nil
}

func usage(format string, args ...any) error {
	return exit.Errorf(exit.Usage, format, args...)
}

func visible(s string) string { return plaintext.Visible(s) }

var errNoSignature = errors.New("the server sent no signature")
