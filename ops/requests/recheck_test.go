package requests

import (
	"context"
	"fmt"
	"testing"

	"chancery/admin"
	"chancery/audit"
	"chancery/hsmstore"
	"chancery/internal/refusal"
)

func TestRecheckReportsOnlyWhatLasts(t *testing.T) {
	for cause, lasts := range map[error]bool{
		audit.ErrExists:          true,
		audit.ErrUnavailable:     false,
		context.DeadlineExceeded: false,
		hsmstore.ErrUnavailable:  false,
		refusal.New(refusal.IssuerUnavailable, "issuer", "its CRL is incorrect"): false,
	} {
		err := fmt.Errorf("checking: %w", cause)
		for _, action := range []admin.Action{
			{Acts: func(context.Context, []byte) ([]string, error) { return nil, err }},
			{Recheck: func(context.Context, []byte) error { return err }},
		} {
			if got := recheckOf(action)(t.Context(), nil); (got != nil) != lasts {
				t.Errorf("the recheck after %q = %v, want it reported: %t", cause, got, lasts)
			}
		}
	}
}
