package acme_test

import (
	"context"
	"testing"

	"chancery/acme"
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
