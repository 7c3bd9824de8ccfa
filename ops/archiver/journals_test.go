package archiver

import (
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"time"

	"chancery/hsmstore"
	"chancery/hsmstore/hsmconfig"
	"chancery/hsmstore/journal"
	"chancery/test/kit/expect"
)

func TestPartThatTheSignerKeepsIsStoredOnce(t *testing.T) {
	m := hsmstore.HSMConfig{JournalPath: filepath.Join(t.TempDir(), "hsm-m1.journal"), Signer: &hsmconfig.Signer{}}
	part := journal.PartName(m.JournalPath, 0)
	head := journal.Head("s1").Encode([32]byte{})
	for _, file := range []string{m.JournalPath, part} {
		expect.ErrorIs(t, "writing "+file, os.WriteFile(file, head[:], 0o600), nil)
	}

	a := &Archiver{After: time.Hour, storedParts: map[string]bool{}}
	stored := 0
	pass := func() (partErr error) {
		err := a.moveParts(m, func([]byte) error {
			stored++
			return nil
		})
		expect.ErrorIs(t, "moveParts", err, nil)

		_, partErr = os.Stat(part)
		return partErr
	}

	expect.ErrorIs(t, "the part after a pass", pass(), nil)
	expect.ErrorIs(t, "the part after another", pass(), nil)

	closed := time.Now().Add(-journal.KeptBySigner(a.After))
	expect.ErrorIs(t, "dating the part", os.Chtimes(part, closed, closed), nil)
	expect.ErrorIs(t, "the part after the signer's time", pass(), fs.ErrNotExist)
	expect.Equal(t, "how often it was stored", stored, 1)
}
