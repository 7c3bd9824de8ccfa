package cmdline

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"chancery/internal/exit"
	"chancery/internal/spelling"
)

// habits are the words that other programs have for our commands.
var habits = map[string]string{
	"ls": "list", "get": "show", "info": "show", "view": "show", "inspect": "show",
	"rm": "remove", "delete": "remove", "auth": "login", "signin": "login",
	"certificate": "cert", "certificates": "cert", "request": "approve", "requests": "approve", "approvals": "approve", "user": "people",
	"new": "create", "add": "create", "make": "create", "generate": "create", "restore": "recover", "revoke": "withdraw",
}

// suggestCommand returns the hint for a word that is not a command of a group, or "".
func suggestCommand(group *cobra.Command, word string) string {
	names := map[string]string{}
	for _, c := range group.Commands() {
		if !c.Hidden {
			names[c.Name()] = c.Name()
		}
	}

	if meant := names[habits[word]]; meant != "" && names[word] == "" {
		names[word] = meant
	}

	if word == "remove" || habits[word] == "remove" {
		if group.Name() == "context" {
			return " (did you mean " + group.Root().Name() + " logout NAME?)"
		}
		names[word] = cmp.Or(names["remove"], names["destroy"], names["revoke"])
		maps.DeleteFunc(names, func(_, shown string) bool { return shown == "" })
	}

	return cmp.Or(suggest(word, names), suggestBelow(group, word))
}

// suggestBelow names the commands one level down that have this name, if they are few.
func suggestBelow(group *cobra.Command, word string) string {
	var found []string
	for _, c := range group.Commands() {
		if slices.ContainsFunc(c.Commands(), func(sub *cobra.Command) bool { return sub.Name() == word && !sub.Hidden }) {
			found = append(found, c.Name()+" "+word)
		}
	}
	if len(found) == 0 || len(found) > 4 {
		return ""
	}
	return fmt.Sprintf(" (did you mean %s?)", strings.Join(found, " or "))
}

func flagError(c *cobra.Command, err error) error {
	hint := ""
	if unknown, ok := errors.AsType[*pflag.NotExistError](err); ok {
		names := map[string]string{}
		c.Flags().VisitAll(func(f *pflag.Flag) {
			if !f.Hidden {
				names[f.Name] = "--" + f.Name
			}
		})

		word := unknown.GetSpecifiedName()
		if letters := unknown.GetSpecifiedShortnames(); letters != "" { // -json for --json
			word, _, _ = strings.Cut(letters, "=")
		}
		hint = suggest(word, names)
	}

	return exit.Errorf(exit.Usage, "%w%s; see %s --help", err, hint, c.CommandPath())
}

// suggest names what is nearest to a word. names leads from each known word to how it is shown.
func suggest(word string, names map[string]string) string {
	word = strings.ToLower(word)
	best := min(2, (len(word)+2)/5) // two letters turn a short word into another one, such as restore into retire
	nearest := map[string]bool{}
	for name, shown := range names {
		d := spelling.Distance(word, name)
		isPart := strings.HasPrefix(name, word) || strings.HasSuffix(name, "-"+word)
		if len(word) >= 3 && isPart {
			d = min(d, 1)
		}
		if d < best {
			best = d
			clear(nearest)
		}
		if d == best {
			nearest[shown] = true
		}
	}

	if len(nearest) == 0 {
		return ""
	}

	return fmt.Sprintf(" (did you mean %s?)", strings.Join(slices.Sorted(maps.Keys(nearest)), " or "))
}
