package signclient

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"chancery/internal/exit"
	"chancery/internal/plaintext"
)

// summary is the output that sign prints about many files with --json.
type summary struct {
	Key      string       `json:"key"`
	Request  string       `json:"request,omitempty"` // the approval, if the key needs one; a Debian upload has several
	DryRun   bool         `json:"dry_run,omitempty"`
	Signed   int          `json:"signed"`
	Resumed  int          `json:"resumed"` // of those files, the number signed by a run that was cut off
	Inside   int          `json:"signed_inside"`
	Failed   int          `json:"failed"`
	NotTried int          `json:"not_tried"`
	Skipped  int          `json:"skipped"` // files in folders that are excluded, or take no signature of this key
	Files    []result     `json:"files"`
	Failures []fileFailed `json:"failures"`
}

type fileFailed struct {
	File  string `json:"file"`
	Error string `json:"error"`
}

func (s *session) summarize(files []*outcome, passedOver int) summary {
	requests := slices.DeleteFunc(slices.Clone(s.journal.requests[:]), func(id string) bool { return id == "" })
	sum := summary{Key: s.options.key, Request: strings.Join(requests, ", "), DryRun: s.options.dry, Skipped: passedOver}
	sum.Files = []result{}
	sum.Failures = []fileFailed{}

	for _, f := range files {
		_, waits := f.awaitsBuilder()
		switch {
		case f.signed:
			sum.Files = append(sum.Files, f.result)
			sum.Signed++
			sum.Inside += len(f.result.Inside)
			if f.resumed {
				sum.Resumed++
			}
		case f.skipped():
			s.warn("%v", f.err)
			sum.Skipped++
		case f.err == nil || waits || errors.Is(f.err, context.Canceled):
			sum.NotTried++
		default:
			sum.Failures = append(sum.Failures, fileFailed{File: f.path, Error: f.err.Error()})
			sum.Failed++
		}
	}
	return sum
}

// report prints a line for each file, and the totals. Failures go to standard error.
func (s *session) report(sum summary) error {
	for _, f := range sum.Failures {
		if strings.Contains(f.Error, f.File) {
			s.warn("%s", f.Error)
		} else {
			s.warn("%s: %s", f.File, f.Error)
		}
	}
	if s.options.asJSON {
		return plaintext.PrintJSON(s.cmd.OutOrStdout(), sum)
	}

	out := bufio.NewWriter(s.cmd.OutOrStdout())
	for _, r := range sum.Files {
		plaintext.Printf(out, "%s\n", r.line())
		for _, inner := range r.Inside {
			plaintext.Printf(out, "  %s\n", inner.line())
		}
	}

	plaintext.Printf(out, "%s\n", sum.totals(s.key.Policy))
	return out.Flush()
}

func (r result) line() string {
	line := fmt.Sprintf("%s (%s)", visible(r.File), cmp.Or(r.Format, "content only"))
	if r.Entry != 0 {
		line += fmt.Sprintf(", audit log entry %d", r.Entry)
	}
	return line
}

// totals is the last line of a report.
func (sum summary) totals(p policy) string {
	what := count(sum.Signed, "file")
	if sum.Inside > 0 {
		what += fmt.Sprintf(" and %d inside packages", sum.Inside)
	}

	line := fmt.Sprintf("Signed %s with key %s", what, sum.Key)
	if sum.Request != "" {
		line += ", under request " + visible(sum.Request)
	}
	if sum.DryRun {
		line = fmt.Sprintf("Nothing was signed. Key %s would sign %s, %s", sum.Key, what, p.condition())
	}

	for _, more := range []struct {
		n    int
		text string
	}{
		{sum.Resumed, "signed by an earlier run"}, {sum.Failed, "failed"}, {sum.NotTried, "not signed yet"},
		{sum.Skipped, "skipped"},
	} {
		if more.n > 0 {
			line += fmt.Sprintf("; %d %s", more.n, more.text)
		}
	}
	return line + "."
}

func count(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

// err returns the error of a run that has not signed all that it should, with the exit code of its first failure.
func (sum summary) err(files []*outcome) error {
	if sum.Signed == 0 && sum.Failed == 0 {
		return errors.New("there was nothing to sign")
	}

	first := slices.IndexFunc(files, func(f *outcome) bool { return f.unfinished() && f.err != nil })
	if first < 0 {
		return nil
	}

	unsigned := count(sum.Failed+sum.NotTried, "file")
	advice := "the same command signs only what is left"
	if refused, ok := errors.AsType[closedError](files[first].err); ok && refused.IsClosed() {
		advice = "the request is closed, so sign without --request to make a new one"
	}
	return exit.Errorf(exit.Code(files[first].err), "%s did not get a signature; %s", unsigned, advice)
}

// closedError is an error of a [Server] that can tell whether the approval is no longer usable.
type closedError interface {
	error
	IsClosed() bool
}
