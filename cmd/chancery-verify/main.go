// Command chancery-verify checks an export of a Chancery audit log (chancery audit export) without Chancery: no database, no network, no
// HSM, and none of Chancery's own packages. It is the second implementation of the encodings; a test enforces that. Only chancery-verify
// watch uses the network, to apply the same checks to a running CA.
//
// Exit codes: 0 every promise that the export shows is kept; 1 the export cannot be read,
// is newer than this program, or the command line is wrong; 7 a promise is broken, and the first bad entry is named.
//
// The verifier makes one pass over the entries, alongside the certificates, which are sorted by their done
// entry. It keeps 40 bytes per certificate in memory.
package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"
	"unicode"

	"chancery/internal/safefile/userfile"
	"chancery/verifier/check"
	"chancery/verifier/evidence"
	"chancery/verifier/folder"
	"chancery/verifier/leaf"
)

// Exit codes.
const (
	exitOK     = 0
	exitError  = 1
	exitBroken = 7
)

// version is set by the Makefile.
var version = "unknown"

func main() { os.Exit(run(os.Args[1:], os.Stdout, os.Stderr)) }

const usage = `usage: chancery-verify --ledger ID [flags] FOLDER [FILE…]
       chancery-verify --ledger ID [flags] EVIDENCE.zip [FILE…]
       chancery-verify --ledger ID [--policy FILE] [--json] PROOF.json [FILE…]

Verifies the audit log that chancery audit export wrote to FOLDER, without Chancery: the
order and hashes of all entries, the signed checkpoints, that each use of a key has one outcome,
certificates and CRLs against their entries, and the officers' signatures. Each FILE (a certificate,
CRL or CMS signature in PEM or DER, or a report in JSON) must be recorded by exactly one entry.

Or verifies the file that chancery audit evidence wrote, packed or unpacked: the log in it in the
same way, and that its report and each of its tables follow from that log.

Or verifies the proof bundle of one entry, from the console or the API: that a signed
checkpoint contains it, and that it records each FILE. If the entry is the signature of a file
that a second builder, an approver or the server has checked, FILE can be that file as it was
sent for signing, such as a file of a Chancery release.

To follow a running CA, see chancery-verify watch --help.

Exit code 0: all is well. 7: a check failed; the first bad entry is named. 1: it is not verified,
because the input cannot be read, is incomplete, or is newer than this program.

Examples:
  chancery-verify --ledger 4f2a… ledger-export
  chancery-verify --ledger 4f2a… --trusted-checkpoint last-audit.txt december.zip
  chancery-verify --ledger 4f2a… proof.json www.pem

Flags:`

type settings struct {
	asJSON        bool
	signatures    bool
	anyLedger     bool
	missingCRLs   bool
	ledger, state string
	keysFrom      string
	archive       string
	policy        string
	trusted       []string
	replacements  []string
	folder        string
	files         []string
}

// list is a flag that may be given more than once.
type list []string

func (l *list) String() string     { return strings.Join(*l, ",") }
func (l *list) Set(v string) error { *l = append(*l, v); return nil }

