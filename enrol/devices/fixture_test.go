package devices_test

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"log/slog"
	"os"
	"strings"
	"testing"
	"time"

	"chancery/admin"
	"chancery/admin/policy"
	"chancery/admin/workload"
	"chancery/api/rbac"
	"chancery/ca"
	"chancery/ca/credential"
	"chancery/ca/revocation"
	"chancery/enrol/devices"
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

const (
	hostName = "sw1.net.example"
	apiToken = "the-token"

	provisionerPolicy = `{"protocols": ["est", "scep"], "renewal": true,
		"names": ["dns:*.net.example", "upn:*@net.example", "subject:OU=lab"],
		"service_accounts": {"requesters": ["machine:sw*"], "names": ["dns:{account}.net.example"]},
		"jamf": {"requesters": ["machine:sw1"], "names": ["dns:{serial}.net.example"]}}`
)

// fixture is a service on the shared CA, and one device. The service reads the fields at each request, so tests can change them.
type fixture struct {
	*devices.Service
	t      *testing.T
	ca     *catest.CA
	config devices.Config

	now       time.Time
	policy    policy.Document
	caller    admin.Principal // creates invitations, and holds apiToken
	callerErr error           // returned when the creator of an invitation is looked up

	key     *ecdsa.PrivateKey
	asks    x509.CertificateRequest
	invited devices.Invited
	cert    *ca.Certificate
}

func newFixture(t *testing.T) *fixture {
	f := &fixture{t: t, ca: catest.Shared(t), now: time.Now().Add(time.Hour), key: newKey(), asks: device.Named(hostName, hostName)}
	f.policy = policy.Document{Kind: devices.PolicyKind, Name: "net", JSON: []byte(provisionerPolicy)}
	f.caller = admin.Principal{Kind: admin.ByServiceAccount, Name: "sw1", Assignments: []rbac.Assignment{{Role: rbac.RegistrationOfficer}}}

	now := func() time.Time { return f.now }
	f.config = devices.Config{
		CA: f.ca.Authority.Authority, Revoker: f.ca.Authority.Revoker, Ledger: f.ca.Ledger, Storage: f.ca.DB.Invitations(),
		Accounts: accounts{f: f}, Now: now, Log: slog.New(slog.DiscardHandler),
		Credentials: &credential.Checker{Inventory: f.ca.Authority.Inventory, Now: now},
		Policies:    stub.Book{Policies: f.inForce, Entry: &f.policy.Leaf},
		Creators:    stub.Creators(func(context.Context, admin.Creator) (admin.Principal, error) { return f.caller, f.callerErr }),
	}
	f.Service = devices.New(f.config)
	return f
}

func (f *fixture) inForce(context.Context) (*policy.Set, error) { return policy.NewSet(f.policy), nil }

// accounts has one service account, which is the fixture's caller.
type accounts struct {
	workload.ServiceAccounts
	f *fixture
}

func (a accounts) ByToken(_ context.Context, token string) (admin.Principal, error) {
	if token != apiToken {
		return admin.Principal{}, admin.ErrUnknownServiceAccount
	}
	return a.f.caller, nil
}

func (f *fixture) editPolicy(from, to string) {
	f.policy.JSON = []byte(strings.Replace(string(f.policy.JSON), from, to, 1))
}

// recreateProvisioner acts as if the provisioner had been retired and activated again.
func (f *fixture) recreateProvisioner() { f.policy.Leaf = f.ca.Ledger.Head().Size }

func (f *fixture) provisioner() *devices.Provisioner {
	return must(devices.Read(f.policy.Name, f.policy.JSON))
}

func (f *fixture) request() devices.Request {
	return devices.Request{Provisioner: f.provisioner(), Protocol: devices.EST, CSR: device.CSR(f.key, f.asks, "")}
}

func (f *fixture) invite() (err error) {
	f.invited, err = f.Invite(f.t.Context(), f.caller, devices.Options{Names: []string{hostName}})
	return err
}

// enrol requests a certificate with the result of an authentication.
func (f *fixture) enrol(e *devices.Entitlement, err error) error {
	if err != nil {
		return err
	}
	f.cert, err = f.Enrol(f.t.Context(), f.request(), e)
	return err
}

func (f *fixture) enrolByPassword() error {
	return f.enrol(f.ByPassword(f.t.Context(), f.provisioner(), f.invited.Secret))
}

func (f *fixture) enrolByAccount() error {
	return f.enrol(f.ByAccount(f.t.Context(), f.provisioner(), apiToken))
}

func (f *fixture) renew() error {
	return f.enrol(f.ByCertificate(f.t.Context(), f.provisioner(), f.cert.DER))
}

func (f *fixture) revokeCertificate() { f.ca.Revoke(f.t, f.cert.Serial, ca.CessationOfOperation) }

func (f *fixture) revokeInvitation() error {
	return f.Revoke(f.t.Context(), f.caller, f.invited.ID, "")
}

func (f *fixture) block(key *ecdsa.PrivateKey) {
	change := revocation.KeyChange{Key: sha256.Sum256(must(x509.MarshalPKIXPublicKey(key.Public()))), Reason: "stolen", Requester: "test"}
	expect.ErrorIs(f.t, "BlockKey", f.ca.Authority.Revoker.BlockKey(f.t.Context(), change), nil)
}

// accepts runs steps that must succeed.
func (f *fixture) accepts(steps ...func() error) {
	f.t.Helper()
	for i, step := range steps {
		if err := step(); err != nil {
			f.t.Fatalf("step %d: got the error %q, want none", i+1, err)
		}
	}
}

// refuses checks that a call fails for a reason, and neither signs nor records anything.
func (f *fixture) refuses(reason string, call func() error) {
	f.t.Helper()
	f.ca.Untouched(f.t, func() { expect.Error(f.t, "the request", call(), reason) })
}

type refusalCase struct {
	name, reason string
	change       func(*fixture)
}
