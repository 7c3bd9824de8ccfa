package mounts_test

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"chancery/admin"
	"chancery/api/rbac"
	"chancery/ca"
	"chancery/ca/certprofile"
	"chancery/ca/san"
	"chancery/enrol/mounts"
	"chancery/hsmstore/worker"
	"chancery/test/fake/device"
	"chancery/test/fake/stub"
	"chancery/test/kit/catest"
	"chancery/test/kit/expect"
)

func TestMain(m *testing.M) {
	worker.RunIfWorker()
	os.Exit(catest.Run(m))
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func errOf[T any](_ T, err error) error { return err }

func newKey() *ecdsa.PrivateKey { return must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader)) }

const mountPolicy = `{
		"roles": {"web": {"requesters": ["machine:shop"], "names": ["dns:*.{account}.example"], "max_ttl": "1d"}},
		"intermediate": {"issuer": "root", "requesters": ["machine:shop"], "permit": ["dns:shop.example"]}}`

// fixture is a mount on the shared CA, with a caller and an order that it accepts.
type fixture struct {
	*mounts.Service
	t        *testing.T
	ca       *catest.CA
	mount    *mounts.Mount
	caller   mounts.Caller
	order    mounts.Order
	accounts []admin.ServiceAccount
	cert     *ca.Certificate // the last one issued
}

func newFixture(t *testing.T) *fixture {
	f := &fixture{t: t, ca: catest.Shared(t), mount: must(mounts.ReadMount("pki", []byte(mountPolicy)))}
	f.caller.Principal = admin.Principal{Kind: admin.ByServiceAccount, Name: "shop", Assignments: []rbac.Assignment{{Role: rbac.Enroller}}}
	f.order = mounts.Order{Role: "web", CSR: csrFor("www.shop.example"), Names: []san.Name{must(san.Typed("www.shop.example"))}}

	f.Service = mounts.New(mounts.Config{
		CA: f.ca.Authority.Authority, Revoker: f.ca.Authority.Revoker, Now: f.ca.Now,
		Accounts: stub.LiveServiceAccounts(func(context.Context, time.Time) ([]admin.ServiceAccount, error) { return f.accounts, nil }),
	})
	return f
}

func csrFor(commonName string) []byte { return device.CSR(newKey(), device.Named(commonName), "") }

func (f *fixture) issue() {
	f.cert = must(f.Issue(f.t.Context(), f.caller, f.mount, f.order)).Certificate
}

func (f *fixture) signCA() {
	f.cert = must(f.SignIntermediate(f.t.Context(), f.caller, f.mount, f.order)).Certificate
}

func (f *fixture) revoke() error {
	return errOf(f.Revoke(f.t.Context(), f.caller, f.mount, f.cert.Serial))
}

type refusalCase struct {
	name, reason string
	change       func(*fixture)
}

// runRefusals checks that a call fails after each change, and neither signs nor records anything.
func runRefusals(t *testing.T, cases []refusalCase, setup func(*fixture), call func(*fixture) error) {
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			f := newFixture(t)
			setup(f)
			c.change(f)
			f.ca.Untouched(t, func() { expect.Error(t, "the request", call(f), c.reason) })
		})
	}
}

// orderRefusals apply both to roles and to intermediate CAs.
var orderRefusals = []refusalCase{
	{"auditor", "lacks the role", func(f *fixture) { f.caller.Assignments[0].Role = rbac.Auditor }},
	{"role for another issuer", "lacks the role", func(f *fixture) { f.caller.Assignments[0].Issuer = "limited" }},
	{"role for another profile", "lacks the role", func(f *fixture) { f.caller.Assignments[0].Profile = "tls-server" }},
	{"unlisted caller", "among its requesters", func(f *fixture) { f.caller.Name = "blog" }},
	{"another issuer", "issues by", func(f *fixture) { f.order.Issuer = "limited" }},
	{"expiry in the past", "would have expired already", func(f *fixture) { f.order.TTL = -time.Second }},
}

