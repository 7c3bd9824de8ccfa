package health_test

import (
	"context"
	"slices"
	"strings"
	"testing"

	"chancery/admin/policy"
	"chancery/audit"
	"chancery/feature"
	"chancery/feature/healthcheck"
	"chancery/hsmstore"
	"chancery/ops/health"
)

func TestOnlyTheGuardsOfFeaturesThatAreOffAreAsked(t *testing.T) {
	var asked []string
	note := func(what string) func(context.Context, *healthcheck.Setup) (healthcheck.Facts, error) {
		return func(context.Context, *healthcheck.Setup) (healthcheck.Facts, error) {
			asked = append(asked, what)
			return healthcheck.Facts{}, nil
		}
	}
	features := health.Features{
		On: feature.Only(feature.ACME, feature.Vault),
		All: []feature.Running{
			{Name: feature.ACME, Health: healthcheck.Check{Gather: note("acme"), Guard: note("guard of acme")}},
			{Name: feature.Signing, Health: healthcheck.Check{Gather: note("signing")}},
			{Name: feature.Encryption, Health: healthcheck.Check{Gather: note("encryption"), Guard: note("guard of encryption")}},
			{Name: feature.Vault, Health: healthcheck.Check{Gather: note("vault")}},
		},
	}

	if _, err := features.Gather(t.Context(), &healthcheck.Setup{}); err != nil {
		t.Fatal(err)
	}
	if want := []string{"vault", "acme", "guard of encryption"}; !slices.Equal(asked, want) {
		t.Errorf("asked %q, want %q", asked, want)
	}
}

func TestEveryFeatureHasItsPlaceInTheReport(t *testing.T) {
	got := slices.Sorted(slices.Values(feature.ReportOrder()))
	if want := slices.Sorted(slices.Values(feature.Names())); !slices.Equal(got, want) {
		t.Errorf("ReportOrder has %q, want %q", got, want)
	}
}

func TestFeaturesThatAreOffReportOnlyDangersToTheirData(t *testing.T) {
	const document = ordersTwo + 1
	for _, c := range []struct {
		name   string
		change func(f *facts)
		want   string
	}{
		{"nothing", func(*facts) {}, ""},
		{"signing key disabled", func(f *facts) { f.Keys[release].State = hsmstore.KeyDisabled }, ""},
		{"signing key away", func(f *facts) { f.Keys[release].Ready = nil }, ""},
		{"signing key lost", func(f *facts) { lose(f, release) }, "key-stopped release"},
		{"signing key quarantined", func(f *facts) { f.Keys[release].State = hsmstore.KeyQuarantined }, "key-stopped release!"},
		{"key of genesis lost", func(f *facts) { lose(f, document) }, ""},
		{"encryption key disabled", func(f *facts) { f.Keys[orders].State = hsmstore.KeyDisabled }, ""},
		{"encryption key lost", func(f *facts) { lose(f, orders, ordersTwo) }, "key-stopped orders, key-stopped orders.v2"},
		{"encryption key in no backup", func(f *facts) { f.Encryption[0].Waiting = "orders.v2" }, "key-needs-backup orders"},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := sound(year)
			f.Keys = append(f.Keys, key("document", audit.PurposeDocument))
			f.Off = health.Off{
				Purposes: []audit.Purpose{audit.PurposeDocument, audit.PurposeCode, audit.PurposeEncryption}, GenesisKey: "document",
			}
			c.change(f)
			f.Evaluators = []func(*healthcheck.Present) healthcheck.Verdict{f.Encryption.EvaluateData}

			r := f.report()
			if got := found(r); got != c.want {
				t.Errorf("found %q, want %q", got, c.want)
			}
			if got, want := r.Summary[healthcheck.Keys], "3 of 3 keys can be used"; got != want {
				t.Errorf("the summary is %q, want %q", got, want)
			}
		})
	}
}

func TestUse(t *testing.T) {
	yes := func(context.Context, *healthcheck.Setup) (bool, error) { return true, nil }
	features := health.Features{
		On:         feature.Only(feature.ACME, feature.Signing, feature.Encryption, feature.Devices, feature.Vault),
		GenesisKey: "document",
		Purposes: feature.Purposes{
			{ID: audit.PurposeDocument, Feature: feature.Signing}, {ID: audit.PurposeEncryption, Feature: feature.Encryption},
		},
		PolicyKinds: feature.PolicyKinds{{Name: "enrolment", Feature: feature.Devices}, {Name: "mount", Feature: feature.Vault}},
		All: []feature.Running{
			{Name: feature.ACME, Health: healthcheck.Check{Used: yes}},
			{Name: feature.Signing},
			{Name: feature.Encryption},
			{Name: feature.Devices},
			{Name: feature.SSH, Health: healthcheck.Check{Used: yes}},
			{Name: feature.Vault},
		},
	}
	setup := &healthcheck.Setup{
		Policies: policy.NewSet(policy.Document{Kind: "mount", Name: "pki"}),
		Keys:     []hsmstore.KeyInfo{key("document", audit.PurposeDocument), key("orders", audit.PurposeEncryption)},
	}

	use, err := features.Use(t.Context(), setup)
	if err != nil {
		t.Fatal(err)
	}
	if want := []feature.Name{feature.ACME, feature.Encryption, feature.Vault}; !slices.Equal(use.Used, want) {
		t.Errorf("used are %q, want %q", use.Used, want)
	}
	if want := []feature.Name{feature.Signing, feature.Devices}; !slices.Equal(use.Unused, want) {
		t.Errorf("unused are %q, want %q", use.Unused, want)
	}
}

func TestUnusedFeaturesAreOnlyANote(t *testing.T) {
	f := sound(year)
	f.Begun = f.Now.AddDate(0, -2, 0)
	f.Use = health.Use{Used: []feature.Name{feature.ACME, feature.Signing}}
	if notes := f.report().Status().Notes; notes != nil {
		t.Errorf("with all features in use the notes are %+v, want none", notes)
	}

	f.Use.Unused = []feature.Name{feature.Devices, feature.Vault}
	r := f.report()
	status := r.Status()
	if len(status.Notes) != 1 {
		t.Fatalf("the notes are %+v, want one", status.Notes)
	}
	note := status.Notes[0]
	if !strings.HasSuffix(note.Text, "[devices, vault]") || !strings.HasSuffix(note.Remedy, "features: [acme, signing]") {
		t.Errorf("the note is %+v, want the unused features and the setting", note)
	}
	if status.State != "ok" || len(status.Findings) > 0 || len(r.Troubles("https://ca.example")) > 0 || len(r.Public()) > 0 {
		t.Errorf("the note has changed the report: %+v", status)
	}
}
