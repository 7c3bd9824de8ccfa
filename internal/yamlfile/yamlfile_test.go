package yamlfile_test

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"
	"unicode/utf16"

	"chancery/internal/yamlfile"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
	"chancery/test/kit/tier"
)

func wide(s string) string {
	b := []byte{0xff, 0xfe}
	for _, u := range utf16.Encode([]rune(s)) {
		b = binary.LittleEndian.AppendUint16(b, u)
	}
	return string(b)
}

func TestReadsWhatEditorsSave(t *testing.T) {
	const text = "name: Zürich\nkeys: [a, b]\n"
	for what, file := range map[string]string{
		"plain": text, "byte order mark": "\ufeff" + text, "CRLF": strings.ReplaceAll(text, "\n", "\r\n"),
		"UTF-16": wide(text), "no end of line": strings.TrimSpace(text), "aliases": "name: &n Zürich\nkeys: [a, b]\n",
	} {
		t.Run(what, func(t *testing.T) {
			var in struct {
				Name string
				Keys []string
			}
			if err := yamlfile.Decode([]byte(file), &in); err != nil {
				t.Fatalf("Decode: %v", err)
			}
			expect.Equal(t, "name", in.Name, "Zürich")
			expect.Equal(t, "keys", in.Keys, []string{"a", "b"})

			b, err := yamlfile.JSON([]byte(file))
			var out map[string]any
			if err != nil || json.Unmarshal(b, &out) != nil || out["name"] != "Zürich" {
				t.Errorf("JSON = %s, %v; want an object with the name Zürich", b, err)
			}
		})
	}
}

func TestEmptyChangesNothing(t *testing.T) {
	for _, text := range []string{"", "\n \n", "\ufeff"} {
		in := map[string]any{"a": 1}
		if err := yamlfile.Decode([]byte(text), &in); err != nil || len(in) != 1 {
			t.Errorf("Decode(%q) left %v, %v; want the map as it was", text, in, err)
		}
	}
}

func TestMistakesHaveAPlace(t *testing.T) {
	for file, want := range map[string]string{
		"name: a\nnmae: b\n":     "line 2, column 1",
		"name: a\nname: b\n":     "line 2, column 1",
		"name: a\n\x01":          "line 2, column 1: there is the control character 0x01",
		"name: [a\n":             "line 1",
		"name: \"a secret\nx: y": "line ",
	} {
		var in struct{ Name string }
		err := yamlfile.Decode([]byte(file), &in)
		what := fmt.Sprintf("Decode(%q)", file)
		expect.Error(t, what, err, want)
		expect.Lacks(t, "the error of "+what, fmt.Sprint(err), "secret")
		expect.Lacks(t, "the error of "+what, fmt.Sprint(err), "\n")
	}
}

// bomb returns a text of some 500 bytes that stands for 9 to the power of levels values.
func bomb(levels int) string {
	s := "a0: &a0 [x, x, x, x, x, x, x, x, x]\n"
	for i := range levels {
		s += fmt.Sprintf("a%d: &a%d [%s*a%d]\n", i+1, i+1, strings.Repeat(fmt.Sprintf("*a%d, ", i), 8), i)
	}
	return s
}

func TestItemWithAColonIsNeverReadAsAMap(t *testing.T) {
	for text, refusal := range map[string]string{
		"names: {permit: [dns:a.example]}":     `needs quotes; put them around the one that begins with "dns:"`,
		"names: {permit: [a, ip:10.0.0.0/8]}":  `begins with "ip:"`,
		`names: {permit: ["dns:a.example"]}`:   "",
		"permit: [dns:a.example, ip:fd00::/8]": "",
		"a: {b: [c: d, {e: f}, http://g]}":     "",
		`{"a":[{"b":1}]}`:                      "",
	} {
		_, err := yamlfile.JSON([]byte(text))
		expect.Outcome(t, text, err, refusal)
	}
}

