package acts

import (
	"testing"

	"chancery/acme"
	"chancery/admin/policy"
)

func TestFirstDefaultProvisionerKeepsConfiguredNames(t *testing.T) {
	a := Policies{ACMENames: acme.Names{Permit: []string{"lab.internal"}, Deny: []string{"hsm.lab.internal"}}}
	for document, warns := range map[string]bool{
		`{}`: true,
		`{"names": {"permit": ["lab.internal"]}}`:                               true,
		`{"names": {"permit": ["lab.internal"], "deny": ["hsm.lab.internal"]}}`: false,
	} {
		change := policy.Change{Kind: ProvisionerPolicy, Name: acme.DefaultProvisioner, Document: []byte(document)}
		if got := a.droppedNames(policy.NewSet(), []policy.Change{change}); (got != nil) != warns {
			t.Errorf("%s: %q", document, got)
		}
	}
	if got := a.droppedNames(policy.NewSet(), nil); got != nil {
		t.Errorf("without a change: %q", got)
	}
}
