package signlimit

import (
	"slices"

	"golang.org/x/crypto/cryptobyte"
	tag "golang.org/x/crypto/cryptobyte/asn1"

	"chancery/audit/logformat"
)

// Describe returns the common name and the alternative names of a TBSCertificate, and the CRL shard on which it would be revoked.
func Describe(tbs []byte) (names []string, shard uint64) {
	c, err := parseCertificate(tbs)
	if err != nil {
		return nil, 0
	}

	for _, a := range c.subject {
		if a.id == oidCommonName {
			names = append(names, "CN="+a.value)
		}
	}
	for _, n := range c.names {
		names = append(names, string(n.kind)+":"+n.value)
	}

	shard, _ = logformat.ShardOfURL(firstURL(c.crlPoints))
	return names, shard
}

// firstURL returns the first name of the first CRL distribution point, or "" (RFC 5280 §4.2.1.13).
func firstURL(s cryptobyte.String) string {
	for _, t := range []tag.Tag{tag.SEQUENCE, tag.SEQUENCE, explicit(0), explicit(0), tag.Tag(6).ContextSpecific()} {
		var inner cryptobyte.String
		if !s.ReadASN1(&inner, t) {
			return ""
		}
		s = inner
	}
	return string(s)
}

// IsRoot reports whether a key signs as a root that was created here.
func (s *Set) IsRoot(key string) bool {
	return s != nil && slices.ContainsFunc(s.byKey[key], func(r *rule) bool { return r.CA != nil && r.CA.Root })
}
