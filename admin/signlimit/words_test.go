package signlimit_test

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/hex"
	"encoding/json/v2"
	"fmt"
	"strings"
	"testing"

	"chancery/admin/signlimit"
	"chancery/test/kit/expect"
)

// Officers approve the words, so two allowances that differ must not read alike.
func TestEveryMemberOfAnAllowanceShowsInItsWords(t *testing.T) {
	members := map[string][]string{
		`{"ca": {%s}}`: {
			``, `"name": "a"`, `"root": true`, `"crl_validity": "1d"`, `"uses_name_list": true`, `"names": ["a"]`, `"names": ["b"]`,
		},
		`{"certificates": {%s}}`: {
			``, `"issuers": ["a"]`, `"roots": true`, `"own_keys": true`, `"lifetime": "1d"`, `"backdate": "1d"`, `"key_usage": ["a"]`,
			`"ext_key_usage": ["1.2"]`, `"names": {"permit": ["a"]}`, `"names": {"deny": ["a"]}`, `"wildcards": true`,
			`"subject": {"permit": ["a"]}`, `"subject": {"deny": ["a"]}`, `"common_name": "name"`, `"common_name": "host"`,
			`"extensions": ["1.2"]`, `"name_constraints": {}`, `"name_constraints": {"permit": ["a"]}`,
			`"name_constraints": {"deny": ["a"]}`,
		},
		`{"ssh": {%s}}`: {
			``, `"lifetime": "1d"`, `"backdate": "1d"`, `"principals": {"permit": ["a"]}`, `"principals": {"deny": ["a"]}`,
			`"critical_options": [{"name": "a"}]`, `"extensions": [{"name": "a"}]`, `"extensions": [{"name": "a", "value": "b"}]`,
			`"extensions": [{"name": "a", "any_value": true}]`,
		},
		`{"ocsp": {%s}}`:       {``, `"validity": "1d"`},
		`{"timestamps": {%s}}`: {``, `"distance": "1d"`},
		`{"witnessed": {%s}}`:  {``, `"quorum": 1`, `"witnesses": ["a"]`},
		`{"use": %s}`: {
			`"encryption"`, `"encryption", "keys": ["a"]`, `"encryption", "approval": true`, `"signatures"`, `"signatures", "keys": ["a"]`,
			`"signatures", "per_hour": 1`, `"signatures", "approval": true`, `"signatures", "approval": true, "checked": true`,
			`"encryption", "approvers": {"need": 1}`, `"encryption", "approvers": {"need": 2}`,
		},
	}

	byWords := map[string]string{}
	for form, all := range members {
		for _, member := range all {
			text := fmt.Sprintf(form, member)
			var entry signlimit.Entry
			expect.ErrorIs(t, text, json.Unmarshal([]byte("["+text+"]"), &entry.Allowances, json.RejectUnknownMembers(true)), nil)

			words := signlimit.Entries{"entry": entry}.Words()[0].Allowances[0]
			if other, found := byWords[words]; found {
				t.Errorf("%s and %s both read %q", text, other, words)
			}
			byWords[words] = text
		}
	}
}

func TestLimitsOfRates(t *testing.T) {
	check := func(perHour uint64) error { return signlimit.Limits{PerHour: perHour}.Check() }
	expect.Boundary(t, "the least rate", signlimit.LeastRate, signlimit.LeastRate-1, check)
	expect.Boundary(t, "the greatest rate", signlimit.MostRate, signlimit.MostRate+1, check)
}

func TestWordsSayWhatIsNotLimited(t *testing.T) {
	for want, allowance := range map[string]signlimit.Allowance{
		"; any name that a profile allows":                 {CA: &signlimit.CA{}},
		"; only the names that the entry ":                 {CA: &signlimit.CA{UsesNameList: true}},
		"; while too few of them answer, it signs nothing": {Witnessed: &signlimit.Witnessed{}},
		"; without approval":                               {Use: signlimit.Signatures},
	} {
		expect.Contains(t, "the words", signlimit.Entries{"entry": entry(allowance)}.Words()[0].Allowances[0], want)
	}
}

func TestApprovalInWordsShowsTheKeyAndAllNames(t *testing.T) {
	for want, change := range map[string]func(*x509.Certificate){
		"one certificate for the key with the SHA-256 ab": func(*x509.Certificate) {},
		"; names dns:ca.lab.example":                      func(c *x509.Certificate) { c.DNSNames = []string{"ca.lab.example"} },
		"; except dns:a.lab.example":                      func(c *x509.Certificate) { c.ExcludedDNSDomains = []string{"a.lab.example"} },
		"; it has no name constraints":                    func(c *x509.Certificate) { c.PermittedDNSDomains = nil },
		"; a CA with any path length":                     func(c *x509.Certificate) { c.MaxPathLen = -1 },
	} {
		approved := must(signlimit.Like(labCA(change)))
		approved.Key = "ab"
		expect.Contains(t, "the words", approved.Words(), want)
	}
}

func TestOfficersSeeTheEncodingOfAnUnknownName(t *testing.T) {
	registeredID := []byte{0x30, 4, 0x88, 2, 42, 3}
	a := must(signlimit.Like(tbs(func(c *x509.Certificate) {
		c.ExtraExtensions = []pkix.Extension{{Id: asn1.ObjectIdentifier{2, 5, 29, 17}, Value: registeredID}}
	})))

	_, der, _ := strings.Cut(a.Words(), "the unknown names are among these extensions, in DER ")
	expect.Contains(t, "the DER in "+a.Words(), der, hex.EncodeToString(registeredID))
}
