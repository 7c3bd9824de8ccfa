package integrity

import (
	"context"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"slices"
	"time"

	"chancery/audit"
)

// notePolicy notes that an entry puts a policy into force, or retires it.
func (a *approvals) notePolicy(index uint64, l audit.Leaf) {
	text := func(t audit.Tag) string { b, _ := l.Get(t); return string(b) }
	name := [2]string{text(audit.TagPolicyKind), text(audit.TagPolicyName)}
	if before, ok := a.policies[name]; ok && name[0] == signingPolicy {
		a.replaced[before.Digest] = l.Time
	}
	if text(audit.TagState) == "retired" {
		delete(a.policies, name)
		return
	}
	a.mounted = a.mounted || name[0] == "mount"
	digest, _ := l.Hash(audit.TagSubject)
	a.policies[name] = PolicyRow{Kind: name[0], Name: name[1], Digest: digest, Leaf: index}
}

// checkPolicies checks that the policies in force in the database match their latest entries: a deleted row or a restored
// older version would revive rules that the officers have replaced. The entries must be read up to the head of src.
func (a *approvals) checkPolicies(ctx context.Context, src Source) error {
	n := 0
	err := src.Approvals.PolicyRows(ctx, func(r PolicyRow) error {
		n++
		if want := a.policies[[2]string{r.Kind, r.Name}]; r != want {
			return violate(max(r.Leaf, want.Leaf), "the database has a version of %s %s in force other than the one the officers approved",
				r.Kind, r.Name)
		}
		return nil
	})
	if err == nil && n != len(a.policies) {
		err = violate(0, "the database has %d policies in force, the officers approved %d", n, len(a.policies))
	}

	return withPromise("P7", err)
}

// IsBriefCA reports whether a certificate stays within what the officers approve in advance with a PKI mount: a CA for at most 31
// days, with name constraints and the path length 0.
func IsBriefCA(c *x509.Certificate) bool {
	if !c.IsCA || !c.MaxPathLenZero {
		return false
	}

	isNameConstraints := func(e pkix.Extension) bool { return e.Id.Equal(asn1.ObjectIdentifier{2, 5, 29, 30}) } // RFC 5280 §4.2.1.10
	constrained := slices.ContainsFunc(c.Extensions, isNameConstraints)
	shortLived := c.NotAfter.Sub(c.NotBefore) <= 31*24*time.Hour
	return constrained && shortLived
}
