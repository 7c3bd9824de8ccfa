package ra_test

import (
	"cmp"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/json/v2"
	"errors"
	"iter"
	"math/big"
	"slices"
	"strings"
	"testing"
	"time"

	"chancery/admin"
	"chancery/api/rbac"
	"chancery/ca"
	"chancery/ca/certprofile"
	"chancery/ca/compromise"
	"chancery/ca/revocation"
	"chancery/internal/refusal"
	"chancery/ops/ra"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func caller(kind admin.PrincipalKind, roles ...string) admin.Caller {
	by := admin.Caller{Kind: kind, Name: "dan", Address: "192.0.2.7"}
	for _, role := range roles {
		by.Assignments = append(by.Assignments, must(rbac.ParseAssignment(role)))
	}
	return by
}

const ofIssuing = "registration-officer,issuer=issuing"

var (
	unlimited = caller(admin.ByServiceAccount, "registration-officer")
	limited   = caller(admin.ByServiceAccount, ofIssuing)
	reader    = caller(admin.ByServiceAccount, ofIssuing, "administrator") // reads every certificate
	officer   = caller(admin.ByOfficer, ofIssuing)
	ssoUser   = caller(admin.ByOIDC, ofIssuing)
)

// fixture is a service with everything behind it. It records what the service has let through.
type fixture struct {
	*ra.Service

	certs     []*ca.Certificate
	sameKey   []*ca.Certificate
	chain     []ca.ChainMember
	revokeErr error
	roomErr   error
	request   *admin.Approval

	issued    []ca.Request
	revoked   []revocation.Request
	bulk      []revocation.BulkRequest
	released  []revocation.ReleaseRequest
	lists     []revocation.ChosenList
	proposed  []admin.Ask
	previewed []compromise.Request
}

// backend implements the dependencies of the service.
type backend struct{ *fixture }

func newFixture() *fixture {
	f := &fixture{}
	b := backend{f}
	f.Service = &ra.Service{
		Registry: b, Authority: b, Inventory: b, Revoker: b, Lists: b, Archive: b, Compromises: compromises{f}, Approvals: b,
	}
	return f
}

// add stores a certificate with a key of its own.
func (f *fixture) add(issuer string, isCA bool) *ca.Certificate {
	public, private, _ := ed25519.GenerateKey(nil)
	template := &x509.Certificate{
		SerialNumber: big.NewInt(int64(0xa0 + len(f.certs))), NotAfter: time.Now().Add(time.Hour), IsCA: isCA, BasicConstraintsValid: true,
	}
	cert := &ca.Certificate{
		Serial: template.SerialNumber.Text(16), Issuer: issuer, Profile: "tls-server", NotAfter: template.NotAfter,
		DER: must(x509.CreateCertificate(rand.Reader, template, template, public, private)),
	}
	f.certs = append(f.certs, cert)
	return cert
}

// twin returns another certificate with the key of cert, which no search finds.
func (f *fixture) twin(cert *ca.Certificate, issuer string) *ca.Certificate {
	twin := *cert
	twin.Serial += "ff"
	twin.Issuer = issuer
	f.sameKey = append(f.sameKey, &twin)
	return &twin
}

func wantForbidden(t *testing.T, err error, needs rbac.Permission) {
	t.Helper()
	if denied, ok := errors.AsType[*admin.PermissionError](err); !ok || denied.Needs != needs {
		t.Errorf("got %v, want a refusal for lack of %s", err, needs)
	}
}

func wantRefusal(t *testing.T, err error, code refusal.Code) {
	t.Helper()
	if !refusal.Is(err, code) {
		t.Errorf("got %v, want the refusal %s", err, code)
	}
}

func (b backend) Certificate(_ context.Context, serial string) (*ca.Certificate, error) {
	for _, cert := range b.certs {
		if cert.Serial == strings.TrimPrefix(serial, "0x") {
			return cert, nil
		}
	}
	return nil, b.Missing(serial)
}

func (b backend) CertificateByDER(_ context.Context, der []byte) (*ca.Certificate, error) {
	return b.certs[slices.IndexFunc(b.certs, func(c *ca.Certificate) bool { return slices.Equal(c.DER, der) })], nil
}

func (b backend) Certificates(context.Context, ca.Query) (ca.Page, error) {
	return ca.Page{Certificates: b.certs}, nil
}

func (b backend) SameKey(context.Context, *ca.Certificate) ([]*ca.Certificate, error) {
	return b.sameKey, nil
}

func (backend) Missing(string) error { return refusal.New(refusal.NotFound, "serial", "unknown") }

func (b backend) Revoke(_ context.Context, r revocation.Request) error {
	b.revoked = append(b.revoked, r)
	return b.revokeErr
}

func (backend) Delays([]*ca.Certificate) []string { return nil }

func (b backend) RevokeListing(ctx context.Context, r revocation.Request) ([]*ca.Certificate, error) {
	return nil, b.Revoke(ctx, r)
}

func (b backend) Chains(context.Context, []string) ([]ca.ChainMember, error) { return b.chain, nil }

func (b backend) Cover(ctx context.Context, _ revocation.Scope, named []*ca.Certificate) ([]revocation.Covered, error) {
	if len(named) == 0 {
		return nil, nil
	}
	return b.Escaped(ctx)
}

func (b backend) CoverKey(ctx context.Context, _ revocation.Scope, _ [32]byte) ([]revocation.Covered, error) {
	return b.Escaped(ctx)
}

func (b backend) Escaped(context.Context) (covered []revocation.Covered, err error) {
	for _, c := range b.sameKey {
		covered = append(covered, revocation.Covered{Certificate: c})
	}
	return covered, nil
}

func (b backend) RevokeEscaped(ctx context.Context, r revocation.BulkRequest) (revocation.BulkResult, error) {
	return b.RevokeFound(ctx, r, ca.Query{})
}

func (b backend) Release(_ context.Context, r revocation.ReleaseRequest) error {
	b.released = append(b.released, r)
	return nil
}

func (b backend) RevokeMany(ctx context.Context, r revocation.BulkRequest, _ iter.Seq2[string, error]) (revocation.BulkResult, error) {
	return b.RevokeFound(ctx, r, ca.Query{})
}

func (b backend) RevokeKey(ctx context.Context, r revocation.BulkRequest, _ [32]byte) (revocation.BulkResult, error) {
	return b.RevokeFound(ctx, r, ca.Query{})
}

func (b backend) RevokeFound(_ context.Context, r revocation.BulkRequest, _ ca.Query) (revocation.BulkResult, error) {
	b.bulk = append(b.bulk, r)
	return revocation.BulkResult{SameKey: b.sameKey}, nil
}

func (b backend) KeepChosen(_ context.Context, c *revocation.Chosen, p *admin.RevokeManyParameters, by, _ string) error {
	p.List = uint64(len(b.lists))
	b.lists = append(b.lists, c.List(p.Search, by))
	return nil
}

func (b backend) Report(_ context.Context, entry uint64) (*ca.ReportRecord, error) {
	return &ca.ReportRecord{Body: must(json.Marshal(b.lists[entry]))}, nil
}

func (b backend) Propose(_ context.Context, a admin.Ask) (*admin.Approval, error) {
	b.proposed = append(b.proposed, a)
	return &admin.Approval{}, nil
}

func (b backend) Room(context.Context, string) error { return b.roomErr }

func (b backend) Show(context.Context, string) (*admin.Approval, error) { return b.request, nil }

// IssuerFor gives the profile "code" an issuer of its own.
func (backend) IssuerFor(_ context.Context, profile, issuer string) string {
	if profile == "code" {
		return cmp.Or(issuer, "code-ca")
	}
	return cmp.Or(issuer, "issuing")
}

func (backend) Issuers(context.Context) ([]ca.IssuerInfo, error) { return nil, nil }

func (backend) Shadow(context.Context, string, []byte, string, []byte) (ca.Shadow, error) {
	return ca.Shadow{}, nil
}

// Admit needs approval for the profile "approved", and refuses "reserved" and the profile for CAs.
func (backend) Admit(_ context.Context, r ca.Request) (*certprofile.Profile, error) {
	switch r.Profile {
	case "approved":
		return nil, refusal.New(refusal.NeedsApproval, "profile", "officers must approve")
	case "reserved", "issuing":
		return nil, refusal.New(refusal.BadProfile, "profile", "not for this requester")
	}
	return &certprofile.Profile{}, nil
}

func (backend) ProfileOfCAs(_ context.Context, name string) *certprofile.Profile {
	if name != "issuing" {
		return nil
	}
	return shipped(name)
}

func shipped(name string) *certprofile.Profile {
	for _, p := range certprofile.Shipped() {
		if p.Name == name {
			return must(certprofile.Read(p.Name, p.JSON))
		}
	}
	panic("no profile " + name)
}

func (backend) Preview(_ context.Context, _ string, _ []byte, r ca.Request) (*ca.Preview, error) {
	return &ca.Preview{Issuer: r.Issuer}, nil
}

func (b backend) Prepare(ctx context.Context, r ca.Request) (*ca.Prepared, error) {
	if _, err := b.Admit(ctx, r); err != nil {
		return nil, err
	}
	b.issued = append(b.issued, r)
	return &ca.Prepared{}, nil
}

func (backend) Issue(context.Context, *ca.Prepared, ca.RowChanges) (*ca.Certificate, error) {
	return &ca.Certificate{}, nil
}

// IssueOnce returns the key of the request as the serial.
func (backend) IssueOnce(_ context.Context, _ ca.Request, once ca.Once) (*ca.Certificate, error) {
	return &ca.Certificate{Serial: string(once.Key[:])}, nil
}

type compromises struct{ *fixture }

func (r compromises) Preview(_ context.Context, request compromise.Request) (*compromise.Preview, error) {
	r.previewed = append(r.previewed, request)
	return &compromise.Preview{}, nil
}

func (compromises) OtherVersions(context.Context, [32]byte) ([]compromise.Version, error) {
	return []compromise.Version{{Name: "release.v2"}}, nil
}
