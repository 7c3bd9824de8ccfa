package signclient

import (
	"encoding/csv"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// fieldFlag is the flag --field. One value may have several pairs, separated by commas and quoted as in CSV. Whatever
// does not read as such a list is one pair, taken as it was typed, with its commas, quotation marks and further lines.
type fieldFlag struct{ fields *map[string]string }

func (f fieldFlag) Set(text string) error {
	if !strings.Contains(text, "=") {
		return fmt.Errorf("%s must be formatted as key=value", text)
	}
	if *f.fields == nil {
		*f.fields = map[string]string{}
	}

	for _, pair := range splitPairs(text) {
		name, value, _ := strings.Cut(pair, "=")
		(*f.fields)[name] = value
	}
	return nil
}

// pairStart matches the name of a field, which may have a format before it.
var pairStart = regexp.MustCompile(`^[a-z][A-Za-z0-9:_-]*=`)

func splitPairs(text string) []string {
	lines, err := csv.NewReader(strings.NewReader(text)).ReadAll()
	isNoPair := func(item string) bool { return !pairStart.MatchString(item) }
	if err != nil || len(lines) != 1 || slices.ContainsFunc(lines[0], isNoPair) {
		return []string{text}
	}
	return lines[0]
}

func (f fieldFlag) String() string {
	var pairs []string
	for _, name := range slices.Sorted(maps.Keys(*f.fields)) {
		pairs = append(pairs, name+"="+(*f.fields)[name])
	}
	return "[" + strings.Join(pairs, ",") + "]"
}

// Type returns the same type as pflag's own flag of pairs.
func (fieldFlag) Type() string { return "stringToString" }
