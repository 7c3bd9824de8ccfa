package approvalterms_test

import (
	"bytes"
	"strings"
	"testing"

	"chancery/admin/approvalterms"
	"chancery/admin/quorum"
	"chancery/admin/signlimit"
	"chancery/test/kit/expect"
)

const (
	own      = `{"name":"db","reason":"the \"terms\""}`
	ofKey    = `{"ceilings":{"encryption db":{"allowances":[{"keys":["db"],"per_hour":10,"use":"encryption"}],"version":1}}}`
	complete = `{"name":"db","reason":"the \"terms\"","terms":` + ofKey + `}`
)

func TestTermsAreOneMemberOfTheParameters(t *testing.T) {
	read, err := approvalterms.Of("generate-key", []byte(complete))
	expect.Outcome(t, "Of", err, "")
	expect.Equal(t, "the words", read.Words(),
		[]approvalterms.Line{{Kind: "signing limit", Subject: "encryption db", Text: "key db encrypts or decrypts; at most 10 an hour"}})

	again, err := approvalterms.With([]byte(own), read)
	expect.Outcome(t, "With", err, "")
	expect.Equal(t, "the parameters with their terms", string(again), complete)
	expect.Equal(t, "the parameters without them", string(approvalterms.Without(again)), own)
}

func TestEmptyTermsChangeNothing(t *testing.T) {
	for _, parameters := range []string{own, complete} {
		got, err := approvalterms.With([]byte(parameters), approvalterms.Terms{SigningLimits: signlimit.Entries{}})
		expect.Outcome(t, "With", err, "")
		expect.Equal(t, "the parameters", string(got), own)
	}
}

func TestTermsThatCannotBeShownAreRefused(t *testing.T) {
	for _, c := range []struct{ action, text, reason string }{
		{"sign-release", ofKey, "cannot change signing limits"},
		{"issue-certificate", `{"certificates":[{}]}`, "needs an issuer, one key and a lifetime"},
		{"generate-key", `{"newer":1}`, "cannot read them"},
		{"generate-key", `{"ceilings":{"x":{"version":1,"allowances":[{"newer":1}]}}}`, "cannot read them"},
		{"generate-key", `{"ceilings":{"x":{"version":1,"allowances":[{}]}}}`, "exactly one known kind"},
		{"generate-key", `{"ceilings":{"x":{}}}`, "no version"},
	} {
		_, err := approvalterms.Of(c.action, []byte(`{"terms":`+c.text+`}`))
		expect.Error(t, c.text, err, c.reason)
	}
}

// Terms that are accepted can be shown, and are all that taking them out removes.
func FuzzOf(f *testing.F) {
	f.Add([]byte(complete))
	f.Fuzz(func(t *testing.T, text []byte) {
		parameters, _ := quorum.CanonicalParameters(text) // nil has no terms
		read, err := approvalterms.Of("change-policy", parameters)
		if err != nil || len(read.Words()) == 0 {
			return
		}

		again, err := approvalterms.With(approvalterms.Without(parameters), read)
		if err == nil && !bytes.Equal(approvalterms.Without(again), approvalterms.Without(parameters)) {
			t.Errorf("%s became %s", parameters, again)
		}
	})
}

func TestTermsAreLimitedInSize(t *testing.T) {
	check := func(count int64) error {
		s := approvalterms.Signatures{SigningLimit: "signing release", Count: count, Root: quorum.HexHash([32]byte{})}
		return approvalterms.Terms{Signatures: &s}.Check("sign-release")
	}
	expect.Boundary(t, "the fewest signatures", 1, 0, check)
	expect.Boundary(t, "the most signatures", approvalterms.MaxSignatures, approvalterms.MaxSignatures+1, check)

	tooLong := `{"a":"` + strings.Repeat("a", quorum.MaxParameters) + `","terms":{}}`
	expect.Equal(t, "whether Without leaves long parameters alone", string(approvalterms.Without([]byte(tooLong))) == tooLong, true)
}

func TestTermsMustBeUTF8(t *testing.T) {
	_, err := approvalterms.With([]byte("{}"), approvalterms.Terms{Signatures: &approvalterms.Signatures{Root: "\xff"}})
	expect.Error(t, "With", err, "encoding the terms")
}
