package health

import (
	"os"
	"path/filepath"
	"testing"

	"chancery/test/kit/expect"
)

func TestRepeatedLossCountsForTheLaterRecovery(t *testing.T) {
	file := filepath.Join(t.TempDir(), "losses")
	expect.Outcome(t, "writing the list", os.WriteFile(file, []byte("a\n  a detail\nb\na\n"), 0o600), "")
	expect.Equal(t, "the lines", readLosses(file).Lines, []string{"b", "a"})
}
