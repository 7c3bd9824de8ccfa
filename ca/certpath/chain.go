// Package certpath evaluates certification paths as verifiers do (RFC 5280 §6.1), and not by this CA's rules for new certificates.
//
// It answers two questions. [Check], in chain.go, says whether clients accept the chain of an issuer that another CA has signed; it
// tolerates old practices that they tolerate. [Path.Allows], in path.go, refuses a new certificate that would not verify under its
// issuer's chain, because of path lengths, name constraints (names.go), extended key usages or policies (policies.go). Where OpenSSL
// and Go differ about a new certificate, the stricter one decides. The package has no keys and no state.
//
// Some other clients fail on constraints that OpenSSL and Go handle, and certificates are still issued under those constraints. GnuTLS
// rejects every certificate under a CA that excludes a subject, and every URI under a CA that excludes a URI. Java 17 rejects every
// certificate under an empty DNS constraint or under two CAs that both constrain UPNs, IPv6 addresses where all of IPv4 is excluded,
// and a CA whose common name is a single word outside the permitted hosts.
package certpath

import (
	"bytes"
	"crypto/x509"
	"errors"
	"slices"
	"time"

	"chancery/ca/certprofile"
	"chancery/internal/certfile"
	"chancery/internal/dn"
	"chancery/internal/refusal"
)

// maxAbove bounds the certificates above an issuer.
const maxAbove = 8

// Check refuses the certificate of an issuer unless verifiers would accept it now. above is its chain, nearest first, and ends
// with the root. Errors: [*refusal.Error].
func Check(cert *x509.Certificate, above []*x509.Certificate, now time.Time) error {
	if len(above) > maxAbove {
		return refusal.New(refusal.BadProfile, "chain", "it has %d certificates, at most %d are accepted", len(above), maxAbove)
	}

	chain := append([]*x509.Certificate{cert}, above...)
	var path Path
	for n, c := range chain {
		field := "chain"
		if n == 0 {
			field = "certificate"
		}
		if err := checkCA(field, c, now); err != nil {
			return err
		}

		limits, err := Read(dn.Text(c.RawSubject), c)
		if err != nil {
			return refusal.New(refusal.BadProfile, field, "an issuer cannot work with it: %v", err)
		}
		path = append(path, limits)
	}

	// Only the issuer itself signs CRLs here, so the CAs above it need no cRLSign.
	if cert.KeyUsage != 0 && cert.KeyUsage&x509.KeyUsageCRLSign == 0 {
		return refusal.New(refusal.BadProfile, "certificate",
			"the keyUsage of %s lacks cRLSign, so clients would reject its CRLs; have it signed again with keyCertSign and cRLSign",
			nameOf(cert))
	}
	if err := CheckSignatures(cert, above); err != nil {
		return err
	}

	return path.checkNesting()
}

// checkCA refuses a certificate under which verifiers accept no other. Without keyUsage a key may do everything (RFC 5280 §6.1.4 n),
// and a root of version 1 can have no basicConstraints (§6.1.4 k).
func checkCA(field string, c *x509.Certificate, now time.Time) error {
	// crypto/x509 leaves name constraints unhandled if they have a form that it does not know. Read handles those.
	unknown := slices.DeleteFunc(slices.Clone(c.UnhandledCriticalExtensions), oidNameConstraints.Equal)
	switch {
	case c.Version < 3 && !IsRoot(c):
		return refusal.New(refusal.BadProfile, field,
			"%s is a certificate of version 1, which clients accept only for a root; have it signed again with basicConstraints CA:TRUE",
			nameOf(c))
	case c.Version >= 3 && !c.IsCA:
		return refusal.New(refusal.BadProfile, field,
			"%s lacks basicConstraints CA:TRUE, so clients do not accept it as a CA; have it signed again with that extension", nameOf(c))
	case c.KeyUsage != 0 && c.KeyUsage&x509.KeyUsageCertSign == 0:
		return refusal.New(refusal.BadProfile, field,
			"the keyUsage of %s lacks keyCertSign, so clients do not accept it as a CA; have it signed again with keyCertSign and cRLSign",
			nameOf(c))
	case len(unknown) > 0:
		return refusal.New(refusal.BadProfile, field,
			"%s has the critical extension %s, which clients do not know and so reject; have it signed again without it, or not critical",
			nameOf(c), unknown[0])
	case now.Before(c.NotBefore):
		return refusal.New(refusal.BadProfile, field, "%s is not valid before %s; wait, or correct the clock",
			nameOf(c), c.NotBefore.Format(time.RFC3339))
	case now.After(c.NotAfter):
		return refusal.New(refusal.BadProfile, field, "%s expired at %s; give its current certificate",
			nameOf(c), c.NotAfter.Format(time.RFC3339))
	case len(c.RawSubject) <= len(emptyName):
		return refusal.New(refusal.BadProfile, field, "a CA certificate has an empty subject; have it signed again with a name")
	}

	return nil
}

