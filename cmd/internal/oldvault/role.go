package oldvault

import (
	"cmp"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"chancery/ca/certprofile"
	"chancery/enrol/mounts"
	"chancery/internal/dn"
)

// settings are those of a Vault role.
type settings struct {
	Issuer   string `json:"issuer_ref"`
	TTL      uint32 `json:"ttl"`
	MaxTTL   uint32 `json:"max_ttl"`
	Backdate uint32 `json:"not_before_duration"`
	KeyType  string `json:"key_type"`
	KeyBits  int    `json:"key_bits"`
	NoStore  bool   `json:"no_store"`

	AnyName        bool     `json:"allow_any_name"`
	Localhost      bool     `json:"allow_localhost"`
	Domains        []string `json:"allowed_domains"`
	DomainTemplate bool     `json:"allowed_domains_template"`
	Bare           bool     `json:"allow_bare_domains"`
	Subdomains     bool     `json:"allow_subdomains"`
	Globs          bool     `json:"allow_glob_domains"`
	Wildcards      bool     `json:"allow_wildcard_certificates"`
	IPs            bool     `json:"allow_ip_sans"`
	URIs           []string `json:"allowed_uri_sans"`
	URITemplate    bool     `json:"allowed_uri_sans_template"`
	RequireCN      bool     `json:"require_cn"`

	Server    bool     `json:"server_flag"`
	Client    bool     `json:"client_flag"`
	Code      bool     `json:"code_signing_flag"`
	Email     bool     `json:"email_protection_flag"`
	Usage     []string `json:"key_usage"`
	ExtUsage  []string `json:"ext_key_usage"`
	UsageOIDs []string `json:"ext_key_usage_oids"`
	Policies  []string `json:"policy_identifiers"`

	Country      []string `json:"country"`
	Province     []string `json:"province"`
	Locality     []string `json:"locality"`
	Street       []string `json:"street_address"`
	PostalCode   []string `json:"postal_code"`
	Organization []string `json:"organization"`
	Units        []string `json:"ou"`
}

// usual has the values, where they are not empty, with which the other settings ask for nothing that Chancery does not do.
var usual = map[string]string{
	"cn_validations":       `["email","hostname"]`,
	"enforce_hostnames":    "true",
	"serial_number_source": `"json-csr"`,
	"use_csr_common_name":  "true",
	"use_csr_sans":         "true",
}

// Role is the draft of a Vault role.
type Role struct {
	Name    string
	Profile *certprofile.Profile // nil: it cannot be drafted, and Notes say why
	Notes   []string             // each setting that has no counterpart, and what happens instead

	names       []string
	ttl, maxTTL time.Duration
	generateKey string
	issuer      *Issuer

	from settings
	spec certprofile.Spec
}

func (r *Role) note(format string, args ...any) {
	r.Notes = append(r.Notes, fmt.Sprintf(format, args...))
}

// DraftRoles drafts all roles, in the order of their names.
func (m *Mount) DraftRoles() (out []*Role) {
	for _, name := range slices.Sorted(maps.Keys(m.Roles)) {
		r := &Role{Name: name}
		if err := r.draft(m); err != nil {
			r.note("not drafted: %v", err)
		}
		out = append(out, r)
	}
	return out
}

// The setting allow_localhost is drafted as localhost alone, without its subdomains or localdomain, which Vault also allows.
func (r *Role) draft(m *Mount) (err error) {
	text := m.Roles[r.Name]
	if err := json.Unmarshal(text, &r.from); err != nil {
		return err
	}

	at := slices.IndexFunc(m.Issuers, func(i *Issuer) bool { return slices.Contains(i.refs, r.from.Issuer) })
	if at < 0 {
		return fmt.Errorf("issuer_ref: the mount has no issuer %q with a key", r.from.Issuer)
	}
	r.issuer = m.Issuers[at]
	r.spec.Description = fmt.Sprintf("Drafted from the Vault role %s/roles/%s", m.Path, r.Name)
	r.draftTimes(m)
	r.draftKeys()
	r.draftUsages()
	r.draftSubject()
	r.draftPolicies()

	if err := r.noteOthers(text); err != nil {
		return err
	}
	if err := r.draftNames(); err != nil {
		return err
	}
	if err := r.checkAsRole(); err != nil {
		return err
	}

	r.Profile, err = certprofile.New("vault-"+fitName(m.Path+"-"+r.Name), r.spec) // the prefix spares the built-in profiles
	return err
}

