package signclient

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sync/singleflight"

	"chancery/formats"
	"chancery/formats/registry"
	"chancery/internal/interrupt"
	"chancery/internal/plaintext"
	"chancery/internal/safefile/userfile"
	"chancery/signing/release"
	"chancery/signing/signapi"
)

// session is one run of the command sign. Its files are signed concurrently, and only the stages between them change it.
type session struct {
	cmd     *cobra.Command
	server  Server
	options options
	key     *key
	recipe  release.Recipe

	external *externalChecker

	journal *journal
	stage   int                // see [session.stagesOf]
	release string             // ID of the approved request under which files are signed now, or ""
	flights singleflight.Group // files with the same content share one call

	unstamped sync.Once // the warning of missing timestamps
}

// job is a file to be signed.
type job struct {
	path string
	out  string // as --out has it for one file; "": the format decides
	// detached is set for a file that gets a detached signature only so that its folder verifies.
	detached bool
	follows  bool // another job rewrites the file first
}

// result is the output that sign prints about a file with --json.
type result struct {
	File        string    `json:"file"` // the file that was written
	Format      string    `json:"format"`
	Key         string    `json:"key"`
	Request     string    `json:"request"`
	SignedAt    time.Time `json:"signed_at"`
	Timestamped bool      `json:"timestamped"`
	Entry       uint64    `json:"entry"` // the entry of the audit log
	ProofURL    string    `json:"proof_url"`
	Inside      []result  `json:"inside,omitempty"` // the signed files of a package
}

// run signs the files and folders that the user has named.
func run(c *cobra.Command, server Server, w options) error {
	k, err := findKey(c.Context(), server, w.key)
	if err != nil {
		return err
	}
	if err := k.checkOptions(w); err != nil {
		return err
	}

	s := &session{cmd: c, server: server, options: w, key: k, external: newExternalChecker(c.Context())}
	if s.recipe, err = k.recipe(w); err != nil {
		return err
	}
	if w.many {
		return s.runMany(c.Context())
	}
	return s.runOne(c.Context())
}

// runOne signs one file, and prints one line about it.
func (s *session) runOne(ctx context.Context) error {
	w := s.options
	one := &outcome{path: w.paths[0], out: w.out}
	s.warnOfIndexes([]job{one.job})
	s.openJournal(s.asksForRelease())
	defer s.journal.close()

	if err := s.runStage(ctx, []*outcome{one}); err != nil {
		return err
	}
	if one.err != nil {
		return one.err
	}
	if w.dry {
		return s.reportDryRun(one)
	}
	s.journal.finish()

	if w.asJSON {
		return plaintext.PrintJSON(s.cmd.OutOrStdout(), one.result)
	}

	report := s.cmd.OutOrStdout()
	if w.out == stdout {
		report = s.cmd.ErrOrStderr()
	}

	r := one.result
	return plaintext.Printf(report, "%s (%s), audit log entry %d, proof: %s\n", r.File, r.Format, r.Entry, r.ProofURL)
}

func (s *session) reportDryRun(one *outcome) error {
	approval := s.key.Policy.Approval
	if s.options.asJSON {
		verdict := map[string]any{"file": one.path, "format": one.result.Format, "key": s.key.Name, "approval": approval}
		return plaintext.PrintJSON(s.cmd.OutOrStdout(), verdict)
	}

	return plaintext.Printf(s.cmd.OutOrStdout(), "Key %s would sign %s as %s, %s. Nothing was signed.\n",
		s.options.key, one.path, one.result.Format, s.key.Policy.condition())
}

// source is an open file that is to be signed.
type source struct {
	*os.File
	job
	opened fs.FileInfo
}

func openSource(j job) (*source, error) {
	f, err := open(j.path)
	if err != nil {
		return nil, err
	}

	info, err := f.Stat()
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return &source{File: f, job: j, opened: info}, nil
}

