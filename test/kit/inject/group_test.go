package inject_test

import (
	"errors"
	"sync"
	"testing"

	"chancery/test/kit/expect"
	"chancery/test/kit/inject"
)

func TestGroupFailsEachPointOfAnyGoroutineOnce(t *testing.T) {
	var group inject.Group
	expect.ErrorIs(t, "a point outside an operation", group.Point("early"), nil)

	runs := 0
	err := group.Each(t, "the operation", func() error {
		runs++
		var inBackground error
		var background sync.WaitGroup
		background.Go(func() { inBackground = group.Point("in the background") })
		background.Wait()
		return errors.Join(inBackground, group.Point("in the foreground"))
	})
	expect.ErrorIs(t, "the last run", err, nil)
	expect.Equal(t, "the number of runs", runs, 3)
}
