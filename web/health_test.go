package web_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"chancery/api"
	"chancery/audit"
	"chancery/hsmstore"
	"chancery/test/kit/expect"
	. "chancery/test/kit/webtest"
	"chancery/web/problem"
)

func TestReadiness(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var answer error
		asked := 0
		f := NewFixture(t, func(c *Parts) {
			c.Ready = func(ctx context.Context) error {
				asked++
				if _, ok := ctx.Deadline(); !ok {
					t.Error("the check has no time limit")
				}
				return answer
			}
		})

		ready := func() ProblemDocument {
			t.Helper()
			w := f.Do(Call{Path: "/readyz", NoToken: true})
			if w.Code == 200 {
				return ProblemDocument{}
			}
			return WantProblem(t, w, 503, "not-ready")
		}

		for range 5 {
			if p := ready(); p.Status != 0 {
				t.Errorf("got the problem %+v, want the server ready", p)
			}
		}

		if asked != 1 {
			t.Errorf("asked %d times within a second", asked)
		}

		for want, err := range map[string]error{
			"hsm: one member of two answers": &problem.NotReadyError{Part: "hsm", Detail: "one member of two answers"},
			"audit log":                      audit.ErrUnavailable, "HSM": hsmstore.ErrUnavailable, "timed out": context.DeadlineExceeded,
			"the check failed": errors.New("dial /run/secret.sock"),
		} {
			time.Sleep(time.Second)
			answer = err
			p := ready()
			expect.Contains(t, fmt.Sprintf("not ready for %v: Detail", err), p.Detail, want)
			expect.Lacks(t, fmt.Sprintf("not ready for %v: Detail", err), p.Detail, "secret")
			if (want == "ledger" || want == "HSM") && p.Part != strings.ToLower(want) {
				t.Errorf("for %v the part is %q, want %q", err, p.Part, strings.ToLower(want))
			}
		}

		if w := f.Do(Call{Path: "/healthz", NoToken: true}); w.Code != 200 || w.Body.String() != "ok\n" {
			t.Errorf("/healthz = %d %s, want 200 ok", w.Code, w.Body)
		}

		time.Sleep(time.Second)
		answer = nil
		if p := ready(); p.Status != 0 {
			t.Errorf("ready again, but %+v", p)
		}
	})
}

// A broken promise that does not stop signing is listed beside "ready".
func TestReadyWithAlarms(t *testing.T) {
	var alarms []api.Finding
	f := NewFixture(t, func(c *Parts) { c.Findings = func(context.Context) []api.Finding { return alarms } })
	for want, these := range map[string][]api.Finding{
		"ready\n": nil, "ready\nalarm: P9: late\nalarm: surplus: key\n": {{Text: "P9: late"}, {Text: "surplus: key"}},
	} {
		alarms = these
		if w := f.Do(Call{Path: "/readyz", NoToken: true}); w.Code != 200 || w.Body.String() != want {
			t.Errorf("%d %q, want %q", w.Code, w.Body, want)
		}
	}
}
