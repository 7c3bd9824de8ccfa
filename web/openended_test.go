package web_test

import (
	"context"
	"errors"
	"io"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"chancery/acme"
	"chancery/admin"
	"chancery/audit"
	"chancery/ca"
)

// endless has more certificates to look at than anybody waits for, and none that matches.
type endless struct {
	*fakeCA
	looked int
	hangUp func()
}

func (e *endless) Certificates(ctx context.Context, _ ca.Query) (ca.Page, error) {
	if e.looked++; e.looked > 1000 {
		return ca.Page{}, errors.New("nobody stopped the search")
	}
	if e.looked == 3 {
		e.hangUp()
	}
	return ca.Page{Next: 1 << 40}, ctx.Err()
}

// A read-only request ends when nobody waits for it any more.
func TestAttack_SearchWithoutReader(t *testing.T) {
	for _, c := range []struct{ method, path, body string }{
		{"GET", "/api/v1/certificates.csv", ""},
		{"GET", "/api/v1/certificates.jsonl", ""},
		{"POST", "/api/v1/revocations", `{"query": "san:nowhere", "reason": "superseded"}`},
	} {
		e := &endless{}
		f := newFixture(t, func(cfg *parts) { e.fakeCA, cfg.CA = cfg.CA.(*fakeCA), e })
		ctx, hangUp := context.WithCancel(t.Context())
		e.hangUp = hangUp
		_, r := f.roundTrip(call{path: "/healthz"})
		req := r.Clone(ctx)
		req.Method, req.URL.Path, req.RequestURI = c.method, c.path, c.path
		if c.body != "" {
			req.Header.Set("Content-Type", "application/json")
			req.Body, req.ContentLength = io.NopCloser(strings.NewReader(c.body)), -1
		}
		func() {
			defer func() { _ = recover() }() // that is how the connection is cut
			f.HTTPS().ServeHTTP(httptest.NewRecorder(), req)
		}()
		if e.looked != 3 {
			t.Errorf("ATTACK WORKED: %s %s looks %d times, hung up after 3", c.method, c.path, e.looked)
		}
	}
}

// renewing notes what clients are told.
type renewing struct {
	Office
	told []string
}

func (o *renewing) RenewEarly(ctx context.Context, _ acme.Window, _, _ string, next func(context.Context) ([]string, error)) (int, error) {
	for {
		serials, err := next(ctx)
		if o.told = append(o.told, serials...); len(serials) == 0 || err != nil {
			return len(o.told), err
		}
	}
}

// Spaces next to a serial are not a search that finds everything.
func TestRenewNamedOnes(t *testing.T) {
	o := &renewing{}
	f := newFixture(t, func(cfg *parts) { o.Office, cfg.Office = cfg.Office, o })
	w := f.do(call{
		method: "POST", path: "/api/v1/renewals",
		body: `{"serials": ["4f2a"], "query": " ", "start": "2026-01-02T03:04:05Z", "end": "2099-01-02T03:04:05Z"}`,
	})
	if w.Code != 200 || strings.Join(o.told, " ") != "4f2a" {
		t.Errorf("%d: told %q", w.Code, o.told)
	}
}

// breaking is a CA whose ledger goes away when it is to revoke.
type breaking struct{ *fakeCA }

func (breaking) RevokeFound(context.Context, ca.BulkRequest, ca.Query) (ca.BulkResult, error) {
	return ca.BulkResult{Revoked: 1, SameKey: twins}, audit.ErrUnavailable
}

func (b breaking) Revoke(ctx context.Context, r ca.RevokeRequest) error {
	if r.Serial != "4f2a" {
		return audit.ErrUnavailable
	}
	return b.fakeCA.Revoke(ctx, r)
}

// twins have the key of a certificate that is revoked.
var twins = []*ca.Certificate{{Serial: "7777", Issuer: "issuing"}, {Serial: "8888", Issuer: "other"}}

