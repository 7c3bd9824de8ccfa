package ca_test

import (
	"testing"
	"time"

	"chancery/ca"
	"chancery/ca/certprofile"
	"chancery/test/kit/catest"
	"chancery/test/kit/csrtest"
	"chancery/test/kit/expect"
)

// rotated returns a node on which odd has replaced parted, with an overlap of a day.
func rotated(t *testing.T) (*fixture, *catest.Node) {
	t.Helper()

	h := &fixture{catest.New(t)}
	h.Ensure(t, catest.PartedSpec)
	a := h.Ensure(t, catest.OddSpec)
	hooks(a).Set("parted", ca.IssuerSettings{Closed: true, Successor: "odd", Overlap: certprofile.Duration(24 * time.Hour)})
	return h, a
}

func signerOf(t *testing.T, a *catest.Node, r ca.Request) string {
	t.Helper()

	r.CSR = csrtest.GoodWithNewKey("client.lab.example")
	r.Requester = "test"
	prepared, err := a.Prepare(t.Context(), r)
	if err != nil {
		t.Fatalf("Prepare = %v, want a certificate", err)
	}
	return must(a.Issue(t.Context(), prepared, ca.RowChanges{})).Issuer
}

func TestPredecessorSignsForClientsDuringTheOverlap(t *testing.T) {
	h, a := rotated(t)
	for name, c := range map[string]struct {
		request ca.Request
		signer  string
	}{
		"a client":                           {ca.Request{Profile: "tls-client"}, "parted"},
		"a client that names the old CA":     {ca.Request{Profile: "tls-client", Issuer: "parted"}, "parted"},
		"a client that names the successor":  {ca.Request{Profile: "tls-client", Issuer: "odd"}, "odd"},
		"a provisioner that names it":        {ca.Request{Profile: "tls-client", Issuer: "odd", IssuerByPolicy: true}, "parted"},
		"a server":                           {ca.Request{Profile: "tls-server"}, "odd"},
		"a server that names the old CA too": {ca.Request{Profile: "tls-server", Issuer: "parted"}, "odd"},
	} {
		expect.Equal(t, "the issuer for "+name, signerOf(t, a, c.request), c.signer)
	}
	expect.Equal(t, "the issuer that roles are checked for", a.Registry.IssuerFor(t.Context(), "tls-client", ""), "parted")

	h.Advance(26 * time.Hour)
	expect.Equal(t, "the issuer after the overlap", signerOf(t, a, ca.Request{Profile: "tls-client", Issuer: "parted"}), "odd")
}

func TestClosedIssuerSignsNothingWithoutOverlap(t *testing.T) {
	_, a := rotated(t)
	hooks(a).Set("parted", ca.IssuerSettings{Closed: true, Successor: "odd"})
	expect.Equal(t, "the issuer", signerOf(t, a, ca.Request{Profile: "tls-client", Issuer: "parted"}), "odd")
}

func TestRevokedIssuerHasNoOverlap(t *testing.T) {
	_, a := rotated(t)
	old := must(a.Registry.Issuer("parted"))
	a.Registry.MarkRevoked(must(a.Registry.Issuer("root")), old.Certificate().SerialNumber.Bytes())
	expect.Equal(t, "the issuer", signerOf(t, a, ca.Request{Profile: "tls-client"}), "odd")
}

func TestLineageFollowsRotationsBothWays(t *testing.T) {
	_, a := rotated(t)
	for name, want := range map[string]string{"parted": "parted odd root ", "odd": "odd parted root ", "issuing": "issuing root "} {
		var got string
		for _, member := range must(must(a.Registry.Issuer(name)).Lineage()) {
			got += member.Name() + " "
		}
		expect.Equal(t, "the lineage of "+name, got, want)
	}
}
