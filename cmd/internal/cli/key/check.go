package key

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"chancery/admin/adminapi"
	"chancery/ca"
	"chancery/ca/certprofile"
	"chancery/cmd/internal/cli/client"
	"chancery/hsmstore"
	"chancery/hsmstore/hsmapi"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/internal/plaintext"
	"chancery/internal/refusal"
	"chancery/ops/requests"
)

// checkKeyCanWork compares a new key with the server's profiles and HSMs, as far as the caller may read them. It stands in for the server's
// own check in a dry run, which sends nothing.
func checkKeyCanWork(ctx context.Context, r *client.Remote, purpose, algorithm string, hsms []string) error {
	if !slices.Contains(requests.KeyAlgorithms, algorithm) {
		return nil
	}

	if name := purposes().Named(purpose).Profile; name != "" {
		policies, _ := r.Get(ctx, adminapi.ListPolicies) // without them, the server checks
		for _, p := range policies.Policies {
			var spec certprofile.Spec
			if p.Kind != ca.ProfilePolicy || p.Name != name || json.Unmarshal(p.Document, &spec) != nil {
				continue
			}
			if err := spec.CheckAlgorithm(name, algorithm); err != nil {
				return errors.New(refusal.As(err).Detail)
			}
		}
	}

	if algorithm != keyalg.Ed25519 || len(hsms) == 1 {
		return nil
	}
	cluster, _ := r.Get(ctx, hsmapi.ListHSMs) // without it, the server checks

	var holders []string
	for _, m := range cluster.HSMs {
		if m.Role == "" && m.State == hsmstore.Up {
			holders = append(holders, plaintext.Visible(m.Name))
		}
	}

	if len(holders) > 1 {
		return fmt.Errorf(
			"an Ed25519 key cannot be copied between HSMs; with --hsm name the one that is to hold the key, "+
				"one of %s, or use P-256", strings.Join(holders, ", "))
	}

	return nil
}
