package health_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"chancery/api"
	"chancery/audit"
	"chancery/audit/integrity"
	"chancery/hsmstore"
	"chancery/hsmstore/protocol"
	"chancery/internal/event"
	"chancery/ops/backup/sets"
	"chancery/ops/health"
	"chancery/test/kit/expect"
)

// stopHSMs takes all HSMs down for long enough that a checkpoint and a CRL are overdue.
func stopHSMs(f *facts, why error) {
	f.HSMsReady = false
	for i := range f.HSMs {
		f.HSMs[i].State = hsmstore.Down
		f.HSMs[i].Err = why
	}
	for i := range f.Keys {
		f.Keys[i].Ready = nil
	}

	f.Issuers[issuing].Halted = true
	f.Alarms = []integrity.Alarm{{Promise: "P9", Err: integrity.ErrOverdue}, {Promise: "P4", Err: integrity.ErrOverdue}}
}

func TestOneCauseGivesOneFinding(t *testing.T) {
	full := health.Disk{Use: "database", Size: 1 << 30, Err: audit.ErrDiskFull}
	for name, c := range map[string]struct {
		change       func(f *facts)
		want, remedy string
	}{
		"signer stopped":   {func(f *facts) { stopHSMs(f, protocol.ErrSigner) }, "no-hsm HSMs!", "systemctl restart chancery-hsm"},
		"HSMs unreachable": {func(f *facts) { stopHSMs(f, protocol.ErrToken) }, "no-hsm HSMs!", "chancery recover"},
		"signer's files lost": {func(f *facts) {
			stopHSMs(f, protocol.ErrSigner)
			f.Signer.LacksFiles = true
			f.SigningLimits.Unread = errors.New("no such file")
		}, "no-hsm HSMs!", "chancery hsm trust"},
		"damaged index": {func(f *facts) {
			f.Alarms = []integrity.Alarm{{Closed: true, Err: audit.ErrCorrupt}}
			f.Unwritten = audit.ErrUnavailable
			f.Protection.Unchecked = audit.ErrCorrupt
			f.Sets = []sets.State{{Name: "osaka", Err: audit.ErrCorrupt}}
		}, "database-damaged database!", "chancery audit repair"},
		"damaged rows": {func(f *facts) {
			f.Alarms = []integrity.Alarm{{Closed: true, Err: audit.ErrCorruptRows}}
		}, "database-damaged database!", "chancery recover"},
		"card generating a key": {func(f *facts) {
			stopHSMs(f, nil)
			f.HSMs[0].Paused = true
		}, "no-hsm HSMs!", "Leave the card plugged in"},
		"signer's disk full": {func(f *facts) {
			stopHSMs(f, audit.ErrDiskFull)
			f.Disks = append(f.Disks, health.Disk{Use: "signer", Size: 1 << 30, Free: 4096})
		}, "disk-full signer!", "Free up space"},
		"database unreachable": {func(f *facts) {
			f.Unwritten = audit.ErrUnavailable
			f.Protection.Unchecked = audit.ErrUnavailable
			f.Archive.Stopped = audit.ErrUnavailable
			f.Sets = []sets.State{{Name: "osaka", Err: audit.ErrUnavailable}}
			f.Alarms = []integrity.Alarm{{Promise: "sweep", Err: audit.ErrUnavailable}}
		}, "database database!", "Check the database"},
		"standby missing": {func(f *facts) {
			f.Unwritten = audit.ErrUnavailable
			f.MissingStandby = audit.ErrNoStandby
		}, "database database!", "Start or repair the standby"},
		"database back after an outage": {func(f *facts) {
			f.Archive.Stopped = audit.ErrUnavailable
		}, "archive archive", "Check the database"},
		"one disk full under two folders": {func(f *facts) {
			f.Unwritten = audit.ErrUnavailable
			f.Disks = append(f.Disks, full)
			f.Disks[0].Err = audit.ErrDiskFull
		}, "disk-full journal!", "Free up space"},
		"a certificate's row lost": {func(f *facts) {
			f.Protection.Damaged = []string{"certificate", "inventory"}
			f.Alarms = []integrity.Alarm{{Promise: "P3", Index: 3, Table: "certificate", Closed: true, OnlyRows: true}}
		}, "ledger-closed P3 entry 3!", "chancery audit repair --key FILE"},
		"audit log closed": {func(f *facts) {
			f.Unwritten = audit.ErrUnavailable
			f.Alarms = []integrity.Alarm{{Promise: "P9", Index: 3, Closed: true}}
		}, "ledger-closed P9 entry 3!", "chancery audit verify"},
	} {
		t.Run(name, func(t *testing.T) {
			f := sound(year)
			c.change(f)
			r := f.report()

			expect.Equal(t, "the causes", found(&health.Report{Findings: r.Causes()}), c.want)
			expect.Contains(t, "the remedy of the first finding", r.Findings[0].Remedy.String(), c.remedy)
		})
	}
}

