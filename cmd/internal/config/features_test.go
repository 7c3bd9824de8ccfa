package config_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"chancery/cmd/internal/config"
)

// featuresOf returns the features that a file turns on, and the values that chancery config show gives for the setting.
func featuresOf(t *testing.T, text string) (on, shown string, err error) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "chancery.yaml")
	if err := os.WriteFile(file, []byte("node_id: a\n"+text), 0o600); err != nil {
		t.Fatal(err)
	}

	cfg, err := config.Load(file, "")
	if err != nil {
		return "", "", err
	}
	set, err := cfg.FeaturesOn()
	if err != nil {
		return "", "", err
	}

	settings, err := config.Effective(cfg, file)
	for _, s := range settings {
		if strings.HasPrefix(s.Key, "features") {
			shown += s.Value + " "
		}
	}
	return set.String(), strings.TrimSpace(shown), err
}

func TestTheSettingFeatures(t *testing.T) {
	for _, c := range []struct{ text, on, shown string }{
		{"", "[acme, signing, encryption, devices, ssh, vault]", "all"},
		{"features: []", "[]", "[]"},
		{"features: [acme, signing]", "[acme, signing]", "acme signing"},
		{"features:\r\n  - SSH\r\n", "[ssh]", "SSH"},
	} {
		if on, shown, err := featuresOf(t, c.text); err != nil || on != c.on || shown != c.shown {
			t.Errorf("%q turns on %s and is shown as %q (%v); want %s and %q", c.text, on, shown, err, c.on, c.shown)
		}
	}
}

func TestSlipsInTheSettingFeatures(t *testing.T) {
	for text, want := range map[string]string{
		"features:":               "features has no value",
		"features: acme, signing": "needs brackets",
		"features: [amce]":        `"amce" is not a feature`,
	} {
		if _, _, err := featuresOf(t, text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q gives %v, want %q", text, err, want)
		}
	}
}
