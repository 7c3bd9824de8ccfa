// Package ra is the registration authority: it decides who may have which certificates issued and revoked, and whether officers must
// approve. The REST API, cfssl's API and the console call it with the authenticated caller, and decide nothing themselves.
//
// A role can be limited to an issuer or a profile, so each method checks the permission on each certificate that it touches, and
// refuses with an [*admin.PermissionError]. What a certificate may contain is decided by package ca, and package revocation records
// revocations. ACME and the other enrolment protocols authorize their own clients.
//
// Begin with [Service.NewOrder] in issue.go, [Service.Revoke] in revoke.go, [Service.Select] in bulk.go, and
// [Service.ManageIssuer] in issuer.go.
package ra

import (
	"context"
	"encoding/json/v2"
	"fmt"
	"iter"
	"slices"

	"chancery/admin"
	"chancery/api/rbac"
	"chancery/ca"
	"chancery/ca/adopt"
	"chancery/ca/certprofile"
	"chancery/ca/compromise"
	"chancery/ca/credential"
	"chancery/ca/renewal"
	"chancery/ca/revocation"
	"chancery/internal/refusal"
	"chancery/ops/cas"
)

// Service is the registration authority of a CA.
type Service struct {
	Registry    Registry
	Authority   Authority
	Inventory   Inventory
	Revoker     Revoker
	Lists       Lists
	Archive     Archive
	Compromises Compromises
	Approvals   Approvals
	Drills      Drills
	Importer    Importer
	CRLImporter CRLImporter
	Renewals    Renewals
	Credentials *credential.Checker `optional:"true"` // only for [Service.Renew]
	Schedule    renewal.Schedule    `optional:"true"` // only for [Service.RenewalDue]

	// RevokeAlone is how many results of a search one caller may revoke without approval; 0 means any number.
	RevokeAlone int
}

// Registry is implemented by [*ca.Registry].
type Registry interface {
	IssuerFor(ctx context.Context, profile, issuer string) string
	Issuers(ctx context.Context) ([]ca.IssuerInfo, error)
}

// Authority is implemented by [*ca.Authority].
type Authority interface {
	Admit(ctx context.Context, r ca.Request) (*certprofile.Profile, error)
	Preview(ctx context.Context, profile string, json []byte, r ca.Request) (*ca.Preview, error)
	Shadow(ctx context.Context, profile string, json []byte, issuer string, der []byte) (ca.Shadow, error)
	Prepare(ctx context.Context, r ca.Request) (*ca.Prepared, error)
	Issue(ctx context.Context, p *ca.Prepared, with ca.RowChanges) (*ca.Certificate, error)
	IssueOnce(ctx context.Context, r ca.Request, o ca.Once) (*ca.Certificate, error)
	ProfileOfCAs(ctx context.Context, name string) *certprofile.Profile
}

// Inventory is implemented by [*ca.Inventory].
type Inventory interface {
	Certificate(ctx context.Context, serial string) (*ca.Certificate, error)
	CertificateByDER(ctx context.Context, der []byte) (*ca.Certificate, error)
	Certificates(ctx context.Context, q ca.Query) (ca.Page, error)
	SameKey(ctx context.Context, c *ca.Certificate) ([]*ca.Certificate, error)
	Chains(ctx context.Context, serials []string) ([]ca.ChainMember, error)
	Missing(serial string) error
}

// Revoker is implemented by [*revocation.Revoker].
type Revoker interface {
	Revoke(ctx context.Context, r revocation.Request) error
	Delays(revoked []*ca.Certificate) []string
	RevokeListing(ctx context.Context, r revocation.Request) ([]*ca.Certificate, error)
	Cover(ctx context.Context, s revocation.Scope, named []*ca.Certificate) ([]revocation.Covered, error)
	CoverKey(ctx context.Context, s revocation.Scope, key [32]byte) ([]revocation.Covered, error)
	Escaped(ctx context.Context) ([]revocation.Covered, error)
	RevokeEscaped(ctx context.Context, r revocation.BulkRequest) (revocation.BulkResult, error)
	Release(ctx context.Context, r revocation.ReleaseRequest) error
	RevokeMany(ctx context.Context, r revocation.BulkRequest, serials iter.Seq2[string, error]) (revocation.BulkResult, error)
	RevokeKey(ctx context.Context, r revocation.BulkRequest, key [32]byte) (revocation.BulkResult, error)
	RevokeFound(ctx context.Context, r revocation.BulkRequest, q ca.Query) (revocation.BulkResult, error)
}

