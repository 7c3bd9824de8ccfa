package server

import (
	"fmt"
	"testing"

	"chancery/admin"
	"chancery/admin/policy"
	"chancery/feature"
	"chancery/internal/refusal"
	"chancery/test/kit/tier"
)

func TestNothingIsSetUpForAFeatureThatIsOff(t *testing.T) {
	tier.Real(t)
	s := newServingDev(t, feature.Only())
	actions := s.actions()

	change := func(kind, document string) string {
		return fmt.Sprintf(`{"changes":[{"kind":%q,"name":"x","document":%s}]}`, kind, document)
	}
	connection := func(use string) string { return fmt.Sprintf(`{"name":"x","use":%q,"owner":"admin-token"}`, use) }

	for _, c := range []struct {
		action, parameters string
		off                feature.Name
	}{
		{admin.ChangePolicy, change("provisioner", `{}`), feature.ACME},
		{admin.ChangePolicy, change("signing", `{}`), feature.Signing},
		{admin.ChangePolicy, change("xks", `{}`), feature.Encryption},
		{admin.ChangePolicy, change("login", `{}`), feature.Vault},
		{admin.GenerateKey, `{"name":"x","purpose":"ssh-host","algorithm":"P-256"}`, feature.SSH},
		{admin.ImportKey, `{"name":"x","purpose":"envelope"}`, feature.Devices},
		{admin.AdoptKey, `{"name":"x","purpose":"code"}`, feature.Signing},
		{admin.RotateKey, `{"name":"x","purpose":"sealing","wish":{"now":true}}`, feature.Encryption},
		{admin.RotateKey, `{"name":"x","purpose":"code","wish":{"every_days":30}}`, feature.Signing},
		{admin.ConnectProgram, connection("decrypt-only"), feature.Encryption},
		{admin.ConnectProgram, connection("acme"), feature.ACME},
		{admin.ConnectProgram, connection("ssh"), feature.SSH},
		{admin.SignFile, `{}`, feature.Signing},
	} {
		want := s.on.Require(c.off).Error()
		isOff := func(err error) bool { return refusal.Is(err, refusal.FeatureOff) && err.Error() == want }
		parameters := []byte(c.parameters)

		ask := admin.Ask{Action: c.action, Parameters: parameters, Vouched: true}
		if err := s.approvals.Check(t.Context(), ask); !isOff(err) {
			t.Errorf("submitting %s %s = %v, want %q", c.action, parameters, err, want)
		}

		// The same request may have been pending when the feature was turned off.
		if err := actions[c.action].Recheck(t.Context(), parameters); !isOff(err) {
			t.Errorf("rechecking %s %s = %v, want %q", c.action, parameters, err, want)
		}
		if _, err := actions[c.action].Execute(t.Context(), nil, parameters); !isOff(err) {
			t.Errorf("running %s %s = %v, want %q", c.action, parameters, err, want)
		}
	}

	ownKey := []byte(`{"name":"x","purpose":"secret","algorithm":"HMAC-256"}`)
	if _, err := actions[admin.GenerateKey].Acts(t.Context(), ownKey); err != nil {
		t.Errorf("a key that belongs to no feature: %v", err)
	}

	planned := []policy.Change{{Kind: "signing", Name: "x", Document: []byte(`{}`)}}
	if _, err := s.policyActs().Plan(t.Context(), admin.Principal{}, planned); !refusal.Is(err, refusal.FeatureOff) {
		t.Errorf("Plan(a signing policy) = %v, want the feature refused", err)
	}
}