// CheckSignatures requires that each certificate is signed by the next, and that the last is a root. Errors: [*refusal.Error].
func CheckSignatures(cert *x509.Certificate, above []*x509.Certificate) error {
	for _, up := range above {
		if err := checkLink(cert, up); err != nil {
			return err
		}
		cert = up
	}

	if !IsRoot(cert) {
		return refusal.New(refusal.BadProfile, "chain",
			"it does not end with a root; add the certificate of %s, which signed %s, and any above it",
			refusal.Clip(dn.Text(cert.RawIssuer)), nameOf(cert))
	}

	return nil
}

func checkLink(cert, up *x509.Certificate) error {
	err := up.CheckSignature(cert.SignatureAlgorithm, cert.RawTBSCertificate, cert.Signature)
	switch {
	case err != nil && !SameName(cert.RawIssuer, up.RawSubject):
		return refusal.New(refusal.BadProfile, "chain", "%s is issued by %s, but %s follows it; give the chain nearest first",
			nameOf(cert), refusal.Clip(dn.Text(cert.RawIssuer)), nameOf(up))
	case certfile.HasBrokenSignature(cert):
		return refusal.New(refusal.BadProfile, "chain",
			"%s is signed with %s, which clients accept only for a root's own signature; have %s sign it again with SHA-256",
			nameOf(cert), cert.SignatureAlgorithm, nameOf(up))
	case CannotCheck(err):
		return refusal.New(refusal.BadProfile, "chain",
			"the signature of %s has an algorithm or key that cannot be checked here; have it signed with RSA or ECDSA and SHA-256",
			nameOf(cert))
	case err != nil:
		return refusal.New(refusal.BadProfile, "chain",
			"%s was not signed with the key of this certificate of %s; give the one that belongs to the key that signed",
			nameOf(cert), nameOf(up))
	}

	return nil
}

// CannotCheck reports whether an error of crypto/x509 says that a signature was not examined, and not that it is wrong.
func CannotCheck(err error) bool {
	_, insecure := errors.AsType[x509.InsecureAlgorithmError](err)
	return insecure || errors.Is(err, x509.ErrUnsupportedAlgorithm)
}

// IsRoot reports whether a certificate is self-signed. Nobody relies on that signature (RFC 5280 §6.1.1 d), so its algorithm does
// not matter. It is checked only to tell a root from a certificate that links two keys with the same name.
func IsRoot(c *x509.Certificate) bool {
	return signedBy(c, c)
}

// signedBy reports whether up signed c. If the signature cannot be checked, it goes by their names and key identifiers, so it is
// for arranging certificates and not for trusting them.
func signedBy(c, up *x509.Certificate) bool {
	if !SameName(c.RawIssuer, up.RawSubject) {
		return false
	}
	err := up.CheckSignature(c.SignatureAlgorithm, c.RawTBSCertificate, c.Signature)
	if CannotCheck(err) {
		haveKeyIDs := len(c.AuthorityKeyId) > 0 && len(up.SubjectKeyId) > 0
		return !haveKeyIDs || bytes.Equal(c.AuthorityKeyId, up.SubjectKeyId)
	}
	return err == nil
}

// Above builds the chain of a certificate, nearest first, from others that may be in any order and include unrelated certificates. Of
// several that fit, it takes the certificate that expires last. If none has signed a link, it takes a certificate with the right name, so
// that [Check] can say what is wrong.
func Above(cert *x509.Certificate, others []*x509.Certificate) (above []*x509.Certificate) {
	left := slices.Clone(others)
	slices.SortStableFunc(left, func(a, b *x509.Certificate) int { return b.NotAfter.Compare(a.NotAfter) })

	for !IsRoot(cert) {
		// Each certificate is used once, so CAs that have signed each other do not make this loop forever.
		left = slices.DeleteFunc(left, cert.Equal)
		at := slices.IndexFunc(left, func(up *x509.Certificate) bool { return signedBy(cert, up) })
		if at < 0 {
			at = slices.IndexFunc(left, func(up *x509.Certificate) bool { return SameName(cert.RawIssuer, up.RawSubject) })
		}
		if at < 0 {
			break
		}

		cert = left[at]
		above = append(above, cert)
	}

	return above
}

