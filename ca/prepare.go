package ca

import (
	"cmp"
	"context"
	"crypto"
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
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/ca/certprofile"
	"chancery/ca/san"
	"chancery/hsmstore"
	"chancery/internal/dn"
	"chancery/internal/refusal"
)

// Prepared is the permission to issue one certificate with exactly these bytes. It is a capability: its fields are unexported,
// so only the checks of this package can make a usable one, and [Authority.Issue] accepts it once.
type Prepared struct {
	// What was asked for.
	req             Request
	csr             *x509.CertificateRequest // nil unless an end entity asked
	asked           string                   // the requested subject and names, in the format of audit.TagAsked
	grant           *admin.Grant             // of the officers, or nil if none was needed
	renewedLifetime time.Duration            // the lifetime of the certificate that is renewed, or 0

	// What was decided.
	issuer       *Issuer // the signer, which for a root is the future root itself
	profile      *certprofile.Profile
	tmpl         *x509.Certificate
	pub          crypto.PublicKey
	names        []san.Name
	schemes      san.Schemes   // how the URIs among the names are spelled; nil: as usual
	lifetime     time.Duration // from notBefore to notAfter, inclusive
	fullLifetime time.Duration // the lifetime before it was shortened to fit the issuer's, or 0 if it was not
	chainEnds    time.Time     // the end of the renewal chain that begins here, or zero
	shard        uint64        // the CRL that the certificate points to, see [CRLKey]
	givenSubject bool          // another CA chose the subject, so it is copied byte for byte and not linted

	// For the certificate of a CA, at most one of these says what else is recorded with it.
	newIssuer      *IssuerSpec // the issuer that the certificate creates
	crossCertified string      // the name of the existing issuer that gets a cross-certificate
	subordinate    string      // the name of the CA whose key is elsewhere

	// What [Prepared.encode] made of the decisions.
	serial []byte
	tbs    []byte
	linted *x509.Certificate // tbs under a placeholder signature; nil if the issuance was resumed after a crash
	lint   certprofile.LintReport

	spent atomic.Bool
}

// Serial returns the serial in lower-case hex.
func (p *Prepared) Serial() string { return hex.EncodeToString(p.serial) }

// Warning names the extensions and usages that the CSR asks for and the certificate will lack, or returns "".
func (p *Prepared) Warning() string {
	if p.csr == nil {
		return ""
	}
	return strings.Join(certprofile.ExtensionsLeftOut(p.csr, p.linted).Warnings(p.profile.Name), "")
}

// NotBefore returns the first second of validity.
func (p *Prepared) NotBefore() time.Time { return p.tmpl.NotBefore }

// NotAfter returns the last second of validity.
func (p *Prepared) NotAfter() time.Time { return p.tmpl.NotAfter }

// Identity returns the names and subject attributes by which the certificate would identify its holder. It leaves out the values that the
// profile puts into every certificate.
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

// Admit is the first step of [Authority.Prepare]: it finds the profile, and checks that the requester may ask for it. It needs no CSR, so a
// protocol can ask it before a client has proved its names. Errors: a [*refusal.Error], or errors from the database.
func (a *Authority) Admit(ctx context.Context, r Request) (*certprofile.Profile, error) {
	prof, err := a.Registry.profileFor(ctx, r.Profile, certprofile.Requests)
	if err != nil {
		return nil, err
	}

	// A profile lists either the requester or the provisioner that admitted the requester.
	mayAsk := prof.MayAsk(r.Requester)
	if !mayAsk && r.Through != "" {
		mayAsk = prof.MayAsk(r.Through)
	}
	if !mayAsk {
		return nil, refusal.New(refusal.BadProfile, "profile", "profile %s is not for this requester; it is for %v",
			prof.Name, prof.Requesters)
	}

	// This only checks that there is a grant. Whether it covers this request is decided when Prepare spends it.
	if prof.Approval && r.Grant == nil {
		return nil, refusal.New(refusal.NeedsApproval, "profile",
			"officers must approve each certificate of profile %s; submit it with POST /api/v1/certificates and wait for approval",
			prof.Name)
	}
	return prof, nil
}

