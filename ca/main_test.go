package ca_test

import (
	"os"
	"testing"

	"chancery/ca"
	"chancery/hsmstore/worker"
	"chancery/test/kit/catest"
	"chancery/test/kit/inject/dbfaults"
)

func TestMain(m *testing.M) {
	worker.RunIfWorker()
	dbfaults.Enable()
	os.Exit(catest.Run(m))
}

// fixture is the shared CA, with the helpers of this package's tests.
type fixture struct{ *catest.CA }

func home(t testing.TB) *fixture {
	t.Helper()
	return &fixture{catest.Shared(t)}
}

// must is for what cannot fail in a test's own setup.
func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func hooks(n *catest.Node) ca.AuthorityHooks { return ca.ForTest(n.Authority) }
