package console_test

import (
	"bufio"
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"chancery/admin"
	"chancery/audit"
	"chancery/hsmstore"
	"chancery/test/kit/await"
	. "chancery/test/kit/consoletest"
	"chancery/web/console"
	"chancery/web/console/kit"
)

// follower reads the events of a stream.
type follower struct {
	t      *testing.T
	status int
	lines  chan string
	stop   context.CancelFunc
}

// follow opens a stream as a browser with this session does.
func follow(t *testing.T, srv *httptest.Server, v *Visitor, topics, last string) *follower {
	t.Helper()
	ctx, stop := context.WithCancel(t.Context())
	r, err := http.NewRequestWithContext(ctx, "GET", srv.URL+"/console/events?"+Form("on", topics), nil)
	if err != nil {
		t.Fatal(err)
	}
	r.Header.Set("Cookie", kit.CookieName+"="+v.Cookies[kit.CookieName])
	if last != "" {
		r.Header.Set("Last-Event-ID", last)
	}
	res, err := srv.Client().Transport.RoundTrip(r) // A redirect to the sign-in page is not followed.
	if err != nil {
		t.Fatal(err)
	}
	f := &follower{t, res.StatusCode, make(chan string, 100), stop}
	go func() {
		defer close(f.lines)
		defer res.Body.Close()
		for sc := bufio.NewScanner(res.Body); sc.Scan(); {
			f.lines <- sc.Text()
		}
	}()
	return f
}

// next returns the next event with its id; "" when the stream has ended.
func (f *follower) next() (id, data string) {
	f.t.Helper()
	for {
		select {
		case line, ok := <-f.lines:
			if !ok {
				return "", ""
			}
			if rest, is := strings.CutPrefix(line, "id: "); is {
				id = rest
			}
			if rest, is := strings.CutPrefix(line, "data: "); is {
				return id, rest
			}
		case <-time.After(await.Patience):
			f.t.Fatal("no event")
		}
	}
}

// A page hears of what changes, and after a break only of what it missed.
func TestEvents(t *testing.T) {
	f := Filled(t)
	srv := httptest.NewServer(f.HTTP)
	defer srv.Close()
	defer f.End()
	v := f.As(t, "ada")
	first := follow(t, srv, v, "hsm keys ledger nothing", "")
	id, data := first.next()
	if data != "hsm keys ledger" {
		t.Errorf("a new page hears of %q", data)
	}
	_ = f.Cluster.Drain(t.Context(), "hsm-b", "x", false)
	f.Refresh()
	if again, data := first.next(); data != "hsm" || again == id {
		t.Errorf("after a member was drained: %q", data)
	}
	first.stop()
	_ = f.Cluster.Disable(t.Context(), "issuing", "x")
	f.Refresh()
	resumed := follow(t, srv, v, "hsm keys ledger", id)
	if _, data := resumed.next(); data != "hsm keys" {
		t.Errorf("after a break: %q", data)
	}
	if _, data := follow(t, srv, v, "ledger", "another-7").next(); data != "ledger" {
		t.Errorf("after a restart of the server: %q", data)
	}
	// Users get no events about what they may not see, and none more often than pages need.
	if s := follow(t, srv, f.As(t, "eve"), "hsm keys ledger", ""); s.status != http.StatusNoContent {
		t.Errorf("a signer follows the cluster: %d", s.status)
	}
	if s := follow(t, srv, f.NewVisitor(), "hsm", ""); s.status != http.StatusSeeOther {
		t.Errorf("a stream without a session: %d", s.status)
	}
	crowd := f.As(t, "ada")
	for i := range console.StreamsOfSession + 1 {
		if s := follow(t, srv, crowd, "hsm", ""); (s.status == http.StatusOK) != (i < console.StreamsOfSession) {
			t.Errorf("stream %d of a session: %d", i, s.status)
		}
	}
	f.End()
	if id, _ := resumed.next(); id != "" {
		t.Error("a server that stops leaves a stream open")
	}
}

// What people do to members and keys needs a reason, which is recorded in the ledger with their name.
func TestMemberActs(t *testing.T) {
	f := Filled(t)
	v := f.SignedIn(t)
	token := f.FormTokenOf(v)
	post := func(path string, pairs ...string) *httptest.ResponseRecorder {
		return v.Post(path, append([]string{"form_token", token}, pairs...)...)
	}
	if w := post("/console/hsm/hsm-b/drain", "reason", " "); w.Code != 422 || len(f.Cluster.Done()) != 0 {
		t.Errorf("without a reason: %d", w.Code)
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
			t.Errorf("%s: %d %s", act[0], w.Code, w.Body)
		}
	}
	want := []string{
		"drain hsm-a officer:ada: firmware", "admit hsm-a officer:ada: done", "fence hsm-b officer:ada: odd",
		"disable issuing officer:ada: audit", "enable issuing officer:ada: fine", "describe issuing the one",
	}
	if got := f.Cluster.Done(); !slices.Equal(got, want) {
		t.Errorf("%q", got)
	}
	f.Keys[1].Description = strings.Repeat("long text ", 39) + "end"
	if !strings.Contains(v.Get("/console/keys/issuing").Body.String(), "Not enforced by this device: SIGN_RECOVER, SUBJECT") {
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
		"/console/cas/issuing/rotate":    "Rotation of issuer issuing, step 1 of 2",
		"/console/cas/issuing/drill/ask": "The key of issuer issuing is compromised: new issuer",
	} {
		w := post(path)
		if w.Code != 200 || !strings.Contains(w.Body.String(), says) || !strings.Contains(w.Body.String(), `id="ask"`) {
			t.Errorf("%s: %d, %q is missing", path, w.Code, says)
		}
	}
	if w := post("/console/hsm/hsm-c/doctor"); !strings.Contains(w.Body.String(), "CKR_DEVICE_ERROR") ||
		!strings.Contains(w.Body.String(), "look at its own log") || strings.Contains(w.Body.String(), `id="join"`) {
		t.Errorf("self-test: %s", w.Body)
	}
	if w := post("/console/hsm/hsm-d/doctor"); !strings.Contains(w.Body.String(), `id="join"`) {
		t.Error("a candidate that is well is not led on")
	}
	if w := post("/console/backups/far/verify"); !strings.Contains(w.Body.String(), "the token refused the blob") ||
		!strings.Contains(w.Body.String(), "1 of 2") {
		t.Errorf("backup: %s", w.Body)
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
		t.Errorf("adopting: %d", w.Code)
	}
}

