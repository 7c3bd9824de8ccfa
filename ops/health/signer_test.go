package health_test

import (
	"errors"
	"testing"

	"chancery/internal/event"
	"chancery/ops/health"
	"chancery/test/kit/expect"
)

func TestRefusalOfTheSignerIsAnAlarm(t *testing.T) {
	f := sound(year)
	f.Signer.Refused.Count = 3
	r := f.report()

	expect.Equal(t, "the state", r.Status().State, "broken")
	expect.Equal(t, "the check", r.Findings[0].Kind.Name, health.SignerRefused.Name)
	expect.Equal(t, "the part that makes the node unready", r.Findings[0].Part, "")
	expect.Equal(t, "the notice", r.Troubles("https://ca.example")[0].Event, event.LedgerAlarm)
	expect.Equal(t, "its link", r.Troubles("https://ca.example")[0].Help,
		"https://ca.example/docs/reference/health-checks.html#signer-refused")
}

func TestUnreadRefusalsAreAWarning(t *testing.T) {
	f := sound(year)
	f.Signer.Unread = errors.New("permission denied")
	expect.Equal(t, "the state", f.report().Status().State, "warning")
}

func TestOneUserIsOnlyANote(t *testing.T) {
	f := sound(year)
	f.Signer.Lacking = true
	r := f.report()

	status := r.Status()
	if len(status.Notes) != 1 {
		t.Fatalf("the notes are %+v, want one", status.Notes)
	}
	expect.Contains(t, "the remedy", status.Notes[0].Remedy, "docs/operating/upgrade.md#move-to-the-signer")
	if status.State != "ok" || len(status.Findings) > 0 || len(r.Troubles("https://ca.example")) > 0 || len(r.Public()) > 0 {
		t.Errorf("the note has changed the report: %+v", status)
	}
}

func TestAStoppedSignerIsOneFinding(t *testing.T) {
	f := sound(year)
	f.Signer.Refused.Count = 1
	f.Signer.Stopped = true
	r := f.report()

	expect.Equal(t, "the state", r.Status().State, "broken")
	expect.Equal(t, "the findings", len(r.Findings), 1)
	expect.Equal(t, "the check", r.Findings[0].Kind.Name, health.SignerStopped.Name)
}
