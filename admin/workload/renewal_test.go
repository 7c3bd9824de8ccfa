package workload_test

import (
	"strings"
	"testing"
	"time"

	"chancery/admin/workload"
	"chancery/test/kit/expect"
)

func TestSmallRenewalIsRecordedOnceIfItReachesTheMaximumLifetime(t *testing.T) {
	c := newCluster(t)
	now := time.Now().Truncate(time.Second)
	c.Config.Now = func() time.Time { return now }
	c.Service = workload.New(c.Config)
	c.setRoles(strings.Replace(webRole, `"3h"`, `"61m"`, 1))
	first := must(c.logIn())

	now = now.Add(time.Minute)
	last := must(c.Renew(t.Context(), first, 0, nil))
	expect.Equal(t, "the gain", last.Expires.Sub(first.Expires), time.Minute)

	c.Config.Ledger = nil
	unchanged := must(workload.New(c.Config).Renew(t.Context(), last, 0, nil))
	expect.Equal(t, "the expiry after a renewal that cannot write", unchanged.Expires, last.Expires)
}
