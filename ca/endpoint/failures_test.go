package endpoint

import (
	"context"
	"crypto/x509"
	"log/slog"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"chancery/test/kit/csrtest"
	"chancery/test/kit/expect"
	"chancery/test/kit/inject"
)

func TestChainIsKeptUpToItsLimit(t *testing.T) {
	for size, want := range map[int]int{maxChain: maxChain, maxChain + 1: 0} {
		expect.Equal(t, "the bytes that are kept", len(joinChain([]*x509.Certificate{{Raw: make([]byte, size)}})), want)
	}
}

func TestUnreadableChainHasNoMissingCA(t *testing.T) {
	now := time.Now()
	sent, needed := csrtest.NewExternalCA(now).Cert.Raw, csrtest.NewExternalCA(now).Cert.Raw
	lacksCA := func(chain []byte, issuers ...[]byte) bool {
		return Finding{Chain: chain, Issuers: issuers}.missingCA(now, x509.NewCertPool()) != nil
	}

	expect.Equal(t, "readable certificates", lacksCA(sent, needed), true)
	expect.Equal(t, "an unreadable chain", lacksCA(append(sent, 1), needed), false)
	expect.Equal(t, "an unreadable issuer", lacksCA(sent, []byte{1}), false)
}

func TestFewEndpointsAreAskedAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var dialled atomic.Int32
		hangs := func(ctx context.Context, _, _ string) (net.Conn, error) {
			dialled.Add(1)
			<-ctx.Done()
			return nil, ctx.Err()
		}

		go Check(t.Context(), hangs, make([]Endpoint, parallel+1))
		synctest.Wait()
		expect.Equal(t, "the connections", dialled.Load(), parallel)
	})
}

func TestWatcherWarnsOfEachFailedRound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		w := &Watcher{Results: func(context.Context) ([]Result, error) { return nil, inject.ErrInjected }}
		ctx, cancel := context.WithTimeout(t.Context(), 90*time.Second)
		defer cancel()

		expect.ErrorIs(t, "Run", w.Run(ctx, slog.New(slog.NewTextHandler(&log, nil))), nil)
		expect.Equal(t, "the warnings in 90 seconds", strings.Count(log.String(), "could not be checked"), 2)
	})
}
