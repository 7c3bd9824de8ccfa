package kit

import "testing"

func TestMatchesWords(t *testing.T) {
	for q, want := range map[string]bool{"pin": true, "tim sta": true, "time stamp": true, "time pin": false, "time (": false} {
		if got := MatchesWords(q, "time-stamping"); got != want {
			t.Errorf("MatchesWords(%q) = %t", q, got)
		}
	}
}
