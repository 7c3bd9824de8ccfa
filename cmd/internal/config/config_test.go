package config

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"chancery/audit"
	"chancery/hsmstore/hsmconfig"
	"chancery/internal/exit"
	"chancery/test/kit/expect"
)

// The example that the package installs is a configuration that this program accepts.
func TestExampleConfig(t *testing.T) {
	c, err := LoadChecked("../../../deploy/chancery.yaml")
	if err != nil {
		t.Fatal(err)
	}
	expect.Equal(t, "hsm.signer", c.HSM.Signer, PackagedSocket)
	c.files = nil // the test's user can change the checkout
	c.HSM.SignerFolder = "/absent"
	if err := c.CheckProduction(); err != nil {
		t.Error(err)
	}

	m, err := c.HSMs()
	if err != nil {
		t.Fatalf("Members: %v", err)
	}
	if len(m) != 1 {
		t.Fatalf("Members: got %d members, want 1: %+v", len(m), m)
	}
	expect.Equal(t, "Members: Name", m[0].Name, "alpha")
	expect.Equal(t, "Members: TokenLabel", m[0].TokenLabel, "ca-alpha")
	if m[0].Module == "" {
		t.Error("Members: Module is empty, want it set")
	}

	// With what it shows in comments, too.
	b, err := os.ReadFile("../../../deploy/chancery.yaml")
	if err != nil {
		t.Fatal(err)
	}

	text := regexp.MustCompile(`(?m)^( *)# ( *(?:- )?[a-z_]+:(?: |$)| +- )`).ReplaceAllString(string(b), "$1$2")
	path := filepath.Join(t.TempDir(), "whole.yaml")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}

	c, err = LoadChecked(path)
	if err != nil {
		t.Fatalf("%v in\n%s", err, text)
	}
	if c.Listen.Metrics == "" || len(c.ACME.Validation.Resolvers) != 1 || len(c.HSM.Members) != 4 || len(c.Ledger.Anchors) != 2 {
		t.Errorf("with comments: %+v", c)
	}
	expect.Equal(t, "with comments: the backup tokens", len(c.HSM.Backups), 1)
	expect.Equal(t, "with comments: the destinations of backups", len(c.Backup.To), 1)
}

func TestRetainPersonal(t *testing.T) {
	const day = 24 * time.Hour
	for text, want := range map[string]time.Duration{
		"": audit.DefaultRetain, "7y": 7 * 365 * day, "90d": 90 * day, "36h": 36 * time.Hour, "100y": 36500 * day,
		"0d": 0, "101y": 0, "y": 0, "7": 0, "1.5y": 0, "-7d": 0, "10m": 0, "7 y": 0, "99999999999999d": 0, "7Y": 0,
	} {
		c := LedgerConfig{RetainPersonal: text}
		if got, err := c.Retention(); got != want || (err != nil) != (want == 0) ||
			err != nil && !strings.Contains(err.Error(), "ledger.retain_personal") {
			t.Errorf("%q: %v, %v; want %v", text, got, err, want)
		}
	}
}

func TestAnchors(t *testing.T) {
	for _, x := range []struct {
		anchors []string
		file    string
		logs    int
		wrong   string // what the error names
	}{
		{nil, "", 0, ""},
		{[]string{"file:/a"}, "/a", 0, ""},
		{[]string{"syslog:unix:/dev/log", "file:/a", "syslog:tcp:[::1]:514"}, "/a", 2, ""},
		{[]string{"file:/a", "file:/b"}, "", 0, "ledger.anchors[1]: one file"},
		{[]string{"file:"}, "", 0, "ledger.anchors[0]"},
		{[]string{"file:/a", "/b"}, "", 0, "ledger.anchors[1]"},
		{[]string{"syslog:udp:host"}, "", 0, "ledger.anchors[0]"},
	} {
		c := Config{Ledger: LedgerConfig{Anchors: x.anchors}}
		file, logs, err := c.Anchors()
		if (err != nil) != (x.wrong != "") || err != nil && !strings.Contains(err.Error(), x.wrong) || file != x.file ||
			len(logs) != x.logs {
			t.Errorf("%q: %q, %d log systems, %v", x.anchors, file, len(logs), err)
		}
	}
}

// P5: no server runs that could read a SO PIN, wherever it is.
func TestServeRefusesAReadableSOPIN(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "so"), []byte("so-pin-of-alpha\n"), 0o644); err != nil {
		t.Fatal(err)
	}

	t.Setenv("CREDENTIALS_DIRECTORY", dir)
	t.Setenv("CHANCERY_TEST_SO", "so-pin-of-alpha")

	for source, refused := range map[string]bool{
		"": false, "shares:": false, "device": false,
		"file:" + dir + "/so": true, "file:" + dir + "/none": false,
		"credential:so": true, "credential:none": false,
		"env:CHANCERY_TEST_SO": true, "env:CHANCERY_TEST_NONE": false,
	} {
		var c Config
		c.HSM.Members = []HSMConfig{{Name: "alpha", SOPIN: source}}
		err := c.CheckProduction()
		if (err != nil) != refused {
			t.Errorf("CheckProduction with the so_pin %q = %v, want it refused: %t", source, err, refused)
		}
		if err != nil && (exit.Code(err) != exit.Config || !strings.Contains(err.Error(), "hsm.members[0] (alpha)") ||
			strings.Contains(err.Error(), "so-pin-of-alpha")) {
			t.Errorf("so_pin %q: code %d, %v", source, exit.Code(err), err)
		}
	}
}

