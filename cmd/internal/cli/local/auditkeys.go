package local

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"chancery/audit"
	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/database"
	"chancery/cmd/internal/export"
	"chancery/dbstore/tables"
	"chancery/internal/plaintext"
)

// checkpointKey is one line of audit keys.
type checkpointKey struct {
	Verifier string `json:"verifier"` // C2SP signed-note
	Name     string `json:"name"`
	State    string `json:"state"`
	Entry    uint64 `json:"entry"` // the entry that names the key
}

func auditKeysCommand() *cobra.Command {
	var at snapshotFlags
	var asJSON bool
	c := &cobra.Command{
		Use: "keys [--dir DIR | --config FILE]", Short: "Print the keys that sign checkpoints, for others to verify with",
		Example: "  chancery audit keys",
		Long: "Prints each checkpoint key as a verifier key of C2SP signed-note, name+ID+key, which tools for transparency logs\n" +
			"accept: give them to anyone who keeps checkpoints of this audit log. The keys in entry 0 are bound to the audit log ID;\n" +
			"the keys of HSMs that joined later are bound to the entry that records their generation, which officers approved. One\n" +
			"valid signature line is enough to verify a checkpoint; keys that are no longer usable signed older ones.",
		Args: command.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			cfg, err := at.config(c)
			if err != nil {
				return err
			}

			st, err := database.OpenSnapshot(c.Context(), cfg)
			if err != nil {
				return err
			}
			defer st.Close()

			list, err := checkpointKeyList(c.Context(), st)
			if err != nil {
				return fmt.Errorf("audit log of %s: %w", at.name(c), err)
			}
			if asJSON {
				return plaintext.NewJSONEncoder(c.OutOrStdout()).Encode(list)
			}

			for _, k := range list {
				if err := plaintext.Printf(c.OutOrStdout(), "%s  %s, %s, entry %d\n", k.Verifier, k.Name, k.State, k.Entry); err != nil {
					return err
				}
			}

			return nil
		},
	}

	at.flags(c)
	c.Flags().BoolVar(&asJSON, "json", false, "print them as JSON")
	return command.NeedsNone(c, "reads an export or the database")
}

// checkpointKeyList lists the keys that the audit log names, with what the database adds.
func checkpointKeyList(ctx context.Context, st *tables.Store) ([]checkpointKey, error) {
	_, origin, spkis, err := export.CheckpointKeys(ctx, st)
	if err != nil {
		return nil, err
	}

	records, err := st.Cluster().Keys(ctx)
	if err != nil {
		return nil, err
	}

	out := []checkpointKey{}
	for _, spki := range spkis {
		v, err := audit.VerifierKey(origin, spki)
		if err != nil {
			return nil, err
		}

		k := checkpointKey{Verifier: v, State: "not in the database"}
		for _, r := range records {
			if string(r.SPKI) == string(spki) {
				k.Name, k.State, k.Entry = r.Name, string(r.State), r.CreationEntry
			}
		}

		out = append(out, k)
	}

	return out, nil
}
