package signclient

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"chancery/internal/exit"
	"chancery/signing/release"
)

// outcome is a file and what has become of it.
type outcome struct {
	job
	described *release.File // for the list of a release
	result    result
	signed    bool
	resumed   bool // an earlier run has signed it
	err       error
}

func (o *outcome) skipped() bool { return errors.Is(o.err, errNothingInside) }

func (o *outcome) awaitsBuilder() (*awaitsBuilder, bool) { return errors.AsType[*awaitsBuilder](o.err) }

// concurrentFiles is how many files are in progress at a time. It is enough to let the server commit their entries together.
const concurrentFiles = 12

// concurrency returns how many signatures to request at a time. With a witnessed key, each request spends one or two round trips to the
// witnesses idle, and all requests that wait share one checkpoint.
func (s *session) concurrency() int {
	if s.key.Witnessed {
		return 4 * concurrentFiles
	}
	return concurrentFiles
}

// maxServerErrors ends a run whose server is unavailable or refuses everything.
const maxServerErrors = 10

// runMany signs files and folders, and prints a summary.
func (s *session) runMany(ctx context.Context) error {
	jobs, passedOver, err := s.findFiles()
	if err != nil {
		return err
	}

	found := len(jobs)
	if jobs, err = s.keepUploadsWhole(jobs); err != nil {
		return err
	}
	passedOver += found - len(jobs)
	s.warnOfIndexes(jobs)

	s.openJournal(!s.options.dry)
	defer s.journal.close()

	files := make([]*outcome, len(jobs))
	for i, j := range jobs {
		files[i] = &outcome{job: j}
	}
	if s.journal.resumed {
		removeLeftovers(jobs)
	}

	for n, stage := range s.stagesOf(files) {
		s.stage = n
		if err = s.refreshChanges(stage, files); err == nil {
			err = s.runStage(ctx, stage)
		}
		if err != nil || slices.ContainsFunc(stage, (*outcome).unfinished) {
			break
		}
	}

	// A run that has done nothing yet, such as a run that waits for approval, has only its error to say.
	if err != nil && !slices.ContainsFunc(files, func(f *outcome) bool { return f.signed }) {
		return err
	}

	summary := s.summarize(files, passedOver)
	if err := errors.Join(err, s.report(summary)); err != nil {
		return err
	}
	if err := summary.err(files); err != nil {
		return err
	}

	s.journal.finish()
	return nil
}

func (o *outcome) unfinished() bool { return !o.signed && !o.skipped() }

// runStage signs files that do not depend on each other. An error ends the run; what fails for one file is in its outcome.
func (s *session) runStage(ctx context.Context, files []*outcome) (err error) {
	files = slices.Clone(files)
	if s.journal.resumed {
		s.forEach(ctx, "Resuming", files, s.journal.recognize)
		files = slices.DeleteFunc(files, func(f *outcome) bool { return f.signed })
	}

	s.release = ""
	if s.asksForRelease() && len(files) > 0 {
		if s.release, err = s.obtainRelease(ctx, files); err != nil {
			return err
		}
		files = slices.DeleteFunc(files, (*outcome).skipped)
	}

	for announced := false; ; announced = true {
		s.forEach(ctx, "Signing", files, s.signInto)
		files = slices.DeleteFunc(files, func(f *outcome) bool { _, waits := f.awaitsBuilder(); return !waits })
		if len(files) == 0 {
			return ctx.Err()
		}

		waiting := describeWaiting(files)
		if !s.options.wait {
			return exit.Errorf(exit.Pending, "%s; run the same command again when it has, or add --wait", waiting)
		}
		if !announced {
			s.warn("%s", waiting)
		}

		first, _ := files[0].awaitsBuilder()
		if err := s.awaitBuilder(ctx, first.statement); errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) {
			return exit.Errorf(exit.Pending, "%s; run the same command again when it has", waiting)
		} else if err != nil {
			return err
		}
	}
}

// describeWaiting says which files wait for a builder. It gives a hash, because builds that differ wait for each other forever.
func describeWaiting(files []*outcome) string {
	first, _ := files[0].awaitsBuilder()
	what := fmt.Sprintf("%s (SHA-256 %x)", visible(files[0].path), first.statement.Artefact)
	if len(files) > 1 {
		what += fmt.Sprintf(" and %d more", len(files)-1)
	}
	return "no second builder has sent the same " + what + " with the same options"
}

func (s *session) signInto(ctx context.Context, f *outcome) (err error) {
	f.result, err = s.sign(ctx, f.job)
	f.signed = err == nil
	return err
}

// forEach does a step for each file, several at a time, and keeps the errors in their outcomes.
func (s *session) forEach(ctx context.Context, what string, files []*outcome, step func(context.Context, *outcome) error) {
	var finished, serverErrors atomic.Int64
	if s.options.many {
		defer showBar(s.cmd, what, &finished, len(files))()
	}

	// The server takes only a few uploads from one caller at a time.
	var group errgroup.Group
	group.SetLimit(s.concurrency())
	if s.options.upload || s.options.inside {
		group.SetLimit(concurrentFiles / 3)
	}

	for _, f := range files {
		if ctx.Err() != nil || serverErrors.Load() >= maxServerErrors {
			break
		}

		group.Go(func() error {
			f.err = step(ctx, f)
			if _, byServer := errors.AsType[serverError](f.err); byServer {
				serverErrors.Add(1)
			}
			finished.Add(1)
			return nil
		})
	}
	_ = group.Wait() // no step returns an error
}

// showStep is [showProgress] for a run of one file. Many files have a bar.
func (s *session) showStep(what string) (end func()) {
	if s.options.many {
		return func() {}
	}
	return showProgress(s.cmd, what)
}
