package attest_test

import (
	"bytes"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-tpm/tpm2"

	"chancery/acme/attest"
	"chancery/test/fake/attester"
	"chancery/test/kit/mask"
)

var (
	apple     = attester.New("Apple Test Root")
	factory   = attester.New("TPM Test Root")
	key       = attester.NewKey()
	challenge = attest.Challenge{Token: "token", KeyAuthorization: "token.thumbprint"}
	mac       = attester.AppleDevice{Serial: "C02A", UDID: "0000-01", OS: "26.1", Token: challenge.Token}
	roots     = map[attest.Format]attest.Roots{
		attest.Apple: {Certificates: []*x509.Certificate{apple.Root}},
		attest.TPM:   {Certificates: []*x509.Certificate{factory.Root}},
	}
)

func fromApple(change func(*attester.AppleDevice)) []byte {
	d := mac
	change(&d)
	return apple.Apple(d, key.Public())
}

func newTPM() *attester.TPM {
	return attester.NewTPM("LAB-1", &key.PublicKey, challenge.KeyAuthorization)
}

// signed returns the object of a TPM that was changed before it signed.
func signed(change func(*attester.TPM)) []byte {
	tpm := newTPM()
	change(tpm)
	return attester.Object("tpm", factory.Statement(tpm))
}

// altered returns the object of a TPM that was changed on its way.
func altered(change func(*attester.TPMStatement)) []byte {
	s := factory.Statement(newTPM())
	change(&s)
	return attester.Object("tpm", s)
}

func TestWhatIsAttested(t *testing.T) {
	hash, err := attest.KeyHash(key.Public())
	if err != nil {
		t.Fatal(err)
	}

	for _, c := range []struct {
		object []byte
		want   attest.Result
	}{
		{apple.Apple(mac, key.Public()), attest.Result{
			Format: "apple", Root: attest.Fingerprint(apple.Root), Identifiers: []string{"C02A", "0000-01"}, Key: hash, OS: "26.1",
		}},
		{signed(func(*attester.TPM) {}),
			attest.Result{Format: "tpm", Root: attest.Fingerprint(factory.Root), Identifiers: []string{"LAB-1"}, Key: hash}},
	} {
		got, err := attest.Verify(c.object, roots, challenge, time.Now())
		if err != nil || !reflect.DeepEqual(*got, c.want) {
			t.Errorf("got %+v, %v; want %+v", got, err, c.want)
		}
		if _, err := attest.Verify(c.object, roots, challenge, time.Now().AddDate(2, 0, 0)); !says(err, "has expired") {
			t.Errorf("%s after two years: %v", c.want.Format, err)
		}
		if _, err := attest.Verify(c.object, nil, challenge, time.Now()); !says(err, "has no roots") {
			t.Errorf("%s without roots: %v", c.want.Format, err)
		}
	}
}

func says(err error, text string) bool { return err != nil && strings.Contains(err.Error(), text) }

