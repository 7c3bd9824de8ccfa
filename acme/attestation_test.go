package acme_test

import (
	"context"
	"crypto/ecdsa"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"fmt"
	"path"
	"strings"
	"sync/atomic"
	"testing"

	"chancery/acme"
	"chancery/acme/attest"
	"chancery/ca/san"
	"chancery/test/fake/attester"
	"chancery/test/kit/expect"
)

var (
	appleCA = attester.New("Apple Test Root")
	tpmCA   = attester.New("TPM Test Root")
)

// forDevices returns a provisioner with both roots, and more members of its attestation.
func forDevices(members string) string {
	return fmt.Sprintf(`{"attestation": {"roots": {"apple": %q, "tpm": %q}, %s}}`, appleCA.PEM(), tpmCA.PEM(), members)
}

const ourDevices = `"devices": ["MINE", "THEIRS", "LAB-*", "UDID-*"], "deny": ["lab-lost"]`

// newDeviceHouse returns a server whose default provisioner is the text, which a test may replace.
func newDeviceHouse(t *testing.T, text string) (*fixture, *atomic.Pointer[string]) {
	var policy atomic.Pointer[string]
	policy.Store(&text)
	return newHouse(t, func(c *acme.Config) {
		c.Provisioner = func(_ context.Context, name string) (*acme.Provisioner, error) {
			return acme.ReadProvisioner(name, []byte(*policy.Load()))
		}
	}), &policy
}

func identifiers(ids ...acme.Identifier) map[string]any { return map[string]any{"identifiers": ids} }

func deviceID(id string) acme.Identifier {
	return acme.Identifier{Type: "permanent-identifier", Value: id}
}

// enrolment is one order of a device.
type enrolment struct {
	*client
	order     order
	challenge challenge
	deviceKey *ecdsa.PrivateKey
}

func (c *client) orderDevice(id string) *enrolment {
	t := c.h.t
	t.Helper()

	e := &enrolment{client: c, deviceKey: newKey(t)}
	a := c.post("/acme/new-order", identifiers(deviceID(id)))
	a.into(t, 201, &e.order)
	e.order.url = a.header.Get("Location")
	z := c.authz(e.order.Authorizations[0])
	if z.Status != "pending" || z.Identifier != deviceID(id) || len(z.Challenges) != 1 || z.Challenges[0].Type != "device-attest-01" {
		t.Fatalf("authorization: %+v", z)
	}

	e.challenge = z.Challenges[0]
	return e
}

// attestation makes the attestation object of a device under a root.
type attestation func(e *enrolment, by *attester.Authority, id string) []byte

func asApple(e *enrolment, by *attester.Authority, id string) []byte {
	return by.Apple(attester.AppleDevice{Serial: id, UDID: "UDID-" + id, OS: "26.1", Token: e.challenge.Token}, e.deviceKey.Public())
}

func asTPM(e *enrolment, by *attester.Authority, id string) []byte {
	keyAuthorization := e.challenge.Token + "." + thumbprint(e.key.Public())
	return attester.Object("tpm", by.Statement(attester.NewTPM(id, &e.deviceKey.PublicKey, keyAuthorization)))
}

func (e *enrolment) answer(object []byte) (got challenge) {
	e.h.t.Helper()
	e.post(e.challenge.URL, map[string]string{"attObj": b64(object)}).into(e.h.t, 200, &got)
	return got
}

func (e *enrolment) passes(object []byte) *enrolment {
	e.h.t.Helper()
	if got := e.answer(object); got.Status != "valid" {
		e.h.t.Fatalf("challenge: %+v", got.Error)
	}
	return e
}

// fails expects the challenge to be refused for a reason, and the order to end with it.
func (e *enrolment) fails(t *testing.T, object []byte, why string) {
	t.Helper()
	got := e.answer(object)
	if got.Error == nil || !strings.HasSuffix(got.Error.Type, ":badAttestationStatement") || !strings.Contains(got.Error.Detail, why) {
		t.Errorf("challenge is %s, %+v; want %q", got.Status, got.Error, why)
	}
	e.finalize(x509.CertificateRequest{}).wants(t, 403, "orderNotReady")
}

func (e *enrolment) finalize(r x509.CertificateRequest) answer {
	return e.post(e.order.Finalize, map[string]string{"csr": csr(e.h.t, e.deviceKey, &r)})
}

func withOtherName(kind san.Kind, value string) x509.CertificateRequest {
	return x509.CertificateRequest{ExtraExtensions: san.AccountExtensions([]san.Name{{Kind: kind, Value: value}}, true)}
}

