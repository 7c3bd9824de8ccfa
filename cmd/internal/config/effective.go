package config

import (
	"cmp"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/goccy/go-yaml"
	"github.com/goccy/go-yaml/ast"

	"chancery/api"
	"chancery/internal/yamlfile"
)

// defaults are the values of omitted settings; docs/reference/settings.md lists them too.
var defaults = map[string]string{
	"features":                 "all",
	"acme.validation.tls_port": "443",
	"ledger.sweep":             "10s",
	"ledger.retain_personal":   "7y",
	"listen.metrics":           "off",
	"listen.admin":             "off",
	"backup.to":                "off",
	"backup.keep":              "30d",
	"backup.external":          "false",
	"hsm.backup_dir":           "off",
	"hsm.export_ca_keys":       "false",
	"acme.nonce_secret":        "in the database",
	"oidc":                     "nobody signs in that way",
	"cfssl_auth":               "false",
}

// Effective lists the values of a configuration, by key. files are what it was read from, with later ones overriding earlier
// ones.
func Effective(cfg *Config, files ...string) ([]api.Setting, error) {
	text, err := yaml.Marshal(cfg)
	if err != nil {
		return nil, fmt.Errorf("encoding the configuration: %w", err)
	}
	values, err := flatten(text)
	if err != nil {
		return nil, err
	}

	from := map[string]string{}
	for _, file := range files {
		if file == "" {
			continue
		}

		raw, err := readConfig(file)
		if err != nil {
			return nil, err
		}
		said, err := flatten(raw)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", file, err)
		}

		for key, v := range said {
			from[key] = fmt.Sprintf("%s, line %d", filepath.Base(file), v.line)
		}
	}

	var out []api.Setting
	for key, v := range values {
		source, said := from[key]
		if !said && (v.text == "" || v.text == "0" || v.text == "null" || v.text == "false" || v.text == "[]" || v.text == "{}") {
			continue // unset; its value is in defaults
		}
		out = append(out, api.Setting{Key: key, Value: redact(key, v.text), Source: cmp.Or(source, "default")})
	}

	for key, text := range defaults {
		setsKey := func(s api.Setting) bool {
			return s.Key == key || strings.HasPrefix(s.Key, key+".") || strings.HasPrefix(s.Key, key+"[")
		}
		if !slices.ContainsFunc(out, setsKey) {
			out = append(out, api.Setting{Key: key, Value: text, Source: "default"})
		}
	}

	slices.SortFunc(out, func(a, b api.Setting) int { return strings.Compare(a.Key, b.Key) })
	return out, nil
}

// secretKeys are keys whose values may be secrets themselves. Others name files, variables and credentials.
var secretKeys = regexp.MustCompile(`\.env\.|password|bearer|secret_key|client_secret|\.pin$|\.so_pin$|\.secret$`)

var (
	passwordInQuery = regexp.MustCompile(`(?i)(password=)[^&]*`)
	pinInURI        = regexp.MustCompile(`(?i)(pin-value=)[^;&?]*`) // RFC 7512 §2.4; no server starts with one
	targetURL       = regexp.MustCompile(`^((notices|publish)\.targets|hsm\.backup_copies)\[\d+\]\.url$`)
)

// DatabaseName returns the URL of a database without passwords. A URL that cannot be parsed, or has its user in an unusual place, may be
// malformed because of its password.
func DatabaseName(value string) string {
	kind, _, _ := strings.Cut(value, ":")
	if kind == "sqlite" {
		return value
	}
	u, err := url.Parse(value)
	if err != nil || u.Opaque != "" || u.User == nil && strings.Contains(value, "@") {
		return kind + ": (not shown)"
	}
	u.RawQuery = passwordInQuery.ReplaceAllString(u.RawQuery, "${1}xxxxx")
	return u.Redacted()
}

// hostOf returns a URL without anything after the host: that is where many receivers put their token.
func hostOf(value string) string {
	u, err := url.Parse(value)
	if err != nil || u.Host == "" {
		return "(not shown)"
	}
	out := u.Scheme + "://" + u.Host
	if strings.Trim(u.Path, "/")+u.RawQuery != "" {
		out += "/…"
	}
	return out
}

// redact shows a value without the secrets in it.
func redact(key, value string) string {
	_, notReference := Secret(value)
	switch {
	case key == "database":
		return DatabaseName(value)
	case targetURL.MatchString(key) && notReference != nil:
		return hostOf(value)
	case strings.HasSuffix(key, ".uri"):
		return pinInURI.ReplaceAllString(value, "${1}xxxxx")
	}

	kind, _, _ := strings.Cut(value, ":")
	if !secretKeys.MatchString(key) || slices.Contains([]string{"file", "env", "credential", "shares", "device"}, kind) {
		return value
	}
	if _, err := os.Stat(value); err == nil && filepath.IsAbs(value) { // SOFTHSM2_CONF and similar
		return value
	}

	return "(not shown)"
}

// yamlValue is a value in a file.
type yamlValue struct {
	text string
	line int
}

// flatten returns the values of a YAML text by their keys: hsm.members[0].name.
func flatten(text []byte) (map[string]yamlValue, error) {
	f, err := yamlfile.Parse(text)
	if err != nil {
		return nil, err
	}
	out := map[string]yamlValue{}
	for _, d := range f.Docs {
		walk(d.Body, "", out)
	}
	return out, nil
}

func walk(n ast.Node, key string, out map[string]yamlValue) {
	switch n := n.(type) {
	case *ast.MappingNode:
		for _, v := range n.Values {
			walk(v, key, out)
		}
	case *ast.MappingValueNode:
		name := strings.Trim(n.Key.String(), `"'`)
		if key != "" {
			name = key + "." + name
		}
		walk(n.Value, name, out)
	case *ast.SequenceNode:
		if len(n.Values) == 0 { // an empty list may mean something else than no list
			out[key] = yamlValue{"[]", n.GetToken().Position.Line}
		}
		for i, v := range n.Values {
			walk(v, fmt.Sprintf("%s[%d]", key, i), out)
		}
	case *ast.AnchorNode:
		walk(n.Value, key, out)
	case nil:
	default:
		text := n.String()
		if s, ok := n.(*ast.StringNode); ok {
			text = s.Value
		}
		out[key] = yamlValue{text, n.GetToken().Position.Line}
	}
}
