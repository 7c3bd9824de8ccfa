package ca

import (
	"cmp"
	"context"
	"crypto"
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"chancery/admin"
	"chancery/audit"
	"chancery/ca/certprofile"
	"chancery/ca/san"
	"chancery/hsmstore"
	"chancery/internal/dn"
	"chancery/internal/refusal"
)

// Prepared is the permission to issue exactly one certificate with exactly these
// bytes. Only the checks of this package make one; [Authority.Issue] spends it.
type Prepared struct {
	issuer  *Issuer // the signer; for a root, the future root itself
	profile *certprofile.Profile
	tmpl    *x509.Certificate
	pub     crypto.PublicKey
	names   []san.Name
	life    time.Duration // from notBefore to notAfter, inclusive
	tbs     []byte
	linted  *x509.Certificate        // tbs under a placeholder signature; nil after a restart
	csr     *x509.CertificateRequest // nil unless an end entity asked
	serial  []byte
	shard   uint64 // see [CRLKey]
	req     Request
	grant   [32]byte
	becomes *IssuerSpec // set when the certificate creates an issuer
	crosses string      // name of the issuer that gets another certificate
	asked   string      // what the request asks for, see audit.TagAsked
	lint    certprofile.LintReport
	spent   atomic.Bool

	subordinate  string        // name of the CA, whose key is elsewhere, that gets it
	givenSubject bool          // its subject is that of another CA, byte for byte
	fullLife     time.Duration // what life would be if the issuer lasted; 0: it is not shortened
	renewedLife  time.Duration // of the certificate that it renews; 0: none
}

// Serial returns the serial in lower-case hex.
func (p *Prepared) Serial() string { return hex.EncodeToString(p.serial) }

// NotBefore returns the first second of validity.
func (p *Prepared) NotBefore() time.Time { return p.tmpl.NotBefore }

// NotAfter returns the last second of validity.
func (p *Prepared) NotAfter() time.Time { return p.tmpl.NotAfter }

// Identity returns everything by which the certificate would name its holder, except what its profile gives to all.
func (p *Prepared) Identity() ([]san.Name, dn.Name, error) {
	names := slices.DeleteFunc(slices.Clone(p.names), func(n san.Name) bool { return slices.Contains(p.profile.FixedAccounts(), n) })
	if p.tmpl.RawSubject == nil {
		return names, nil, nil
	}
	subject, err := dn.FromDER(p.tmpl.RawSubject)
	if err != nil {
		return nil, nil, fmt.Errorf("reading the subject of certificate %s: %w", p.Serial(), err)
	}
	chosen := func(a dn.Attribute) bool { return !slices.Contains(p.profile.Subject.Fixed.Values(a.Type), a.Value) }
	return names, subject.Filter(chosen), nil
}

// Admit is the first step of [Authority.Prepare]: it finds the profile, and checks that the requester may ask for it. It needs no CSR,
// so a protocol can ask it before a client has proved its names. Errors: a [*refusal.Error], or those of the database.
func (a *Authority) Admit(ctx context.Context, r Request) (*certprofile.Profile, error) {
	prof, err := a.Registry.profileFor(ctx, r.Profile, certprofile.Requests)
	if err != nil {
		return nil, err
	}

	mayAsk := prof.MayAsk(r.Requester) || r.Through != "" && prof.MayAsk(r.Through)
	if !mayAsk {
		return nil, refusal.New(refusal.BadProfile, "profile", "profile %s is not for this requester; it is for %v",
			prof.Name, prof.Requesters)
	}

	if prof.Approval && r.Grant == nil {
		return nil, refusal.New(refusal.NeedsApproval, "profile",
			"officers must approve each certificate of profile %s; submit it with POST /api/v1/certificates and wait for approval",
			prof.Name)
	}
	return prof, nil
}

