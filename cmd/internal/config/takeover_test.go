package config

import (
	"strings"
	"testing"

	"chancery/test/kit/expect"
)

const settingsBeforeTakeover = `# Our CA.
public_url: https://ca.example
hsm:
  members:
    # In the first rack.
    - {name: alpha, module: /a.so, token: a, pin: "file:/a"}
    - {name: safe, module: /a.so, token: s, pin: "shares:", role: offline}

  backups:
    - name: far
      uri: pkcs11:module-path=/a.so;token=far
      pin: credential:far-pin
      env: {CONF: "/etc/far: 1"}
    - {name: near, module: /a.so, token: n, pin: "file:/n"}
  backup_dir: /backups
# Another section.
node_id: ca-7
`

func namesOf(list []HSMConfig) (names []string) {
	for _, m := range list {
		names = append(names, m.Name)
	}
	return names
}

func TestTakeoverRewritesOnlyTheTokens(t *testing.T) {
	for name, text := range map[string]string{
		"plain": settingsBeforeTakeover, "with BOM and CRLF": "\ufeff" + strings.ReplaceAll(settingsBeforeTakeover, "\n", "\r\n"),
	} {
		t.Run(name, func(t *testing.T) {
			rewritten, err := RewriteForTakeover([]byte(text), "far", false)
			expect.Outcome(t, "RewriteForTakeover", err, "")
			after, err := parseConfig("", rewritten)
			if err != nil {
				t.Fatalf("%v in:\n%s", err, rewritten)
			}

			expect.Equal(t, "the members", namesOf(after.HSM.Members), []string{"far", "safe"})
			expect.Equal(t, "the backup tokens", namesOf(after.HSM.Backups), []string{"near"})
			expect.Equal(t, "the rest", []string{after.HSM.BackupDir, after.NodeID}, []string{"/backups", "ca-7"})
			expect.Contains(t, "the previous section", string(rewritten), "#     - {name: alpha")

			again, err := RewriteForTakeover(rewritten, "far", false)
			expect.Outcome(t, "a repetition", err, "")
			expect.Equal(t, "after a repetition", string(again), string(rewritten))
		})
	}
}

func TestTakeoverLeavesOtherLayoutsAlone(t *testing.T) {
	_, err := RewriteForTakeover([]byte(`{"hsm": {"members": [{"name": "alpha"}], "backups": [{"name": "far"}]}}`), "far", false)
	expect.ErrorIs(t, "settings in JSON", err, ErrNotRewritten)
}

func FuzzTakeover(f *testing.F) {
	f.Add(settingsBeforeTakeover)
	f.Fuzz(func(t *testing.T, text string) {
		rewritten, err := RewriteForTakeover([]byte(text), "far", true)
		if err != nil {
			return
		}
		after, err := parseConfig("", rewritten)
		if err != nil {
			t.Fatalf("%v in:\n%s", err, rewritten)
		}
		expect.Equal(t, "the members", namesOf(after.HSM.Members), []string{"far"})
	})
}

func TestBackupSettingsAreChecked(t *testing.T) {
	const key, to = "encrypt_to: [/k.pub], ", "to: [{name: a, folder: /b}]"
	for text, reason := range map[string]string{
		key + to:                  "",
		"external: true":          "",
		to:                        "backup.encrypt_to is missing",
		key + "keep: 9d":          "backup.to is missing",
		key + to + ", keep: 3m":   "m stands for minutes",
		"encrypt_to: [k], " + to:  "not a path that begins with /",
		key + "to: [{name: a}]":   "give either folder or s3",
		key + "to: [{folder: b}]": "name must be",
	} {
		c, err := parseConfig("", []byte("backup: {"+text+"}"))
		if err != nil {
			t.Fatal(err)
		}
		expect.Outcome(t, text, c.Backup.check(), reason)
	}
}
