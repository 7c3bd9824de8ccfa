package certprofile

import (
	"crypto/x509"
	"errors"
	"fmt"
	"slices"

	"chancery/admin/signlimit"
	"chancery/ca/san"
	"chancery/internal/dn"
	"chancery/internal/period"
)

// TemplateBounds lists what a template may write in addition to the profile's own values and to the template's output for a sample
// name. A template is a program, so its signing limit cannot be derived automatically.
type TemplateBounds struct {
	// KeyUsage lists further key usages that the template may write.
	KeyUsage []string `json:"key_usage,omitzero"`

	// ExtKeyUsage lists further extended key usages that the template may write.
	ExtKeyUsage []string `json:"ext_key_usage,omitzero"`

	// Extensions lists the OIDs of further extensions that the template may write.
	Extensions []OID `json:"extensions,omitzero"`
}

func (p *Profile) checkTemplateBounds() error {
	if p.SigningLimit == nil {
		return nil
	}
	if p.Template == "" {
		return errors.New(
			"the field \"ceiling\" applies only to a template; the signing limit of any other profile follows from its fields")
	}

	usage, err := keyUsage(p.SigningLimit.KeyUsage)
	if err != nil {
		return fmt.Errorf("ceiling.%w", err)
	}
	if usage&(x509.KeyUsageCertSign|x509.KeyUsageCRLSign) != 0 {
		return errors.New("ceiling.key_usage: keyCertSign and cRLSign are for issuers")
	}

	for _, name := range p.SigningLimit.ExtKeyUsage {
		if _, err := usageID(name); err != nil {
			return fmt.Errorf("ceiling.ext_key_usage: %w", err)
		}
	}
	return nil
}

// Bounds returns what every certificate of the profile has, for any holder. It permits no name and no subject yet.
func (p *Profile) Bounds() *signlimit.Certificates {
	c := &signlimit.Certificates{
		Issuers:     slices.Clone(p.Issuers),
		Lifetime:    p.Validity,
		Backdate:    period.Duration(MaxBackdate), // a request may name its start
		KeyUsage:    signlimit.KeyUsageNames(p.usage),
		ExtKeyUsage: usageIDs(p.ExtKeyUsage),
	}
	if len(p.ExtKeyUsage) == 0 {
		c.ExtKeyUsage = []string{signlimit.AnyUsage}
	}

	if len(p.Policies) > 0 {
		c.Extensions = append(c.Extensions, oidPolicies.String())
	}
	if p.Revocation == ByNone {
		c.Extensions = append(c.Extensions, oidNoRevAvail.String())
	}
	for _, e := range p.Extensions {
		c.Extensions = append(c.Extensions, e.ID.String())
	}
	for _, id := range p.Copies {
		c.Extensions = append(c.Extensions, id.String())
	}
	return c
}

// HasSensitiveUsage reports whether every certificate of the profile has a usage for which a signer demands a signed approval. A template
// may write other usages for each.
func (p *Profile) HasSensitiveUsage() bool {
	anyUsage := len(p.ExtKeyUsage) == 0
	return p.Template == "" && (anyUsage || slices.ContainsFunc(usageIDs(p.ExtKeyUsage), signlimit.IsSensitiveUsage))
}

// usageIDs returns the OIDs of extended key usages. A usage that is not known is left out, as no certificate gets it.
func usageIDs(names []string) (ids []string) {
	for _, name := range names {
		if id, err := usageID(name); err == nil {
			ids = append(ids, id.String())
		}
	}
	return ids
}

// BoundsOfRequests returns the most that a request can get under the profile.
func (p *Profile) BoundsOfRequests() *signlimit.Certificates {
	c := p.Bounds()
	c.Names = signlimit.Rules{Permit: p.permittedNames(), Deny: RuleTexts(p.Names.Deny)}
	c.Wildcards = p.Names.Wildcards
	c.Subject = p.subjectBounds()
	c.CommonName = p.commonNameBound()

	if p.Template != "" {
		p.addTemplateBounds(c)
	}
	return c
}

// RuleTexts returns rules as users write them.
func RuleTexts(rules []NameRule) (texts []string) {
	for _, r := range rules {
		texts = append(texts, r.String())
	}
	return texts
}

func (p *Profile) permittedNames() []string {
	rules := RuleTexts(p.Names.Permit)
	for _, kind := range san.Kinds {
		// A SID that is only copied from requests can have no rule.
		listed := slices.Contains(p.Names.Kinds, kind)
		hasRules := listed && len(p.Names.Permit) > 0
		if p.allowsKind(kind) && !hasRules {
			rules = append(rules, string(kind)+":*")
		}
	}

	for _, account := range p.FixedAccounts() {
		rules = append(rules, account.String())
	}
	return rules
}

