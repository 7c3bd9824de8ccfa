package hsms

import (
	"testing"
	"time"

	"chancery/hsmstore"
	"chancery/test/kit/expect"
)

// An officer's share is not given to an activation that the officer did not intend, or to a longer one.
func TestWantsShare(t *testing.T) {
	so, long := hsmstore.Collection{ID: "so", HSM: "vault"}, hsmstore.Collection{ID: "long", HSM: "vault", Minutes: 24 * 60}
	short, other := hsmstore.Collection{ID: "short", HSM: "vault", Minutes: 60}, hsmstore.Collection{ID: "other", HSM: "m1"}
	for name, c := range map[string]struct {
		all     []hsmstore.Collection
		longest time.Duration
		chosen  bool
		want    string // the ID of the collection
		reason  string // of the refusal
	}{
		"an activation":                 {[]hsmstore.Collection{other, short}, DefaultActivation, false, "short", ""},
		"a longer one":                  {[]hsmstore.Collection{long}, DefaultActivation, false, "", "if you agree, pass --for"},
		"a longer one, agreed to":       {[]hsmstore.Collection{long}, 24 * time.Hour, true, "long", ""},
		"a ceremony":                    {[]hsmstore.Collection{so, other}, DefaultActivation, false, "so", ""},
		"both":                          {[]hsmstore.Collection{so, short}, DefaultActivation, false, "", "as does another ceremony"},
		"both, the activation is meant": {[]hsmstore.Collection{so, short}, time.Hour, true, "short", ""},
		"both, the other is meant":      {[]hsmstore.Collection{so, long}, 0, true, "so", ""},
	} {
		t.Run(name, func(t *testing.T) {
			got, err := wantsShare(c.all, "vault", c.longest, c.chosen)
			expect.Outcome(t, "wantsShare", err, c.reason)
			if c.want != "" && (len(got) != 1 || got[0].ID != c.want) {
				t.Errorf("wantsShare = %v, want the collection %s", got, c.want)
			}
		})
	}
}
