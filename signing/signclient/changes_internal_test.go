package signclient

import (
	"io"
	"testing"

	"github.com/spf13/cobra"

	"chancery/test/kit/expect"
)

func TestAnUploadStaysWhole(t *testing.T) {
	s := &session{cmd: &cobra.Command{}}
	s.cmd.SetErr(io.Discard)
	jobs := []job{{path: "up/a.changes"}, {path: "up/a.deb"}, {path: "up/a.dsc"}, {path: "other/b.deb"}}

	kept, err := s.keepUploadsWhole(jobs)
	expect.Outcome(t, "in place", err, "")

	var paths []string
	for _, j := range kept {
		if !j.detached {
			paths = append(paths, j.path)
		}
	}
	expect.Equal(t, "the files that are changed", paths, []string{"up/a.changes", "up/a.dsc", "other/b.deb"})

	s.options.out = "signed"
	_, err = s.keepUploadsWhole(jobs)
	expect.Error(t, "with --out", err, "copy the upload")
}
