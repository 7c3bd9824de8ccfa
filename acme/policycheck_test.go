package acme

import (
	"context"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"strings"
	"testing"
	"time"

	"chancery/admin"
	"chancery/admin/policy"
	"chancery/ca"
	"chancery/ca/certprofile"
	"chancery/ca/san"
	"chancery/feature"
	"chancery/internal/phrase"
	"chancery/test/fake/attester"
	"chancery/test/kit/expect"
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

func TestReleasingReservedNamesIsAnnounced(t *testing.T) {
	const exclusive = `{"names": {"permit": ["web.lab"]}, "external_account_required": true, "exclusive": true}`
	before := policy.NewSet(policy.Document{Kind: PolicyKind, Name: "web", JSON: []byte(exclusive)})
	r := review{Review: feature.NewReview(before, policy.Change{Kind: PolicyKind, Name: "web"})}

	name := san.Name{Kind: san.DNS, Value: "www.web.lab"}
	expect.Equal(t, "default permits it before", r.provisioner(r.Before, DefaultProvisioner).permits(Account{}, name), false)
	expect.Equal(t, "and afterwards", r.provisioner(r.After, DefaultProvisioner).permits(Account{}, name), true)
	expect.Contains(t, "releasedNames", fmt.Sprint(r.releasedNames()), "web.lab")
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
		got := strings.Join(phrase.Strings(review{Review: feature.NewReview(policy.NewSet(), change)}.admittedDevices()), "\n")
		if !strings.Contains(got, want.has) || strings.Contains(got, want.lacks) {
			t.Errorf("valid from year %d: %s", years, got)
		}
	}
}

func TestProvisionerThatTheNameListStopsCanBeChanged(t *testing.T) {
	const (
		lab     = `{"names": {"permit": ["lab.test"]}}`
		withKey = `{"names": {"permit": ["lab.test"]}, "external_account_required": true}`
	)
	list := policy.Change{Kind: ca.ServerPolicy, Name: ca.NamesDocument, Document: []byte(`{"permit": ["dns:corp.test"]}`)}

	for _, c := range []struct{ name, before, after, reason string }{
		{"a new provisioner", "", lab, "server/names"},
		{"one that works now", `{}`, lab, "server/names"},
		{"one that is stopped already", lab, withKey, ""},
		{"a further mistake", lab, `{"names": {"permit": ["lab.test"]}, "profiles": {"root": "Roots"}}`, "could issue nothing"},
	} {
		inForce := policy.NewSet().With(list)
		if c.before != "" {
			inForce = inForce.With(policy.Change{Kind: PolicyKind, Name: "lab", Document: []byte(c.before)})
		}

		r := feature.NewReview(inForce, policy.Change{Kind: PolicyKind, Name: "lab", Document: []byte(c.after)})
		r.Route = func(*certprofile.Profile, string) (ca.Route, error) { return ca.Route{}, nil }
		expect.Outcome(t, c.name, review{Review: r}.checkProvisioners(), c.reason)
	}
}

// labAccounts has every account, each of the provisioner "lab".
type labAccounts struct{ AccountRows }

func (labAccounts) ACMEAccount(_ context.Context, id string) (Account, error) {
	return Account{ID: id, Provisioner: "lab"}, nil
}

func TestChangeOfAProvisionerNamesTheRenewalsThatItStops(t *testing.T) {
	issued := func(requester, name string) *ca.Certificate {
		c := &ca.Certificate{Names: []san.Name{{Kind: san.DNS, Value: name}}}
		c.Requester = requester
		return c
	}

	inForce := policy.NewSet(policy.Document{Kind: PolicyKind, Name: "lab", JSON: []byte(`{}`)})
	r := feature.NewReview(inForce, policy.Change{Kind: PolicyKind, Name: "lab", Document: []byte(`{"names": {"permit": ["lab.test"]}}`)})
	r.Certificates = func(context.Context, ca.Query) (ca.Page, error) {
		return ca.Page{Certificates: []*ca.Certificate{
			issued(requester("1"), "www.lab.test"), issued(requester("1"), "pay.corp.test"), issued("officer:ada", "mail.corp.test"),
		}}, nil
	}

	s := &Server{cfg: &Config{}}
	s.cfg.Storage.Accounts = labAccounts{}
	warnings, err := s.stoppedRenewals(t.Context(), review{Review: r}, admin.Principal{})
	expect.Outcome(t, "stoppedRenewals", err, "")
	expect.Contains(t, "the warnings", strings.Join(phrase.Strings(warnings), "\n"),
		"1 valid certificate could no longer be renewed: pay.corp.test")
}
