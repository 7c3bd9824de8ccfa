package main

import (
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/goccy/go-yaml"

	"chancery/admin/rbac"
	"chancery/cmd/internal/config"
	"chancery/hsmstore"
	"chancery/internal/event"
	"chancery/ops/notices"
	"chancery/test/kit/manual"
	"chancery/test/kit/repo"
)

const settingsFile = "docs/reference/chancery.yaml"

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

// keysOf lists the keys below a YAML value in the same form.
func keysOf(value any, prefix string) (keys []string) {
	switch value := value.(type) {
	case map[string]any:
		for key, inner := range value {
			keys = append(keys, prefix+key)
			keys = append(keys, keysOf(inner, prefix+key+".")...)
		}
	case []any:
		for _, item := range value {
			keys = append(keys, keysOf(item, prefix)...)
		}
	}

	return keys
}

func TestDocsSettingsFileIsValidAndComplete(t *testing.T) {
	cfg, err := config.LoadChecked(repo.Path(settingsFile))
	if err != nil {
		t.Fatal(err)
	}

	for i := range cfg.HSM.Members {
		cfg.HSM.Members[i].Profile = "" // this machine lacks the file
	}
	if _, err := cfg.Members(); err != nil {
		t.Error(err)
	}

	var document any
	if err := yaml.Unmarshal([]byte(manual.Read(t, settingsFile)), &document); err != nil {
		t.Fatal(err)
	}

	shown := keysOf(document, "")
	writtenLike := strings.NewReplacer("hsm.backups.", "hsm.members.", "hsm.backup_copies.", "publish.targets.",
		"archive.s3.", "publish.targets.s3.")
	for _, name := range settingNames(reflect.TypeFor[config.Config](), "") {
		if !slices.Contains(shown, writtenLike.Replace(name)) {
			t.Errorf("%s lacks the setting %s", settingsFile, name)
		}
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
	defaults["sealing.timeout"] = fmt.Sprintf("%dms", cfg.Sealing.RequestTime().Milliseconds())
	defaults["signing.tsa_rate"] = cfg.Signing.StampsPerSecond()

	defaults["signing.max_file"] = cfg.Signing.MaxFileBytes() >> 20
	defaults["hsm.members.weak_unwrap"] = config.MemberConfig{}.WeakUnwrap
	defaults["hsm.members.replication"] = hsmstore.ReplicateWrap
	defaults["hsm.members.sessions"] = inSource("hsmstore/worker/internal/signer/sessions.go", `defaultSessions += (\d+)`)
	defaults["oidc.groups_claim"] = inSource("admin/oidc/oidc.go", `cfg.GroupsClaim = "(\w+)"`)
	defaults["notices.targets.format"] = notices.Standard
	defaults["notices.targets.smtp.security"] = strings.ToLower(inSource("ops/notices/mail.go", `cfg.Security = (\w+)`))
	return defaults
}

func TestDocsSettingsFileStatesTheDefaults(t *testing.T) {
	comments := yaml.CommentMap{}
	if err := yaml.UnmarshalWithOptions([]byte(manual.Read(t, settingsFile)), new(any), yaml.CommentToMap(comments)); err != nil {
		t.Fatal(err)
	}

	var stated, actual []string
	notName := regexp.MustCompile(`^\$\.|\[\d+\]`)
	for path, list := range comments {
		for _, comment := range list {
			if value, found := strings.CutPrefix(comment.Texts[0], " default: "); found {
				stated = append(stated, notName.ReplaceAllString(path, "")+" has the default "+value)
			}
		}
	}

	for name, value := range programDefaults(t) {
		actual = append(actual, fmt.Sprintf("%s has the default %v", name, value))
	}
	manual.Compare(t, settingsFile, stated, actual)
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
