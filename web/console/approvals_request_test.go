package console_test

import (
	"fmt"
	"strings"
	"testing"

	"chancery/admin"
	"chancery/admin/policy"
	"chancery/admin/quorum"
	"chancery/internal/phrase"
	. "chancery/test/kit/consoletest"
)

// WEB-19: numbers and lists are shown as they are signed.
func TestAttack_WEB_19_Parameters(t *testing.T) {
	f := Busy(t)
	p := f.Approvals.Put("officer:bob", "recover-ledger", `{"entries_left":12345678,"list":["a, b","c"],"reason":"x"}`, "x")
	body := f.As(t, "ada").Get("/console/approvals/" + p.ID).Body.String()
	for _, want := range []string{">12345678</dd>", ">[&#34;a, b&#34;,&#34;c&#34;]</dd>"} {
		if !strings.Contains(body, want) {
			t.Errorf("ATTACK WORKED: the page does not show %s", want)
		}
	}
}

// Parameters are shown as they are signed, whatever their kind.
func TestParametersInWords(t *testing.T) {
	f := Busy(t)
	a := f.Approvals.Put("admin-token", admin.Restore,
		`{"entries":1000000,"issuers":0,"keys":3,"ledger":"ab","made":"2026-11-25T09:30:00Z","manifest_sha256":"cd","recipient":"far",`+
			`"revocations":12,"serial":"5e","none":null,"list":["a","b"],"odd":[1,"x"]}`, "restore cd")
	page := f.SignedIn(t).Get("/console/approvals/" + a.ID).Body.String()
	for _, want := range []string{
		`data-name="entries">1000000<`, `data-name="list">a, b<`, `data-name="odd">[1,&#34;x&#34;]<`, `data-name="none">null<`,
		`data-name="recipient">far<`, "Run restore",
	} {
		if !strings.Contains(page, want) {
			t.Errorf("the page lacks %s", want)
		}
	}
}

func TestTermsInWords(t *testing.T) {
	f := Filled(t)
	withTerms := func(allowance string) string {
		parameters := `{"changes":[{"document":{"total":7},"kind":"signing","name":"k"}],` +
			`"terms":{"ceilings":{"signing k":{"allowances":[` + allowance + `],"version":2}}}}`
		return "/console/approvals/" + f.Approvals.Put("officer:ada", admin.ChangePolicy, parameters, "x").ID
	}

	Has(t, f.As(t, "cyd").Get(withTerms(`{"keys":["k"],"per_hour":10,"use":"signatures"}`)), 200,
		"&#34;total&#34;: 7", "Resulting signing limits", "key k signs files or digests; at most 10 an hour; without approval")

	unreadable := f.As(t, "cyd").Get(withTerms(`{"newer":true}`))
	if unreadable.Code == 200 || !strings.Contains(unreadable.Body.String(), "cannot read them") {
		t.Errorf("a request with terms that cannot be shown has the status %d, want a refusal that says why", unreadable.Code)
	}
}

func TestDecidedRequestShowsWhatChangedThen(t *testing.T) {
	f := Filled(t)
	f.Policies.Docs = nil

	for i, state := range []policy.State{policy.Replaced, policy.Replaced, policy.Active} {
		f.Policies.Docs = append(f.Policies.Docs, policy.Document{
			Kind: "signing", Name: "k", Version: uint64(i + 1), State: state, JSON: fmt.Appendf(nil, `{"total":%d11}`, i+1),
			Leaf: uint64(10*i + 10),
		})
	}

	for version := 2; version <= 3; version++ {
		a := f.Approvals.Put("officer:ada", admin.ChangePolicy,
			fmt.Sprintf(`{"changes":[{"document":{"total":%d11},"kind":"signing","name":"k"}]}`, version), "x")
		a.State, a.GrantLeaf, a.Votes = admin.Done, uint64(10*version-1), []quorum.VoteRecord{
			{Officer: "bob", Decision: quorum.Approve, Leaf: 5},
		}
		page := Has(t, f.As(t, "cyd").Get("/console/approvals/"+a.ID), 200, "<dt>Decided</dt><dd><time", "<dt>Approved by</dt><dd>bob",
			fmt.Sprintf("−   &#34;total&#34;: %d11", version-1), fmt.Sprintf("+   &#34;total&#34;: %d11", version))
		Lacks(t, page, "No changes")
	}
}

func TestDecidedRevocationOffersTheSameKey(t *testing.T) {
	f := Filled(t)
	a := f.Approvals.Put("officer:ada", admin.RevokeMany, `{"cause":"keyCompromise","search":"www"}`, "x")
	a.State, a.Result = admin.Done, []byte(`{"revoked":7,"still_valid_with_same_key":2,"search":"serial:0x4a,4b"}`)
	const left, template = "left 2 valid certificates with a compromised key", "/console/certificates/revoke?q=serial%3A0x4a%2C4b"
	Has(t, f.As(t, "ada").Get("/console/approvals/"+a.ID), 200, left, template)
	Lacks(t, Has(t, f.As(t, "cyd").Get("/console/approvals/"+a.ID), 200, left), template)
}