func TestIssueRefuses(t *testing.T) {
	cases := slices.Concat(orderRefusals, []refusalCase{
		{"unknown role", "unknown role", func(f *fixture) { f.order.Role = "db" }},
		{"no CSR", "generates no keys", func(f *fixture) { f.order.CSR = nil }},
		{"common name in the CSR", "CN=www.blog.example not allowed", func(f *fixture) { f.order.CSR = csrFor("www.blog.example") }},
		{"second name", "dns:www.blog.example not allowed", func(f *fixture) {
			f.order.Names = append(f.order.Names, must(san.Typed("www.blog.example")))
		}},
	})
	runRefusals(t, cases, (*fixture).issue, func(f *fixture) error { return errOf(f.Issue(t.Context(), f.caller, f.mount, f.order)) })
}

func TestIssueCapsLifetime(t *testing.T) {
	f := newFixture(t)
	f.order.TTL = 48 * time.Hour
	f.issue()

	if limit := f.ca.Now().Add(24 * time.Hour); f.cert.NotAfter.After(limit) {
		t.Errorf("the certificate expires at %s, want by %s", f.cert.NotAfter, limit)
	}
}

func TestSignIntermediateRefuses(t *testing.T) {
	cases := slices.Concat(orderRefusals, []refusalCase{
		{"no standing approval", "signs no CAs", func(f *fixture) { f.mount.Intermediate = nil }},
	})
	sign := func(f *fixture) error { return errOf(f.SignIntermediate(t.Context(), f.caller, f.mount, f.order)) }
	runRefusals(t, cases, (*fixture).signCA, sign)
}

func TestRevokeRefuses(t *testing.T) {
	f := newFixture(t)
	f.issue()
	expect.ErrorIs(t, "revoking the caller's own certificate", f.revoke(), nil)

	runRefusals(t, []refusalCase{
		{"another requester", "did not request", func(f *fixture) { f.caller.Name = "blog" }},
		{"requester without the role", "lacks the role", func(f *fixture) { f.caller.Assignments = nil }},
		{"another profile", "not found at this mount", func(f *fixture) { f.mount.Roles["web"].Profile = "tls-server" }},
		{"another issuer", "not found at this mount", func(f *fixture) { f.mount.Issuer = "limited" }},
		{"issuing CA", "officers vote on the revocation", func(f *fixture) {
			f.caller.Assignments[0].Role = rbac.RegistrationOfficer
			der := must(f.ca.Authority.Registry.ChainWithRoot("limited"))[0]
			f.cert = must(f.ca.Authority.Inventory.CertificateByDER(t.Context(), der))
		}},
		{"key of another account", "another service account", func(f *fixture) {
			key := sha256.Sum256(must(x509.ParseCertificate(f.cert.DER)).RawSubjectPublicKeyInfo)
			f.accounts = []admin.ServiceAccount{{Name: "wiki"}, {Name: "blog", Kind: admin.ServiceAccountCertificate, Secret: key}}
		}},
	}, (*fixture).issue, (*fixture).revoke)
}

func TestReadMountRefuses(t *testing.T) {
	expect.ErrorIs(t, "the unchanged mount", errOf(mounts.ReadMount("pki", []byte(mountPolicy))), nil)

	for _, c := range []struct{ from, to, reason string }{
		{`"max_ttl"`, `"ttl": "2d", "max_ttl"`, "longer than max_ttl"},
		{`["machine:shop"], "names"`, `[], "names"`, "requesters is empty"},
		{`["machine:shop"], "permit"`, `["machine:*"], "permit"`, "must name a service account"},
		{`["dns:shop.example"]`, `[]`, "permit is empty"},
		{`"permit"`, `"max_ttl": "31d", "permit"`, "must be at most"},
	} {
		text := strings.Replace(mountPolicy, c.from, c.to, 1)
		expect.Error(t, c.to, errOf(mounts.ReadMount("pki", []byte(text))), c.reason)
	}
}

func TestRoleRefusesProfileWithoutItsNames(t *testing.T) {
	profile := must(certprofile.Read("tls-server", certprofile.ShippedProfiles()["tls-server"]))
	for rule, reason := range map[string]string{"dns:*.": "", "email:*@": "takes no email"} {
		m := must(mounts.ReadMount("pki", []byte(strings.Replace(mountPolicy, "dns:*.", rule, 1))))
		expect.Outcome(t, rule, m.Roles["web"].CheckProfile(profile), reason)
	}
}
