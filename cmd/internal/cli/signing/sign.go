// Package signing has the commands that sign with keys of the server: chancery sign, verify and policy explain.
package signing

import (
	"context"
	"errors"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"sync"

	"github.com/spf13/cobra"

	"chancery/api"
	"chancery/api/rbac"
	"chancery/audit"
	"chancery/cmd/internal/cijob"
	"chancery/cmd/internal/cli/client"
	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/cli/key"
	"chancery/cmd/internal/connection"
	"chancery/hsmstore/hsmapi"
	"chancery/internal/exit"
	"chancery/signing/signapi"
	"chancery/signing/signclient"
)

// signServer lets package signclient ask the server as all commands do.
type signServer struct {
	client.Remote
	once    sync.Once
	failure error          // of connecting
	job     *cijob.Session // if a CI system vouches for the command
}

// Send implements signclient.Server.
func (s *signServer) Send(ctx context.Context, op api.Operation, id string, body []byte) (*http.Response, error) {
	r, err := s.remote(ctx)
	if err != nil {
		return nil, err
	}
	r.IdempotencyKey = id
	return r.Send(ctx, op, body)
}

// Upload implements signclient.Server.
func (s *signServer) Upload(ctx context.Context, op api.Operation, contentType string, body io.Reader) (*http.Response, error) {
	r, err := s.remote(ctx)
	if err != nil {
		return nil, err
	}
	return r.Upload(ctx, op, contentType, body)
}

// remote returns the server with the credential for the next call.
func (s *signServer) remote(ctx context.Context) (r client.Remote, err error) {
	s.once.Do(func() { s.failure = s.connect(ctx) })
	if s.failure != nil {
		return r, s.failure
	}

	r = s.Remote
	if s.job != nil {
		r.Token, err = s.job.Token(ctx)
	}
	return r, err
}

// connect lets all the calls of a run share their connections. The ID token of a CI job counts only if there is no other credential.
func (s *signServer) connect(ctx context.Context) error {
	err := s.KeepConnections()
	if err == nil || s.Dir != "" || !cijob.HasIDToken() {
		return err
	}

	target := s.Target
	isResolved := target.Resolve(connection.Options{Vouched: true, MixVariables: true}) == nil
	if !isResolved || target.Credential != (connection.Credential{}) {
		return err
	}
	if s.job, err = cijob.Open(ctx, &target); err != nil {
		return err
	}

	s.Target = target
	return s.KeepConnections()
}

// SignCommand returns chancery sign.
func SignCommand() *cobra.Command {
	var s signServer
	c := signclient.SignCommand(&s, signapi.DefaultKey)
	s.Flags(c)
	command.CompleteFlag(c, "key", client.KeyNames(func(k hsmapi.Key) bool { return k.Purpose == audit.PurposeDocument.String() }))
	return command.Needs(c, rbac.SignDocuments)
}

// VerifyCommand returns chancery verify.
func VerifyCommand() *cobra.Command {
	var t connection.Target
	var dir string
	c := signclient.VerifyCommand(func() (string, error) {
		if _, err := os.Stat(command.DevDir + "/root.pem"); err == nil && dir == "" && !t.Named() {
			dir = command.DevDir
		}
		if t.Roots == "" && dir != "" {
			return filepath.Join(dir, "root.pem"), nil
		}

		roots, err := t.TrustedRoots()
		if err == nil && roots == "" { // the system's roots are not trusted unasked
			err = errors.New("trusted roots: there are none; give --roots FILE, or log in with chancery login URL --fingerprint SHA256")
		}

		return roots, err
	})

	c.Flags().StringVar(&t.Roots, "roots", "", "PEM `FILE` of the trusted roots (CHANCERY_ROOT); default: those of the context")
	c.Flags().StringVar(&t.Context, "context", "", "`NAME` of the stored login whose roots are trusted; default: the current one")
	c.Flags().StringVar(&dir, "dir", "", "`FOLDER` of chancery dev whose root is trusted; default "+command.DevDir+" if it exists")
	c.Flags().StringVar(&t.Server, "server", "", "with --key: `URL` of the server (CHANCERY_URL)")
	c.Flags().StringVar(&t.TokenFile, "token-file", "", "with --key: `FILE` that holds an API token")
	c.Flags().StringVar(&t.ClientCert, "client-cert", "", "with --key: PEM `FILE` of a client certificate and chain, for listen.admin")
	c.Flags().StringVar(&t.ClientKey, "client-key", "", "with --key: PEM `FILE` of the client certificate's private key")
	addRawVerification(c, func() client.Remote { return client.Remote{Target: t, Dir: dir} })
	return command.NeedsNone(c, "verifies a file")
}

// addRawVerification adds --key to chancery verify. A raw signature names no signer, so the public key must come from the server.
func addRawVerification(c *cobra.Command, server func() client.Remote) {
	var name, hash string
	c.Flags().StringVar(&name, "key", "",
		"check a raw RSA or ECDSA signature in --sig with the key of this `NAME`; needs a login with keys.read")
	c.Flags().StringVar(&hash, "hash", "", "with --key: SHA-1, SHA-224, SHA-256, SHA-384 or SHA-512; default: the key's own")
	command.CompleteFlag(c, "key", client.KeyNames(nil))
	for _, other := range []string{"format", "keyring", "signer", "offline", "allow-changes", "exclude"} {
		c.MarkFlagsMutuallyExclusive("key", other)
	}

	verifyFormat := c.RunE
	c.RunE = func(c *cobra.Command, args []string) error {
		if !c.Flags().Changed("key") && !c.Flags().Changed("hash") {
			return verifyFormat(c, args)
		}

		signature := c.Flag("sig").Value.String()
		if name == "" || signature == "" || len(args) != 1 {
			return exit.Errorf(exit.Usage, "for a raw signature, give one FILE, --key NAME and --sig FILE")
		}
		r := server()
		return key.VerifyRaw(c, &r, name, args[0], signature, hash)
	}
}

// PolicyCommand returns chancery policy.
func PolicyCommand() *cobra.Command {
	var s signServer
	c := signclient.PolicyCommand(&s)
	for _, sub := range c.Commands() {
		s.Flags(sub)
		command.Needs(sub, rbac.SignDocuments)
	}
	return c
}
