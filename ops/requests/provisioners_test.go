package requests

import (
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"strings"
	"testing"
	"time"

	"chancery/acme"
	"chancery/admin/policy"
	"chancery/test/fake/attester"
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

func TestRootsOutOfDateAreNamedBeforeTheVote(t *testing.T) {
	for years, want := range map[int]struct{ has, lacks string }{
		-3: {"has expired", "will trust"},
		-1: {"will trust", "no device"},
		1:  {"not valid yet", "expired"},
	} {
		root := &x509.Certificate{
			NotBefore: time.Now().AddDate(years, 0, 0), NotAfter: time.Now().AddDate(years+2, 0, 0),
			IsCA: true, BasicConstraintsValid: true,
		}
		key := attester.NewKey()
		der, err := x509.CreateCertificate(rand.Reader, root, root, key.Public(), key)
		if err != nil {
			t.Fatal(err)
		}
		text := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
		document := fmt.Appendf(nil, `{"attestation": {"devices": ["A"], "roots": {"tpm": %q}}}`, text)
		change := policy.Change{Kind: ProvisionerPolicy, Name: "devices", Document: document}
		got := strings.Join(Policies{}.admittedDevices(policy.NewSet(), []policy.Change{change}), "\n")
		if !strings.Contains(got, want.has) || strings.Contains(got, want.lacks) {
			t.Errorf("valid from year %d: %s", years, got)
		}
	}
}
