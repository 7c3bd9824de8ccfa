package console_test

import (
	"encoding/hex"
	"encoding/json/v2"
	"slices"
	"strings"
	"testing"

	"chancery/admin"
	"chancery/admin/policy"
	"chancery/admin/quorum"
	"chancery/api/rbac"
	"chancery/feature/request"
	. "chancery/test/kit/consoletest"
)

// beforeTheButtons returns what a page has above them, from its title on.
func beforeTheButtons(t *testing.T, page string) string {
	t.Helper()
	_, decision, _ := strings.Cut(page, "<h1>")
	above, _, found := strings.Cut(decision, `class="ballot"`)
	if !found {
		t.Fatal("the page has no buttons to vote with")
	}
	return above
}

func wantInOrder(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		_, rest, found := strings.Cut(text, part)
		if !found {
			t.Fatalf("%q is missing, or too early, in:\n%s", part, text)
		}
		text = rest
	}
}

func TestRevokingACALeadsWithWhatFails(t *testing.T) {
	f := Filled(t)
	a := f.Approvals.Put("officer:bob", admin.RevokeIssuer, `{"cause":"cACompromise","name":"issuing"}`, "x")
	v, path := f.As(t, "ada"), "/console/approvals/"+a.ID

	page := Has(t, v.Get(path), 200, `<button class="danger" id="approve"`, `<summary id="open-reject" class="button">`)
	wantInOrder(t, beforeTheButtons(t, page), "Revoke the CA issuing", "Requested by bob", `class="note bad"`,
		"2,831 active certificates will stop working.", "This cannot be undone.", "cACompromise")
	Has(t, v.Get("/console/cas/issuing/revoke"), 200, "2,831 active certificates will stop working.")

	v.Lang = "ja"
	Has(t, v.Get(path), 200, "<h1>CA issuing の失効", "申請者: bob", "使用中の証明書 2,831 件")

	// Today's figures are not those of the decision.
	a.State, a.GrantLeaf = admin.Done, 5
	Lacks(t, Has(t, f.As(t, "ada").Get(path), 200, "Revoke the CA issuing"), "will stop working")
}

func TestTheFiguresOfACAIncludeThoseBelowIt(t *testing.T) {
	f := Filled(t)
	a := f.Approvals.Put("officer:bob", admin.RevokeIssuer, `{"cause":"superseded","name":"root"}`, "x")
	Has(t, f.As(t, "ada").Get("/console/approvals/"+a.ID), 200,
		"5,662 active certificates", "subordinate CAs: issuing.", "not counted: mesh.")
}

// askToChangeUsers submits an edited copy of the roster in force.
func askToChangeUsers(t *testing.T, f *Fixture, edit func(*quorum.UserList)) *admin.Approval {
	before := Must(f.Approvals.UserLists(t.Context())).Current()
	digest := before.Digest()

	after := before
	after.Version++
	after.Officers = slices.Clone(before.Officers)
	edit(&after)

	parameters := Must(json.Marshal(admin.UserListParameters{Before: hex.EncodeToString(digest[:]), UserList: after}))
	return f.Approvals.Put("officer:bob", quorum.ChangeUserList, string(parameters), "x")
}

func TestAChangeOfUsersNamesThem(t *testing.T) {
	signer := []rbac.Assignment{{Role: rbac.Signer}}
	for says, edit := range map[string]func(*quorum.UserList){
		"Add zoe as signer": func(r *quorum.UserList) {
			r.Officers = append(r.Officers, quorum.Officer{Name: "zoe", Roles: signer})
		},
		"Remove eve":                               func(r *quorum.UserList) { r.Officers = r.Officers[:4] },
		"Set the roles of cyd to signer":           func(r *quorum.UserList) { r.Officers[2].Roles = signer },
		"Change the sign-in keys of cyd":           func(r *quorum.UserList) { r.Officers[2].SPKI = []byte("another") },
		"Change the addresses where passkeys work": func(r *quorum.UserList) { r.RPID = "elsewhere.example" },
		"Change the approval rules and remove eve": func(r *quorum.UserList) {
			r.Groups = nil
			r.Officers = r.Officers[:4]
		},
	} {
		f := NewFixture(t)
		a := askToChangeUsers(t, f, edit)
		page := Has(t, f.As(t, "ada").Get("/console/approvals/"+a.ID), 200)
		wantInOrder(t, beforeTheButtons(t, page), says+` <span id="state">`, "Requested by bob",
			"approval from 2 of 2 officers", `id="changes"`)
		Lacks(t, page, "This cancels")
	}
}

func TestAChangeOfUsersNamesWhatItCancels(t *testing.T) {
	f := NewFixture(t)
	f.Approvals.Put("officer:ada", admin.DestroyKey, `{"name":"old"}`, "x")
	a := askToChangeUsers(t, f, func(r *quorum.UserList) { r.Groups = nil })

	Has(t, f.As(t, "ada").Get("/console/approvals/"+a.ID), 200, "This cancels 1 other pending request: “destroy the key old”.")

	zoe := quorum.Officer{Name: "zoe", Roles: []rbac.Assignment{{Role: rbac.Signer}}}
	a = askToChangeUsers(t, f, func(r *quorum.UserList) { r.Officers = append(r.Officers, zoe) })
	Lacks(t, Has(t, f.As(t, "ada").Get("/console/approvals/"+a.ID), 200), "This cancels")
}

