package ceiling_test

import (
	"testing"
	"time"

	"chancery/admin/ceiling"
	"chancery/test/fake/fakewitness"
	"chancery/test/kit/expect"
)

var witnessKey = fakewitness.New("one.example").Key()

func witnessesOf(key string, quorum int, witnesses ...string) ceiling.Allowance {
	return ceiling.Allowance{Keys: []string{key}, Witnessed: &ceiling.Witnessed{Witnesses: witnesses, Quorum: quorum}}
}

func TestWitnessesBindEveryVersionAndAllowNothing(t *testing.T) {
	signs := ceiling.Allowance{Keys: []string{"release", "release.v2", "release.very", "nightly"}, PerHour: 10, Use: ceiling.Signatures}
	set := must(ceiling.NewSet(ceiling.Entries{
		"signing release":   entry(signs),
		"witnessed release": entry(witnessesOf("release", 1, witnessKey)),
		"witnessed spare":   entry(witnessesOf("spare", 1, witnessKey)),
	}))
	verdictOf := func(key string, form ceiling.Form) (ceiling.Verdict, error) {
		return set.Check(ceiling.Request{Key: key, Form: form, Messages: [][]byte{{1}}}, ceiling.SignerClock(time.Now()))
	}

	for key, want := range map[string]bool{"release": true, "release.v2": true, "release.very": false, "nightly": false} {
		expect.Equal(t, "whether "+key+" has witnesses", must(verdictOf(key, ceiling.OfSignature)).Witnesses != nil, want)
	}
	expect.Equal(t, "whether its own CSR needs them", must(verdictOf("release", ceiling.OfRequest)).Witnesses != nil, true)
	expect.Equal(t, "whether a key proof needs them", must(verdictOf("release", ceiling.Fixed)).Witnesses != nil, false)

	_, err := verdictOf("spare", ceiling.OfSignature)
	expect.Error(t, "a key with nothing but witnesses", err, "no allowance")
}

func TestWitnessesThatCouldMisleadAreRefused(t *testing.T) {
	root := witnessesOf("root", 1, witnessKey)
	withRate := root
	withRate.PerHour = 10
	signs := ceiling.Allowance{Keys: []string{"root"}, PerHour: 10, Use: ceiling.Signatures}

	for _, c := range []struct {
		name   string
		entry  ceiling.Entry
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
		_, err := ceiling.NewSet(ceiling.Entries{c.name: c.entry})
		expect.Error(t, "NewSet of "+c.name, err, c.reason)
	}
}
