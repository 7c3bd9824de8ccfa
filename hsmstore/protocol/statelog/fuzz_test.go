package statelog

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"chancery/test/kit/expect"
)

// Whatever a crash has left in an account that can be read, a line that is appended to it counts.
func FuzzRead(f *testing.F) {
	digest := strings.Repeat("ab", 32)
	f.Add([]byte("roster " + digest + "\nspent 00 session 1790000000\nrecovered 5 7 00\ndrawn user " + digest + "\nactive\nsea"))

	path := filepath.Join(f.TempDir(), "hsm.mandates")
	f.Fuzz(func(t *testing.T, content []byte) {
		if err := os.WriteFile(path, content, 0o600); err != nil {
			t.Fatal(err)
		}

		a, err := Read(path)
		if err != nil {
			expect.Error(t, "Read", err, "is damaged")
			return
		}

		expect.Outcome(t, "Append", a.Append("sealed"), "")
		a, err = Read(path)
		if err != nil {
			t.Fatalf("Read after Append = %v, want nil", err)
		}
		expect.Equal(t, "Sealed", a.Sealed, true)
	})
}
