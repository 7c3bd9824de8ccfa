package san_test

import (
	"crypto/x509/pkix"
	"slices"
	"strings"
	"testing"

	"chancery/ca/san"
	"chancery/test/kit/expect"
)

// A name whose last label is a number is an IPv4 address for browsers and everything that
// follows the URL Standard, in whatever way it is written.
func TestNamesThatAreAddresses(t *testing.T) {
	for name, fine := range map[string]bool{
		"1.2.3.0x4": false, "0x7f000001": false, "0x7F.1": false, "2130706433": false, "127.1": false, "host.1": false,
		"a.0x": false, "*.0177": false,
		"1.2.3.4x": true, "0x7f.lab": true, "4.3.2.1.in-addr.arpa": true, "host-1": true, "a.0xg": true, "a.b1": true,
	} {
		_, err := san.Parse(san.DNS, name)
		if !fine {
			expect.Error(t, "Parse of "+name, err, "its last label is a number")
		} else if err != nil {
			t.Errorf("Parse of %s: %v", name, err)
		}
	}
}

// A name reads back the same from its text and, if it is an account, from its extension. It never has a comma, which separates
// stored names.
func FuzzTyped(f *testing.F) {
	for _, text := range []string{"upn:pc$@Corp.lab", "sid:s-1-5-21-1", "URN:a:B", "db_1.lab", "::1", "a@b.lab", "dns://a.lab/x"} {
		f.Add(text)
	}

	f.Fuzz(func(t *testing.T, text string) {
		n, err := san.Typed(text)
		if err != nil {
			return
		}
		if again, _ := san.Typed(n.String()); again != n || strings.Contains(n.Value, ",") {
			t.Errorf("%q: %v became %v", text, n, again)
		}

		read, err := san.Accounts(san.AccountExtensions([]san.Name{n}, true))
		if err != nil {
			t.Fatal(err)
		}
		if slices.Contains(read, n) != n.IsAccount() {
			t.Errorf("%v became %v", n, read)
		}
	})
}

func FuzzAccounts(f *testing.F) {
	seeds := san.AccountExtensions([]san.Name{{Kind: san.UPN, Value: "a@b.lab"}, {Kind: san.SID, Value: "S-1-5-7"}}, false)
	f.Add(seeds[0].Value, seeds[1].Value)
	f.Fuzz(func(t *testing.T, names, sid []byte) {
		read, _ := san.Accounts([]pkix.Extension{{Id: seeds[0].Id, Value: names}, {Id: seeds[1].Id, Value: sid}})
		for _, n := range read {
			if again, _ := san.Parse(n.Kind, n.Value); again != n || !n.IsAccount() {
				t.Errorf("%v is not a canonical account", n)
			}
		}
	})
}
