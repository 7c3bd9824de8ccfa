package policy_test

import (
	"crypto/rand"
	"strings"
	"testing"
	"time"

	"golang.org/x/mod/sumdb/note"

	"chancery/test/fake/fakewitness"
	"chancery/test/kit/expect"
	"chancery/verifier/policy"
)

const (
	origin     = "ca.example/ledger/1"
	checkpoint = origin + "\n3\nAQAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=\n"
)

var witnesses = map[rune]*fakewitness.Witness{
	'a': fakewitness.New("a.example"),
	'b': fakewitness.NewMLDSA("b.example"),
	'c': fakewitness.New("c.example"),
	'd': fakewitness.New("d.example"),
}

// defined has four lines, which define the witnesses a to d.
func defined() (lines string) {
	for _, name := range "abcd" {
		lines += "witness " + string(name) + " " + witnesses[name].Key() + "\n"
	}
	return lines
}

// newLog returns the key of a log, and the checkpoint with its signature.
func newLog(t testing.TB, name string) (key, signed string) {
	private, public, err := note.GenerateKey(rand.Reader, name)
	expect.ErrorIs(t, "GenerateKey", err, nil)
	signer, err := note.NewSigner(private)
	expect.ErrorIs(t, "NewSigner", err, nil)
	text, err := note.Sign(&note.Note{Text: checkpoint}, signer)
	expect.ErrorIs(t, "Sign", err, nil)
	return public, string(text)
}

func cosignedBy(names string) (lines string) {
	for _, name := range names {
		lines += witnesses[name].Cosign(checkpoint, 1_800_000_000)
	}
	return lines
}

func check(t *testing.T, text, signed string) ([]policy.Cosignature, error) {
	t.Helper()
	p, err := policy.Parse(text)
	if err != nil {
		t.Fatalf("Parse = %v, want a policy", err)
	}
	return p.Check(signed)
}

func TestQuorumOfNestedGroups(t *testing.T) {
	_, signed := newLog(t, origin)
	text := defined() + "group most 2 a b c\ngroup both all most d\nquorum both\n"

	for names, reason := range map[string]string{
		"abd":  "",
		"bcd":  "",
		"abcd": "",
		"":     "none of a, b, c, d",
		"abc":  "none of d",
		"ad":   "none of b, c",
		"aad":  "none of b, c",
	} {
		_, err := check(t, text, signed+cosignedBy(names))
		expect.Outcome(t, "cosigned by "+names, err, reason)
	}
}

func TestCosignaturesAreReportedWithTheirTime(t *testing.T) {
	_, signed := newLog(t, origin)
	fromNotepad := "# ours\r\n\r\n\twitness  b\t" + witnesses['b'].Key() + " https://b.example \r\nquorum b"

	got, err := check(t, fromNotepad, signed+cosignedBy("ab"))
	expect.ErrorIs(t, "Check", err, nil)
	expect.Equal(t, "the cosignatures", got, []policy.Cosignature{{Witness: "b.example", Time: time.Unix(1_800_000_000, 0).UTC()}})
}

func TestFalseCosignatureIsRefused(t *testing.T) {
	_, signed := newLog(t, origin)
	other := strings.Replace(checkpoint, "\n3\n", "\n4\n", 1)

	for _, name := range "ab" {
		w := witnesses[name]
		for _, line := range []string{w.Cosign(other, 1), w.Cosign(checkpoint, 0), w.Cosign(checkpoint, 1_800_000_000_000)} {
			_, err := check(t, defined()+"quorum "+string(name), signed+line)
			expect.Error(t, "a false line of "+string(name), err, "invalid signature")
		}
	}
}

func TestAnyLogOfThePolicyIsEnough(t *testing.T) {
	key, signed := newLog(t, origin)
	absent, _ := newLog(t, origin)
	misnamed, signedByIt := newLog(t, "other.example")

	_, err := check(t, "log "+absent+"\nlog "+key+"\nquorum none", signed)
	expect.ErrorIs(t, "with one of two keys", err, nil)
	_, err = check(t, "log "+absent+"\nquorum none", signed)
	expect.Error(t, "with another key", err, "none of the policy's logs")
	_, err = check(t, "log "+misnamed+"\nquorum none", signedByIt)
	expect.Error(t, "with the key of another origin", err, "none of the policy's logs")
}

func TestSlipsInAPolicyAreNamed(t *testing.T) {
	logKey, _ := newLog(t, origin)
	for line, reason := range map[string]string{
		"":                                  "no line quorum",
		"quorum a\nquorum b":                "line 6: there is a quorum already",
		"quorum e":                          "line 5: no earlier line defines",
		"quorum 2 a b":                      "write quorum NAME",
		"Quorum a":                          `begins with "Quorum"`,
		"quorum a\x00":                      "control character",
		"group g 0 a b":                     "from 1 to 2",
		"group g 3 a b":                     "from 1 to 2",
		"group g all":                       "write group NAME",
		"group g any none":                  "no earlier line defines",
		"group g 2 a a":                     "member twice",
		"group g any a\ngroup h any a":      "member twice",
		"group a any b":                     "is taken",
		"group none any b":                  "is taken",
		"witness e " + witnesses['a'].Key(): "listed twice",
		"witness e " + logKey:               "key of a log",
		"witness " + logKey:                 "write witness NAME KEY",
		"witness e x" + logKey:              "does not follow",
		"log " + fakewitness.New("e").Key(): "key of a witness",
	} {
		_, err := policy.Parse(defined() + line)
		expect.Error(t, "Parse with "+line, err, reason)
	}
}

func FuzzPolicy(f *testing.F) {
	key, signed := newLog(f, origin)
	f.Add("log "+key+"\n"+defined()+"group g 2 a b c\nquorum g\n", signed+cosignedBy("ab"))

	f.Fuzz(func(t *testing.T, text, signed string) {
		p, err := policy.Parse(text)
		if err != nil {
			return
		}

		cosignatures, err := p.Check(signed)
		if err == nil && len(cosignatures) == 0 && !strings.Contains(text, "none") {
			t.Errorf("Check = no cosignature and no error, under a policy with a quorum:\n%s", text)
		}
	})
}