// Someone who has a role for one key sees and changes that key alone.
func TestAttack_WEB_05_Keys(t *testing.T) {
	f := Filled(t)
	f.Board.ChangeRoster(func(r *admin.Roster) {
		r.Officers[4].Roles = []admin.Assignment{{Role: admin.CryptoOfficer, Key: "release-signing"}}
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

// The search in the ledger finds by each of its fields, and pages reach everything once.
func TestExplorer(t *testing.T) {
	f := Filled(t)
	v := f.SignedIn(t)
	c := f.CA.Certs[7] // revoked
	for query, want := range map[string]int{
		Form("op", "key-generate"): 8, Form("op", "key-generate", "member", "hsm-a"): 8, Form("certificate", strings.ToUpper(c.Serial)): 2,
		Form("certificate", c.Serial, "outcome", "done"): 1,
		Form("outcome", "orphan"):                        1, Form("op", "crl", "outcome", "done"): 0, Form("key", "root"): 1,
		Form("from", "2030-01-01"): 0,
		Form("to", "2020-01-01"):   0, Form("op", "genesis"): 1, Form("actor", "nobody"): 0,
	} {
		body := v.Get("/console/ledger/find?" + query).Body.String()
		if got := strings.Count(body, `<th scope="row"><a href="/console/ledger/`); got != want {
			t.Errorf("%s: %d entries, want %d", query, got, want)
		}
	}
	for _, query := range []string{Form("op", "luck"), Form("key", "none"), Form("certificate", "x"), Form("from", "today")} {
		if w := v.Get("/console/ledger/find?" + query); w.Code != 200 || !strings.Contains(w.Body.String(), `role="alert"`) {
			t.Errorf("%s: %d", query, w.Code)
		}
	}
	seen := map[string]bool{}
	pages := 0
	for path := "/console/ledger/find?outcome=done"; path != "" && pages < 20; pages++ {
		body := v.Get(path).Body.String()
		for _, part := range strings.Split(body, `<th scope="row"><a href="`)[1:] {
			at, _, _ := strings.Cut(part, `"`)
			if seen[at] {
				t.Errorf("%s twice", at)
			}
			seen[at] = true
		}
		path = ""
		if _, next, ok := strings.Cut(body, `rel="next" href="`); ok {
			path, _, _ = strings.Cut(next, `"`)
			path = strings.ReplaceAll(path, "&amp;", "&")
		}
	}
	if len(seen) != len(f.CA.Certs) {
		t.Errorf("%d of %d issuances in %d pages", len(seen), len(f.CA.Certs), pages)
	}
}

// The drawing matches the signed root, and the bundle has all that another program needs.
func TestInclusion(t *testing.T) {
	f := Filled(t)
	v := f.SignedIn(t)
	page := v.Get("/console/ledger/3").Body.String()
	if !strings.Contains(page, "matches the signed root") || strings.Count(page, "<g class=") < 12 {
		t.Errorf("the proof is not drawn:\n%s", page)
	}
	w := v.Get("/console/ledger/3/proof.json")
	var b struct {
		Genesis []byte
		Proof   string
	}
	if err := json.Unmarshal(w.Body.Bytes(), &b); err != nil || string(b.Genesis) != string(f.Ledger.Raw[0]) {
		t.Fatalf("%v %s", err, w.Body)
	}
	if p, err := audit.ParseProof([]byte(b.Proof)); err != nil || p.Index != 3 || string(p.Raw) != string(f.Ledger.Raw[3]) {
		t.Errorf("%+v %v", p, err)
	}
	if w := v.Get("/console/ledger/" + itoa(f.Ledger.Head().Size-1) + "/proof.json"); w.Code != 503 {
		t.Errorf("a proof before its checkpoint: %d", w.Code)
	}
}

func itoa(n uint64) string { b, _ := json.Marshal(n); return string(b) }

// A member whose key set differs, or that the check found something about, is flagged.
func TestKeySets(t *testing.T) {
	f := Filled(t)
	a := f.Members[0]
	n, same := a.KeySet(f.Keys)
	b := f.Members[1]
	if m, other := b.KeySet(f.Keys); m != n || other != same {
		t.Error("two members with the same keys differ")
	}
	b.Bad = map[hsmstore.KeyID]string{f.Keys[1].ID: "not there"}
	if _, other := b.KeySet(f.Keys); other == same {
		t.Error("a member that lacks a key looks the same")
	}
	if page := f.SignedIn(t).Get("/console/hsm").Body.String(); !strings.Contains(page, "differences: 1") ||
		!strings.Contains(page, "repair the key on this member") {
		t.Errorf("the check of keys is not shown:\n%s", page)
	}
}