func TestHeadlinesSayWhatIsAsked(t *testing.T) {
	f := Filled(t)
	v := f.As(t, "cyd")
	for options, says := range map[string]string{
		`{"now":true}`:                 "<h1>Rotate the key k now <",
		`{"every_days":90}`:            "on a 90-day schedule <",
		`{"every_days":90,"now":true}`: "now and on a 90-day schedule <",
		`{"every_days":0}`:             "Turn off automatic rotation for the key k",
		`{"every_days":0,"now":true}`:  "now and turn off automatic rotation <",
		`{"ahead":2}`:                  "Prepare future versions of the key k",
	} {
		a := f.Approvals.Put("officer:ada", admin.RotateKey, `{"current_version":2,"name":"k","wish":`+options+`}`, "x")
		Lacks(t, Has(t, v.Get("/console/approvals/"+a.ID), 200, says), "<dt>current_version", "<dt>wish")
	}

	a := f.Approvals.Put("officer:ada", admin.ChangePolicy, `{"changes":[{"document":{"oldest_version":3},"kind":"sealing","name":"k"}]}`,
		"x")
	Has(t, v.Get("/console/approvals/"+a.ID), 200, "Retire the key k", "the key k up to version 2 <")

	f.Approvals.Put("officer:ada", admin.ChangePolicy,
		`{"changes":[{"document":{"oldest_version":3,"openers":["*"]},"kind":"sealing","name":"more"}]}`, "y")
	Has(t, v.Get("/console/approvals?tab=pending"), 200, "Retire the key k up to version 2", "Activate the encryption policy for more")
}

func TestObsoleteRequestPromisesNothing(t *testing.T) {
	f := Filled(t)
	a := f.Approvals.Put("officer:ada", admin.GenerateKey, `{"name":"k2"}`, "x")
	a.WaitsFor, a.Obsolete = phrase.Plain("its token is away"), phrase.Plain("its twin has run")
	page := Has(t, f.As(t, "cyd").Get("/console/approvals/"+a.ID), 200, "can no longer be completed", "its twin has run")
	Lacks(t, page, "its token is away")
}

// The page begins with the decision, follows the votes, and ends with what was made.
func TestRequestFromWishToOutcome(t *testing.T) {
	f := Filled(t)
	a := f.Approvals.Put("machine:shop/officer:bob", admin.GenerateKey, `{"name":"billing","purpose":"sealing","reason":"Invoices"}`, "x")
	v, path := f.As(t, "ada"), "/console/approvals/"+a.ID
	page := Has(t, v.Get(path), 200, "<h1>Create the encryption key billing <", "Requested by shop (created by bob)",
		"<q>Invoices</q>", "Approvals: 0 of 2", path+"/live?state=pending")
	if strings.Index(page, `id="reject"`) > strings.Index(page, `id="what"`) {
		t.Error("the buttons are below the details")
	}

	a.Votes = []quorum.VoteRecord{{Officer: "cyd", Decision: quorum.Reject, Leaf: 5}, {Officer: "eve", Decision: quorum.Approve, Leaf: 6}}
	a.Objections = map[string]string{"cyd": "<b>wrong name"}
	Lacks(t, Has(t, v.Get(path+"/live?state=pending"), 200, "Approvals: 1 of 2", "<q>&lt;b&gt;wrong name</q>"), "<form")

	a.State = admin.Done
	if to := v.Get(path+"/live?state=pending", Header("HX-Request", "true")).Header().Get("HX-Redirect"); to != path {
		t.Errorf("an open page is sent to %q", to)
	}
	Lacks(t, Has(t, v.Get(path), 200, "Key billing was created.", `href="/console/keys/billing">View billing`), "/live?")
}

func TestRequestNamesHSMsWithoutMLDSA(t *testing.T) {
	f := Busy(t)
	f.HSMs[0].Profile.Lacks = []string{"ML-DSA-87"}

	for algorithm, warned := range map[string]bool{"ML-DSA-87": true, "ML-DSA-65": false} {
		a := f.Approvals.Put("admin-token", admin.MakeIssuer,
			`{"algorithm":"`+algorithm+`","name":"pq","parent":"pq","profile":"root","subject":{"CN":"PQ Root"}}`, "sign-root pq")
		page := f.SignedIn(t).Get("/console/approvals/" + a.ID).Body.String()
		named := strings.Contains(page, "HSM "+f.HSMs[0].Name+" has no "+algorithm)
		shown, _, _ := strings.Cut(page, `id="what"`)
		if named != warned || !strings.Contains(shown, "PQ Root") {
			t.Errorf("%s: the HSM is named: %t; or the subject is hidden", algorithm, named)
		}
	}
}
