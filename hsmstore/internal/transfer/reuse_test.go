package transfer_test

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"

	"chancery/hsmstore/internal/scripttest"
	"chancery/hsmstore/internal/transfer"
	"chancery/hsmstore/protocol"
	"chancery/test/kit/expect"
)

func TestWrappingMethodIsTestedOnceForEachPairOfModules(t *testing.T) {
	_, key := newKey(t)
	from := source.Launcher(t)
	to := targetOf(key).Launcher(t)
	var log bytes.Buffer
	copier := transfer.NewCopier(slog.New(slog.NewTextHandler(&log, nil)))
	report := func(protocol.KeyObject, string, protocol.CreatedKey) error { return nil }

	for range 2 {
		src, err := transfer.OpenSource(t.Context(), from, "", protocol.Approval{})
		check(t, err)
		check(t, src.Wait())
		check(t, copier.Copy(t.Context(), src, to, "", protocol.Approval{}, []protocol.KeyObject{key}, report))

		src.End()
		expect.Equal(t, "the processes that are left", scripttest.Running(t, from.HSM)+scripttest.Running(t, to.HSM), 0)
	}
	expect.Equal(t, "the tests", strings.Count(log.String(), "wrapping method selected"), 1)
}
