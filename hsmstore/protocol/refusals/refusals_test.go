package refusals

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"chancery/hsmstore/protocol"
	"chancery/test/kit/expect"
)

func TestARefusalThatCannotBeRecordedStillShows(t *testing.T) {
	folder := protocol.SignerFolder(t.TempDir())
	expect.ErrorIs(t, "the preparation", errors.Join(folder.Create(), Prepare(folder)), nil)

	// A folder in its place keeps the record from being written, as a full disk does.
	expect.ErrorIs(t, "Mkdir", os.Mkdir(path(folder), 0o700), nil)
	Report(folder, "alpha", "unrecorded")
	expect.ErrorIs(t, "Remove", os.Remove(path(folder)), nil)

	for _, want := range []uint64{1, 0} {
		r, err := Acknowledge(folder)
		expect.ErrorIs(t, "Acknowledge", err, nil)
		expect.Equal(t, "the count", r.Count, want)
	}
}

func TestAFloodIsCountedAndNotListed(t *testing.T) {
	folder := protocol.SignerFolder(t.TempDir())
	expect.ErrorIs(t, "Create", folder.Create(), nil)

	Report(folder, "alpha", "the first\nALARM: forged "+strings.Repeat("x", 10*maxReason))
	for i := range 2 * maxListed {
		Report(folder, "alpha", "the same")
		Report(folder, "alpha", fmt.Sprint("another: ", i))
	}

	r, err := Acknowledge(folder)
	expect.ErrorIs(t, "Acknowledge", err, nil)
	expect.Equal(t, "the count", r.Count, 1+4*maxListed)
	expect.Equal(t, "the length of the list", len(r.Listed), maxListed)
	expect.Equal(t, "the length of the first reason", len(r.Listed[0].Reason), maxReason)
	expect.Lacks(t, "the first reason", r.Listed[0].Reason, "\n")
	expect.Equal(t, "the reason after a repeated one", r.Listed[3].Reason, "another: 1")

	r, err = Read(folder)
	expect.ErrorIs(t, "Read", err, nil)
	expect.Equal(t, "the count after an acknowledgement", r.Count, 0)
}

func TestAlarmsOutlastTheirAcknowledgementAndAFlood(t *testing.T) {
	folder := protocol.SignerFolder(t.TempDir())
	expect.ErrorIs(t, "creating the folder", folder.Create(), nil)
	for i := range maxListed + 1 {
		Report(folder, "alpha", fmt.Sprint("reason ", i))
	}
	ReportMissing(folder, "alpha", "a use")

	_, err := Acknowledge(folder)
	expect.ErrorIs(t, "Acknowledge", err, nil)
	r, err := Read(folder)
	expect.ErrorIs(t, "Read", err, nil)
	expect.Equal(t, "the refusals and the alarms", []uint64{r.Count, r.AlarmCount()}, []uint64{0, maxListed + 1})
	expect.Equal(t, "the last alarm", r.History[maxHistory-1].Kind, "missing")
}

// logOf returns what a function writes to standard error.
func logOf(t *testing.T, write func()) string {
	file, err := os.Create(filepath.Join(t.TempDir(), "stderr"))
	expect.ErrorIs(t, "creating the log", err, nil)
	defer file.Close()

	defer func(original *os.File) { os.Stderr = original }(os.Stderr)
	os.Stderr = file
	write()

	text, err := os.ReadFile(file.Name())
	expect.ErrorIs(t, "reading the log", err, nil)
	return string(text)
}

func TestRepeatedRefusalIsLoggedAtEachPowerOfTwo(t *testing.T) {
	folder := protocol.SignerFolder(t.TempDir())
	expect.ErrorIs(t, "Create", folder.Create(), nil)

	log := logOf(t, func() {
		for range 5 {
			Report(folder, "alpha", "why")
		}
	})
	const line = `ALARM: the signer refused the server: hsm="alpha" reason="why" count=%d` + "\n"
	expect.Equal(t, "the log", log, fmt.Sprintf(line+line+line, 1, 2, 4))
}

func TestUnusableRecordIsNeitherReplacedNorAcknowledged(t *testing.T) {
	folder := protocol.SignerFolder(t.TempDir())
	report := func() { Report(folder, "alpha", "why") }

	_, err := Acknowledge(folder)
	expect.Error(t, "Acknowledge without the lock", err, "locking refusals")
	expect.Contains(t, "the log without the lock", logOf(t, report), "could not be recorded: locking refusals")

	expect.ErrorIs(t, "damaging the record", errors.Join(folder.Create(), os.WriteFile(path(folder), []byte("{"), 0o600)), nil)
	expect.Contains(t, "the log with a damaged record", logOf(t, report), "could not be recorded: reading")
	_, err = Acknowledge(folder)
	expect.Error(t, "Acknowledge of a damaged record", err, "reading the signer's refusals")

	expect.ErrorIs(t, "obstructing the mark", errors.Join(os.Remove(path(folder)), os.Mkdir(lostMark(folder), 0o700)), nil)
	logOf(t, report)
	_, err = Acknowledge(folder)
	expect.ErrorIs(t, "Acknowledge with a mark that cannot be emptied", err, syscall.EISDIR)
}
