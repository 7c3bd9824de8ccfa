package signclient

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"chancery/formats"
	"chancery/formats/authenticode"
	"chancery/formats/cms"
	"chancery/formats/registry"
	"chancery/formats/trust"
	"chancery/internal/exit"
	"chancery/internal/interrupt"
	"chancery/internal/plaintext"
)

// verifySummary is the report on several files.
type verifySummary struct {
	Valid      bool           `json:"valid"` // there is a file, and none has failed
	Verified   int            `json:"verified"`
	Failed     int            `json:"failed"`
	PassedOver []string       `json:"passed_over"` // files of folders that hold no signature, and have none beside them
	Files      []verifiedFile `json:"files"`
}

// verifiedFile is the report on one file.
type verifiedFile struct {
	File       string          `json:"file"`
	Valid      bool            `json:"valid"`
	Problem    string          `json:"problem,omitempty"`
	Format     string          `json:"format,omitempty"`
	Signatures []trust.Verdict `json:"signatures,omitempty"`
}

// manyVerifier verifies files one after the other, with the same anchors, so that each CRL is fetched once.
type manyVerifier struct {
	options *verifyOptions
	command *cobra.Command
	anchors trust.Anchors
	summary verifySummary
}

func isFolder(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}

// runMany verifies files and folders. A file that fails does not keep the others from being checked.
func (v *verifyOptions) runMany(c *cobra.Command, paths []string) error {
	if v.sig != "" {
		return usage("--sig is the signature of one FILE; with several files, each signature must be beside its file")
	}

	anchors, err := v.anchors(c)
	if err != nil {
		return err
	}

	m := manyVerifier{options: v, command: c, anchors: anchors}
	m.summary = verifySummary{PassedOver: []string{}, Files: []verifiedFile{}}
	for _, path := range paths {
		switch {
		case isFolder(path):
			// With the separator, a link to a folder is followed if it is named itself.
			err = filepath.WalkDir(filepath.Clean(path)+string(filepath.Separator), m.visit)
		case isSignatureOf(path, func(file string) bool { return slices.Contains(paths, file) }):
			// A pattern such as dist/* names both a file and its signature.
		default:
			err = m.verify(path, false)
		}
		if err != nil {
			return err
		}
	}

	return m.finish()
}

// isSignatureOf reports whether path is named like the detached signature of a file for which exists is true.
func isSignatureOf(path string, exists func(file string) bool) bool {
	for _, e := range DetachedExtensions {
		if file, ok := strings.CutSuffix(path, e.Ending); ok && exists(file) {
			return true
		}
	}
	return false
}

func isRegular(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.Mode().IsRegular()
}

// visit deals with one entry below a folder. A link to a file stands for that file; links to folders are not followed.
func (m *manyVerifier) visit(path string, entry fs.DirEntry, err error) error {
	switch {
	case err != nil:
		m.record(verifiedFile{File: path, Problem: err.Error()})
	case entry.IsDir() && entry.Name() == ".git":
		return fs.SkipDir
	case entry.IsDir(), isSignatureOf(path, isRegular):
	case !isRegular(path):
		m.summary.PassedOver = append(m.summary.PassedOver, path)
	default:
		return m.verify(path, true)
	}
	return nil
}

// errPassedOver means that a file of a folder is not expected to be signed.
var errPassedOver = errors.New("the file is passed over")

// verify checks one file. It returns an error only if the command was interrupted.
func (m *manyVerifier) verify(path string, inFolder bool) error {
	done := showProgress(m.command, "reading "+path)
	report, err := interrupt.Call(m.command.Context(), func() (*trust.Report, error) { return m.examine(path, inFolder) })
	done()
	if err := interrupt.Err(m.command.Context()); err != nil {
		return err
	}

	switch {
	case errors.Is(err, errPassedOver):
		m.summary.PassedOver = append(m.summary.PassedOver, path)
	case err != nil:
		m.record(verifiedFile{File: path, Problem: err.Error()})
	default:
		m.record(verifiedFile{
			File: path, Valid: report.Valid, Problem: report.Problem(), Format: report.Format, Signatures: report.Signatures,
		})
	}
	return nil
}

