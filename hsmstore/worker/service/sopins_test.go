package service

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"chancery/hsmstore/protocol/sopins"
	"chancery/hsmstore/protocol/spentapprovals"
	"chancery/test/kit/expect"
)

// withSOPIN returns a service whose HSM alpha expects its SO PIN in a file.
func withSOPIN(t *testing.T) (s *service, file string) {
	file = filepath.Join(t.TempDir(), "so-pin")
	settings, err := load(t, fmt.Sprintf("ledger: {journal: %s/intents}\nhsm: {members: [{name: alpha, so_pin: 'file:%s'}]}\n",
		t.TempDir(), file))
	check(t, err)
	return &service{folder: settings.Folder, settings: settings}, file
}

func isThere(file string) bool {
	_, err := os.Stat(file)
	return err == nil
}

func TestSuppliedSOPINLastsUntilItsLeaseIsOver(t *testing.T) {
	now := time.Now()
	for name, c := range map[string]struct {
		state spentapprovals.State
		after time.Duration
		stays bool
	}{
		"the request runs":         {state: spentapprovals.Granted, stays: true},
		"the request is done":      {state: spentapprovals.Done},
		"the request is cancelled": {state: spentapprovals.Cancelled},
		"the time is over":         {state: spentapprovals.Granted, after: time.Hour},
	} {
		t.Run(name, func(t *testing.T) {
			s, file := withSOPIN(t)
			lease := sopins.Lease{Request: [32]byte{1}, Until: now.Add(time.Minute)}
			check(t, sopins.Supply(file, []byte("1234"), lease))
			check(t, spentapprovals.Of(s.folder).SetRequest(lease.Request, spentapprovals.Request{State: c.state}))

			check(t, s.sweepSOPINs(now.Add(c.after)))
			expect.Equal(t, "whether the PIN is there", isThere(file), c.stays)

			stray, err := sopins.ReadStray(s.folder)
			check(t, err)
			expect.Equal(t, "the stray PINs", len(stray), 0)
		})
	}
}

func TestSOPINWithoutALeaseIsListedWhileItIsThere(t *testing.T) {
	s, file := withSOPIN(t)
	check(t, os.WriteFile(file, []byte("1234"), 0o600))
	check(t, s.settings.RemoveSuppliedSOPINs())
	check(t, s.sweepSOPINs(time.Now()))
	stray, err := sopins.ReadStray(s.folder)
	check(t, err)
	expect.Equal(t, "the stray PINs", stray, []sopins.Stray{{HSM: "alpha", File: file}})

	check(t, os.Remove(file))
	check(t, s.sweepSOPINs(time.Now()))
	stray, err = sopins.ReadStray(s.folder)
	check(t, err)
	expect.Equal(t, "the stray PINs after the removal", len(stray), 0)
}
