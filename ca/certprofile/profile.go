package certprofile

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/rsa"
	"crypto/x509"
	"encoding/asn1"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"chancery/admin/patterns"
	"chancery/admin/requesters"
	"chancery/audit"
	"chancery/ca/san"
	"chancery/internal/dn"
	"chancery/internal/jsondoc"
	"chancery/internal/phrase"
	"chancery/internal/refusal"
	"chancery/templates"
)

// defaultBackdate is how far notBefore is before the time of issue, for clients whose clocks are slow. MaxBackdate is the
// most that a profile or a request may have.
const (
	defaultBackdate = 5 * time.Minute
	MaxBackdate     = time.Hour
)

// Spec is a certificate profile: what one kind of certificate contains, and who can get it. Certificates contain only what the profile
// specifies, and an unknown field is an error.
type Spec struct {
	// Description is a short text that lists of profiles show.
	Description string `json:"description,omitzero"`

	// Certifies lists the kinds of keys that the profile is for: "requests" (keys that come with a CSR), "cluster-keys" (keys in the
	// HSMs) or "issuers" (keys of CAs). The default is "requests".
	Certifies []Subject `json:"certifies,omitzero"`

	// KeyPurpose is the purpose that a key in the HSMs must have, such as "code". It is required with "cluster-keys", and not allowed
	// otherwise.
	KeyPurpose string `json:"key_purpose,omitzero"`

	// SelfSigned makes this a profile for root CAs.
	SelfSigned bool `json:"self_signed,omitzero"`

	// Issuers lists the CAs that may sign, with the default CA first. If the list is empty, every CA may sign.
	Issuers []string `json:"issuers,omitzero"`

	// Requesters lists who may use the profile, such as "officer:ada", "machine:build/*", "acme:*" or "est:NAME/*". A final * matches
	// any ending. If the list is empty, everyone who may request certificates can use the profile.
	Requesters []string `json:"requesters,omitzero"`

	// Approval requires the officers to approve each certificate. The caller gets a request ID with which to collect the certificate.
	Approval bool `json:"approval,omitzero"`

	// Keys lists the allowed key types: P-256, P-384, P-521, RSA sizes such as RSA-3072, Ed25519, ML-DSA-44, ML-DSA-65 and ML-DSA-87.
	Keys []KeyAlgorithm `json:"keys"`

	// FreshKey refuses a key that already has a certificate.
	FreshKey bool `json:"fresh_key,omitzero"`

	// Validity is the default and longest lifetime, such as "30d" or "1y". It counts from notBefore to notAfter inclusive, so it
	// includes the backdating unless the request specifies a lifetime.
	Validity Duration `json:"validity"`

	// Backdate is how far in the past a certificate begins, for clients whose clocks are behind. The default is 5m, and the maximum is
	// 1h.
	Backdate Duration `json:"backdate,omitzero"`

	// Subject specifies which attributes of the subject are taken from the request, and which are added.
	Subject SubjectSpec `json:"subject,omitzero"`

	// Names specifies which subject alternative names a certificate may have.
	Names NamesSpec `json:"names,omitzero"`

	// KeyUsage lists the key usages by their names in RFC 5280 §4.2.1.3. Usages that a key type cannot have are omitted. Give TLS
	// servers keyEncipherment too, because NSS requires it of RSA keys.
	KeyUsage []string `json:"key_usage"`

	// ExtKeyUsage lists the extended key usages, by their names in RFC 5280 §4.2.1.12 or as OIDs.
	ExtKeyUsage []string `json:"ext_key_usage,omitzero"`

	// ExtKeyUsageCritical marks the extended key usage extension as critical.
	ExtKeyUsageCritical bool `json:"ext_key_usage_critical,omitzero"`

	// CSRExtKeyUsage lists further extended key usages that a CSR may ask for without being refused. The certificate still gets only
	// those in ext_key_usage.
	CSRExtKeyUsage []string `json:"csr_ext_key_usage,omitzero"`

	// PathLen is, for a CA, the number of levels of CAs that may follow below it. By default there is no limit.
	PathLen *int `json:"path_len,omitzero"`

	// Constraints holds the name constraints of a CA.
	Constraints *Constraints `json:"name_constraints,omitzero"`

	// Policies lists the certificate policies (RFC 5280 §4.2.1.4).
	Policies []PolicyID `json:"policies,omitzero"`

	// Revocation selects what the certificate says about its revocation status. With "crl", the default, it has the CRL's URL, and the
	// OCSP URL if the issuer has a responder. With "none" it declares that it cannot be revoked (RFC 9608), which limits validity to 7
	// days. With "unstated" it says nothing.
	Revocation Pointers `json:"revocation,omitzero"`

	// SubjectKeyID selects how the subject key identifier is computed: "sha-256" (the default, RFC 7093) or "sha-1" (RFC 5280
	// §4.2.1.2).
	SubjectKeyID string `json:"subject_key_id,omitzero"`

	// Extensions lists extensions that are added unchanged to every certificate.
	Extensions []Extension `json:"extensions,omitzero"`

	// CSRExtensions lists the OIDs of extensions that are copied unchanged from the CSR. Extensions that the CA writes itself are
	// ignored in a CSR, and unknown extensions are refused. Listing 1.3.6.1.4.1.311.25.2 allows SIDs, for entitled requesters.
	CSRExtensions []string `json:"csr_extensions,omitzero"`

	// Template is a template in the language of step-ca's X.509 templates, for content that depends on the names. It cannot change the
	// names, key, validity or issuer, or write a SID.
	Template string `json:"template,omitzero"`

	// SigningLimit tells the signing limits what else the template may write. It is used only with a template.
	SigningLimit *TemplateBounds `json:"ceiling,omitzero"`

	// Lints adds or skips zlint checks. A certificate that fails a check is not signed.
	Lints LintSpec `json:"lints,omitzero"`
}

