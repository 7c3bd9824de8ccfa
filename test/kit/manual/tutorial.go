package manual

import (
	"cmp"
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

// Step is a block "sh" of a page, which a reader types. A block "sh exit=5" ends with that code.
type Step struct {
	Commands string
	Exit     int
	Output   string // the block "text" that follows at once, if there is one
}

var step = regexp.MustCompile("(?ms)^```sh(?: exit=(\\d))?\n(.*?)^```\n(?:\n?```text\n(.*?)^```$)?")

// Steps returns the steps of a page in their order.
func Steps(page string) (steps []Step) {
	for _, m := range step.FindAllStringSubmatch(page, -1) {
		exit, _ := strconv.Atoi(m[1]) // none is 0
		steps = append(steps, Step{Commands: m[2], Exit: exit, Output: m[3]})
	}
	return steps
}

// Reader follows pages as a person does: where the output has another ID than the page's example, the reader types that one from
// then on.
type Reader struct {
	real map[string]string // by example
}

// Type returns the commands with the real values in place of the examples.
func (r *Reader) Type(commands string) string {
	return varying.ReplaceAllStringFunc(commands, func(part string) string { return cmp.Or(r.real[part], part) })
}

const (
	moment      = `\d{4}-\d\d-\d\d(?:[T ][\d:.]+Z?)?`
	fingerprint = `(?:[0-9A-F]{2}:){31}[0-9A-F]{2}`
	hexID       = `\b[0-9a-f]{16,}\b`
	anyID       = `\b[\w-]{22}\b|\b[\w-]{43}\b` // 128 or 256 bits in base64url
)

var varying = regexp.MustCompile(`\s*…\s*|\s+|(` + moment + `)|(` + fingerprint + `)|(` + hexID + `)|(` + anyID + `)`)

// Check compares what a step printed with what the page shows. "…" stands for any text, white space for any white space, and times
// and IDs for others of their kind.
func (r *Reader) Check(shown, printed string) error {
	shown = strings.TrimSpace(shown)
	var pattern strings.Builder
	var examples []string

	end := 0
	for _, at := range varying.FindAllStringSubmatchIndex(shown, -1) {
		pattern.WriteString(regexp.QuoteMeta(shown[end:at[0]]))
		end = at[1]
		part := shown[at[0]:end]
		switch {
		case strings.Contains(part, "…"):
			pattern.WriteString(`.*?`)
		case strings.TrimSpace(part) == "":
			pattern.WriteString(`\s+`)
		case at[2] >= 0:
			pattern.WriteString(moment)
		case at[8] >= 0 && strings.ToLower(part) == part: // words with hyphens
			pattern.WriteString(regexp.QuoteMeta(part))
		default:
			fmt.Fprintf(&pattern, `([\w:-]{%d})`, len(part))
			examples = append(examples, part)
		}
	}

	pattern.WriteString(regexp.QuoteMeta(shown[end:]))
	found := regexp.MustCompile(`(?s)^` + pattern.String() + `$`).FindStringSubmatch(strings.TrimSpace(printed))
	if found == nil {
		return fmt.Errorf("the page shows:\n%s\n\nbut the output is:\n%s", shown, printed)
	}
	if r.real == nil {
		r.real = map[string]string{}
	}

	for i, example := range examples {
		r.real[example] = found[i+1]
	}

	return nil
}
