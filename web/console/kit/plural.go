package kit

import (
	"fmt"
	"regexp"
	"strconv"
)

// verbOrPlural matches the verbs of a format, and plurals such as {key|keys}.
var verbOrPlural = regexp.MustCompile(`%%|%(?:\[(\d)\])?[a-z]|\{([^{}|]*)\|([^{}|]*)\}`)

// choosePlurals resolves each {singular|plural} of a format. The nearest value before it decides, or the first value if none
// precedes it. The values are not filled in yet, so braces in them are never taken for a plural.
func choosePlurals(format string, args []any) string {
	current, next := 0, 0
	return verbOrPlural.ReplaceAllStringFunc(format, func(found string) string {
		parts := verbOrPlural.FindStringSubmatch(found)
		switch {
		case found == "%%":
			return found
		case found[0] == '%':
			if index, err := strconv.Atoi(parts[1]); err == nil {
				next = index - 1
			}
			current = next
			next++
			return found
		case current < len(args) && fmt.Sprint(args[current]) == "1":
			return parts[2]
		}
		return parts[3]
	})
}
