package cmdline

import "github.com/spf13/cobra"

const lacksKey = "chancery.lacks."

func annotate(group *cobra.Command, key, value string) {
	if group.Annotations == nil {
		group.Annotations = map[string]string{}
	}
	group.Annotations[key] = value
}

// Lacks states why a noun has no command of a verb that the others have, and what to use. Anyone who types the verb is told so.
func Lacks(noun *cobra.Command, verb, reason string) { annotate(noun, lacksKey+verb, reason) }

// WhyLacking returns the reason of [Lacks], or "".
func WhyLacking(noun *cobra.Command, verb string) string { return noun.Annotations[lacksKey+verb] }
