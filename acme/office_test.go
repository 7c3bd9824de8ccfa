package acme_test

import (
	"context"
	"errors"
	"fmt"
	"path"
	"strings"
	"testing"
	"time"

	"chancery/acme"
	"chancery/audit"
	"chancery/ca/renewal"
	"chancery/test/kit/expect"
)

// What administrators change takes effect immediately and is in the ledger, each act once, however many certificates it is
// about.
func TestOffice(t *testing.T) {
	t.Parallel()

	h := newHouse(t)
	c := h.member()
	ctx, before := t.Context(), h.ledger.Head().Size
	serials := make([]string, 600)
	for i := range serials {
		serials[i] = fmt.Sprintf("%04x", i+0x1000)
	}

	pages := [][]string{serials[:300], serials[300:], nil}
	next := func(context.Context) (out []string, _ error) {
		out, pages = pages[0], pages[1:]
		return out, nil
	}
	now := h.clock.now()
	w := renewal.Window{Start: now, End: now.Add(time.Hour), Why: "https://status.example/"}
	if n, err := h.srv.Office.RenewEarly(ctx, w, "officer:ada", "", next); n != 600 || err != nil {
		t.Errorf("RenewEarly = %d, %v; want 600", n, err)
	}

	for _, s := range []string{serials[0], serials[599]} {
		if got, err := h.store.ACME().ACMEWindow(ctx, s, "issuing", now.Add(-time.Minute)); err != nil || got.Why != w.Why {
			t.Errorf("the window of %s is %+v, %v; want the explanation %s", s, got, err, w.Why)
		}
	}

	var refused *acme.Problem
	for _, tc := range []struct {
		window renewal.Window
		reason string
	}{
		{renewal.Window{Start: now, End: now}, "end must be after start"},
		{renewal.Window{Start: now.Add(-2 * time.Hour), End: now.Add(-time.Hour)}, "in the future"},
		{renewal.Window{Start: now, End: w.End, Why: "javascript:x"}, "the explanation must be the URL"},
	} {
		_, err := h.srv.Office.RenewEarly(ctx, tc.window, "x", "issuing", nil)
		if !errors.As(err, &refused) || !strings.Contains(refused.Detail, tc.reason) {
			t.Errorf("RenewEarly(%+v) = %v, want a problem that says %q", tc.window, err, tc.reason)
		}
	}

	id := path.Base(c.kid)
	if err := h.srv.Office.Deactivate(ctx, id, "officer:ada", ""); err != nil {
		t.Error(err)
	}
	c.post("/acme/new-order", dnsNames("a.lab")).wants(t, 401, "unauthorized")
	if err := h.srv.Office.Deactivate(ctx, id, "officer:ada", ""); !errors.As(err, &refused) || refused.Status != 409 {
		t.Errorf("the second Deactivate = %v, want a problem with the status 409", err)
	}

	expect.ErrorIs(t, "Deactivate of an unknown account", h.srv.Office.Deactivate(ctx, "none", "officer:ada", ""), audit.ErrNotFound)
	expect.Equal(t, "the number of new entries", h.ledger.Head().Size-before, 2)
}
