package consoletest

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"crypto/x509"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/big"
	"slices"
	"strings"
	"sync"
	"time"

	"chancery/admin"
	"chancery/admin/policy"
	"chancery/admin/quorum"
	"chancery/admin/sessions"
	"chancery/api"
	"chancery/audit"
	"chancery/ca"
	"chancery/ca/certprofile"
	"chancery/ca/revocation"
	"chancery/feature/healthcheck"
	"chancery/hsmstore"
	"chancery/internal/refusal"
	"chancery/ops/health"
	"chancery/signing"
	"chancery/signing/examine"
)

func (f *FakeCA) Evidence(_ context.Context, c *ca.Certificate) (audit.Evidence, error) {
	if f.Lint == "" {
		return nil, audit.ErrNotFound
	}
	return audit.Evidence{{Name: "request", Value: f.Lint}, {Name: "order", Value: ACMEID},
		{Name: "profile", Value: c.Profile + " " + f.Lint}, {Name: "lint-notice", Value: f.Lint}, {Name: "odd", Value: f.Lint}}, nil
}

func (f *FakeCA) RevokeFound(ctx context.Context, r revocation.BulkRequest, q ca.Query) (res revocation.BulkResult, err error) {
	if f.StopsWith != nil {
		return *f.StopsWith, audit.ErrUnavailable
	}

	q.Limit = 100_000
	found, err := f.Certificates(ctx, q)
	for _, c := range found.Certificates {
		if err := cmp.Or(r.May(c), r.Counted(c)); err != nil {
			res.Failed = append(res.Failed, revocation.BulkFailure{Serial: c.Serial, Err: err})
			continue
		}

		var already *refusal.Error
		err := f.Revoke(ctx, revocation.Request{
			Issuer: c.Issuer, Serial: c.Serial, Reason: r.Reason, Comment: r.Comment, Requester: r.Requester, Client: r.Client,
		})
		switch {
		case errors.As(err, &already):
			res.Already++
		case err != nil:
			return res, err
		default:
			res.Revoked++
		}
	}

	return res, err
}

// Preview makes a certificate as long as the profile says.
func (f *FakeCA) Preview(_ context.Context, name string, text []byte, r ca.Request) (*ca.Preview, error) {
	p, err := certprofile.Read(name, text)
	if err != nil {
		return nil, err
	}

	csr, err := x509.ParseCertificateRequest(r.CSR)
	if err != nil || len(csr.DNSNames) == 0 {
		return nil, &refusal.Error{Code: refusal.BadCSR, Field: "csr", Detail: "it has no name"}
	}

	key, issuer := SigningCA()
	t := &x509.Certificate{
		SerialNumber: big.NewInt(7), DNSNames: csr.DNSNames, NotBefore: Start, NotAfter: Start.Add(time.Duration(p.Validity)),
		KeyUsage: x509.KeyUsageDigitalSignature,
	}
	der, err := x509.CreateCertificate(rand.Reader, t, issuer, csr.PublicKey, key)
	return &ca.Preview{DER: der, Issuer: "issuing", Notices: []string{"w_a_notice"}}, err
}

func (s *FakeSessions) Views(_ context.Context, kind, subject string) ([]sessions.View, error) {
	s.Mu.Lock()
	defer s.Mu.Unlock()
	return s.SavedViews[kind+subject], s.Err
}

// view keeps or drops a view; the lock is held.
func (s *FakeSessions) view(p audit.RowChange) {
	if s.SavedViews == nil {
		s.SavedViews = map[string][]sessions.View{}
	}

	drop := func(who, name string) {
		s.SavedViews[who] = slices.DeleteFunc(slices.Clone(s.SavedViews[who]), func(v sessions.View) bool { return v.Name == name })
	}
	switch p := p.(type) {
	case sessions.PutView:
		drop(p.Kind+p.Subject, p.Name)
		s.SavedViews[p.Kind+p.Subject] = append(s.SavedViews[p.Kind+p.Subject], p.View)
	case sessions.DropView:
		drop(p.Kind+p.Subject, p.Name)
	}
}

// fakePolicies keeps versions in memory.
type fakePolicies struct {
	mu   sync.Mutex
	Docs []policy.Document // oldest first
}

