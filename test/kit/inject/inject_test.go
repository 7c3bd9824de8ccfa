package inject_test

import (
	"fmt"
	"testing"

	"chancery/test/kit/expect"
	"chancery/test/kit/inject"
)

// recorder keeps the failures of a test.
type recorder struct {
	testing.TB
	failures []string
}

func (r *recorder) Errorf(format string, args ...any) {
	r.failures = append(r.failures, fmt.Sprintf(format, args...))
}

func TestEachCallSiteFailsOnce(t *testing.T) {
	var runs int
	err := inject.EachFault(t, "the operation", func() error {
		runs++
		for range 100 {
			if err := inject.Point("a row"); err != nil {
				return err
			}
		}
		return inject.Point("the commit")
	})

	expect.ErrorIs(t, "the last run", err, nil)
	expect.Equal(t, "the runs", runs, 3)
	expect.ErrorIs(t, "a point afterwards", inject.Point("a row"), nil)
}

func ignoreFailure() error {
	_ = inject.Point("a row")
	return nil
}

func TestIgnoredFaultFailsTheTestUnlessItIsSpared(t *testing.T) {
	r := &recorder{TB: t}
	expect.ErrorIs(t, "the last run", inject.EachFault(r, "the operation", ignoreFailure, "ignoreFailure"), nil)
	expect.Equal(t, "the failures for a spared function", r.failures, nil)

	expect.ErrorIs(t, "the last run", inject.EachFault(r, "the operation", ignoreFailure), nil)
	expect.Equal(t, "the failures for an ignored fault", len(r.failures), 1)
}

func TestOtherGoroutinesMeetNoFault(t *testing.T) {
	var runs int
	err := inject.EachFault(t, "the operation", func() error {
		runs++
		result := make(chan error)
		go func() { result <- inject.Point("a row") }()
		return <-result
	})

	expect.ErrorIs(t, "the last run", err, nil)
	expect.Equal(t, "the runs", runs, 1)
}
