package oldvault

import (
	"encoding/json/jsontext"
	"encoding/json/v2"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"chancery/ca/certprofile"
	"chancery/internal/plaintext"
)

// Destination is what Vault cannot tell about the drafts.
type Destination struct {
	Issuer     func(*Issuer) string // the issuer in Chancery that takes the place of one
	Requesters []string             // who may use the roles; none: a service account with the name of each role
}

// Policies returns the files of a folder for chancery apply, by their paths in it.
func (m *Mount) Policies(roles []*Role, to Destination) (map[string][]byte, error) {
	files := map[string][]byte{}
	var b strings.Builder
	line := func(format string, args ...any) { fmt.Fprintf(&b, format+"\n", args...) }
	name, issuer := fitName(m.Path), to.Issuer(m.Issuers[0])
	line("# Drafted from a PKI mount of Vault. Its ACL policies were not read: check the requesters of each role.")
	if name != m.Path {
		line("path: %q", m.Path)
	}

	// Otherwise each profile names its issuer. Without that, ca shadow can try it before the issuer is adopted.
	hasOneIssuer := !slices.ContainsFunc(roles, func(r *Role) bool { return r.Profile != nil && to.Issuer(r.issuer) != issuer })
	if hasOneIssuer {
		line("issuer: %q", issuer)
	}

	line("roles:")
	for _, r := range roles {
		for _, note := range r.Notes {
			line("  # %s: %s", plaintext.Visible(r.Name), plaintext.Visible(note))
		}
		if r.Profile == nil {
			continue
		}

		spec := r.spec
		if !hasOneIssuer {
			spec.Issuers = []string{to.Issuer(r.issuer)}
		}

		profile, err := json.Marshal(spec, jsontext.WithIndent("  "), json.Deterministic(true))
		if err != nil {
			return nil, fmt.Errorf("writing the profile of role %s: %w", r.Name, err)
		}
		files[filepath.Join("profiles", r.Profile.Name+".json")] = append(profile, '\n')
		requesters := to.Requesters
		if len(requesters) == 0 {
			requesters = []string{"machine:" + strings.ToLower(r.Name) + "/*"}
		}

		line("  %q:", r.Name)
		line("    profile: %s", r.Profile.Name)
		line("    requesters: %s", sequence(requesters))
		line("    names: %s", sequence(r.names))
		line("    ttl: %s", certprofile.Duration(r.ttl))
		line("    max_ttl: %s", certprofile.Duration(r.maxTTL))
		if r.generateKey != "" {
			line("    generate_key: %s", r.generateKey)
		}
	}

	if len(files) > 0 {
		files[filepath.Join("mounts", name+".yaml")] = []byte(b.String())
	}

	return files, nil
}

func sequence(texts []string) string {
	var quoted []string
	for _, text := range texts {
		quoted = append(quoted, strconv.Quote(text))
	}
	return "[" + strings.Join(quoted, ", ") + "]"
}
