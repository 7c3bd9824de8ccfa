package devices

import (
	"context"
	"errors"
	"slices"
	"strings"

	"chancery/admin"
	"chancery/admin/workload"
	"chancery/api/rbac"
	"chancery/audit"
	"chancery/ca/credential"
	"chancery/ca/san"
	"chancery/internal/dn"
	"chancery/internal/refusal"
)

// Entitlement is the proof that a device has presented.
type Entitlement struct {
	way     Way
	account *admin.Principal  // in place of a way
	exactly *Identity         // nil: what the request asks for
	renews  *credential.Proof // ByRenewal
	spends  string            // the ID of an invitation
	proof   string            // for the evidence
	madeAs  string            // see [madeAsFact]

	takesMarker bool // beside exactly, the subject may have a [renewalMarker]
}

func (e *Entitlement) requester(p *Provisioner, protocol Protocol) string {
	if e.account != nil {
		return e.account.Requester()
	}
	return p.Requester(protocol, e.way)
}

// ByAccount entitles the holder of an API token.
func (s *Service) ByAccount(ctx context.Context, p *Provisioner, token string) (*Entitlement, error) {
	var requesters []string
	if p.ServiceAccounts != nil {
		requesters = p.ServiceAccounts.Requesters
	}
	who, err := s.account(ctx, p, token, "service_accounts", requesters)
	if err != nil {
		return nil, err
	}
	return &Entitlement{account: &who, proof: "API token " + who.Credential}, nil
}

// account returns the holder of an API token, if its role allows it and a part of the provisioner lists the holder.
func (s *Service) account(ctx context.Context, p *Provisioner, token, part string, requesters []string) (admin.Principal, error) {
	who, err := s.cfg.Accounts.ByToken(ctx, strings.TrimSpace(token))
	if errors.Is(err, admin.ErrUnknownServiceAccount) {
		return who, refusal.New(refusal.Denied, "", "the password is neither that of an invitation nor a valid API token")
	}
	if err != nil {
		return who, err
	}

	who = who.Following(s.cfg.CA.Registry)
	if on := s.Resource(ctx, p); !who.May(rbac.EnrolCertificates, on) {
		return who, refusal.New(refusal.NotAllowed, "", "%s lacks the role %s for issuer %s and profile %s",
			who.Requester(), rbac.Enroller, on.Issuer, on.Profile)
	}
	if !workload.Matches(requesters, who.Requester()) {
		return who, refusal.New(refusal.NotAllowed, "", "provisioner %s does not list %s in %s.requesters", p.Name, who.Requester(), part)
	}

	return who, nil
}

// ErrForeign means that this CA did not issue a certificate.
var ErrForeign = refusal.New(refusal.Denied, "",
	"renewal needs the old certificate and its key, and this CA did not issue that certificate")

// ErrOfAccount means that a service account got a certificate. By renewing itself, it would outlast the account's access.
var ErrOfAccount = refusal.New(refusal.Denied, "", "a service account got this certificate; send its API token for the next one too")

// ByCertificate entitles the device that has proved the key of a certificate, which is DER, to another with the same names.
// Errors: [ErrForeign], [ErrOfAccount], and other refusals.
func (s *Service) ByCertificate(ctx context.Context, p *Provisioner, der []byte) (*Entitlement, error) {
	proof, err := s.cfg.Credentials.Check(ctx, credential.RenewDevice, der)
	if denied, ok := errors.AsType[*credential.Denial](err); ok {
		return nil, p.explain(denied)
	}
	if err != nil {
		return nil, err
	}

	// The certificate is good. What remains is whether this provisioner still stands behind it.
	old := proof.Record
	madeAs := strings.Join(proof.Evidence.All(madeAsFact), "")
	if why := p.whyNoRenewal(proof.Evidence, madeAs); why != "" {
		return nil, notRenewed(old.Serial, why)
	}
	retired, err := s.retiredSince(ctx, old.Done, PolicyKind, p.Name)
	if err != nil {
		return nil, err
	}
	if retired {
		return nil, notRenewed(old.Serial, "the provisioner that issued it was retired")
	}

	subject, err := dn.FromDER(proof.Certificate.RawSubject)
	if err != nil {
		return nil, err
	}
	id := &Identity{Names: san.Of(proof.Certificate), Subject: subject}
	return &Entitlement{way: ByRenewal, exactly: id, renews: proof, proof: credential.RenewalProof(old.Serial), madeAs: madeAs}, nil
}

// explain turns the denial of a certificate into the refusal of a device.
func (p *Provisioner) explain(denied *credential.Denial) error {
	switch {
	case denied.Foreign:
		return ErrForeign
	case denied.Protocol == credential.DeviceAccount:
		return ErrOfAccount
	case denied.Protocol != "":
		return notRenewed(denied.Serial, "provisioner "+p.Name+" did not issue it")
	}
	return notRenewed(denied.Serial, denied.Why)
}

func notRenewed(serial, why string) error {
	return refusal.New(refusal.Denied, "", "certificate %s is not renewed, as %s; enrol again with a new invitation", serial, why)
}

func (p *Provisioner) whyNoRenewal(evidence audit.Evidence, madeAs string) string {
	switch {
	case !p.Renews():
		return "provisioner " + p.Name + " has renewal off"
	case !slices.Equal(evidence.All(credential.ProvisionerFact), []string{p.Name}):
		return "provisioner " + p.Name + " did not issue it (the URL must be that of the one that did)"
	case madeAs != "" && !slices.ContainsFunc(p.Manufacturers, func(m *Manufacturer) bool { return m.lists(madeAs) }):
		return "provisioner " + p.Name + " no longer lists its device or manufacturer"
	}
	return ""
}
