package certprofile_test

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json/v2"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"chancery/ca/certprofile"
	"chancery/test/kit/csrtest"
	"chancery/test/kit/expect"
)

// Officers see all of a subject, or nobody asks them.
func TestAskedIsWhole(t *testing.T) {
	hidden := csrtest.WithSubject(pkix.Name{CommonName: "Mallory", OrganizationalUnit: []string{strings.Repeat("x", 1100)}},
		x509.CertificateRequest{})
	_, err := certprofile.RequestedNames(hidden)
	expect.Error(t, "RequestedNames of a long subject", err, "it has more than 1024 bytes")
}

// An error in a profile is refused with the member and the remedy.
func TestProfileMistakes(t *testing.T) {
	good := `{"keys":["P-256"],"validity":"1d","key_usage":["digitalSignature"],"names":{"kinds":["dns"]}}`
	if _, err := certprofile.Read("x", []byte(good)); err != nil {
		t.Fatal(err)
	}

	for want, change := range map[string]string{
		"key_usages": `"key_usages":["digitalSignature"]`,
		"names.wildcard is not known; did you mean wildcards?": `"names":{"kinds":["dns"],"wildcard":true}`,
		"digitalSignature":  `"key_usage":["digital signature"]`,
		"keyCertSign":       `"key_usage":["keyCertSign"]`,
		"validity":          `"validity":"0s"`,
		"duration":          `"validity":"90"`,
		"Ed25519":           `"keys":["DSA-1024"]`,
		"serverAuth":        `"ext_key_usage":["serverauth"]`,
		"dns:":              `"names":{"kinds":["dns"],"permit":["lab.internal"]}`,
		"kind of name":      `"names":{"kinds":["dns"],"permit":["ip:10.0.0.0/8"]}`,
		"lint":              `"lints":{"skip":["e_nothing"]}`,
		"7d":                `"revocation":"none","validity":"30d"`,
		"dedicated profile": `"extensions":[{"id":"2.5.29.17","value":"BQA="}]`,
		"DER":               `"extensions":[{"id":"1.2.3.4","value":"BQAB"}]`,
		"path_len":          `"path_len":0`,
		"cluster-keys":      `"key_purpose":"issuer"`,
		"subject.fixed.C":   `"subject":{"fixed":{"C":"Germany"}}`,
		"function":          `"template":"{{ nothing }}"`,
		"notBefore":         `"template":"{\"notBefore\":\"2020\"}"`,
		"commmonName":       `"template":"{\"subject\":{\"commmonName\":\"x\"}}"`,
	} {
		member, _, _ := strings.Cut(change, ":")
		var all map[string]any
		if err := json.Unmarshal([]byte(good), &all); err != nil {
			t.Fatal(err)
		}

		delete(all, strings.Trim(member, `"`))
		if strings.Contains(change, `"validity":"30d"`) {
			delete(all, "validity")
		}

		rest := string(must(json.Marshal(all)))
		_, err := certprofile.Read("x", []byte("{"+change+","+rest[1:]))
		expect.Error(t, "a profile with "+change, err, want)
		if err != nil && len(err.Error()) > 900 {
			t.Errorf("a profile with %s: the error has %d bytes, want at most 900: %v", change, len(err.Error()), err)
		}
	}
}

// must is for what cannot fail in a test's own setup.
func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func TestMalformedProfileIsRefusedWithItsReason(t *testing.T) {
	const template = `"template": "{}", `
	for members, reason := range map[string]string{
		`"key_usage": ["other"]`:                             `"other"`,
		`"subject": {"take": ["other"]}`:                     `subject: "other"`,
		`"subject": {"require": ["other"]}`:                  `subject: "other"`,
		`"subject": {"take": ["O"], "permit": ["other"]}`:    "other",
		`"template": "{{"`:                                   "template: ",
		template + `"ceiling": {"key_usage": ["other"]}`:     "ceiling.key_usage",
		template + `"ceiling": {"ext_key_usage": ["other"]}`: "ceiling.ext_key_usage",
		`"policies": [{"id": "1.2.0x"}]`:                     "is not an OID",
	} {
		expect.Error(t, members, readProfile(members), reason)
	}
}

func TestMalformedNameRuleIsRefusedWithAnExample(t *testing.T) {
	for rule, reason := range map[string]string{
		"sid:x":       "write the SID",
		"device:\x00": "write a device identifier",
		"email:@":     "write a mailbox",
		"uri::":       "write the beginning of a URI",
		"ip:x":        "write a network",
	} {
		_, err := certprofile.ParseConstraints(nil, []string{rule})
		expect.Error(t, rule, err, reason)
	}
}

func TestShippedProfilesAreSortedByName(t *testing.T) {
	var names []string
	for _, p := range certprofile.Shipped() {
		names = append(names, p.Name)
	}
	expect.Equal(t, "the names", names, slices.Sorted(maps.Keys(certprofile.ShippedProfiles())))
}

func TestSamplesHaveAPermittedNameOfEachKind(t *testing.T) {
	p := serverProfile(t, `"names": {"kinds": ["dns", "ip"], "permit": ["dns:.lab"]}, "subject": {"common_name": "name"}`)

	var got []string
	for _, sample := range must(p.Samples()) {
		got = append(got, fmt.Sprint(sample.Names, " ", sample.Subject.CommonName))
	}
	expect.Equal(t, "the samples", slices.Compact(got), []string{"[] sample", "[dns:sample.lab] sample.lab", "[ip:192.0.2.1] 192.0.2.1"})
}

func TestProfileWithoutKindsOfNamesNeedsNoName(t *testing.T) {
	p := profileWith(t, `"key_usage": ["digitalSignature"], "subject": {"take": ["CN"]}`)
	expect.Outcome(t, "CheckNamesOf", p.CheckNamesOf(nil), "")
}
