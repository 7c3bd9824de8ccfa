package cert

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"math/big"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf16"

	"chancery/internal/certfile"
	"chancery/test/kit/expect"
)

// cert show --json has all that it had, in its order, and what cfssl's certinfo says.
func TestCertinfo(t *testing.T) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}

	tmpl := &x509.Certificate{
		SerialNumber: big.NewInt(4097), Subject: pkix.Name{CommonName: "a.lab"}, DNSNames: []string{"a.lab"}, SubjectKeyId: []byte{1, 0xab},
		NotAfter: time.Now().Add(time.Hour),
	}
	der, err := x509.CreateCertificate(rand.Reader, tmpl, tmpl, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}

	text, err := json.Marshal(string(certfile.PEM(der)))
	if err != nil {
		t.Fatal(err)
	}

	before := `{"serial":"1001","issuer":"issuing","certificate":` + string(text)
	got := withCertinfo(json.RawMessage(before + "}\n"))
	var answer struct {
		Serial, Issuer string
		Certinfo       struct {
			Serial  string `json:"serial_number"`
			SANs    []string
			SKI     string `json:"subject_key_id"`
			Subject struct {
				CN string `json:"common_name"`
			}
		}
	}

	if err := json.Unmarshal(got, &answer); err != nil || string(got[:len(before)]) != before {
		t.Fatalf("decoding the answer = %v, want JSON that begins as it did without certinfo: %s", err, got)
	}

	i := answer.Certinfo
	expect.Equal(t, "the answer with certinfo: Serial", i.Serial, "4097")
	if len(i.SANs) != 1 {
		t.Errorf("the answer with certinfo: got %d SANs, want 1: %+v", len(i.SANs), i.SANs)
	}
	expect.Equal(t, "the answer with certinfo: SKI", i.SKI, "01:AB")
	expect.Equal(t, "the answer with certinfo: Subject.CN", i.Subject.CN, "a.lab")
	expect.Equal(t, "the answer with certinfo: Issuer", answer.Issuer, "issuing")

	for _, same := range []string{`{"serial":"1001"}`, `{"serial":"1001","certificate":"x"}`, `{"certificate":""}`} {
		if got := withCertinfo(json.RawMessage(same)); string(got) != same {
			t.Errorf("%s became %s, want it unchanged", same, got)
		}
	}
}

// Lists of serials are read as Notepad, PowerShell and Excel leave them; an empty one revokes nothing and says so.
func TestListOfSerials(t *testing.T) {
	var wide []byte
	for _, u := range utf16.Encode([]rune("\ufeff569A\r\n569B\r\n")) {
		wide = append(wide, byte(u), byte(u>>8))
	}

	for what, c := range map[string]struct {
		text string
		want []string
	}{
		"plain": {"569A\n\n569B", []string{"569A", "569B"}}, "byte order mark": {"\ufeff569A\r\n569B\r\n", []string{"569A", "569B"}},
		"UTF-16":   {string(wide), []string{"569A", "569B"}},
		"CR alone": {"01\r02\r", []string{"01", "02"}},
		"nothing":  {"", nil}, "blank lines": {"\ufeff\r\n \n,\n", nil},
	} {
		t.Run(what, func(t *testing.T) {
			var got []string
			err := (&revoker{list: "-"}).serials(strings.NewReader(c.text), nil,
				func(batch []string) error { got = append(got, batch...); return nil })
			if !slices.Equal(got, c.want) {
				t.Errorf("got the serials %q, want %q", got, c.want)
			}

			reason := ""
			if len(c.want) == 0 {
				reason = "the list is empty"
			}
			expect.Outcome(t, "reading the list", err, reason)
		})
	}
}
