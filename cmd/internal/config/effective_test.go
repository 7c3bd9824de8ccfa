package config

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"chancery/test/kit/expect"
)

// Each value is shown with its file and line, the later file wins, and no secret is shown.
func TestEffectiveConfig(t *testing.T) {
	dir := t.TempDir()
	write := func(name, text string) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}

	base := write("chancery.yaml", `# a comment
node_id: one
database: postgres://ca:hunter2@db.example/ca
ledger:
  journal: /srv/journal/intents
hsm:
  members:
    - name: alpha
      pin: file:/etc/chancery/alpha.pin
      env: {VENDOR_PASSWORD: hunter2}
notices:
  targets:
    - {name: ops, url: "https://hooks.example/x", secret: "env:OPS"}
`)

	over := write("over.yaml", "node_id: two\n")
	cfg, err := Load(base, over)
	if err != nil {
		t.Fatal(err)
	}

	values, err := Effective(cfg, base, over)
	if err != nil {
		t.Fatal(err)
	}

	got := map[string]string{}
	for _, v := range values {
		got[v.Key] = v.Value + " | " + v.Source
		if strings.Contains(v.Value, "hunter2") {
			t.Errorf("%s shows a secret", v.Key)
		}
	}

	for key, want := range map[string]string{
		"node_id": "two | over.yaml, line 1", "database": "postgres://ca:xxxxx@db.example/ca | chancery.yaml, line 3",
		"ledger.journal":                     "/srv/journal/intents | chancery.yaml, line 5",
		"hsm.members[0].name":                "alpha | chancery.yaml, line 8",
		"hsm.members[0].pin":                 "file:/etc/chancery/alpha.pin | chancery.yaml, line 9",
		"hsm.members[0].env.VENDOR_PASSWORD": "(not shown) | chancery.yaml, line 10",
		"notices.targets[0].secret":          "env:OPS | chancery.yaml, line 13", "ledger.sweep": "10s | default",
		"ledger.retain_personal": "7y | default",
	} {
		if got[key] != want {
			t.Errorf("%s is %q, want %q", key, got[key], want)
		}
	}

	for _, hidden := range [][2]string{
		{"database", "postgres://ca@db/ca?password=hunter2"}, {"database", "postgres://ca:x@db/ca?sslmode=disable&sslpassword=hunter2;x"},
		{"database", "postgres://ca:hunter2#@db/ca"},
		{"database", "postgres://ca:1#hunter2@db/ca"}, {"database", "postgres://ca:hunter2%@db/ca"},
		{"database", "postgres:host=db password='a hunter2'"},
		{"notices.targets[0].url", "https://hooks.example/services/T1/hunter2"},
		{"publish.targets[1].url", "https://store.example/?sig=hunter2"}, {"hsm.members[0].uri", "pkcs11:token=a;?pin-value=hunter2"},
	} {
		if got := redact(hidden[0], hidden[1]); strings.Contains(got, "hunter2") {
			t.Errorf("ATTACK WORKED: %s is shown as %s", hidden[0], got)
		}
	}

	for value, want := range map[string]string{
		"sqlite:/srv/ca.db": "sqlite:/srv/ca.db", "postgres://ca@db/ca?sslmode=require": "postgres://ca@db/ca?sslmode=require",
		"postgres:///ca?host=/run/postgresql": "postgres:///ca?host=/run/postgresql",
	} {
		if got := redact("database", value); got != want {
			t.Errorf("%s is shown as %s", value, got)
		}
	}

	_, err = Effective(cfg, base, "nothing.yaml")
	expect.Error(t, "Effective of a file that is not there", err, "nothing.yaml")
}