// Subject says whose key a profile certifies.
type Subject string

// What can be certified.
const (
	Requests    Subject = "requests"     // keys that come with a CSR
	ClusterKeys Subject = "cluster-keys" // keys of the HSM cluster
	Issuers     Subject = "issuers"      // keys of CAs
)

// Pointers says how a certificate points to its revocation status.
type Pointers string

// The kinds of pointers.
const (
	ByCRL    Pointers = "crl"      // CRL distribution point, and OCSP if its issuer answers
	ByNone   Pointers = "none"     // the certificate declares that none is available (noRevAvail, RFC 9608): at most 7 days
	Unstated Pointers = "unstated" // the certificate says nothing, like an OCSP responder's (RFC 6960 §4.2.2.2.1)
)

// maxUnrevocable is the maximum lifetime of a certificate that cannot be revoked.
const maxUnrevocable = 7 * day

// PolicyID is a certificate policy, optionally with the address of its certification practice statement.
type PolicyID struct {
	// ID is the OID of the policy.
	ID OID `json:"id"`

	// CPS is the URL of the certification practice statement.
	CPS string `json:"cps,omitzero"`
}

// Extension is an extension as it appears in the certificate.
type Extension struct {
	// ID is the OID of the extension.
	ID OID `json:"id"`

	// Critical marks the extension as critical.
	Critical bool `json:"critical,omitzero"`

	// Value is the content of the extension, as DER in base64.
	Value []byte `json:"value"`
}

// LintSpec changes which lints a certificate must pass.
type LintSpec struct {
	// Add lists further zlint checks by name, for example checks of the code signing Baseline Requirements (CABF_CS_BR).
	Add []string `json:"add,omitzero"`

	// Skip lists the names of zlint checks whose failure you accept.
	Skip []string `json:"skip,omitzero"`
}

// Profile is a validated [Spec]: what a kind of certificate looks like.
type Profile struct {
	Name string
	Spec

	subject  subjectRules
	usage    x509.KeyUsage
	EKU      []x509.ExtKeyUsage
	OtherEKU []asn1.ObjectIdentifier // usages that crypto/x509 has no name for
	asksEKU  []asn1.ObjectIdentifier // CSRExtKeyUsage, parsed
	Copies   []asn1.ObjectIdentifier // CSRExtensions, parsed
	Purpose  audit.Purpose           // KeyPurpose, parsed
	LintSet  *LintSet
	digest   [32]byte
}