func (p *fakePolicies) InForce(context.Context) (*policy.Set, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return policy.NewSet(slices.DeleteFunc(slices.Clone(p.Docs), func(d policy.Document) bool { return d.State != policy.Active })...), nil
}

func (p *fakePolicies) Versions(_ context.Context, kind, name string) (out []policy.Document, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, d := range slices.Backward(p.Docs) {
		if d.Kind == kind && (name == d.Name ||
			name == "" && !slices.ContainsFunc(out, func(o policy.Document) bool { return o.Name == d.Name })) {
			out = append(out, d)
		}
	}
	return out, nil
}

func (p *fakePolicies) Canonical(kind, name string, text []byte) ([]byte, error) {
	v := jsontext.Value(slices.Clone(text))
	if err := v.Canonicalize(); err != nil {
		return nil, &refusal.Error{Field: "document", Detail: "it is no proper JSON"}
	}

	check := map[string]policy.Check{
		ca.ProfilePolicy: ca.CheckProfile, ca.IssuerPolicy: ca.CheckSettings, signing.PolicyKind: func(_ string, b []byte) error {
			_, err := signing.ReadPolicy(b)
			return err
		},
	}[kind]
	if check != nil {
		if err := check(name, v); err != nil {
			return nil, refusal.New(refusal.BadDocument, "document", "%s", err)
		}
	}

	return v, nil
}

func (p *fakePolicies) Write(ctx context.Context, kind, name string, text []byte, author string) (policy.Document, error) {
	have, _ := p.Versions(ctx, kind, name)
	p.mu.Lock()
	defer p.mu.Unlock()
	d := policy.Document{Kind: kind, Name: name, Version: 1, State: policy.Draft, JSON: text, Author: author, Made: Start}
	if len(have) > 0 {
		d.Version = have[0].Version + 1
	}
	p.Docs = append(p.Docs, d)
	return d, nil
}

// fakeSigning has two keys, and signatures of them.
type fakeSigning struct {
	Evil      string
	Approvers *quorum.Panel // of release-signing
}

func (s *fakeSigning) List(context.Context) ([]signing.KeyView, error) {
	return []signing.KeyView{
		{
			Name: "release-signing", Purpose: audit.PurposeCode, Algorithm: "RSA-3072", SPKI: []byte("spki of release-signing"),
			Formats: []string{"pe", "jar" + s.Evil},
			Policy: &signing.Policy{Approval: true, Requesters: []string{"machine:ci" + s.Evil}, PerHour: 1200, Total: 5, MaxSize: 9,
				Hours:  &signing.Hours{From: "08:00", To: "18:00", Days: []string{"mon"}},
				Claims: map[string][]string{"ref" + s.Evil: {"main"}}, Stamp: "always", UserID: s.Evil, Approvers: s.Approvers},
		},
		{
			Name: "contracts", Purpose: audit.PurposeDocument, Algorithm: "P-256", SPKI: []byte("c"), Formats: []string{"pdf"},
			Policy: &signing.Policy{},
		},
	}, nil
}

func (s *fakeSigning) Newest(_ context.Context, before uint64, _ int, may func(string) bool) (out []signing.Made, next uint64, err error) {
	if before == 0 && may("release-signing") {
		file := [32]byte(Hash(make([]byte, 32))) // the file of fakeReleases
		return []signing.Made{{Done: 11, Key: "release-signing", Format: "pe" + s.Evil, Digest: file, At: Start}}, 11, nil
	}
	return nil, 0, nil
}

// fakeService is a server with a target that takes notices and one that does not.
type fakeService struct {
	Evil  string
	Tried []string
}

func (s *fakeService) Settings() api.Settings {
	return api.Settings{
		Version: "1.2.3" + s.Evil, Node: "node-1" + s.Evil, Started: Start.Add(-time.Hour), Notices: []string{"ops", "away"},
		Values: []api.Setting{
			{Key: "database", Value: "postgres://ca:xxxxx@db/ca" + s.Evil, Source: "chancery.yaml, line 7" + s.Evil},
			{Key: "ledger.sweep", Value: "10s", Source: "default"}},
	}
}

func (s *fakeService) TestNotification(_ context.Context, target string) (bool, error) {
	s.Tried = append(s.Tried, target)
	if target == "away" {
		return true, errors.New("connection refused" + s.Evil)
	}
	return target == "ops", nil
}

