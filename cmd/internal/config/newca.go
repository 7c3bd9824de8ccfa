package config

import (
	"path/filepath"
	"strings"

	"chancery/feature"
	"chancery/hsmstore/hsmconfig"
)

// The users of the package.
const (
	ServerUser = "chancery"
	SignerUser = "chancery-hsm"
)

// SecretsFolder is where chancery init leaves what must be taken off the machine. Unlike a home folder, the server can see whether it is
// still there.
const SecretsFolder = "/var/lib/chancery-secrets"

// SecurityFile returns the file in which the server repeats its findings about security, for chancery doctor.
func (c *Config) SecurityFile() string { return c.Ledger.Journal + ".security" }

// SOPINFile returns the usual name of the file with a token's SO PIN.
func SOPINFile(token string) string { return token + "-so-pin" }

// ParseChecked is [LoadChecked] for the text of a file that has not been written yet.
func ParseChecked(file, text string) (*Config, error) {
	cfg, err := parseConfig(file, []byte(text))
	if err != nil {
		return nil, err
	}
	if cfg, err = cfg.complete(file); err != nil {
		return nil, err
	}
	return cfg, cfg.Check()
}

// NoPINs returns sources for settings that are only checked.
func NoPINs() hsmconfig.PINSources { return new(Config).pinSources() }

// TakeSOPINsFrom has a genesis read the SO PINs from a folder, instead of where the running CA expects them. It returns the HSMs whose SO
// PINs are to be held in shares.
func (c *Config) TakeSOPINsFrom(folder string) (toSplit []string) {
	for _, tokens := range [][]HSMConfig{c.HSM.Members, c.HSM.Backups} {
		for i := range tokens {
			token := &tokens[i]
			path, isFile := strings.CutPrefix(token.SOPIN, "file:")
			switch {
			case isFile:
				token.SOPIN = "file:" + filepath.Join(folder, filepath.Base(path))
			case token.SOPIN == hsmconfig.SharesPIN:
				token.SOPIN = "file:" + filepath.Join(folder, SOPINFile(token.Name))
				toSplit = append(toSplit, token.Name)
			}
		}
	}
	return toSplit
}

// SetFeatures adds the setting features to a configuration that lacks it.
func SetFeatures(on feature.Set) Edit {
	names := []string{}
	for _, name := range on.On() {
		names = append(names, string(name))
	}

	return Edit{
		Text:     func(text string) string { return strings.TrimSuffix(text, "\n") + "\nfeatures: " + on.String() + "\n" },
		Settings: func(c *Config) { c.Features = &names },
	}
}
