package storetest

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"chancery/hsmstore"
	"chancery/hsmstore/record"
)

// WithBackups returns a cluster whose configuration names backup HSMs; a test may change the map.
func WithBackups(t *testing.T, names ...string) (c *Cluster, tokens map[string]hsmstore.HSMConfig) {
	t.Helper()

	tokens = map[string]hsmstore.HSMConfig{}
	c = Copy(t)
	for _, n := range names {
		tokens[n] = c.NewToken(t, n)
	}

	c.Start(t, func(cfg *hsmstore.Config) {
		cfg.Backup = c.DB
		cfg.BackupToken = func(name string) (hsmstore.HSMConfig, error) {
			if m, ok := tokens[name]; ok {
				return m, nil
			}
			return hsmstore.HSMConfig{}, fmt.Errorf("%w: hsm.backups has no %s", hsmstore.ErrUnavailable, name)
		}

		cfg.Backups = func(id hsmstore.KeyID) (out []string) {
			for _, n := range names {
				all, _ := c.DB.Backups(context.Background(), n)
				if slices.ContainsFunc(all, func(b record.BackupRecord) bool { return b.Key == id }) {
					out = append(out, n)
				}
			}
			return out
		}
	})

	return c, tokens
}

// Designate makes a token a backup recipient.
func (c *Cluster) Designate(t *testing.T, m hsmstore.HSMConfig) hsmstore.RecipientRecord {
	t.Helper()
	cand, err := c.Store.Backups.InspectRecipient(t.Context(), m)
	if err != nil {
		t.Fatal(err)
	}
	rec, err := c.Store.Backups.Designate(t.Context(), Granting(cand.Acts...), m)
	if err != nil {
		t.Fatal(err)
	}
	return rec
}