func run(args []string, out, errs io.Writer) int {
	if isWatch(args) {
		return runWatch(context.Background(), args[1:], out, errs)
	}

	var s settings
	fl := flag.NewFlagSet("chancery-verify", flag.ContinueOnError)
	fl.SetOutput(errs)
	fl.Usage = func() { fmt.Fprint(errs, usage, "\n"); fl.PrintDefaults() }
	fl.BoolVar(&s.asJSON, "json", false, "print the report as JSON")
	fl.StringVar(&s.ledger, "ledger", "", "the audit log `ID`, 64 hexadecimal digits, from your own records")
	fl.BoolVar(&s.anyLedger, "any-ledger", false, "verify without --ledger; a log that was fabricated from the start then passes")
	fl.BoolVar(&s.missingCRLs, "allow-missing-crls", false, "accept an export that says that it lacks the newest CRL of an issuer")
	fl.Var((*list)(&s.trusted), "trusted-checkpoint",
		"`FILE` with a signed checkpoint or evidence that you have kept: the log must continue it; may be given more than once")

	fl.Var((*list)(&s.replacements), "replacement-key",
		"checkpoint `KEY` that replaced lost HSMs, 64 hexadecimal digits, from your own records; may be given more than once")
	fl.StringVar(&s.state, "state", "", "state `FILE`, which is read if it exists and then written, "+
		"so that the next run continues where this run stopped")
	fl.BoolVar(&s.signatures, "signatures", true, "verify the signature of each certificate; --signatures=false is ten times as fast")
	fl.StringVar(&s.keysFrom, "keys-from", "", "any proof `BUNDLE` of the same audit log, whose keys are used to verify a bare tlog-proof")
	fl.StringVar(&s.archive, "archive", "", "`FOLDER` with the archive or a copy of it, for an export that was made with --without-archive")
	fl.StringVar(&s.policy, "policy", "", "`FILE` that names witnesses (C2SP tlog-policy): their quorum must have cosigned the checkpoint")

	showVersion := fl.Bool("version", false, "print the version and exit")
	switch err := fl.Parse(args); {
	case errors.Is(err, flag.ErrHelp):
		return exitOK
	case err != nil:
		return exitError
	case *showVersion:
		fmt.Fprintln(out, "chancery-verify", version)
		return exitOK
	case fl.NArg() == 0:
		fl.Usage()
		return exitError
	}

	if name := emptyFlag(fl); name != "" {
		fmt.Fprintf(errs, "chancery-verify: --%s is empty, so it would check nothing; give it a value, or leave it out\n", name)
		return exitError
	}
	s.folder, s.files = fl.Arg(0), fl.Args()[1:]

	// An audit log's name ends with the first 16 digits. Taken as an ID, they would be reported as a forged audit log.
	if s.ledger != "" && len(s.ledger) != 64 {
		fmt.Fprintf(errs, "chancery-verify: --ledger needs all 64 digits of the ID, and has %d characters\n", len(s.ledger))
		return exitError
	}

	verify := s.verifyExport
	if isEvidence(s.folder) {
		verify = s.verifyEvidence
	} else if st, err := os.Stat(s.folder); err == nil && st.Mode().IsRegular() {
		return s.proof(out, errs)
	}

	report, err := verify()
	if err == nil && report.MissingCRLs > 0 && !s.missingCRLs {
		err = errMissingCRLs
	}

	var broken *check.Violation
	code := exitOK
	switch {
	case errors.As(err, &broken):
		code = exitBroken
	case err != nil:
		code = exitError
	}

	if s.asJSON {
		answer := struct {
			OK        bool             `json:"ok"`
			Violation *check.Violation `json:"violation,omitempty"`
			Error     string           `json:"error,omitempty"`
			result
		}{OK: err == nil, Violation: broken, result: report}
		if code == exitError {
			answer.Error = err.Error()
		}

		if jerr := printJSON(out, answer); jerr != nil {
			return exitError
		}

		return code
	}

	if err != nil {
		fmt.Fprintf(errs, "chancery-verify: %s: %s\n", s.folder, printable(err.Error()))
		return code
	}

	show(out, report)
	return code
}

var errMissingCRLs = errors.New("the newest CRL of an issuer is left out, as happens when it is replaced during the export; " +
	"export again, or add --allow-missing-crls")

// checkIdentified requires something from the auditor that says which audit log is meant. Anybody can make a log that is consistent.
func (s settings) checkIdentified(opt check.Options) error {
	namedByPolicy := opt.Policy != nil && opt.Policy.NamesLogs()
	if opt.Ledger != "" || opt.State != nil || namedByPolicy || s.anyLedger {
		return nil
	}
	return errors.New("--ledger is missing: give the audit log ID from your own records; --any-ledger accepts any log, even a forged one")
}

// emptyFlag names a flag that was given without a value, as by a script whose variable is not set.
func emptyFlag(fl *flag.FlagSet) (name string) {
	fl.Visit(func(f *flag.Flag) {
		if f.Value.String() == "" {
			name = f.Name
		}
	})
	return name
}

