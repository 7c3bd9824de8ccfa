package rest_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http/httptest"
	"strings"
	"testing"

	"chancery/audit"
	"chancery/ca"
	"chancery/ca/renewal"
	"chancery/ca/revocation"
	. "chancery/test/kit/webtest"
)

// endless has more certificates to look at than anybody waits for, and none that matches.
type endless struct {
	*FakeCA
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
		f := NewFixture(t, func(cfg *Parts) { e.FakeCA, cfg.CA = cfg.CA.(*FakeCA), e })
		ctx, hangUp := context.WithCancel(t.Context())
		e.hangUp = hangUp

		_, r := f.RoundTrip(Call{Path: "/healthz"})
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
	*FakeOffice
	told []string
}

func (o *renewing) RenewEarly(
	ctx context.Context, _ renewal.Window, _, _ string, next func(context.Context) ([]string, error),
) (int, error) {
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
	f := NewFixture(t, func(cfg *Parts) { o.FakeOffice, cfg.Office = cfg.Office.(*FakeOffice), o })
	w := f.Do(Call{
		Method: "POST", Path: "/api/v1/renewals",
		Body: `{"serials": ["4f2a"], "query": " ", "start": "2026-01-02T03:04:05Z", "end": "2099-01-02T03:04:05Z"}`,
	})
	if w.Code != 200 || strings.Join(o.told, " ") != "4f2a" {
		t.Errorf("status %d, and told %q; want 200 and 4f2a", w.Code, o.told)
	}
}

// breaking is a CA whose ledger goes away when it is to revoke.
type breaking struct{ *FakeCA }

func (breaking) RevokeFound(context.Context, revocation.BulkRequest, ca.Query) (revocation.BulkResult, error) {
	return revocation.BulkResult{Revoked: 1, SameKey: twins}, audit.ErrUnavailable
}

// RevokeListing records the named certificate, and fails at the others of its key.
func (b breaking) RevokeListing(ctx context.Context, r revocation.Request) ([]*ca.Certificate, error) {
	_ = b.Revoke(ctx, r) // it may be revoked already
	return nil, audit.ErrUnavailable
}

// twins have the key of a certificate that is revoked.
var twins = []*ca.Certificate{{Serial: "7777", Issuer: "issuing"}, {Serial: "8888", Issuer: "other"}}

// The caller of a bulk revocation learns that it stopped.
func TestRevocationThatStops(t *testing.T) {
	f := NewFixture(t, func(cfg *Parts) { cfg.CA = breaking{cfg.CA.(*FakeCA)} })
	if w := f.Do(Call{
		Method: "POST", Path: "/api/v1/revocations", Body: `{"query": "serial:4f2a", "reason": "keyCompromise"}`,
	}); w.Code != 503 {
		t.Errorf("a revocation that stops: status %d, want 503: %s", w.Code, w.Body)
	}
}

// A revocation that stops names what stays valid with the compromised key, as far as the caller may read it.
func TestStoppedRevocationNamesSameKey(t *testing.T) {
	f := NewFixture(t, func(cfg *Parts) { cfg.CA = breaking{cfg.CA.(*FakeCA)} })
	for _, twin := range twins {
		one := *Must(f.CA.Certificate(t.Context(), "4f2a"))
		one.Serial, one.Issuer = twin.Serial, twin.Issuer
		f.CA.WithSameKey = append(f.CA.WithSameKey, &one)
	}

	for path, body := range map[string]string{
		"/api/v1/revocations":      `{"query": "serial:4f2a", "reason": "keyCompromise"}`,
		CertsPath + "/4f2a/revoke": `{"reason": "keyCompromise", "same_key": true}`,
	} {
		for who, all := range map[string]bool{Token: true, "role:registration-officer,issuer=issuing": false} {
			w := f.Do(Call{Method: "POST", Path: path, Body: body, Header: map[string]string{"Authorization": "Bearer " + who}})
			text := w.Body.String()
			if w.Code != 503 || !strings.Contains(text, `"same_key":[{"serial":"7777"`) || strings.Contains(text, `"8888"`) != all {
				t.Errorf("%s by %s = %d %s; want 503 with the serial 7777, and 8888 too: %t", path, who, w.Code, text, all)
			}
		}
	}
}

func TestCoverageListsWhatTheCallerMayRead(t *testing.T) {
	f := NewFixture(t)
	f.CA.WithSameKey = twins

	w := f.Do(Call{
		Method: "POST", Path: "/api/v1/revocations/coverage", Body: `{"serials": ["4f2a"], "reason": "keyCompromise"}`,
		Header: map[string]string{"Authorization": "Bearer role:registration-officer,issuer=issuing"},
	})
	text := w.Body.String()
	if w.Code != 200 || !strings.Contains(text, `"total":2,"certificates":[{"serial":"7777"`) || strings.Contains(text, "8888") {
		t.Errorf("got %d %s; want 200 with the total 2, and only the serial 7777", w.Code, text)
	}
}

// takenOver knows every serial as one that was issued before a restore, or before its issuer was adopted.
type takenOver struct {
	*FakeCA
	adopted bool
}

func (f takenOver) Certificate(context.Context, string) (*ca.Certificate, error) {
	return &ca.Certificate{Serial: "77", Issuer: "issuing", DER: PKI().Old, Predecessor: true, Adopted: f.adopted}, nil
}

// Revoking a certificate from before a restore by its own bytes answers 202, even if its serial is known.
func TestRevokeKnownPredecessor(t *testing.T) {
	text := PEMOf("CERTIFICATE", PKI().Old)
	for _, c := range []struct {
		adopted     bool
		certificate string
		status      int
	}{{false, text, 202}, {false, "", 200}, {true, text, 200}} {
		f := NewFixture(t, func(p *Parts) { p.CA = takenOver{p.CA.(*FakeCA), c.adopted} })
		body := fmt.Sprintf(`{"reason": "superseded", "certificate": %q}`, c.certificate)
		if w := f.Do(Call{Method: "POST", Path: "/api/v1/certificates/77/revoke", Body: body}); w.Code != c.status {
			t.Errorf("adopted %t, certificate sent %t: status %d, want %d", c.adopted, c.certificate != "", w.Code, c.status)
		}
	}
}

// A list of up to 200,000 certificates is not recorded for a request that is refused.
func TestAttack_ListsWithoutRequests(t *testing.T) {
	k := &KeepingCA{}
	f := NewFixture(t, func(cfg *Parts) { k.Drills, cfg.Drills = cfg.Drills, k })
	f.Parts.Approvals.(*FakeApprovals).Full = true
	w := f.Do(Call{Method: "POST", Path: "/api/v1/revocations", Body: `{"query": "-san:nowhere", "reason": "superseded"}`})
	if WantProblem(t, w, 409, "approval-closed"); k.Kept != 0 {
		t.Errorf("ATTACK WORKED: %d lists", k.Kept)
	}
}