func TestAnOutageHidesNothingThatOutlastsIt(t *testing.T) {
	for want, change := range map[string]func(f *facts){
		"crl-wrong P4 entry 7!":   func(f *facts) { f.Alarms = []integrity.Alarm{{Promise: "P4", Index: 7}} },
		"ledger-alarm P9 entry 7": func(f *facts) { f.Alarms = []integrity.Alarm{{Promise: "P9", Index: 7}} },
		"database-rows database!": func(f *facts) { f.Protection.Damaged = []string{"policy"} },
		"database database!":      func(f *facts) { f.Unwritten = audit.ErrUnavailable },
		"hsm-down beta":           func(f *facts) { f.HSMs[1].State = hsmstore.Fenced },
		"key-stopped release!":    func(f *facts) { f.Keys[release].State = hsmstore.KeyQuarantined },
		"backup-failed osaka":     func(f *facts) { f.Sets = []sets.State{{Name: "osaka", Err: errors.New("403")}} },
	} {
		f := sound(year)
		stopHSMs(f, protocol.ErrSigner)
		change(f)

		causes := found(&health.Report{Findings: f.report().Causes()})
		expect.Contains(t, "the causes", causes, want)
		expect.Contains(t, "the causes", causes, "no-hsm HSMs!")
	}
}

func TestProgramsStillGetTheConsequences(t *testing.T) {
	f := sound(year)
	stopHSMs(f, protocol.ErrSigner)
	r := f.report()

	for _, check := range []string{"hsm-down", "issuer-stopped", "crl-old"} {
		marked := slices.ContainsFunc(r.Status().Findings, func(f api.Finding) bool { return f.Check == check && f.Cause == "no-hsm" })
		expect.Equal(t, "the status has "+check+" with its cause", marked, true)
	}

	for _, trouble := range r.Troubles("https://ca.example")[1:] {
		expect.Equal(t, fmt.Sprintf("the cause of %s", trouble.Subject), trouble.Cause, event.ServerProblem)
	}
}

func TestAlarmIsDescribedWithoutItsPromise(t *testing.T) {
	f := sound(year)
	f.Alarms = []integrity.Alarm{{Promise: "P3", Index: 7, What: "a row is missing"}}
	expect.Equal(t, "the text", f.report().Findings[0].Text.String(), "The audit log has an alarm: entry 7: a row is missing")
}

func TestLossesBeginWithWarningsAndTheLastRecovery(t *testing.T) {
	f := sound(year)
	f.Losses = health.Losses{File: "losses", Lines: []string{"a", "b", "WARNING: c", "d", "e", "f", "g", "h"}}
	expect.Equal(t, "the text", f.report().Findings[0].Text.String(), "Lost in a recovery: WARNING: c; h; g; f; e; … (losses)")
}

func TestLostCertificateHidesNoOtherDamagedTable(t *testing.T) {
	f := sound(year)
	f.Protection.Damaged = []string{"certificate", "machine"}
	f.Alarms = []integrity.Alarm{{Promise: "P3", Index: 3, Table: "certificate", Closed: true, OnlyRows: true}}
	expect.Contains(t, "the causes", found(&health.Report{Findings: f.report().Causes()}), "database-rows")
}

func TestLostCertificateNamesTheTablesThatSomebodyChanged(t *testing.T) {
	f := sound(year)
	f.Protection.Damaged = []string{"certificate", "inventory"}
	f.Alarms = []integrity.Alarm{{Promise: "P3", Index: 3, What: "a row is missing", Table: "certificate", Closed: true, OnlyRows: true}}

	causes := f.report().Causes()
	expect.Equal(t, "the number of causes", len(causes), 1)
	expect.Contains(t, "the text", causes[0].Text.String(),
		"somebody else has written to these tables of the database: certificate, inventory")
	expect.Contains(t, "the text", causes[0].Text.String(), "only CRLs are signed: entry 3: a row is missing")
}
