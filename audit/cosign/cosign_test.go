package cosign_test

import (
	"encoding/base64"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/mod/sumdb/tlog"

	"chancery/audit/cosign"
	"chancery/test/fake/fakewitness"
	"chancery/test/kit/expect"
)

var (
	one = fakewitness.New("one.example")
	two = fakewitness.NewMLDSA("two.example")
)

func TestParseKeyRefusesDamagedKeys(t *testing.T) {
	keyOf := func(encoded ...byte) string { return "name+00000000+" + base64.StdEncoding.EncodeToString(encoded) }

	for name, c := range map[string]struct{ text, reason string }{
		"Ed25519":       {one.Key(), ""},
		"ML-DSA":        {two.Key(), ""},
		"only a name":   {"name", "NAME+ID+KEY"},
		"no name":       {strings.TrimPrefix(one.Key(), "one.example"), "NAME+ID+KEY"},
		"space":         {" " + one.Key(), "NAME+ID+KEY"},
		"not base64":    {one.Key() + "!", "not base64"},
		"empty":         {keyOf(), "not base64"},
		"key of a log":  {keyOf(1, 0), "signature type is 1"},
		"short Ed25519": {keyOf(4, 0), "Ed25519 key has the wrong length"},
		"short ML-DSA":  {keyOf(6, 0), "ML-DSA-44 key has the wrong length"},
		"renamed":       {"x" + one.Key(), "its ID does not follow"},
	} {
		_, err := cosign.ParseKey(c.text)
		expect.Outcome(t, name, err, c.reason)
	}
}

func TestQuorumNeedsDistinctWitnesses(t *testing.T) {
	both := []string{one.Key(), two.Key()}
	var sixteen []string
	for n := range cosign.MaxWitnesses {
		sixteen = append(sixteen, fakewitness.New(fmt.Sprint(n, ".example")).Key())
	}

	for name, c := range map[string]struct {
		keys   []string
		need   int
		reason string
	}{
		"2 of 2":   {both, 2, ""},
		"1 of 2":   {both, 1, ""},
		"damaged":  {[]string{"name"}, 1, "witnesses[0]: it must have the form"},
		"sixteen":  {sixteen, 1, ""},
		"0 of 2":   {both, 0, "between 1 and the number"},
		"3 of 2":   {both, 3, "between 1 and the number"},
		"none":     {nil, 1, "1 to 16 witnesses"},
		"too many": {slices.Repeat(both[:1], 17), 1, "1 to 16 witnesses"},
		"repeated": {slices.Repeat(both, 2), 2, "listed twice"},
	} {
		_, err := cosign.NewQuorum(c.keys, c.need)
		expect.Outcome(t, name, err, c.reason)
	}
}

func TestQuorumCountsOnlyFreshCosignaturesOfTheEntry(t *testing.T) {
	const now = 2_000_000_000
	entry := cosign.Entry{Origin: "log", Leaf: []byte("entry")}
	q, err := cosign.NewQuorum([]string{one.Key(), two.Key()}, 2)
	if err != nil {
		t.Fatal(err)
	}

	checkpoint := func(origin, leaf string) string {
		return fmt.Sprintf("%s\n1\n%s\n", origin, tlog.RecordHash([]byte(leaf)))
	}
	seen := func(w *fakewitness.Witness, text string, at uint64) string { return text + "\n" + w.Cosign(text, at) }
	text := checkpoint("log", "entry")
	other := checkpoint("log", "other")
	first := seen(one, text, now)
	second := seen(two, text, now)

	for name, c := range map[string]struct {
		notes  []string
		reason string
	}{
		"both":           {[]string{first, second}, ""},
		"one twice":      {[]string{first, first}, "1 of its witnesses"},
		"too many":       {[]string{first, second, first}, "more checkpoints than witnesses"},
		"forged Ed25519": {[]string{second, text + "\n" + one.Cosign(other, now)}, "a false cosignature"},
		"forged ML-DSA":  {[]string{first, text + "\n" + two.Cosign(other, now)}, "a false cosignature"},
		"undated":        {[]string{first, seen(two, text, 0)}, "a false cosignature"},
		"end of 9999":    {[]string{first, seen(two, text, 253_402_300_799)}, ""},
		"after 9999":     {[]string{first, seen(two, text, 253_402_300_800)}, "a false cosignature"},
		"no checkpoint":  {[]string{seen(one, "text\n", now)}, "a false cosignature"},
		"old":            {[]string{first, seen(two, text, now-1)}, "too old"},
		"one of two old": {[]string{first + two.Cosign(text, now-1)}, "1 of its witnesses"},
		"other log":      {[]string{first, seen(two, checkpoint("other", "entry"), now)}, "is of the log"},
		"other entry":    {[]string{first, seen(two, other, now)}, "does not contain it"},
	} {
		var sightings []cosign.Sighting
		for _, note := range c.notes {
			sightings = append(sightings, cosign.Sighting{Note: note})
		}
		expect.Outcome(t, name, q.Check(sightings, entry, time.Unix(now, 0)), c.reason)
	}
}
