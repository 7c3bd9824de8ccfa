package policies

import (
	"strings"

	"chancery/web/console/kit"
)

// aroundChange is the number of context lines around each change.
const aroundChange = 3

// maxDiff bounds the table of diffLines; longer texts are compared by [diffLongLines].
const maxDiff = 4_000_000

// diffLines compares two texts by their longest common sequence of lines. nil: they are the same.
func diffLines(before, after string) []kit.DiffLine {
	if before == after {
		return nil
	}
	isBreak := func(r rune) bool { return r == '\n' }
	a, b := strings.FieldsFunc(before, isBreak), strings.FieldsFunc(after, isBreak) // an empty text has no line
	if len(a)*len(b) > maxDiff {
		return nearChanges(diffLongLines(a, b))
	}

	var all []kit.DiffLine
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
			all = append(all, sameLine(a[i]))
			i, j = i+1, j+1
		case j == len(b) || i < len(a) && common[i+1][j] >= common[i][j+1]:
			all = append(all, goneLine(a[i]))
			i++
		default:
			all = append(all, newLine(b[j]))
			j++
		}
	}
	return nearChanges(all)
}

// diffLongLines compares in linear time, so that officers see the few changes in a list of thousands. It shows every change, but
// may show more than necessary where lines have moved.
func diffLongLines(before, after []string) (all []kit.DiffLine) {
	ahead := map[string]int{} // how often a line is in the rest of after
	for _, line := range after {
		ahead[line]++
	}

	next := 0
	for _, line := range before {
		if ahead[line] == 0 {
			all = append(all, goneLine(line))
			continue
		}

		for ; after[next] != line; next++ {
			all = append(all, newLine(after[next]))
			ahead[after[next]]--
		}
		all = append(all, sameLine(line))
		ahead[line]--
		next++
	}

	for _, line := range after[next:] {
		all = append(all, newLine(line))
	}
	return all
}

func sameLine(text string) kit.DiffLine { return kit.DiffLine{Mark: " ", Text: kit.Snippet(text)} }
func goneLine(text string) kit.DiffLine {
	return kit.DiffLine{Class: "gone", Mark: "−", Text: kit.Snippet(text)}
}
func newLine(text string) kit.DiffLine {
	return kit.DiffLine{Class: "new", Mark: "+", Text: kit.Snippet(text)}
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
