package feature_test

import (
	"strings"
	"testing"

	"chancery/feature"
	"chancery/internal/refusal"
)

func TestWithoutTheSettingAllFeaturesAreOn(t *testing.T) {
	var unset feature.Set
	for _, name := range feature.Names() {
		if err := unset.Require(name); err != nil {
			t.Errorf("Require(%s) = %v, want nil", name, err)
		}
	}
}

func TestParse(t *testing.T) {
	for _, c := range []struct {
		list []string
		want string
	}{
		{[]string{"signing", "acme"}, "[acme, signing]"},
		{[]string{"ACME", " Ssh ", "acme"}, "[acme, ssh]"},
		{[]string{}, "[]"},
	} {
		set, err := feature.Parse(c.list)
		if err != nil || set.String() != c.want {
			t.Errorf("Parse(%q) = %s, %v; want %s", c.list, set, err, c.want)
		}
	}
}

func TestParseRefusesWhatIsNotAFeature(t *testing.T) {
	for _, text := range []string{"", "sealing", "acme signing", "all"} {
		_, err := feature.Parse([]string{"acme", text})
		if err == nil || !strings.Contains(err.Error(), "[acme, signing, encryption, devices, ssh, vault]") {
			t.Errorf("Parse(%q) = %v, want an error that lists the features", text, err)
		}
	}
}

func TestAFeatureThatIsOffNamesTheSetting(t *testing.T) {
	set := feature.Only(feature.ACME)

	err := set.Require(feature.SSH)
	if !refusal.Is(err, refusal.FeatureOff) || !strings.Contains(err.Error(), "the setting features") {
		t.Errorf("Require(ssh) = %v, want a refusal that names the setting", err)
	}
	if err := set.Require(""); err != nil {
		t.Errorf("what belongs to no feature is refused: %v", err)
	}
}

func FuzzParse(f *testing.F) {
	f.Add("acme,SSH")
	f.Fuzz(func(t *testing.T, text string) {
		set, err := feature.Parse(strings.Split(text, ","))
		if err != nil {
			return
		}
		for _, name := range set.On() {
			if !strings.Contains(strings.ToLower(text), string(name)) {
				t.Errorf("%q turns %s on", text, name)
			}
		}
	})
}
