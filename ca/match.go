package ca

import (
	"bytes"
	"crypto/sha256"
	"math/big"
	"slices"
	"strings"
	"time"

	"chancery/ca/certsearch"
	"chancery/internal/certfile"
)

// Soon is how long before expiry a certificate counts as expiring.
const Soon = 14 * day

// Matches reports whether a certificate matches the terms of a query and is within its scope. It is equivalent to the storage
// layer's SQL, for the few rows that no index has yet; those have no later certificate of their names.
func (q *Query) Matches(c *Certificate) bool {
	if q.Within != nil && !slices.ContainsFunc(q.Within, func(s Scope) bool {
		return (s.Issuer == "" || s.Issuer == c.Issuer) && (s.Profile == "" || s.Profile == c.Profile)
	}) {
		return false
	}

	for i := range q.Terms {
		if c.matches(&q.Terms[i], q.At) == q.Terms[i].Not {
			return false
		}
	}

	return true
}

func (c *Certificate) matches(t *certsearch.Term, now time.Time) bool {
	switch t.Key {
	case certsearch.ByName, certsearch.BySAN, certsearch.ByCN:
		cn := ""
		if t.Key != certsearch.BySAN {
			if x, err := certfile.Parse(c.DER); err == nil {
				cn = strings.ToLower(certfile.CommonNames(x.Subject))
			}
		}
		return t.Key != certsearch.BySAN && strings.Contains(cn, t.Text) || t.Key != certsearch.ByCN &&
			strings.Contains(nameText(c.Names), t.ASCII)
	case certsearch.BySerial:
		n, ok := new(big.Int).SetString(c.Serial, 16)
		return ok && (bytes.Equal(n.Bytes(), t.Octets) || t.Decimal != nil && bytes.Equal(n.Bytes(), t.Decimal) ||
			t.Prefix && bytes.HasPrefix(n.Bytes(), t.Octets) ||
			slices.ContainsFunc(t.AnyOf, func(one []byte) bool { return bytes.Equal(n.Bytes(), one) }))
	case certsearch.ByIssuer:
		return c.Issuer == t.Text
	case certsearch.ByProfile:
		return c.Profile == t.Text
	case certsearch.ByAccount:
		prefix, open := strings.CutSuffix(t.Text, "*")
		return open && strings.HasPrefix(c.Requester, prefix) || slices.Contains(t.Requesters(), c.Requester)
	case certsearch.ByExpiry:
		return !c.NotAfter.Before(t.From) && (t.Until.IsZero() || c.NotAfter.Before(t.Until))
	case certsearch.ByKey:
		x, err := certfile.Parse(c.DER)
		if err != nil {
			return false
		}
		h := sha256.Sum256(x.RawSubjectPublicKeyInfo)
		return bytes.Equal(h[:], t.Octets)
	case certsearch.ByState:
		return c.Is(certsearch.State(t.Text), now)
	}

	return false
}

// Is reports whether a certificate is in a state at a time.
func (c *Certificate) Is(s certsearch.State, now time.Time) bool {
	lives := c.Revoked == nil && !c.NotAfter.Before(now)
	switch s {
	case certsearch.Good:
		return lives
	case certsearch.Revoked:
		return c.Revoked != nil && c.Revoked.Reason != CertificateHold
	case certsearch.Held:
		return c.Revoked != nil && c.Revoked.Reason == CertificateHold
	case certsearch.Expired:
		return c.NotAfter.Before(now)
	case certsearch.Expiring:
		return lives && !now.Before(RenewalDue(c.NotBefore, c.NotAfter)) && c.NotAfter.Before(now.Add(Soon))
	case certsearch.Lapsed:
		return c.Revoked == nil && !lives && !c.Renewed && !c.Predecessor
	case certsearch.Overdue:
		return lives && !now.Before(RenewalDue(c.NotBefore, c.NotAfter)) && !c.Renewed && !c.Predecessor
	}

	return false
}
