package client

import (
	"encoding/json"
	"io"

	"github.com/spf13/cobra"

	"chancery/api"
	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/cmdline"
)

// View is a command that shows what the server says.
type View struct {
	API  Remote
	JSON bool
}

// Flags adds the flags of [Remote], and --json.
func (v *View) Flags(c *cobra.Command) {
	v.API.Flags(c)
	c.Flags().BoolVar(&v.JSON, "json", false, "print the server's response")
}

// Show sends a query and prints its response, as JSON or as a table.
func (v *View) Show[Out any](c *cobra.Command, op api.Query[Out], table func(io.Writer, Out)) error {
	reply, err := v.API.GetReply(c.Context(), op)
	if err != nil {
		return err
	}
	return v.Print(c, reply, table)
}

// Run is [View.Show] for an action.
func (v *View) Run[In, Out any](c *cobra.Command, op api.Action[In, Out], body In, table func(io.Writer, Out)) error {
	reply, err := v.API.PostReply(c.Context(), op, body)
	if err != nil {
		return err
	}
	return v.Print(c, reply, table)
}

// Print prints a response, as JSON or as a table.
func (v *View) Print[Out any](c *cobra.Command, reply Reply[Out], table func(io.Writer, Out)) error {
	if v.JSON {
		return command.PrintJSON(c.OutOrStdout(), reply.JSON)
	}

	w := cmdline.Align(c.OutOrStdout())
	table(w, reply.Value)
	return w.Flush()
}

// PrintItem prints an item that was taken from a list, as JSON or as a table.
func (v *View) PrintItem(c *cobra.Command, item any, table func(io.Writer)) error {
	text, err := json.Marshal(item)
	if err != nil {
		return err
	}
	return v.Print(c, Reply[any]{JSON: text}, func(w io.Writer, _ any) { table(w) })
}

// ListCommand completes a command that takes no argument and prints the response to a query.
func ListCommand[Out any](c *cobra.Command, op api.Query[Out], table func(io.Writer, Out)) *cobra.Command {
	var v View
	c.Args = command.NoArgs
	c.RunE = func(c *cobra.Command, _ []string) error { return v.Show(c, op, table) }

	v.Flags(c)
	return command.Needs(c, op.Permission)
}

// ShowCommand completes a command that takes the name of a resource and prints the response to a query for it.
func ShowCommand[Out any](c *cobra.Command, op api.Query[Out], names command.Words, table func(io.Writer, Out)) *cobra.Command {
	var v View
	c.RunE = command.WithName(func(c *cobra.Command, name string) error { return v.Show(c, op.For(name), table) })

	v.Flags(c)
	command.CompleteArg(c, names)
	return command.Needs(c, op.Permission)
}