func TestSmallFilesTakeNoMemory(t *testing.T) {
	tier.Alone(t)

	for what, c := range map[string]struct{ file, want string }{
		"aliases of aliases":   {bomb(9), "aliases expand to more than"},
		"brackets":             {strings.Repeat("[", 500_000), "are nested more than"},
		"maps":                 {strings.Repeat("{a: ", 200_000), "are nested more than"},
		"dashes":               {strings.Repeat("- ", 500_000) + "x", "are nested more than"},
		"dashes, second line":  {"a:\n  " + strings.Repeat("- ", 400_000) + "x", "are nested more than"},
		"indentation":          {deep(400), "are nested more than"},
		"more than is allowed": {"a: " + strings.Repeat("x", yamlfile.MaxSize), "bytes"},
	} {
		t.Run(what, func(t *testing.T) {
			at := time.Now()
			_, err := yamlfile.JSON([]byte(c.file))
			expect.Error(t, "JSON", err, c.want)
			await.Within(t, "refusing it", time.Since(at), 5*time.Second)
		})
	}

	if _, err := yamlfile.JSON([]byte(bomb(2) + "quoted: '[[[['\nlist: [" + strings.Repeat("[a], ", 1000) + "b]\n")); err != nil {
		t.Error(err)
	}
}

func TestNothingHidesNesting(t *testing.T) {
	opening, closing := strings.Repeat("[", 90), strings.Repeat("]", 90)
	for what, line := range map[string]string{
		"a comment":             opening + " # " + closing,
		"quotes over two lines": opening + "\"\n " + closing + "\",",
		"an escaped backslash":  opening + ` "\\", "` + closing + `",`,
		"quotes after a tab":    opening + "\t'" + closing + "',",
		"a quote in a word":     `[a 'b, ` + opening,
	} {
		file := "a: " + strings.Repeat(" "+line+"\n", 400)
		if _, err := yamlfile.JSON([]byte(file)); err == nil || !strings.Contains(err.Error(), "nested more than 100") {
			t.Errorf("%s: got %v, want the limit of nesting", what, err)
		}
	}
}

func TestOnlyRealNestingCounts(t *testing.T) {
	brackets := strings.Repeat("[", 200)
	for what, file := range map[string]string{
		"a comment":        "a: 1 # " + brackets,
		"a block of text":  "a: |\n  " + brackets + "\n",
		"a line of dashes": "a: |\n  " + strings.Repeat("-", 200) + "\n",
		"many entries":     "a:\n" + strings.Repeat("- b: [{c: 1, d: 2}]\n  e: !!str f\n", 500),
		"one long line":    "a: [" + strings.Repeat("b: 1, ", 500) + "c]",
	} {
		if _, err := yamlfile.JSON([]byte(file)); err != nil {
			t.Errorf("%s: got %v, want it read", what, err)
		}
	}
}

func TestALongKeyAboveManyValuesIsRefused(t *testing.T) {
	key := strings.Repeat("k", 60_000)
	for _, file := range []string{key + ": [" + strings.Repeat("1,", 30_000) + "1]", key + ":\n" + strings.Repeat("- 1\n", 30_000)} {
		if _, err := yamlfile.JSON([]byte(file)); err == nil || !strings.Contains(err.Error(), "keys are too long") {
			t.Errorf("got %v, want the limit of keys", err)
		}
	}
}

func TestWideDocumentsAreBounded(t *testing.T) {
	var keys strings.Builder
	for i := range 5001 {
		fmt.Fprintf(&keys, "k%d: 1\n", i)
	}
	for file, want := range map[string]string{
		keys.String():                                "line 5001: it has more than 5000 keys",
		"{" + strings.Repeat("k,", 6000) + "}":       "line 1: it has more than 5000 keys",
		strings.Repeat("-\n", 400_000):               "line 50001: it has more than 100000 line breaks",
		"a: [" + strings.Repeat("1,", 400_000) + "]": "line 1: it has more than 100000 line breaks",
	} {
		if _, err := yamlfile.JSON([]byte(file)); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%.20q: got %v, want %s", file, err, want)
		}
	}

	fleet := "devices:\n" + strings.Repeat("  - \"C02XK1JH1000\" # Jane's laptop, 2nd floor\n", 9000)
	if _, err := yamlfile.JSON([]byte(fleet)); err != nil {
		t.Errorf("the longest list that a policy holds: got %v, want it read", err)
	}
}

