package main

import (
	"cmp"
	"encoding/json/v2"
	"fmt"
	"go/ast"
	"go/token"
	"os"
	"path/filepath"
	"slices"
)

// writeOverlay writes a copy of each file in which every mutation can be switched on at run time, and returns the argument of
// go build -overlay. All mutations are instrumented, whatever the sample, so that runs share the build cache.
func writeOverlay(dir string, mutations []mutation) (string, error) {
	byFile := map[*source][]mutation{}
	for _, m := range mutations {
		byFile[m.file] = append(byFile[m.file], m)
	}

	replace := map[string]string{}
	for file, own := range byFile {
		copied := filepath.Join(dir, fmt.Sprintf("%d.go", len(replace)))
		if err := os.WriteFile(copied, instrument(file, own), 0o644); err != nil {
			return "", err
		}
		replace[file.name] = copied
	}

	text, err := json.Marshal(struct{ Replace map[string]string }{replace})
	if err != nil {
		return "", err
	}
	overlay := filepath.Join(dir, "overlay.json")
	return overlay, os.WriteFile(overlay, text, 0o644)
}

// comparers are the functions of the probe that stand in for the operators.
var comparers = map[token.Token]string{token.LSS: "Less", token.LEQ: "AtMost", token.GTR: "Greater", token.GEQ: "AtLeast"}

// edit replaces some bytes of a file, or none, with a text.
type edit struct {
	at      token.Pos
	removed int
	text    string
}

// edits returns the changes that put a mutation under the control of the probe.
func (m mutation) edits() []edit {
	around := func(before, after string) []edit {
		return []edit{{at: m.expr.Pos(), text: before}, {at: m.expr.End(), text: after}}
	}

	switch m.kind {
	case droppedCall:
		return around(fmt.Sprintf("if mutantprobe.Intact(%q) { ", m.id()), " }")
	case shiftedBoundary:
		comparison := m.expr.(*ast.BinaryExpr)
		call := around(fmt.Sprintf("mutantprobe.%s(%q, ", comparers[comparison.Op], m.id()), ")")
		return append(call, edit{at: comparison.OpPos, removed: len(comparison.Op.String()), text: ","})
	default:
		return around(fmt.Sprintf("mutantprobe.Holds(%q, ", m.id()), ")")
	}
}

// instrument returns a file with the edits of its mutations. Line numbers stay the same. Of two mutations that begin at the same
// position, the outer must come first.
func instrument(file *source, mutations []mutation) []byte {
	edits := []edit{{at: file.syntax.Name.End(), text: `; import mutantprobe "chancery/test/mutants/probe"`}}
	for _, m := range mutations {
		edits = append(edits, m.edits()...)
	}

	// An insertion at an operator ends the left operand, so it precedes the operator's replacement.
	slices.SortStableFunc(edits, func(a, b edit) int { return cmp.Or(cmp.Compare(a.at, b.at), cmp.Compare(a.removed, b.removed)) })

	var text []byte
	var copied int
	for _, e := range edits {
		offset := file.lines.Offset(e.at)
		text = append(text, file.text[copied:offset]...)
		text = append(text, e.text...)
		copied = offset + e.removed
	}
	return append(text, file.text[copied:]...)
}