// proof verifies a proof bundle and returns the exit code.
func (s settings) proof(out, errs io.Writer) int {
	p, err := s.prove()
	var broken *check.Violation
	code := exitOK
	if errors.As(err, &broken) {
		code = exitBroken
	} else if err != nil {
		code = exitError
	}

	if s.asJSON {
		answer := struct {
			OK        bool             `json:"ok"`
			Violation *check.Violation `json:"violation,omitempty"`
			Error     string           `json:"error,omitempty"`
			check.Proven
		}{OK: err == nil, Violation: broken, Proven: p}
		if code == exitError {
			answer.Error = err.Error()
		}

		if printJSON(out, answer) != nil {
			return exitError
		}

		return code
	}

	if err != nil {
		fmt.Fprintf(errs, "chancery-verify: %s: %s\n", s.folder, printable(err.Error()))
		return code
	}

	fmt.Fprintf(out, "audit log    %s\nid           %s\n", printable(p.Origin), p.Ledger)
	fmt.Fprintf(out, "entry        %d, %s of %s, at %s\n", p.Index, p.Kind, p.Op, p.Time.Format("2006-01-02 15:04:05 MST"))
	fmt.Fprintf(out, "checkpoint   of %d entries with the hash %s, signed by the CA\n", p.Size, p.Root)
	showCosignatures(out, p.Cosigned)
	if p.Replaced != nil {
		showReplacement(out, *p.Replaced)
	}

	if u := p.Use; u != nil {
		fmt.Fprintf(out, "use          %d: %s by %s, result released: %v\nsubject      %s\nkey          %s\n",
			u.Position, printable(u.Action), printable(u.Requester), u.Released, u.Subject, u.Key)
		for _, line := range u.Note {
			fmt.Fprintf(out, "note         %s\n", printable(line))
		}
	}

	if f := p.Signed; f != nil {
		fmt.Fprintf(out, "signed file  SHA-256 %s\nkey          %s\n", f.SHA256, f.Key)
		fmt.Fprintf(out, "requested by %s\nchecked by   %s\n", printable(f.Requester), printable(f.CheckedBy))
	}

	if p.Signed != nil && len(p.Files) == 0 {
		fmt.Fprintln(out, "no file was compared; to verify a file, name it after the proof")
	}
	for _, f := range p.Files {
		fmt.Fprintf(out, "recorded     %s\n", printable(f.Name))
		if f.IsSignature {
			fmt.Fprintln(out, "             as the signature; it is NOT the signed file")
		}
	}

	fmt.Fprintln(out, "OK")
	return code
}

func (s settings) prove() (p check.Proven, err error) {
	if s.state != "" || len(s.trusted) > 0 || s.archive != "" {
		return p, errors.New("--archive, --state and --trusted-checkpoint are for the folder of an export")
	}

	b, err := readFile(s.folder, check.MaxProof)
	if err == nil && bytes.HasPrefix(b, []byte("c2sp.org/tlog-proof")) {
		b, err = s.bundleAround(b)
	}
	if err != nil {
		return p, err
	}

	opt := check.Options{Ledger: strings.ToLower(s.ledger), ReplacementKeys: s.replacements}
	if opt.Policy, err = s.readPolicy(); err != nil {
		return p, err
	}

	if err := s.checkIdentified(opt); err != nil {
		return p, err
	}

	// The entry decides how the files are read, so the proof is first verified without them.
	if p, err = check.Proof(b, opt); err != nil {
		return p, err
	}

	for _, name := range s.files {
		file, err := readProvenFile(name, p.Signed)
		if err != nil {
			return p, err
		}
		opt.Files = append(opt.Files, file)
	}

	return check.Proof(b, opt)
}

// bundleAround completes a bare tlog-proof, which a receipt links to, with the entry 0 of another bundle.
func (s settings) bundleAround(proof []byte) ([]byte, error) {
	if s.keysFrom == "" {
		return nil, errors.New("a bare tlog-proof does not contain the audit log's keys; for a certificate, " +
			"fetch its URL with .json at the end; or add --keys-from with any proof bundle of this audit log")
	}

	b, err := readFile(s.keysFrom, check.MaxProof)
	if err != nil {
		return nil, err
	}

	var bundle map[string]any
	if err := json.Unmarshal(b, &bundle); err != nil || bundle["genesis"] == nil {
		return nil, fmt.Errorf("--keys-from %s is not a proof bundle", s.keysFrom)
	}
	bundle["proof"] = string(proof)
	return json.Marshal(bundle)
}

