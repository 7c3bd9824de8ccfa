package ca_test

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"chancery/admin/policy"
	"chancery/ca"
	"chancery/test/kit/await"
)

// changing has policies that a test replaces. If pause is set, the next reader calls it before returning what it has read.
type changing struct {
	set   atomic.Pointer[policy.Set]
	pause atomic.Pointer[func()]
}

func (c *changing) InForce(context.Context) (*policy.Set, error) {
	set := c.set.Load()
	if pause := c.pause.Swap(nil); pause != nil {
		(*pause)()
	}
	return set, nil
}

// A reader that was held up does not put the previous settings back into force.
func TestSettingsNeverGoBack(t *testing.T) {
	h := home(t)
	var book changing
	a := must(ca.New(t.Context(), ca.Config{
		Keys: h.HSM, Ledger: h.Ledger, Storage: h.Storage(h.DB.CA()), Policies: &book, Log: slog.New(slog.DiscardHandler),
	}))
	refresh := func() {
		if _, err := a.Registry.Refresh(t.Context()); err != nil {
			t.Error(err)
		}
	}

	reading, resume := make(chan struct{}), make(chan struct{})
	book.set.Store(policy.NewSet())
	book.pause.Store(new(func() { close(reading); <-resume }))
	var slow sync.WaitGroup
	slow.Go(refresh)
	await.Receive(t, "the first reader", reading)
	book.set.Store(policy.NewSet(policy.Document{
		Kind: ca.IssuerPolicy, Name: "issuing", JSON: []byte(`{"ocsp":{"enabled":true,"key":"ocsp"}}`),
	}))

	refresh()
	close(resume)
	slow.Wait()
	if !slices.ContainsFunc(a.Registry.OCSPIssuers(), func(i ca.OCSPIssuer) bool { return i.Name == "issuing" }) {
		t.Error("the previous settings are in force again")
	}
}
