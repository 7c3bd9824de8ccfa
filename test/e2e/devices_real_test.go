package e2e

import (
	"bytes"
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"chancery/ca/san"
	"chancery/internal/dn"
	"chancery/test/fake/device"
	"chancery/test/fake/fakeintune"
	"chancery/test/kit/expect"
	"chancery/test/kit/site"
	"chancery/test/kit/story"
)

// withAnotherKey returns the same CA as a device with another key meets it.
func (f *fleet) withAnotherKey() *fleet {
	other := *f
	other.key = must1(rsa.GenerateKey(rand.Reader, 2048))
	return &other
}

// withSubject returns a request for a subject like /CN=a/OU=b.
func withSubject(subject string) x509.CertificateRequest {
	return x509.CertificateRequest{RawSubject: must1(must1(dn.Parse(subject)).DER())}
}

func TestDevices_AsTheyReallyAsk(whole *testing.T) {
	whole.Parallel()
	t := story.Of(whole)

	intune := fakeintune.New(t)
	secret := site.SecretFile(t, t.TempDir(), "intune", fakeintune.Secret)
	f := newFleet(site.NewKMS(t, "", "enrol:\n  intune_secrets:\n    "+fakeintune.ClientID+": file:"+secret+"\n"))
	f.invite("default", ownHost) // which generates the key
	f.PutInForce(map[string]string{
		"profiles/own": `{"keys": ["RSA-2048"], "validity": "30d", "subject": {"common_name": "any"}, "names": {"kinds": ["dns"]},
			"key_usage": ["digitalSignature"], "ext_key_usage": ["clientAuth"], "policies": [{"id": "1.3.6.1.4.1.32473.1"}],
			"extensions": [{"id": "1.3.6.1.4.1.32473.2", "value": "BQA="}]}`,
		"enrolments/own": `{"protocols": ["est", "scep"], "profile": "own", "names": ["*"], "scep": {"per_second": 10000}}`,
		"enrolments/macs": `{"protocols": ["scep"], "profile": "managed-device", "names": ["subject:CN=*", "subject:OU=*"],
			"scep": {"per_second": 10000}, "jamf": {"requesters": ["machine:jamf/*"], "names": ["subject:CN={serial}"]}}`,
		"enrolments/intune": `{"protocols": ["scep"], "profile": "managed-device", "intune": ` + intune.Settings() + `,
			"names": ["subject:CN=*", "email:*@net.example", "upn:*@net.example", "uri:IntuneDeviceId://*", "uri:EntraId://*",
				"uri:ID:Microsoft Endpoint Manager:GUID:*"]}`,
	})
	own := "CN=" + ownHost + " [dns:" + ownHost + "]"

	t.Step("the challenge is spelled as libest looks for it, on both ports", func() {
		for _, address := range []string{f.estURL("own"), f.URL("/.well-known/est/own")} {
			u := must1(url.Parse(address))
			config := f.Client().Transport.(*http.Transport).TLSClientConfig.Clone()
			config.NextProtos = nil
			conn := must1(tls.Dial("tcp", u.Host, config))
			must1(fmt.Fprintf(conn, "POST %s/simpleenroll HTTP/1.1\r\nHost: %s\r\nConnection: close\r\n\r\n", u.Path, u.Host))
			expect.Contains(t, "the answer without a password", string(must1(io.ReadAll(conn))), "\r\nWWW-Authenticate: Basic ")
			conn.Close()
		}
	})
	t.Step("a request may repeat all extensions of the old certificate", func() {
		for _, protocol := range []string{"est", "scep"} {
			old := f.enrolled(protocol, "own", ownHost)
			copied := x509.CertificateRequest{RawSubject: old.RawSubject, ExtraExtensions: old.Extensions}
			f.named(own)(f.enrol(protocol, "own", "", old, copied))
			f.named(own)(f.enrol(protocol, "own", f.invite("own", ownHost).Password, nil, copied))
		}
	})
	t.Step("a device that lost the answer gets the same certificate, and nobody else does", func() {
		thief := f.withAnotherKey()
		for _, protocol := range []string{"est", "scep"} {
			password := f.invite("own", ownHost).Password
			first := must1(f.enrol(protocol, "own", password, nil, device.Named(ownHost)))
			again := must1(f.enrol(protocol, "own", password, nil, device.Named(ownHost)))
			expect.Equal(t, "the serial of the repetition by "+protocol, hexSerial(again), hexSerial(first))

			f.refused("is used")(thief.enrol(protocol, "own", password, nil, device.Named(ownHost)))
			f.refused("is used")(f.enrol(protocol, "default", password, nil, device.Named(ownHost)))
			f.Command(0, "cert", "revoke", hexSerial(first), "--cause", "superseded")
			f.refused("is used")(f.enrol(protocol, "own", password, nil, device.Named(ownHost)))
		}
	})
	t.Step("a renewal by SCEP that still has the used password is a renewal", func() {
		password := f.invite("own", ownHost).Password
		first := must1(f.enrol("scep", "own", password, nil, device.Named(ownHost)))
		if renewed := must1(f.enrol("scep", "own", password, first, device.Named(ownHost))); renewed.Equal(first) {
			t.Error("the renewal got the old certificate, want a new one")
		}
	})
	t.Step("Jamf's devices keep the marker by which it renews them", func() {
		const marker = "6D3F2C1A-8B47-4E0D-9A55-1C2B3D4E5F60"
		jamf := f.Machine("jamf", "enroller")
		event := `{"webhook": {"webhookEvent": "SCEPChallenge"}, "event": {"targetDevice": {"serialNumber": "C02"}}}`
		for subject, reason := range map[string]string{
			"/CN=C02/OU=" + marker:                   "",
			"/CN=C02 " + marker:                      "",
			"/CN=C02/OU=fleet-a" + marker:            "",
			"/CN=C02/CN=" + marker:                   "is only for",
			"/CN=C02/CN=C02 " + marker:               "is only for",
			"/CN=C03 " + marker:                      "is only for",
			"/CN=C02/OU=Admins":                      "is only for",
			"/CN=C02/OU=" + marker + "/OU=" + marker: "is only for",
		} {
			password := must1(device.Send(f.web, f.URL("/scep/macs/jamf"), jamf.Token, []byte(event)))
			c, err := f.enrol("scep", "macs", string(password), nil, withSubject(subject))
			if reason != "" {
				f.refused(reason)(c, err)
				continue
			}

			f.Check(err)
			renewed := must1(f.enrol("scep", "macs", "", c, withSubject(subject)))
			expect.Equal(t, "the subject after a renewal", must1(dn.FromDER(renewed.RawSubject)).Slashed(), subject)
		}
	})
	t.Step("Intune's devices get their IDs and their mailbox as Intune confirmed them", func() {
		const id = "3f2b8c1e-5a47-4d09-b6e3-9c0d1e2f3a4b"
		intune.Expect("jane", true)
		for _, uri := range []string{"IntuneDeviceId://" + id, "EntraId://" + id, "ID:Microsoft Endpoint Manager:GUID:" + id} {
			// With a UPN the names are encoded by other code.
			for _, more := range [][]san.Name{nil, {{Kind: san.UPN, Value: "jane@net.example"}}} {
				asked := withSubject("/CN=jane/emailAddress=jane@net.example")
				scheme, rest, _ := strings.Cut(uri, ":")
				asked.URIs = []*url.URL{{Scheme: scheme, Opaque: rest}}
				asked.ExtraExtensions = san.AccountExtensions(append(more, san.Name{Kind: san.URI, Value: uri}), false)

				c := must1(f.enrol("scep", "intune", "blob", nil, asked))
				if !bytes.Contains(c.Raw, []byte(uri)) {
					t.Errorf("the certificate has %v, want the very text %s", c.URIs, uri)
				}
				expect.Equal(t, "the subject", dn.Text(c.RawSubject), dn.Text(asked.RawSubject))
			}
		}
	})
	t.Step("a mailbox may have capitals in its domain", func() {
		c := must1(f.enrol("scep", "intune", "blob", nil, withSubject("/CN=jane/emailAddress=jane@Net.Example")))
		expect.Equal(t, "the subject", must1(dn.FromDER(c.RawSubject)).Values(dn.Email), []string{"jane@net.example"})
	})
	t.Step("both verifiers accept the audit log", func() {
		f.AuditVerify()
		f.ExportVerify()
	})
}
