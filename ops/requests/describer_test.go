package requests_test

import (
	"context"
	"crypto/x509"
	"errors"
	"log/slog"
	"slices"
	"testing"
	"time"

	"chancery/admin"
	"chancery/admin/policy"
	"chancery/api/rbac"
	"chancery/audit/activity"
	"chancery/ca"
	"chancery/feature/request"
	"chancery/internal/phrase"
	"chancery/internal/refusal"
	"chancery/ops/keys"
	"chancery/ops/requests"
)

var officer = request.Viewer{
	Kind: admin.ByOfficer, Name: "ada", Assignments: []rbac.Assignment{{Role: rbac.CryptoOfficer}},
}

func wantWarnings(t *testing.T, got []phrase.Phrase, want ...string) {
	t.Helper()
	var texts []string
	for _, p := range got {
		texts = append(texts, p.String())
	}
	if !slices.Equal(texts, want) {
		t.Errorf("the warnings are %q, want %q", texts, want)
	}
}

func TestARenewalWarnsOfWiderLimits(t *testing.T) {
	last := ca.Subordinate{Name: "mesh", Cert: &x509.Certificate{PermittedDNSDomains: []string{"mesh.test"}}}
	d := requests.NewDescriber(requests.Sources{Issuers: func(context.Context) ([]ca.IssuerInfo, error) {
		return []ca.IssuerInfo{{Subordinates: []ca.Subordinate{last}}}, nil
	}})

	const wider = "wider than the last certificate of mesh: "
	for parameters, want := range map[string][]string{
		`{"name":"other","path_len":3}`:              nil,
		`{"name":"mesh","permit":["dns:mesh.test"]}`: nil,
		`{"name":"mesh","permit":["dns:test"]}`:      {wider + "more names in dns:test"},
		`{"name":"mesh","path_len":1}`:               {wider + "no longer limited to dns:mesh.test", wider + "path length 1 instead of 0"},
	} {
		wantWarnings(t, d.Assess(t.Context(), officer, admin.SignSubordinate, []byte(parameters)).Warnings, want...)
	}
}

func TestAPolicyChangeIsPlannedOnlyBeforeTheDecision(t *testing.T) {
	d := requests.NewDescriber(requests.Sources{Plan: func(context.Context, admin.Principal, []policy.Change) ([]phrase.Phrase, error) {
		return nil, refusal.New(refusal.BadProposal, "", "profile old is in use")
	}})
	parameters := []byte(`{"changes":[{"kind":"profile","name":"old"}]}`)
	wantWarnings(t, d.Assess(t.Context(), officer, admin.ChangePolicy, parameters).Warnings, "profile old is in use")

	later := officer
	later.Decided = true
	wantWarnings(t, d.Assess(t.Context(), later, admin.ChangePolicy, parameters).Warnings)
}

// Silence would tell officers that the request affects nothing.
func TestAFailedAssessmentSaysSo(t *testing.T) {
	d := requests.NewDescriber(requests.Sources{
		Issuers: func(context.Context) ([]ca.IssuerInfo, error) { return nil, errors.New("the database is unavailable") },
		Log:     slog.New(slog.DiscardHandler),
	})
	for _, action := range []string{admin.SignSubordinate, admin.RevokeIssuer} {
		got := d.Assess(t.Context(), officer, action, []byte(`{"name":"mesh"}`)).Warnings
		wantWarnings(t, got, "The server could not find out how much this affects.")
	}
}

func TestImpactNamesTheFirstUsers(t *testing.T) {
	use := activity.Use{Requester: "officer:ada", Count: 1234, Last: time.Date(2026, 11, 25, 9, 30, 0, 0, time.UTC)}
	got := requests.ImpactWarnings("k", keys.Impact{
		Effects: []phrase.Phrase{phrase.Plain("It stops")}, Users: slices.Repeat([]activity.Use{use}, 12),
	})

	users := slices.Repeat([]string{"ada used it 1,234 times in the last 30 days, most recently at 2026-11-25T09:30:00Z"}, 10)
	more := "more requesters: 2; chancery audit list --key k --summary lists all"
	wantWarnings(t, got, slices.Concat([]string{"It stops"}, users, []string{more})...)
}
