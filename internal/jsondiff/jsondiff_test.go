package jsondiff_test

import (
	"testing"

	"chancery/internal/jsondiff"
	"chancery/test/kit/expect"
)

func TestChangesListEachValueThatDiffers(t *testing.T) {
	before := `{"approval": true, "keys": ["P-256"], "names": {"permit": ["a"], "deny": ["b"]}, "validity": "90d"}`
	after := `{"keys": [ "P-256" ], "names": {"permit": ["a", "c"], "deny": ["b,c"]}, "names.permit": ["a"], "validity": "7d"}`

	var got [][3]string
	for _, c := range jsondiff.Changes([]byte(before), []byte(after)) {
		got = append(got, [3]string{c.Path, jsondiff.InWords(c.Before), jsondiff.InWords(c.After)})
	}

	expect.Equal(t, "the changes", got, [][3]string{
		{`"names.permit"`, "", "a"},
		{"approval", "yes", ""},
		{"names.deny", "b", `["b,c"]`},
		{"names.permit", "a", "a, c"},
		{"validity", "90d", "7d"},
	})
}
