package adopt

import (
	"bytes"
	"context"
	"crypto/sha256"
	"crypto/x509"
	"fmt"
	"slices"
	"strings"
	"time"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/ca"
	"chancery/ca/certpath"
	"chancery/ca/certprofile"
	"chancery/ca/revocation"
	"chancery/internal/certfile"
	"chancery/internal/refusal"
)

// Issuer describes an issuer of another CA that is to continue here. Its key is already in the cluster, and so are the
// revocations of its last CRL, see [Service.ImportCertificates].
type Issuer struct {
	Name, KeyName string
	DER           []byte     // its certificate, which is kept
	Above         [][]byte   // the certificates above the issuer, DER, nearest first, with the root
	Others        [][][]byte // see [admin.AdoptIssuerParameters].OtherChains
	Points        []string   // see [ca.Adoption]
	CRLNumber     uint64     // the last number that the other CA assigned; 0: there was no CRL
	CRLThis       time.Time  // thisUpdate of that CRL; zero: there was none
	Revoked       int        // entries of that CRL
	Renews        bool       // the issuer already exists and gets a new certificate: the officers grant that
}

// Act returns the act that the officers grant for the adoption.
func (in Issuer) Act() (string, error) {
	cert, err := certfile.Parse(in.DER)
	if err != nil {
		return "", refusal.New(refusal.BadProfile, "certificate", "it cannot be read as a certificate (RFC 5280 §4.1): %v", err)
	}
	if in.Renews {
		return quorum.RenewIssuerAct(in.Name, hashOfSPKI(cert), sha256.Sum256(in.DER)), nil
	}
	return quorum.AdoptIssuerAct(in.Name, hashOfSPKI(cert), sha256.Sum256(in.DER), in.CRLNumber), nil
}

// Adopt takes over an issuer of another CA, or an issuer whose certificate another CA has signed. Its first CRL here has a higher number
// and a later thisUpdate than the last CRL there, and all of its entries: the caller must have imported them, and adoption is refused if
// one is missing. An existing issuer gets a new certificate (Renews), and its CRLs continue.
func (s *Service) Adopt(ctx context.Context, g *admin.Grant, in Issuer) error {
	act, err := in.Act()
	if err != nil {
		return err
	}

	cert, err := s.Adoptable(ctx, in)
	if err != nil {
		return err
	}
	if in.Renews {
		return s.renew(ctx, g, in, act, cert)
	}

	spki := hashOfSPKI(cert)
	row := ca.PutRestoredIssuer{
		Name: in.Name, SPKI: spki, KeyName: in.KeyName, Parent: in.Name, DER: in.DER,
		CRLNumber: in.CRLNumber,
		CRLThis:   time.Unix(0, 0),
		Until:     cert.NotAfter,
		Adoption:  &ca.Adoption{Above: in.Above, Points: in.Points},
		Cross:     ca.CrossCertificatesOf(in.Others),
	}

	// Without an earlier CRL, thisUpdate has no lower bound but the epoch.
	if !in.CRLThis.IsZero() {
		row.CRLThis = in.CRLThis
	}

	// If an issuer here has signed the certificate, it becomes the parent, and the rest of the chain is its own.
	if up := s.localParent(in.Above); up != "" {
		row.Parent = up
		row.Adoption.Above = nil
	}

	// The grant is spent after all checks, and before the one durable step.
	if err := g.Spend(act); err != nil {
		return fmt.Errorf("adopting issuer %s: %w", in.Name, err)
	}

	var f audit.Fields
	f.Hash(audit.TagIssuer, spki)
	f.Text(audit.TagIssuerName, in.Name)
	f.Hash(audit.TagArtefact, sha256.Sum256(in.DER))
	f.Uint64(audit.TagCRLNumber, row.CRLNumber)
	f.Uint64(audit.TagThisUpdate, uint64(row.CRLThis.Unix()))
	f.Hash(audit.TagGrant, g.Hash())
	recordChain(&f, row.Adoption)

	// The entry and the issuer's row commit together. After a crash from here on, the next start loads the issuer from that row.
	if _, err := s.ledger.Append(ctx, audit.Event(audit.OpIssuerAdopt, f), row); err != nil {
		return fmt.Errorf("recording the adopted issuer %s: %w", in.Name, err)
	}
	defer s.registry.RequestCRL()

	if err := s.registry.Load(ctx, in.Name); err != nil {
		return fmt.Errorf("issuer %s is adopted, and this node keeps trying to load it: %w", in.Name, err)
	}

	return nil
}

// Adoptable refuses what [Service.Adopt] would refuse, and returns the issuer's certificate.
func (s *Service) Adoptable(ctx context.Context, in Issuer) (*x509.Certificate, error) {
	cert, err := s.checkAdopted(in)
	if err != nil {
		return nil, err
	}
	if err := ca.CheckNoSubordinate(ctx, s.storage.Issuers, in.Name); err != nil {
		return nil, err
	}

	// The first CRL here must not call good what the last CRL there had revoked. This compares only the number of entries.
	have, err := s.storage.Issuers.ForeignRevocations(ctx, hashOfSPKI(cert))
	if err != nil {
		return nil, fmt.Errorf("counting the revocations of issuer %s: %w", in.Name, err)
	}
	if have < in.Revoked {
		return nil, refusal.New(refusal.BadProfile, "revoked",
			"the last CRL has %d entries, but %d of them have been imported; import them first (chancery ca adopt does)", in.Revoked, have)
	}

	return cert, nil
}

