package planted_test

import (
	"go/parser"
	"go/token"
	"testing"

	"chancery/test/faults/planted"
	"chancery/test/kit/expect"
)

// A change of the product must not quietly take a planted fault away. Only make faults-planted compiles them.
func TestFaultsStillApply(t *testing.T) {
	replaced, err := planted.Overlay(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}

	expect.Equal(t, "files, one for each fault and their switch", len(replaced), len(planted.Faults)+1)
	for original, changed := range replaced {
		_, err := parser.ParseFile(token.NewFileSet(), changed, nil, parser.SkipObjectResolution)
		expect.Outcome(t, "parsing what replaces "+original, err, "")
	}
}
