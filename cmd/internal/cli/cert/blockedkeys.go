package cert

import (
	"context"
	"encoding/hex"
	"io"
	"net/url"

	"github.com/spf13/cobra"

	"chancery/api"
	"chancery/api/rbac"
	"chancery/ca/certsearch"
	"chancery/cmd/internal/cli/client"
	"chancery/cmd/internal/cli/command"
	"chancery/internal/exit"
	"chancery/internal/plaintext"
)

// keyChanger is what blocking and unblocking a key have in common.
func keyChanger(c *cobra.Command, ask func(r *client.Remote, c *cobra.Command, key, reason string) error) *cobra.Command {
	var r client.Remote
	var reason string
	c.RunE = func(c *cobra.Command, args []string) error {
		if len(args) != 1 {
			return exit.Errorf(exit.Usage, "give one KEY")
		}
		key, err := keyText(args[0])
		if err != nil {
			return err
		}
		return ask(&r, c, key, command.OrNoReason(reason))
	}

	r.Flags(c)
	command.ReasonFlag(c, &reason)
	return c
}

func certBlockKey() *cobra.Command {
	c := keyChanger(&cobra.Command{
		Use: "block-key KEY", Short: "Block a public key from being certified",
		Example: "  chancery cert block-key leaked.pem --reason \"found in a public repository\"",
		Long: "KEY is the SHA-256 of its SubjectPublicKeyInfo in hex, or a PEM file of the public key, of a certificate or of a\n" +
			"request. A blocked key cannot be certified, and cannot be used to renew or to log in. Its existing\n" +
			"certificates stay valid for others; chancery cert revoke --of-key revokes those too.",
	}, func(r *client.Remote, c *cobra.Command, key, reason string) error {
		out, err := r.Post(c.Context(), api.BlockKey, api.BlockRequest{Key: key, Reason: reason})
		if err != nil {
			return err
		}
		return plaintext.Printf(c.OutOrStdout(), "%s is blocked\n", out.Key)
	})

	return command.Needs(c, rbac.RevokeCertificates)
}

func certUnblockKey() *cobra.Command {
	c := keyChanger(&cobra.Command{
		Use: "unblock-key KEY", Short: "Unblock a public key",
		Example: "  chancery cert unblock-key www.pem --reason \"blocked by mistake\"",
		Long:    "KEY is its SHA-256 as chancery cert blocked-keys shows it, or a PEM file.",
	}, func(r *client.Remote, c *cobra.Command, key, reason string) error {
		hash, err := certsearch.KeyOf(key)
		if err != nil {
			return err
		}

		out, err := r.Post(c.Context(), api.UnblockKey.For(hex.EncodeToString(hash[:])), api.ReasonRequest{Reason: reason})
		if err != nil {
			return err
		}

		return plaintext.Printf(c.OutOrStdout(), "%s may have certificates again\n", out.Key)
	})

	return command.Needs(c, rbac.RevokeCertificates)
}

func certBlockedKeys() *cobra.Command {
	var v client.View
	c := &cobra.Command{
		Use: "blocked-keys", Short: "List blocked public keys", Args: command.NoArgs,
		Example: "  chancery cert blocked-keys",
		RunE: func(c *cobra.Command, _ []string) error {
			keys, err := fetchBlockedKeys(c.Context(), &v.API)
			if err != nil {
				return err
			}

			return v.PrintItem(c, api.BlockedPage{Keys: keys}, func(w io.Writer) {
				for _, k := range keys {
					plaintext.Printf(w, "%s  %s  %s\n", k.Key, k.At, k.Reason)
				}
			})
		},
	}

	v.Flags(c)
	return command.Needs(c, rbac.ReadCertificates)
}

func fetchBlockedKeys(ctx context.Context, r *client.Remote) ([]api.BlockedKey, error) {
	all := []api.BlockedKey{}
	for query := (url.Values{}); ; {
		page, err := r.Get(ctx, api.ListBlockedKeys.Where(query))
		if err != nil {
			return nil, err
		}
		all = append(append(all, page.Keys...), page.OfOtherKinds...)
		if page.Next == "" {
			return all, nil
		}

		next, err := url.Parse(page.Next)
		if err != nil {
			return nil, err
		}
		query = next.Query()
	}
}
