package table_test

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"testing"
	"unicode/utf16"

	"chancery/internal/table"
	"chancery/test/kit/expect"
)

func heading(row []string) (bool, error) {
	return slices.ContainsFunc(row, func(s string) bool { return table.Column(s) == "keyid" }), nil
}

func read(text string) (out []string, err error) {
	err = table.Read(strings.NewReader(text), heading, func(line int, row map[string]string) error {
		out = append(out, fmt.Sprintf("%d:%s=%s", line, row["keyid"], row["count"]))
		return nil
	})
	return out, err
}

func TestForms(t *testing.T) {
	wide := "\xff\xfe"
	for _, u := range utf16.Encode([]rune("Key id\tCount\r\na\t1\r\nb\t2\r\n")) {
		wide = string(binary.LittleEndian.AppendUint16([]byte(wide), u))
	}

	for what, c := range map[string]struct {
		text string
		line int // of the first row
	}{
		"plain": {"key_id,count\na,1\nb,2\n", 2}, "semicolons": {"key_id;count\r\na;1\r\nb;2\r\n", 2},
		"words": {"Key ID, Count\na,1\nb,2", 2}, "byte order mark": {"\ufeffKEY-ID|COUNT\na|1\nb|2\n", 2},
		"CR alone":         {"key_id;count\ra;1\rb;2\r", 2},
		"UTF-16 with tabs": {wide, 2}, "titles": {"Report of July,\n,\nkey_id,count\na,1\nb,2\n", 4},
		"trailing separators": {"key_id,count,\na,1,\nb,2,,\n", 2}, "quotes": {"\"key_id\";\"count\"\n\"a\";\"1\"\n\"b\";\"2\"\n", 2},
	} {
		t.Run(what, func(t *testing.T) {
			got, err := read(c.text)
			if err != nil {
				t.Fatalf("reading the table: %v", err)
			}
			expect.Equal(t, "the rows", got, []string{fmt.Sprintf("%d:a=1", c.line), fmt.Sprintf("%d:b=2", c.line+1)})
		})
	}

	if got, err := read("key_id,count\n,\n\na,1\n;\n"); err != nil || len(got) != 2 || got[1] != "5:=" {
		t.Errorf("empty rows, and one with too few fields: got %q, %v; want two rows, the second from line 5", got, err)
	}
	_, err := read("a,b\n1,2\n")
	expect.ErrorIs(t, "a table with other columns", err, table.ErrNoHeading)
	if got, err := read(""); err != nil || got != nil {
		t.Errorf("an empty file: got %q, %v; want no rows", got, err)
	}
}

func FuzzRead(f *testing.F) {
	f.Add("key_id;count\na;1\n")
	f.Add("\xff\xfek\x00")
	f.Fuzz(func(t *testing.T, text string) {
		if out, err := read(text); err == nil && len(out) > len(text) {
			t.Errorf("%q has %d rows", text, len(out))
		}
	})
}
