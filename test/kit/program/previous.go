package program

import (
	"os"
	"testing"

	"chancery/test/kit/repo"
)

// previousRelease is the commit of 0.5.0, from which a rolling upgrade must work.
const previousRelease = "1570e523"

// Previous builds the server of the previous release from the repository's history, and returns its path.
func Previous(t testing.TB) string {
	t.Helper()

	binary := path("chancery-" + previousRelease)
	if _, err := os.Stat(binary); err == nil {
		return binary
	}
	if _, code := Run(t, nil, "git", "-C", repo.Path(), "cat-file", "-e", previousRelease); code != 0 {
		t.Skip("this copy of the source lacks the history")
	}

	source := t.TempDir()
	Must(t, nil, "git", "-C", repo.Path(), "archive", "--output", source+"/source.tar", previousRelease)
	Must(t, nil, "tar", "-xf", source+"/source.tar", "-C", source)
	if err := build("chancery-"+previousRelease, nil, "-C", source, tags, "./cmd/chancery"); err != nil {
		t.Fatal(err)
	}
	return binary
}
