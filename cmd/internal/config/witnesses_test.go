package config

import (
	"slices"
	"testing"

	"chancery/test/fake/fakewitness"
	"chancery/test/kit/expect"
)

func TestSlipsInTheWitnessesAreNamed(t *testing.T) {
	key := fakewitness.New("one.example").Key()
	good := WitnessConfig{URL: "https://one.example", PublicKey: key}

	for reason, witnesses := range map[string][]WitnessConfig{
		"[0].public_key: it must have the form": {{URL: good.URL}},
		"[0].url: it must be https://HOST":      {{URL: "one.example", PublicKey: key}},
		"without user name":                     {{URL: "https://me:secret@one.example", PublicKey: key}},
		"[1].public_key: it is listed twice":    {good, good},
		"at most 16":                            slices.Repeat([]WitnessConfig{good}, 17),
	} {
		_, err := (&LedgerConfig{Witnesses: witnesses}).TypedWitnesses()
		expect.Error(t, "TypedWitnesses", err, reason)
	}
}

func TestWitnessMayBeGivenWithTheWholeURL(t *testing.T) {
	pasted := WitnessConfig{URL: "https://one.example/ca/add-checkpoint", PublicKey: fakewitness.New("one.example").Key() + "\n"}
	got, err := (&LedgerConfig{Witnesses: []WitnessConfig{pasted}}).TypedWitnesses()
	if err != nil || got[0].URL.String() != "https://one.example/ca" {
		t.Errorf("TypedWitnesses = %v, %v; want the prefix https://one.example/ca", got, err)
	}
}