// Prepare decides whether and how a request becomes a certificate: steps 1 to 7 of the package comment. Nothing is written and no
// HSM is called. It returns a [*refusal.Error], an error of the database, or under overload the ErrBusy of ca, hsmstore or audit.
func (a *Authority) Prepare(ctx context.Context, r Request) (*Prepared, error) {
	// What officers have approved waits for its turn under any load, since a failure would spend their votes in vain.
	mayTryLater := r.Grant == nil && !r.Patient
	if mayTryLater && a.gate.Overloaded() {
		return nil, ErrBusy
	}
	if err := a.gate.Enter(ctx); err != nil {
		return nil, fmt.Errorf("waiting to prepare a certificate: %w", err)
	}
	defer a.gate.Leave()

	// Step 1: the profile.
	prof, err := a.Admit(ctx, r)
	if err != nil {
		return nil, err
	}

	is, err := a.chooseIssuer(prof, r)
	if err != nil {
		return nil, err
	}

	// No CPU is spent on a certificate that the HSMs or the audit log have no room for.
	if mayTryLater {
		if err := is.key.CheckLoad(hsmstore.ClassAPI); err != nil {
			return nil, err
		}
	}
	if err := is.key.AwaitLedger(ctx, hsmstore.ClassAPI); err != nil {
		return nil, err
	}

	// Steps 2 to 7 depend on the profile and the issuer, and are shared with previews. Whether this requester may have the
	// resulting names is asked only here.
	p, err := a.decide(ctx, prof, is, r)
	if err != nil {
		return nil, err
	}
	if err := p.checkEntitled(); err != nil {
		return nil, err
	}

	// The officers' grant is spent last, so that a refusal does not use up their votes. The act names the profile, the issuer and
	// the digest of the CSR, and what was chosen beside it, so it cannot be spent on another request.
	if prof.Approval {
		if err := r.Grant.Spend(r.parameters(p.issuer.name).Act()); err != nil {
			return nil, fmt.Errorf("issuing with profile %s: %w", prof.Name, err)
		}
		p.grant = r.Grant
	}

	return p, nil
}

func (a *Authority) chooseIssuer(prof *certprofile.Profile, r Request) (*Issuer, error) {
	is, err := a.Registry.signerFor(prof, r.Issuer)

	// A renewal names the issuer of the old certificate. If that one no longer serves the profile, the current one takes over.
	issuerServes := err == nil && is.checkOpen(prof) == nil
	if r.Renews != nil && !issuerServes {
		is, err = a.Registry.signerFor(prof, "")
	}
	if err != nil {
		return nil, err
	}

	if r.IssuerByPolicy {
		is = is.orPredecessor(prof)
	}
	return is, is.checkDirect(prof)
}

// decide parses the CSR, and runs steps 2 to 7 of [Authority.Prepare].
func (a *Authority) decide(ctx context.Context, prof *certprofile.Profile, is *Issuer, r Request) (*Prepared, error) {
	// Step 2: the CSR. Parsing checks its encoding, its signature (the proof of possession), its key and its extensions.
	req, err := certprofile.ParseCSRWith(r.CSR, prof, r.beside())
	if err != nil {
		return nil, err
	}
	req.DefaultCommonName(r.CommonName)

	p, err := a.decideOn(ctx, prof, is, req, r)
	if err != nil {
		return nil, err
	}
	if err := a.Registry.checkNameLimits(ctx, p); err != nil {
		return nil, err
	}
	return p, nil
}

