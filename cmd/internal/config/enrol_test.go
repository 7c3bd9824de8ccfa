package config

import (
	"os"
	"path/filepath"
	"testing"

	"chancery/test/kit/expect"
)

func TestIntuneSecretAsWindowsSavesIt(t *testing.T) {
	path := filepath.Join(t.TempDir(), "secret")
	e := EnrolConfig{IntuneSecrets: map[string]string{"0a-0B": "file:" + path}}
	for _, content := range []string{"a~b", " a~b \r\n", "\ufeffa~b\n", "\xff\xfea\x00~\x00b\x00 \x00\r\x00\n\x00"} {
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		if got, err := e.IntuneSecret("0A-0b"); got != "a~b" || err != nil {
			t.Errorf("the secret in %q = %q, %v; want a~b", content, got, err)
		}
	}
}

func TestIntuneSecretIsListedOnce(t *testing.T) {
	e := EnrolConfig{IntuneSecrets: map[string]string{"0a": "env:A", "0A": "env:B"}}
	expect.Error(t, "two secrets for one client_id", e.check(), "it is listed twice")
}