// Requirement (draft-ietf-acme-device-attest §3.2, MUST): the certificate has the identifier octet for octet; the CSR may leave it out.
// See also TestAttestation.
func TestDeviceEnrols(t *testing.T) {
	t.Parallel()

	h, _ := newDeviceHouse(t, forDevices(ourDevices))
	c := h.member()
	for i, request := range []x509.CertificateRequest{{}, {Subject: pkix.Name{CommonName: "MINE"}}, withOtherName(san.Device, "MINE")} {
		e := c.orderDevice("MINE") // pending each time: no attestation is used twice
		e.passes(asApple(e, appleCA, "MINE"))
		var done order
		e.finalize(request).into(t, 200, &done)
		if done.Status != "valid" || done.Identifiers[0] != deviceID("MINE") {
			t.Fatalf("order: %+v", done)
		}

		proofs := strings.Join(h.ca.order[i].Evidence.All("proof"), "\n")
		for _, want := range []string{"device-attest-01", "device MINE, format apple", attest.Fingerprint(appleCA.Root), "OS 26.1"} {
			if !strings.Contains(proofs, want) {
				t.Errorf("the evidence lacks %q: %s", want, proofs)
			}
		}
	}

	byUDID := c.orderDevice("UDID-7")
	byUDID.passes(asApple(byUDID, appleCA, "7")).finalize(x509.CertificateRequest{}).into(t, 200, new(order))
}

// Threat (ACME): Replayed or foreign attestation; another key or name in the CSR. Defence: nonce required, roots by format, order bound
// to the attested key. See also TestRefusals.
//
// Requirement (draft-ietf-acme-device-attest §5, MUST): the attestation covers the key authorization. DIFFERS: for `apple` the token
// alone, which is what step-ca expects of Apple's devices.
func TestNobodyGetsAnothersDevice(t *testing.T) {
	t.Parallel()

	h, _ := newDeviceHouse(t, forDevices(ourDevices))
	for _, format := range []struct {
		attest       attestation
		root, others *attester.Authority
		advice       string
	}{{asApple, appleCA, tpmCA, "on Apple devices"}, {asTPM, tpmCA, appleCA, "order the permanentIdentifier"}} {
		c, owner := h.member(), h.member()
		theirs := owner.orderDevice("THEIRS")
		recorded := format.attest(theirs, format.root, "THEIRS")
		c.post(theirs.challenge.URL, map[string]string{"attObj": b64(recorded)}).wants(t, 404, "unauthorized")
		theirs.passes(recorded)
		c.post(theirs.order.Finalize, map[string]string{"csr": csr(t, theirs.deviceKey, &x509.CertificateRequest{})}).
			wants(t, 404, "unauthorized")
		c.orderDevice("THEIRS").fails(t, recorded, "challenge")     // replayed by another account
		owner.orderDevice("THEIRS").fails(t, recorded, "challenge") // and by its own

		for _, way := range []struct {
			root          *attester.Authority
			attested, why string
		}{
			{format.root, "MINE", "the attestation is of MINE; " + format.advice},
			{format.root, "theirs", "the attestation is of theirs"},
			{format.others, "THEIRS", "no valid chain"},
			{attester.New("Apple Test Root"), "THEIRS", "no valid chain"},
		} {
			e := c.orderDevice("THEIRS")
			e.fails(t, format.attest(e, way.root, way.attested), way.why)
		}

		mine := c.orderDevice("MINE")
		mine.passes(format.attest(mine, format.root, "MINE"))
		twoNames := []pkix.AttributeTypeAndValue{
			{Type: asn1.ObjectIdentifier{2, 5, 4, 3}, Value: "THEIRS"}, {Type: asn1.ObjectIdentifier{2, 5, 4, 3}, Value: "MINE"},
		}
		for _, request := range []x509.CertificateRequest{
			withOtherName(san.Device, "THEIRS"),
			withOtherName(san.Device, "MINE/1.2.3"),
			withOtherName(san.UPN, "admin@corp.lab"),
			withOtherName(san.SID, "S-1-5-21-1-2-3-500"),
			{DNSNames: []string{"a.lab"}},
			{EmailAddresses: []string{"j@a.lab"}},
			{Subject: pkix.Name{CommonName: "THEIRS"}},
			{Subject: pkix.Name{CommonName: "MINE", SerialNumber: "THEIRS"}},
			{Subject: pkix.Name{ExtraNames: twoNames}},
		} {
			mine.finalize(request).wants(t, 400, "badCSR")
		}
		// A second attestation does not replace the key of the first.
		mine.deviceKey = newKey(t)
		mine.answer(format.attest(mine, format.root, "MINE"))
		if p := mine.finalize(x509.CertificateRequest{}).wants(t, 400, "badCSR"); !strings.Contains(p.Detail, "not the one") {
			t.Errorf("another key: %s", p.Detail)
		}
	}

	c := h.member()
	lost := c.orderDevice("UDID-LAB-LOST")
	lost.fails(t, asApple(lost, appleCA, "LAB-LOST"), "attestation.deny")
	c.orderDevice("MINE").fails(t, nil, "set Attest and HardwareBound")
	c.orderDevice("MINE").fails(t, attester.Object("step", nil), `"step" is not supported`)
	if n := h.ca.prepared.Load(); n != 0 {
		t.Errorf("%d requests reached the CA", n)
	}
}

