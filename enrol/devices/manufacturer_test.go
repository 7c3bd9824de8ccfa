package devices

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"slices"
	"testing"

	"chancery/internal/certfile"
	"chancery/test/kit/expect"
)

func TestNamesakesInAChainCountOnce(t *testing.T) {
	var sent []*x509.Certificate
	for _, subject := range []byte("daababcde") {
		sent = append(sent, &x509.Certificate{RawSubject: []byte{subject}})
	}
	if got, want := intermediates(sent), []*x509.Certificate{sent[1], sent[3], sent[6], sent[7]}; !slices.Equal(got, want) {
		t.Errorf("%d certificates are tried, want the first of a, b, c and d", len(got))
	}
}

// Nobody can get Cisco's SUDI CA signed again, but it can be trusted directly. For a device's own certificate there is no such remedy.
func TestManufacturersCAWithSHA1HasARemedy(t *testing.T) {
	signed := &x509.Certificate{Subject: pkix.Name{CommonName: "SUDI CA"}, SignatureAlgorithm: x509.SHA1WithRSA}
	expect.Contains(t, "for a device", whyUnverified(&certfile.BrokenSignatureError{Cert: signed}), "it needs a new certificate")

	signed.IsCA = true
	expect.Contains(t, "for a CA", whyUnverified(&certfile.BrokenSignatureError{Cert: signed}),
		"SUDI CA is signed with SHA1-RSA, which is no longer secure; officers can list that CA itself in manufacturers.roots")
}

func TestManufacturerListsADeviceByRootAndSerial(t *testing.T) {
	m := Manufacturer{rootKeys: []string{"ours"}, Serials: []string{"FOC*"}}
	for device, want := range map[string]bool{"ours FOC1": true, "other FOC1": false, "ours XFOC1": false} {
		expect.Equal(t, device, m.lists(device), want)
	}
}
