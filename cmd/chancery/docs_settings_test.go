package main

import (
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"chancery/api/rbac"
	"chancery/cmd/internal/config"
	"chancery/hsmstore"
	"chancery/hsmstore/device"
	"chancery/internal/event"
	"chancery/ops/notifications"
	"chancery/test/kit/manual"
)

const settingsPage = "docs/reference/settings.md"

// settingNames lists the settings of a section, such as hsm.members.pin.
func settingNames(section reflect.Type, prefix string) (names []string) {
	for _, field := range reflect.VisibleFields(section) {
		name, _, _ := strings.Cut(field.Tag.Get("yaml"), ",")
		if !field.IsExported() || name == "-" {
			continue
		}

		kind := field.Type
		for kind.Kind() == reflect.Pointer || kind.Kind() == reflect.Slice {
			kind = kind.Elem()
		}

		if kind.Kind() == reflect.Struct {
			names = append(names, settingNames(kind, prefix+name+".")...)
		} else {
			names = append(names, prefix+name)
		}
	}

	return names
}

// Together, the examples of the reference are a valid configuration file.
func TestDocsSettingsExamplesAreValid(t *testing.T) {
	examples := manual.Find("(?ms)^```yaml\n(.*?)^```$", manual.Read(t, settingsPage))
	file := filepath.Join(t.TempDir(), "chancery.yaml")
	if err := os.WriteFile(file, []byte(strings.Join(examples, "")), 0o600); err != nil {
		t.Fatal(err)
	}

	cfg, err := config.LoadChecked(file)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := cfg.HSMs(); err != nil {
		t.Error(err)
	}
}

// programDefaults returns the settings that have a fixed default, with that value.
func programDefaults(t *testing.T) map[string]any {
	t.Helper()

	empty := filepath.Join(t.TempDir(), "empty.yaml")
	if err := os.WriteFile(empty, nil, 0o600); err != nil {
		t.Fatal(err)
	}

	cfg, err := config.Load(empty, "")
	if err != nil {
		t.Fatal(err)
	}
	shown, err := config.Effective(cfg)
	if err != nil {
		t.Fatal(err)
	}

	defaults := map[string]any{}
	inWords := []string{"oidc", "acme.nonce_secret", "ledger.anchors[0]"}
	for _, setting := range shown {
		if setting.Value != "off" && !slices.Contains(inWords, setting.Key) {
			defaults[setting.Key] = setting.Value
		}
	}

	// Where the code that uses a setting supplies the default, it is taken from there.
	retention, err := cfg.Ledger.Retention()
	if err != nil {
		t.Fatal(err)
	}

	inSource := func(file, pattern string) string {
		return strings.Join(manual.Find(pattern, manual.Read(t, file)), " ")
	}
	defaults["ledger.retain_personal"] = fmt.Sprintf("%gy", retention.Hours()/24/365)
	defaults["ledger.sweep"] = cfg.SweepInterval()
	defaults["revoke_alone"] = cfg.RevokeAloneLimit()
	defaults["sealing.timeout"] = fmt.Sprintf("%dms", cfg.Encryption.RequestTime().Milliseconds())
	defaults["signing.tsa_rate"] = cfg.Signing.StampsPerSecond()

	defaults["signing.max_file"] = cfg.Signing.MaxFileBytes() >> 20
	defaults["hsm.members.weak_unwrap"] = config.HSMConfig{}.WeakUnwrap
	defaults["hsm.members.copied_elsewhere"] = config.HSMConfig{}.CopiedElsewhere
	defaults["hsm.members.mldsa.external_mu"] = device.MLDSA{}.ExternalMu
	defaults["hsm.members.replication"] = hsmstore.ReplicateWrap
	defaults["hsm.members.sessions"] = inSource("hsmstore/worker/internal/signer/sessions.go", `defaultSessions += (\d+)`)
	defaults["oidc.groups_claim"] = inSource("admin/oidc/oidc.go", `cfg.GroupsClaim = "(\w+)"`)
	defaults["notices.targets.format"] = notifications.Standard
	defaults["notices.targets.smtp.security"] = strings.ToLower(inSource("ops/notifications/mail.go", `cfg.Security = (\w+)`))
	return defaults
}

// statedDefaults returns the defaults in the descriptions of settings. The fields of a Go type count only at its first use.
func statedDefaults(prefix string, fields []manual.Field, seen map[string]bool) (stated []string) {
	for _, field := range fields {
		for _, value := range manual.Find("Default: `([^`]+)`", manual.OneLine(field.Text)) {
			stated = append(stated, prefix+field.Name+" has the default "+value)
		}
		if field.Struct == "" || !seen[field.Struct] {
			seen[field.Struct] = true
			stated = append(stated, statedDefaults(prefix+field.Name+".", field.Children, seen)...)
		}
	}
	return stated
}

func TestDocsSettingsStateTheDefaults(t *testing.T) {
	_, settings := manual.Document(t, "cmd/internal/config.Config", "yaml")
	stated := statedDefaults("", settings, map[string]bool{})

	var actual []string
	for name, value := range programDefaults(t) {
		actual = append(actual, fmt.Sprintf("%s has the default %v", name, value))
	}
	manual.Compare(t, settingsPage, stated, actual)
}

// Every setting that a page names exists.
func TestDocsSettings(t *testing.T) {
	actual := settingNames(reflect.TypeFor[config.Config](), "")
	exists := func(name string) bool {
		return slices.ContainsFunc(actual, func(s string) bool { return strings.HasPrefix(s+".", name+".") })
	}
	for page, text := range manual.Pages(t) {
		for _, name := range manual.Find("`([a-z]+\\.[a-z0-9_.]+)[`:]", strings.ReplaceAll(text, "[]", "")) {
			section, _, _ := strings.Cut(name, ".")
			lookalike := rbac.Permission(name).Known() || slices.Contains(event.Subscribable, event.Type(name))
			if exists(section) && !exists(name) && !lookalike {
				t.Errorf("%s: the setting %s does not exist", page, name)
			}
		}
	}
}
