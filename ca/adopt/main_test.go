package adopt_test

import (
	"os"
	"testing"

	"chancery/ca/adopt"
	"chancery/hsmstore/worker"
	"chancery/test/kit/catest"
	"chancery/test/kit/inject/dbfaults"
)

func TestMain(m *testing.M) {
	worker.RunIfWorker()
	dbfaults.Enable()
	os.Exit(catest.Run(m))
}

// must is for what cannot fail in a test's own setup.
func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// node returns an authority with its own view of the database, and the service beside it.
func node(t *testing.T, h *catest.CA, issuer string, rows catest.Rows) (*catest.Node, *adopt.Service) {
	t.Helper()
	a := h.Another(t, issuer, h.Now, rows)
	return a, adopt.New(a.Registry, h.Config(issuer, h.Now, rows))
}