// Requirement (draft-ietf-acme-device-attest §5, MUST): the attestation is verified by the procedure of its format. DIFFERS: an AK
// certificate may have a subject, and need not name the TPM's model.
func TestRefusals(t *testing.T) {
	good := apple.Apple(mac, key.Public())
	chain := func(x5c ...[]byte) []byte { return attester.Object("apple", map[string]any{"x5c": x5c}) }
	other := factory.Statement(attester.NewTPM("LAB-2", &attester.NewKey().PublicKey, challenge.KeyAuthorization))
	emptyEKU := pkix.Extension{Id: asn1.ObjectIdentifier{2, 5, 29, 37}, Value: []byte{0x30, 0}}
	for what, c := range map[string]struct {
		object []byte
		want   string
	}{
		"nothing":           {nil, "not an attestation object"},
		"trailing bytes":    {append(slices.Clone(good), 0), "not an attestation object"},
		"two formats":       {[]byte("\xa2\x63fmt\x63tpm\x63fmt\x65apple"), "not an attestation object"},
		"deep":              {attester.Object("apple", map[string]any{"x": [][][][]int{{{{1}}}}}), "not an attestation object"},
		"large":             {chain(make([]byte, 17<<10)), "more than 16384 bytes"},
		"android-key":       {attester.Object("android-key", nil), `format "android-key" is not supported`},
		"none":              {attester.Object("none", nil), `format "none" is not supported`},
		"no chain":          {chain(), "x5c must have 1 to 5"},
		"long chain":        {chain(slices.Repeat([][]byte{apple.Root.Raw}, 6)...), "x5c must have 1 to 5"},
		"one subject twice": {chain(apple.Root.Raw, apple.Root.Raw), "subject of an earlier one"},
		"no certificate":    {chain([]byte("x")), "cannot be read"},
		"the root itself":   {chain(apple.Root.Raw), "certificate of a CA"},
		"root of that name": {attester.New("Apple Test Root").Apple(mac, key.Public()), "no valid chain"},
		"root of TPMs":      {factory.Apple(mac, key.Public()), `from "TPM Test Root"`},
		"no freshness code": {fromApple(func(d *attester.AppleDevice) { d.Token = "" }), "no freshness code"},
		"stale":             {fromApple(func(d *attester.AppleDevice) { d.Token = "old" }), "try again in 7 days"},
		"user enrollment":   {fromApple(func(d *attester.AppleDevice) { d.Serial, d.UDID = "", "" }), "User Enrollment"},

		"AK under Apple's root": {attester.Object("tpm", apple.Statement(newTPM())), "no valid chain"},
		"no EKU":                {signed(func(m *attester.TPM) { m.Certificate.UnknownExtKeyUsage = nil }), "2.23.133.8.3"},
		"empty EKU": {
			signed(func(m *attester.TPM) { m.Certificate.ExtraExtensions = append(m.Certificate.ExtraExtensions, emptyEKU) }),
			"2.23.133.8.3",
		},
		"AK of no device": {signed(func(m *attester.TPM) { m.Certificate = attester.AKTemplate() }), "names no device"},
		"no nonce":        {signed(func(m *attester.TPM) { m.Info.ExtraData.Buffer = nil }), "not made for this challenge"},
		"other nonce":     {signed(func(m *attester.TPM) { m.Info.ExtraData.Buffer[0]++ }), "not made for this challenge"},
		"not by the TPM":  {signed(func(m *attester.TPM) { m.Info.Magic = 1 }), "TPM2_Certify"},
		"a quote": {signed(func(m *attester.TPM) {
			m.Info.Type = tpm2.TPMSTAttestQuote
			m.Info.Attested = tpm2.NewTPMUAttest(tpm2.TPMSTAttestQuote, &tpm2.TPMSQuoteInfo{})
		}), "TPM2_Certify"},
		"movable key":    {signed(func(m *attester.TPM) { m.Public.ObjectAttributes.FixedTPM = false }), "outside the TPM"},
		"movable parent": {signed(func(m *attester.TPM) { m.Public.ObjectAttributes.FixedParent = false }), "outside the TPM"},
		"imported key":   {signed(func(m *attester.TPM) { m.Public.ObjectAttributes.SensitiveDataOrigin = false }), "outside the TPM"},
		"SHA-1 name":     {signed(func(m *attester.TPM) { m.Public.NameAlg = tpm2.TPMAlgSHA1 }), "weaker than SHA-256"},
		"TPM 1.2":        {altered(func(s *attester.TPMStatement) { s.Version = "1.2" }), "must be 2.0"},
		"RS1":            {altered(func(s *attester.TPMStatement) { s.Algorithm = -65535 }), "have officers set attestation.allow_sha1"},
		"no signature":   {altered(func(s *attester.TPMStatement) { s.Signature = nil }), "not signed by"},
		"another's AK":   {altered(func(s *attester.TPMStatement) { s.Chain = other.Chain }), "not signed by"},
		"another key":    {altered(func(s *attester.TPMStatement) { s.PubArea = other.PubArea }), "not the key that the TPM certified"},
	} {
		if got, err := attest.Verify(c.object, roots, challenge, time.Now()); got != nil || !says(err, c.want) {
			t.Errorf("%s: got %+v, %v; want %q", what, got, err, c.want)
		}
	}
}

func FuzzVerify(f *testing.F) {
	byApple := apple.Apple(mac, key.Public())
	byTPM := signed(func(*attester.TPM) {})
	f.Add(byApple)
	f.Add(byTPM)
	f.Add(mask.None(byApple))
	f.Add(mask.None(byTPM))

	hash, _ := attest.KeyHash(key.Public())
	f.Fuzz(func(t *testing.T, input []byte) {
		for _, object := range [][]byte{input, mask.Apply(byApple, input), mask.Apply(byTPM, input)} {
			got, err := attest.Verify(object, roots, challenge, time.Now())
			if err == nil && (got.Key != hash || len(got.Identifiers) == 0) {
				t.Errorf("accepted %+v", got)
			}
		}
	})
}

// FuzzTPMStructures reaches what [FuzzVerify] cannot: the structures behind a valid signature.
func FuzzTPMStructures(f *testing.F) {
	s := factory.Statement(newTPM())
	f.Add(s.CertInfo)
	f.Add(s.PubArea)
	f.Add([]byte{0, 0x18, 0, 0x0b, 0, 1, 7, 0, 1, 9})
	f.Fuzz(func(_ *testing.T, b []byte) { attest.ParseTPMStructures(b) })
}

func FuzzRoots(f *testing.F) {
	f.Add([]byte(apple.PEM() + factory.PEM()))
	f.Add([]byte(apple.PEM()[:200] + "\n" + factory.PEM()))

	f.Fuzz(func(t *testing.T, text []byte) {
		var r attest.Roots
		if r.UnmarshalText(text) != nil {
			return
		}
		again, _ := r.MarshalText()
		if bytes.Count(again, []byte("-----BEGIN")) != bytes.Count(text, []byte("-----BEGIN")) {
			t.Errorf("%q became %q", text, again)
		}
	})
}
