package approve

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"
	"time"

	"chancery/admin"
	"chancery/admin/adminapi"
	"chancery/admin/quorum"
	"chancery/internal/exit"
	"chancery/test/kit/expect"
	_ "chancery/test/kit/nocloud"
)

// A server that lies about a proposal is found out before anything is signed.
func TestApprovalCheckDoesNotTrustTheServer(t *testing.T) {
	params := []byte(`{"algorithm":"P-256","name":"k1","purpose":"document"}`)
	make1 := func(acts []string, parameters []byte) *Proposal {
		p := admin.Terms{}.Draft(admin.GenerateKey, acts, parameters, quorum.AdminToken, time.Now(), 0)
		raw, err := p.Encode()
		if err != nil {
			t.Fatal(err)
		}
		return &Proposal{
			ID: quorum.ProposalID(quorum.ProposalHash(raw)), State: admin.Pending, Action: p.Action, Acts: p.Acts, Requester: p.Requester,
			Parameters: parameters, Proposal: raw, Quorum: 2,
		}
	}

	honest := []string{"generate-key k1 document P-256"}
	a := make1(honest, params)
	p, err := a.check(a.ID)
	if err != nil {
		t.Fatal(err)
	}

	var out strings.Builder
	if err := a.print(&out, p); err != nil || !strings.Contains(out.String(), "would      generate-key k1 document P-256\n") {
		t.Errorf("print wrote %q, %v; want the act that the request would run", out.String(), err)
	}

	for name, c := range map[string]struct {
		view *Proposal
		edit func(*Proposal)
	}{
		"other bytes": {make1(honest, params), func(a *Proposal) { a.Proposal = make1(honest, params).Proposal }},
		"cut bytes":   {make1(honest, params), func(a *Proposal) { a.Proposal = a.Proposal[1:] }},
		"other parameters": {make1(honest, params), func(a *Proposal) {
			a.Parameters = json.RawMessage(strings.Replace(string(params), "k1", "k2", 1))
		}},
		"no parameters":          {make1(honest, params), func(a *Proposal) { a.Parameters = nil }},
		"kinder acts shown":      {make1(honest, params), func(a *Proposal) { a.Acts = []string{"nothing much"} }},
		"other action shown":     {make1(honest, params), func(a *Proposal) { a.Action = "rest" }},
		"other requester":        {make1(honest, params), func(a *Proposal) { a.Requester = "officer:ada" }},
		"acts beyond parameters": {make1(append(honest, quorum.SignRootAct("evil")), params), func(*Proposal) {}},
		"acts of another key":    {make1([]string{"generate-key k2 document P-256"}, params), func(*Proposal) {}},
		"refused parameters":     {make1(honest, []byte(`{"algorithm":"P-256","name":"k1","purpose":"issuer"}`)), func(*Proposal) {}},
	} {
		t.Run(name, func(t *testing.T) {
			id := c.view.ID
			c.edit(c.view)
			if _, err := c.view.check(id); exit.Code(err) != exit.Verify {
				t.Errorf("check = %v, want an error with the exit code %d", err, exit.Verify)
			}
		})
	}
}

// A server that says that what a change adds was there before: the digest of the first
// roster has no passkeys, so that it would still be the one that the proposal names.
func TestAttack_HSM_11_HiddenChange(t *testing.T) {
	var now quorum.UserList
	now.Quorum = 2

	for _, name := range []string{"ada", "bob"} {
		k, err := admin.NewOfficerKey(name)
		if err != nil {
			t.Fatal(err)
		}
		o, err := k.Officer()
		if err != nil {
			t.Fatal(err)
		}
		now.Officers = append(now.Officers, o)
	}

	next := now.Successor()
	next.RPID, next.Origins = "ca.example", []string{"https://ca.example"}
	evil, err := admin.NewOfficerKey("evil")
	if err != nil {
		t.Fatal(err)
	}

	o, err := evil.Officer()
	if err != nil {
		t.Fatal(err)
	}

	next.Officers[0].Passkeys = []quorum.Passkey{{ID: []byte{1}, SPKI: o.SPKI}}
	parameters, err := admin.ChangeParameters(now, next)
	if err != nil {
		t.Fatal(err)
	}

	lie := next
	lie.Version = 0
	if lie.Digest() != now.Digest() {
		t.Fatal("the digests differ")
	}

	for name, said := range map[string]quorum.UserList{"the truth": now, "a lie": lie, "another one": next} {
		a := Proposal{Action: quorum.ChangeUserList, Parameters: parameters, inForce: &said}
		var out bytes.Buffer
		a.printUserChanges(&out)
		err := a.printUserList(&out)
		if name == "a lie" {
			if exit.Code(err) != exit.Verify {
				t.Errorf("printUserList with %s = %v, want an error with the exit code %d:\n%s", name, err, exit.Verify, &out)
			}
			continue
		}

		shown := strings.Contains(out.String(), "passkey of ada") || strings.Contains(out.String(), "the whole list")
		if err != nil || !shown {
			t.Errorf("printUserList with %s = %v, want it to show ada's passkey or the whole list:\n%s", name, err, &out)
		}
	}
}

// Officers cannot sign a request whose CSR they could not be shown.
func TestAnUnreadableRequestIsNotShown(t *testing.T) {
	a := Proposal{Approval: pendingRequest(t, admin.SignSubordinate, []byte(`{"name":"mesh","issuer":"root","csr":"AAAA"}`))}
	if err := a.print(new(bytes.Buffer), must(a.check(a.ID))); exit.Code(err) != exit.Verify {
		t.Errorf("print = %v, want an error with the exit code %d", err, exit.Verify)
	}
}

// The description comes from the parameters. The server's text appears only as a warning, or under a heading that says so.
func TestTheServerCannotDescribeARequest(t *testing.T) {
	parameters := placeholders().Replace(`{"name":"corp","key":"corp","certificate":"$CERTIFICATE"}`)
	a := Proposal{Approval: pendingRequest(t, admin.AdoptIssuer, []byte(parameters))}
	a.Brief = &adminapi.Brief{
		Sentence: "Nothing much.", Consequences: []string{"Nothing much."}, Warnings: []string{"a\nwould      nothing"},
		Rows: []adminapi.BriefRow{{Label: "Subject", Value: "CN=Harmless"}},
	}

	var out strings.Builder
	a.printDescription(&out)
	a.printWarnings(&out)

	derived, reported, _ := strings.Cut(out.String(), "Reported by the server:")
	for _, want := range []string{"wants to adopt the CA corp", "CN=Inner", "2031-01-02T03:04:05Z", "any number", "dns:lab.internal"} {
		expect.Contains(t, "the description", derived, want)
	}
	expect.Lacks(t, "the description", derived, "Harmless")
	expect.Contains(t, "the server's part", reported, "CN=Harmless")
	expect.Lacks(t, "the output", out.String(), "Nothing much")
	expect.Lacks(t, "the output", out.String(), "\nwould")
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}
