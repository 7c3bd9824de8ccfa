package signlimit

import (
	"crypto/x509"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"chancery/admin/patterns"
	"chancery/audit/logformat"
)

// AnyUsage is the OID of anyExtendedKeyUsage (RFC 5280 §4.2.1.12).
const AnyUsage = "2.5.29.37.0"

// EmailAttribute is the OID of the subject's attribute emailAddress, which mail programs take for a name (RFC 5280 §4.1.2.6).
const EmailAttribute = "1.2.840.113549.1.9.1"

// keyUsages has the names of the bits of a key usage, in their order (RFC 5280 §4.2.1.3).
var keyUsages = []string{
	"digitalSignature", "contentCommitment", "keyEncipherment", "dataEncipherment", "keyAgreement", "keyCertSign", "cRLSign",
	"encipherOnly", "decipherOnly",
}

// KeyUsageNames returns key usages as an allowance lists them.
func KeyUsageNames(usage x509.KeyUsage) (names []string) {
	for bit, name := range keyUsages {
		if usage&(1<<bit) != 0 {
			names = append(names, name)
		}
	}
	return names
}

var (
	oidCommonName = mustOID("2.5.4.3")
	oidEmail      = mustOID(EmailAttribute)
	oidServerAuth = mustOID("1.3.6.1.5.5.7.3.1")
	onlyAnyUsage  = []oid{mustOID(AnyUsage)}

	// usageOfPurpose has the usages for code, timestamps, OCSP (RFC 5280 §4.2.1.12) and documents (RFC 9336 §3.1).
	usageOfPurpose = map[logformat.Purpose]oid{
		logformat.PurposeCode:      mustOID("1.3.6.1.5.5.7.3.3"),
		logformat.PurposeTimestamp: mustOID("1.3.6.1.5.5.7.3.8"),
		logformat.PurposeOCSP:      mustOID("1.3.6.1.5.5.7.3.9"),
		logformat.PurposeDocument:  mustOID("1.3.6.1.5.5.7.3.36"),
	}

	// sensitiveUsages are the usages above, and any usage.
	sensitiveUsages = slices.AppendSeq([]oid{mustOID(AnyUsage)}, maps.Values(usageOfPurpose))
)

// IsSensitiveUsage reports whether a certificate with an extended key usage, given as its OID, needs a signed approval.
func IsSensitiveUsage(text string) bool {
	id, err := parseOID(text)
	return err == nil && slices.Contains(sensitiveUsages, id)
}

// certificateRule is [Certificates], parsed.
type certificateRule struct {
	*Certificates
	keyUsage                x509.KeyUsage
	extKeyUsage, extensions []oid
	permit, deny            []nameRule

	permitSubject, denySubject map[oid][]string // the patterns of each attribute
	otherAttributes            bool             // attributes without a pattern are permitted
}

func readCertificateRule(c *Certificates) (r *certificateRule, err error) {
	r = &certificateRule{Certificates: c, otherAttributes: slices.Contains(c.Subject.Permit, everything)}
	for _, name := range c.KeyUsage {
		bit := slices.Index(keyUsages, name)
		if bit < 0 {
			return nil, fmt.Errorf("%.100q is not a key usage", name)
		}
		r.keyUsage |= 1 << bit
	}

	if !slices.Contains([]CommonNameRule{"", RepeatsName, PermittedHost}, c.CommonName) {
		return nil, fmt.Errorf("%.100q is not a rule for common names", c.CommonName)
	}
	if c.Constraints != nil && len(c.Constraints.Permit) == 0 {
		return nil, errors.New("an allowance for CAs needs name constraints")
	}

	if r.extKeyUsage, err = parseOIDs(c.ExtKeyUsage); err != nil {
		return nil, err
	}
	if r.extensions, err = parseOIDs(c.Extensions); err != nil {
		return nil, err
	}
	if r.permit, err = readNameRules(c.Names.Permit); err != nil {
		return nil, err
	}
	if r.deny, err = readNameRules(c.Names.Deny); err != nil {
		return nil, err
	}

	byAttribute := slices.DeleteFunc(slices.Clone(c.Subject.Permit), func(text string) bool { return text == everything })
	if r.permitSubject, err = readSubjectRules(byAttribute); err != nil {
		return nil, err
	}
	r.denySubject, err = readSubjectRules(c.Subject.Deny)
	return r, err
}