// examined evaluates a file by its content: "good" or anything else.
func examined(ctx context.Context, requester string, u signing.Upload, signature func() ([]byte, error)) (*examine.Report, error) {
	b, err := io.ReadAll(io.LimitReader(u.Body, 1001))
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	if err != nil {
		return nil, signing.ErrCutOff
	}
	if len(b) > 1000 {
		return nil, &refusal.Error{Code: refusal.TooLarge, Detail: "the file is longer than 1000 octets"}
	}

	detached, err := signature()
	if err != nil {
		return nil, err
	}
	if bytes.Equal(b, []byte("unsigned")) {
		return &examine.Report{Problem: "there is no signature in it"}, nil
	}

	good := bytes.HasPrefix(b, []byte("good"))
	return &examine.Report{
		Format: "cms", Valid: good, Signatures: []examine.Judgment{
			{
				Valid: good, Signer: string(b), Serial: "4f2a", Time: Start, StampedBy: string(detached), Revocation: "good",
				Notes: []string{requester}, Ledger: &examine.Entry{Index: 11},
			},
		},
	}, nil
}

// daily fills in what a console for daily work needs.
func (f *Fixture) daily(c *Backend) {
	f.Policies, f.Signer, f.Service = &fakePolicies{}, &fakeSigning{}, &fakeService{}
	f.Policies.Docs = []policy.Document{
		{
			Kind: signing.PolicyKind, Name: "release-signing", Version: 1, State: policy.Active, JSON: []byte(`{"approval":true}`),
			Author: "officer:bob", Made: Start.Add(-time.Hour), Leaf: 3,
		},
	}

	f.Backup.RecipientStatus = hsmstore.RecipientStatus{
		Name: "far", Serial: "ab12", Label: "far-1", Keys: 6,
		Missing: []string{"release-signing"},
	}
	f.BackupChecks = []hsmstore.BackupCheck{
		{Key: "issuing", OK: true, Millis: 12}, {Key: "root", Why: "the token refused the blob", Millis: 3},
	}
	c.RootSHA256 = strings.TrimSuffix(strings.Repeat("AB:", 32), ":")
}

// AskToSign asks the officers for a signature.
func (f *Fixture) AskToSign(requester string) *admin.Approval {
	return f.Approvals.Put(requester, admin.SignFile, fmt.Sprintf(
		`{"key":"release-signing","requester":%q,"statement":{"format":"pe","hash":"sha256","digest":%[2]q,"artefact":%[2]q,`+
			`"size":123456,"fields":{"description":"setup"}}}`, requester, strings.Repeat("A", 43)+"="), "sign-file x")
}

// fakeHealth evaluates the cluster of the fixture.
type fakeHealth struct{ f *Fixture }

func (h fakeHealth) Report(context.Context) *health.Report {
	facts := &health.Facts{Now: Start, HSMsReady: true, HSMs: h.f.HSMs, Keys: h.f.Keys}
	facts.Issuers = []health.Issuer{{
		Name: "issuing", Key: "issuing", NotAfter: Start.AddDate(5, 0, 0),
		CRLs: []ca.CRLRecord{{Number: 1, ThisUpdate: Start, NextUpdate: Start.AddDate(0, 0, 1)}},
	}}
	facts.Routes = []healthcheck.Route{{Profile: "tls-server", Issuer: "issuing", Requests: true}}
	facts.Recipients = []health.Recipient{h.f.Backup}
	facts.Recipients[0].Has = map[string]uint64{}
	for _, k := range facts.Keys {
		if !slices.Contains(h.f.Backup.Missing, k.Name) && h.f.LeftOut[k.Name] == "" {
			facts.Recipients[0].Has[k.Name] = 10
		}
	}
	facts.LeftOut = map[string]string{"probe-hsm-a": "it lives and goes with its member"}
	maps.Copy(facts.LeftOut, h.f.LeftOut)
	facts.VendorBackups = h.f.VendorBackups

	r := health.Evaluate(facts)
	r.Findings = append(r.Findings, h.f.Findings...)
	return r
}

func (h fakeHealth) Recent(ctx context.Context) *health.Report { return h.Report(ctx) }