// Read reads the JSON of a profile and checks it.
func Read(name string, text []byte) (*Profile, error) {
	var s Spec
	if err := jsondoc.Decode(text, &s); err != nil {
		return nil, err
	}
	return New(name, s)
}

// New checks a specification. The error names the member and what is allowed.
func New(name string, s Spec) (*Profile, error) {
	p := &Profile{Name: name, Spec: s}

	// Each check also fills in the defaults and the parsed forms of its members, on which later checks rely.
	for _, check := range []func() error{
		p.checkWhoGetsIt, p.checkKeys, p.checkTimes, p.checkUsage, p.checkSubject, p.checkNames, p.checkExtensions, p.checkCA,
		p.checkTemplate, p.checkTemplateBounds, p.checkLints,
	} {
		if err := check(); err != nil {
			return nil, err
		}
	}

	// The digest covers the name and the specification with its defaults, so it does not depend on how the document was written.
	text, err := json.Marshal(p.Spec, json.Deterministic(true))
	if err != nil {
		return nil, fmt.Errorf("encoding the profile: %w", err)
	}
	p.digest = audit.Digest("profile", append([]byte(name+"\x00"), text...))
	return p, nil
}

func (p *Profile) checkWhoGetsIt() (err error) {
	if len(p.Certifies) == 0 {
		p.Certifies = []Subject{Requests}
	}

	for _, c := range p.Certifies {
		if !slices.Contains([]Subject{Requests, ClusterKeys, Issuers}, c) {
			return phrase.Errorf("certifies: %q is unknown; allowed: requests, cluster-keys, issuers", refusal.Clip(string(c)))
		}
	}

	if p.IsCA() && len(p.Certifies) > 1 {
		return errors.New("certifies: a profile for issuers cannot certify anything else")
	}
	if p.For(ClusterKeys) != (p.KeyPurpose != "") {
		return errors.New(
			"key_purpose: it is required with certifies cluster-keys, and not allowed otherwise; allowed: code, document, timestamp, ocsp")
	}

	if p.KeyPurpose != "" {
		p.Purpose, err = audit.ParsePurpose(p.KeyPurpose)
		getsCertificates := err == nil && slices.Contains(certifiedPurposes, p.Purpose)
		if !getsCertificates {
			return phrase.Errorf("key_purpose: keys for %q get no certificates; allowed: code, document, timestamp, ocsp",
				refusal.Clip(p.KeyPurpose))
		}
	}

	if p.SelfSigned && !p.IsCA() {
		return errors.New("self_signed: only a CA can be self-signed")
	}

	for _, i := range p.Issuers {
		if !ValidIssuerName(i) {
			return phrase.Errorf("issuers: %q is not a valid issuer name", refusal.Clip(i))
		}
	}

	return nil
}

// RequesterLists returns the members of the profile that name callers, with the kinds of callers that they can match.
func (p *Profile) RequesterLists() []requesters.List {
	callers := []requesters.Kind{
		requesters.Officer, requesters.ServiceAccount, requesters.Login, requesters.SingleSignOn, requesters.APIAdminToken,
		requesters.ACMEAccount, requesters.EST, requesters.SCEP, requesters.Renewal, requesters.Server, requesters.Nobody,
	}
	return []requesters.List{
		{Member: "requesters", Patterns: p.Requesters, Callers: callers},
		{Member: "names.entitled", Patterns: p.Names.Entitled, Callers: callers},
	}
}

var certifiedPurposes = []audit.Purpose{
	audit.PurposeCode, audit.PurposeDocument, audit.PurposeTimestamp, audit.PurposeOCSP, audit.PurposeEnvelope,
}

// For reports whether the profile certifies such keys.
func (p *Profile) For(s Subject) bool { return slices.Contains(p.Certifies, s) }

// IsCA reports whether the profile makes certificates of CAs.
func (p *Profile) IsCA() bool { return p.For(Issuers) }

var knownKeys = []KeyAlgorithm{
	"P-256", "P-384", "P-521", "RSA-2048", "RSA-2304", "RSA-2560", "RSA-2816", "RSA-3072", "RSA-3328", "RSA-3584", "RSA-3840",
	"RSA-4096", "RSA-8192", "Ed25519", "ML-DSA-44", "ML-DSA-65", "ML-DSA-87",
}

