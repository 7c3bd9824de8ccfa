package client

import (
	"path"

	"github.com/spf13/cobra"

	"chancery/api"
	"chancery/cmd/internal/cli/command"
	"chancery/internal/plaintext"
)

// ActCommand builds the command for an operation on one named resource that needs no approval. The audit log records it with its
// reason. The command is named after the last part of the operation's path, and body returns the request for a reason.
func (r *Remote) ActCommand[In any](op api.Action[In, api.Empty], noun, short string, body func(reason string) In) *cobra.Command {
	var reason string
	verb := path.Base(op.Path)
	c := &cobra.Command{Use: verb + " NAME", Short: short, RunE: command.WithName(func(c *cobra.Command, name string) error {
		if _, err := r.Post(c.Context(), op.For(name), body(reason)); err != nil {
			return err
		}

		return plaintext.Printf(c.OutOrStdout(), "%s %s: %s done\n", noun, name, verb)
	})}

	r.Flags(c)
	command.ReasonFlag(c, &reason)
	return c
}

// OnlyReason is the body of most operations of [Remote.ActCommand].
func OnlyReason(reason string) api.ReasonRequest { return api.ReasonRequest{Reason: reason} }