func (p *Profile) subjectBounds() (rules signlimit.Rules) {
	chosen := p.subject.take
	fixed := p.Subject.Fixed
	if p.Template != "" { // the template writes the whole subject
		chosen = nil
		fixed = nil
		for _, attribute := range templateAttributes {
			chosen = append(chosen, attribute)
		}
		slices.Sort(chosen)
	}

	permit := slices.Clone(fixed)
	for _, attribute := range chosen {
		patterns := p.subject.permit.Filter(func(a dn.Attribute) bool { return a.Type == attribute })
		if len(patterns) == 0 {
			patterns = dn.Name{{Type: attribute, Value: "*"}}
		}
		permit = append(permit, patterns...)
	}
	return signlimit.Rules{Permit: SubjectRuleTexts(permit), Deny: SubjectRuleTexts(p.subject.deny)}
}

// SubjectRuleTexts returns attributes whose values are patterns as an allowance lists them.
func SubjectRuleTexts(patterns dn.Name) (texts []string) {
	for _, a := range patterns {
		texts = append(texts, dn.OID(a.Type).String()+"="+a.Value)
	}
	return texts
}

// commonNameBound follows [Profile.withCommonName] and [Profile.refusesAsHost]. A profile that permits any host needs neither.
func (p *Profile) commonNameBound() signlimit.CommonNameRule {
	limitsNames := len(p.Names.Permit) > 0 || len(p.Names.Deny) > 0 && slices.Contains(p.Names.Kinds, san.DNS)
	switch {
	case limitsNames && p.Template != "" && p.forServers():
		return signlimit.PermittedHost
	case !limitsNames || !p.Takes(dn.CN):
		return ""
	case p.Subject.CommonName == AnyText && p.forServers():
		return signlimit.PermittedHost
	case !p.FreeCommonName() && p.Template == "":
		return signlimit.RepeatsName
	}
	return ""
}

// addTemplateBounds widens bounds by what the template writes for a sample, and by what the profile says that it may write.
func (p *Profile) addTemplateBounds(c *signlimit.Certificates) {
	sample, _ := p.render("a.example", []san.Name{{Kind: san.DNS, Value: "a.example"}}) // the template may refuse that name
	stated := TemplateBounds{}
	if p.SigningLimit != nil {
		stated = *p.SigningLimit
	}

	ofSample, _ := keyUsage(sample.KeyUsage) // a usage that is not known fails each request
	ofBounds, _ := keyUsage(stated.KeyUsage)
	c.KeyUsage = signlimit.KeyUsageNames(p.usage | (ofSample|ofBounds)&^(x509.KeyUsageCertSign|x509.KeyUsageCRLSign))

	c.ExtKeyUsage = slices.Concat(c.ExtKeyUsage, usageIDs(sample.ExtKeyUsage), usageIDs(stated.ExtKeyUsage))
	if sample.ExtKeyUsage != nil && len(sample.ExtKeyUsage) == 0 {
		c.ExtKeyUsage = append(c.ExtKeyUsage, signlimit.AnyUsage)
	}

	if len(sample.Policies) > 0 {
		c.Extensions = append(c.Extensions, oidPolicies.String())
	}
	for _, e := range sample.Extensions {
		c.Extensions = append(c.Extensions, e.ID.String())
	}
	for _, id := range stated.Extensions {
		c.Extensions = append(c.Extensions, id.String())
	}

	c.ExtKeyUsage = slices.Compact(slices.Sorted(slices.Values(c.ExtKeyUsage)))
	c.Extensions = slices.Compact(slices.Sorted(slices.Values(c.Extensions)))
}

// BoundsOfCAs returns the most that a CA can get under the profile, which has name constraints and allows no CA below.
func (p *Profile) BoundsOfCAs() *signlimit.Certificates {
	written := &x509.Certificate{}
	p.Constraints.Constrain(written)
	constraints := ConstraintsOf(written)

	c := p.Bounds()
	c.Constraints = &signlimit.Rules{Permit: RuleTexts(constraints.Permit), Deny: RuleTexts(constraints.Deny)}
	c.Names = signlimit.Rules{Permit: RuleTexts(p.Constraints.Permit), Deny: RuleTexts(p.Constraints.Deny)}
	c.Subject.Permit = []string{"*"}
	return c
}
