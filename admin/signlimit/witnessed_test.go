package signlimit_test

import (
	"testing"
	"time"

	"chancery/admin/signlimit"
	"chancery/test/fake/fakewitness"
	"chancery/test/kit/expect"
)

var witnessKey = fakewitness.New("one.example").Key()

func witnessesOf(key string, quorum int, witnesses ...string) signlimit.Allowance {
	return signlimit.Allowance{Keys: []string{key}, Witnessed: &signlimit.Witnessed{Witnesses: witnesses, Quorum: quorum}}
}

func TestWitnessesBindEveryVersionAndAllowNothing(t *testing.T) {
	signs := signlimit.Allowance{Keys: []string{"release", "release.v2", "release.very", "nightly"}, PerHour: 10, Use: signlimit.Signatures}
	set := must(signlimit.NewSet(signlimit.Entries{
		"signing release":   entry(signs),
		"witnessed release": entry(witnessesOf("release", 1, witnessKey)),
		"witnessed spare":   entry(witnessesOf("spare", 1, witnessKey)),
	}))
	verdictOf := func(key string, form signlimit.Form) (signlimit.Verdict, error) {
		return set.Check(signlimit.Request{Key: key, Form: form, Messages: [][]byte{{1}}}, signlimit.SignerClock(time.Now()))
	}

	for key, want := range map[string]bool{"release": true, "release.v2": true, "release.very": false, "nightly": false} {
		expect.Equal(t, "whether "+key+" has witnesses", must(verdictOf(key, signlimit.OfSignature)).Witnesses != nil, want)
	}
	expect.Equal(t, "whether its own CSR needs them", must(verdictOf("release", signlimit.OfRequest)).Witnesses != nil, true)
	expect.Equal(t, "whether a key proof needs them", must(verdictOf("release", signlimit.Fixed)).Witnesses != nil, false)

	_, err := verdictOf("spare", signlimit.OfSignature)
	expect.Error(t, "a key with nothing but witnesses", err, "no allowance")
}

func TestWitnessesThatCouldMisleadAreRefused(t *testing.T) {
	root := witnessesOf("root", 1, witnessKey)
	withRate := root
	withRate.PerHour = 10
	signs := signlimit.Allowance{Keys: []string{"root"}, PerHour: 10, Use: signlimit.Signatures}

	for _, c := range []struct {
		name   string
		entry  signlimit.Entry
		reason string
	}{
		{"issuer root", entry(root), "named after it"},
		{"witnessed other", entry(root), "named after it"},
		{"witnessed root", entry(signs), "must be alone"},
		{"witnessed root", entry(root, root), "must be alone"},
		{"witnessed root", entry(withRate), "no rate"},
		{"witnessed root.v2", entry(witnessesOf("root.v2", 1, witnessKey)), "leave out the version"},
		{"witnessed root", entry(witnessesOf("root", 1)), "1 to 16 witnesses"},
		{"witnessed root", entry(witnessesOf("root", 0, witnessKey)), "between 1 and"},
		{"witnessed root", entry(witnessesOf("root", 2, witnessKey)), "between 1 and"},
		{"witnessed root", entry(witnessesOf("root", 2, witnessKey, witnessKey)), "listed twice"},
		{"witnessed root", entry(witnessesOf("root", 1, "one.example")), "NAME+ID+KEY"},
	} {
		_, err := signlimit.NewSet(signlimit.Entries{c.name: c.entry})
		expect.Error(t, "NewSet of "+c.name, err, c.reason)
	}
}