// checkUnchanged refuses a file that somebody has written to, or replaced, since it was opened.
func (f *source) checkUnchanged() error {
	now, err := os.Stat(f.path)
	same := err == nil && os.SameFile(now, f.opened)
	if !same || now.Size() != f.opened.Size() || !now.ModTime().Equal(f.opened.ModTime()) {
		return fmt.Errorf("%s was changed while waiting for its signature, and nothing was written; sign it again", f.path)
	}
	return nil
}

// sign signs one file. Errors: *awaitsBuilder, and others that name the file.
func (s *session) sign(ctx context.Context, j job) (result, error) {
	f, err := openSource(j)
	if err != nil {
		return result{}, err
	}
	defer f.Close()

	described, t, err := s.describe(ctx, f)
	if err != nil {
		return result{}, err
	}
	if s.options.dry {
		return s.tryWithoutSigning(ctx, described)
	}
	if s.options.many && j.out != "" {
		if err := os.MkdirAll(filepath.Dir(j.out), 0o755); err != nil {
			return result{}, err
		}
	}

	// A signature counts even if it cannot be written, so the place for it is tried first.
	out := s.outputOf(f, described, t)
	if out.Path != stdout {
		if err := out.Check(); err != nil {
			return result{}, err
		}
	}

	if s.uploadsEachFile() {
		if err := s.upload(ctx, s.recipe, described, f.File); err != nil {
			return result{}, err
		}
	}

	if described.Package != nil {
		return s.signPackage(ctx, f, described, out)
	}
	return s.finish(ctx, f, t, out)
}

// describe reads a file, and says what its signatures would be over. A package whose content is signed has no target yet.
func (s *session) describe(ctx context.Context, f *source) (release.File, *target, error) {
	described := release.File{Name: filepath.ToSlash(f.path)}
	if most := s.key.MaxUpload; s.options.upload && most > 0 && f.opened.Size() > most {
		return described, nil, fmt.Errorf("%s is too large for --upload: files of at most %d bytes are accepted", f.path, most)
	}

	var err error
	if !f.detached {
		described.Package, err = s.describePackage(ctx, f)
	}
	if err != nil {
		return described, nil, err
	}
	if described.Package != nil {
		return described, nil, checkExisting(s.outputOf(f, described, nil))
	}

	format, err := chooseFormat(f.File, s.key, s.options.of(f.job))
	if err != nil {
		return described, nil, err
	}
	if err := s.checkFormatOptions(f.path, format); err != nil {
		return described, nil, err
	}

	t, err := s.prepare(ctx, f.File, f.job, format, s.recipe)
	if err != nil {
		return described, nil, err
	}
	if s.options.apkCertificate != "" && hasExtension(f.path, ".aab") {
		return described, nil, usage("%s: --apk-certificate is only for APKs; an app bundle gets the key's current certificate", f.path)
	}

	described.Statement = new(t.prepared.Statement())
	return described, t, checkExisting(s.outputOf(f, described, t))
}

// checkFormatOptions refuses options that the format of a single file does not take. Among many files they are for the others.
func (s *session) checkFormatOptions(path string, format formats.Format) error {
	switch w := s.options; {
	case w.many || format.Name() == "pdf":
		return nil
	case len(w.fields) > 0 && format.Name() == "cms":
		return usage("%s would be signed as cms, which takes no --field", path)
	case w.level != "":
		return usage("--level is for the format pdf; %s would be signed as %s", path, format.Name())
	case len(s.recipe.Attachments) > 0:
		return usage("--font and --picture are for the format pdf; %s would be signed as %s", path, format.Name())
	}
	return nil
}

