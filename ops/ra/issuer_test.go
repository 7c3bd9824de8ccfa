package ra_test

import (
	"context"
	"testing"

	"chancery/admin"
	"chancery/api/rbac"
	"chancery/ca"
	"chancery/ca/adopt"
	"chancery/ca/renewal"
	"chancery/ca/revocation"
	"chancery/ops/cas"
	"chancery/ops/ra"
	"chancery/test/kit/expect"
)

// issuerCalls implements what the operations on a whole issuer need, and records the issuer and the requester of each call.
type issuerCalls struct {
	ra.Registry

	calls   []string
	renewed []string // serials
}

func newIssuerCalls() (*ra.Service, *issuerCalls) {
	c := &issuerCalls{}
	return &ra.Service{Registry: c, Archive: c, Drills: c, Importer: c, CRLImporter: c, Renewals: c}, c
}

func (c *issuerCalls) record(operation, issuer, requester string) {
	c.calls = append(c.calls, operation+" "+issuer+" "+requester)
}

func (*issuerCalls) Issuers(context.Context) ([]ca.IssuerInfo, error) {
	return []ca.IssuerInfo{{Name: "root"}, {Name: "issuing"}}, nil
}

// Report has a report on each issuer, by its position in the list.
func (c *issuerCalls) Report(ctx context.Context, entry uint64) (*ca.ReportRecord, error) {
	return &ca.ReportRecord{Issuer: must(c.Issuers(ctx))[entry].Name}, nil
}

func (*issuerCalls) Replacement(context.Context, string) (*cas.Replacement, error) {
	return &cas.Replacement{}, nil
}

func (c *issuerCalls) Drill(_ context.Context, r cas.DrillRequest) (*ca.ReportRecord, error) {
	c.record("drill", r.Issuer, r.By)
	return &ca.ReportRecord{}, nil
}

func (c *issuerCalls) BeginDrill(r cas.DrillRequest) { c.record("begin", r.Issuer, r.By) }

func (c *issuerCalls) ImportCertificates(_ context.Context, r adopt.ImportRequest) (adopt.ImportResult, error) {
	c.record("import", r.Issuer, r.Requester)
	return adopt.ImportResult{}, nil
}

func (c *issuerCalls) ImportCRL(_ context.Context, r revocation.CRLRequest) (revocation.CRLResult, error) {
	c.record("crl", r.Issuer, r.Requester)
	return revocation.CRLResult{}, nil
}

func (c *issuerCalls) RenewEarly(
	ctx context.Context, _ renewal.Window, by, issuer string, next func(context.Context) ([]string, error),
) (int, error) {
	c.record("renew", issuer, by)
	if next != nil {
		c.renewed = must(next(ctx))
	}
	return len(c.renewed), nil
}

func TestLimitedRoleReadsOnlyItsIssuer(t *testing.T) {
	service, _ := newIssuerCalls()
	ctx := t.Context()

	expect.Equal(t, "Issuers", must(service.Issuers(ctx, limited.Principal)), []ca.IssuerInfo{{Name: "issuing"}})
	must(service.Replacement(ctx, limited.Principal, "issuing"))
	must(service.Report(ctx, limited.Principal, 1))

	_, err := service.Replacement(ctx, limited.Principal, "root")
	wantForbidden(t, err, rbac.ReadCertificates)
	_, err = service.Report(ctx, limited.Principal, 0)
	wantForbidden(t, err, rbac.ReadCertificates)
}

func TestManagingAnIssuerNeedsARoleForAllItsCertificates(t *testing.T) {
	service, _ := newIssuerCalls()

	_, err := service.ManageIssuer(limited, "root")
	wantForbidden(t, err, rbac.RevokeCertificates)

	_, err = service.ManageIssuer(caller(admin.ByServiceAccount, ofIssuing+",profile=tls-server"), "issuing")
	wantForbidden(t, err, rbac.RevokeCertificates)
}

func TestIssuerActsOnlyOnItsOwnNameAndForItsCaller(t *testing.T) {
	service, recorded := newIssuerCalls()
	issuer := must(service.ManageIssuer(limited, "issuing"))
	ctx := t.Context()

	must(issuer.ImportCertificates(ctx, adopt.ImportRequest{Issuer: "root", Requester: "officer:ada"}))
	must(issuer.ImportCRL(ctx, revocation.CRLRequest{Issuer: "root", Requester: "officer:ada"}))
	must(issuer.Drill(ctx, ""))
	issuer.BeginDrill("")
	if err := issuer.RenewEarly(ctx, renewal.Window{}); err != nil {
		t.Fatal(err)
	}

	expect.Equal(t, "the calls", recorded.calls, []string{
		"import issuing machine:dan", "crl issuing machine:dan", "drill issuing machine:dan", "begin issuing machine:dan",
		"renew issuing machine:dan",
	})
}
