package renewal_test

import (
	"context"
	"testing"
	"time"

	"chancery/audit"
	"chancery/ca"
	"chancery/ca/renewal"
	"chancery/test/kit/expect"
	"chancery/test/kit/inject"
)

func TestDueReportsEachFault(t *testing.T) {
	schedule := renewal.Schedule{
		Entry: func(context.Context, uint64) (audit.Leaf, error) { return audit.Leaf{}, inject.Point("the entry") },
		Window: func(context.Context, string, string, time.Time) (renewal.Window, error) {
			return renewal.Window{}, inject.Point("the window")
		},
	}

	expect.ErrorIs(t, "Due", inject.EachFault(t, "Due", func() error {
		_, err := schedule.Due(t.Context(), &ca.Certificate{})
		return err
	}), nil)
}