// checkAsRole keeps one role that a mount would refuse from spoiling the draft of all.
func (r *Role) checkAsRole() error {
	text, err := json.Marshal(mounts.Mount{Roles: map[string]*mounts.Role{r.Name: {Requesters: []string{"nobody"}, Names: r.names}}})
	if err != nil {
		return err
	}
	_, err = mounts.ReadMount("draft", text)
	return err
}

// noteOthers names the settings that are not drafted, including those of later versions of Vault.
func (r *Role) noteOthers(text jsontext.Value) error {
	var all, drafted map[string]jsontext.Value
	own, err := json.Marshal(r.from)
	if err != nil {
		return err
	}
	if err := cmp.Or(json.Unmarshal(text, &all), json.Unmarshal(own, &drafted)); err != nil {
		return err
	}

	for _, name := range slices.Sorted(maps.Keys(all)) {
		value := all[name]
		if err := value.Compact(); err != nil {
			return err
		}

		want, hasUsual := usual[name]
		isEmpty := slices.Contains([]string{"null", "false", "0", `""`, "[]", "{}"}, string(value))
		if name == "signature_bits" && string(value) == "256" { // Vault fills it in; here the issuer's key decides
			continue
		}
		if drafted[name] == nil && string(value) != want && (hasUsual || !isEmpty) {
			r.note("%s=%s has no counterpart", name, value)
		}
	}

	if r.from.NoStore {
		r.note("no_store=true: Vault kept none of its certificates unless they were revoked, so they are not imported; Chancery keeps all")
	}

	return nil
}

func (r *Role) draftTimes(m *Mount) {
	seconds := func(n uint32) time.Duration { return time.Duration(n) * time.Second }
	r.maxTTL = cmp.Or(seconds(r.from.MaxTTL), m.MaxTTL)
	r.ttl = min(cmp.Or(seconds(r.from.TTL), m.TTL), r.maxTTL)
	backdate := cmp.Or(seconds(r.from.Backdate), 30*time.Second)
	if backdate > certprofile.MaxBackdate {
		r.note("not_before_duration=%s: shortened to %s", backdate, certprofile.MaxBackdate)
		backdate = certprofile.MaxBackdate
	}
	r.spec.Backdate = certprofile.Duration(backdate)

	// Vault counts from now, and a profile from notBefore to notAfter inclusive.
	r.spec.Validity = certprofile.Duration(max(r.maxTTL+backdate+time.Second, time.Minute))
}

// draftKeys reads key_bits as Vault does for a CSR: as the least size.
func (r *Role) draftKeys() {
	add := func(keyType, format string, sizes ...int) {
		for _, bits := range sizes {
			if r.from.KeyType == "any" || r.from.KeyType == keyType && bits >= r.from.KeyBits {
				r.spec.Keys = append(r.spec.Keys, certprofile.KeyAlgorithm(fmt.Sprintf(format, bits)))
			}
		}
	}

	add("ec", "P-%d", 256, 384, 521)
	add("rsa", "RSA-%d", 2048, 3072, 4096, 8192)
	if r.from.KeyType == "any" || r.from.KeyType == "ed25519" {
		r.spec.Keys = append(r.spec.Keys, "Ed25519")
	}
	if r.from.KeyType == "ec" && r.from.KeyBits == 224 {
		r.note("key_bits=224: the smallest curve is P-256")
	}

	if r.from.KeyType != "any" && len(r.spec.Keys) > 0 { // with any, Vault refuses issue too
		r.generateKey = string(r.spec.Keys[0])
	}
	if r.generateKey != "" && !slices.Contains(mounts.GeneratedKeys(), r.generateKey) {
		r.note("key_bits=%d: the server generates no such keys, so the role only signs CSRs", r.from.KeyBits)
		r.generateKey = ""
	}
}

