package devices_test

import (
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"testing"
	"time"

	"chancery/api/rbac"
	"chancery/ca/credential"
	"chancery/enrol/devices"
	"chancery/test/kit/catest"
	"chancery/test/kit/expect"
)

func TestEnrolByAccountRefuses(t *testing.T) {
	f := newFixture(t)
	f.accepts(f.enrolByAccount)
	expect.Error(t, "a wrong token", errOf(f.ByAccount(t.Context(), f.provisioner(), "wrong")), "nor a valid API token")

	for _, c := range []refusalCase{
		{"auditor", "lacks the role", func(f *fixture) { f.caller.Assignments[0].Role = rbac.Auditor }},
		{"role for another issuer", "lacks the role", func(f *fixture) { f.caller.Assignments[0].Issuer = "limited" }},
		{"unlisted account", "does not list", func(f *fixture) { f.caller.Name = "printer" }},
		{"no accounts", "does not list", func(f *fixture) { f.policy.JSON = []byte(`{"protocols": ["est"], "names": ["*"]}`) }},
		{"second name", "may not have dns:sw2", func(f *fixture) { f.asks.DNSNames = []string{hostName, "sw2.net.example"} }},
		{"another common name", "may not have subject:CN=sw2", func(f *fixture) { f.asks.Subject.CommonName = "sw2.net.example" }},
		{"name beyond the provisioner", "does not allow", func(f *fixture) { f.editPolicy("dns:*.net", "dns:*.lab") }},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := newFixture(t)
			c.change(f)
			f.refuses(c.reason, f.enrolByAccount)
		})
	}
}

func TestRenewalRefuses(t *testing.T) {
	for _, c := range []refusalCase{
		{"foreign certificate", devices.ErrForeign.Detail, func(f *fixture) { f.cert.DER = newFactory().root.Raw }},
		{"certificate of an account", "send its API token", func(f *fixture) { f.accepts(f.enrolByAccount) }},
		{"certificate from the API", "provisioner net did not issue it", func(f *fixture) {
			f.cert = f.ca.Issue(f.t, f.ca.Authority, f.request().CSR)
		}},
		{"another provisioner", "provisioner other did not issue it", func(f *fixture) { f.policy.Name = "other" }},
		{"new provisioner of the same name", "was retired", (*fixture).recreateProvisioner},
		{"renewal off", "has renewal off", func(f *fixture) { f.editPolicy("true", "false") }},
		{"provisioner moved to Intune", "has renewal off", func(f *fixture) { f.useIntune() }},
		{"revoked", "is revoked", (*fixture).revokeCertificate},
		{"expired", "not valid now", func(f *fixture) { f.now = f.cert.NotAfter.Add(time.Second) }},
		{"second name", "asks for dns:sw2", func(f *fixture) { f.asks.DNSNames = []string{hostName, "sw2.net.example"} }},
		{"name no longer allowed", "does not allow", func(f *fixture) { f.editPolicy("dns:*.net", "dns:*.lab") }},
		{"hourly limit", "within an hour", func(f *fixture) {
			for range credential.RenewalsPerHour - 1 {
				f.accepts(f.renew)
			}
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := newFixture(t)
			f.accepts(f.invite, f.enrolByPassword, f.renew)
			c.change(f)
			f.refuses(c.reason, f.renew)
		})
	}
}

func TestRenewalRefusesCertificateRevokedMeanwhile(t *testing.T) {
	f := newFixture(t)
	f.accepts(f.invite, f.enrolByPassword)
	entitlement := must(f.ByCertificate(t.Context(), f.provisioner(), f.cert.DER))

	f.revokeCertificate()
	expect.Error(t, "Enrol", f.enrol(entitlement, nil), "revoked during its renewal")
}

// factory is the CA of a manufacturer, with the key and the certificate template of one device.
type factory struct {
	rootKey, deviceKey *ecdsa.PrivateKey
	root               *x509.Certificate
	template           x509.Certificate
}

func newFactory() *factory {
	m := &factory{rootKey: newKey(), deviceKey: newKey()}
	end := time.Now().AddDate(1, 0, 0)
	root := &x509.Certificate{Subject: pkix.Name{CommonName: "Factory"}, NotAfter: end, IsCA: true, BasicConstraintsValid: true}
	m.root = must(x509.ParseCertificate(must(x509.CreateCertificate(rand.Reader, root, root, m.rootKey.Public(), m.rootKey))))
	m.template = x509.Certificate{Subject: pkix.Name{SerialNumber: "sw1"}, NotAfter: end, BasicConstraintsValid: true}
	return m
}

func (f *fixture) trust(m *factory, serials string) {
	const text = `{"protocols": ["est"], "names": ["*"],
		"manufacturers": [{"roots": %q, "serials": [%q], "names": ["dns:{serial}.net.example"]}]}`
	f.policy.JSON = fmt.Appendf(nil, text, catest.PEM("CERTIFICATE", m.root.Raw), serials)
}

func (f *fixture) enrolByManufacturer(m *factory) func() error {
	return func() error {
		der := must(x509.CreateCertificate(rand.Reader, &m.template, m.root, m.deviceKey.Public(), m.rootKey))
		return f.enrol(f.ByManufacturer(f.t.Context(), f.provisioner(), must(x509.ParseCertificates(der))))
	}
}

func TestEnrolByManufacturerRefuses(t *testing.T) {
	for _, c := range []struct {
		name, reason string
		change       func(*fixture, *factory)
	}{
		{"another root", "unknown authority", func(f *fixture, _ *factory) { f.trust(newFactory(), "*") }},
		{"unlisted serial", "does not list the serial", func(f *fixture, m *factory) { f.trust(m, "sw2") }},
		{"expired", "expired", func(f *fixture, m *factory) { m.template.NotAfter = f.now.Add(-time.Minute) }},
		{"CA certificate", "must be a device's", func(_ *fixture, m *factory) { m.template.IsCA = true }},
		{"no serial", "must be a device's", func(_ *fixture, m *factory) { m.template.Subject = pkix.Name{CommonName: "sw1"} }},
		{"serial with a dot", "cannot be made with", func(_ *fixture, m *factory) { m.template.Subject.SerialNumber = "sw1.core" }},
		{"name of another device", "asks for dns:sw1", func(_ *fixture, m *factory) { m.template.Subject.SerialNumber = "sw2" }},
		{"blocked key", "does not authorize enrolment: its key has been blocked", func(f *fixture, m *factory) { f.block(m.deviceKey) }},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := newFixture(t)
			m := newFactory()
			f.trust(m, "*")
			f.accepts(f.enrolByManufacturer(m))

			c.change(f, m)
			f.refuses(c.reason, f.enrolByManufacturer(m))
		})
	}
}

func TestRenewalRefusesDelistedDevice(t *testing.T) {
	f := newFixture(t)
	m := newFactory()
	f.trust(m, "sw1")
	f.accepts(f.enrolByManufacturer(m), f.renew)

	f.trust(m, "sw2")
	f.refuses("no longer lists", f.renew)

	f.trust(newFactory(), "sw1")
	f.refuses("no longer lists", f.renew)
}