// Prepare decides whether and how a request becomes a certificate. Nothing is
// written and no HSM is called. Errors: a [*refusal.Error], or those of the database.
func (a *Authority) Prepare(ctx context.Context, r Request) (*Prepared, error) {
	// 1. The profile.
	prof, err := a.Admit(ctx, r)
	if err != nil {
		return nil, err
	}

	p, err := a.decide(ctx, prof, r)
	if err != nil {
		return nil, err
	}
	if err := p.checkEntitled(); err != nil {
		return nil, err
	}

	// The officers' grant is spent last, so that a refusal costs no vote.
	if prof.Approval {
		if err := r.Grant.Spend(admin.IssueAct(prof.Name, p.issuer.name, sha256.Sum256(r.CSR))); err != nil {
			return nil, fmt.Errorf("issuing with profile %s: %w", prof.Name, err)
		}
		p.grant = r.Grant.Hash()
	}

	return p, nil
}

// decide is steps 2 to 8 of Prepare.
func (a *Authority) decide(ctx context.Context, prof *certprofile.Profile, r Request) (*Prepared, error) {
	is, err := a.Registry.issuerFor(prof, a.Registry.inPlaceOf(r.Issuer))
	if r.Renews != nil && (err != nil || is.settings().Closed) {
		is, err = a.Registry.issuerFor(prof, "") // its successor
	}
	if err != nil {
		return nil, err
	}
	if err := is.checkDirect(prof); err != nil {
		return nil, err
	}

	// 2. The request: form, proof of possession, key, extensions.
	req, err := certprofile.ParseCSR(r.CSR, prof)
	if err != nil {
		return nil, err
	}
	req.DefaultCommonName(r.CommonName)
	return a.decideOn(ctx, prof, is, req, r)
}

// decideOn is steps 2 to 8 of Prepare, for a parsed request.
func (a *Authority) decideOn(
	ctx context.Context, prof *certprofile.Profile, is *Issuer, req *certprofile.CSR, r Request,
) (*Prepared, error) {
	if err := is.checkOpen(); err != nil {
		return nil, err
	}
	if err := a.checkKeyUse(ctx, prof, req.SPKI, req.PublicKey); err != nil {
		return nil, err
	}
	if err := a.checkNoAccount(ctx, req.PublicKey, r); err != nil {
		return nil, err
	}

	// 3. The names: exactly those that the requester is entitled to, and the profile allows.
	if r.Renews != nil {
		r.Names = append([]san.Name{}, san.Of(r.Renews)...) // an empty list allows no names
	}

	names, err := namesFor(prof, req, r)
	if err != nil {
		return nil, err
	}

	p := &Prepared{issuer: is, profile: prof, pub: req.PublicKey, csr: req.CertificateRequest, req: r, asked: req.Requested(names)}
	p.names = append(names, prof.FixedAccounts()...)

	// 4. The subject. A renewal must not change it.
	asked, extensions := req.AskedSubject(), req.Extensions
	if r.Renews != nil {
		extensions = r.Renews.Extensions
		if asked, err = dn.FromDER(r.Renews.RawSubject); err != nil {
			return nil, err
		}
		if p.renewedLife, err = a.lifeOf(ctx, r.Renews); err != nil {
			return nil, err
		}
	}

	var subject []byte
	if prof.Template != "" {
		p.profile, subject, err = prof.ApplyTemplate(req.Subject.CommonName, names)
		if err == nil && r.Renews != nil && cmp.Or(string(subject), string(noName)) != string(r.Renews.RawSubject) {
			err = refusal.New(refusal.BadCSR, "csr.subject",
				"the certificate would have a different subject from the one that it renews; ask for the same, or for a new certificate")
		}
	} else {
		subject, err = prof.SubjectOf(asked, names)
	}
	if err != nil {
		return nil, err
	}
	if subject == nil && !slices.ContainsFunc(names, func(n san.Name) bool { return n.Kind != san.SID }) {
		return nil, refusal.New(refusal.BadCSR, "csr",
			"the certificate would name nobody; ask for a name, or a subject that profile %s takes", prof.Name)
	}

	// 5. Validity and all else that the profile decides, within what the issuer may sign.
	if err := a.fill(p, req.RawSubjectPublicKeyInfo); err != nil {
		return nil, err
	}

	p.tmpl.RawSubject = subject
	p.profile.CopiedExtensions(p.tmpl, extensions)

	err = is.checkCovers(p.tmpl, names)
	if refused := refusal.As(err); refused != nil && refused.Field == "csr.subject" && prof.CommonNameIsOptional() {
		// Name constraints can forbid a CN that the certificate does as well without.
		if p.tmpl.RawSubject, err = prof.SubjectOf(asked.Filter(func(a dn.Attribute) bool { return a.Type != dn.CN }), names); err != nil {
			return nil, err
		}
		err = is.checkCovers(p.tmpl, names)
	}
	if err != nil {
		return nil, err
	}
	p.tmpl.ExtraExtensions = append(p.tmpl.ExtraExtensions, san.AccountExtensions(names, p.tmpl.RawSubject == nil)...)

	// 6. to 8. Serial, TBS bytes, lint.
	return p, p.encode()
}

