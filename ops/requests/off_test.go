package requests

import (
	"fmt"
	"testing"

	"chancery/admin/policy"
	"chancery/cmd/features"
	"chancery/feature"
	"chancery/internal/refusal"
	"chancery/ops/keys"
)

func TestPoliciesWhileTheirFeatureIsOff(t *testing.T) {
	on := feature.Only(feature.Vault)
	a := Policies{Kinds: allKinds, On: on}
	inForce := policy.NewSet(
		policy.Document{Kind: "provisioner", Name: "web", JSON: []byte(`{"issuer":"old","profile":"attested-device"}`)},
		policy.Document{Kind: "profile", Name: "code-signing", JSON: []byte(`{}`)},
	)
	web := func(document string) policy.Change {
		return policy.Change{Kind: "provisioner", Name: "web", Document: []byte(document)}
	}
	naming := func(profile string) policy.Change {
		return policy.Change{Kind: "mount", Name: "pki", Document: fmt.Appendf(nil, `{"profile":%q}`, profile)}
	}

	for name, c := range map[string]struct {
		change  policy.Change
		refused bool
	}{
		"taken out of force":        {policy.Change{Kind: "provisioner", Name: "web"}, false},
		"unchanged":                 {web(`{"issuer":"old","profile":"attested-device"}`), false},
		"handed to a successor":     {web(`{"issuer":"new","profile":"attested-device"}`), false},
		"changed":                   {web(`{"issuer":"new"}`), true},
		"new":                       {policy.Change{Kind: "ssh", Name: "web", Document: []byte(`{}`)}, true},
		"naming a withheld profile": {naming("network-device"), true},
		"a withheld profile itself": {policy.Change{Kind: "profile", Name: "scep-ra", Document: []byte(`{}`)}, true},
		"naming the officers' own":  {naming("code-signing"), false},
	} {
		r := feature.NewReview(inForce, c.change)
		r.Withheld = features.All().WithheldProfiles(on)
		if err := a.checkOn(r); refusal.Is(err, refusal.FeatureOff) != c.refused {
			t.Errorf("%s: checkOn = %v, want refused: %t", name, err, c.refused)
		}
	}
}

func TestVersionsAreRetiredWhileTheirFeatureIsOff(t *testing.T) {
	a := KeyRotations{Keys: Keys{KeyService: keys.Service{Purposes: keys.Purposes(features.All())}, On: feature.Only()}}
	for _, options := range []keys.Options{{Retire: 1}, {EveryDays: new(0)}} {
		if err := a.permit(t.Context(), keys.Rotation{Purpose: "code", Options: options}); err != nil {
			t.Errorf("permit(%+v) = %v, want nil", options, err)
		}
	}
}