// maxOthers bounds the further chains of an issuer.
const maxOthers = 4

// OtherChains returns the chains besides above that lead from a CA to a root and that [Check] accepts, such as those through a
// cross-certificate. Each begins with a certificate for the CA's key, and ends with the root.
func OtherChains(cert *x509.Certificate, above, others []*x509.Certificate, now time.Time) (chains [][]*x509.Certificate) {
	main := append([]*x509.Certificate{cert}, above...)

	var extend func(chain []*x509.Certificate)
	extend = func(chain []*x509.Certificate) {
		top := chain[len(chain)-1]
		if IsRoot(top) {
			isThis := func(known []*x509.Certificate) bool { return slices.EqualFunc(known, chain, (*x509.Certificate).Equal) }
			if len(chain) > 1 && !isThis(main) && !slices.ContainsFunc(chains, isThis) && Check(chain[0], chain[1:], now) == nil {
				chains = append(chains, chain)
			}
			return
		}

		for _, up := range others {
			// No CA appears twice, so CAs that have signed each other do not make this loop forever.
			repeats := slices.ContainsFunc(chain, func(below *x509.Certificate) bool { return SameCA(below, up) })
			if len(chains) < maxOthers && len(chain) <= maxAbove && !repeats && signedBy(top, up) {
				extend(append(slices.Clip(chain), up))
			}
		}
	}

	for _, first := range append([]*x509.Certificate{cert}, others...) {
		if SameCA(first, cert) {
			extend([]*x509.Certificate{first})
		}
	}
	return chains[:min(len(chains), maxOthers)]
}

// SameCA reports whether two certificates have the same subject and key.
func SameCA(a, b *x509.Certificate) bool {
	return bytes.Equal(a.RawSubjectPublicKeyInfo, b.RawSubjectPublicKeyInfo) && SameName(a.RawSubject, b.RawSubject)
}

// Lowest returns the first certificate that signed none of the others.
func Lowest(all []*x509.Certificate) *x509.Certificate {
	for _, c := range all {
		if !slices.ContainsFunc(all, func(below *x509.Certificate) bool { return !below.Equal(c) && signedBy(below, c) }) {
			return c
		}
	}
	return all[0]
}

// CheckCRL refuses a CRL that an issuer did not sign. Errors: [*refusal.Error].
func CheckCRL(l *x509.RevocationList, issuer *x509.Certificate) error {
	err := issuer.CheckSignature(l.SignatureAlgorithm, l.RawTBSRevocationList, l.Signature)
	switch {
	case err == nil:
		return nil
	case !SameName(l.RawIssuer, issuer.RawSubject):
		return refusal.New(refusal.BadCSR, "crl", "it is not a CRL from this issuer, but from %s", refusal.Clip(dn.Text(l.RawIssuer)))
	case CannotCheck(err):
		return refusal.New(refusal.BadCSR, "crl",
			"its signature has an algorithm that cannot be checked here, such as MD5; have the old CA sign a CRL with SHA-256")
	}

	return refusal.New(refusal.BadCSR, "crl", "it is not a CRL from this issuer: it has its name, but another key signed it")
}

// Complete fills in two fields that an old CA's certificate may lack, and that crypto/x509 needs before it signs under it: the
// key usage, and the key identifier by the usual method (RFC 5280 §4.2.1.2). The certificate's bytes stay as they are.
func Complete(c *x509.Certificate) {
	if c.KeyUsage == 0 {
		c.KeyUsage = x509.KeyUsageCertSign | x509.KeyUsageCRLSign
	}
	if len(c.SubjectKeyId) == 0 {
		c.SubjectKeyId = certprofile.KeyID(c.RawSubjectPublicKeyInfo, "sha-1")
	}
}

func nameOf(c *x509.Certificate) string { return refusal.Clip(dn.Text(c.RawSubject)) }
