package health_test

import (
	"errors"
	"testing"

	"chancery/hsmstore/protocol/sopins"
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

func TestAChildSignerIsASecurityFinding(t *testing.T) {
	f := sound(year)
	f.Signer.IsChild = true

	findings := f.report().Status().Findings
	if len(findings) != 1 {
		t.Fatalf("the findings are %+v, want one", findings)
	}
	expect.Equal(t, "the check", findings[0].Check, "signer-not-separate")
	expect.Contains(t, "the remedy", findings[0].Remedy, "chancery hsm trust --add-signer")
}

func TestAStraySOPINIsASecurityFinding(t *testing.T) {
	f := sound(year)
	f.Signer.StraySOPINs = []sopins.Stray{{HSM: "alpha", File: "/run/so pins/alpha"}}

	findings := f.report().Status().Findings
	if len(findings) != 1 {
		t.Fatalf("the findings are %+v, want one", findings)
	}
	expect.Equal(t, "the check", findings[0].Check, "so-pin-left")
	expect.Contains(t, "the remedy", findings[0].Remedy, "sudo mv '/run/so pins/alpha' FOLDER")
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
