package cas

import (
	"encoding/json"
	"testing"

	"chancery/cmd/features"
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
