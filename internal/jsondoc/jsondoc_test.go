package jsondoc_test

import (
	"strings"
	"testing"

	"chancery/internal/jsondoc"
	"chancery/test/kit/expect"
)

type document struct {
	Approval bool     `json:"approval"`
	Formats  []string `json:"formats"`
	PerHour  uint64   `json:"per_hour"`
	Hours    *struct {
		Days []string `json:"days"`
		From string   `json:"from"`
	} `json:"hours"`
	Groups map[string]struct {
		Names []string `json:"names"`
	} `json:"groups"`
}

func TestMistakesNameTheRemedy(t *testing.T) {
	for text, want := range map[string]string{
		`{"approval": "yes"}`:               `approval: write true or false`,
		`{"formats": "pe"}`:                 `formats: a list is expected, like [a, b]`,
		`{"per_hour": "50"}`:                `per_hour: a whole number is expected, without quotes`,
		`{"per_hour": 5.5}`:                 `per_hour: a whole number is expected, without quotes, not 5.5`,
		`{"hours": {"from": 7}}`:            `hours.from: a string is expected; put it in quotes`,
		`{"hours": {"days": ["mon", 1]}}`:   `hours.days[1]: a string is expected`,
		`{"hours": {"form": ""}}`:           `hours.form is not known; did you mean from?`,
		`{"aproval": true}`:                 `aproval is not known; did you mean approval?`,
		`{"Formats": []}`:                   `Formats is not known; did you mean formats?`,
		`{"groups": {"a": {"zebra": 1}}}`:   `groups.a.zebra is not known; there are names`,
		`{"zebra": 1}`:                      `zebra is not known; there are approval, formats, per_hour, hours, groups`,
		`{"approval": true,`:                `it is not JSON: see byte 18`,
		`{"approval":true,"approval":true}`: `approval appears twice`,
		`[]`:                                `the document: an object with named fields is expected`,
	} {
		var d document
		if err := jsondoc.Decode([]byte(text), &d); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%s: %v, want %s", text, err, want)
		}
	}

	var d document
	if err := jsondoc.Decode([]byte(`{"approval": true, "groups": {"a": {"names": ["x"]}}}`), &d); err != nil {
		t.Fatalf("Decode of a good document: %v", err)
	}
	expect.Equal(t, "Decode of a good document: Approval", d.Approval, true)
	expect.Equal(t, "Decode of a good document: first name of group a", d.Groups["a"].Names[0], "x")
}

func FuzzDecode(f *testing.F) {
	f.Add([]byte(`{"hours": {"days": 1}}`))
	f.Add([]byte(`{"a~1b": {"": null}}`))
	f.Fuzz(func(t *testing.T, b []byte) {
		var d document
		if err := jsondoc.Decode(b, &d); err != nil && (err.Error() == "" || len(err.Error()) > 2000) {
			t.Errorf("Decode(%q) = %q, want an error of 1 to 2000 bytes", b, err)
		}
	})
}

func TestInvisibleSpacesAreNamed(t *testing.T) {
	for text, want := range map[string]string{
		"{\n\"approval\":\u00a0true}":  "line 2, column 12: there is a no-break space (U+00A0)",
		"{\n\u3000\"approval\": true}": "line 2, column 1: there is an unusual space (U+3000)",
		"{\"approval\": true\u200b}":   "line 1, column 18: there is a zero-width space or mark (U+200B)",
		"{}\u00a0":                     "line 1, column 3: there is a no-break space",
	} {
		var into struct {
			Approval bool `json:"approval"`
		}
		for _, err := range []error{jsondoc.Decode([]byte(text), &into), jsondoc.CheckSpaces([]byte(text))} {
			if err == nil || !strings.HasPrefix(err.Error(), want) {
				t.Errorf("%+q: got %v, want %s", text, err, want)
			}
		}
	}

	if err := jsondoc.CheckSpaces([]byte("[\"a\u00a0b\"]")); err != nil {
		t.Errorf("inside a string: got %v, want nil", err)
	}
}
