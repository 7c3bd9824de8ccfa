package config

import (
	"bytes"
	"errors"
	"fmt"

	"slices"
	"strings"

	"github.com/goccy/go-yaml"

	"chancery/hsmstore/hsmconfig"
	"chancery/internal/textfile"
)

// WithTakeover returns the configuration for a CA whose HSMs are lost, and whose backup HSM of that name takes their place. Offline HSMs
// stay, unless the CA begins again with the token alone.
func (c *Config) WithTakeover(name string, alone bool) (*Config, error) {
	isToken := func(m HSMConfig) bool { return m.Name == name }
	all := slices.Concat(c.HSM.Members, c.HSM.Backups)
	at := slices.IndexFunc(all, isToken)
	if at < 0 {
		return nil, fmt.Errorf("config: neither hsm.backups nor hsm.members names the backup HSM %q", name)
	}

	isGone := func(m HSMConfig) bool { return alone || m.PIN != hsmconfig.SharesPIN }
	next := *c
	next.HSM.Members = append([]HSMConfig{all[at]}, slices.DeleteFunc(slices.Clone(c.HSM.Members), isGone)...)
	next.HSM.Backups = slices.DeleteFunc(slices.Clone(c.HSM.Backups), isToken)
	return &next, nil
}

// ErrNotRewritten means that a file of settings is laid out in a way that [RewriteForTakeover] does not change.
var ErrNotRewritten = errors.New("its section hsm cannot be rewritten")

// RewriteForTakeover returns the text of a file of settings after [Config.WithTakeover]. The previous section hsm stays as a comment,
// and all other lines stay as they are. Settings that need no change are returned unchanged.
func RewriteForTakeover(raw []byte, name string, alone bool) ([]byte, error) {
	before, err := parseConfig("", raw)
	if err != nil {
		return nil, err
	}
	want, err := before.WithTakeover(name, alone)
	if err != nil {
		return nil, err
	}
	if sameSettings(before, want) {
		return raw, nil
	}

	section, err := yaml.MarshalWithOptions(map[string]any{"hsm": want.HSM}, yaml.OmitEmpty(), yaml.IndentSequence(true))
	if err != nil {
		return nil, err
	}
	text := []byte(replaceHSMSection(string(textfile.Text(raw)), string(section)))

	// YAML has more layouts than lines can tell apart, so the result counts only if it reads back as what was meant.
	after, err := parseConfig("", text)
	if err != nil || !sameSettings(after, want) {
		return nil, ErrNotRewritten
	}
	return text, nil
}

// sameSettings compares two configurations as text, in which an empty list and a missing one are the same.
func sameSettings(a, b *Config) bool {
	textA, errA := yaml.MarshalWithOptions(a, yaml.OmitEmpty())
	textB, errB := yaml.MarshalWithOptions(b, yaml.OmitEmpty())
	return errors.Join(errA, errB) == nil && bytes.Equal(textA, textB)
}

// replaceHSMSection turns the section hsm into a comment, and puts another before it.
func replaceHSMSection(text, section string) string {
	var out strings.Builder
	inSection := false
	for line := range strings.Lines(text) {
		isComment := strings.TrimSpace(line) == "" || strings.HasPrefix(line, "#")
		switch {
		case strings.HasPrefix(line, "hsm:"):
			inSection = true
			out.WriteString(section + "\n# Before the backup HSM took the place of the HSMs:\n")
		case !isComment && !strings.HasPrefix(line, " "):
			inSection = false
		}

		if inSection && !isComment {
			out.WriteString("# ")
		}
		out.WriteString(line)
	}
	return out.String()
}