func TestFiguresAreOnlyForThoseWhoMayReadRequests(t *testing.T) {
	f := NewFixture(t)
	f.Approvals.Put("officer:ada", admin.DestroyKey, `{"name":"old"}`, "x")

	for role, want := range map[rbac.Role]int{rbac.CryptoOfficer: 2, rbac.Signer: 0} {
		reader := admin.Principal{Kind: admin.ByOfficer, Name: "zoe", Assignments: []rbac.Assignment{{Role: role}}}
		figures := f.Describer().Assess(t.Context(), request.Viewer{Principal: reader}, quorum.ChangeUserList, []byte(`{}`)).Figures
		if len(figures) != want {
			t.Errorf("a %s is told %q, want %d figures", role, figures, want)
		}
	}
}

func TestRetiringAPolicyShowsWhatIsLost(t *testing.T) {
	f := Filled(t)
	f.Policies.Docs = []policy.Document{
		{Kind: "signing", Name: "k", Version: 1, State: policy.Active, Leaf: 5, JSON: []byte(`{"approval":true}`)},
	}
	a := f.Approvals.Put("officer:bob", admin.ChangePolicy, `{"changes":[{"kind":"signing","name":"k"}]}`, "x")

	wantInOrder(t, beforeTheButtons(t, Has(t, f.As(t, "ada").Get("/console/approvals/"+a.ID), 200)),
		"Retire the signing policy for k ", "limits and approvals no longer apply", "for each signature</th><td>Yes</td><td>–</td>")
}

func TestAChangeOfAPolicyShowsAsFields(t *testing.T) {
	f := Filled(t)
	f.Policies.Docs = []policy.Document{{
		Kind: "signing", Name: "k", Version: 1, State: policy.Active, Leaf: 5,
		JSON: []byte(`{"claims":{"a":{"b":["1"]}},"formats":["pe"],"total":7}`),
	}}
	document := `{"approval":true,"claims":{"a.b":["1"]},"formats":["pe","msi"],"total":7}`
	a := f.Approvals.Put("officer:bob", admin.ChangePolicy, `{"changes":[{"document":`+document+`,"kind":"signing","name":"k"}]}`, "x")

	above := beforeTheButtons(t, Has(t, f.As(t, "ada").Get("/console/approvals/"+a.ID), 200))
	wantInOrder(t, above, "Activate the signing policy for k ", "Requested by bob",
		"Require officer approval for each signature</th><td>–</td><td>Yes</td>",
		"Formats</th><td>pe</td><td>pe, msi</td>", "Also changes 2 advanced settings",
		"claims.&#34;a.b&#34;</th><td>–</td><td>1</td>", "claims.a.b</th><td>1</td><td>–</td>")
	Lacks(t, above, "Maximum total signatures")
}

func TestARequestWarnsOfAnotherForTheSameKey(t *testing.T) {
	const parameters = `{"algorithm":"P-256","name":"release","purpose":"code"}`
	f := NewFixture(t)
	page := "/console/approvals/" + f.Approvals.Put("officer:bob", admin.GenerateKey, parameters, "x").ID
	Lacks(t, Has(t, f.As(t, "ada").Get(page), 200), "Another pending request")

	f.Approvals.Put("officer:cyd", admin.GenerateKey, parameters, "x")
	Has(t, f.As(t, "ada").Get(page), 200, "Another pending request also creates a key named release.")
}

func TestAChangeOfUsersWarnsOfWhatNamesStandFor(t *testing.T) {
	add := func(name string) func(*quorum.UserList) {
		return func(r *quorum.UserList) {
			r.Officers = append(r.Officers, quorum.Officer{Name: name, Roles: []rbac.Assignment{{Role: rbac.Approver}}})
		}
	}

	for warning, edit := range map[string]func(*quorum.UserList){
		"eve is a release approver for release.":    func(r *quorum.UserList) { r.Officers = r.Officers[:4] },
		"this user can approve releases for tools.": add("gone"),
		"Bob and bob are different users.":          add("Bob"),
	} {
		f := NewFixture(t)
		Has(t, f.As(t, "ada").Get("/console/approvals/"+askToChangeUsers(t, f, edit).ID), 200, warning)
	}
}

func TestNamesInTheTitleAreMarked(t *testing.T) {
	f := NewFixture(t)
	a := f.Approvals.Put("officer:bob", admin.DestroyKey, `{"name":"orders"}`, "x")
	wantInOrder(t, f.As(t, "ada").Get("/console/approvals/"+a.ID).Body.String(), "<h1>", "<bdi>orders</bdi>", "</h1>", "Requested by bob")
}
