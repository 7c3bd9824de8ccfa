package signclient

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"chancery/formats/trust"
	"chancery/internal/exit"
	"chancery/internal/interrupt"
	"chancery/internal/plaintext"
)

// verifySummary is the report on several files.
type verifySummary struct {
	Valid    bool           `json:"valid"` // there is a file, and none has failed
	Verified int            `json:"verified"`
	Failed   int            `json:"failed"`
	Excluded []string       `json:"passed_over"` // the files and folders that match --exclude
	Files    []verifiedFile `json:"files"`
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
	invalid bool // a file has failed for another reason than an unknown revocation status
}

// runMany verifies files and folders. A file that fails does not keep the others from being checked.
func (v *verifyOptions) runMany(c *cobra.Command, paths []string) error {
	if v.sig != "" {
		return usage("--sig is the signature of one FILE; with several files, each signature must be beside its file")
	}

	if err := v.exclude.check(); err != nil {
		return err
	}

	anchors, err := v.anchors(c)
	if err != nil {
		return err
	}

	m := manyVerifier{options: v, command: c, anchors: anchors}
	m.summary = verifySummary{Excluded: []string{}, Files: []verifiedFile{}}

	// A pattern such as dist/* names both a file and its signatures.
	isNamed := func(file string) bool { return slices.Contains(paths, file) && isRegular(file) }
	for _, path := range paths {
		switch {
		case isFolder(path):
			err = m.verifyFolder(path)
		case !isRegular(path) || !isSignatureOf(path, isNamed):
			err = m.verify(path, slices.DeleteFunc(signaturesBeside(path), func(file string) bool { return !isNamed(file) }))
		}
		if err != nil {
			return err
		}
	}

	return m.finish()
}

// verifyFolder accounts for every entry below a folder: it is verified, fails, or is excluded by the user.
func (m *manyVerifier) verifyFolder(folder string) error {
	// With the separator, a link to a folder is followed if it is named itself.
	return filepath.WalkDir(filepath.Clean(folder)+string(filepath.Separator), func(path string, entry fs.DirEntry, err error) error {
		switch {
		case m.isExcluded(folder, path):
			m.summary.Excluded = append(m.summary.Excluded, path)
			if entry.IsDir() {
				return fs.SkipDir
			}
		case err != nil:
			m.record(verifiedFile{File: path}, err)
		case entry.IsDir():
		case isFolder(path) && leadsInto(folder, path): // a link to files that are checked where they are
		case !isRegular(path):
			m.record(verifiedFile{File: path}, errors.New("it is neither a file nor a link within the folder"))
		case !isSignatureOf(path, isRegular):
			return m.verify(path, m.signaturesOf(folder, path))
		}
		return nil
	})
}

func (m *manyVerifier) isExcluded(folder, path string) bool {
	name, err := filepath.Rel(folder, path)
	return err == nil && m.options.exclude.match(filepath.ToSlash(name))
}

// signaturesOf returns the detached signatures of a file below a folder. A link that has none shares those of its target.
func (m *manyVerifier) signaturesOf(folder, path string) []string {
	found := signaturesBeside(path)
	if target, err := filepath.EvalSymlinks(path); err == nil && len(found) == 0 {
		found = signaturesBeside(target)
	}
	return slices.DeleteFunc(found, func(signature string) bool { return m.isExcluded(folder, signature) })
}

// leadsInto reports whether the target of a link is below a folder.
func leadsInto(folder, link string) bool {
	name, err := filepath.Rel(folder, link)
	if err != nil {
		return false
	}

	target, err := os.OpenInRoot(folder, name)
	return err == nil && target.Close() == nil
}

// verify checks one file. It returns an error only if the command was interrupted.
func (m *manyVerifier) verify(path string, signatures []string) error {
	done := showProgress(m.command, "reading "+path)
	report, err := interrupt.Call(m.command.Context(), func() (*trust.Report, error) { return m.examine(path, signatures) })
	done()
	if err := interrupt.Err(m.command.Context()); err != nil {
		return err
	}

	if err != nil {
		m.record(verifiedFile{File: path}, err)
		return nil
	}

	m.record(verifiedFile{File: path, Format: report.Format, Signatures: report.Signatures}, report.Err())
	return nil
}

// examine checks all of the given detached signatures. Each covers the whole file, with any signature that is embedded in it.
func (m *manyVerifier) examine(path string, signatures []string) (*trust.Report, error) {
	f, err := open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()

	if len(signatures) == 0 {
		return m.options.examine(f, m.anchors)
	}

	all := &trust.Report{Valid: true}
	for _, signature := range signatures {
		report, err := m.options.examineDetached(f, signature, m.anchors)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", filepath.Base(signature), err)
		}

		all.Format = cmp.Or(all.Format, report.Format)
		all.Valid = all.Valid && report.Valid
		all.Signatures = append(all.Signatures, report.Signatures...)
	}
	return all, nil
}

// record counts a file, and prints its line or keeps it for the JSON. err is why the file is not valid.
func (m *manyVerifier) record(file verifiedFile, err error) {
	if err == nil {
		file.Valid = true
		m.summary.Verified++
	} else {
		file.Problem = withRemedy(err)
		m.summary.Failed++
		m.invalid = m.invalid || exitCodeOf(err) == exit.Verify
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
		err = plaintext.Printf(m.command.OutOrStdout(), "%d verified, %d failed, %d excluded\n",
			sum.Verified, sum.Failed, len(sum.Excluded))
	}

	switch {
	case err != nil:
		return err
	case m.invalid:
		return exit.Errorf(exit.Verify, "%d of %d files failed", sum.Failed, sum.Failed+sum.Verified)
	case sum.Failed > 0:
		return exit.Errorf(exit.Unavailable, "%w for %s", trust.ErrRevocationUnknown, count(sum.Failed, "file"))
	case !sum.Valid:
		return exit.Errorf(exit.Verify, "there is no file to verify")
	}
	return nil
}