// printJSON escapes the characters that would control a terminal or reorder its text. Their value stays the same (RFC 8259 §7).
func printJSON(out io.Writer, v any) error {
	text, err := json.Marshal(v)
	if err != nil {
		return err
	}

	var escaped strings.Builder
	for _, r := range string(text) {
		if unicode.In(r, unicode.Cc, unicode.Bidi_Control) {
			fmt.Fprintf(&escaped, `\u%04x`, r)
		} else {
			escaped.WriteRune(r)
		}
	}

	_, err = fmt.Fprintln(out, escaped.String())
	return err
}

// printable keeps text from an export from moving the cursor of a terminal.
func printable(s string) string {
	return strings.Map(func(r rune) rune {
		if r < 0x20 || r >= 0x7f && r < 0xa0 || r == '\u2028' || r == '\u2029' || unicode.Is(unicode.Bidi_Control, r) {
			return '\uFFFD'
		}
		return r
	}, s)
}

// result is what was verified.
type result struct {
	check.Report
	Period *evidence.Summary `json:"period,omitempty"` // of evidence
}

// options reads the files that the flags and arguments name.
func (s settings) options() (opt check.Options, err error) {
	opt = check.Options{Ledger: strings.ToLower(s.ledger), Signatures: s.signatures, ReplacementKeys: s.replacements}
	if opt.Policy, err = s.readPolicy(); err != nil {
		return opt, err
	}

	for _, name := range s.trusted {
		b, err := readCheckpoint(name)
		if err != nil {
			return opt, err
		}
		opt.Trusted = append(opt.Trusted, check.Trusted{Name: name, Note: string(b)})
	}

	for _, name := range s.files {
		files, err := readArtefacts(name)
		if err != nil {
			return opt, err
		}
		opt.Files = append(opt.Files, files...)
	}

	return opt, nil
}

func (s settings) verifyExport() (r result, err error) {
	opt, err := s.options()
	if err != nil {
		return r, err
	}

	if s.state != "" {
		b, err := readFile(s.state, 4<<30)
		if err == nil {
			opt.State, err = check.DecodeState(b)
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return r, err
		}
	}

	if err := s.checkIdentified(opt); err != nil {
		return r, err
	}

	f, err := folder.Open(s.folder)
	if err != nil {
		return r, err
	}
	defer f.Close()

	if s.archive != "" {
		if err := f.UseArchive(s.archive); err != nil {
			return r, err
		}
	}

	report, state, err := check.Run(f, opt)
	r.Report = report
	if err != nil || s.state == "" {
		return r, err
	}
	b, err := state.Encode()
	if err != nil {
		return r, err
	}

	// An existing file has been read as a state above.
	return r, userfile.Output{Path: s.state, Kind: userfile.Own, Mode: userfile.Private}.Write(b)
}

func readFile(name string, most int64) ([]byte, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	b, err := io.ReadAll(io.LimitReader(f, most+1))
	if err == nil && int64(len(b)) > most {
		err = fmt.Errorf("%s has more than %d bytes", name, most)
	}
	return b, err
}

// maxArtefact bounds a certificate, CRL, signature or report, in bytes.
const maxArtefact = 256 << 20

// readArtefacts reads the PEM blocks of a file, or its one DER object.
func readArtefacts(name string) (files []check.File, err error) {
	b, err := readFile(name, maxArtefact)
	if err != nil {
		return nil, err
	}
	blocks, err := pemBlocks(b)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}

	for _, block := range blocks {
		if block.kind == "CERTIFICATE" || block.kind == "X509 CRL" || block.kind == "PKCS7" || block.kind == "CMS" {
			files = append(files, artefactsIn(name, block.der)...)
		}
	}

	if len(files) == 0 {
		if len(b) == 0 || b[0] != 0x30 && b[0] != '{' { // SEQUENCE, or JSON
			return nil, fmt.Errorf("%s is neither PEM nor DER of a certificate, CRL or signature, nor a report", name)
		}
		files = artefactsIn(name, b)
	}

	return files, nil
}

// artefactsIn returns an object, or what it bundles.
func artefactsIn(name string, der []byte) (files []check.File) {
	bundled := bundledCertificates(der)
	if bundled == nil {
		return []check.File{{Name: name, Hash: leaf.Sum(der)}}
	}

	for _, one := range bundled {
		files = append(files, check.File{Name: name, Hash: leaf.Sum(one)})
	}
	return files
}