func parseOIDs(texts []string) (ids []oid, err error) {
	for _, text := range texts {
		id, err := parseOID(text)
		if err != nil {
			return nil, err
		}
		ids = append(ids, id)
	}
	return ids, nil
}

func readSubjectRules(texts []string) (map[oid][]string, error) {
	patterns := map[oid][]string{}
	for _, text := range texts {
		attribute, pattern, _ := strings.Cut(text, "=")
		id, err := parseOID(attribute)
		if err != nil {
			return nil, err
		}
		patterns[id] = append(patterns[id], pattern)
	}
	return patterns, nil
}

// checkCertificate returns the allowance that a certificate fits, and whether it needs a signed approval.
func checkCertificate(rules []*rule, tbs []byte, clock Clock) (*Allowance, Cause, error) {
	c, err := parseCertificate(tbs)
	if err != nil {
		return nil, 0, err
	}
	if len(c.extKeyUsage) == 0 {
		c.extKeyUsage = onlyAnyUsage
	}

	fitting, cause, err := choose(rules, func(r *rule) misfit { return r.certificates.evaluate(c, clock) })

	// No allowance is wide enough for the CAs that officers vote on. The signed approval says what each of these CAs may be.
	if err != nil && c.signsForCAs() {
		return nil, IsCA, nil
	}
	if err != nil {
		return nil, 0, err
	}

	sensitive := slices.ContainsFunc(c.extKeyUsage, func(id oid) bool { return slices.Contains(sensitiveUsages, id) })
	if cause == 0 && sensitive {
		cause = SensitiveUsage
	}
	if sensitive || c.signsForCAs() {
		return fitting, cause, nil
	}

	for _, r := range rules {
		if foreign, has := r.issuerNames.foreignName(c); has {
			return nil, 0, fmt.Errorf("the signing limit of %s does not allow the name %.100q", r.entry, foreign)
		}
	}
	return fitting, cause, nil
}

// foreignName returns a name of a certificate that the rule does not allow, including a name that clients would take from its subject.
func (r *certificateRule) foreignName(c *certificate) (foreign string, has bool) {
	if r == nil {
		return "", false
	}

	for _, n := range c.names {
		if !r.allowsName(n) {
			return n.value, true
		}
	}

	forServers := slices.Contains(c.extKeyUsage, oidServerAuth)
	for _, a := range c.subject {
		isForeignAddress := a.id == oidEmail && !r.allowsName(textName(kindEmail, a.value))
		isForeignHost := a.id == oidCommonName && forServers && !r.allowsAsHost(a, c.names)
		if isForeignAddress || isForeignHost {
			return a.value, true
		}
	}
	return "", false
}

// allowsAsHost evaluates the CN of a server. Without a DNS name, clients may compare any host with it, even a host without a dot (RFC 6125
// §6.4.4). No host has a space.
func (r *certificateRule) allowsAsHost(cn attribute, names []name) bool {
	if !cn.isText || !r.allowsAsCommonName(cn, names) {
		return false
	}

	hasHost := slices.ContainsFunc(names, func(n name) bool { return n.kind == kindDNS })
	_, err := netip.ParseAddr(cn.value)
	isAddress := err == nil
	return hasHost || isAddress || strings.Contains(cn.value, " ") || r.allowsName(textName(kindDNS, cn.value))
}

