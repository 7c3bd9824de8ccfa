package ra

import (
	"context"
	"slices"

	"chancery/admin"
	"chancery/api/rbac"
	"chancery/ca"
	"chancery/ca/adopt"
	"chancery/ca/renewal"
	"chancery/ca/revocation"
	"chancery/ops/cas"
)

// Issuers lists the issuers whose certificates the caller may read.
func (s *Service) Issuers(ctx context.Context, by admin.Principal) ([]ca.IssuerInfo, error) {
	all, err := s.Registry.Issuers(ctx)
	if err != nil {
		return nil, err
	}

	hidden := func(issuer ca.IssuerInfo) bool {
		return !by.May(rbac.ReadCertificates, rbac.Resource{Issuer: issuer.Name})
	}
	return slices.DeleteFunc(slices.Clone(all), hidden), nil
}

// Replacement reports the progress of replacing a compromised issuer.
func (s *Service) Replacement(ctx context.Context, by admin.Principal, issuer string) (*cas.Replacement, error) {
	if err := by.Require(rbac.ReadCertificates, rbac.Resource{Issuer: issuer}); err != nil {
		return nil, err
	}
	return s.Drills.Replacement(ctx, issuer)
}

// Report returns the report that an audit log entry records, if the caller may read the certificates of its issuer.
func (s *Service) Report(ctx context.Context, by admin.Principal, entry uint64) (*ca.ReportRecord, error) {
	report, err := s.Archive.Report(ctx, entry)
	if err != nil {
		return nil, err
	}
	if err := by.Require(rbac.ReadCertificates, rbac.Resource{Issuer: report.Issuer}); err != nil {
		return nil, err
	}
	return report, nil
}

// IssuerManager carries out the operations that affect all certificates of one issuer, for a caller who may revoke any of them. Its
// methods set the issuer, requester and client of a request themselves.
type IssuerManager struct {
	service *Service
	by      admin.Caller
	name    string
}

// ManageIssuer checks the caller's permission on an issuer. It does not check that the issuer exists.
func (s *Service) ManageIssuer(by admin.Caller, name string) (*IssuerManager, error) {
	if err := by.Require(rbac.RevokeCertificates, rbac.Resource{Issuer: name}); err != nil {
		return nil, err
	}
	return &IssuerManager{s, by, name}, nil
}

// ImportCertificates imports certificates that another CA issued with the issuer's key. It is safe to repeat.
func (i *IssuerManager) ImportCertificates(ctx context.Context, r adopt.ImportRequest) (adopt.ImportResult, error) {
	r.Issuer = i.name
	r.Requester = i.by.Actor()
	r.Client = i.by.Address
	return i.service.Importer.ImportCertificates(ctx, r)
}

// ImportCRL revokes the certificates that a CRL of the issuer lists. It is safe to repeat.
func (i *IssuerManager) ImportCRL(ctx context.Context, r revocation.CRLRequest) (revocation.CRLResult, error) {
	r.Issuer = i.name
	r.Requester = i.by.Actor()
	r.Client = i.by.Address
	return i.service.CRLImporter.ImportCRL(ctx, r)
}

// Drill rehearses the replacement of the issuer, and records the report. It signs nothing, and may take minutes.
func (i *IssuerManager) Drill(ctx context.Context, reason string) (*ca.ReportRecord, error) {
	return i.service.Drills.Drill(ctx, i.drillRequest(reason))
}

// BeginDrill runs [IssuerManager.Drill] in the background. [Service.Replacement] reports its progress.
func (i *IssuerManager) BeginDrill(reason string) {
	i.service.Drills.BeginDrill(i.drillRequest(reason))
}

func (i *IssuerManager) drillRequest(reason string) cas.DrillRequest {
	return cas.DrillRequest{Issuer: i.name, By: i.by.Actor(), Reason: reason, Client: i.by.Address}
}

// RenewEarly tells the ACME clients of all the issuer's certificates when to renew.
func (i *IssuerManager) RenewEarly(ctx context.Context, w renewal.Window) error {
	_, err := i.service.Renewals.RenewEarly(ctx, w, i.by.Actor(), i.name, nil)
	return err
}
