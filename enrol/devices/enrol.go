package devices

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"

	"chancery/audit"
	"chancery/ca"
	"chancery/ca/certprofile"
	"chancery/ca/credential"
	"chancery/ca/revocation"
	"chancery/ca/san"
	"chancery/internal/certfile"
	"chancery/internal/dn"
	"chancery/internal/refusal"
)

// Request is a device's enrolment request.
type Request struct {
	Provisioner *Provisioner
	Protocol    Protocol
	CSR         []byte // DER
	Address     string
	// Signed is what the device signed, if anyone could send it again. For a day, a repeated renewal gets the same certificate.
	Signed []byte
}

// Enrol issues the certificate that a request is entitled to.
func (s *Service) Enrol(ctx context.Context, r Request, e *Entitlement) (*ca.Certificate, error) {
	request, err := s.requestFor(ctx, r, e)
	if err != nil {
		return nil, err
	}

	request.Patient = e.way == ByIntune // which has spent its challenge
	prepared, err := s.cfg.CA.Prepare(ctx, request)
	if err != nil {
		return nil, err
	}

	var id Identity
	if id.Names, id.Subject, err = prepared.Identity(); err != nil {
		return nil, err
	}
	if err := e.evaluate(r.Provisioner, id); err != nil {
		return nil, err
	}

	switch {
	case e.spends != "":
		return s.issueAndSpend(ctx, prepared, e.spends)
	case e.renews != nil:
		cert, err := s.renew(ctx, r, request, prepared, e.renews, id)
		if err != nil {
			return nil, err
		}

		err = s.cfg.Credentials.Confirm(ctx, e.renews)
		if refusal.Is(err, refusal.Denied) {
			return nil, errors.Join(err, s.cfg.Revoker.Revoke(context.WithoutCancel(ctx), revocation.Undelivered(cert)))
		}
		if err != nil {
			return nil, err
		}
		return cert, nil
	}

	return s.cfg.CA.Issue(ctx, prepared, ca.RowChanges{})
}

// renew issues a renewal within the limit of its line.
func (s *Service) renew(
	ctx context.Context, r Request, request ca.Request, prepared *ca.Prepared, old *credential.Proof, id Identity,
) (cert *ca.Certificate, err error) {
	undo, err := s.cfg.Credentials.CountRenewal(old)
	if err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			undo()
		}
	}()

	if r.Signed == nil {
		return s.cfg.CA.Issue(ctx, prepared, ca.RowChanges{})
	}

	// Anyone who has seen a signed request can send it again, so a repetition must not use up the device's renewals.
	holder := strings.Join(id.Texts(), "\n") // the signature does not say whose it is
	once := ca.Once{Key: audit.Digest("scep", slices.Concat(r.Signed, []byte(holder))), Body: sha256.Sum256(r.CSR)}
	before := s.cfg.Ledger.Head().Size
	cert, err = s.cfg.CA.IssueOnce(ctx, request, once)
	if err == nil && cert.Done < before {
		undo()
	}
	return cert, err
}

// requestFor says what the CA is asked for. A device gets all names that it is entitled to, as many can write none into a request.
func (s *Service) requestFor(ctx context.Context, r Request, e *Entitlement) (ca.Request, error) {
	p := r.Provisioner
	profile, err := s.cfg.CA.Registry.Profile(ctx, p.Profile)
	if err != nil {
		return ca.Request{}, err
	}

	asked, err := askedIn(r.CSR, profile)
	if err != nil {
		return ca.Request{}, err
	}

	request := ca.Request{
		Profile: p.Profile, Issuer: p.Issuer, CSR: r.CSR,
		Names: asked.Names, OverrideNames: true, Vouched: e.account == nil, AsSpelled: e.way == ByIntune,
		Requester: e.requester(p, r.Protocol), Client: r.Address,
		Evidence: audit.Evidence{
			{Name: "request", Value: fmt.Sprintf("%s at provisioner %s of entry %d", strings.ToUpper(string(r.Protocol)), p.Name, p.Entry)},
			{Name: credential.ProvisionerFact, Value: p.Name},
			{Name: "proof", Value: e.proof},
		},
	}

	if e.renews != nil {
		request.Renews = e.renews.Certificate
		request.Evidence = append(request.Evidence, e.renews.Origin.Facts()...)
	}
	if e.madeAs != "" {
		request.Evidence = append(request.Evidence, audit.Fact{Name: madeAsFact, Value: e.madeAs})
	}

	if e.account != nil {
		request.Through = p.Requester(r.Protocol, "account")
	}
	if e.account != nil && len(asked.Names) == 0 {
		request.Names = e.hostIn(asked.Subject.CommonName(), p, profile)
	}

	if e.exactly == nil {
		return request, nil
	}
	if err := e.evaluateExactly(asked); err != nil {
		return ca.Request{}, err
	}

	request.Names = e.exactly.Names
	request.CommonName = e.exactly.Subject.CommonName()
	return request, nil
}

