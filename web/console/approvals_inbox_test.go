package console_test

import (
	"fmt"
	"strings"
	"testing"

	"chancery/admin"
	"chancery/admin/quorum"
	. "chancery/test/kit/consoletest"
)

// WEB-18: anyone who asks for many things and cancels them does not hide a request from those who decide.
func TestAttack_WEB_18_Hidden(t *testing.T) {
	f := NewFixture(t)
	acts := []string{quorum.GenerateKeyAct("release", "code", "P-256", nil)}
	hidden := f.Approvals.Put("officer:ada", admin.GenerateKey, `{"name":"release"}`, acts...)
	for i := range 200 {
		f.Approvals.Put("machine:x/officer:mallory", admin.GenerateKey, fmt.Sprintf(`{"name":"n%d"}`, i), acts...).State = admin.Cancelled
	}

	for officer, tab := range map[string]string{"bob": "waiting", "ada": "mine"} {
		if body := f.As(t, officer).Get("/console/approvals?tab=" + tab).Body.String(); !strings.Contains(body, hidden.ID) {
			t.Errorf("ATTACK WORKED: %s does not see what is pending in %q", officer, tab)
		}
	}
}