// Lists is implemented by [*revocation.Revoker].
type Lists interface {
	KeepChosen(ctx context.Context, c *revocation.Chosen, p *admin.RevokeManyParameters, by, client string) error
}

// Archive is implemented by [*ca.Archive].
type Archive interface {
	Report(ctx context.Context, entry uint64) (*ca.ReportRecord, error)
}

// Compromises is implemented by [*compromise.Service].
type Compromises interface {
	Preview(ctx context.Context, r compromise.Request) (*compromise.Preview, error)
	OtherVersions(ctx context.Context, key [32]byte) ([]compromise.Version, error)
}

// Approvals is implemented by [*admin.Approvals].
type Approvals interface {
	Propose(ctx context.Context, a admin.Ask) (*admin.Approval, error)
	Room(ctx context.Context, requester string) error
	Show(ctx context.Context, id string) (*admin.Approval, error)
}

// Drills is implemented by [*cas.Drills].
type Drills interface {
	Replacement(ctx context.Context, issuer string) (*cas.Replacement, error)
	Drill(ctx context.Context, r cas.DrillRequest) (*ca.ReportRecord, error)
	BeginDrill(r cas.DrillRequest)
}

// Importer is implemented by [*adopt.Service].
type Importer interface {
	ImportCertificates(ctx context.Context, r adopt.ImportRequest) (adopt.ImportResult, error)
}

// CRLImporter is implemented by [*revocation.Revoker].
type CRLImporter interface {
	ImportCRL(ctx context.Context, r revocation.CRLRequest) (revocation.CRLResult, error)
}

// Renewals is implemented by ACME's administration. Its refusals are of the type feature.Objection.
type Renewals interface {
	// RenewEarly tells clients when to renew: all certificates of an issuer, or the serials that next returns.
	RenewEarly(ctx context.Context, w renewal.Window, by, issuer string, next func(context.Context) ([]string, error)) (int, error)
}

// Find finds a certificate by its serial in any notation. A certificate that the caller may not read gets the same refusal as a certificate
// that does not exist, so that nobody can probe for serials.
func (s *Service) Find(ctx context.Context, by admin.Principal, serial string) (*ca.Certificate, error) {
	cert, err := s.Inventory.Certificate(ctx, serial)
	if err != nil {
		return nil, err
	}

	cert = cert.Among(func(c *ca.Certificate) bool { return by.May(rbac.ReadCertificates, c.Resource()) })
	if cert == nil {
		return nil, s.Inventory.Missing(serial)
	}
	return cert, nil
}

// readable returns the certificates that the caller may read.
func readable(by admin.Principal, certs []*ca.Certificate) []*ca.Certificate {
	return slices.DeleteFunc(slices.Clone(certs), func(c *ca.Certificate) bool { return !by.May(rbac.ReadCertificates, c.Resource()) })
}

// propose submits a request to the officers, with the parameters encoded.
func (s *Service) propose(ctx context.Context, ask admin.Ask, parameters any) (_ *admin.Approval, err error) {
	if ask.Parameters, err = json.Marshal(parameters); err != nil {
		return nil, fmt.Errorf("encoding the request for the officers: %w", err)
	}
	return s.Approvals.Propose(ctx, ask)
}

// OwnRequest returns a request for issuance or revocation to its requester, who need not be allowed to read other requests.
func (s *Service) OwnRequest(ctx context.Context, by admin.Principal, id string) (*admin.Approval, error) {
	request, err := s.Approvals.Show(ctx, id)
	if err != nil {
		return nil, err
	}

	aboutCertificates := slices.Contains([]string{admin.IssueCertificate, admin.SignSubordinate, admin.RevokeMany}, request.Asked.Action)
	own := request.Asked.Requester == by.Proposer() || request.Asked.Requester == by.VouchedProposer()
	if !aboutCertificates || !own {
		return nil, refusal.New(refusal.NoSuchItem, "id", "you have no request %q", request.ID)
	}
	return request, nil
}
