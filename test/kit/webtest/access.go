package webtest

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"strings"
	"time"

	"chancery/admin"
	"chancery/api/rbac"
	"chancery/feature/lineage"
	"chancery/internal/refusal"
	"chancery/ops/opsapi"
	"chancery/sshca/krl"
	"chancery/sshca/sshapi"
	"chancery/test/fake/fakeprograms"
)

// FakeServiceAccounts knows tokens that are named like roles, "role:signer,key=release", with a
// plus between several, and "expired".
type FakeServiceAccounts struct{ fail *error }

func (m FakeServiceAccounts) ByToken(_ context.Context, token string) (admin.Principal, error) {
	roles, ok := strings.CutPrefix(token, "role:")
	if !ok {
		return admin.Principal{}, admin.ErrUnknownServiceAccount
	}
	p := admin.Principal{Kind: admin.ByServiceAccount, Name: "robot", Owner: "officer:ada"}
	for r := range strings.SplitSeq(roles, "+") {
		p.Assignments = append(p.Assignments, Must(rbac.ParseAssignment(r)))
	}
	return p, nil
}

func (m FakeServiceAccounts) ByCertificate(context.Context, [32]byte, [32]byte) (admin.Principal, error) {
	return admin.Principal{}, admin.ErrUnknownServiceAccount
}

func (m FakeServiceAccounts) ByMACKey(_ context.Context, made func(key []byte) bool) (admin.Principal, error) {
	if !made([]byte("good")) {
		return admin.Principal{}, admin.ErrUnknownServiceAccount
	}
	return admin.Principal{
		Kind: admin.ByServiceAccount, Name: "robot", Owner: "officer:ada", Assignments: []rbac.Assignment{{Role: rbac.RegistrationOfficer}},
	}, *m.fail
}

func fakeServiceAccount() admin.ServiceAccount {
	at := time.Unix(1790000000, 0).UTC()
	return admin.ServiceAccount{
		ID: ApprovalID, Name: "ci", Kind: admin.ServiceAccountToken, Roles: []rbac.Assignment{{Role: rbac.Signer, Key: "release"}},
		Owner: "officer:ada", Created: at, Expires: at.Add(time.Hour), LastUsed: at,
	}
}

func (m FakeServiceAccounts) List(context.Context) ([]admin.ServiceAccount, error) {
	return []admin.ServiceAccount{fakeServiceAccount()}, *m.fail
}

func (m FakeServiceAccounts) NewRenewableToken(
	_ context.Context, _ admin.Principal, name string, roles []rbac.Assignment, _, _ time.Duration,
) (string, admin.ServiceAccount, error) {
	one := fakeServiceAccount()
	one.Name, one.Roles = name, roles
	return "chy_" + ApprovalID + "_00", one, *m.fail
}

func (m FakeServiceAccounts) AddCertificate(
	_ context.Context, _ admin.Principal, name string, _, _ [32]byte, roles []rbac.Assignment, _ time.Duration,
) (admin.ServiceAccount, error) {
	one := fakeServiceAccount()
	one.Name, one.Kind, one.Roles = name, admin.ServiceAccountCertificate, roles
	return one, *m.fail
}

func (m FakeServiceAccounts) Revoke(_ context.Context, _ admin.Principal, id, _ string) error {
	if *m.fail == nil && id != ApprovalID {
		return &refusal.Error{Code: refusal.NoSuchItem, Field: "id", Detail: "there is no service account with this id"}
	}
	return *m.fail
}

// As sends a request with a token.
func (f *Fixture) As(token string, c Call) (status int, problem string) {
	c.Header = map[string]string{"Authorization": "Bearer " + token}
	if token == "" {
		c.NoToken, c.Header = true, nil
	}
	w := f.Do(c)
	var p struct{ Type string }
	if json.Unmarshal(w.Body.Bytes(), &p) == nil {
		problem = p.Type[strings.LastIndex(p.Type, "/")+1:]
	}
	return w.Code, problem
}

// SignatureID is that of the one signature that the fake has made.
var SignatureID = "01" + strings.Repeat("00", 31)

// ValidBodies are good enough to get past the permission.
var ValidBodies = map[string]string{
	sshapi.SignKey.Path:                    `{"public_key": "` + sshapi.Line(fakeprograms.SSHCertificates()[0].Key) + `"}`,
	sshapi.ImportKRL.Path:                  `{"krl": "` + base64.StdEncoding.EncodeToString(new(krl.List).Marshal(0)) + `"}`,
	sshapi.Revoke.Path:                     `{"serial": "` + fakeprograms.SSHSerial.String() + `"}`,
	"/api/v1/renewals":                     `{"serials": ["4f2a"], "start": "2027-01-02T03:04:05Z", "end": "2027-01-03T03:04:05Z"}`,
	"/api/v1/sign/cms":                     `{"sha256": "` + strings.Repeat("00", 32) + `"}`,
	"/api/v1/certificates/{serial}/revoke": `{"reason": "superseded"}`,
	"/api/v1/revocations":                  `{"serials": ["4f2a"], "reason": "superseded"}`,
	"/api/v1/revocations/coverage":         `{"serials": ["4f2a"], "reason": "unspecified"}`,
	"/api/v1/revocations/preview":          `{"serials": ["4f2a"]}`,
	"/api/v1/blocked-keys":                 `{"key": "` + strings.Repeat("ab", 32) + `", "reason": "lost"}`,
}

// BodyOf returns a valid body for a route.
func (f *Fixture) BodyOf(path string) string {
	if path == "/api/v1/certificates" {
		return f.IssueBody()
	}
	if b, ok := ValidBodies[path]; ok {
		return b
	}
	return "{}"
}

func (m FakeServiceAccounts) EndOverlap(ctx context.Context, by admin.Principal, id, reason string) error {
	return m.Revoke(ctx, by, id, reason)
}

func (m FakeServiceAccounts) RotateToken(
	ctx context.Context, by admin.Principal, id string, _ admin.Rotation,
) (string, admin.ServiceAccount, error) {
	return "chy_next", fakeServiceAccount(), m.Revoke(ctx, by, id, "")
}

func (m FakeServiceAccounts) RotateCertificate(
	ctx context.Context, by admin.Principal, id string, _, _ [32]byte, _ admin.Rotation,
) (admin.ServiceAccount, error) {
	return fakeServiceAccount(), m.Revoke(ctx, by, id, "")
}

func (m FakeServiceAccounts) RenewOwnToken(context.Context, string, time.Duration) (string, admin.ServiceAccount, error) {
	return "chy_next", fakeServiceAccount(), *m.fail
}

// fakeLineage finds a service account and a certificate for the one person that it knows.
type fakeLineage struct{}

func (fakeLineage) Find(_ context.Context, credential string, _ time.Time) (opsapi.Descendants, error) {
	if credential != "officer:ada" {
		return opsapi.Descendants{}, refusal.New(refusal.NotFound, "of", "there is no such credential")
	}

	ends := time.Unix(1790000000, 0).UTC()
	return opsapi.Descendants{Descendants: []lineage.Descendant{
		{Kind: lineage.ServiceAccountKind, ID: ApprovalID, Names: []string{"ci"}, Through: credential, Expires: ends},
		{Kind: lineage.CertificateKind, ID: "4f2a", Names: []string{"www.example.org"}, Through: "renewal of 51", Expires: ends},
	}}, nil
}
