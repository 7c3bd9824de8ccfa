package config_test

import (
	"encoding/binary"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf16"

	"chancery/cmd/internal/config"
	"chancery/test/kit/expect"
)

const databaseSecret = "4f1d6c0b9a8e7d3c2b1a0f9e8d7c6b5a"

// Nodes whose copies of the secret differ in such bytes would take each other's for another secret.
func TestDatabaseSecretIsTheSameHoweverItWasSaved(t *testing.T) {
	for name, text := range map[string]string{
		"no end of line":    databaseSecret,
		"CRLF":              databaseSecret + "\r\n",
		"spaces":            " " + databaseSecret + " \n",
		"a byte order mark": "\ufeff" + databaseSecret + "\n",
	} {
		expectDatabaseSecret(t, "a file with "+name, secretFile(t, []byte(text)))

		t.Setenv("DATABASE_SECRET", text)
		expectDatabaseSecret(t, "a variable with "+name, "env:DATABASE_SECRET")
	}

	wide, err := binary.Append(nil, binary.LittleEndian, utf16.Encode([]rune("\ufeff"+databaseSecret+"\r\n")))
	expect.ErrorIs(t, "encoding UTF-16", err, nil)
	expectDatabaseSecret(t, "a file in UTF-16", secretFile(t, wide))
}

func TestShortDatabaseSecretIsRefused(t *testing.T) {
	_, err := config.ReadDatabaseSecret("ledger.secret", secretFile(t, []byte(databaseSecret[1:]+"\n")))
	expect.Error(t, "a secret of 31 characters", err, "at least 32 random characters")
}

func TestPreviousDatabaseSecretMayBelongToTheServer(t *testing.T) {
	source := secretFile(t, []byte(databaseSecret+"\n"))
	file := strings.TrimPrefix(source, "file:")
	if os.Geteuid() == 0 {
		const nobody = 65534
		expect.ErrorIs(t, "giving the file away", os.Chown(file, nobody, nobody), nil)
	}

	secret, err := config.ReadPreviousDatabaseSecret("--previous-secret", source)
	expect.ErrorIs(t, "reading it", err, nil)
	expect.Equal(t, "the secret", string(secret), databaseSecret)

	_, err = config.ReadPreviousDatabaseSecret("--previous-secret", source+".mistyped")
	expect.Error(t, "a missing file", err, "there is no file")
}

// secretFile returns the source of a secret.
func secretFile(t *testing.T, content []byte) string {
	file := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(file, content, 0o600); err != nil {
		t.Fatal(err)
	}
	return "file:" + file
}

func expectDatabaseSecret(t *testing.T, what, source string) {
	t.Helper()
	secret, err := config.ReadDatabaseSecret("ledger.secret", source)
	expect.ErrorIs(t, what, err, nil)
	expect.Equal(t, "the secret from "+what, string(secret), databaseSecret)
}