// A SO PIN is one of three things.
func TestSOPINSources(t *testing.T) {
	for source, want := range map[string]string{
		"shares:": "shares", "device": "device", "file:/none": "file", "": "", "device:": "refused", "devise": "refused",
	} {
		var c Config
		c.HSM.Members = []HSMConfig{{Name: "alpha", Module: "/m.so", Token: "t", PIN: "file:/none", SOPIN: source}}
		list, err := c.HSMs()

		got := "refused"
		switch {
		case err != nil:
			if !strings.Contains(err.Error(), "hsm.members[0] (alpha): so_pin") ||
				!strings.Contains(err.Error(), "device, opened by the vendor's own quorum") {
				t.Errorf("so_pin %q: %v", source, err)
			}
		case list[0].SplitSO:
			got = "shares"
		case list[0].DeviceSO:
			got = "device"
		case list[0].SOPIN != nil:
			got = "file"
		default:
			got = ""
		}

		if got != want {
			t.Errorf("so_pin %q is %q", source, got)
		}
	}
}

func TestRevokeAlone(t *testing.T) {
	for given, want := range map[int]int{0: 100, 7: 7, -1: 0} { // left out, set, switched off
		if got := (&Config{RevokeAlone: given}).RevokeAloneLimit(); got != want {
			t.Errorf("%d means %d, not %d", given, got, want)
		}
	}
}

// A configuration with a mistake is refused with its position; a secret that others can read is not a secret.
//
// Threat CFG-01 (audit log and deployment): Malformed configuration. Defence: rejected with its position.
func TestAttack_CFG_01_BadConfigurationOrOpenSecret(t *testing.T) {
	dir := t.TempDir()
	put := func(name string, b []byte, mode os.FileMode) string {
		t.Helper()
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, b, mode); err != nil {
			t.Fatal(err)
		}
		return path
	}

	for what, x := range map[string]struct{ text, says string }{
		"unknown key":        {"acme:\n  validaton: {}\n", "line 2, column 3"},
		"duplicate key":      {"node_id: a\nnode_id: b\n", "line 2, column 1"},
		"wrong type":         {"listen:\n  https: [1]\n", "line 2, column"},
		"a number too large": {"acme:\n  validation:\n    http_port: 1e999\n", "line 3, column"},
		"NUL":                {"node_id: a\x00b\n", "line 1, column 11"},
		"too large":          {"node_id: " + strings.Repeat("a", maxConfig) + "\n", "more than 1048576 bytes"},
	} {
		path := put("bad.yaml", []byte(x.text), 0o600)
		for _, load := range []func() (*Config, error){
			func() (*Config, error) { return LoadChecked(path) },
			func() (*Config, error) { return Load(put("good.yaml", nil, 0o600), path) },
		} {
			_, err := load()
			expect.Error(t, what, err, "bad.yaml")
			expect.Error(t, what, err, x.says)
			expect.Equal(t, what+": the exit code", exit.Code(err), exit.Config)
		}
	}

	_, err := Load("/dev/zero", "")
	expect.Error(t, "Load of a file without an end", err, "has more than 1048576 bytes")

	// A link is followed, as containers mount secrets by links; its target must be for its owner alone.
	open, link := put("pin", []byte("sesame\n"), 0o644), filepath.Join(dir, "link")
	if err := errors.Join(os.Chmod(open, 0o644), os.Symlink(open, link)); err != nil {
		t.Fatal(err)
	}

	for _, path := range []string{open, link} {
		s, err := Secret("file:" + path)
		if err != nil {
			t.Fatal(err)
		}

		pin, err := s()
		expect.Error(t, "reading "+path, err, "0600")
		expect.Equal(t, "the PIN from "+path, pin, "")
		expect.Lacks(t, "the error for "+path, fmt.Sprint(err), "sesame")
	}
}

// systemd hands the server a copy of each file in the folder of credentials. A SO PIN that is there is refused, although root
// alone can read the file itself (P5).
func TestHandedSOPIN(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("CREDENTIALS_DIRECTORY", dir)
	for _, name := range []string{"chancery_alpha-so-pin", "chancery_beta_so-pin"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte("1234"), 0o400); err != nil {
			t.Fatal(err)
		}
	}

	for source, want := range map[string]bool{
		"credential:alpha-so-pin": true,
		"file:" + string(hsmconfig.ServerCredentials) + "/alpha-so-pin":  true,
		"file:" + string(hsmconfig.ServerCredentials) + "//beta/so-pin":  true,
		"file:" + string(hsmconfig.ServerCredentials) + "/gamma-so-pin":  false,
		"file:" + t.TempDir() + "/alpha-so-pin":                          false,
		"file:" + string(hsmconfig.ServerCredentials) + "x/alpha-so-pin": false,
	} {
		c := &Config{}
		c.HSM.Members = []HSMConfig{{Name: "alpha", SOPIN: source}}
		if refused := c.CheckProduction() != nil; refused != want {
			t.Errorf("CheckProduction with %s refuses: %t, want %t", source, refused, want)
		}
	}
}

func TestKeyWithoutValue(t *testing.T) {
	for text, want := range map[string]string{
		"database:\n": "database has no value", `node_id: ""`: "node_id has no value",
		"ledger:\n  journal:\n": "ledger.journal has no value", "notices:\n": "", "listen:\n": "",
	} {
		_, err := parseConfig("c.yaml", []byte(text))
		expect.Outcome(t, fmt.Sprintf("parseConfig of %q", text), err, want)
	}
}