func (m *manyVerifier) examine(path string, inFolder bool) (*trust.Report, error) {
	f, err := open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()

	if !inFolder || hasDetached(path) {
		return m.options.examine(f, m.anchors)
	}

	format, err := registry.Detect(f)
	if err != nil {
		return nil, err
	}
	if format.Name() == (cms.Document{}).Name() {
		return nil, passOver(f)
	}

	// A file must have a signature if signing its folder would have given it one. Others, such as XML, only may.
	report, err := m.options.examine(f, m.anchors)
	hasNone := errors.Is(err, formats.ErrUnsigned) || errors.Is(err, formats.ErrMalformed) || errors.Is(err, formats.ErrUnsupported)
	if hasNone && !registry.Embeds(f) && format != authenticode.JScript {
		return nil, passOver(f)
	}
	return report, err
}

// passOver returns errPassedOver for a file in which no signature could be read, unless it shows that something was signed,
// or has a name that promises a signature.
func passOver(f *os.File) error {
	switch implied := registry.Promised(f); {
	case isDetachedSignature(f):
		return errors.New("the file of this signature is missing")
	case authenticode.HasTraceOfSignature(f):
		return errors.New("its signature is damaged or out of place: the file was changed after it was signed")
	case implied != "":
		return fmt.Errorf("it is named like a file of the format %s, but has other content, and no signature", implied)
	}
	return errPassedOver
}

// isDetachedSignature goes by the name, except for .asc, which keys and messages have too.
func isDetachedSignature(f *os.File) bool {
	if !strings.HasSuffix(f.Name(), ".asc") {
		return isSignatureOf(f.Name(), func(string) bool { return true })
	}

	head := make([]byte, 64)
	n, _ := f.ReadAt(head, 0) // the file may be shorter
	return strings.Contains(string(head[:n]), "-----BEGIN PGP SIGNATURE-----")
}

func hasDetached(path string) bool {
	for _, e := range DetachedExtensions {
		if isRegular(path + e.Ending) {
			return true
		}
	}
	return false
}

// record counts a file, and prints its line or keeps it for the JSON.
func (m *manyVerifier) record(file verifiedFile) {
	if file.Valid {
		m.summary.Verified++
	} else {
		m.summary.Failed++
	}

	if m.options.asJSON {
		m.summary.Files = append(m.summary.Files, file)
	} else {
		file.printLine(m.command.OutOrStdout())
	}
}

func (f verifiedFile) printLine(w io.Writer) {
	if !f.Valid {
		plaintext.Printf(w, "FAILED: %s: %s\n", f.File, f.Problem)
		return
	}

	var signers, notes []string
	for _, s := range f.Signatures {
		if s.Foreign {
			notes = append(notes, foreignNote(s))
		} else {
			signers = append(signers, s.Signer)
		}
		notes = append(notes, s.Notes...)
	}

	line := f.File + " signed by " + strings.Join(signers, " and ")
	if len(notes) > 0 {
		line += " (" + strings.Join(notes, "; ") + ")"
	}
	plaintext.Printf(w, "OK: %s\n", line)
}

// finish prints the summary, and returns the error that sets the exit code.
func (m *manyVerifier) finish() error {
	sum := &m.summary
	sum.Valid = sum.Verified > 0 && sum.Failed == 0

	var err error
	if m.options.asJSON {
		err = plaintext.PrintJSON(m.command.OutOrStdout(), sum)
	} else {
		err = plaintext.Printf(m.command.OutOrStdout(), "%d verified, %d failed, %d passed over\n",
			sum.Verified, sum.Failed, len(sum.PassedOver))
	}

	switch {
	case err != nil:
		return err
	case sum.Failed > 0:
		return exit.Errorf(exit.Verify, "%d of %d files failed", sum.Failed, sum.Failed+sum.Verified)
	case !sum.Valid:
		return exit.Errorf(exit.Verify, "no file has a signature, or a format that holds one")
	}
	return nil
}
