package certprofile

import (
	"cmp"
	jsonv1 "encoding/json"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/cloudflare/cfssl/config"

	"chancery/ca/san"
	"chancery/internal/jsondoc"
	"chancery/internal/refusal"
)

// cfsslSigning is the signing part of a cfssl configuration (its doc/cmd/cfssl.txt). Its keys and remotes are ignored:
// config.LoadConfig would read the files that they name.
type cfsslSigning struct {
	Signing struct {
		Default  *cfsslProfile            `json:"default"`
		Profiles map[string]*cfsslProfile `json:"profiles"`
	} `json:"signing"`
}

// cfsslProfile is a profile as cfssl itself reads it, and the names of its members.
type cfsslProfile struct {
	config.SigningProfile
	members []string
}

// UnmarshalJSON implements [json.Unmarshaler].
func (p *cfsslProfile) UnmarshalJSON(text []byte) error {
	var all map[string]jsontext.Value
	if err := json.Unmarshal(text, &all); err != nil {
		return err
	}
	p.members = slices.Sorted(maps.Keys(all))
	return jsonv1.Unmarshal(text, &p.SigningProfile)
}

// Members of cfssl's profiles: the members that are imported, and the members that are irrelevant here because the server controls them.
var (
	cfsslImported   = []string{"usages", "expiry", "backdate", "ca_constraint", "name_whitelist", "policies"}
	cfsslIrrelevant = []string{
		"issuer_urls", "ocsp_url", "crl_url", "auth_key", "prev_auth_key", "remote", "auth_remote", "ocsp_no_check", "lint_error_level",
	}
)

// usageOf returns the name that profiles have for one of cfssl's words for a usage, or "".
func usageOf(word string) string {
	if u, ok := config.KeyUsage[word]; ok {
		return wordFor(usages, u)
	}
	if u, ok := config.ExtKeyUsage[word]; ok {
		return wordFor(goEKU, u)
	}
	return ""
}

func wordFor[U comparable](names map[string]U, u U) string {
	for name, v := range names {
		if v == u {
			return name
		}
	}
	return ""
}

// CFSSL returns what cfssl's clients are told of a profile: usages in its words, and the validity.
func (p *Profile) CFSSL() (words []string, expiry string) {
	for _, word := range slices.Sorted(maps.Keys(config.KeyUsage)) {
		if word != "signing" && p.usage&config.KeyUsage[word] != 0 { // "signing" is a synonym of "digital signature"
			words = append(words, word)
		}
	}

	for _, word := range slices.Sorted(maps.Keys(config.ExtKeyUsage)) {
		if word != "s/mime" && slices.Contains(p.EKU, config.ExtKeyUsage[word]) {
			words = append(words, word)
		}
	}

	return words, time.Duration(p.Validity).String()
}

// ImportCFSSL converts a cfssl configuration to profiles. notes lists the settings that have no equivalent. The signing
// default becomes the profile "default".
func ImportCFSSL(text []byte) (out []ShippedProfile, notes []string, err error) {
	var c cfsslSigning
	if err := json.Unmarshal(text, &c); err != nil {
		return nil, nil, jsondoc.Explain(err, &c)
	}

	all := maps.Clone(c.Signing.Profiles)
	if all == nil {
		all = map[string]*cfsslProfile{}
	}
	if c.Signing.Default != nil {
		all["default"] = c.Signing.Default
	}

	if len(all) == 0 {
		return nil, nil, errors.New("it has no signing.profiles and no signing.default")
	}

	for _, name := range slices.Sorted(maps.Keys(all)) {
		if all[name] == nil {
			return nil, nil, fmt.Errorf("profile %s: it is null", refusal.Clip(name))
		}

		spec, more, err := all[name].spec(c.Signing.Default)
		if err != nil {
			return nil, nil, fmt.Errorf("profile %s: %w", refusal.Clip(name), err)
		}

		for _, n := range more {
			notes = append(notes, "profile "+refusal.Clip(name)+": "+n)
		}

		// The name may have only the characters of an issuer's name. The result is checked like any other profile.
		safe := strings.Map(func(r rune) rune {
			if ValidIssuerName("x" + string(r)) {
				return r
			}
			return '-'
		}, name)
		if _, err := New(safe, spec); err != nil {
			return nil, nil, fmt.Errorf("profile %s: %w", refusal.Clip(name), err)
		}

		b, err := json.Marshal(spec, json.Deterministic(true), jsontext.WithIndent("  "))
		if err != nil {
			return nil, nil, fmt.Errorf("encoding profile %s: %w", safe, err)
		}
		out = append(out, ShippedProfile{safe, append(b, '\n')})
	}

	return out, notes, nil
}