// askedIn returns the names and the common name of a request. Its other attributes count only if they get into the certificate.
func askedIn(der []byte, profile *certprofile.Profile) (Identity, error) {
	parsed, err := certfile.ParseRequest(der)
	if err != nil {
		_, why := certprofile.ParseCSR(der, profile) // which has the better words
		return Identity{}, cmp.Or(why, err)
	}

	csr := &certprofile.CSR{CertificateRequest: parsed}
	if err := csr.ReadNames(); err != nil {
		return Identity{}, err
	}

	isCommonName := func(a dn.Attribute) bool { return a.Type == dn.CN && a.Value != "" }
	return Identity{Names: csr.Names, Subject: csr.AskedSubject().Filter(isCommonName)}, nil
}

// hostIn returns a common name as a name too, if it is a host that a service account may have.
func (e *Entitlement) hostIn(commonName string, p *Provisioner, profile *certprofile.Profile) []san.Name {
	host, err := san.Parse(san.DNS, commonName)
	if err != nil || !strings.Contains(commonName, ".") || !slices.Contains(profile.Names.Kinds, san.DNS) {
		return nil
	}
	id := Identity{Names: []san.Name{host}}
	if e.evaluate(p, id) != nil {
		return nil
	}
	return id.Names
}

// evaluate refuses an identity beyond the entitlement, or beyond the provisioner's rules.
func (e *Entitlement) evaluate(p *Provisioner, id Identity) error {
	if e.exactly != nil {
		if err := e.evaluateExactly(id); err != nil {
			return err
		}
	}

	if e.account != nil {
		rules := p.ServiceAccounts.rules
		values := map[string]string{"account": e.account.Name}
		if name := rules.Refused(id.Names, id.beyondNames(), values); name != "" {
			return refusal.New(refusal.BadName, "names", "service account %s may not have %s; provisioner %s allows it %s",
				e.account.Name, audit.Text(name, 300), p.Name, rules.For(values))
		}
	}

	return p.evaluate(id)
}

func (e *Entitlement) evaluateExactly(id Identity) error {
	if e.takesMarker {
		id = id.withoutMarker(*e.exactly)
	}

	name := e.exactly.lacks(id)
	if name == "" {
		return nil
	}
	return refusal.New(refusal.BadName, "names", "the request asks for %s, but the %s is only for %s; set the device to these names",
		audit.Text(name, 300), audit.Text(e.proof, 200), audit.Text(strings.Join(e.exactly.Texts(), ", "), 400))
}

func (p *Provisioner) evaluate(id Identity) error {
	if name := p.rules.Refused(id.Names, id.beyondNames(), nil); name != "" {
		return refusal.New(refusal.BadName, "names", "provisioner %s does not allow %s; it allows %s",
			p.Name, audit.Text(name, 300), p.rules.For(nil))
	}
	return nil
}

// issueAndSpend uses an invitation up together with its certificate, so that a failure of the HSMs costs none.
func (s *Service) issueAndSpend(ctx context.Context, prepared *ca.Prepared, invitation string) (*ca.Certificate, error) {
	done, err := s.Reserve(invitation)
	if err != nil {
		return nil, err
	}
	defer done()

	spend := EndInvitation{ID: invitation, At: s.cfg.Now(), Serial: prepared.Serial()}
	cert, err := s.cfg.CA.Issue(ctx, prepared, ca.RowChanges{Done: []audit.RowChange{spend}})
	if errors.Is(err, audit.ErrConflict) {
		return nil, JustUsed(invitation)
	}

	return cert, err
}
