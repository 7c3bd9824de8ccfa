package certprofile_test

import (
	"bytes"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"chancery/admin/signlimit"
	"chancery/ca/certprofile"
	"chancery/ca/san"
	"chancery/internal/dn"
	"chancery/test/kit/csrtest"
	"chancery/test/kit/expect"
)

func TestFirstExtensionOfAProfileCanFixAnAccount(t *testing.T) {
	sid := typedNames("sid:S-1-5-21-1-2-3-1104")
	written := san.AccountExtensions(sid, false)[0]
	p := &certprofile.Profile{Extensions: []certprofile.Extension{{ID: certprofile.OID(written.Id), Value: written.Value}}}

	expect.Equal(t, "the fixed accounts", p.FixedAccounts(), sid)
}

func TestOnlyNameOfACACannotBeAnAccount(t *testing.T) {
	upn := san.AccountExtensions(typedNames("upn:ada@corp.example"), false)
	_, err := certprofile.ParseCARequest(requestFor(upn...), serverProfile(t, ""))
	expect.Error(t, "ParseCARequest", err, "a CA cannot have the name")
}

func TestSubjectIsShownInFullIfAnAttributeRepeats(t *testing.T) {
	serialNumber := func(value string) pkix.AttributeTypeAndValue {
		return pkix.AttributeTypeAndValue{Type: []int{2, 5, 4, 5}, Value: value}
	}

	for want, attributes := range map[string][]pkix.AttributeTypeAndValue{
		"SERIALNUMBER=1":                {serialNumber("1")},
		"serialNumber=2,serialNumber=1": {serialNumber("1"), serialNumber("2")},
	} {
		shown := must(certprofile.RequestedNames(csrtest.WithSubject(pkix.Name{ExtraNames: attributes}, x509.CertificateRequest{})))
		expect.Equal(t, "the subject", shown, []string{want})
	}
}

func TestVersionOfACSRIsNotNegative(t *testing.T) {
	der := bytes.Replace(csrtest.Good(), []byte{2, 1, 0}, []byte{2, 1, 0xff}, 1)
	_, err := certprofile.ParseCSR(der, serverProfile(t, ""))
	expect.Error(t, "ParseCSR", err, "its version is -1")
}

func TestOnlyExtensionsBelowNetscapesArcAreIgnored(t *testing.T) {
	arc := asn1.ObjectIdentifier{2, 16, 840, 1, 113730, 1}
	expect.Boundary(t, "the OID", append(arc, 1), arc, func(id asn1.ObjectIdentifier) error {
		return certprofile.CheckExtension(id, asn1.NullBytes, serverProfile(t, ""))
	})
}

func TestEmptyPointIsAMalformedKey(t *testing.T) {
	spki := csrtest.OtherSPKI(nil, []int{1, 2, 840, 10045, 2, 1}, []int{1, 2, 840, 10045, 3, 1, 7})
	_, err := certprofile.ReadCSR(csrtest.WithKey(spki))
	expect.Error(t, "ReadCSR", err, "the key is malformed")
}

func TestNamesOfAnExistingCertificateMustBeValid(t *testing.T) {
	existing := &x509.Certificate{PublicKey: csrtest.ECKey().Public(), DNSNames: []string{"a..lab"}}
	_, err := certprofile.RequestFor(existing, serverProfile(t, ""))
	expect.Error(t, "RequestFor", err, "csr.subjectAltName")
}

func TestUnreadableRequestHasNoOmissions(t *testing.T) {
	expect.Equal(t, "the omissions", certprofile.LeftOut(nil, csrtest.NewExternalCA(time.Now()).Cert.Raw), nil)
}

// Profiles that are built in code, and not read from JSON, can have such values.
func TestValuesThatCannotBeEncodedAreReported(t *testing.T) {
	unknownUsage := &certprofile.Profile{ExtKeyUsage: []string{"flying"}, ExtKeyUsageCritical: true}
	expect.Error(t, "AddExtensions", unknownUsage.AddExtensions(&x509.Certificate{}), `"flying" is unknown`)

	_, err := (&certprofile.Profile{Keys: []certprofile.KeyAlgorithm{"RSA-big"}}).Samples()
	expect.Error(t, "Samples", err, `parsing "big"`)

	spec := serverProfile(t, "").Spec
	spec.Subject.Fixed = dn.Name{{Type: "colour", Value: "blue"}}
	_, err = certprofile.New("fixed", spec)
	expect.Error(t, "New", err, "subject: ")
}

func TestSampleWithAnImpossibleSubjectIsLeftOut(t *testing.T) {
	possible := must(serverProfile(t, `"subject": {"take": ["C"], "permit": ["C=DE"]}`).Samples())
	impossible := must(serverProfile(t, `"subject": {"take": ["C"], "permit": ["C=Germany"]}`).Samples())
	expect.Equal(t, "the number of samples", len(impossible), len(possible)/2)
}

func TestCommonNameOfAServerIsAnAddressOnlyIfTheProfileAllowsThatOrHasNoNames(t *testing.T) {
	for names, reason := range map[string]string{`{}`: "", `{"kinds": ["ip"]}`: "", `{"kinds": ["dns"]}`: "no names of kind ip"} {
		p := serverProfile(t, `"subject": {"common_name": "any"}, "names": `+names)
		_, err := p.SubjectOf(dn.Name{{Type: dn.CN, Value: "192.0.2.1"}}, nil)
		expect.Outcome(t, "SubjectOf with the names "+names, err, reason)
	}
}

