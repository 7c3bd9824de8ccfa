package config

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"chancery/hsmstore/hsmconfig"
	"chancery/test/kit/expect"
)

func loadText(t *testing.T, text string) (*Config, error) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "chancery.yaml")
	if err := os.WriteFile(file, []byte("public_url: https://ca.lab\n"+text), 0o600); err != nil {
		t.Fatal(err)
	}
	return LoadChecked(file)
}

func TestNodeIDFromTheEnvironment(t *testing.T) {
	t.Setenv("POD_NAME", "ca-7")
	if c, err := loadText(t, "node_id: env:POD_NAME"); err != nil || c.NodeID != "ca-7" {
		t.Errorf("got the configuration %+v, %v; want the node_id ca-7", c, err)
	}
	t.Setenv("POD_NAME", "")
	if _, err := loadText(t, "node_id: env:POD_NAME"); err == nil || !strings.Contains(err.Error(), `"POD_NAME" is empty`) {
		t.Errorf("an empty variable: %v", err)
	}
}

func TestServerNames(t *testing.T) {
	const bad = "is neither a DNS name nor an IP address"
	for name, reason := range map[string]string{
		"ca.pki.svc": "", "10.0.0.1": "", "2001:db8::1": "",
		"https://ca.lab": bad, "ca.lab:443": bad, "*.lab": bad, "0.0.0.0": bad, "": bad,
	} {
		_, err := loadText(t, "server_names: ['"+name+"']")
		expect.Outcome(t, "the server name "+name, err, reason)
	}
}

// A copy that a supervisor has just made must not look like a corrected PIN.
func TestOnlyTheOperatorsOwnFileHasATime(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("CREDENTIALS_DIRECTORY", dir)
	file := filepath.Join(dir, "only-a-copy")
	if err := os.WriteFile(file, []byte("1234"), 0o600); err != nil {
		t.Fatal(err)
	}

	for source, known := range map[string]bool{"file:" + file: true, "credential:only-a-copy": false, "env:" + file: false} {
		if at := hsmconfig.ServerCredentials.Written(source); at.IsZero() == known {
			t.Errorf("written(%s) = %v, want a time: %t", source, at, known)
		}
	}
}
