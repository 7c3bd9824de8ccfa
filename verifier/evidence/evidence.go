package evidence

import (
	"errors"
	"fmt"
	"io/fs"
	"os"

	"chancery/verifier/check"
	"chancery/verifier/folder"
	"chancery/verifier/leaf"
)

// Violation is a promise that the log breaks, or a file that does not follow from the log.
type Violation = check.Violation

// Order is what [Write] needs besides the log.
type Order struct {
	Manifest Manifest // without its version and findings

	// Texts has the JSON of policies, signing limits and requests, by the digests under which the log knows them.
	Texts map[[32]byte][]byte

	// Lint returns the findings about a certificate, or "". linter is the line of that name in the certificate's evidence, which
	// says what was checked when it was issued.
	Lint func(der []byte, linter string) string

	// Progress is told how many of the steps are done. Its error ends the work.
	Progress func(done, of uint64) error
}

// Write verifies the export in the folder [LogFolder] of dir, and writes the other files beside it.
func Write(dir string, order Order) (Summary, error) {
	m := order.Manifest
	m.Version = Version
	m.Stated.Findings = map[uint64]string{}
	if err := m.validate(); err != nil {
		return Summary{}, err
	}

	lint := func(entry uint64, der []byte, linter string) string {
		findings := visible(order.Lint(der, linter))
		if findings != "" {
			m.Stated.Findings[entry] = findings
		}
		return findings
	}

	texts := func(_ string, digest leaf.Hash) ([]byte, error) { return order.Texts[digest], nil }
	c := computation{manifest: m, out: toFolder(dir), texts: texts, lint: lint, progress: order.Progress}

	// Only an auditor can confirm the key that replaced lost HSMs, when the evidence is verified.
	summary, _, err := c.run(os.DirFS(dir), check.Options{AnyReplacement: true})
	return summary, err
}

// CheckExport verifies a whole export, for a program that is about to rely on it. A broken promise is a [*Violation].
func CheckExport(files fs.FS) error {
	_, _, err := check.Run(folder.FromFS(files), check.Options{AnyReplacement: true})
	return err
}

// Verify checks the log among some files, and that all the others follow from it. A broken promise or a wrong file is a [*Violation].
func Verify(files fs.FS, opt check.Options) (Summary, check.Report, error) {
	m, err := readManifest(files)
	if err != nil {
		return Summary{}, check.Report{}, err
	}

	given := &comparison{files: files, computed: map[string]bool{}}
	stated := func(entry uint64, _ []byte, _ string) string { return m.Stated.Findings[entry] }

	c := computation{manifest: m, out: given, texts: given.text, lint: stated, progress: func(_, _ uint64) error { return nil }}
	summary, report, err := c.run(files, opt)
	if err != nil {
		return Summary{}, report, err
	}

	if !m.PersonalData && report.Openings > 0 {
		given.differs(ManifestFile, "it says that personal data is left out, but the log has %d such values", report.Openings)
	}
	if err := given.findStrangers(); err != nil {
		return Summary{}, report, err
	}
	if d := given.difference; d != nil {
		return Summary{}, report, &Violation{Index: report.Size, File: d.file, What: d.what}
	}

	if m.Version == 1 {
		report.Notes = append(report.Notes,
			"this evidence has version 1, which omits incidents, the signers' reports, policies and HSM models")
	}
	if n := len(given.ignored); n > 0 {
		report.Notes = append(report.Notes,
			fmt.Sprintf("files of a file manager are not evidence, and were ignored: %d, such as %.100q", n, given.ignored[0]))
	}
	return summary, report, nil
}

// computation is one pass from the log to the files.
type computation struct {
	manifest Manifest
	out      output
	texts    textSource
	lint     linter
	progress func(done, of uint64) error
}

// Finding the period takes about a fifth of the time of the full pass.
const fullPassWeight = 5

func (c computation) run(files fs.FS, opt check.Options) (Summary, check.Report, error) {
	export, err := fs.Sub(files, LogFolder)
	if err != nil {
		return Summary{}, check.Report{}, err
	}
	log := folder.FromFS(export)

	from, until, err := c.manifest.period()
	if err != nil {
		return Summary{}, check.Report{}, err
	}

	var stopped error
	entries, err := findSpan(log, from, until, func(done, size uint64) error {
		stopped = c.progress(done, (1+fullPassWeight)*size)
		return stopped
	})
	if stopped != nil || errors.Is(err, ErrEmptyPeriod) {
		return Summary{}, check.Report{}, err
	}
	if err != nil {
		// The checks say better what is wrong with the log, and whether that is a violation.
		report, _, verdict := check.Run(log, opt)
		if verdict != nil {
			return Summary{}, report, verdict
		}
		return Summary{}, report, err
	}

	t := newTables(c, log, entries)
	defer t.close()

	opt.Observe = func(e check.Entry) error {
		if e.Index%folder.Width == 0 {
			if err := c.progress(entries.size+fullPassWeight*e.Index, (1+fullPassWeight)*entries.size); err != nil {
				return err
			}
		}
		return t.observe(e)
	}

	report, _, err := check.Run(log, opt)
	if err != nil {
		return Summary{}, report, err
	}

	summary, err := c.finish(t, report)
	return summary, report, err
}

// finish writes what needs all entries.
func (c computation) finish(t *tables, report check.Report) (Summary, error) {
	summary, err := t.finish(report)
	if err != nil {
		return Summary{}, err
	}
	if err := t.close(); err != nil {
		return Summary{}, err
	}

	page, err := renderReport(t, summary, report)
	if err != nil {
		return Summary{}, fmt.Errorf("%s: %w", reportFile, err)
	}
	if err := writeFile(c.out, reportFile, page); err != nil {
		return Summary{}, err
	}

	manifest, err := c.manifest.encode()
	if err != nil {
		return Summary{}, fmt.Errorf("%s: %w", ManifestFile, err)
	}
	return summary, writeFile(c.out, ManifestFile, manifest)
}
