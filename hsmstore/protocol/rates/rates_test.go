package rates

import (
	"os"
	"testing"
	"time"

	"chancery/hsmstore/protocol"
	"chancery/test/kit/expect"
)

var noon = time.Date(2030, 6, 1, 12, 0, 0, 0, time.UTC)

func newFolder(t *testing.T) protocol.SignerFolder {
	t.Helper()

	folder := protocol.SignerFolder(t.TempDir())
	if err := folder.Create(); err != nil {
		t.Fatal(err)
	}
	return folder
}

func open(t *testing.T, folder protocol.SignerFolder) *Counts {
	t.Helper()

	c, err := Open(folder, "alpha")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

func TestCountsOutlastTheirWorkerButNotTheirHour(t *testing.T) {
	folder := newFolder(t)
	first := open(t, folder)
	expect.Outcome(t, "eight of ten", first.Take("a", 8, 10, noon), "")
	expect.Outcome(t, "another key", first.Take("b", 10, 10, noon), "")

	next := open(t, folder)
	expect.ErrorIs(t, "three more", next.Take("a", 3, 10, noon.Add(59*time.Minute)), ErrSpent)
	expect.Outcome(t, "two more", next.Take("a", 2, 10, noon), "")
	expect.Equal(t, "the count that the server reads", Read(folder, "alpha").Count("a", noon), 10)

	expect.Outcome(t, "ten in the next hour", next.Take("a", 10, 10, noon.Add(time.Hour)), "")
	expect.Equal(t, "the count of the other key", Read(folder, "alpha").Count("b", noon), 10)
}

// Whatever a power cut has left, the next count can be read again.
func FuzzOpen(f *testing.F) {
	f.Add(make([]byte, 2*recordSize+7))
	f.Fuzz(func(t *testing.T, left []byte) {
		folder := newFolder(t)
		if err := os.WriteFile(path(folder, "alpha"), left, 0o600); err != nil {
			t.Fatal(err)
		}

		expect.Outcome(t, "Take", open(t, folder).Take("a", 3, 10, noon), "")
		expect.Equal(t, "the count", Read(folder, "alpha").Count("a", noon), 3)
	})
}