// namesFor returns the names that a request gets.
func namesFor(prof *certprofile.Profile, req *certprofile.CSR, r Request) ([]san.Name, error) {
	switch {
	case r.OverrideNames:
		if err := req.Rename(r.Names, prof); err != nil {
			return nil, err
		}

	case r.Names != nil:
		for _, n := range r.Names {
			if n.IsOtherName() { // few programs can write one into a request
				req.Add(n)
			}
		}

		if r.Renews == nil && prof.Subject.CommonName == certprofile.AnyText { // the requester proved names, and nothing else
			if err := req.ReadCommonName(); err != nil {
				return nil, err
			}
		}

		if r.Renews != nil && len(r.Names) == 0 && len(req.Names) > 0 {
			return nil, refusal.New(refusal.BadCSR, "csr.subjectAltName",
				"the request asks for %s, but the certificate that it renews has only a subject; leave the names out, or ask for a new one",
				list(req.Names))
		}
		if !sameNames(req.Names, r.Names) {
			return nil, refusal.New(refusal.BadCSR, "csr.subjectAltName", "the request asks for %s, but must ask for exactly %s",
				list(req.Names), list(r.Names))
		}
		req.Names = r.Names
	}

	names := slices.DeleteFunc(slices.Clone(req.Names), func(n san.Name) bool { return slices.Contains(prof.FixedAccounts(), n) })
	return names, prof.CheckNamesOf(names)
}

// checkEntitled refuses a UPN or SID that nobody vouches for: its holder logs on as that account, and a role that issues
// certificates does not mean that much. For a device only an attestation vouches, which is about one key and so does not
// carry over to a renewal.
func (p *Prepared) checkEntitled() error {
	r, prof := p.req, p.profile
	vouched := r.Names != nil && (!r.OverrideNames || r.Vouched)
	attested := vouched && r.Renews == nil && strings.HasPrefix(r.Requester, "acme:")
	if prof.Approval || r.Requester == "api:"+admin.AdminToken || prof.Entitles(r.Requester) {
		return nil
	}

	for _, n := range p.names {
		if n.Kind == san.Device && !attested {
			return refusal.New(refusal.BadName, "csr.subjectAltName",
				"%s may not choose the device %q; it must attest its key by ACME, or officers add the requester "+
					"to names.entitled of profile %s",
				r.Requester, n.Value, prof.Name)
		}
		if n.IsAccount() && !vouched && !slices.Contains(prof.FixedAccounts(), n) {
			return refusal.New(refusal.BadName, "csr.subjectAltName",
				"%s may not choose the account %q; officers can add the requester to names.entitled of profile %s, or set its approval",
				r.Requester, refusal.Clip(n.Value), prof.Name)
		}
	}

	return nil
}

