package san_test

import (
	"testing"

	"chancery/ca/san"
)

func FuzzAddressIn(f *testing.F) {
	for text, want := range map[string]string{
		"127.0.0.1.": "127.0.0.1", "127.1": "127.0.0.1", "0X7F.0.0.01": "127.0.0.1", "0177.0.1": "127.0.0.1", "2130706433": "127.0.0.1",
		"::FFFF:7f00:1": "127.0.0.1", "[0:0::1]": "::1", "::1%lo": "::1",
		"": "", "1104": "", "1.2.3.4.5": "", "256.1": "", "1_0.1": "", "v1.2": "", "1..2": "",
	} {
		if n, ok := san.AddressIn(text); n.Value != want || ok != (want != "") {
			f.Errorf("AddressIn(%q) = %q, %t; want %q", text, n.Value, ok, want)
		}
		f.Add(text)
	}

	f.Fuzz(func(t *testing.T, text string) {
		if n, ok := san.AddressIn(text); ok {
			if again, _ := san.Parse(san.IP, n.Value); again != n {
				t.Errorf("%v is not canonical", n)
			}
		}
	})
}