// Threat (ACME): An outsider's genuine device enrols. Defence: the provisioner lists its devices; officers are warned of open-ended
// entries.
func TestWhichDevicesMayOrder(t *testing.T) {
	t.Parallel()
	h, policy := newDeviceHouse(t, forDevices(ourDevices))
	c := h.member()
	host := acme.Identifier{Type: "dns", Value: "a.lab"}
	for _, id := range []string{"STRANGER", "MINE2", "LAB-LOST", "LAB-LOST/1.2.3", "LAB-1,dns:a.lab", ""} {
		c.post("/acme/new-order", identifiers(deviceID(id))).wants(t, 400, "rejectedIdentifier")
	}
	c.post("/acme/new-order", identifiers(deviceID("MINE"), host)).wants(t, 400, "rejectedIdentifier")
	c.post("/acme/new-order", identifiers(deviceID("MINE"), deviceID("THEIRS"))).wants(t, 400, "rejectedIdentifier")
	c.post("/acme/new-order", identifiers(host)).wants(t, 400, "unsupportedIdentifier")
	c.post("/acme/new-authz", map[string]any{"identifier": deviceID("MINE")}).wants(t, 403, "malformed")

	policy.Store(new(forDevices(`"any_device": true`)))
	c.orderDevice("STRANGER")

	policy.Store(new(`{"groups": {"one": {"devices": ["LAB-1"]}}, ` + forDevices(ourDevices)[1:]))
	bound := h.client()
	bound.enrol(h.binding(func(b *acme.Binding) { b.Group = "one" }))
	bound.orderDevice("LAB-1")
	bound.post("/acme/new-order", identifiers(deviceID("LAB-2"))).wants(t, 400, "rejectedIdentifier")

	policy.Store(new("{}"))
	c.post("/acme/new-order", identifiers(host, deviceID("MINE"))).wants(t, 400, "unsupportedIdentifier")
	c.post("/acme/new-order", identifiers(acme.Identifier{Type: "device", Value: "MINE"})).wants(t, 400, "unsupportedIdentifier")
}

func TestDevicesMayBeWrittenAsListsPrintThem(t *testing.T) {
	t.Parallel()

	h, _ := newDeviceHouse(t, forDevices(`"devices": ["device:MINE", "Device:LAB-*"], "deny": ["device:LAB-0007"]`))
	c := h.member()
	c.orderDevice("MINE")
	c.orderDevice("LAB-9")
	c.post("/acme/new-order", identifiers(deviceID("LAB-0007"))).wants(t, 400, "rejectedIdentifier")

	for _, name := range []string{"LAB-9", "device:LAB-9", "device:lab-9"} {
		found, err := h.store.ACME().ACMESearchOrders(t.Context(), acme.OrderFilter{Name: name}, acme.Cursor{}, 10)
		if err != nil || len(found) != 1 {
			t.Errorf("%s: %d orders, %v", name, len(found), err)
		}
	}
}

func TestRefusedDeviceIsNamedWithItsReason(t *testing.T) {
	t.Parallel()

	h, _ := newDeviceHouse(t, `{"groups": {"one": {"devices": ["LAB-1"]}}, `+forDevices(ourDevices)[1:])
	c := h.client()
	c.enrol(h.binding(func(b *acme.Binding) { b.Group = "one" }))

	for id, why := range map[string]string{
		"STRANGER": "add it to attestation.devices", "LAB-LOST": "is denied", "LAB-2": "group's devices",
	} {
		c.post("/acme/new-order", identifiers(deviceID(id))).wants(t, 400, "rejectedIdentifier")
		found, err := h.store.ACME().ACMERefusals(t.Context(), "", "device:"+strings.ToLower(id), 10)
		if err != nil || len(found) != 1 {
			t.Fatalf("%s: %d refusals, %v", id, len(found), err)
		}
		detail, remedy := found[0].Problem.Detail, found[0].Remedy()
		if !strings.Contains(detail, id) || !strings.Contains(detail, why) {
			t.Errorf("the refusal of %s says %q, want its ID and %q", id, detail, why)
		}
		expect.Equal(t, "the remedy for "+id, remedy.Code, "device-rejectedIdentifier")
	}
}

