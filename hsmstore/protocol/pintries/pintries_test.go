package pintries

import (
	"os"
	"path/filepath"
	"testing"

	"chancery/hsmstore/protocol"
	"chancery/test/kit/expect"
)

// A file that is damaged, or that records a failure, never allows a login as if nothing had happened.
func FuzzRead(f *testing.F) {
	f.Add([]byte(`{"serial": "1", "source": "file:pin", "rejected": 1, "written": "2026-01-02T03:04:05Z", "unanswered": 0}` + "\n\n"))
	f.Add([]byte(`{"serial": "1", "source": "file:pin", "rejected": -1}`))
	f.Add([]byte("null"))
	f.Add([]byte{0, 0})

	journal := filepath.Join(f.TempDir(), "journal")
	pin := protocol.PINSource{Name: "file:pin"}
	f.Fuzz(func(t *testing.T, content []byte) {
		expect.Outcome(t, "writing the file", os.WriteFile(Path(journal), content, 0o600), "")
		record, err := Read(journal, "1", pin)
		expect.Outcome(t, "Read", err, "")

		_, readable := parse(content)
		withheld := record.Withheld("alpha", pin, protocol.PINCount{Low: true}) != nil
		if !withheld && (!readable || !record.Clean()) {
			t.Errorf("after %q the PIN is tried again", content)
		}
	})
}
