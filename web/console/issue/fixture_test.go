package issue_test

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/x509"
	"errors"
	"html"
	"log/slog"
	"math/big"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/admin/sessions"
	"chancery/api/rbac"
	"chancery/audit"
	"chancery/ca"
	"chancery/ca/catalog"
	"chancery/ca/certprofile"
	"chancery/ca/csr"
	"chancery/ca/revocation"
	"chancery/ca/san"
	"chancery/ops/ra"
	"chancery/ops/requests"
	"chancery/test/fake/fakeprograms"
	"chancery/web/bodies"
	"chancery/web/console"
	"chancery/web/console/approvals"
	"chancery/web/console/issue"
	"chancery/web/console/kit"
	"chancery/web/console/services"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

const (
	earlierSerial = "4f2a"
	newSerial     = "5b3c"
	requestID     = "0123456789abcdef"
)

// fixture is a console with these handlers alone, and all that is behind them. Dan is signed in, and is a registration officer of the
// issuer "issuing". Only the profile smime needs approval.
type fixture struct {
	catalog.Storage   // only UnsavedKeys is called
	services.Proposer // not called
	ra.Authority      // only for forms
	ra.Inventory      // only Certificate is called
	ra.Revoker        // only RevokeListing and Delays are called

	t        *testing.T
	handler  http.Handler
	userList quorum.UserList

	request   *admin.Approval
	revokeErr error

	issued  []ca.Once
	revoked []revocation.Request
	keys    []catalog.PutBrowserKey
}

func newFixture(t *testing.T) *fixture {
	t.Parallel()

	roles := []rbac.Assignment{{Role: rbac.RegistrationOfficer, Issuer: "issuing"}}
	f := &fixture{t: t, userList: quorum.UserList{Version: 1, Officers: []quorum.Officer{{Name: "dan", Roles: roles}}}}
	userLists := func(context.Context) (admin.History, error) { return admin.History{Base: f.userList}, nil }
	pages := &issue.Handlers{
		RA: &ra.Service{
			Registry: f, Authority: f, Inventory: f, Revoker: f, Approvals: f,
			Lists: struct{ ra.Lists }{}, Archive: struct{ ra.Archive }{}, Compromises: fakeprograms.Compromises{},
			Drills: struct{ ra.Drills }{}, Importer: struct{ ra.Importer }{}, CRLImporter: struct{ ra.CRLImporter }{},
			Renewals: struct{ ra.Renewals }{},
		},
		Registry: f,
		Catalog:  &catalog.Catalog{Storage: f, Describe: func([]ca.StoredCertificate) []*ca.Certificate { return nil }, Write: f.Write},
		Drafts:   &approvals.Drafts{Approvals: f, Acts: f},
	}

	config := console.Config{
		Sessions: &kit.Sessions{Store: f, UserLists: userLists}, PublicURL: "https://ca.example", Log: slog.New(slog.DiscardHandler),
		Bodies: bodies.New(bodies.DefaultLimits(1 << 30)), Describer: requests.NewDescriber(requests.Sources{}),
	}
	f.handler = must(console.New(config, pages)).Handler()
	return f
}

func (f *fixture) Session(context.Context, sessions.ID) (sessions.Session, error) {
	entry, err := sessions.EntryDigest(f.userList, f.userList.Officers[0])
	now := time.Now()
	return sessions.Session{
		Kind: sessions.Officer, Subject: "dan", Entry: entry, Created: now, Seen: now, Authenticated: now, Form: "token",
	}, err
}

func (f *fixture) Write(_ context.Context, rowChanges ...audit.RowChange) error {
	for _, p := range rowChanges {
		f.keys = append(f.keys, p.(catalog.PutBrowserKey))
	}
	return nil
}

func (*fixture) UnsavedKeys(context.Context, string, time.Time) ([]ca.StoredCertificate, error) {
	return nil, nil
}

