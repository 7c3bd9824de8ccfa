package acme_test

import (
	"context"
	"errors"
	"fmt"
	"path"
	"testing"
	"time"

	"chancery/acme"
	"chancery/audit"
	"chancery/ca/renewal"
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
		t.Errorf("%d %v", n, err)
	}

	for _, s := range []string{serials[0], serials[599]} {
		if got, err := h.store.ACME().ACMEWindow(ctx, s, "issuing", now.Add(-time.Minute)); err != nil || got.Why != w.Why {
			t.Errorf("%s: %+v %v", s, got, err)
		}
	}

	var refused *acme.Problem
	for _, bad := range []renewal.Window{
		{Start: now, End: now}, {Start: now.Add(-2 * time.Hour), End: now.Add(-time.Hour)}, {Start: now, End: w.End, Why: "javascript:x"},
	} {
		if _, err := h.srv.Office.RenewEarly(ctx, bad, "x", "issuing", nil); !errors.As(err, &refused) {
			t.Errorf("%+v: %v", bad, err)
		}
	}

	id := path.Base(c.kid)
	if err := h.srv.Office.Deactivate(ctx, id, "officer:ada"); err != nil {
		t.Error(err)
	}
	c.post("/acme/new-order", dnsNames("a.lab")).wants(t, 401, "unauthorized")
	if err := h.srv.Office.Deactivate(ctx, id, "officer:ada"); !errors.As(err, &refused) || refused.Status != 409 {
		t.Errorf("again: %v", err)
	}

	if err := h.srv.Office.Deactivate(ctx, "none", "officer:ada"); !errors.Is(err, audit.ErrNotFound) {
		t.Errorf("none: %v", err)
	}
	if n := h.ledger.Head().Size - before; n != 2 {
		t.Errorf("%d entries", n)
	}
}
