package cmdline

import (
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

// The annotations of a group of commands.
const (
	lacksKey       = "chancery.lacks."
	impliedVerbKey = "chancery.implied-verb"
	impliedForKey  = "chancery.implied-for"
)

func annotate(group *cobra.Command, key, value string) {
	if group.Annotations == nil {
		group.Annotations = map[string]string{}
	}
	group.Annotations[key] = value
}

// Lacks states why a command group has no command of a verb that the others have, and what to use. Anyone who types the verb is told so.
func Lacks(noun *cobra.Command, verb, reason string) { annotate(noun, lacksKey+verb, reason) }

// WhyLacking returns the reason of [Lacks], or "".
func WhyLacking(noun *cobra.Command, verb string) string { return noun.Annotations[lacksKey+verb] }

// Implies lets users leave a verb out before an argument of some form, which no command of the group may have.
func Implies(group *cobra.Command, verb string, argument *regexp.Regexp) {
	annotate(group, impliedVerbKey, verb)
	annotate(group, impliedForKey, argument.String())
}

// withImpliedVerb returns a command line with the verb of [Implies], if it was left out.
func withImpliedVerb(root *cobra.Command, args []string) []string {
	group, rest, _ := root.Find(args) // an unknown command has its own error
	verb := group.Annotations[impliedVerbKey]
	if verb == "" {
		return args
	}

	implied, _, _ := group.Find([]string{verb})
	words := withoutValues(implied, rest)
	first := slices.IndexFunc(words, func(word string) bool { return !strings.HasPrefix(word, "-") })
	if first < 0 || !regexp.MustCompile(group.Annotations[impliedForKey]).MatchString(words[first]) {
		return args
	}

	path := strings.Fields(implied.CommandPath())[1:]
	return append(path, rest...)
}
