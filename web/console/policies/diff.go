package policies

import (
	"strings"

	"chancery/web/console/kit"
)

// aroundChange is the number of context lines around each change.
const aroundChange = 3

// maxDiff bounds the table of diffLines; longer texts are shown as replaced.
const maxDiff = 4_000_000

// diffLines compares two texts by their longest common sequence of lines. nil: they are the same.
func diffLines(before, after string) []kit.DiffLine {
	if before == after {
		return nil
	}
	isBreak := func(r rune) bool { return r == '\n' }
	a, b := strings.FieldsFunc(before, isBreak), strings.FieldsFunc(after, isBreak) // an empty text has no line
	var all []kit.DiffLine
	gone := func(s string) { all = append(all, kit.DiffLine{Class: "gone", Mark: "−", Text: kit.Snippet(s)}) }
	added := func(s string) { all = append(all, kit.DiffLine{Class: "new", Mark: "+", Text: kit.Snippet(s)}) }
	if len(a)*len(b) > maxDiff {
		for _, s := range a {
			gone(s)
		}
		for _, s := range b {
			added(s)
		}
		return all
	}
	// common[i][j] is how many lines a[i:] and b[j:] share in order.
	common := make([][]int32, len(a)+1)
	for i := range common {
		common[i] = make([]int32, len(b)+1)
	}
	for i := len(a) - 1; i >= 0; i-- {
		for j := len(b) - 1; j >= 0; j-- {
			if a[i] == b[j] {
				common[i][j] = common[i+1][j+1] + 1
			} else {
				common[i][j] = max(common[i+1][j], common[i][j+1])
			}
		}
	}
	i, j := 0, 0
	for i < len(a) || j < len(b) {
		switch {
		case i < len(a) && j < len(b) && a[i] == b[j]:
			all = append(all, kit.DiffLine{Class: "", Mark: " ", Text: kit.Snippet(a[i])})
			i, j = i+1, j+1
		case j == len(b) || i < len(a) && common[i+1][j] >= common[i][j+1]:
			gone(a[i])
			i++
		default:
			added(b[j])
			j++
		}
	}
	return nearChanges(all)
}

// nearChanges leaves out what is far from each change.
func nearChanges(all []kit.DiffLine) (out []kit.DiffLine) {
	near := make([]bool, len(all))
	for i, l := range all {
		if l.Class != "" {
			for k := max(0, i-aroundChange); k <= min(len(all)-1, i+aroundChange); k++ {
				near[k] = true
			}
		}
	}
	for i, l := range all {
		if near[i] {
			out = append(out, l)
		} else if i == 0 || near[i-1] {
			out = append(out, kit.DiffLine{Class: "", Mark: " ", Text: "…"})
		}
	}
	return out
}
