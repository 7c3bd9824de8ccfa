package cas

import (
	"encoding/json"
	"testing"

	"chancery/admin"
	"chancery/admin/adminapi"
	"chancery/ca"
	"chancery/ca/certprofile"
	"chancery/cmd/features"
	"chancery/hsmstore"
	"chancery/hsmstore/device"
	"chancery/hsmstore/hsmapi"
	"chancery/ops/requests"
	"chancery/test/kit/expect"
)

var derive = requests.Declared(features.All()).Derive

// FuzzCeremony: a file is refused with a reason, or each of its steps is an act that officers can
// be asked for.
func FuzzCeremony(f *testing.F) {
	f.Add([]byte(
		"ceremony: Lab\nsteps:\n- root: {name: r, subject: {CN: R}}\n- intermediate: {name: i, issuer: r, subject: {CN: I}, permit: " +
			"[\"dns:lab\"]}\n- cross_certificate: {by: r, of: i}\n- default_issuer: {issuer: i}\n"))
	f.Add([]byte("ceremony: &a [*a]\nsteps: {}"))

	f.Fuzz(func(t *testing.T, text []byte) {
		c, err := parseCeremony(text, kinds)
		if err != nil {
			if err.Error() == "" || c != nil {
				t.Errorf("refused with %q and %v", err, c)
			}
			return
		}

		for i, s := range c.Steps {
			b, err := json.Marshal(s.Parameters)
			if err != nil {
				t.Fatal(err)
			}
			if list, err := derive(s.Action, b); err != nil || len(list) == 0 || s.What == "" || c.Reason(i) == "" {
				t.Errorf("step %d, %q, has the acts %v, %v; want acts, a description and a reason", i, s.What, list, err)
			}
		}
	})
}

func TestCeremonyWithMissingValue(t *testing.T) {
	const text = "ceremony: Lab\nsteps:\n- intermediate:\n    name: lab\n    issuer: root\n    subject: {O: Lab, CN: Lab}\n"
	if _, err := parseCeremony([]byte(text), kinds); err != nil {
		t.Fatal(err)
	}
	_, err := parseCeremony([]byte(text+"    permit:\n"), kinds)
	expect.Error(t, "parseCeremony", err, "permit has no value")
}

var kinds = features.All().PolicyKinds()

func TestDefaultAlgorithmOfAnIssuer(t *testing.T) {
	noP384 := hsmapi.HSM{Name: "small", Profile: device.Profile{Lacks: []string{"P-384"}}}
	offline := noP384
	offline.Role = hsmstore.RoleOffline

	rsaOnly := *certprofile.Builtin()["issuing"]
	rsaOnly.Keys = []certprofile.KeyAlgorithm{"RSA-4096", "RSA-3072"}
	document, err := json.Marshal(rsaOnly.Spec)
	expect.Outcome(t, "encoding the profile", err, "")
	policies := adminapi.PolicyList{Policies: []adminapi.Policy{{Kind: ca.ProfilePolicy, Name: "issuing", Document: document}}}

	left := hsmapi.Key{Name: "lab", Purpose: "issuer", State: "usable", Algorithm: "P-256"}

	for name, c := range map[string]struct {
		in          Snapshot
		asked, want string
	}{
		"no limits":                          {want: "P-384"},
		"an HSM that lacks P-384":            {in: Snapshot{HSMs: []hsmapi.HSM{noP384}}, want: "P-256"},
		"such an HSM that gets no key":       {in: Snapshot{HSMs: []hsmapi.HSM{offline}}, want: "P-384"},
		"a profile for RSA":                  {in: Snapshot{Policies: policies}, want: "RSA-3072"},
		"a key that an interrupted run left": {in: Snapshot{Keys: []hsmapi.Key{left}}, want: "P-256"},
		"a specified algorithm":              {in: Snapshot{HSMs: []hsmapi.HSM{noP384}}, asked: "RSA-4096", want: "RSA-4096"},
	} {
		step := Intermediate(CAStep{Name: "lab", Issuer: "root", Algorithm: c.asked})
		expect.Equal(t, "the algorithm with "+name, step.ParametersFor(&c.in).(admin.IssuerParameters).Algorithm, c.want)
	}
}
