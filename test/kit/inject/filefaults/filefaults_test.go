package filefaults_test

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"chancery/test/kit/expect"
	"chancery/test/kit/inject/filefaults"
)

func TestEachCallFailsOnce(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	var failed []string

	filefaults.EachFault(t, "writing three times", func() error {
		for range 3 {
			err := os.WriteFile(path, []byte("text"), 0o600)
			if pathErr, ok := errors.AsType[*fs.PathError](err); ok {
				failed = append(failed, pathErr.Op)
				return err
			}
		}
		return nil
	})

	expect.Equal(t, "the calls that failed", failed, []string{"open", "write"})
}

// recorder keeps the errors of a test that is meant to fail.
type recorder struct {
	testing.TB
	errors []string
}

func (r *recorder) Error(args ...any) { r.errors = append(r.errors, fmt.Sprint(args...)) }

func TestIgnoredFaultFailsTheTestUnlessItIsSpared(t *testing.T) {
	folder := t.TempDir()
	careless := func() error {
		_, _ = os.Stat(folder)
		return nil
	}

	r := &recorder{TB: t}
	filefaults.EachFault(r, "careless", careless)
	if len(r.errors) != 1 || !strings.Contains(r.errors[0], "os.Stat\n") {
		t.Errorf("the errors = %q, want one that names os.Stat", r.errors)
	}

	filefaults.EachFault(t, "careless, but spared", careless, "os.Stat")
}
