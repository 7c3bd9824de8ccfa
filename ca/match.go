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

// Matches reports whether a certificate matches the terms of a query and is within its scope. It must agree with the SQL of the storage
// layer, which it replaces for the few certificates that are not in the inventory yet. These certificates are taken not to have been
// renewed.
func (q *Query) Matches(c *Certificate) bool {
	if !inScope(q.Within, c.Issuer, c.Profile) {
		return false
	}
	if q.Devices != nil && !q.Devices.isCurrent(c) {
		return false
	}

	for i := range q.Terms {
		if c.matches(&q.Terms[i], q.At) == q.Terms[i].Not {
			return false
		}
	}

	return true
}

// IsUnfiltered reports whether a query finds every certificate.
func (q *Query) IsUnfiltered() bool { return len(q.Terms) == 0 && q.Within == nil && q.Devices == nil }

// contradicts reports whether a certificate cannot be a result, whatever the inventory says. That is not authenticated, and what a search
// finds may be revoked. Only the inventory knows owners and renewals, so terms on owners and states are not checked.
func (q *Query) contradicts(c *Certificate) bool {
	fails := func(t certsearch.Term) bool {
		checkable := t.Key != certsearch.ByOwner && t.Key != certsearch.ByState
		return checkable && c.matches(&t, q.At) == t.Not
	}
	return !inScope(q.Within, c.Issuer, c.Profile) || slices.ContainsFunc(q.Terms, fails)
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
		if t.Key != certsearch.BySAN && strings.Contains(cn, t.Text) {
			return true
		}
		return t.Key != certsearch.ByCN && strings.Contains(nameText(c.Names), t.ASCII)
	case certsearch.BySerial:
		n, ok := new(big.Int).SetString(c.Serial, 16)
		return ok && serialMatches(n.Bytes(), t)
	case certsearch.ByIssuer:
		return c.Issuer == t.Text
	case certsearch.ByProfile:
		return c.Profile == t.Text
	case certsearch.ByAccount:
		prefix, wildcard := strings.CutSuffix(t.Text, "*")
		hasPrefix := wildcard && strings.HasPrefix(c.Requester, prefix)
		return hasPrefix || slices.Contains(t.Requesters(), c.Requester)
	case certsearch.ByExpiry:
		beforeEnd := t.Until.IsZero() || c.NotAfter.Before(t.Until)
		return !c.NotAfter.Before(t.From) && beforeEnd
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

// serialMatches reports whether a serial is the one that a term names, in any of the ways that the term can be read.
func serialMatches(serial []byte, t *certsearch.Term) bool {
	switch {
	case bytes.Equal(serial, t.Octets):
		return true
	case t.Decimal != nil && bytes.Equal(serial, t.Decimal):
		return true
	case t.Prefix && bytes.HasPrefix(serial, t.Octets):
		return true
	}

	return slices.ContainsFunc(t.AnyOf, func(one []byte) bool { return bytes.Equal(serial, one) })
}

// Is reports whether a certificate is in a state at a time.
func (c *Certificate) Is(s certsearch.State, now time.Time) bool {
	expired := c.NotAfter.Before(now)
	good := c.Revoked == nil && !expired
	dueForRenewal := good && !now.Before(RenewalDue(c.NotBefore, c.NotAfter))
	needsSuccessor := !c.Renewed && !c.Predecessor

	switch s {
	case certsearch.Good:
		return good
	case certsearch.Revoked:
		return c.Revoked != nil && c.Revoked.Reason != CertificateHold
	case certsearch.Held:
		return c.Revoked != nil && c.Revoked.Reason == CertificateHold
	case certsearch.Expired:
		return expired
	case certsearch.Expiring:
		return dueForRenewal && c.NotAfter.Before(now.Add(Soon))
	case certsearch.Lapsed:
		return c.Revoked == nil && expired && needsSuccessor
	case certsearch.Overdue:
		return dueForRenewal && needsSuccessor
	}

	return false
}