// prepare hashes content, which is the job's file or takes its place.
func (s *session) prepare(ctx context.Context, content *os.File, j job, format formats.Format, recipe release.Recipe) (*target, error) {
	done := s.showStep("hashing " + filepath.Base(j.path))
	prepared, err := interrupt.Call(ctx, func() (formats.Prepared, error) { return recipe.Prepare(content, format) })
	done()

	w := s.options.of(j)
	byName := w.format == "auto" && registry.ImpliesEmbedded(j.path)
	if errors.Is(err, formats.ErrMalformed) && byName {
		return nil, fmt.Errorf("%s: %w; --detached would sign it as it is, but its platform ignores such a signature", j.path, err)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", j.path, err)
	}

	if !w.many {
		if err := checkOutputName(prepared, format, w); err != nil {
			return nil, err
		}
	}

	t := &target{format: format, prepared: prepared, source: content}
	t.lasting = longTermSource{server: s.server, key: w.key, warn: func(text string) { s.warn("%s: %s", j.path, text) }}
	if _, alone := prepared.Detached(); alone && w.format == "auto" && !s.options.detached {
		t.notice = unsignedNotice(content, w)
	}
	return t, nil
}

// unsignedNotice returns what to say about a file that gets a detached signature unasked, or "" if that is usual for its type.
func unsignedNotice(f *os.File, w options) string {
	if hint := registry.Hint(f); hint != "" {
		return w.path + ": " + hint
	}
	if registry.ImpliesEmbedded(w.path) {
		return fmt.Sprintf("%s itself stays unsigned: key %s gives such files a detached signature", w.path, w.key)
	}
	return ""
}

// checkAnswer verifies a signature with its timestamp, and warns if it lacks a timestamp that it could carry.
func (s *session) checkAnswer(statement formats.Statement, sig *signapi.Signature) error {
	w := s.options
	hasDefaultStamp := sig.Timestamped && slices.Contains(s.key.Timestamps, statement.Format)
	if err := s.key.checkAnswer(statement, sig.Signature, w.timestamp || hasDefaultStamp); err != nil {
		return err
	}

	frame, err := registry.ByName(statement.Format).Frame(statement)
	if err != nil {
		return err
	}
	_, hasPlace := frame.(*formats.CMS)
	if hasPlace && !sig.Timestamped && !w.noTimestamp && s.key.Policy.Stamp != "never" {
		why := cmp.Or(s.key.NoTimestamps, "it was made or approved without one")
		s.unstamped.Do(func() { s.warn("the signature has no timestamp, and expires with the key's certificate: %s", why) })
	}
	return nil
}

// finish gets the signature of a prepared file, and writes the result.
func (s *session) finish(ctx context.Context, f *source, t *target, out userfile.Output) (result, error) {
	if t.notice != "" {
		s.warn("%s", t.notice)
	}
	for _, advice := range formats.Advice(t.prepared) {
		s.warn("%s: %s", f.path, advice)
	}

	// The signature comes now, or once officers have approved it.
	sig, err := s.signature(ctx, t.prepared.Statement())
	if err != nil {
		return result{}, err
	}
	if err := f.checkUnchanged(); err != nil {
		return result{}, err
	}

	// The file is written only once its signature is known to be good.
	t.signature = sig.Signature
	if err := s.checkAnswer(t.prepared.Statement(), sig); err != nil {
		return result{}, err
	}

	r := s.resultOf(sig, t.format.Name())
	r.File = out.Path
	r.Inside = t.inside
	t.beforeCommit = func(signed *os.File) error { return s.journal.noteSigned(f.path, signed, r) }

	done := s.showStep("writing " + filepath.Base(f.path))
	defer done()
	return r, t.write(ctx, out, s.options.level, s.cmd.OutOrStdout())
}

// warn prints a line on standard error, over the progress bar if there is one.
func (s *session) warn(format string, args ...any) {
	line := visible(fmt.Sprintf(format, args...)) + "\n"
	if _, ok := terminalOf(s.cmd); ok {
		line = eraseLine + line
	}
	plaintext.Printf(s.cmd.ErrOrStderr(), "%s", plaintext.Verbatim(line))
}