func TestRefusedCSROfADeviceHasItsOwnRemedy(t *testing.T) {
	t.Parallel()
	h, _ := newDeviceHouse(t, forDevices(ourDevices))
	for _, request := range []x509.CertificateRequest{{Subject: pkix.Name{CommonName: "Jane"}}, withOtherName(san.UPN, "j@corp.lab")} {
		e := h.member().orderDevice("MINE")
		e.passes(asApple(e, appleCA, "MINE")).finalize(request).wants(t, 400, "badCSR")
		got, err := h.srv.Office.Inspect(t.Context(), path.Base(e.order.url))
		if err != nil {
			t.Fatalf("Inspect: %v", err)
		}
		expect.Equal(t, "the order's status", got.Order.Status, acme.Ready)
		if !strings.Contains(got.Remedy.Text, "SubjectAltName") {
			t.Errorf("the remedy is %q, want one that names SubjectAltName", got.Remedy.Text)
		}
	}
}

func TestPolicyIsCheckedAgainAfterAttestation(t *testing.T) {
	t.Parallel()

	h, policy := newDeviceHouse(t, "{}")
	c := h.member()
	for _, next := range []string{
		forDevices(`"devices": ["THEIRS"]`),
		forDevices(`"any_device": true, "deny": ["UDID-MINE"]`),
		fmt.Sprintf(`{"attestation": {"roots": {"apple": %q}, "any_device": true}}`, tpmCA.PEM()),
		"{}",
	} {
		policy.Store(new(forDevices(ourDevices)))
		e := c.orderDevice("MINE")
		e.passes(asApple(e, appleCA, "MINE"))
		policy.Store(&next)
		e.finalize(x509.CertificateRequest{}).wants(t, 403, "rejectedIdentifier")
	}
}

func TestAttestationDoesNotEntitleToRevoke(t *testing.T) {
	t.Parallel()

	h, _ := newDeviceHouse(t, forDevices(ourDevices))
	first, second := h.member().orderDevice("MINE"), h.member().orderDevice("MINE")
	second.passes(asTPM(second, tpmCA, "MINE"))

	var done order
	first.passes(asApple(first, appleCA, "MINE")).finalize(x509.CertificateRequest{}).into(t, 200, &done)
	revoke := map[string]string{"certificate": b64(leaf(t, first.post(done.Certificate, nil).body))}
	second.post("/acme/revoke-cert", revoke).wants(t, 403, "unauthorized")
	if a := first.post("/acme/revoke-cert", revoke); a.status != 200 {
		t.Errorf("by the ordering account: %d %s", a.status, a.body)
	}
}

func TestAttestationSettings(t *testing.T) {
	t.Parallel()

	also := func(member string) string { return "{" + member + ", " + forDevices(ourDevices)[1:] }
	rooted := func(roots string) string { return `{"attestation": {"any_device": true, "roots": {` + roots + `}}}` }
	for text, want := range map[string]string{
		forDevices(`"deny": ["A"]`):                           "either list in devices",
		forDevices(`"any_device": true, "devices": ["A"]`):    "either list in devices",
		forDevices(`"devices": ["device:*"]`):                 "neither a device identifier",
		forDevices(`"devices": ["*"]`):                        "neither a device identifier",
		forDevices(`"any_device": true, "deny": ["A*B"]`):     "attestation.deny",
		also(`"challenges": ["http-01"]`):                     "only devices",
		also(`"groups": {"g": {"preapproved": ["a.lab"]}}`):   "only devices",
		`{"challenges": ["device-attest-01"]}`:                "need it",
		`{"groups": {"g": {"devices": ["A"]}}}`:               "need it",
		rooted(""):                                            "give the roots",
		rooted(`"tpm": null`):                                 "has no roots",
		rooted(`"apple": "MIIB"`):                             "whole certificates in PEM",
		rooted(fmt.Sprintf(`"android-key": %q`, tpmCA.PEM())): `"android-key" is not a supported format`,
	} {
		_, err := acme.ReadProvisioner("devices", []byte(text))
		expect.Error(t, fmt.Sprintf("ReadProvisioner of %.60s", text), err, want)
	}
}