func (r *certificateRule) evaluate(c *certificate, clock Clock) misfit {
	if r == nil || c.signsForCAs() != (r.Constraints != nil) {
		return misfit{part: partKind}
	}

	// A certificate without a key usage is good for all of them.
	keyUsageFits := c.keyUsage != 0 && c.keyUsage&^r.keyUsage == 0
	if !keyUsageFits || !containsAll(r.extKeyUsage, c.extKeyUsage) {
		return misfit{part: partUsage}
	}

	if clock.isTooEarly(c.notBefore, r.Backdate) || clock.isTooLate(c.notBefore, r.Lifetime) {
		return misfit{part: partStart}
	}
	if c.notBefore.After(clock.Now) {
		clock.Now = c.notBefore
	}
	if clock.isTooLate(c.notAfter, r.Lifetime) {
		return misfit{part: partEnd}
	}

	for _, n := range c.names {
		if !r.allowsName(n) {
			return misfit{partName, n.value}
		}
	}
	for _, a := range c.subject {
		if !r.allowsAttribute(a) || !r.allowsAsCommonName(a, c.names) {
			return misfit{partSubject, a.value}
		}
	}
	for _, id := range c.others {
		if !slices.Contains(r.extensions, id) {
			return misfit{partOption, id.String()}
		}
	}

	if r.Constraints != nil && !c.isConstrainedBy(r.Constraints) {
		return misfit{part: partConstraints}
	}
	return fits
}

func containsAll[T comparable](list, items []T) bool {
	return !slices.ContainsFunc(items, func(item T) bool { return !slices.Contains(list, item) })
}

func (r *certificateRule) allowsName(n name) bool {
	if n.isWildcard() && !r.Wildcards {
		return false
	}

	permitted := slices.ContainsFunc(r.permit, func(rule nameRule) bool { return rule.holds(n) })
	denied := slices.ContainsFunc(r.deny, func(rule nameRule) bool { return rule.overlaps(n) })
	return permitted && !denied
}

func (r *certificateRule) allowsAttribute(a attribute) bool {
	permit, hasRule := r.permitSubject[a.id]
	deny := r.denySubject[a.id]
	if !hasRule && deny == nil {
		return r.otherAttributes
	}

	permitted := patterns.FinalStar.MatchAny(permit, a.value)
	denied := slices.ContainsFunc(deny, func(pattern string) bool {
		return patterns.FinalStar.Match(strings.ToLower(pattern), strings.ToLower(a.value))
	})
	return a.isText && permitted && !denied
}

// allowsAsCommonName applies the [CommonNameRule], if the attribute is a CN.
func (r *certificateRule) allowsAsCommonName(a attribute, names []name) bool {
	if a.id != oidCommonName || r.CommonName == "" {
		return true
	}

	address, err := netip.ParseAddr(a.value)
	isAddress := err == nil
	repeats := func(n name) bool { return strings.EqualFold(n.value, a.value) || isAddress && n.address == address }
	if slices.ContainsFunc(names, repeats) {
		return true
	}
	if r.CommonName == RepeatsName {
		return false
	}

	// Some clients match a * anywhere in the first label.
	host := strings.ToLower(strings.TrimSuffix(a.value, "."))
	readsAsHost := strings.Contains(host, ".") && isHost(strings.ReplaceAll(host, "*", "x"))
	switch {
	case isAddress:
		return r.allowsName(addressName(address.Unmap()))
	case readsAsHost:
		return r.allowsName(textName(kindDNS, host))
	}
	return true
}

// isConstrainedBy reports whether it is the certificate of a CA that can sign no further CA, and only names within these constraints.
// The permitted subtrees must be the same, because a kind of name that has none is not constrained at all.
func (c *certificate) isConstrainedBy(required *Rules) bool {
	own := c.constraints
	permitsTheSame := containsAll(required.Permit, own.Permit) && containsAll(own.Permit, required.Permit)
	endsPath := c.hasPathLen && c.pathLen == 0
	return c.isCA && endsPath && permitsTheSame && containsAll(own.Deny, required.Deny)
}