// checkKeyUse refuses keys that are used for something else. A key of the cluster that signs caller-supplied data is the
// callers' to use, in a web server for example, and gets certificates like any other.
func (a *Authority) checkKeyUse(ctx context.Context, prof *certprofile.Profile, spki [32]byte, key crypto.PublicKey) error {
	const field = "csr.subjectPublicKeyInfo"
	if purpose := a.cfg.Keys.PurposeOf(spki); a.Registry.IsIssuerKey(spki) || purpose != 0 && purpose != audit.PurposeDigest {
		return refusal.New(refusal.BadPublicKey, field, "the key belongs to this CA; generate a key of your own")
	}
	if err := a.checkBlocked(ctx, field, spki, key); err != nil || !prof.FreshKey {
		return err
	}

	used, err := a.cfg.Storage.Keys.KeyCertified(ctx, spki)
	if err != nil {
		return fmt.Errorf("looking for other certificates of the key: %w", err)
	}
	if used {
		return refusal.New(refusal.BadPublicKey, field, "the key already has a certificate; profile %s needs a new key for each", prof.Name)
	}

	return nil
}

// fill builds the template from profile, request and issuer, except for the subject.
func (a *Authority) fill(p *Prepared, spki []byte) error {
	prof := p.profile
	var parent *x509.Certificate
	if p.issuer.cert != nil {
		parent = p.issuer.cert
	}

	from, err := a.validity(p)
	if err != nil {
		return err
	}
	if parent != nil {
		a.shorten(p, from)
	}

	t := &x509.Certificate{
		NotBefore:             from,
		NotAfter:              from.Add(p.life - time.Second),
		KeyUsage:              prof.UsageOf(p.pub),
		BasicConstraintsValid: true,
		IsCA:                  prof.IsCA(),
		SubjectKeyId:          certprofile.KeyID(spki, prof.SubjectKeyID),
		ExtKeyUsage:           prof.EKU,
		UnknownExtKeyUsage:    prof.OtherEKU,
	}

	if prof.IsCA() {
		t.MaxPathLen, t.MaxPathLenZero = prof.MaxPathLen(), prof.MaxPathLen() == 0
		prof.Constraints.Constrain(t)
	}

	for _, n := range p.names {
		switch n.Kind {
		case san.DNS:
			t.DNSNames = append(t.DNSNames, n.Value)
		case san.IP:
			t.IPAddresses = append(t.IPAddresses, net.IP(n.Addr().AsSlice()))
		case san.Email:
			t.EmailAddresses = append(t.EmailAddresses, n.Value)
		case san.URI:
			u, err := url.Parse(n.Value)
			if err != nil {
				return fmt.Errorf("URI %q: %w", n.Value, err) // san.Parse accepted it
			}
			t.URIs = append(t.URIs, u)
		}
	}

	if err := prof.AddExtensions(t); err != nil {
		return err
	}

	if parent != nil {
		t.AuthorityKeyId = parent.SubjectKeyId
		t.IssuingCertificateURL = []string{a.issuerURL(p.issuer.name)}
		if prof.Revocation == certprofile.ByCRL {
			p.shard = p.issuer.nextShard()
			t.CRLDistributionPoints = []string{a.cfg.CRLURL(p.issuer.name, p.shard, false)}
			if p.issuer.settings().OCSP.Enabled {
				t.OCSPServer = []string{a.cfg.URL + "/ocsp"}
			}
		}
	}

	p.tmpl = t
	return nil
}

func sameNames(a, b []san.Name) bool {
	if len(a) != len(b) {
		return false
	}
	for _, n := range a {
		if !slices.Contains(b, n) {
			return false
		}
	}
	return true
}

// list names at most five names for a message.
func list(ns []san.Name) string {
	s := ""
	for i, n := range ns {
		if i == 5 {
			return fmt.Sprintf("%s and %d more", s, len(ns)-i)
		}
		if i > 0 {
			s += ", "
		}
		s += refusal.Clip(n.Value)
	}

	if s == "" {
		return "nothing"
	}

	return s
}

func (a *Authority) issuerURL(issuer string) string { return a.cfg.URL + "/ca/" + issuer + ".cer" }

var _ Keys = (*hsmstore.Store)(nil)
