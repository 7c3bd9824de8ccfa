package cas

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"chancery/admin/adminapi"
	"chancery/api"
	"chancery/ca/certprofile"
	"chancery/internal/certfile"
	"chancery/ops/requests"
	"chancery/test/kit/expect"
)

// aged returns an issuer that is valid between two years, counted from now. Its common name is its name, with a blank for a hyphen.
func aged(name, parent string, from, until int, change ...func(*api.Issuer, *x509.Certificate)) api.Issuer {
	now := time.Now()
	i := api.Issuer{Name: name, Parent: parent, Key: name, NotBefore: now.AddDate(from, 0, 0), NotAfter: now.AddDate(until, 0, 0)}
	c := &x509.Certificate{
		Subject: pkix.Name{CommonName: strings.ReplaceAll(name, "-", " ")}, NotBefore: i.NotBefore, NotAfter: i.NotAfter,
		IsCA: true, BasicConstraintsValid: true, MaxPathLenZero: parent != name,
	}
	for _, f := range change {
		f(&i, c)
	}

	key := must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	i.Certificate = string(certfile.PEM(must(x509.CreateCertificate(rand.Reader, c, c, key.Public(), key))))
	return i
}

func TestPlanSuccession(t *testing.T) {
	replaced := func(i *api.Issuer, _ *x509.Certificate) { i.Successor = "root-2" }
	limited := func(i *api.Issuer, c *x509.Certificate) {
		i.Profile, c.PermittedDNSDomains = "lab", []string{"lab.internal"}
	}
	shallow := func(_ *api.Issuer, c *x509.Certificate) { c.MaxPathLen = 1 }
	policies := []adminapi.Policy{{Kind: "profile", Name: "lab", Document: json.RawMessage(`{"certifies": ["issuers"], "keys": ["P-256"],
		"validity": "5y", "key_usage": ["keyCertSign", "cRLSign"], "name_constraints": {"permit": ["dns:lab.internal"]}}`)}}

	root, team := aged("root", "root", -4, 16), aged("team-1", "root", -4, 1)
	for what, c := range map[string]struct {
		issuers []api.Issuer // the first is replaced
		want    string
	}{
		"the usual case":          {[]api.Issuer{team, root}, "team-2 under root as issuing []"},
		"an unrelated next name":  {[]api.Issuer{team, root, aged("team-2", "root", -3, 2)}, "team-3 under root as issuing []"},
		"an interrupted rotation": {[]api.Issuer{team, root, aged("team-2", "root", 0, 5)}, "team-2 under root as issuing [] exists"},
		"a profile of its own":    {[]api.Issuer{aged("team-1", "root", -4, 1, limited), root}, "team-2 under root as lab []"},
		"the old root still covers it": {[]api.Issuer{team, aged("root", "root", -14, 6, replaced), aged("root-2", "root-2", 0, 20)},
			"team-2 under root as"},
		"the old root does not": {[]api.Issuer{team, aged("root", "root", -16, 4, replaced), aged("root-2", "root-2", -2, 18)},
			"team-2 under root-2 as"},
		"it would gain nothing":     {[]api.Issuer{aged("team-1", "root", -9, -4), aged("root", "root", -21, -1)}, "before root has one"},
		"its parent is due too":     {[]api.Issuer{team, aged("root", "root", -16, 4)}, "before root has one"},
		"a clock had run ahead":     {[]api.Issuer{aged("team-1", "root", 13, 18), root}, "team-2 under root as"},
		"a root":                    {[]api.Issuer{root}, "root-2 under root-2 as root [] cross-signed"},
		"a root with a path length": {[]api.Issuer{aged("root", "root", -4, 16, shallow)}, "root-2 under root-2 as root []."},
		"a root that has expired":   {[]api.Issuer{aged("root", "root", -21, -1)}, "root-2 under root-2 as root []."},
	} {
		p, err := PlanSuccession(&Snapshot{Issuers: c.issuers}, policies, c.issuers[0].Name, "", "")
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprintf("%s under %s as %s %v%s%s.", p.Successor, p.Issuer.Parent, p.Issuer.Profile, p.Issuer.Permit,
				map[bool]string{true: " exists"}[p.Exists], map[bool]string{true: " cross-signed"}[p.CrossSign])
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%s: %s\nwant %s", what, got, c.want)
		}
	}
}

// Officers are told to just approve, so they must be told if the successor may do more.
func TestAWiderSuccessorIsAnnounced(t *testing.T) {
	policies := []adminapi.Policy{{Kind: "profile", Name: "issuing", Document: certprofile.ShippedProfiles()["issuing"]}}
	forServers := func(_ *api.Issuer, c *x509.Certificate) {
		c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}
	}
	for wider, old := range map[bool]api.Issuer{false: aged("a", "root", -4, 1), true: aged("a", "root", -4, 1, forServers)} {
		p := must(PlanSuccession(&Snapshot{Issuers: []api.Issuer{old, aged("root", "root", -4, 16)}}, policies, "a", "", ""))
		if strings.Contains(p.Reason, "wider extended key usages.") != wider {
			t.Errorf("want a warning of wider extended key usages: %t; the reason is %s", wider, p.Reason)
		}
	}
}

func TestASuccessorMustBeWhatTheRequestSays(t *testing.T) {
	old, next := aged("a", "root", -4, 1), aged("a-2", "root", 0, 5)
	h := &Snapshot{Issuers: []api.Issuer{old, next, aged("root", "root", -4, 16)}}
	for what, c := range map[string]struct {
		reason string
		change func(*requests.RotationParameters)
	}{
		"as planned": {"", func(*requests.RotationParameters) {}},
		"revoked":    {"signs no certificates", func(*requests.RotationParameters) { h.Issuers[1].Revoked = true }},
		"another subject": {"issuer a-2 already exists", func(p *requests.RotationParameters) {
			p.Issuer.Subject = p.Issuer.Subject.WithCommonName("harmless")
		}},
		"cross-signed": {"only a root is cross-signed", func(p *requests.RotationParameters) { p.CrossSign = true }},
	} {
		t.Run(what, func(t *testing.T) {
			h.Issuers[1] = next
			p := must(PlanSuccession(h, nil, "a", "", ""))
			c.change(&p)
			expect.Outcome(t, "checkSuccessor", h.checkSuccessor(old, p), c.reason)
		})
	}
}