func TestInvisibleSpacesAreNamed(t *testing.T) {
	places := map[string]string{ // _ stands for the character
		"a:_1\nb: 2\n":      "line 1, column 3",
		"a: 1\nb:_\"x\"\n":  "line 2, column 3",
		"# _\na:\n__b: 1\n": "line 3, column 1",
		"a:\n  -_x\n":       "line 2, column 4",
		"a: [x,_y]\n":       "line 1, column 7",
		"a: Zoë_\n":         "line 1, column 7",
		"a: x_# comment\n":  "line 1, column 5",
		"a: _x\n":           "line 1, column 4",
		"a_: x\n":           "line 1, column 2",
		"a: 1\n_\nb: 2\n":   "line 2, column 1",
		"a: |_\n  text\n":   "line 1, column 5",
		"a: \"x\"_\nb: 2\n": "line 1, column 7",
		"a: x\n_ y\n":       "line 2, column 1",
	}

	for character, name := range map[string]string{
		"\u00a0": "a no-break space (U+00A0)", "\u202f": "a no-break space (U+202F)", "\u3000": "an unusual space (U+3000)",
		"\u2003": "an unusual space (U+2003)", "\u200b": "a zero-width space or mark (U+200B)",
		"\u200e": "a zero-width space or mark (U+200E)", "\ufeff": "a zero-width space or mark (U+FEFF)",
	} {
		for file, place := range places {
			file = strings.ReplaceAll(file, "_", character)
			want := place + ": there is " + name
			if _, err := yamlfile.JSON([]byte(file)); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%+q: got %v, want %s", file, err, want)
			}
		}
	}
}

func TestInvisibleSpacesInTextAreKept(t *testing.T) {
	for file, want := range map[string]string{
		"a: \"\u00a0x\" # \u00a0\n": "\u00a0x", "a: 山田\u3000太郎\n": "山田\u3000太郎", "a: | # text\n  \u00a0x:\u00a0\n": "\u00a0x:\u00a0\n",
	} {
		var got struct{ A string }
		if err := yamlfile.Decode([]byte(file), &got); err != nil || got.A != want {
			t.Errorf("%+q: got %+q, %v; want %+q", file, got.A, err, want)
		}
	}
}

func deep(n int) string {
	var b strings.Builder
	for i := range n {
		b.WriteString(strings.Repeat(" ", i) + "a:\n")
	}
	return b.String()
}

func FuzzJSON(f *testing.F) {
	tier.Alone(f)

	f.Add([]byte("a: [1, {b: *c}]\nc: &c x\n"))
	f.Add([]byte(bomb(3)))
	f.Add([]byte("? a\n: !!str 1\n--- \n- |\n  text\n"))

	f.Fuzz(func(t *testing.T, b []byte) {
		defer func(at time.Time) {
			await.Within(t, fmt.Sprintf("reading %q", b), time.Since(at), 5*time.Second)
		}(time.Now())
		out, err := yamlfile.JSON(b)
		if err == nil && !json.Valid(out) {
			t.Errorf("%q became %q, want valid JSON", b, out)
		}
	})
}

func TestDocumentsLinesAndLongStrings(t *testing.T) {
	long, aliases := strings.Repeat("x", 20_000), "\nb: ["+strings.Repeat("*a, ", 1000)+"0]\n"
	for file, want := range map[string]string{
		"---\na: 1\n":                    "",
		"# comment\n---\na: 1\n...\n":    "",
		"a: 1\n---\n# comment\n":         "",
		"a: |\nb: >\n  text\n":           "",
		"a: 1\n---\nb: 2\n":              "line 3: a second document",
		"# a\r\n# b\r\na: 1\r\na: 2\r\n": "line 4, column 1",
		"a: &a " + long + aliases:        "aliases expand",
		"a: &a |\n  " + long + aliases:   "aliases expand",
	} {
		_, err := yamlfile.JSON([]byte(file))
		expect.Outcome(t, fmt.Sprintf("JSON(%.40q)", file), err, want)
	}
}
