package messages

import (
	"encoding/json/v2"
	"fmt"
	"io/fs"
	"maps"
	"strings"
	"testing"

	"chancery/test/kit/expect"
)

func TestOnlyAnExactKeyIsTranslated(t *testing.T) {
	expect.Equal(t, "a text without values", Japanese("PIN was not accepted"), "PIN が拒否されました")

	for _, text := range []string{"", "a vendor's text: CKR_X", "worker: PIN was not accepted", `there is no issuer "x"`} {
		expect.Equal(t, "a text that is no key", Japanese(text), text)
	}
}

// probe notes with which verb a format prints the value at one position.
type probe struct {
	position int
	verbs    map[int]string
}

func (p probe) Format(f fmt.State, verb rune) { p.verbs[p.position] = fmt.FormatString(f, verb) }

// verbsOf returns the verbs of a format by the positions of their values, and whether package fmt accepts the format.
func verbsOf(format string) (verbs map[int]string, valid bool) {
	verbs = map[int]string{}
	var values []any
	for position := range 9 {
		values = append(values, probe{position, verbs})
	}

	// After an index, fmt does not print the values that are left over.
	printed := fmt.Sprintf(strings.ReplaceAll(format, "%w", "%v")+"%[10]s", append(values, "")...)
	return verbs, !strings.Contains(printed, "%!")
}

func TestTranslationsHaveTheVerbsOfTheirKeys(t *testing.T) {
	for english, japanese := range catalogue() {
		want, _ := verbsOf(english)
		if got, valid := verbsOf(japanese); !valid || !maps.Equal(got, want) {
			t.Errorf("%q has the verbs %v, want %v as in %q", japanese, got, want, english)
		}
	}
}

func TestNoKeyIsInTwoFiles(t *testing.T) {
	names, err := fs.Glob(files, "*.ja.json")
	if err != nil {
		t.Fatal(err)
	}

	fileOf := map[string]string{}
	for _, name := range names {
		data, err := files.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		var texts map[string]string
		if err := json.Unmarshal(data, &texts); err != nil {
			t.Fatalf("%s: %v", name, err)
		}

		for english := range texts {
			if other := fileOf[english]; other != "" {
				t.Errorf("%q is in %s and in %s, want it once", english, other, name)
			}
			fileOf[english] = name
		}
	}
}
