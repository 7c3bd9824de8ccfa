package e2e

import (
	"path/filepath"
	"strings"
	"testing"

	"chancery/test/kit/await"
	"chancery/test/kit/site"
	"chancery/test/kit/tier"
)

// A pending request carries a whole policy, and must not undo what the officers have decided since.
func TestOlderPolicyRequestUndoesNothing(t *testing.T) {
	tier.Real(t)
	t.Parallel()
	s := site.NewKMS(t, "", "")
	ask := func(more string) string {
		dir := t.TempDir()
		write(t, dir, "profiles/web.json", []byte(profileOf(more)))
		return s.Asked("apply", "-f", dir)
	}
	fails := func(id string) {
		t.Helper()

		const why = "the policy of web was changed in the meantime"
		if shown := s.Command(0, "approve", "show", id); !strings.Contains(shown, "can no longer work: "+why) {
			t.Errorf("before the vote:\n%s", shown)
		}

		for _, officer := range []string{"officer-1", "officer-2"} {
			s.Try("approve", "sign", id, "--officer", officer, "--officer-key", filepath.Join(s.Dir, "officers", officer+".pem"))
		}

		// It is never granted, because its signing limits would come into force.
		await.Until(t, "the request has been cancelled", func() bool {
			shown, _ := s.Try("approve", "show", id)
			return strings.Contains(shown, id+", cancelled") && strings.Contains(shown, "would undo a later change")
		})
	}
	older := ask(`, "description": "older"`)
	s.Approve(ask(`, "fresh_key": true`))
	fails(older)

	beforeRetiring := ask(`, "description": "back"`)
	s.Decided("profile", "retire", "web")
	fails(beforeRetiring)
	s.Approve(ask(`, "description": "back"`))
}
