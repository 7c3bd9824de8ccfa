package certprofile_test

import (
	"fmt"
	"strings"
	"testing"

	"chancery/ca/certprofile"
	"chancery/ca/san"
	"chancery/test/kit/expect"
)

// The profiles of a cfssl configuration become ours; what has no counterpart is reported, and nothing that the configuration
// names is read.
func TestImportCFSSL(t *testing.T) {
	const text = `{
	  "auth_keys": {"k": {"type": "standard", "key": "file:/does/not/exist"}}, "remotes": {"r": "ca.example:8888"},
	  "signing": {
	    "default": {"usages": ["signing", "key encipherment", "server auth"], "expiry": "2160h", "auth_key": "k"},
	    "profiles": {
	      "www": {"usages": ["digital signature", "server auth", "ipsec user"], "name_whitelist": "\\.example$",
	        "copy_extensions": true, "Policies": [{"ID": "1.2.3"}]},
	      "ca": {"usages": ["cert sign", "crl sign"], "expiry": "43800h", "ca_constraint": {"is_ca": true,
	        "max_path_len": 0, "max_path_len_zero": true}}}}}`

	found, notes, err := certprofile.ImportCFSSL([]byte(text))
	if err != nil || len(found) != 3 {
		t.Fatalf("ImportCFSSL = %v, %v; want three profiles", found, err)
	}

	all := map[string]*certprofile.Profile{}
	for _, f := range found {
		if all[f.Name], err = certprofile.Read(f.Name, f.JSON); err != nil {
			t.Fatal(err)
		}
	}

	words := func(name string) string { w, expiry := all[name].CFSSL(); return strings.Join(w, ", ") + "; " + expiry }
	for name, want := range map[string]string{
		"default": "digital signature, key encipherment, server auth; 2160h0m0s", "www": "digital signature, server auth; 2160h0m0s",
		"ca": "cert sign, crl sign; 43800h0m0s",
	} {
		if got := words(name); got != want {
			t.Errorf("%s: %s, want %s", name, got, want)
		}
	}

	if p := all["ca"].PathLen; p == nil || *p != 0 {
		t.Errorf("the path length is %v, want 0", p)
	}
	p := all["default"]
	expect.Equal(t, "whether the default profile takes CN", p.Takes("CN"), true)
	expect.Error(t, "a UPN under the default profile", p.CheckNamesOf([]san.Name{{Kind: san.UPN, Value: "a@b.example"}}),
		"it allows no names of kind")

	told := strings.Join(notes, "\n")
	for _, want := range []string{
		`profile www: usage "ipsec user"`, "profile www: name_whitelist", "profile www: copy_extensions", "profile www: policies",
	} {
		if !strings.Contains(told, want) {
			t.Errorf("%s is not told:\n%s", want, told)
		}
	}

	if len(notes) != 4 {
		t.Errorf("the notes are %q, want 4", notes)
	}

	for bad, reason := range map[string]string{
		``:   "it is not JSON",
		`{}`: "it has no signing.profiles",
		`[]`: "the document: ",
		`{"signing": {"default": {"usages": "signing"}}}`: "signing.default",
		`{"signing": {"default": {"expiry": "soon"}}}`:    `expiry: "soon" is not a duration`,
		`{"signing": {"profiles": {"x": null}}}`:          "profile x: it is null",
		`{"signing": {"profiles": {"x": 1}}}`:             "signing.profiles.x",
	} {
		_, _, err := certprofile.ImportCFSSL([]byte(bad))
		expect.Error(t, "ImportCFSSL of "+bad, err, reason)
	}
}

func TestImportCFSSLLimits(t *testing.T) {
	for profile, c := range map[string]struct{ note, reason string }{
		`{"expiry": "1m", "backdate": "1s"}`:  {},
		`{"backdate": "0s"}`:                  {},
		`{"expiry": "59s"}`:                   {reason: "at least a minute"},
		`{"backdate": "-1s"}`:                 {reason: "is not a duration"},
		`{"backdate": "1h"}`:                  {},
		`{"backdate": "61m"}`:                 {note: "profile default: backdate can be at most 1h, not 61m"},
		`{"expiry": "2m", "backdate": "30m"}`: {reason: "profile default: backdate"},
	} {
		_, notes, err := certprofile.ImportCFSSL([]byte(`{"signing": {"default": ` + profile + `}}`))
		expect.Outcome(t, profile, err, c.reason)
		expect.Equal(t, "the notes on "+profile, strings.Join(notes, "\n"), c.note)
	}
}

func TestImportCFSSLKeepsAPathLengthOfZeroOnlyIfItIsStated(t *testing.T) {
	for member, want := range map[string]bool{`"max_path_len": 0`: false, `"max_path_len_zero": true`: true, `"max_path_len": 1`: true} {
		out, _, err := certprofile.ImportCFSSL([]byte(`{"signing": {"default": {"ca_constraint": {"is_ca": true, ` + member + `}}}}`))
		if err != nil {
			t.Fatalf("ImportCFSSL with %s: %v", member, err)
		}
		expect.Equal(t, "whether there is a path length with "+member, strings.Contains(fmt.Sprintf("%s", out), "path_len"), want)
	}
}
