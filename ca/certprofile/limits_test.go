package certprofile_test

import (
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json/v2"
	"fmt"
	"strings"
	"testing"

	"chancery/ca/certprofile"
	"chancery/test/kit/csrtest"
	"chancery/test/kit/expect"
)

// readProfile reads a profile for end entities, with some members of its JSON replaced.
func readProfile(members string) error {
	var all map[string]any
	for _, text := range []string{`"keys": ["P-256"], "validity": "1d", "key_usage": ["digitalSignature"]`, members} {
		if err := json.Unmarshal([]byte("{"+text+"}"), &all); err != nil {
			panic(err)
		}
	}
	_, err := certprofile.Read("limits", must(json.Marshal(all)))
	return err
}

func TestProfileLimits(t *testing.T) {
	const issuer = `"certifies": ["issuers"], "key_usage": ["keyCertSign", "cRLSign"], `
	const cps = `"policies": [{"id": "1.2.3", "cps": "http://a/%s"}]`
	const oid = `"policies": [{"id": "%s"}]`
	letters := func(n int) string { return strings.Repeat("a", n) }

	for _, c := range []struct{ members, accepted, refused string }{
		{`"backdate": "1s", "validity": "%s"`, "60s", "59s"},
		{`"backdate": "%s"`, "3600s", "3601s"},
		{`"validity": "600s", "backdate": "%s"`, "599s", "600s"},
		{`"revocation": "none", "validity": "%s"`, "604800s", "604801s"},
		{issuer + `"path_len": %s`, "0", "-1"},
		{issuer + `"path_len": %s`, "10", "11"},
		{`"names": {"kinds": ["dns"], "max": %s}`, "1", "-1"},
		{`"names": {"kinds": ["dns"], "max": %s}`, "100", "101"},
		{`"names": {"kinds": ["dns"], "min": %s}`, "0", "-1"},
		{`"names": {"kinds": ["dns"], "max": 2, "min": %s}`, "2", "3"},
		{`"issuers": ["%s"]`, letters(64), letters(65)},
		{`"issuers": ["%s"]`, "a-", "-a"},
		{`"ext_key_usage": ["%s"]`, "1.2", "1"},
		{`"csr_ext_key_usage": ["%s"]`, "1.2", "1"},
		{`"csr_extensions": ["%s"]`, "1.2", "1"},
		{oid, "2.40", "3.40"},
		{oid, "1.39", "1.40"},
		{oid, "1.2.0", "1.2.00"},
		{oid, "1.2.0", "1.2.a"},
		{oid, "1.2.2147483647", "1.2.2147483648"},
		{oid, "1" + strings.Repeat(".1", 31), "1" + strings.Repeat(".1", 32)},
		{cps, "!", " "},
		{cps, "~", "é"},
		{cps, "%25", "%"},
		{cps, letters(1024 - len("http://a/")), letters(1025 - len("http://a/"))},
	} {
		expect.Boundary(t, c.members, c.accepted, c.refused, func(value string) error { return readProfile(fmt.Sprintf(c.members, value)) })
	}
}

func TestRequestLimits(t *testing.T) {
	p := serverProfile(t, "")
	parse := func(der []byte) error {
		_, err := certprofile.ParseCSR(der, p)
		return err
	}

	expect.Boundary(t, "the number of names", 100, 101, func(n int) error {
		var names []string
		for i := range n {
			names = append(names, fmt.Sprintf("host%d.lab", i))
		}
		return parse(csrtest.Asking(csrtest.DNS(names...)).DER())
	})
	expect.Boundary(t, "CheckNameCount", 100, 101, certprofile.CheckNameCount)

	expect.Boundary(t, "the length of the common name", 64, 65, func(n int) error {
		return parse(csrtest.Request{Subject: csrtest.Subject(strings.Repeat("a", n-len(".lab")) + ".lab")}.DER())
	})

	expect.Boundary(t, "the length of the subject", 1024, 1025, func(n int) error {
		subject := pkix.Name{OrganizationalUnit: []string{strings.Repeat("a", n-len("OU="))}}
		_, err := certprofile.RequestedNames(csrtest.WithSubject(subject, x509.CertificateRequest{}))
		return err
	})

	twoOrThree := serverProfile(t, `"names": {"kinds": ["dns"], "min": 2, "max": 3}`)
	check := func(n int) error {
		return twoOrThree.CheckNamesOf(typedNames("dns:a.lab dns:b.lab dns:c.lab dns:d.lab")[:n])
	}
	expect.Boundary(t, "the profile's least number of names", 2, 1, check)
	expect.Boundary(t, "the profile's greatest number of names", 3, 4, check)
}

func TestStrictDERLimits(t *testing.T) {
	zeros := func(n int) string { return strings.Repeat("00", n) }
	nested := func(depth int) (text string) {
		for range depth {
			text = fmt.Sprintf("30%02x%s", len(text)/2, text)
		}
		return text
	}

	for _, c := range []struct{ name, accepted, refused string }{
		{"a header", "0400", "04"},
		{"a header inside a SEQUENCE", "30020400", "300104"},
		{"a length", "040100", "040200"},
		{"trailing bytes", "0400", "040000"},
		{"the long form of a length", "048180" + zeros(0x80), "04817f" + zeros(0x7f)},
		{"a length of three bytes", "0483010000" + zeros(1<<16), "048400010000" + zeros(1<<16)},
		{"the depth", nested(16), nested(17)},
		{"a constructed tag", "6400", "2400"},
		{"a positive INTEGER", "02020080", "0202007f"},
		{"a negative INTEGER", "0202ff7f", "0202ff80"},
		{"an empty INTEGER", "020100", "0200"},
		{"the number of unused bits", "03020780", "03020800"},
		{"the value of unused bits", "03020102", "03020101"},
		{"unused bits of nothing", "030100", "030101"},
		{"the end of an OID", "06022a7f", "06022a81"},
		{"a zero inside a number of an OID", "06042a818000", "06042a808100"},
		{"two zeros inside a number of an OID", "06052a81808000", "06042a818080"},
	} {
		_, wrong := certprofile.StrictDER(csrtest.Unhex(t, c.accepted))
		expect.Equal(t, "the complaint about "+c.name, wrong, "")

		if _, wrong := certprofile.StrictDER(csrtest.Unhex(t, c.refused)); wrong == "" {
			t.Errorf("%s beyond its limit: got no complaint, want one", c.name)
		}
	}
}

func TestSizeOfACSRIsCheckedFirst(t *testing.T) {
	for size, reason := range map[int]string{64 << 10: "it is not DER", 64<<10 + 1: "at most 65536 are accepted"} {
		_, err := certprofile.ReadCSR(make([]byte, size))
		expect.Error(t, fmt.Sprint("ReadCSR of ", size, " zeros"), err, reason)
	}
}

func TestUnreadableInputHasAFallbackOrAReason(t *testing.T) {
	garbage := []byte("x")
	sum := sha256.Sum256(garbage)
	expect.Equal(t, "KeyID", certprofile.KeyID(garbage, ""), sum[:20])
	expect.Equal(t, "NameForCA", certprofile.NameForCA(garbage), "subordinate")
	expect.Error(t, "LintAgain", certprofile.LintAgain(garbage, ""), "parsing")
	expect.Error(t, "LintCRL", certprofile.LintCRL(garbage), "lint: parsing")
}