// decideOn runs the rest of step 2, and steps 3 to 7, for a request that is already parsed. Dry runs, which have no signed CSR,
// enter here, so that they meet the same checks and lints as a real request.
func (a *Authority) decideOn(
	ctx context.Context, prof *certprofile.Profile, is *Issuer, req *certprofile.CSR, r Request,
) (*Prepared, error) {
	if err := is.checkOpen(prof); err != nil {
		return nil, err
	}

	// The key must not be blocked, and must not already serve another purpose.
	if err := a.checkKeyUse(ctx, prof, req.SPKI, req.PublicKey); err != nil {
		return nil, err
	}
	if err := a.checkNoAccount(ctx, req.PublicKey, r); err != nil {
		return nil, err
	}

	if r.Renewable && !isForTLS(prof.EKU) {
		return nil, refusal.New(refusal.BadValidity, "renewable",
			"only certificates for TLS servers or clients renew themselves, and profile %s is for neither", prof.Name)
	}

	// Step 3: names and subject. A renewal proves only that the caller holds the old key, so it gets the old names and no
	// others. The list is never nil, because nil would accept whatever names the CSR asks for.
	if r.Renews != nil {
		r.Names = append([]san.Name{}, san.Of(r.Renews)...)
	}

	names, err := namesFor(prof, req, r)
	if err != nil {
		return nil, err
	}

	p := &Prepared{issuer: is, profile: prof, pub: req.PublicKey, csr: req.CertificateRequest, req: r, asked: req.Requested(names)}
	p.names = append(names, prof.FixedAccounts()...)
	if r.AsSpelled {
		p.schemes = san.SchemesIn(req.Extensions)
	}

	// For the same reason, a renewal takes its subject, extensions and lifetime from the old certificate and not from the CSR.
	asked := req.AskedSubject()
	extensions := req.Extensions
	if r.Renews != nil {
		extensions = r.Renews.Extensions
		if asked, err = dn.FromDER(r.Renews.RawSubject); err != nil {
			return nil, fmt.Errorf("reading the subject of the certificate to be renewed: %w", err)
		}
		if p.renewedLifetime, err = a.lifetimeToRenew(ctx, r.Renews); err != nil {
			return nil, err
		}
	}

	var subject []byte
	if prof.Template != "" {
		p.profile, subject, err = prof.ApplyTemplate(req.Subject.CommonName, names)
		if err != nil {
			return nil, err
		}

		// A template builds the subject from the CN of the new CSR, so a renewal could use it to change its subject.
		if r.Renews != nil && cmp.Or(string(subject), string(emptyName)) != string(r.Renews.RawSubject) {
			return nil, refusal.New(refusal.BadCSR, "csr.subject",
				"the certificate would have a different subject from the one that it renews; ask for the same, or for a new certificate")
		}
	} else if subject, err = prof.SubjectOf(asked, names); err != nil {
		return nil, err
	}

	// A SID has an extension of its own, so alone it would leave both the subject and subjectAltName empty.
	if subject == nil && !slices.ContainsFunc(names, func(n san.Name) bool { return n.Kind != san.SID }) {
		return nil, refusal.New(refusal.BadCSR, "csr",
			"the certificate would name nobody; ask for a name, or a subject that profile %s takes", prof.Name)
	}

	// Step 4: the validity, and the other fields that the profile and the issuer determine.
	if err := a.fillTemplate(p, req.RawSubjectPublicKeyInfo); err != nil {
		return nil, err
	}

	p.tmpl.RawSubject = subject
	p.profile.CopiedExtensions(p.tmpl, extensions)

	// The result must be valid under the issuer's whole chain. If name constraints forbid the subject, and its CN only repeats
	// one of the names, the certificate is tried again without the CN.
	err = is.checkCovers(p.tmpl, names)
	refused := refusal.As(err)
	subjectRefused := refused != nil && refused.Field == "csr.subject"
	if subjectRefused && prof.CommonNameIsOptional() {
		if p.tmpl.RawSubject, err = prof.SubjectOf(asked.Filter(func(a dn.Attribute) bool { return a.Type != dn.CN }), names); err != nil {
			return nil, err
		}
		err = is.checkCovers(p.tmpl, names)
	}
	if err != nil {
		return nil, err
	}

	// This waits for the final subject, because subjectAltName is critical if the subject is empty (RFC 5280 §4.2.1.6).
	p.tmpl.ExtraExtensions = append(p.tmpl.ExtraExtensions, san.AccountExtensions(p.schemes.Written(names), p.tmpl.RawSubject == nil)...)

	// Steps 5 to 7: serial, TBS bytes and lint.
	return p, p.encode()
}

// namesFor returns the names that a request gets, checked against the profile. There are three cases: the caller overrides the
// CSR's names, or has verified some names and the CSR must ask for exactly those, or says nothing and the CSR's own are used.
func namesFor(prof *certprofile.Profile, req *certprofile.CSR, r Request) ([]san.Name, error) {
	switch {
	case r.OverrideNames:
		if err := req.Rename(r.Names, prof); err != nil {
			return nil, err
		}

	case r.Names != nil:
		// Few programs can write an otherName into a CSR, so the CSR may omit the accounts and devices that were verified.
		for _, n := range r.Names {
			if n.IsOtherName() {
				req.Add(n)
			}
		}

		// The requester has proved these names and nothing else. So the CN must be one of them, even if the profile allows any
		// text.
		if r.Renews == nil && prof.Subject.CommonName == certprofile.AnyText {
			if err := req.ReadCommonName(); err != nil {
				return nil, err
			}
		}

		renewsSubjectOnly := r.Renews != nil && len(r.Names) == 0
		if renewsSubjectOnly && len(req.Names) > 0 {
			return nil, refusal.New(refusal.BadCSR, "csr.subjectAltName",
				"the request asks for %s, but the certificate that it renews has only a subject; leave the names out, or ask for a new one",
				listNames(req.Names))
		}
		if !sameNames(req.Names, r.Names) {
			return nil, refusal.New(refusal.BadCSR, "csr.subjectAltName", "the request asks for %s, but must ask for exactly %s",
				listNames(req.Names), listNames(r.Names))
		}
		req.Names = r.Names
	}

	// The profile's fixed accounts are the officers' choice and not the requester's. The caller adds them after this check.
	names := slices.DeleteFunc(slices.Clone(req.Names), func(n san.Name) bool { return slices.Contains(prof.FixedAccounts(), n) })
	return names, prof.CheckNamesOf(names)
}

