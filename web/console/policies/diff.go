package policies

import (
	"strings"

	"github.com/aymanbagabas/go-udiff"

	"chancery/web/console/kit"
)

// aroundChange is the number of context lines around each change.
const aroundChange = 3

// diffLines compares two texts by their lines, and leaves out what is far from each change. nil: they are the same.
func diffLines(before, after string) (lines []kit.DiffLine) {
	before, after = withFinalBreak(before), withFinalBreak(after)
	diff, _ := udiff.ToUnifiedDiff("", "", before, udiff.Lines(before, after), aroundChange) // it fails only for edits of another text

	for _, hunk := range diff.Hunks {
		if hunk.FromLine > 1 {
			lines = append(lines, kit.DiffLine{Mark: " ", Text: "…"})
		}

		for _, line := range hunk.Lines {
			shown := diffMarks[line.Kind]
			shown.Text = kit.Snippet(strings.TrimSuffix(line.Content, "\n"))
			lines = append(lines, shown)
		}
	}
	return lines
}

var diffMarks = map[udiff.OpKind]kit.DiffLine{
	udiff.Equal:  {Mark: " "},
	udiff.Delete: {Mark: "−", Class: "gone"},
	udiff.Insert: {Mark: "+", Class: "new"},
}

// withFinalBreak keeps a last line from counting as changed only because another line now follows it.
func withFinalBreak(text string) string {
	if text == "" {
		return ""
	}
	return strings.TrimSuffix(text, "\n") + "\n"
}
