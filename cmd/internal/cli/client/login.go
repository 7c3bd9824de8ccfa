package client

import (
	"context"
	"net/http"

	"github.com/spf13/cobra"

	"chancery/api"
	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/connection"
	"chancery/cmd/internal/login"
)

// LoginCommands returns chancery login, logout, context and whoami.
func LoginCommands() []*cobra.Command {
	logins := login.Commands{Send: Send, OfficerKeys: true, HasDevDir: command.HasDevDir}
	contexts := logins.Contexts()
	for _, sub := range contexts.Commands() {
		command.NeedsNone(sub, "it reads the stored logins")
	}

	var r Remote
	whoami := login.Whoami(func(ctx context.Context, op api.Operation) (connection.Target, *http.Response, error) {
		resp, err := r.Send(ctx, op, nil)
		return r.Target, resp, err
	})
	r.Flags(whoami)

	const anyone = "open to any authenticated caller"
	return []*cobra.Command{
		command.NeedsNone(logins.Login(), anyone), command.NeedsNone(logins.Logout(), anyone), contexts, command.NeedsNone(whoami, anyone),
	}
}
