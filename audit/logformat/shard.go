package logformat

import (
	"crypto/x509"
	"encoding/asn1"
	"strconv"
	"strings"
)

// An issuer may divide its certificates into shards, each with a CRL of its own. The audit log records the shard of every certificate,
// revocation and CRL, and verifiers compare that with what the signed object itself says. The CRL of shard 0 names no scope, and
// lists the revocations of all shards. Up to release 0.5.0, it named its scope and listed only its own once there was a second shard.

// AnyShard stands for the shard of a revoked serial number whose certificate is not known. The CRLs of all shards list it.
const AnyShard = 1<<32 - 1

// ShardOfURL returns the shard that a CRL distribution point stands for: …/crl/ISSUER.crl is 0, and …/crl/ISSUER/N.crl is N.
func ShardOfURL(url string) (shard uint64, ok bool) {
	_, path, found := strings.Cut(url, "/crl/")
	path, crl := strings.CutSuffix(path, ".crl")
	if !found || !crl {
		return 0, false
	}

	_, number, sharded := strings.Cut(path, "/")
	if !sharded {
		return 0, true
	}

	n, err := strconv.ParseUint(number, 10, 63)
	return n, err == nil && strconv.FormatUint(n, 10) == number
}

// ShardOf reads which shard of its issuer a certificate is in: its CRL distribution points say so (RFC 5280 §4.2.1.13). A certificate
// without distribution points is in shard 0.
func ShardOf(c *x509.Certificate) uint64 {
	for _, url := range c.CRLDistributionPoints {
		if n, ok := ShardOfURL(url); ok {
			return n
		}
	}
	return 0
}

// oidIssuingDistributionPoint identifies that CRL extension (RFC 5280 §5.2.5).
var oidIssuingDistributionPoint = asn1.ObjectIdentifier{2, 5, 29, 28}

// ShardOfCRL reads which shard a CRL covers from its issuingDistributionPoint (RFC 5280 §5.2.5); named is false if the CRL has no such
// extension, and so covers all certificates of its issuer.
func ShardOfCRL(l *x509.RevocationList) (shard uint64, named bool) {
	for _, url := range DistributionPoints(l) {
		if shard, ok := ShardOfURL(url); ok {
			return shard, true
		}
	}
	return 0, false
}

// DistributionPoints returns the names in a CRL's issuingDistributionPoint. A name that is not a URL is "".
func DistributionPoints(l *x509.RevocationList) (urls []string) {
	for _, e := range l.Extensions {
		if !e.Id.Equal(oidIssuingDistributionPoint) {
			continue
		}

		var point struct {
			Name struct {
				Full []asn1.RawValue `asn1:"optional,tag:0"`
			} `asn1:"optional,tag:0"`
		}
		rest, err := asn1.Unmarshal(e.Value, &point)
		wellFormed := err == nil && len(rest) == 0
		if !wellFormed {
			return nil
		}

		for _, n := range point.Name.Full {
			const uniformResourceIdentifier = 6 // the tag of that kind of GeneralName
			if n.Tag != uniformResourceIdentifier {
				n.Bytes = nil
			}
			urls = append(urls, string(n.Bytes))
		}
	}

	return urls
}