func (p *Profile) checkKeys() error {
	if len(p.Keys) == 0 {
		return phrase.Errorf("keys: name at least one kind; allowed: %v", knownKeys)
	}
	for _, k := range p.Keys {
		if !slices.Contains(knownKeys, k) {
			return phrase.Errorf("keys: %q is unknown; allowed: %v", refusal.Clip(string(k)), knownKeys)
		}
	}
	return nil
}

func (p *Profile) checkTimes() error {
	if p.Backdate == 0 {
		p.Backdate = Duration(defaultBackdate)
	}

	switch {
	case p.Validity < Duration(time.Minute):
		return errors.New("validity: set how long a certificate is valid, at least 1m, e.g. 90d")
	case p.Backdate > Duration(MaxBackdate) || p.Backdate >= p.Validity:
		return phrase.Errorf("backdate: it must be at most 1h, and less than the validity")
	}

	switch p.Revocation {
	case "":
		p.Revocation = ByCRL
	case ByCRL, Unstated:
	case ByNone:
		if p.Validity > Duration(maxUnrevocable) || p.IsCA() {
			return errors.New("revocation: none is only for end-entity certificates valid for at most 7d")
		}
	default:
		return phrase.Errorf("revocation: %q is unknown; allowed: crl, none, unstated", refusal.Clip(string(p.Revocation)))
	}

	return nil
}

func (p *Profile) checkUsage() (err error) {
	if p.usage, err = keyUsage(p.KeyUsage); err != nil {
		return err
	}

	const signs = x509.KeyUsageCertSign | x509.KeyUsageCRLSign
	switch {
	case p.usage == 0:
		return errors.New("key_usage: name at least one use, e.g. digitalSignature")
	case !p.IsCA() && p.usage&signs != 0:
		return errors.New("key_usage: keyCertSign and cRLSign are for issuers")
	case p.IsCA() && p.usage&signs != signs:
		return errors.New("key_usage: an issuer needs keyCertSign and cRLSign")
	}

	for _, e := range p.ExtKeyUsage {
		id, err := usageID(e)
		if err != nil {
			return fmt.Errorf("ext_key_usage: %w", err)
		}
		if known, ok := knownEKU(id); ok {
			p.EKU = append(p.EKU, known)
		} else {
			p.OtherEKU = append(p.OtherEKU, id)
		}
	}

	for _, e := range p.CSRExtKeyUsage {
		id, err := usageID(e)
		if err != nil {
			return fmt.Errorf("csr_ext_key_usage: %w", err)
		}
		p.asksEKU = append(p.asksEKU, id)
	}

	return nil
}

// UsageOf returns the profile's key usage without the bits that a type of key cannot have. Only RSA keys encipher, and only EC
// keys agree on keys (RFC 3279 §2.3.1, RFC 5480 §3).
func (p *Profile) UsageOf(pub crypto.PublicKey) x509.KeyUsage {
	switch pub.(type) {
	case *rsa.PublicKey:
		return p.usage &^ (x509.KeyUsageKeyAgreement | x509.KeyUsageEncipherOnly | x509.KeyUsageDecipherOnly)
	case *ecdsa.PublicKey:
		return p.usage &^ (x509.KeyUsageKeyEncipherment | x509.KeyUsageDataEncipherment)
	}
	return p.usage &^ (x509.KeyUsageKeyEncipherment | x509.KeyUsageDataEncipherment | x509.KeyUsageKeyAgreement |
		x509.KeyUsageEncipherOnly | x509.KeyUsageDecipherOnly)
}

func (p *Profile) checkNames() error {
	if p.IsCA() && len(p.Names.Kinds) > 0 {
		return errors.New("names: an issuer's certificate has none")
	}
	return p.Names.check()
}

// Governed are the extensions that the CA or other members of a profile control. A profile can neither add them as raw bytes nor
// copy them from a request, which would bypass the checks of those members.
var Governed = []asn1.ObjectIdentifier{
	OIDSAN, OIDBasicConstraints, OIDKeyUsage, OIDExtKeyUsage, OIDSKI, oidAKI, oidNameConstraints, oidPolicies, oidCDP, oidFreshest, oidAIA,
	oidNoRevAvail, oidIssuerAltName, oidPolicyMappings, oidPolicyConstraints, oidInhibitAny,
}

