package jsondoc_test

import (
	"testing"

	"chancery/internal/jsondoc"
	"chancery/test/kit/expect"
)

func TestChangesListEachValueThatDiffers(t *testing.T) {
	before := `{"approval": true, "keys": ["P-256"], "names": {"permit": ["a"], "deny": ["b"]}, "validity": "90d"}`
	after := `{"keys": [ "P-256" ], "names": {"permit": ["a", "c"], "deny": ["b,c"]}, "names.permit": ["a"], "validity": "7d"}`

	var got [][3]string
	for _, c := range jsondoc.Changes([]byte(before), []byte(after)) {
		got = append(got, [3]string{c.Path, jsondoc.InWords(c.Before), jsondoc.InWords(c.After)})
	}

	expect.Equal(t, "the changes", got, [][3]string{
		{`"names.permit"`, "", "a"},
		{"approval", "yes", ""},
		{"names.deny", "b", `["b,c"]`},
		{"names.permit", "a", "a, c"},
		{"validity", "90d", "7d"},
	})
}