// spec converts one profile, and notes what it has left out or changed. def is cfssl's signing default, or nil.
func (p *cfsslProfile) spec(def *cfsslProfile) (s Spec, notes []string, err error) {
	note := func(format string, args ...any) { notes = append(notes, fmt.Sprintf(format, args...)) }
	s = Spec{Keys: leafKeys, Description: "From a cfssl configuration"}
	expiry := p.ExpiryString
	if def != nil {
		expiry = cmp.Or(expiry, def.ExpiryString)
	}

	lifetime, err := time.ParseDuration(cmp.Or(expiry, "8760h")) // cfssl's default
	usable := err == nil && lifetime >= time.Minute
	if !usable {
		return s, nil, fmt.Errorf("expiry: %q is not a duration of at least a minute", refusal.Clip(expiry))
	}
	s.Validity = Duration(lifetime.Truncate(time.Second))

	if p.BackdateString != "" {
		back, err := time.ParseDuration(p.BackdateString)
		usable := err == nil && back >= 0
		if !usable {
			return s, nil, fmt.Errorf("backdate: %q is not a duration", refusal.Clip(p.BackdateString))
		}
		s.Backdate = Duration(min(back, MaxBackdate))
		if back > MaxBackdate {
			note("backdate can be at most 1h, not %s", p.BackdateString)
		}
	}

	for _, u := range p.Usage {
		name := usageOf(u)
		switch {
		case name == "":
			note("usage %q is skipped: it is not supported", refusal.Clip(u))
		case usages[name] != 0:
			if !slices.Contains(s.KeyUsage, name) {
				s.KeyUsage = append(s.KeyUsage, name)
			}
		default:
			s.ExtKeyUsage = append(s.ExtKeyUsage, name)
		}
	}

	if p.CAConstraint.IsCA {
		s.Certifies = []Subject{Issuers}
		s.KeyUsage = []string{"keyCertSign", "cRLSign"}
		s.ExtKeyUsage = nil
		if n := p.CAConstraint.MaxPathLen; n > 0 || p.CAConstraint.MaxPathLenZero {
			s.PathLen = &n
		}
	} else {
		s.KeyUsage = slices.DeleteFunc(s.KeyUsage, func(u string) bool { return u == "keyCertSign" || u == "cRLSign" })
		if len(s.KeyUsage) == 0 {
			s.KeyUsage = []string{"digitalSignature"}
		}
		s.Names = NamesSpec{Kinds: []san.Kind{san.DNS, san.IP, san.Email, san.URI}, Wildcards: true}
		s.Subject.CommonName = MatchingName
		s.CSRExtKeyUsage = []string{"serverAuth", "clientAuth"}

		for _, u := range s.ExtKeyUsage {
			if !slices.Contains(s.CSRExtKeyUsage, u) {
				s.CSRExtKeyUsage = append(s.CSRExtKeyUsage, u)
			}
		}
	}

	// A regular expression cannot be converted to rules. Leaving it out would permit every name, so the profile permits none
	// instead.
	if p.NameWhitelistString != "" {
		s.Names.Permit = []NameRule{{Kind: san.DNS, Value: Nowhere}}
		note("name_whitelist %q is a regular expression; nothing is permitted until you write the domains into names.permit",
			refusal.Clip(p.NameWhitelistString))
	}

	if len(p.Policies) > 0 {
		note("policies are skipped; write them as policies: [{\"id\": …, \"cps\": …}]")
	}

	for _, name := range p.members {
		if !slices.Contains(cfsslImported, strings.ToLower(name)) && !slices.Contains(cfsslIrrelevant, strings.ToLower(name)) {
			note("%s is skipped: it is not supported", refusal.Clip(name))
		}
	}

	return s, notes, nil
}

var leafKeys = []KeyAlgorithm{"P-256", "P-384", "P-521", "RSA-2048", "RSA-3072", "RSA-4096"}
