package disk_test

import (
	"errors"
	"flag"
	"os"
	"path/filepath"
	"testing"

	"chancery/internal/safefile"
	"chancery/test/kit/disk"
	"chancery/test/kit/expect"
	"chancery/test/kit/tier"
)

func TestMain(m *testing.M) {
	flag.Parse()
	if tier.Includes(tier.Full) {
		disk.Isolate()
	}
	m.Run()
}

func TestACutKeepsOnlyWhatWasSynced(t *testing.T) {
	tier.Real(t)
	d, err := disk.New(t, filepath.Join(t.TempDir(), "disk"))
	if err != nil {
		t.Skipf("this machine cannot cut the power of a disk: %v", err)
	}

	synced := filepath.Join(d.Dir, "synced")
	unsynced := filepath.Join(d.Dir, "unsynced")
	if err := errors.Join(safefile.Write(synced, []byte("kept"), 0o600), os.WriteFile(unsynced, []byte("lost"), 0o600)); err != nil {
		t.Fatal(err)
	}
	d.Cut()

	text, err := os.ReadFile(synced)
	expect.Outcome(t, "reading the synced file", err, "")
	expect.Equal(t, "the synced file", string(text), "kept")

	text, _ = os.ReadFile(unsynced) // it may be missing or empty
	expect.Equal(t, "the other file", string(text), "")
}
