package command

import (
	"github.com/spf13/cobra"

	"chancery/internal/exit"
)

// OneName requires exactly one NAME.
func OneName(c *cobra.Command, args []string) (string, error) {
	if len(args) != 1 || args[0] == "" {
		return "", exit.Errorf(exit.Usage, "give one NAME; see %s --help", c.CommandPath())
	}
	return args[0], nil
}

// OneFile requires exactly one FILE.
func OneFile(c *cobra.Command, args []string) (string, error) {
	if len(args) != 1 {
		return "", exit.Errorf(exit.Usage, "give one FILE; see %s --help", c.CommandPath())
	}
	return args[0], nil
}

// Run is what a command does.
type Run = func(c *cobra.Command, args []string) error

// WithName runs a command that takes exactly one NAME.
func WithName(run func(c *cobra.Command, name string) error) Run {
	return func(c *cobra.Command, args []string) error {
		name, err := OneName(c, args)
		if err != nil {
			return err
		}
		return run(c, name)
	}
}
