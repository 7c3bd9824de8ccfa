package signing_test

import (
	"slices"
	"testing"
	"time"

	"chancery/admin/policy"
	"chancery/audit"
	"chancery/hsmstore"
	"chancery/signing"
	"chancery/test/kit/expect"
)

func TestSignaturesGetTimestampsByDefault(t *testing.T) {
	h := useFixture(t)
	for _, c := range []struct {
		name, key, format, policy string
		choice                    *bool
		want                      bool
	}{
		{"by default", "document", "cms", `{}`, nil, true},
		{"declined", "document", "cms", `{}`, new(false), false},
		{"declined under always", "document", "cms", `{"stamp": "always"}`, new(false), true},
		{"under never", "document", "cms", `{"stamp": "never"}`, nil, false},
		{"of a format without a place", "packages", "openpgp", `{}`, nil, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			h.policy(t, c.key, c.policy)
			o, _, _ := h.order(t, c.key, c.format, []byte(c.name))

			sig, err := h.signer.Sign(t.Context(), o.WithTimestamp(c.choice))
			if err != nil {
				t.Fatal(err)
			}
			expect.Equal(t, "Stamped", sig.Stamped, c.want)
		})
	}

	unstamped := must(h.db.Signing().Unstamped(t.Context()))
	at := slices.IndexFunc(unstamped, func(u signing.Unstamped) bool { return u.Key == "document" })
	if at < 0 || unstamped[at].Signatures < 2 || !unstamped[at].Last.After(time.Now()) {
		t.Errorf("Unstamped() = %v, want the signatures of the key document, with their expiry", unstamped)
	}
}

func TestUnreliableClockFailsASignatureUnlessItDeclinesTheTimestamp(t *testing.T) {
	h := useFixture(t)
	o, _, _ := h.order(t, "document", "cms", []byte("late"))
	h.clock.Store(int64(time.Hour))
	defer h.clock.Store(0)

	_, err := h.signer.Sign(t.Context(), o)
	expect.ErrorIs(t, "Sign", err, signing.ErrClock)
	_, err = h.signer.Sign(t.Context(), o.WithTimestamp(new(false)))
	expect.ErrorIs(t, "Sign without a timestamp", err, nil)
}

// olderCluster is a cluster from before every CA had a timestamp key.
type olderCluster struct{ *hsmstore.Store }

func (c olderCluster) Keys() []hsmstore.KeyInfo {
	return slices.DeleteFunc(c.Store.Keys(), func(k hsmstore.KeyInfo) bool { return k.Purpose == audit.PurposeTimestamp })
}

func TestOlderCAKeepsSigningAndNeedsFixes(t *testing.T) {
	h := useFixture(t)
	config := h.config
	config.Keys = olderCluster{h.hsm}
	signer := signing.New(config)

	o, _, _ := h.order(t, "document", "cms", []byte("a pipeline"))
	expect.Equal(t, "Stamped", must(signer.Sign(t.Context(), o)).Stamped, false)
	expect.Contains(t, "NoTimestamps", must(signer.Show(t.Context(), "document")).NoTimestamps.String(), "chancery key create timestamp")

	stored := func(key, text string) policy.Document {
		return policy.Document{Kind: signing.PolicyKind, Name: key, JSON: []byte(text)}
	}
	set := policy.NewSet(stored("release", `{"approval":true}`), stored("tls", `{"approval":true}`),
		stored("document", `{"approval":true,"checked":false}`))

	var subjects []string
	fixes := must(signer.Running().Fixes(t.Context(), set))
	for _, fix := range fixes {
		subjects = append(subjects, fix.Kind.Name+" "+fix.Subject)
	}
	expect.Equal(t, "the fixes", subjects, []string{"no-timestamp-key timestamp", "approval-unchecked release"})

	parameters, _, err := fixes[1].Plan(t.Context())
	expect.ErrorIs(t, "planning the request", err, nil)
	requested := must(signing.ReadPolicy(parameters.(policy.Parameters).Changes[0].Document))
	expect.Equal(t, "whether the requested policy has approval and checks", requested.Approval && requested.IsChecked(), true)
}