func (p *Profile) checkExtensions() error {
	if p.SubjectKeyID == "" {
		p.SubjectKeyID = keyIDSHA256
	}
	if p.SubjectKeyID != keyIDSHA256 && p.SubjectKeyID != keyIDSHA1 {
		return phrase.Errorf("subject_key_id: %q is unknown; allowed: sha-256, sha-1", refusal.Clip(p.SubjectKeyID))
	}

	seen := map[string]bool{}
	for _, e := range p.Extensions {
		id := asn1.ObjectIdentifier(e.ID)
		taken := slices.ContainsFunc(Governed, id.Equal) || seen[id.String()]
		if taken || len(e.Value) == 0 {
			return phrase.Errorf("extensions: %s has a dedicated profile field, appears twice, or has no value", id)
		}
		if at, wrong := StrictDER(e.Value); wrong != "" {
			return phrase.Errorf("extensions: the value of %s is not DER: %s, at byte %d", id, wrong, at)
		}
		seen[id.String()] = true
	}

	for _, text := range p.CSRExtensions {
		id, err := parseOID(text)
		taken := slices.ContainsFunc(Governed, id.Equal) || seen[id.String()]
		copyable := err == nil && !taken
		if !copyable {
			return phrase.Errorf("csr_extensions: %q is not an OID, or is controlled by other profile fields", refusal.Clip(text))
		}
		p.Copies = append(p.Copies, id)
	}

	for _, id := range p.Policies {
		if id.CPS != "" && !isWebAddress(id.CPS) {
			return phrase.Errorf("policies: cps %q is not an http or https URL of ASCII characters", refusal.Clip(id.CPS))
		}
	}

	return nil
}

func (p *Profile) checkCA() error {
	limitsCAs := p.PathLen != nil || p.Constraints != nil
	if limitsCAs && !p.IsCA() {
		return errors.New("path_len and name_constraints are for issuers")
	}

	if p.PathLen != nil {
		if *p.PathLen < 0 || *p.PathLen > 10 {
			return errors.New("path_len: it must be 0 to 10, the number of CA levels allowed below")
		}
	}
	if p.Constraints != nil {
		return p.Constraints.check()
	}
	return nil
}

// checkLints selects the lints. An unknown name is an error, because that check would silently never run.
func (p *Profile) checkLints() (err error) {
	lints := p.Lints
	lints.Skip = slices.Concat(lints.Skip, p.lintsOverruled())
	p.LintSet, err = lintsWith(lints)
	return err
}

// lintsOverruled names the lints that forbid what other members of the profile allow.
func (p *Profile) lintsOverruled() (out []string) {
	// The lint of the common name accepts only a CN that repeats a host or an address.
	hasOtherKinds := slices.ContainsFunc(p.Names.Kinds, func(k san.Kind) bool { return k != san.DNS && k != san.IP })
	repeatsName := p.Subject.CommonName == MatchingName && p.Template == ""
	repeatsOtherKind := repeatsName && hasOtherKinds
	if p.Subject.CommonName == AnyText || repeatsOtherKind {
		out = append(out, lintCommonName)
	}
	if p.Names.allowsPrivate(p.Names.Underscores) {
		out = append(out, lintUnderscore, "e_rfc_dnsname_underscore_in_sld", "w_rfc_dnsname_underscore_in_trd")
	}

	// An emailAddress in the subject cannot be repeated among the names unless the profile allows that kind.
	writesEmail := p.Takes(dn.Email) || len(p.Subject.Fixed.Values(dn.Email)) > 0
	mayHaveEmail := writesEmail || p.IsCA()
	if mayHaveEmail && !p.allowsKind(san.Email) {
		out = append(out, "e_subj_email_not_in_san")
	}

	// A lint that the profile adds by name is run all the same.

	return slices.DeleteFunc(out, func(name string) bool { return slices.Contains(p.Lints.Add, name) })
}

