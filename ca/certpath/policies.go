package certpath

import (
	"crypto/x509"
	"encoding/asn1"
	"fmt"
	"slices"
	"strings"

	"chancery/internal/refusal"
)

const anyPolicy = "2.5.29.32.0"

var oidPolicies = asn1.ObjectIdentifier{2, 5, 29, 32}

// policyState is the state of RFC 5280 §6.1.2 for a verifier that accepts any policy. Of its tree only the deepest level matters.
type policyState struct {
	expected                            []string // the policies that the next certificate may have
	explicit, inhibitAny, inhibitMapped int      // certificates until each takes effect
}

// allowsPolicies refuses a certificate without a policy that holds along the whole path, if a CA requires one (RFC 5280 §4.2.1.11).
// Verifiers do not read the policies of the root.
func (p Path) allowsPolicies(cert *x509.Certificate) error {
	cas := p[:max(0, len(p)-1)]
	strict := slices.IndexFunc(cas, func(c *CA) bool { return c.Cert.RequireExplicitPolicy > 0 || c.Cert.RequireExplicitPolicyZero })
	if strict < 0 {
		return nil
	}

	// The counters start too high to run out on this path. The walk goes from the top down, as a verifier's does.
	never := len(p) + 2
	s := policyState{[]string{anyPolicy}, never, never, never}
	for _, c := range slices.Backward(cas) {
		s.descend(c.Cert)
	}

	own, err := policiesOf(cert)
	if err != nil {
		return err
	}

	last := 1 // a CA's certificate is not the last of its path
	if cert.IsCA {
		last = 2
	}

	switch {
	case s.explicit > last || len(s.validPolicies(own)) > 0:
		return nil
	case len(s.expected) == 0:
		return refusal.New(refusal.IssuerUnavailable, "issuer",
			"issuer %s requires a certificate policy, and its chain has none in common; have it signed again with a policy of its parent",
			cas[strict].Name)
	}

	return refusal.New(refusal.IssuerUnavailable, "issuer",
		"issuer %s requires a certificate policy; add one of these to the policies of the profile: %s",
		cas[strict].Name, strings.Join(s.expected, ", "))
}

// validPolicies returns the certificate's own policies that hold along the path down to it (RFC 5280 §6.1.3 d).
func (s *policyState) validPolicies(own []string) (out []string) {
	for _, id := range own {
		expected := slices.Contains(s.expected, id) || slices.Contains(s.expected, anyPolicy)
		switch {
		case id == anyPolicy && s.inhibitAny > 0:
			out = append(out, s.expected...)
		case id != anyPolicy && expected:
			out = append(out, id)
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// descend updates the state for the certificates below a CA (RFC 5280 §6.1.4).
func (s *policyState) descend(c *x509.Certificate) {
	valid := s.validPolicies(oidStrings(c.Policies))
	s.expected = slices.Clone(valid)

	// A policy that is mapped is replaced by its image or, once mapping is inhibited, dropped.
	var mapped []string
	for _, m := range c.PolicyMappings {
		from := m.IssuerDomainPolicy.String()
		s.expected = slices.DeleteFunc(s.expected, func(id string) bool { return id == from })
		holds := slices.Contains(valid, from) || slices.Contains(valid, anyPolicy)
		if s.inhibitMapped > 0 && holds {
			mapped = append(mapped, m.SubjectDomainPolicy.String())
		}
	}

	s.expected = append(s.expected, mapped...)
	s.explicit = countDown(s.explicit, c.RequireExplicitPolicy, c.RequireExplicitPolicyZero)
	s.inhibitAny = countDown(s.inhibitAny, c.InhibitAnyPolicy, c.InhibitAnyPolicyZero)
	s.inhibitMapped = countDown(s.inhibitMapped, c.InhibitPolicyMapping, c.InhibitPolicyMappingZero)
}

// countDown takes one from a counter, and lowers it to a certificate's limit if it has one.
func countDown(counter, limit int, zero bool) int {
	if limit > 0 || zero {
		return min(counter-1, limit)
	}
	return counter - 1
}

// policiesOf returns the policies of a certificate, or of a template that has them as an extension.
func policiesOf(c *x509.Certificate) ([]string, error) {
	out := oidStrings(c.Policies)
	for _, e := range c.ExtraExtensions {
		if !e.Id.Equal(oidPolicies) {
			continue
		}

		var all []struct {
			ID         asn1.ObjectIdentifier
			Qualifiers asn1.RawValue `asn1:"optional"`
		}
		if _, err := asn1.Unmarshal(e.Value, &all); err != nil {
			return nil, fmt.Errorf("reading back the policies: %w", err)
		}

		for _, one := range all {
			out = append(out, one.ID.String())
		}
	}

	return out, nil
}

func oidStrings(ids []x509.OID) (out []string) {
	for _, id := range ids {
		out = append(out, id.String())
	}
	return out
}