// recordChain puts the digest of the certificates above into an entry.
func recordChain(f *audit.Fields, d *ca.Adoption) {
	if d != nil && len(d.Above) > 0 {
		f.Hash(audit.TagChain, sha256.Sum256(bytes.Join(d.Above, nil)))
	}
}

// checkAdopted checks the description of an issuer against its key and its chain.
func (s *Service) checkAdopted(in Issuer) (*x509.Certificate, error) {
	cert, err := certfile.Parse(in.DER)
	if err != nil {
		return nil, refusal.New(refusal.BadProfile, "certificate", "it cannot be read as a certificate (RFC 5280 §4.1): %v", err)
	}

	key, err := s.keys.Key(in.KeyName)
	if err != nil {
		return nil, err
	}

	bad := func(field, format string, args ...any) error {
		return refusal.New(refusal.BadProfile, field, format, args...)
	}
	if err := s.keyless.CheckName(in.Name, cert.RawSubjectPublicKeyInfo); err != nil {
		return nil, err
	}

	now := s.now()
	switch {
	case !certprofile.ValidIssuerName(in.Name):
		return nil, bad("name",
			"an issuer's name appears in URLs: 1 to 64 letters, digits, hyphens, underscores and dots, beginning with a letter or digit")
	case !in.Renews && s.registry.HasIssuer(in.Name):
		return nil, bad("name", "issuer %s exists", in.Name)
	case key.Purpose() != audit.PurposeIssuer:
		return nil, bad("key", "key %s is for %s, not for an issuer", key.Name(), key.Purpose())
	case !in.Renews && s.isIssuerKey(key.SPKIHash()):
		return nil, bad("key", "key %s belongs to another issuer", key.Name())
	case hashOfSPKI(cert) != key.SPKIHash():
		return nil, bad("certificate", "it is for a key other than %s", key.Name())
	case !bytes.Equal(cert.RawSubject, key.Subject()) && certpath.SameName(cert.RawSubject, key.Subject()):
		return nil, refusal.New(refusal.BadProfile, "certificate", "its subject has other string types or letter case than key %s is "+
			"bound to; have the CA above keep the subject of the request byte for byte", key.Name())
	case !bytes.Equal(cert.RawSubject, key.Subject()):
		return nil, bad("certificate", "key %s is bound to another subject", key.Name())
	case in.CRLNumber >= 1<<62:
		return nil, bad("crl_number", "%d leaves no room for higher numbers", in.CRLNumber)
	case in.CRLThis.After(now.Add(revocation.MaxClockSkew)):
		return nil, bad("crl_time", "the last CRL is dated %s, which is in the future; wait, or correct the clock",
			in.CRLThis.Format(time.RFC3339))
	case slices.ContainsFunc(in.Points, func(p string) bool { return !plainURL(p) }):
		return nil, bad("crl_urls", "a CRL URL must look like http://ca.example/old.crl: ASCII, without spaces, at most 500 bytes")
	}

	certpath.Complete(cert)
	if in.Renews {
		if err := s.checkRenewed(in, cert); err != nil {
			return nil, err
		}
	}

	above, err := parseAbove(in.Above)
	if err != nil {
		return nil, err
	}
	if err := certpath.Check(cert, above, now); err != nil {
		return nil, err
	}
	for _, chain := range in.Others {
		if err := checkOtherChain(cert, chain, now); err != nil {
			return nil, err
		}
	}

	// An issuer is recorded only if every later start can load it (P13: no stored object keeps the server from starting).
	return cert, ca.CheckLoadable(in.DER, &ca.Adoption{Above: in.Above})
}

// checkOtherChain refuses a further chain unless it leads from the issuer's name and key to a root.
func checkOtherChain(issuer *x509.Certificate, ders [][]byte, now time.Time) error {
	chain, err := parseAbove(ders)
	if err != nil {
		return err
	}
	if len(chain) < 2 || !certpath.SameCA(chain[0], issuer) {
		return refusal.New(refusal.BadProfile, "other_chains",
			"each must begin with a certificate of this CA, and end with a root above it")
	}
	return certpath.Check(chain[0], chain[1:], now)
}

func plainURL(s string) bool {
	scheme, _, found := strings.Cut(s, "://")
	knownScheme := found && slices.Contains([]string{"http", "https", "ldap"}, scheme)
	if !knownScheme || len(s) > 500 {
		return false
	}
	return !strings.ContainsFunc(s, func(r rune) bool { return r <= ' ' || r > '~' })
}

func parseAbove(ders [][]byte) (above []*x509.Certificate, err error) {
	for n, der := range ders {
		up, err := certfile.Parse(der)
		if err != nil {
			return nil, refusal.New(refusal.BadProfile, "chain", "certificate %d in the chain cannot be read: %v", n+1, err)
		}
		above = append(above, up)
	}
	return above, nil
}
