package refusals

import (
	"errors"
	"fmt"
	"os"
	"strings"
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
