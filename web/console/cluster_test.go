package console_test

import (
	"net/http/httptest"
	"strings"
	"testing"

	"chancery/admin/quorum"
	"chancery/api/rbac"
	. "chancery/test/kit/consoletest"
	"chancery/test/kit/expect"
)

// What people do to members and keys needs a reason, which is recorded in the ledger with their name.
func TestHSMActs(t *testing.T) {
	f := Filled(t)
	v := f.SignedIn(t)
	token := f.FormTokenOf(v)
	post := func(path string, pairs ...string) *httptest.ResponseRecorder {
		return v.Post(path, append([]string{"form_token", token}, pairs...)...)
	}
	if w := post("/console/hsm/hsm-b/drain", "reason", " "); w.Code != 422 || len(f.Cluster.Done()) != 0 {
		t.Errorf("draining without a reason: status %d, want 422 and nothing done", w.Code)
	}
	if w := post("/console/hsm/hsm-a/drain", "reason", "x"); w.Code != 409 || !strings.Contains(w.Body.String(), "only one that can sign") {
		t.Errorf("the last member: %d %s", w.Code, w.Body)
	}

	for _, act := range [][]string{
		{"/console/hsm/hsm-a/drain", "reason", "firmware", "force", "yes"}, {"/console/hsm/hsm-a/admit", "reason", "done"},
		{"/console/hsm/hsm-b/fence", "reason", "odd"}, {"/console/keys/issuing/disable", "reason", "audit"},
		{"/console/keys/issuing/enable", "reason", "fine"}, {"/console/keys/issuing/describe", "text", "the one"},
	} {
		if w := post(act[0], act[1:]...); w.Code != 303 {
			t.Errorf("POST %s: status %d, want 303: %s", act[0], w.Code, w.Body)
		}
	}

	want := []string{
		"drain hsm-a officer:ada: firmware", "admit hsm-a officer:ada: done", "fence hsm-b officer:ada: odd",
		"disable issuing officer:ada: audit", "enable issuing officer:ada: fine", "describe issuing the one",
	}
	expect.Equal(t, "what the cluster did", f.Cluster.Done(), want)

	f.Keys[1].Description = strings.Repeat("long text ", 39) + "end"
	if !strings.Contains(v.Get("/console/keys/issuing/copies").Body.String(), "Not enforced by this device: SIGN_RECOVER, SUBJECT") {
		t.Error("the key's page does not say what was given up")
	}
	if !strings.Contains(v.Get("/console/keys/issuing").Body.String(), f.Keys[1].Description) {
		t.Error("the form of a description has a part of it, which would take its place")
	}

	for path, status := range map[string]int{
		"/console/hsm/none": 404, "/console/hsm/none/drain": 404, "/console/keys/none": 404, "/console/cas/none/rotate": 404,
		"/console/hsm/hsm-a/admit": 303, "/console/keys/issuing/enable": 303,
	} {
		if w := v.Get(path); w.Code != status {
			t.Errorf("%s: %d, want %d", path, w.Code, status)
		}
	}

	// What officers must approve is drafted with its acts.
	for path, says := range map[string]string{
		"/console/hsm/hsm-b/remove": "remove-member", "/console/hsm/hsm-d/join": "probe-hsm-d",
		"/console/keys/issuing/destroy": "spki_sha256", "/console/keys/issuing/repair": "repair-key", "/console/backups/far/ask": "ab12",
		"/console/cas/issuing/revoke": "revoke-issuer", "/console/cas/issuing/cross-sign": "cross-sign",
		"/console/cas/mesh/revoke":       "serials",
		"/console/cas/issuing/rotate":    "Rotation of issuer issuing, step 1 of 2",
		"/console/cas/issuing/drill/ask": "The key of issuer issuing is compromised: new issuer",
	} {
		w := post(path)
		if w.Code != 200 || !strings.Contains(w.Body.String(), says) || !strings.Contains(w.Body.String(), `id="ask"`) {
			t.Errorf("%s: status %d, want 200 with %q and a button to ask", path, w.Code, says)
		}
	}

	if w := post("/console/hsm/hsm-c/doctor"); !strings.Contains(w.Body.String(), "CKR_DEVICE_ERROR") ||
		!strings.Contains(w.Body.String(), "look at its own log") || strings.Contains(w.Body.String(), `id="join"`) {
		t.Errorf("the self-test must show the device's error and the cure, and not offer to join: %s", w.Body)
	}
	if w := post("/console/hsm/hsm-d/doctor"); !strings.Contains(w.Body.String(), `id="join"`) {
		t.Error("a candidate that is well is not led on")
	}

	if w := post("/console/backups/far/verify"); !strings.Contains(w.Body.String(), "the token refused the blob") ||
		!strings.Contains(w.Body.String(), "2 of 3") {
		t.Errorf("the check of the backup must show the refusal and 2 of 3: %s", w.Body)
	}
	if w := post("/console/keys/adopt", "member", "hsm-a", "label", "old"); w.Code != 200 ||
		!strings.Contains(w.Body.String(), "DECRYPT=true") {
		t.Errorf("looking at a key of others: %d", w.Code)
	}

	if w := post("/console/keys/adopt", "member", "hsm-a", "label", "old", "name", "old", "purpose", "code", "algorithm",
		"RSA-3072"); strings.Contains(w.Body.String(), `id="ask"`) {
		t.Error("a weak key is asked for without that being accepted")
	}
	if w := post("/console/keys/adopt", "member", "hsm-a", "label", "old", "name", "old", "purpose", "code", "algorithm", "RSA-3072",
		"accept", "yes"); !strings.Contains(w.Body.String(), `id="ask"`) {
		t.Errorf("adopting: status %d, want a page with a button to ask", w.Code)
	}
}

// Someone who has a role for one key sees and changes that key alone.
func TestAttack_WEB_05_Keys(t *testing.T) {
	f := Filled(t)
	f.Approvals.ChangeUserList(func(r *quorum.UserList) {
		r.Officers[4].Roles = []rbac.Assignment{{Role: rbac.CryptoOfficer, Key: "release-signing"}}
	})

	v := f.As(t, "eve")
	token := f.FormTokenOf(v)
	if w := v.Get("/console/keys/release-signing"); w.Code != 200 {
		t.Errorf("one's own key: %d", w.Code)
	}

	for _, path := range []string{"/console/keys/issuing", "/console/keys/issuing/disable"} {
		if w := v.Get(path); w.Code != 404 {
			t.Errorf("ATTACK WORKED: %s: %d", path, w.Code)
		}
	}

	if w := v.Post("/console/keys/issuing/disable", "form_token", token, "reason", "x"); w.Code != 404 || len(f.Cluster.Done()) != 0 {
		t.Errorf("ATTACK WORKED: another key was disabled: %d", w.Code)
	}
	if w := v.Post("/console/keys/issuing/describe", "form_token", token, "text", "x"); w.Code != 404 || len(f.Cluster.Done()) != 0 {
		t.Errorf("ATTACK WORKED: another key was described: %d", w.Code)
	}
}
