package san_test

import (
	"crypto/x509/pkix"
	"encoding/asn1"
	"fmt"
	"slices"
	"strings"
	"testing"

	"chancery/ca/san"
	"chancery/test/kit/expect"
)

// Requirement (draft-ietf-acme-device-attest §3.1, MUST): a `permanent-identifier` is a value and an optional assigner. DIFFERS: at
// most 64 letters, digits and `._:+=-`.
func TestDevices(t *testing.T) {
	for _, text := range []string{"C02XK1JHJG5H", "00008112-000A68263C06201E", "urn:ek:sha256:aB+c=", "ABC/1.2.3.4"} {
		n, err := san.Typed("device:" + text)
		if err != nil || n.Value != text || n.Typed() != "device:"+text {
			t.Fatalf("Typed(device:%s) = %v, %v; want the same text", text, n, err)
		}

		extensions := san.AccountExtensions([]san.Name{n}, false)
		if back, err := san.OtherNames(extensions); err != nil || !slices.Equal(back, []san.Name{n}) {
			t.Errorf("%s is read back as %v, %v", text, back, err)
		}
		if accounts, _ := san.Accounts(extensions); len(accounts) > 0 {
			t.Errorf("%s is an account", text)
		}
	}

	for _, text := range []string{"", "a,dns:b", "a b", "a*", "-a", "a\n", "ä", "a/", "a/b", "a/1.02", "/1.2", strings.Repeat("a", 65)} {
		_, err := san.Parse(san.Device, text)
		expect.Error(t, fmt.Sprintf("Parse(%q)", text), err, "is not a device identifier")
	}
}

func FuzzOtherNames(f *testing.F) {
	f.Add(san.AccountExtensions([]san.Name{{Kind: san.Device, Value: "A/1.2.3"}, {Kind: san.UPN, Value: "j@a.lab"}}, false)[0].Value)
	f.Fuzz(func(t *testing.T, value []byte) {
		names, _ := san.OtherNames([]pkix.Extension{{Id: asn1.ObjectIdentifier{2, 5, 29, 17}, Value: value}})
		if back, err := san.OtherNames(san.AccountExtensions(names, false)); err != nil || !slices.Equal(back, names) {
			t.Errorf("%v is read back as %v, %v", names, back, err)
		}
	})
}
