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

// pointName is a DistributionPointName whose fullName has URIs.
type pointName struct {
	FullName []asn1.RawValue `asn1:"optional,tag:0"`
}

func pointNameOf(urls ...string) (p pointName) {
	for _, url := range urls {
		p.FullName = append(p.FullName, asn1.RawValue{Class: asn1.ClassContextSpecific, Tag: 6, Bytes: []byte(url)})
	}
	return p
}

// scopeExtension returns the issuingDistributionPoint, which says which distribution point a CRL belongs to. Clients check it
// against the certificate's, so one shard's CRL cannot be substituted for another's. It is critical, so that a client which does
// not understand it rejects the CRL.
func scopeExtension(urls ...string) (pkix.Extension, error) {
	type issuingDistributionPoint struct {
		Point pointName `asn1:"optional,tag:0"`
	}
	v, err := asn1.Marshal(issuingDistributionPoint{pointNameOf(urls...)})
	return pkix.Extension{Id: oidDistribution, Critical: true, Value: v}, err
}

// freshestExtension says where the delta CRL is.
func freshestExtension(url string) (pkix.Extension, error) {
	type distributionPoint struct {
		Point pointName `asn1:"optional,tag:0"`
	}
	v, err := asn1.Marshal([]distributionPoint{{pointNameOf(url)}})
	return pkix.Extension{Id: oidFreshestCRL, Value: v}, err
}

// deltaExtension makes a CRL a delta CRL for a base.
func deltaExtension(base uint64) (pkix.Extension, error) {
	v, err := asn1.Marshal(int64(base))
	return pkix.Extension{Id: oidDeltaIndicator, Critical: true, Value: v}, err
}
