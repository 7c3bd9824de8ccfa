package acme_test

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	"chancery/acme"
	"chancery/internal/sharedread"
	"chancery/test/kit/expect"
)

// meeting is a storage in which the read of an account waits for the read of an order to begin.
type meeting struct {
	acme.AccountRows
	acme.OrderRows
	orderRead chan struct{}
}

func (m meeting) ACMESigner(ctx context.Context, id string) (acme.Account, error) {
	<-m.orderRead
	return m.AccountRows.ACMESigner(ctx, id)
}

func (m meeting) ACMEOrder(ctx context.Context, id string) (acme.Order, error) {
	m.orderRead <- struct{}{}
	return m.OrderRows.ACMEOrder(ctx, id)
}

func TestOrderIsReadEarlyAndShownOnlyToItsAccount(t *testing.T) {
	t.Parallel()

	h := newUncachedHouse(t)
	owner, stranger := h.member(), h.member()
	placed := owner.order("a.lab")

	both := meeting{h.cfg.Storage.Accounts, h.cfg.Storage.Orders, make(chan struct{})}
	h.cfg.Storage.Accounts = both
	h.cfg.Storage.Orders = both
	h.restart()

	var read order
	owner.get(placed.url, &read).wantStatus(t, 200)
	expect.Equal(t, "the status", read.Status, "pending")

	stranger.post(placed.url, nil).wantStatus(t, 404)
	stranger.post(placed.url, nil, func(header map[string]any) { header["kid"] = owner.kid }).wantStatus(t, 400)
}

type panickingOrders struct{ acme.OrderRows }

func (panickingOrders) ACMEOrder(context.Context, string) (acme.Order, error) {
	panic("a bug in the storage")
}

func TestPanicOfAnEarlyReadStaysWithItsRequest(t *testing.T) {
	t.Parallel()

	h := newUncachedHouse(t)
	owner, stranger := h.member(), h.member()
	placed := owner.order("a.lab")
	h.cfg.Storage.Orders = panickingOrders{h.cfg.Storage.Orders}
	h.restart()

	// The request is refused before it needs the order.
	stranger.post(placed.url, nil, func(header map[string]any) { header["kid"] = owner.kid }).wantStatus(t, 400)
}

// sharedAccounts counts the reads of accounts that no earlier read of a group has served.
type sharedAccounts struct {
	acme.AccountRows
	group *sharedread.Group
	reads int
}

func (s *sharedAccounts) read(ctx context.Context) error {
	return s.group.Do(ctx, func() error {
		s.reads++
		return nil
	})
}

func (s *sharedAccounts) ACMESigner(ctx context.Context, id string) (acme.Account, error) {
	if err := s.read(ctx); err != nil {
		return acme.Account{}, err
	}
	return s.AccountRows.ACMESigner(ctx, id)
}

// pause is an empty part of a body, during which something else happens.
type pause func()

func (p pause) Read([]byte) (int, error) {
	p()
	return 0, io.EOF
}

func TestAccountIsReadAfterTheBodyHasArrived(t *testing.T) {
	t.Parallel()

	h := newHouse(t)
	c := h.member()
	accounts := &sharedAccounts{AccountRows: h.cfg.Storage.Accounts, group: sharedread.New()}
	h.cfg.Storage.Accounts = accounts
	h.restart()

	otherRequest := pause(func() { expect.ErrorIs(t, "the other request's read", accounts.read(t.Context()), nil) })
	signed := body(sign(c.key, c.header(c.kid), nil))
	r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, c.kid, io.MultiReader(otherRequest, bytes.NewReader(signed)))
	r.Header.Set("Content-Type", "application/jose+json")
	w := httptest.NewRecorder()
	h.srv.Handler().ServeHTTP(w, r)

	expect.Equal(t, "the status", w.Code, http.StatusOK)
	expect.Equal(t, "the number of reads", accounts.reads, 2)
}
