package responder_test

import (
	"os"
	"testing"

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
