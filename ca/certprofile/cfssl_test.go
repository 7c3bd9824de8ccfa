package certprofile_test

import (
	"strings"
	"testing"

	"chancery/ca/certprofile"
	"chancery/ca/san"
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
		t.Fatalf("%v %v", found, err)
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
		t.Errorf("path length %v", p)
	}
	if p := all["default"]; !p.Takes("CN") || p.CheckNamesOf([]san.Name{{Kind: san.UPN, Value: "a@b.example"}}) == nil {
		t.Errorf("subject %v, names %v", p.Subject, p.Names.Kinds)
	}

	told := strings.Join(notes, "\n")
	for _, want := range []string{
		`profile www: usage "ipsec user"`, "profile www: name_whitelist", "profile www: copy_extensions", "profile www: policies",
	} {
		if !strings.Contains(told, want) {
			t.Errorf("%s is not told:\n%s", want, told)
		}
	}

	if len(notes) != 4 {
		t.Errorf("%q", notes)
	}

	for _, bad := range []string{
		``, `{}`, `[]`, `{"signing": {"default": {"usages": "signing"}}}`, `{"signing": {"default": {"expiry": "soon"}}}`,
		`{"signing": {"profiles": {"x": null}}}`, `{"signing": {"profiles": {"x": 1}}}`,
	} {
		if _, _, err := certprofile.ImportCFSSL([]byte(bad)); err == nil {
			t.Errorf("%s was taken", bad)
		}
	}
}
