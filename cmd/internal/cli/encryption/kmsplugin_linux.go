package encryption

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	"chancery/api/rbac"
	"chancery/cmd/internal/cli/client"
	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/cli/renew"
	"chancery/cmd/internal/cmdline"
	"chancery/internal/exit"
	"chancery/internal/plaintext"
	"chancery/kms/kmsapi"
	"chancery/kms/kmsplugin"
	"chancery/signing/agent"
)

// KMSPluginCommand returns chancery kms-plugin.
func KMSPluginCommand() *cobra.Command {
	var k clusterEncrypter
	var socket, level string
	var dry bool
	c := &cobra.Command{
		Use: "kms-plugin --key NAME", Short: "Let a Kubernetes API server encrypt its secrets", Args: command.NoArgs,
		Example: "  chancery kms-plugin --key etcd --socket /run/chancery-kms/kms.sock",
		Long: "Serves KMS v2 on a unix socket. It starts and keeps running while the Chancery server is unavailable. With\n" +
			"--client-cert it renews that file when half of its lifetime has passed. See\n" +
			"docs/encryption/integrations.md#kubernetes-secrets.",
		RunE: func(c *cobra.Command, _ []string) error {
			logger, err := command.NewLog(level)
			if err = cmp.Or(err, requireKey(k.key), k.server.KeepConnections()); err != nil {
				return err
			}

			if dry {
				id, err := k.Status(c.Context())
				if err == nil {
					plaintext.Printf(c.OutOrStdout(), "key ID %s\n", id)
				}
				return err
			}

			return cmdline.Service{Log: logger}.Run(c.Context(), func(ctx context.Context) error {
				return k.serve(ctx, c.OutOrStdout(), socket, logger)
			})
		},
	}

	k.server.Flags(c)
	c.Flags().StringVar(&k.key, "key", "", "the encryption key")
	c.Flags().StringVar(&socket, "socket", "/run/chancery-kms/kms.sock", "path of the socket; only this user and root can connect")
	c.Flags().StringVar(&level, "log", "info", "log level: debug, info, warn or error")
	c.Flags().BoolVar(&dry, "dry-run", false, "encrypt and decrypt a test value, show the current key ID, and exit")
	command.CompleteFlag(c, "log", command.LogLevels)
	command.CompleteFlag(c, "key", encryptionNames)
	return command.Needs(c, rbac.EncryptData, rbac.DecryptData)
}

// clusterEncrypter has the server encrypt for Kubernetes.
type clusterEncrypter struct {
	server client.Remote
	key    string
	opened atomic.Int64 // when it last decrypted what it had encrypted, in Unix seconds; 0: never, or it was refused since
}

// serve answers on a socket until the context is done.
func (k *clusterEncrypter) serve(ctx context.Context, out io.Writer, socket string, logger *slog.Logger) error {
	l, err := agent.Listen(socket, 0o600, -1)
	if err != nil {
		return err
	}
	defer l.Close()

	if k.server.ClientCert != "" {
		go keepCertificate(ctx, &k.server, logger)
	}

	plaintext.Printf(out, "Serving unix://%s\n", socket)
	return (&kmsplugin.Plugin{Keys: k, Log: logger}).Serve(ctx, l)
}

var kubernetesContext = map[string]string{"kubernetes": "kms-v2"}

// kubernetesKeyID names a version for good: Kubernetes stores it with every object.
func kubernetesKeyID(key string, version int, entry uint64) string {
	return fmt.Sprintf("%s/v%d/%d", key, version, entry)
}

// Status also reports the loss of the right to open. The API server trusts it, and decrypts only at its next start
// (k8s.io/apiserver, encryptionconfig/config.go): it would find out then, with all secrets locked.
func (k *clusterEncrypter) Status(ctx context.Context) (string, error) {
	key, err := findEncryptionKey(ctx, &k.server, k.key)
	if err != nil {
		return "", err
	}
	if key.OpenRefused != "" {
		return "", errors.New(plaintext.Visible(key.OpenRefused))
	}

	for _, v := range key.Versions {
		if key.Enabled && v.Number == key.Current && v.State == "usable" {
			return kubernetesKeyID(key.Name, v.Number, v.Entry), k.checkOpens(ctx)
		}
	}

	return "", fmt.Errorf("key %s is disabled or not backed up; see chancery key show %[1]s --usage", k.key)
}

// checkOpens makes a round trip each hour, which finds what a list of keys does not show, such as a policy for contexts. Once a round trip
// has succeeded, only a refusal counts: the API server stops writing secrets while the status is bad.
func (k *clusterEncrypter) checkOpens(ctx context.Context) error {
	last := k.opened.Load()
	if time.Since(time.Unix(last, 0)).Abs() < time.Hour {
		return nil
	}

	encrypted, _, err := k.Encrypt(ctx, []byte("test"))
	if err == nil {
		_, err = k.Decrypt(ctx, encrypted)
	}

	switch {
	case err == nil:
		k.opened.Store(time.Now().Unix())
	case exit.Code(err) == exit.Auth:
		k.opened.Store(0)
	case last != 0:
		return nil
	}

	return err
}

func (k *clusterEncrypter) Encrypt(ctx context.Context, plaintext []byte) ([]byte, string, error) {
	r, err := k.server.Post(ctx, kmsapi.Encrypt, kmsapi.Request{Key: k.key, Plaintext: plaintext, Context: kubernetesContext})
	return r.Ciphertext, kubernetesKeyID(r.Key, r.Version, r.VersionEntry), err
}

// Decrypt names no key, so that what an earlier --key encrypted can still be decrypted.
func (k *clusterEncrypter) Decrypt(ctx context.Context, ciphertext []byte) ([]byte, error) {
	r, err := k.server.Post(ctx, kmsapi.Decrypt, kmsapi.Request{Ciphertext: ciphertext, Context: kubernetesContext})
	return r.Plaintext, err
}

// keepCertificate renews the client certificate until the context is done.
func keepCertificate(ctx context.Context, r *client.Remote, log *slog.Logger) {
	for {
		if renewed, err := renewIfDue(ctx, r); err != nil {
			log.Error("client certificate not renewed; retrying in a minute", "err", err)
		} else if renewed {
			log.Info("client certificate renewed")
		}

		r.CloseIdleConnections() // a connection keeps the certificate that it began with
		select {
		case <-ctx.Done():
			return
		case <-time.After(time.Minute):
		}
	}
}

func renewIfDue(ctx context.Context, r *client.Remote) (bool, error) {
	holder, err := renew.Load(r.ClientCert, r.ClientKey)
	if err != nil {
		return false, err
	}

	due, err := holder.Due(ctx, *r)
	if err != nil || time.Now().Before(due) {
		return false, err
	}
	_, err = holder.Renew(ctx, *r)
	return true, err
}
