package ca_test

import (
	"context"
	"sync"
	"testing"

	"chancery/audit"
	"chancery/hsmstore"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
)

func TestPrepareIsRefusedWhileTheAuditLogIsOverloaded(t *testing.T) {
	h := home(t)
	var running sync.WaitGroup
	defer running.Wait()

	// A transaction hangs until the test ends, and then fails.
	hanging, released := make(chan struct{}), make(chan struct{})
	defer close(released)
	whileStoring[audit.Probe](t, h, func() error {
		close(hanging)
		<-released
		return context.Canceled
	})
	running.Go(func() { _ = h.Ledger.Write(t.Context(), audit.Probe{}) })
	await.Receive(t, "the transaction", hanging)

	// The requests give up before the transaction ends, so none of them is recorded.
	var requests sync.WaitGroup
	defer requests.Wait()
	ctx, giveUp := context.WithCancel(await.Context(t))
	defer giveUp()
	for range 400 {
		requests.Go(func() { _, _ = h.Authority.CreateCSR(ctx, "issuing", nil, "test") })
	}

	key := must(h.HSM.Key("issuing"))
	await.Until(t, "the audit log is overloaded", func() bool { return key.CheckLoad(hsmstore.ClassAPI) != nil })

	expect.ErrorIs(t, "Prepare", errorOf(h.Authority.Prepare(ctx, serverRequest())), audit.ErrBusy)
}
