package e2e

import (
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"chancery/test/kit/await"
	"chancery/test/kit/expect"
	"chancery/test/kit/pgcluster"
	"chancery/test/kit/site"
	"chancery/test/kit/tier"
)

// Two nodes on one PostgreSQL and the same tokens are one CA: both issue at once; what one
// decides about keys and members holds on the other at once; when one dies the other closes
// what it left open and revokes it.
func TestNodes(t *testing.T) {
	tier.Journey(t)
	t.Parallel()
	a := site.NewOn(t, pgcluster.New(t).Database())
	a.Start()
	b := a.AnotherNode("second")
	b.Start()
	la, lb := a.Load(8), b.Load(8)
	la.Begun()
	lb.Begun()
	await.Until(a.T, "both nodes have issued 100 certificates", func() bool { return len(la.Snapshot()) > 100 && len(lb.Snapshot()) > 100 })

	// One dies under load, and stays away.
	a.Kill()
	la.End()
	// It may have died between two signatures: then it left nothing open.
	await.Until(t, "the other node has closed what was left open", func() bool { return len(a.OpenIntents()) == 0 })
	lb.AllServed()
	lb.End()
	for _, err := range lb.Errors {
		t.Errorf("a request to the node that lived failed: %v", err)
	}
	// What is open must close: a CRL may be signed just now.
	b.Settled()
	client, token := b.Client(), b.Token()
	for _, serial := range la.Issued {
		if status, err := b.API(client, token, "GET", "/api/v1/certificates/"+serial, nil, nil); status != http.StatusOK {
			t.Errorf("certificate %s, acknowledged by the node that died, is lost: %v", serial, err)
		}
	}
	b.AwaitRevoked(append(la.Revoked, lb.Revoked...)...)
	witness(b)
	a.Start()
	witness(a)

	// What one decides.
	ca, cb := site.CommandLine{T: t, S: a}, site.CommandLine{T: t, S: b}
	reason := map[string]string{"reason": "test"}
	for range 5 {
		_, err := b.API(client, token, "POST", "/api/v1/keys/document/disable", reason, nil)
		expect.Outcome(t, "disabling a key that the other node has just enabled", err, "")
		_, err = a.API(client, token, "POST", "/api/v1/keys/document/enable", reason, nil)
		expect.Outcome(t, "enabling a key that the other node has just disabled", err, "")
	}

	ca.Run(0, "key", "disable", "issuing", "--reason", "test")
	_, err := b.Issue(client, token, "disabled.example.lab")
	expect.Error(t, "issuing with a key that the other node disabled", err, ": 503 ")
	cb.Run(0, "key", "enable", "issuing", "--reason", "test")
	await.Until(t, "the key that was enabled signs", func() bool {
		_, err := a.Issue(a.Client(), token, "enabled.example.lab")
		return err == nil
	})
	ca.Run(0, "hsm", "drain", "alpha", "--reason", "test")
	await.Until(t, "the second node knows that a member is drained", func() bool {
		return strings.Contains(cb.Run(0, "hsm", "list"), "drained")
	})
	cb.Run(0, "hsm", "admit", "alpha", "--reason", "test")
	await.Until(t, "the first node knows that the member is admitted", func() bool {
		return !strings.Contains(ca.Run(0, "hsm", "list"), "drained")
	})
	ca.Approve(nil, "key", "create", "shared", "--purpose", "document")
	await.Until(t, "the second node can use the new key", func() bool {
		return strings.Contains(cb.Run(0, "key", "list"), "shared") && strings.Contains(cb.Run(0, "key", "show", "shared"), "usable")
	})
	// The officers change on one node; the signer of the other is told, too.
	ca.Approve(nil, "people", "add", "officer-3", "--public-key", newOfficer(a, "officer-3"), "--role", "crypto-officer")
	await.Until(t, "both signers know the new officer", func() bool {
		for _, known := range append(userLists(a), userLists(b)...) {
			if strings.Count(known, "\n") != 2 {
				return false
			}
		}
		return true
	})
	// A profile and an issuer that one node puts into force are there on the other.
	policies := t.TempDir()
	write(t, policies, "lab.json",
		[]byte(`{"keys": ["P-256"], "validity": "1d", "names": {"kinds": ["dns"]}, "key_usage": ["digitalSignature"], "issuers": ["lab"]}`))
	write(t, policies, "lab.yaml", []byte("ceremony: Lab\nsteps:\n- intermediate: {name: lab, issuer: root, subject: {CN: Lab}}\n"))
	ca.Approve(nil, "policy", "edit", "profile", "lab", "--file", filepath.Join(policies, "lab.json"))
	a.Approve(a.Waiting("ceremony", "run", filepath.Join(policies, "lab.yaml")))
	await.Until(t, "the second node issues with the new profile", func() bool {
		csr, err := site.NewCSR("lab.example.lab")
		if err != nil {
			t.Fatal(err)
		}
		_, err = b.API(b.Client(), token, "POST", "/api/v1/certificates", map[string]string{"csr": csr, "profile": "lab"}, nil)
		return err == nil
	})
	// An act on one node while the other is running one: they wait for each other.
	cb.Approve(func() { ca.Run(0, "hsm", "check") }, "key", "destroy", "shared")
	await.Until(t, "the first node knows that the key is destroyed", func() bool {
		return strings.Contains(ca.Run(0, "key", "list"), "destroyed")
	})

	for i, s := range []*site.Site{a, b} {
		if _, err := s.Issue(s.Client(), token, fmt.Sprintf("after-%d.example.lab", i)); err != nil {
			t.Error(err)
		}
		s.Stop()
	}
	b.Start()
	b.Settled()
	t.Logf("%d and %d certificates", len(la.Issued), len(lb.Issued))
}