func (*fixture) Profiles(context.Context) (out []*certprofile.Profile, _ error) {
	for _, shipped := range certprofile.Shipped() {
		p := must(certprofile.Read(shipped.Name, shipped.JSON))
		p.Approval = p.Name == "smime"
		out = append(out, p)
	}
	return out, nil
}

func (*fixture) Issuers(context.Context) ([]ca.IssuerInfo, error) {
	return []ca.IssuerInfo{
		{Name: "issuing", Parent: "root"}, {Name: "root", Parent: "root"}, {Name: "old", Parent: "old", Adopted: true},
	}, nil
}

func (*fixture) IssuerFor(_ context.Context, _, issuer string) string {
	return cmp.Or(issuer, "issuing")
}

func (f *fixture) Admit(ctx context.Context, r ca.Request) (*certprofile.Profile, error) {
	return fakeprograms.Admit(must(f.Profiles(ctx)), r)
}

func (*fixture) Preview(_ context.Context, _ string, _ []byte, r ca.Request) (*ca.Preview, error) {
	return &ca.Preview{Issuer: r.Issuer}, nil
}

func (f *fixture) Show(context.Context, string) (*admin.Approval, error) { return f.request, nil }

func (f *fixture) IssueOnce(ctx context.Context, _ ca.Request, once ca.Once) (*ca.Certificate, error) {
	f.issued = append(f.issued, once)
	return f.Certificate(ctx, newSerial)
}

func (*fixture) Delays([]*ca.Certificate) []string { return nil }

func (f *fixture) RevokeListing(_ context.Context, r revocation.Request) ([]*ca.Certificate, error) {
	f.revoked = append(f.revoked, r)
	return nil, f.revokeErr
}

// Certificate finds one for old.example under any serial.
func (*fixture) Certificate(_ context.Context, serial string) (*ca.Certificate, error) {
	key := must(csr.GenerateKey("P-256"))
	template := &x509.Certificate{SerialNumber: big.NewInt(1), NotAfter: time.Now().Add(time.Hour)}
	return &ca.Certificate{
		Serial: serial[len(serial)-4:], Issuer: "issuing", Profile: "mtls", Names: []san.Name{{Value: "old.example"}},
		NotAfter: template.NotAfter, DER: must(x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)),
	}, nil
}

// page is a response.
type page struct {
	*httptest.ResponseRecorder
	t *testing.T
}

func (f *fixture) send(method, path, body string) page {
	r := httptest.NewRequest(method, "https://ca.example/console/"+path, strings.NewReader(body))
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	r.AddCookie(&http.Cookie{Name: kit.CookieName, Value: strings.Repeat("0", 64)})
	w := httptest.NewRecorder()
	f.handler.ServeHTTP(w, r)
	return page{w, f.t}
}

func (f *fixture) get(path string) page { return f.send(http.MethodGet, path, "") }

func (f *fixture) post(path string, pairs ...string) page {
	form := url.Values{kit.FormToken: {"token"}}
	for i := 0; i < len(pairs); i += 2 {
		form.Set(pairs[i], pairs[i+1])
	}
	return f.send(http.MethodPost, path, form.Encode())
}

func (p page) has(status int, texts ...string) page {
	p.t.Helper()
	if p.Code != status {
		p.t.Fatalf("status %d, want %d\n%s", p.Code, status, p.Body)
	}
	for _, text := range texts {
		if !strings.Contains(html.UnescapeString(p.Body.String()), text) {
			p.t.Errorf("the page lacks %q", text)
		}
	}
	return p
}

func (p page) lacks(text string) {
	p.t.Helper()
	if strings.Contains(p.Body.String(), text) {
		p.t.Errorf("the page has %q", text)
	}
}

func (p page) leadsTo(path string) {
	p.t.Helper()
	if to := p.has(http.StatusSeeOther).Header().Get("Location"); to != "/console/"+path {
		p.t.Errorf("it leads to %s, want /console/%s", to, path)
	}
}

func (*fixture) Derive(string, []byte) ([]string, error) { return nil, errors.ErrUnsupported }
