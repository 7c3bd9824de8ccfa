package interop

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"chancery/test/kit/loopback"
	"chancery/test/kit/program"
	"chancery/test/kit/tier"
)

// TestArchiveInALockedBucket runs testdata/archive.sh against the S3 server of SeaweedFS.
func TestArchiveInALockedBucket(t *testing.T) {
	tier.Real(t)
	t.Parallel()
	if _, err := exec.LookPath("weed"); err != nil {
		t.Skip("there is no weed; make test-all installs what it can")
	}
	dir := must1(os.MkdirTemp("", "archive-")) // the path of a socket is short
	t.Cleanup(func() { os.RemoveAll(dir) })
	env := []string{"SCRIPTS=" + must1(filepath.Abs("testdata")), "VERIFIER=" + program.Verifier(t),
		"PATH=" + filepath.Dir(program.Chancery) + ":" + os.Getenv("PATH")}
	loopback.Run(t, loopback.Script{Dir: dir, Env: env, Text: `. "$SCRIPTS/checks.sh"; set -x; . "$SCRIPTS/archive.sh"`})
}
