package signclient

import (
	"testing"

	"chancery/internal/exit"
	"chancery/test/kit/expect"
)

type refusedAsClosed bool

func (refusedAsClosed) Error() string    { return "refused" }
func (r refusedAsClosed) IsClosed() bool { return bool(r) }

func TestOnlyAnOpenRequestIsWorthRepeating(t *testing.T) {
	for closed, advice := range map[refusedAsClosed]string{false: "the same command signs", true: "sign without --request"} {
		err := summary{Failed: 1}.err([]*outcome{{err: serverError{exit.With(exit.Auth, closed)}}})
		expect.Error(t, "the last line", err, advice)
		expect.Equal(t, "the exit code", exit.Code(err), exit.Auth)
	}
}
