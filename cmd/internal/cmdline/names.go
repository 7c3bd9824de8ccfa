package cmdline

import (
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// nameError is an error that may come from a misspelt name.
type nameError interface {
	error
	IsUnknownName() bool
}

// UnknownName marks an error as caused by an unknown name. [Execute] then suggests the nearest of the command's completions.
func UnknownName(err error) error { return unknownName{err} }

type unknownName struct{ error }

func (e unknownName) Unwrap() error     { return e.error }
func (unknownName) IsUnknownName() bool { return true }

// withNearestName adds to the error for an unknown name the name that was probably meant.
func withNearestName(c *cobra.Command, err error) error {
	cause, found := errors.AsType[nameError](err)
	if !found || !cause.IsUnknownName() {
		return err
	}

	hint := ""
	try := func(typed string, before []string, complete cobra.CompletionFunc) {
		isInQuestion := typed != "" && strings.Contains(cause.Error(), typed)
		if hint == "" && isInQuestion && complete != nil {
			completions, _ := complete(c, before, "")
			hint = suggestName(typed, completions)
		}
	}

	args := c.Flags().Args()
	for i, typed := range args {
		try(typed, args[:i], c.ValidArgsFunction)
	}
	c.Flags().Visit(func(f *pflag.Flag) {
		complete, _ := c.GetFlagCompletionFunc(f.Name)
		try(f.Value.String(), nil, complete)
	})

	return fmt.Errorf("%w%s", err, hint)
}

// suggestName returns the hint for a name, or "" if it is among the completions or none is near.
func suggestName(typed string, completions []string) string {
	names := map[string]string{}
	for _, completion := range completions {
		name, _, _ := strings.Cut(completion, "\t")
		if name == typed {
			return ""
		}
		names[strings.ToLower(name)] = name
	}
	return suggest(typed, names)
}
