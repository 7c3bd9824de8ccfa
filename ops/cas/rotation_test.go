package cas

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"encoding/pem"
	"math/big"
	"strings"
	"testing"
	"time"

	"chancery/admin"
	"chancery/admin/adminapi"
	"chancery/admin/policy"
	"chancery/api"
	"chancery/ca"
	"chancery/hsmstore/hsmapi"
)

func TestNumbered(t *testing.T) {
	for name, want := range map[string]string{
		"issuing": "issuing-2", "issuing-2": "issuing-3", "issuing9": "issuing-10", "lab-2026": "lab-2027",
	} {
		if got := ca.Numbered(name, "-"); got != want {
			t.Errorf("%s: %s, want %s", name, got, want)
		}
	}
}

// What is next in a rotation follows from the current state, and only from that.
func TestRotationSteps(t *testing.T) {
	key := must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{Organization: []string{"Lab"}, CommonName: "Lab Issuing"},
		NotAfter: time.Now().Add(time.Hour), IsCA: true, BasicConstraintsValid: true, MaxPathLenZero: true,
		PermittedDNSDomains: []string{".lab.internal"},
	}

	cert := string(pem.EncodeToMemory(&pem.Block{
		Type: "CERTIFICATE", Bytes: must(x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)),
	}))
	old := api.Issuer{Name: "issuing", Parent: "root", Key: "issuing", Certificate: cert, Default: true}
	next := api.Issuer{Name: "issuing-2", Parent: "root", Certificate: cert, NotBefore: time.Now()}

	policies := []adminapi.Policy{
		{Kind: "profile", Name: "web", Document: json.RawMessage(`{"issuers": ["issuing", "other"], "validity": "1d"}`)},
		{Kind: "provisioner", Name: "default", Document: json.RawMessage(`{"issuer": "issuing"}`)},
		{Kind: "issuer", Name: "issuing", Document: json.RawMessage(`{"crl": {"validity": "2d"}}`)},
	}

	steps := func(policies []adminapi.Policy, issuers ...api.Issuer) *Rotation {
		t.Helper()
		return must(PlanRotation(&Snapshot{Issuers: issuers, Keys: []hsmapi.Key{{Name: "issuing", Algorithm: "P-384"}}}, policies,
			"issuing", "", "", nil))
	}

	states := func(r *Rotation) (out string) {
		must(json.Marshal(r))
		for _, s := range r.Steps {
			out += s.State + " "
		}
		return strings.TrimSpace(out)
	}

	first := steps(policies, old)
	if p := first.Steps[0].Act.Parameters.(admin.IssuerParameters); states(first) != "next later later later" ||
		p.Subject.CommonName() != "Lab Issuing 2" || p.Algorithm != "P-384" || p.Profile != "issuing" || len(p.Permit) != 1 ||
		p.Permit[0] != "dns:.lab.internal" {
		t.Errorf("at first: %s, %+v", states(first), p)
	}

	fallen := next
	fallen.Revoked = true
	if r := steps(policies, old, fallen); r.New != "issuing-3" ||
		r.Steps[0].Act.Parameters.(admin.IssuerParameters).Subject.CommonName() != "Lab Issuing 3" {
		t.Errorf("a revoked issuer is to take over: %+v", r)
	}

	second := steps(policies, old, next)
	got := string(must(json.Marshal(second.Steps[1].Act.Parameters.(policy.Parameters).Changes)))
	for _, want := range []string{
		`{"issuers":["issuing-2","other"],"validity":"1d"}`, `{"issuer":"issuing-2"}`,
		`"name":"issuing-2","document":{"crl":{"validity":"2d"}}`,

		// The successor's subject is not numbered, so the overlap also covers the time in which the officers may vote.
		`{"closed":true,"crl":{"validity":"2d"},"overlap":"4d","successor":"issuing-2"}`,
	} {
		if !strings.Contains(got, want) {
			t.Errorf("the second step lacks %s: %s", want, got)
		}
	}

	// A compromise ends the overlap of a planned rotation.
	closed := api.Issuer{Name: "issuing", Parent: "root", Certificate: cert, Closed: true, Successor: "issuing-2"}
	overlapping := []adminapi.Policy{
		{Kind: "issuer", Name: "issuing", Document: json.RawMessage(`{"closed": true, "successor": "issuing-2", "overlap": "1d"}`)},
	}
	stop := must(PlanRotation(&Snapshot{Issuers: []api.Issuer{closed, next}}, overlapping, "issuing", "", "", &Compromise{})).Steps[2]
	got = string(must(json.Marshal(stop.Act.Parameters.(policy.Parameters).Changes)))
	if stop.State != "next" || !strings.Contains(got, `{"closed":true,"successor":"issuing-2"}`) {
		t.Errorf("after a compromise the hand-over is %s with %s, want it next and without the overlap", stop.State, got)
	}

	old.Default, old.Closed, old.LastEnds = false, true, time.Now().Add(time.Hour)
	for want, r := range map[string]*Rotation{"done next later later": second, "done done next later": steps(nil, old, next)} {
		if states(r) != want {
			t.Errorf("%s, want %s", states(r), want)
		}
	}

	old.LastEnds = time.Now().Add(-time.Hour)
	if r := steps(nil, old, next); states(r) != "done done done next" {
		t.Errorf("after the last certificate: %s", states(r))
	}

	old.Revoked = true
	if r := steps(nil, old, next); states(r) != "done done done done" {
		t.Errorf("at the end: %s", states(r))
	}
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}