func TestConstraintsOnOneKindRefuseNoRuleOfAnother(t *testing.T) {
	limits := must(certprofile.ParseConstraints([]string{"dns:lab.internal"}, nil))

	for rule, want := range map[string]bool{"ip:10.0.0.0/8": false, "dns:bank.internal": true} {
		expect.Equal(t, "whether "+rule+" is refused", !limits.RefusesAll(must(certprofile.ParseNameRule(rule))).IsZero(), want)
	}
}

func TestCommonNameIsBoundOnlyIfTheProfileLimitsHosts(t *testing.T) {
	for rules, want := range map[string]signlimit.CommonNameRule{
		``:                        "",
		`, "permit": ["dns:lab"]`: signlimit.RepeatsName,
		`, "deny": ["dns:lab"]`:   signlimit.RepeatsName,
	} {
		p := serverProfile(t, `"subject": {"common_name": "name"}, "names": {"kinds": ["dns"]`+rules+`}`)
		expect.Equal(t, "the bound with the rules "+rules, p.BoundsOfRequests().CommonName, want)
	}
}

func TestBoundsOfATemplateListTheAttributesInOneOrder(t *testing.T) {
	want := []string{
		"2.5.4.6=*", "2.5.4.3=*", "2.5.4.7=*", "2.5.4.10=*", "2.5.4.11=*", "2.5.4.8=*", "2.5.4.9=*", "2.5.4.17=*", "2.5.4.5=*",
	}
	expect.Equal(t, "the permitted attributes", serverProfile(t, `"template": "{}"`).BoundsOfRequests().Subject.Permit, want)
}

func TestSubjectOfACAIsLimitedInSize(t *testing.T) {
	csr := csrtest.WithSubject(pkix.Name{OrganizationalUnit: []string{strings.Repeat("a", 1024)}}, x509.CertificateRequest{})
	_, err := certprofile.ParseCARequest(csr, serverProfile(t, ""))
	expect.Error(t, "ParseCARequest", err, "it has more than 1024 bytes")
}

func TestSubjectWithOneCommonNameIsShownInTheUsualOrder(t *testing.T) {
	subject := must(dn.Name{{Type: dn.CN, Value: "a"}, {Type: "O", Value: "Lab"}, {Type: "serialNumber", Value: "1"}}.DER())
	shown := must(certprofile.RequestedNames(csrtest.Request{Subject: subject}.DER()))
	expect.Equal(t, "the subject", shown, []string{"SERIALNUMBER=1,CN=a,O=Lab"})
}

func TestLengthThatEndsItsInputIsReadWhole(t *testing.T) {
	_, wrong := certprofile.StrictDER([]byte{4, 0x81, 0x80})
	expect.Equal(t, "the complaint", wrong, "a length that extends beyond the enclosing element")
}

func TestProfilesShareTheSetOfTheSameLints(t *testing.T) {
	p := serverProfile(t, "")
	expect.Equal(t, "whether two profiles share it", p.LintSet == serverProfile(t, "").LintSet, true)

	// Its name has a digest of the sorted names.
	digest := sha256.Sum256([]byte(strings.Join(slices.Sorted(slices.Values(p.LintSet.Names())), "\n")))
	expect.Contains(t, "its name", p.LintSet.Name, hex.EncodeToString(digest[:8]))
}

func TestLintOfAMailboxIsSkippedOnlyIfTheSubjectCanHaveOne(t *testing.T) {
	for subject, want := range map[string]bool{`{}`: true, `{"fixed": {"emailAddress": "pki@lab.example"}}`: false} {
		lints := serverProfile(t, `"subject": `+subject).LintSet.Names()
		expect.Equal(t, "whether it runs with "+subject, slices.Contains(lints, "e_subj_email_not_in_san"), want)
	}
}

func TestAddedLintIsCountedOnceAndItsSetIsShared(t *testing.T) {
	usual := serverProfile(t, "").LintSet
	members := fmt.Sprintf(`"lints": {"add": [%q]}`, usual.Names()[0])
	set := serverProfile(t, members).LintSet

	expect.Equal(t, "whether two profiles share the set", set == serverProfile(t, members).LintSet, true)
	_, want, _ := strings.Cut(usual.Name, " set ")
	_, got, _ := strings.Cut(set.Name, " set ")
	expect.Equal(t, "the number and the digest of its lints", got, want)
}

func TestSampleRSAKeysAreRandom(t *testing.T) {
	p := serverProfile(t, `"keys": ["RSA-2048"]`)
	first := must(p.Samples())
	second := must(p.Samples())
	expect.Equal(t, "whether two samples have the same key", first[0].SPKI == second[0].SPKI, false)
}

func TestProfileThatCannotBeEncodedGetsNoDigest(t *testing.T) {
	spec := serverProfile(t, "").Spec
	spec.Description = "\xff"

	_, err := certprofile.New("server", spec)
	expect.Error(t, "New", err, "encoding the profile")
}
