package approvalcheck

import (
	"testing"
	"testing/synctest"
	"time"

	"chancery/test/kit/expect"
)

func TestFollowedWithinEndsWithItsPeriod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s Source
		s.followed.Store(new(time.Now()))

		time.Sleep(time.Minute - 1)
		expect.Equal(t, "FollowedWithin just before the end", s.FollowedWithin(time.Minute), true)
		time.Sleep(time.Nanosecond)
		expect.Equal(t, "FollowedWithin at the end", s.FollowedWithin(time.Minute), false)
	})
}
