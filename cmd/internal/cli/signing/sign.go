// Package signing has the commands that sign with keys of the server: chancery sign, verify, policy and agent.
package signing

import (
	"context"
	"net/http"
	"path/filepath"

	"github.com/spf13/cobra"

	"chancery/admin"
	"chancery/audit"
	"chancery/cmd/internal/cli/client"
	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/config"
	"chancery/internal/api"
	"chancery/signing/signclient"
)

// signServer lets package signclient ask the server as all commands do.
type signServer struct{ client.Remote }

// Send implements signclient.Server.
func (s *signServer) Send(ctx context.Context, method, path, id string, body []byte) (*http.Response, error) {
	r := s.Remote
	r.IdempotencyKey = id
	return r.Send(ctx, method, path, body)
}

// SignCommand returns chancery sign.
func SignCommand() *cobra.Command {
	var s signServer
	c := signclient.SignCommand(&s, config.DocumentName)
	s.Flags(c)
	command.CompleteFlag(c, "key", client.KeyNames(func(k api.Key) bool { return k.Purpose == audit.PurposeDocument.String() }))
	return command.Needs(c, admin.SignDocuments)
}

// VerifyCommand returns chancery verify.
func VerifyCommand() *cobra.Command {
	var roots, dir string
	c := signclient.VerifyCommand(func() string {
		if roots == "" {
			roots = filepath.Join(dir, "root.pem")
		}
		return roots
	})
	c.Flags().StringVar(&roots, "roots", "", "the same as --trust; default DIR/root.pem")
	c.Flags().StringVar(&dir, "dir", "./data", "chancery dev folder")
	return command.NeedsNone(c, "verifies a file")
}

// PolicyCommand returns chancery policy.
func PolicyCommand() *cobra.Command {
	var s signServer
	c := signclient.PolicyCommand(&s)
	for _, sub := range c.Commands() {
		s.Flags(sub)
		command.Needs(sub, admin.SignDocuments)
	}
	return c
}
