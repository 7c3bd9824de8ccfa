package config

import (
	"errors"
	"io/fs"
	"strings"

	"chancery/hsmstore/hsmconfig"
	"chancery/internal/exit"
	"chancery/internal/textfile"
)

// SecretSuffix is appended to the path of an intent journal to give the default place of the database secret.
const SecretSuffix = ".secret"

// minSecretLength is the length of 128 random bits in hex. Anybody with a copy of the database can try guesses offline.
const minSecretLength = 32

// SecretFile returns where the database secret is if ledger.secret is not set.
func (c *Config) SecretFile() string { return c.Ledger.Journal + SecretSuffix }

// MarkFile returns the file in which this node notes the newest change of access that it has seen.
func (c *Config) MarkFile() string { return c.Ledger.Journal + ".mark" }

// LossesFile returns the file in which a recovery lists what it could not bring back.
func (c *Config) LossesFile() string { return c.Ledger.Journal + ".losses" }

// DatabaseSecret returns the secret that protects the database, or nil if this node has none.
func (c *Config) DatabaseSecret() ([]byte, error) {
	if c.databaseSecret != nil {
		return c.databaseSecret, nil
	}
	if c.Ledger.Secret != "" {
		return ReadDatabaseSecret("config: ledger.secret", c.Ledger.Secret)
	}
	if c.Ledger.Journal == "" {
		return nil, nil
	}
	return DatabaseSecretIn(c.SecretFile())
}

// HoldDatabaseSecret has these settings and their later copies use a secret, wherever their journal is.
func (c *Config) HoldDatabaseSecret(secret []byte) { c.databaseSecret = secret }

// preloadDatabaseSecret reads ledger.secret while the process is root. A failure is reported when the secret is needed.
func (c *Config) preloadDatabaseSecret() {
	if c.Ledger.Secret != "" {
		c.databaseSecret, _ = c.DatabaseSecret()
	}
}

// ReadDatabaseSecret reads a secret from a source such as file:PATH. what names the setting or flag.
func ReadDatabaseSecret(what, source string) ([]byte, error) {
	read, err := Secret(source)
	if err != nil {
		return nil, exit.Errorf(exit.Config, "%s: %w", what, err)
	}
	return checkedSecret(what, read)
}

// ReadPreviousDatabaseSecret is [ReadDatabaseSecret] for the secret that is being replaced. The owner and mode of its file are not
// checked. Root reads it, while a file that was moved out of the journals' folder belongs to the server's user, with a volume's mode.
func ReadPreviousDatabaseSecret(what, source string) ([]byte, error) {
	file, isFile := strings.CutPrefix(source, "file:")
	if !isFile {
		return ReadDatabaseSecret(what, source)
	}

	secret, err := DatabaseSecretIn(file)
	if err == nil && secret == nil {
		return nil, exit.Errorf(exit.Config, "%s: there is no file %s", what, file)
	}
	return secret, err
}

// DatabaseSecretIn reads a file beside a journal, and returns nil if there is none. It is the journal's folder that keeps others out,
// so the file's mode is not checked: a volume may change that at each mount.
func DatabaseSecretIn(file string) ([]byte, error) {
	secret, err := checkedSecret("the database secret "+file, hsmconfig.CredentialSecret(file))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return secret, err
}

func checkedSecret(what string, read hsmconfig.Secret) ([]byte, error) {
	text, err := read()
	if err != nil {
		return nil, exit.Errorf(exit.Config, "%s: %w", what, err)
	}

	// A variable that was filled from a file can begin with that file's byte order mark.
	text = strings.TrimSpace(string(textfile.Text([]byte(text))))
	if len(text) < minSecretLength {
		return nil, exit.Errorf(exit.Config, "%s: it needs at least %d random characters on one line; make one with: openssl rand -hex 32",
			what, minSecretLength)
	}
	return []byte(text), nil
}
