package config

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"

	"github.com/goccy/go-yaml"

	"chancery/hsmstore/hsmconfig"
	"chancery/internal/exit"
	"chancery/internal/yamlfile"
)

// Load reads the file at path, with the maps of overlay merged in, lists and scalars replaced. Errors name file, line and
// column.
func Load(path, overlay string) (*Config, error) {
	raw, err := readConfig(path)
	if err != nil {
		return nil, err
	}

	c, err := parseConfig(path, raw)
	if err != nil {
		return nil, err
	}
	if overlay == "" {
		return c.complete(path)
	}

	over, err := readConfig(overlay)
	if err != nil {
		return nil, err
	}
	if _, err := parseConfig(overlay, over); err != nil {
		return nil, err
	}

	var base, top map[string]any
	if err := errors.Join(yamlfile.Decode(raw, &base), yamlfile.Decode(over, &top)); err != nil {
		return nil, exit.Errorf(exit.Config, "config %s: %w", overlay, err)
	}

	merged, err := yaml.Marshal(yamlfile.Merge(base, top))
	if err != nil {
		return nil, exit.Errorf(exit.Config, "config %s: %w", overlay, err)
	}
	if c, err = parseConfig(overlay, merged); err != nil {
		return nil, err
	}

	return c.complete(path, overlay)
}

// Files returns the files that the configuration was read from. Later ones override earlier ones.
func (c *Config) Files() []string { return c.files }

// complete fills in what the file leaves to the environment or to defaults. Replicas that share one file differ only in node_id.
func (c *Config) complete(files ...string) (*Config, error) {
	c.files = files
	if variable, ok := strings.CutPrefix(c.NodeID, "env:"); ok {
		c.NodeID = os.Getenv(variable)
		if c.NodeID == "" {
			return nil, exit.Errorf(exit.Config, "config: node_id: the variable %q is empty; set it to this server's name", variable)
		}
	}
	c.fillDefaults()
	return c, nil
}

// LoadChecked is [Load] without an overlay, followed by [Config.Check].
func LoadChecked(file string) (*Config, error) {
	cfg, err := Load(file, "")
	if err != nil {
		return nil, err
	}
	return cfg, cfg.Check()
}

// InstalledFile is where the package and the manual put the configuration.
const InstalledFile = hsmconfig.InstalledFile

// maxConfig bounds a configuration file in bytes.
const maxConfig = 1 << 20

func readConfig(path string) ([]byte, error) {
	f, err := os.Open(path)
	if path == InstalledFile && errors.Is(err, fs.ErrPermission) {
		return nil, exit.Errorf(exit.Config, "config: %w; use sudo. If that fails too, let the server's group read the file", err)
	}
	if err != nil {
		return nil, exit.Errorf(exit.Config, "config: %w", err)
	}
	defer f.Close()

	raw, err := io.ReadAll(io.LimitReader(f, maxConfig+1))
	if err == nil && len(raw) > maxConfig {
		err = fmt.Errorf("%s has more than %d bytes: it is not a configuration file", path, maxConfig)
	}
	if err != nil {
		return nil, exit.Errorf(exit.Config, "config: %w", err)
	}

	return raw, nil
}

func parseConfig(path string, raw []byte) (*Config, error) {
	var c Config
	if len(bytes.TrimSpace(raw)) == 0 {
		return &c, nil
	}

	if err := checkFeaturesAreAList(raw); err != nil {
		return nil, exit.Errorf(exit.Config, "config %s: %w", path, err)
	}
	if err := yamlfile.Decode(raw, &c); err != nil {
		return nil, exit.Errorf(exit.Config, "config %s: %w; for the settings and their syntax, see docs/reference/settings.md", path, err)
	}
	if err := checkValuesGiven(raw); err != nil {
		return nil, exit.Errorf(exit.Config, "config %s: %w", path, err)
	}

	return &c, nil
}

// checkValuesGiven refuses a key without a value where the default would silently mean another database, node or address, all
// features, or a child signer. Such a line is what a failed template leaves. Other keys have always been allowed to be empty.
func checkValuesGiven(raw []byte) error {
	var top map[string]any
	if err := yamlfile.Decode(raw, &top); err != nil {
		return err
	}

	needValues := []string{
		"features", "database", "node_id", "public_http_url", "listen.https", "listen.http", "ledger.journal", "hsm.signer",
	}
	for _, name := range needValues {
		section, key := top, name
		if outer, inner, nested := strings.Cut(name, "."); nested {
			section, _ = top[outer].(map[string]any)
			key = inner
		}
		if value, present := section[key]; present && (value == nil || value == "") {
			return fmt.Errorf("%s has no value; give it one, or remove the line", name)
		}
	}

	return nil
}
