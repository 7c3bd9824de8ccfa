package crlcache

import (
	"encoding/asn1"
	"time"

	"golang.org/x/crypto/cryptobyte"
	cbasn1 "golang.org/x/crypto/cryptobyte/asn1"
)

// Key names a CRL. The CRL of shard 0 covers all certificates of an issuer. Any other shard has a smaller CRL, which the distribution
// point of its certificates names.
type Key struct {
	Issuer [32]byte
	Shard  uint64
	Delta  bool // the delta CRL of the shard (RFC 5280 §5.2.4)
}

// CRL is a CRL as it is served. Its DER must not be changed.
type CRL struct {
	DER        []byte
	Hash       [32]byte // SHA-256 of the DER; the cache sets it
	Number     uint64
	ThisUpdate time.Time
	NextUpdate time.Time
}

// HasScope reports whether the CRL covers only some certificates of its issuer (RFC 5280 §5.2.5).
func (c *CRL) HasScope() bool {
	_, found := extension(c.DER, oidIssuingDistributionPoint)
	return found
}

var (
	oidCRLNumber                = asn1.ObjectIdentifier{2, 5, 29, 20}
	oidIssuingDistributionPoint = asn1.ObjectIdentifier{2, 5, 29, 28}
)

// crlNumber reads the number of a CRL (RFC 5280 §5.2.3).
func crlNumber(der []byte) (n uint64, ok bool) {
	value, _ := extension(der, oidCRLNumber)
	ok = value.ReadASN1Integer(&n)
	return n, ok
}

// extension reads the value of an extension of a CRL, but none of its entries, of which there can be a million.
func extension(der []byte, wanted asn1.ObjectIdentifier) (cryptobyte.String, bool) {
	var list, tbs, all, extensions cryptobyte.String
	in := cryptobyte.String(der)
	if !in.ReadASN1(&list, cbasn1.SEQUENCE) || !list.ReadASN1(&tbs, cbasn1.SEQUENCE) {
		return nil, false
	}

	// Skip every field up to crlExtensions, which has the tag [0].
	for !tbs.PeekASN1Tag(cbasn1.Tag(0).ContextSpecific().Constructed()) {
		if !tbs.ReadAnyASN1(&all, nil) {
			return nil, false
		}
	}

	if !tbs.ReadASN1(&all, cbasn1.Tag(0).ContextSpecific().Constructed()) || !all.ReadASN1(&extensions, cbasn1.SEQUENCE) {
		return nil, false
	}

	for !extensions.Empty() {
		var e, value cryptobyte.String
		var id asn1.ObjectIdentifier
		if !extensions.ReadASN1(&e, cbasn1.SEQUENCE) || !e.ReadASN1ObjectIdentifier(&id) {
			return nil, false
		}
		if !e.SkipOptionalASN1(cbasn1.BOOLEAN) || !e.ReadASN1(&value, cbasn1.OCTET_STRING) {
			return nil, false
		}

		if id.Equal(wanted) {
			return value, true
		}
	}

	return nil, false
}