// The caller of a bulk revocation learns that it stopped.
func TestRevocationThatStops(t *testing.T) {
	f := newFixture(t, func(cfg *parts) { cfg.CA = breaking{cfg.CA.(*fakeCA)} })
	if w := f.do(call{
		method: "POST", path: "/api/v1/revocations", body: `{"query": "serial:4f2a", "reason": "keyCompromise"}`,
	}); w.Code != 503 {
		t.Errorf("%d %s", w.Code, w.Body)
	}
}

// A revocation that stops names what stays valid with the compromised key, as far as the caller may read it.
func TestStoppedRevocationNamesSameKey(t *testing.T) {
	f := newFixture(t, func(cfg *parts) { cfg.CA = breaking{cfg.CA.(*fakeCA)} })
	for _, twin := range twins {
		one := *must(f.ca.Certificate(t.Context(), "4f2a"))
		one.Serial, one.Issuer = twin.Serial, twin.Issuer
		f.ca.same = append(f.ca.same, &one)
	}
	for path, body := range map[string]string{
		"/api/v1/revocations":  `{"query": "serial:4f2a", "reason": "keyCompromise"}`,
		certs + "/4f2a/revoke": `{"reason": "keyCompromise", "same_key": true}`,
	} {
		for who, all := range map[string]bool{token: true, "role:registration-officer,issuer=issuing": false} {
			w := f.do(call{method: "POST", path: path, body: body, header: map[string]string{"Authorization": "Bearer " + who}})
			text := w.Body.String()
			if w.Code != 503 || !strings.Contains(text, `"same_key":[{"serial":"7777"`) || strings.Contains(text, `"8888"`) != all {
				t.Errorf("%s by %s: %d %s", path, who, w.Code, text)
			}
		}
	}
}

// keeping counts the lists that are recorded permanently.
type keeping struct {
	Drills
	kept int
	last []string
}

func (k *keeping) KeepChosen(ctx context.Context, c *ca.Chosen, p *admin.RevokeManyParameters, by, client string) error {
	k.kept++
	k.last = c.List("", "").Certificates
	return k.Drills.KeepChosen(ctx, c, p, by, client)
}

// A list of up to 200,000 certificates is not recorded for a request that is refused.
func TestAttack_ListsWithoutRequests(t *testing.T) {
	k := &keeping{}
	f := newFixture(t, func(cfg *parts) { k.Drills, cfg.Drills = cfg.Drills, k })
	f.cfg.Approvals.(*fakeBoard).full = true
	w := f.do(call{method: "POST", path: "/api/v1/revocations", body: `{"query": "-san:nowhere", "reason": "superseded"}`})
	if wantProblem(t, w, 409, "approval-closed"); k.kept != 0 {
		t.Errorf("ATTACK WORKED: %d lists", k.kept)
	}
}

// With same_key, the list for the officers has the other certificates of the keys, each once, or the request is refused.
func TestSameKeyForOfficers(t *testing.T) {
	k := &keeping{}
	f := newFixture(t, func(cfg *parts) { k.Drills, cfg.Drills = cfg.Drills, k })
	ask := func(same string, status int, text string) {
		t.Helper()
		body := `{"query": "-san:nowhere", "reason": "keyCompromise", "same_key": ` + same + `}`
		w := f.do(call{method: "POST", path: "/api/v1/revocations", body: body})
		if w.Code != status || !strings.Contains(w.Body.String(), text) {
			t.Fatalf("%d %s", w.Code, w.Body)
		}
	}
	twin := *must(f.ca.Certificate(t.Context(), "4f2a"))
	twin.Serial, twin.Revoked = "7777", nil
	f.ca.same = []*ca.Certificate{&twin}
	ask("false", 202, "")
	want := slices.Insert(k.last, 1, twin.Issuer+"/7777")
	if ask("true", 202, ""); !slices.Equal(k.last, want) {
		t.Errorf("%v, want %v", k.last, want)
	}
	twin.DER = nil
	ask("true", 400, "leave out same_key")
	f.ca.same = slices.Repeat(f.ca.same, ca.MaxSameKey)
	ask("true", 400, "--of-key")
}