var (
	keyUsages = []string{
		"digitalSignature", "contentCommitment", "keyEncipherment", "dataEncipherment", "keyAgreement", "encipherOnly", "decipherOnly",
	}
	// extUsages are by the names of crypto/x509's constants, which Vault uses.
	extUsages = map[string]string{
		"any": "any", "serverauth": "serverAuth", "clientauth": "clientAuth", "codesigning": "codeSigning",
		"emailprotection": "emailProtection", "timestamping": "timeStamping", "ocspsigning": "OCSPSigning",
		"ipsecendsystem": "1.3.6.1.5.5.7.3.5", "ipsectunnel": "1.3.6.1.5.5.7.3.6", "ipsecuser": "1.3.6.1.5.5.7.3.7",
	}
)

func (r *Role) draftUsages() {
	for _, name := range r.from.Usage {
		if at := slices.IndexFunc(keyUsages, func(ours string) bool { return strings.EqualFold(ours, name) }); at >= 0 {
			r.spec.KeyUsage = append(r.spec.KeyUsage, keyUsages[at])
		} else {
			r.note("key_usage: %q is left out", name)
		}
	}

	if len(r.spec.KeyUsage) == 0 {
		r.note("key_usage: a certificate needs one, and gets digitalSignature")
		r.spec.KeyUsage = keyUsages[:1]
	}

	add := func(wanted bool, usage string) {
		if wanted && !slices.Contains(r.spec.ExtKeyUsage, usage) {
			r.spec.ExtKeyUsage = append(r.spec.ExtKeyUsage, usage)
		}
	}

	add(r.from.Server, "serverAuth")
	add(r.from.Client, "clientAuth")
	add(r.from.Code, "codeSigning")
	add(r.from.Email, "emailProtection")

	for _, name := range r.from.ExtUsage {
		ours, known := extUsages[strings.ToLower(name)]
		add(known, ours)
		if !known {
			r.note("ext_key_usage: %q is left out; add it by its OID", name)
		}
	}

	for _, oid := range r.from.UsageOIDs {
		add(true, oid)
	}
	r.spec.CSRExtKeyUsage = r.spec.ExtKeyUsage
}

func (r *Role) draftSubject() {
	s := &r.spec.Subject
	s.CommonName = certprofile.AnyText // the mount validates it
	if r.from.RequireCN {
		s.Require = []string{dn.CN}
	}

	add := func(setting, attribute string, values []string) {
		for _, value := range values {
			s.Fixed = append(s.Fixed, dn.Attribute{Type: attribute, Value: value})
		}
		if len(values) > 1 {
			r.note("%s: each value becomes a part of the subject of its own, where Vault joins them with +", setting)
		}
	}

	add("country", "C", r.from.Country)
	add("province", "ST", r.from.Province)
	add("locality", "L", r.from.Locality)
	add("street_address", "STREET", r.from.Street)
	add("postal_code", "postalCode", r.from.PostalCode)
	add("organization", "O", r.from.Organization)
	add("ou", "OU", r.from.Units)
}

// draftPolicies reads each entry as an OID, or as JSON with qualifiers.
func (r *Role) draftPolicies() {
	for _, text := range r.from.Policies {
		var entry struct {
			ID     certprofile.OID `json:"oid"`
			CPS    string          `json:"cps"`
			Notice string          `json:"notice"`
		}
		if entry.ID.UnmarshalText([]byte(text)) != nil && json.Unmarshal([]byte(text), &entry) != nil {
			r.note("policy_identifiers: %q is left out", text)
			continue
		}

		if entry.Notice != "" {
			r.note("policy_identifiers: the notice %q is left out", entry.Notice)
		}
		r.spec.Policies = append(r.spec.Policies, certprofile.PolicyID{ID: entry.ID, CPS: entry.CPS})
	}
}
