package oldvault

import (
	"encoding/json/jsontext"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/goccy/go-yaml"

	"chancery/ca/certprofile"
	"chancery/enrol/mounts"
)

func mountWith(role string) *Mount {
	return &Mount{
		Path: "pki/Team_A", TTL: time.Hour, MaxTTL: 24 * time.Hour,
		Issuers: []*Issuer{{Name: "corp", refs: []string{""}}}, Roles: map[string]jsontext.Value{"web": []byte(role)},
	}
}

var roles = []struct{ settings, names, permit, notes string }{
	{
		`"allowed_domains": ["Example.org"], "allow_bare_domains": true, "allow_subdomains": true, "allow_ip_sans": true`,
		"dns:example.org dns:**.example.org ip:0.0.0.0/0 ip:::/0", "[dns:example.org dns:.example.org ip:0.0.0.0/0 ip:::/0]", "",
	},
	{
		`"allowed_domains": ["*.a.org", "db-*.b.org"], "allow_glob_domains": true`,
		"dns:**.a.org dns:db-*.b.org", "[dns:.a.org dns:.b.org]", `a * inside "db-*.b.org" no longer matches "."`,
	},
	{
		`"allowed_domains": ["*.a.org", "b.org"], "allow_bare_domains": true`,
		"dns:b.org", "[dns:b.org]", `"*.a.org" is left out, as allow_glob_domains is off`,
	},
	{
		`"allowed_domains_template": true, "allow_subdomains": true, "allowed_domains": ["{{identity.entity.name}}.org",
			"{{identity.entity.aliases.auth_kubernetes_1a.metadata.service_account_namespace}}.svc"]`,
		"dns:**.{namespace}.svc", "[dns:.svc]", `"{{identity.entity.name}}.org" is left out`,
	},
	{
		`"allowed_uri_sans": ["spiffe://a.org/ns/*", "urn:*"]`,
		"uri:spiffe://a.org/ns/**", "[uri:spiffe://a.org/ns]", `"urn:*" is left out; write a rule that begins with a scheme and a host`,
	},
	{
		`"allowed_domains": ["a.org"], "allow_bare_domains": true, "email_protection_flag": true`,
		"dns:a.org email:*@a.org", "[dns:a.org email:a.org]", "",
	},
	{`"allow_any_name": true, "allowed_uri_sans": ["spiffe://*"]`,
		"dns:* dns:**.* subject:CN=** uri:spiffe://* uri:spiffe://*/** uri:spiffe://**.* uri:spiffe://**.*/**", "[]", ""},
	{
		`"allow_localhost": true, "use_csr_sans": false, "use_pss": false, "of_next_year": [1]`,
		"dns:localhost", "[dns:localhost]", "of_next_year=[1] has no counterpart; use_csr_sans=false has no counterpart",
	},
	{`"allowed_domains": ["a.org"]`, "", "", "not drafted: no name that it allows has a counterpart"},
	{`"allow_any_name": true, "issuer_ref": "deleted"`, "", "", `not drafted: issuer_ref: the mount has no issuer "deleted" with a key`},
}

const plainRole = `{"key_type": "ec", "key_bits": 256, "key_usage": ["DigitalSignature"], %s}`

func TestDraftsAllowNoMoreThanTheirRoles(t *testing.T) {
	for _, c := range roles {
		r := mountWith(fmt.Sprintf(plainRole, c.settings)).DraftRoles()[0]
		permit := ""
		if r.Profile != nil {
			permit = fmt.Sprint(r.Profile.Names.Permit)
		}
		names, notes := strings.Join(r.names, " "), strings.Join(r.Notes, "; ")
		if names != c.names || permit != c.permit || !strings.HasSuffix(notes, c.notes) || c.notes == "" && notes != "" {
			t.Errorf("%s:\nnames %s\npermit %s\nnotes %s", c.settings, names, permit, notes)
		}
	}
}

func TestNamesOfFilesStayDistinctAndInTheirFolder(t *testing.T) {
	seen := map[string]bool{}
	for _, name := range []string{"web", "Web", "w/eb", "w-eb", "../web", "..", "", strings.Repeat("a", 99), strings.Repeat("a", 98)} {
		fit := fitName(name)
		if seen[fit] || fit == "" || len(fit) > 58 || strings.ContainsAny(fit, "./") {
			t.Errorf("fitName(%q) = %q, want a name of its own, of 1 to 58 bytes, without dots and slashes", name, fit)
		}
		seen[fit] = true
	}
}

// Whatever Vault answers for a role, its drafts can be read.
func FuzzRole(f *testing.F) {
	for _, c := range roles {
		f.Add(fmt.Sprintf(plainRole, c.settings))
	}

	f.Fuzz(func(t *testing.T, role string) {
		m := mountWith(role)
		files, err := m.Policies(m.DraftRoles(), Destination{Issuer: func(i *Issuer) string { return i.Name }})
		if err != nil {
			t.Fatal(err)
		}

		for name, text := range files {
			if strings.HasSuffix(name, ".json") {
				_, err = certprofile.Read("p", text)
			} else if text, err = yaml.YAMLToJSON(text); err == nil {
				_, err = mounts.ReadMount("m", text)
			}
			if err != nil {
				t.Errorf("the converted file %s cannot be read: %v\n%s", name, err, text)
			}
		}
	})
}