// checkEntitled refuses the name of an account (UPN or SID) or of a device if nobody vouches for it. The holder of such a
// certificate logs on as that account, which is more than the permission to request certificates is meant to give.
func (p *Prepared) checkEntitled() error {
	r := p.req
	prof := p.profile

	// Any name is allowed if officers approve each certificate or have entitled the requester, and to the admin token.
	byAdminToken := r.Requester == "api:"+quorum.AdminToken
	if prof.Approval || byAdminToken {
		return nil
	}
	if prof.Entitles(r.Requester) {
		return nil
	}

	// Names that the caller verified are vouched for. Names that a registration officer merely typed in are not.
	typedIn := r.OverrideNames && !r.Vouched
	vouched := r.Names != nil && !typedIn

	// Only an ACME attestation vouches for a device. It is about one key, so it does not carry over to a renewal.
	byACME := r.Renews == nil && strings.HasPrefix(r.Requester, "acme:")
	attested := vouched && byACME

	for _, n := range p.names {
		if n.Kind == san.Device && !attested {
			return refusal.New(refusal.BadName, "csr.subjectAltName",
				"%s may not choose the device %q; it must attest its key by ACME, or officers add the requester "+
					"to names.entitled of profile %s",
				r.Requester, n.Value, prof.Name)
		}

		unvouchedAccount := n.IsAccount() && !vouched
		if unvouchedAccount && !slices.Contains(prof.FixedAccounts(), n) {
			return refusal.New(refusal.BadName, "csr.subjectAltName",
				"%s may not choose the account %q; officers can add the requester to names.entitled of profile %s, or set its approval",
				r.Requester, refusal.Clip(n.Value), prof.Name)
		}
	}

	return nil
}

// checkKeyUse refuses a key that belongs to this CA, is blocked, or already has a certificate although the profile demands a
// fresh key.
func (a *Authority) checkKeyUse(ctx context.Context, prof *certprofile.Profile, spki [32]byte, key crypto.PublicKey) error {
	const field = "csr.subjectPublicKeyInfo"

	// A key of the cluster that signs caller-supplied data is the callers' to use, in a web server for example, and gets
	// certificates like any other key.
	purpose := a.cfg.Keys.PurposeOf(spki)
	reservedForCA := purpose != 0 && purpose != audit.PurposeDigest
	if a.Registry.IsIssuerKey(spki) || reservedForCA {
		return refusal.New(refusal.BadPublicKey, field, "the key belongs to this CA; generate a key of your own")
	}

	if err := a.checkBlocked(ctx, field, spki, key); err != nil {
		return err
	}
	if !prof.FreshKey {
		return nil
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

// fillTemplate sets p.tmpl from the profile, the request and the issuer. The caller adds the subject.
func (a *Authority) fillTemplate(p *Prepared, spki []byte) error {
	prof := p.profile
	parent := p.issuer.cert // nil if the certificate belongs to a new root

	from, err := a.decideValidity(p)
	if err != nil {
		return err
	}
	if parent != nil {
		a.shortenToIssuer(p, from)
	}

	// Usages and basic constraints come from the profile, never from the CSR. notAfter is the last second of validity and not the
	// one after it, hence the second that is subtracted.
	t := &x509.Certificate{
		NotBefore:             from,
		NotAfter:              from.Add(p.lifetime - time.Second),
		KeyUsage:              prof.UsageOf(p.pub),
		BasicConstraintsValid: true,
		IsCA:                  prof.IsCA(),
		SubjectKeyId:          certprofile.KeyID(spki, prof.SubjectKeyID),
		ExtKeyUsage:           prof.EKU,
		UnknownExtKeyUsage:    prof.OtherEKU,
	}

	if prof.IsCA() {
		t.MaxPathLen = prof.MaxPathLen()
		t.MaxPathLenZero = t.MaxPathLen == 0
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
				return fmt.Errorf("URI %q: %w", n.Value, err) // not expected, since san.Parse accepted it
			}
			u.Scheme = p.schemes.Spell(u.Scheme)
			t.URIs = append(t.URIs, u)
		}
	}

	if err := prof.AddExtensions(t); err != nil {
		return err
	}

	// The distribution point ties the certificate to one CRL shard for its whole lifetime.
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

// sameNames reports whether two lists have the same names in any order. a must have no duplicates.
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

// listNames formats names for a message, at most five of them.
func listNames(ns []san.Name) string {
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
