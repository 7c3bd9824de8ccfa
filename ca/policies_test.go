package ca_test

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"chancery/admin/policy"
	"chancery/ca"
	"chancery/test/kit/expect"
	"chancery/test/kit/inject"
	"chancery/test/kit/program"
)

const fromANewerVersion = `{"colour": "blue"}`

func TestUnreadableProfileDoesNotFallBackToTheBuiltinOne(t *testing.T) {
	a := home(t).nodeWith(t, policies(document(ca.ProfilePolicy, "tls-server", fromANewerVersion)))

	expectPrepare(t, "an unreadable profile", a, serverRequest(), "was written for a newer version")
	expect.Outcome(t, "another profile", errorOf(a.Registry.Profile(t.Context(), "mtls")), "")
}

func TestUnreadableServerSettingsAreLogged(t *testing.T) {
	var log program.Output
	a := home(t).nodeWith(t, logTo(&log), policies(document(ca.ServerPolicy, ca.ServerPolicy, fromANewerVersion)))

	expect.Equal(t, "the default issuer", must(a.Registry.ServingIssuer(t.Context(), "")), "issuing")
	expect.Contains(t, "the log", log.String(), "the settings in force cannot be read by this version")
}

func TestSettingsOfAnIssuerAreKeptIfUnreadableAndEndWithTheirPolicy(t *testing.T) {
	var book changing
	a := home(t).nodeWith(t, func(cfg *ca.Config) { cfg.Policies = &book })

	for _, step := range []struct {
		what      string
		set       *policy.Set
		shardSize int
	}{
		{"readable settings", policy.NewSet(document(ca.IssuerPolicy, "issuing", `{"crl": {"shard_size": 7}}`)), 7},
		{"unreadable settings", policy.NewSet(document(ca.IssuerPolicy, "issuing", fromANewerVersion)), 7},
		{"no settings", policy.NewSet(), 0},
	} {
		book.set.Store(step.set)
		must(a.Registry.Refresh(t.Context()))
		expect.Equal(t, "the size with "+step.what, must(a.Registry.Issuer("issuing")).CRLSettings().ShardSize, step.shardSize)
	}
}

func TestWithheldProfileHasItsOwnRefusal(t *testing.T) {
	turnedOff := errors.New("this feature is turned off")
	a := home(t).nodeWith(t, func(cfg *ca.Config) { cfg.Withheld = map[string]error{"wifi": turnedOff} })

	expect.ErrorIs(t, "Profile", errorOf(a.Registry.Profile(t.Context(), "wifi")), turnedOff)
}

func TestUnknownProfileIsRefusedWithTheSortedAlternatives(t *testing.T) {
	_, err := home(t).Authority.Preview(t.Context(), "nothing", nil, serverRequest())
	expect.Error(t, "Preview", err, `there is no profile "nothing"`)

	_, allowed, _ := strings.Cut(err.Error(), "allowed: ")
	expect.Equal(t, "whether these are sorted: "+allowed, slices.IsSorted(strings.Split(allowed, ", ")), true)
}

func TestDraftOfAProfileMustBeReadable(t *testing.T) {
	_, err := home(t).Authority.Preview(t.Context(), "draft", []byte(fromANewerVersion), serverRequest())
	expect.Error(t, "Preview", err, "colour")
}

func TestResponderKeyOfNewSettingsMustBeUsable(t *testing.T) {
	h := home(t)
	withKey := func(name string) []byte { return []byte(`{"ocsp": {"enabled": true, "key": "` + name + `"}}`) }

	for key, reason := range map[string]string{"ocsp": "", "nothing": "there is no usable key", "root": "a responder needs a key for"} {
		expect.Outcome(t, "the key "+key, ca.CheckSettingsWith(h.HSM)("issuing", withKey(key)), reason)
	}

	stopped := faultyKeys{h.HSM, func(string) error { return inject.ErrInjected }}
	expect.ErrorIs(t, "a key that cannot sign", ca.CheckSettingsWith(stopped)("issuing", withKey("ocsp")), inject.ErrInjected)
}

func TestRouteToARootNeedsAProfileThatNamesIt(t *testing.T) {
	registry := home(t).Authority.Registry
	_, err := registry.Route(must(registry.Profile(t.Context(), "tls-server")), "root")
	expect.Error(t, "Route", err, "root is a root")
}
