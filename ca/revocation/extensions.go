package revocation

import (
	"crypto/x509/pkix"
	"encoding/asn1"
)

// The extensions of CRLs that crypto/x509 does not know (RFC 5280 §5.2.4 to §5.2.6).
var (
	oidDeltaIndicator = asn1.ObjectIdentifier{2, 5, 29, 27}
	oidDistribution   = asn1.ObjectIdentifier{2, 5, 29, 28}
	oidFreshestCRL    = asn1.ObjectIdentifier{2, 5, 29, 46}
)

// pointName is DistributionPointName with one URI in fullName.
type pointName struct {
	FullName []asn1.RawValue `asn1:"optional,tag:0"`
}

func nameOf(urls ...string) (p pointName) {
	for _, url := range urls {
		p.FullName = append(p.FullName, asn1.RawValue{Class: asn1.ClassContextSpecific, Tag: 6, Bytes: []byte(url)})
	}
	return p
}

// scopeExtension says which distribution point a CRL belongs to: a client checks that against the certificate's, so that one
// shard's CRL does not cover another's certificates.
func scopeExtension(urls ...string) (pkix.Extension, error) {
	type issuingDistributionPoint struct {
		Point pointName `asn1:"optional,tag:0"`
	}
	v, err := asn1.Marshal(issuingDistributionPoint{nameOf(urls...)})
	return pkix.Extension{Id: oidDistribution, Critical: true, Value: v}, err
}

// freshestExtension says where the delta CRL is.
func freshestExtension(url string) (pkix.Extension, error) {
	type distributionPoint struct {
		Point pointName `asn1:"optional,tag:0"`
	}
	v, err := asn1.Marshal([]distributionPoint{{nameOf(url)}})
	return pkix.Extension{Id: oidFreshestCRL, Value: v}, err
}

// deltaExtension makes a CRL a delta CRL for a base.
func deltaExtension(base uint64) (pkix.Extension, error) {
	v, err := asn1.Marshal(int64(base))
	return pkix.Extension{Id: oidDeltaIndicator, Critical: true, Value: v}, err
}
