package endpoint

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"errors"
	"net"
	"testing"
	"time"

	"chancery/audit"
	"chancery/ca"
	"chancery/test/kit/expect"
	"chancery/test/kit/inject"
)

func TestWatcherChecksWhatIsStale(t *testing.T) {
	_, put := Replace([]Endpoint{{Address: "www.example.internal:443"}}, "officer:ada", time.Now())
	stored, dialled := put.Results, 0
	w := &Watcher{
		Results: func(context.Context) ([]Result, error) { return stored, nil },
		Roots:   func() [][]byte { return nil },
		Write: func(_ context.Context, p ...audit.RowChange) error {
			stored = p[0].(Put).Results
			return nil
		},
		Dial: func(context.Context, string, string) (net.Conn, error) {
			dialled++
			return nil, errors.New("connection refused")
		},
	}

	if _, err := w.Findings(t.Context(), time.Now()); err != nil {
		t.Fatal(err)
	}
	if broken := w.Broken(); len(broken) != 0 {
		t.Errorf("broken before any check: %v", broken)
	}

	for _, step := range []struct {
		after time.Duration
		want  int
	}{{0, 1}, {Interval / 2, 1}, {Interval, 2}} {
		if err := w.refresh(t.Context(), time.Now().Add(step.after)); err != nil {
			t.Fatal(err)
		}
		if broken := w.Broken(); dialled != step.want || len(broken) != 1 || broken[0].Status != Unreachable {
			t.Errorf("after %v: %d connections, broken: %v", step.after, dialled, broken)
		}
	}
}

func TestWatcherReportsEachFailure(t *testing.T) {
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	der, err := x509.CreateCertificate(rand.Reader, &x509.Certificate{}, &x509.Certificate{}, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}

	checked := time.Now()
	stored := []Result{{Endpoint: Endpoint{Address: "www.example.internal:443"}, At: checked, DER: der}}
	writes := 0
	w := &Watcher{
		Results: func(context.Context) ([]Result, error) { return stored, inject.Point("Results") },
		Certificate: func(context.Context, []byte) (*ca.Certificate, error) {
			return &ca.Certificate{}, inject.Point("Certificate")
		},
		Roots: func() [][]byte { return nil },
		Dial:  func(context.Context, string, string) (net.Conn, error) { return nil, errors.New("connection refused") },
		Write: func(context.Context, ...audit.RowChange) error {
			writes++
			return inject.Point("Write")
		},
	}

	err = inject.EachFault(t, "refresh", func() error { return w.refresh(t.Context(), checked.Add(Interval)) })
	expect.Outcome(t, "refresh", err, "")
	expect.Equal(t, "whether results are written after exactly one interval", writes > 0, true)

	// A cancelled check finds every endpoint unreachable, which must not be stored.
	writes = 0
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	expect.ErrorIs(t, "a cancelled Check", w.Check(ctx), context.Canceled)
	expect.Equal(t, "its writes", writes, 0)
}
