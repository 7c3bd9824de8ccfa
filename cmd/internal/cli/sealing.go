package cli

import (
	"cmp"
	"context"
	"crypto/rsa"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"chancery/admin"
	"chancery/cmd/internal/cli/command"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/internal/api"
	"chancery/internal/exit"
	"chancery/kms"
	"chancery/kms/blob"
	"chancery/signing/agent"
)

func sealingCommand() *cobra.Command {
	c := &cobra.Command{Use: "sealing", Short: "Inspect and rotate keys that encrypt, and trace ciphertexts"}
	c.AddCommand(sealingListCommand(), sealingShowCommand(), sealingRotateCommand(), sealingTraceCommand(), sealingPendingCommand())
	return c
}

var sealingNames = keyNames(func(k api.Key) bool { return k.Purpose == "sealing" && !strings.Contains(k.Name, ".v") })

func findSealingKey(ctx context.Context, r *remote, name string) (kms.Description, error) {
	var list api.SealingKeys
	err := r.get(ctx, "/api/v1/sealing/keys", &list)
	for _, k := range list.Keys {
		if k.Name == name && k.Purpose == "sealing" && len(k.Versions) > 0 {
			return k, nil
		}
	}
	return kms.Description{}, cmp.Or(err, fmt.Errorf("there is no sealing key %s that you have a role for", visible(name)))
}

func sealingListCommand() *cobra.Command {
	var v view
	c := &cobra.Command{
		Use: "list", Short: "List the sealing and decryption keys that you may use or read", Args: command.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			var list api.SealingKeys
			return v.show(c, "/api/v1/sealing/keys", &list, func(w *tabwriter.Writer) {
				fmt.Fprintln(w, "NAME\tALGORITHM\tENABLED\tVERSION\tID")
				for _, k := range list.Keys {
					version := strconv.Itoa(k.Current)
					if k.Current == 0 {
						version = "needs a backup"
					}
					fmt.Fprintf(w, "%s\t%s\t%v\t%s\t%s\n", visible(k.Name), visible(k.Algorithm), k.Enabled, version, visible(k.ID))
				}
			})
		},
	}
	v.flags(c)
	return command.NeedsNone(c, "lists the caller's own keys; open to any authenticated caller")
}

func sealingShowCommand() *cobra.Command {
	var v view
	c := &cobra.Command{Use: "show NAME", Short: "Show the versions of a key and who uses them"}
	c.RunE = func(c *cobra.Command, args []string) error {
		name, err := oneName(c, args)
		if err != nil {
			return err
		}
		var k kms.Description
		return v.show(c, "/api/v1/sealing/keys/"+url.PathEscape(name), &k, func(w *tabwriter.Writer) {
			for _, one := range slices.Backward(k.Versions) {
				fmt.Fprintf(w, "version %d: key %s, %s, since %s\n", one.Number, visible(one.ClusterKey), visible(one.State),
					one.Created.Format(time.DateOnly))
				if !one.Destroyable.IsZero() {
					fmt.Fprintf(w, "  can be destroyed from %s\n", one.Destroyable.Format(time.RFC3339))
				}
				for _, u := range one.Usage {
					fmt.Fprintf(w, "  %s\t%d\t%s\tlast at %s\n",
						visible(u.Action), u.Count, visible(u.Requester), u.Last.Format(time.RFC3339))
				}
			}
			if k.PublicKey != nil {
				fmt.Fprintf(w, "%s", pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: k.PublicKey}))
			}
		})
	}
	v.flags(c)
	command.CompleteArg(c, sealingNames)
	return command.Needs(c, admin.ReadKeys)
}

func sealingRotateCommand() *cobra.Command {
	var g request
	p := admin.KeyParameters{Purpose: "sealing", Algorithm: keyalg.HMAC256}
	c := &cobra.Command{Use: "rotate NAME", Short: "Ask the officers for the next version of a sealing key",
		Long: "The new version seals as soon as a backup manifest has it. Earlier versions keep opening what they sealed."}
	c.RunE = func(c *cobra.Command, args []string) error {
		name, err := oneName(c, args)
		if err != nil {
			return err
		}
		k, err := findSealingKey(c.Context(), &g.r, name)
		if err != nil {
			return err
		}
		p.Name = kms.VersionName(name, k.Versions[len(k.Versions)-1].Number+1)
		return g.run(c, admin.GenerateKey, p)
	}
	g.flags(c)
	c.Flags().StringSliceVar(&p.Members, "members", nil, "HSM members that should hold it; default all")
	command.CompleteArg(c, sealingNames)
	command.CompleteFlag(c, "members", memberNames())
	return command.Needs(c, admin.ReadApprovals, admin.Propose)
}

