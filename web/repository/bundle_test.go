package repository

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"chancery/ca/revocation"
)

// oneHangs has a CRL for each issuer but "hanging".
type oneHangs struct{ Publisher }

func (oneHangs) CRLs(ctx context.Context, issuer string, fn func(*revocation.Published) error) error {
	if issuer == "hanging" {
		<-ctx.Done()
		return ctx.Err()
	}
	return fn(&revocation.Published{DER: []byte(issuer), Hash: [32]byte{1}})
}

func TestBundleThatHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var all bundles
		get := func(ctx context.Context, issuer string) (bundle, error) {
			return all.forIssuer(issuer).current(ctx, oneHangs{}, issuer)
		}
		go func() { _, _ = get(t.Context(), "hanging") }()
		synctest.Wait()
		if b, err := get(t.Context(), "other"); err != nil || !strings.Contains(string(b.pem), "BEGIN X509 CRL") {
			t.Errorf("another issuer: %q, %v", b.pem, err)
		}

		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()

		if _, err := get(ctx, "hanging"); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("a request that waits for its turn: %v", err)
		}
	})
}
