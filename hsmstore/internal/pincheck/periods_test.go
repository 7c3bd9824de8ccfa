package pincheck

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"chancery/admin"
	"chancery/hsmstore/hsmconfig"
	"chancery/test/kit/expect"
)

func TestTokenIsAskedAgainAfterAMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := login{attempt: attempt{account: account{so: true}}}

		for name, stateAt := range map[string]func(time.Time) state{
			"a login": func(at time.Time) state { return state{checked: l.attempt, passed: at} },
			"a hang":  func(at time.Time) state { return state{hung: at} },
		} {
			c := New(nil)
			c.remember(l, stateAt(time.Now()), nil)

			time.Sleep(time.Minute - 1)
			expect.Equal(t, "due within a minute of "+name, c.due(l), false)
			time.Sleep(time.Nanosecond)
			expect.Equal(t, "due a minute after "+name, c.due(l), true)
		}
	})
}

func TestCheckThatCannotBeginSaysWhy(t *testing.T) {
	c := New(func(context.Context) (func(), error) { return func() {}, nil })
	pin := func() (string, error) { return "1234", nil }
	token := Token{HSM: hsmconfig.HSM{Name: "far", Module: t.TempDir(), SOPIN: pin}, SO: true}

	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	expect.ErrorIs(t, "a caller who has left", c.Check(ctx, admin.Probe, token), context.Canceled)
	expect.Error(t, "a folder as the module", c.Check(t.Context(), admin.Probe, token), "is not a regular file")
}

func TestEmptyMarkAllowsNoLogin(t *testing.T) {
	l := login{token: Token{HSM: hsmconfig.HSM{JournalPath: filepath.Join(t.TempDir(), "journal")}}, hasPIN: true}
	l.pin[0] = 1

	for mark, want := range map[string]bool{"": false, "\x01": false, "\x02": true} {
		expect.ErrorIs(t, "writing the mark", os.WriteFile(l.markFile(), []byte(mark), 0o600), nil)
		expect.Equal(t, fmt.Sprintf("followsMarked with %q", mark), l.followsMarked(), want)
	}
}