// printEvents prints all pages of a list; path ends where a parameter can follow.
func printEvents(c *cobra.Command, v *view, path string) (n int, err error) {
	for before := uint64(0); ; {
		var page kms.Page
		if err := v.r.get(c.Context(), fmt.Sprint(path, "before=", before), &page); err != nil {
			return n, err
		}
		w := tabwriter.NewWriter(c.OutOrStdout(), 0, 8, 2, ' ', 0)
		for _, e := range page.Events {
			if n++; v.json {
				err = cmp.Or(err, json.NewEncoder(w).Encode(e))
				continue
			}
			fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\tproof %d/%d\t%s\t%s\n", e.Time.Format(time.RFC3339), visible(e.Action), visible(e.Outcome),
				visible(e.Requester), visible(e.ClusterKey), e.Done, e.Position, visible(e.Ciphertext), visible(strings.Join(e.Note, " ")))
		}
		if before, err = page.Before, cmp.Or(err, w.Flush()); before == 0 || err != nil {
			return n, err
		}
	}
}

func sealingTraceCommand() *cobra.Command {
	var v view
	c := &cobra.Command{Use: "trace FILE|CIPHERTEXT|ID", Short: "List everybody who sealed or opened a ciphertext",
		Long: "Only the IDs of the ciphertexts are sent. GET /ledger/bundle/ENTRY/USE gives the proof of a line."}
	c.RunE = func(c *cobra.Command, args []string) error {
		file, err := oneFile(c, args)
		if err != nil {
			return err
		}
		ids := blob.Find([]byte(file))
		if len(ids) == 0 {
			err = convertFile(c, file, "-", func(_ io.Writer, in io.Reader) error {
				head, err := io.ReadAll(io.LimitReader(in, blob.SearchLimit))
				ids = blob.Find(head)
				return err
			})
		}
		if err != nil || len(ids) == 0 {
			return cmp.Or(err, fmt.Errorf("%s has no ciphertext of Chancery in its first MiB", file))
		}
		for _, id := range ids {
			if n, err := printEvents(c, &v, "/api/v1/sealing/ciphertexts/"+id+"?"); err != nil {
				return err
			} else if n == 0 {
				fmt.Fprintf(c.ErrOrStderr(), "this ledger has no use of ciphertext %s\n", id)
			}
		}
		return nil
	}
	v.flags(c)
	return command.Needs(c, admin.ReadLedger)
}

func sealingPendingCommand() *cobra.Command {
	var v view
	var version int
	c := &cobra.Command{Use: "pending NAME --version N", Short: "List what a version sealed that has not been resealed"}
	c.RunE = func(c *cobra.Command, args []string) error {
		name, err := oneName(c, args)
		if err == nil {
			_, err = printEvents(c, &v, "/api/v1/sealing/keys/"+url.PathEscape(name)+"/pending"+fmt.Sprintf("?version=%d&", version))
		}
		return err
	}
	v.flags(c)
	c.Flags().IntVar(&version, "version", 1, "the version")
	command.CompleteArg(c, sealingNames)
	return command.Needs(c, admin.ReadLedger)
}

func machineAWSKey() *cobra.Command {
	var r remote
	var store string
	c := &cobra.Command{
		Use: "aws-key --token-file FILE", Short: "Print the AWS access key for an API token", Args: command.NoArgs,
		Long: "The server derives it from the token and its key aws-access. It has the roles of the machine, and ends with it.",
		RunE: func(c *cobra.Command, _ []string) error {
			var key kms.AccessKey
			if err := r.get(c.Context(), "/api/v1/sealing/access-key", &key); err != nil {
				return err
			}
			text := fmt.Appendf(nil, "AWS_ACCESS_KEY_ID=%s\nAWS_SECRET_ACCESS_KEY=%s\n", visible(key.ID), visible(key.Secret))
			if store != "" {
				text = key.StoreFile(store)
			}
			_, err := c.OutOrStdout().Write(text)
			return err
		},
	}
	r.flags(c)
	c.Flags().StringVar(&store, "xks", "", "print the file that the AWS console reads, for this external key store")
	return command.NeedsNone(c, "a machine asks for its own key")
}

// decryptionKeys asks for the keys that the agent can decrypt with.
func decryptionKeys(ctx context.Context, r *remote) (out []agent.Key, err error) {
	var list api.SealingKeys
	err = r.get(ctx, "/api/v1/sealing/keys", &list)
	for _, k := range list.Keys {
		if public, bad := x509.ParsePKIXPublicKey(k.PublicKey); bad == nil {
			out = append(out, agent.Key{Name: k.Name, Public: public, Decrypts: true})
		}
	}
	return out, err
}

// decryptions has the server decrypt for the agent.
type decryptions struct{ server *remote }

func (d decryptions) Decrypt(ctx context.Context, key string, ciphertext []byte, oaep *rsa.OAEPOptions) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, agentPatience)
	defer cancel()
	q := api.DecryptRequest{Key: key, Ciphertext: ciphertext, Padding: "pkcs1"}
	if oaep != nil {
		q.Padding, q.Hash, q.MGFHash, q.Label = "oaep", oaep.Hash.String(), oaep.MGFHash.String(), oaep.Label
	}
	var r api.Sealed
	err := d.server.post(ctx, "/api/v1/sealing/decrypt", q, &r)
	switch exit.Code(err) {
	case exit.Auth:
		err = fmt.Errorf("%w: %w", agent.ErrRefused, err)
	case exit.Verify:
		err = fmt.Errorf("%w: %w", agent.ErrCiphertext, err)
	}
	return r.Plaintext, err
}
