package acme

import (
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"strings"
	"testing"
	"time"

	"chancery/admin/policy"
	"chancery/feature"
	"chancery/test/fake/attester"
)

func TestFirstDefaultProvisionerKeepsConfiguredNames(t *testing.T) {
	names := Names{Permit: []string{"lab.internal"}, Deny: []string{"hsm.lab.internal"}}
	reviewOf := func(changes ...policy.Change) review {
		return review{feature.NewReview(policy.NewSet(), changes...), names}
	}
	for document, warns := range map[string]bool{
		`{}`: true,
		`{"names": {"permit": ["lab.internal"]}}`:                               true,
		`{"names": {"permit": ["lab.internal"], "deny": ["hsm.lab.internal"]}}`: false,
	} {
		change := policy.Change{Kind: PolicyKind, Name: DefaultProvisioner, Document: []byte(document)}
		if got := reviewOf(change).droppedNames(); (got != nil) != warns {
			t.Errorf("droppedNames of %s = %q; want a warning: %t", document, got, warns)
		}
	}

	if got := reviewOf().droppedNames(); got != nil {
		t.Errorf("droppedNames without a change = %q, want none", got)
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
		change := policy.Change{Kind: PolicyKind, Name: "devices", Document: document}
		got := strings.Join(review{Review: feature.NewReview(policy.NewSet(), change)}.admittedDevices(), "\n")
		if !strings.Contains(got, want.has) || strings.Contains(got, want.lacks) {
			t.Errorf("valid from year %d: %s", years, got)
		}
	}
}
