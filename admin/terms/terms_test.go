package terms_test

import (
	"bytes"
	"testing"

	"chancery/admin/quorum"
	"chancery/admin/signlimit"
	"chancery/admin/terms"
	"chancery/test/kit/expect"
)

const (
	own      = `{"name":"db","reason":"the \"terms\""}`
	ofKey    = `{"ceilings":{"encryption db":{"allowances":[{"keys":["db"],"per_hour":10,"use":"encryption"}],"version":1}}}`
	complete = `{"name":"db","reason":"the \"terms\"","terms":` + ofKey + `}`
)

func TestTermsAreOneMemberOfTheParameters(t *testing.T) {
	read, err := terms.Of("generate-key", []byte(complete))
	expect.Outcome(t, "Of", err, "")
	expect.Equal(t, "the words", read.Words(),
		[]terms.Line{{Kind: "ceiling", Subject: "encryption db", Text: "key db encrypts or decrypts; at most 10 an hour"}})

	again, err := terms.With([]byte(own), read)
	expect.Outcome(t, "With", err, "")
	expect.Equal(t, "the parameters with their terms", string(again), complete)
	expect.Equal(t, "the parameters without them", string(terms.Without(again)), own)
}

func TestEmptyTermsChangeNothing(t *testing.T) {
	for _, parameters := range []string{own, complete} {
		got, err := terms.With([]byte(parameters), terms.Terms{SigningLimits: signlimit.Entries{}})
		expect.Outcome(t, "With", err, "")
		expect.Equal(t, "the parameters", string(got), own)
	}
}

func TestTermsThatCannotBeShownAreRefused(t *testing.T) {
	for _, c := range []struct{ action, text, reason string }{
		{"sign-release", ofKey, "cannot change signing limits"},
		{"generate-key", `{"newer":1}`, "cannot read them"},
		{"generate-key", `{"ceilings":{"x":{"version":1,"allowances":[{"newer":1}]}}}`, "cannot read them"},
		{"generate-key", `{"ceilings":{"x":{"version":1,"allowances":[{}]}}}`, "exactly one known kind"},
		{"generate-key", `{"ceilings":{"x":{}}}`, "no version"},
	} {
		_, err := terms.Of(c.action, []byte(`{"terms":`+c.text+`}`))
		expect.Error(t, c.text, err, c.reason)
	}
}

// Terms that are accepted can be shown, and are all that taking them out removes.
func FuzzOf(f *testing.F) {
	f.Add([]byte(complete))
	f.Fuzz(func(t *testing.T, text []byte) {
		parameters, _ := quorum.CanonicalParameters(text) // nil has no terms
		read, err := terms.Of("change-policy", parameters)
		if err != nil || len(read.Words()) == 0 {
			return
		}

		again, err := terms.With(terms.Without(parameters), read)
		if err == nil && !bytes.Equal(terms.Without(again), terms.Without(parameters)) {
			t.Errorf("%s became %s", parameters, again)
		}
	})
}