// forServers reports whether TLS clients accept the profile's certificates from a server.
func (p *Profile) forServers() bool {
	anyUsage := len(p.ExtKeyUsage) == 0 || slices.Contains(p.EKU, x509.ExtKeyUsageAny)
	return anyUsage || slices.Contains(p.EKU, x509.ExtKeyUsageServerAuth)
}

// MaxPathLen returns the path length as crypto/x509 reads it back: -1 for none.
func (p *Profile) MaxPathLen() int {
	if p.PathLen == nil {
		return -1
	}
	return *p.PathLen
}

// Builtin are the profiles that are available by default, by name; a profile that officers put into force under the same name takes its
// place.
var Builtin = sync.OnceValue(func() map[string]*Profile {
	out := map[string]*Profile{}
	for name, text := range ShippedProfiles() {
		p, err := Read(name, text)
		if err != nil {
			panic("ca: shipped profile " + name + ": " + err.Error()) // embedded files; a test reads them all
		}
		out[name] = p
	}
	return out
})

// ShippedProfile is a profile that shipped with the program.
type ShippedProfile struct {
	Name string
	JSON []byte // canonical
}

// Shipped lists the profiles that shipped with the program, by name.
func Shipped() (out []ShippedProfile) {
	for name, text := range ShippedProfiles() {
		v := jsontext.Value(text)
		if err := v.Canonicalize(); err != nil {
			continue // a test reads them all
		}
		out = append(out, ShippedProfile{name, v})
	}
	slices.SortFunc(out, func(a, b ShippedProfile) int { return strings.Compare(a.Name, b.Name) })
	return out
}

// ShippedProfiles returns the JSON texts of the profiles that come with the program, by name.
func ShippedProfiles() map[string][]byte {
	out := map[string][]byte{}
	files, _ := fs.Glob(templates.Profiles, "profiles/*.json") // the pattern is good
	for _, f := range files {
		text, err := fs.ReadFile(templates.Profiles, f)
		if err != nil {
			continue // it is embedded
		}
		out[strings.TrimSuffix(path.Base(f), ".json")] = text
	}
	return out
}

// Digest returns the hash by which the audit log identifies this very content of the profile.
func (p *Profile) Digest() [32]byte { return p.digest }

// MayAsk reports whether the profile admits a requester. A profile without a list of requesters admits all.
func (p *Profile) MayAsk(requester string) bool {
	return len(p.Requesters) == 0 || patterns.FinalStar.MatchAny(p.Requesters, requester)
}

// The characters of the names that the CA gives to things.
const (
	lowerCase = "abcdefghijklmnopqrstuvwxyz"
	upperCase = "ABCDEFGHIJKLMNOPQRSTUVWXYZ"
	digits    = "0123456789"
)

// ValidIssuerName reports whether s can name an issuer, and so appear in URLs: it has 1 to 64 letters, digits, hyphens, underscores
// and dots, and begins with a letter or digit.
func ValidIssuerName(s string) bool {
	if len(s) == 0 || len(s) > 64 {
		return false
	}

	const alphanumeric = lowerCase + upperCase + digits
	startsWell := strings.IndexByte(alphanumeric, s[0]) >= 0
	return startsWell && strings.TrimLeft(s, alphanumeric+"-_.") == ""
}

// WithLimits returns the profile with further name constraints, which can only narrow its own.
func (p *Profile) WithLimits(more *Constraints) (*Profile, error) {
	if more == nil {
		return p, nil
	}

	s := p.Spec
	both := *more

	// Joining two permit lists would permit more than either. So the new list replaces the profile's list, and must lie within it.
	if s.Constraints != nil {
		own := s.Constraints.Permit
		if len(own) > 0 && slices.ContainsFunc(more.Permit, func(r NameRule) bool { return !r.withinAny(own) }) {
			return nil, refusal.New(refusal.BadProfile, "limits", "profile %s permits names of its own; leave permit out", p.Name)
		}
		if len(both.Permit) == 0 {
			both.Permit = slices.Clone(own)
		}
		both.Deny = slices.Concat(both.Deny, s.Constraints.Deny)
	}

	s.Constraints = &both
	q, err := New(p.Name, s)
	if err != nil {
		return nil, refusal.New(refusal.BadProfile, "limits", "%v", err)
	}

	return q, nil
}
