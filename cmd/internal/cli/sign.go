package cli

import (
	"context"
	"net/http"
	"path/filepath"

	"github.com/spf13/cobra"

	"chancery/admin"
	"chancery/audit"
	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/config"
	"chancery/internal/api"
	"chancery/signing/signclient"
)

// signServer lets package signclient ask the server as all commands do.
type signServer struct{ remote }

// Send implements signclient.Server.
func (s *signServer) Send(ctx context.Context, method, path, id string, body []byte) (*http.Response, error) {
	r := s.remote
	r.request = id
	return r.send(ctx, method, path, body)
}

func signCommand() *cobra.Command {
	var s signServer
	c := signclient.SignCommand(&s, config.DocumentName)
	s.flags(c)
	command.CompleteFlag(c, "key", keyNames(func(k api.Key) bool { return k.Purpose == audit.PurposeDocument.String() }))
	return command.Needs(c, admin.SignDocuments)
}

func verifyCommand() *cobra.Command {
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

func policyCommand() *cobra.Command {
	var s signServer
	c := signclient.PolicyCommand(&s)
	for _, sub := range c.Commands() {
		s.flags(sub)
		command.Needs(sub, admin.SignDocuments)
	}
	return c
}
