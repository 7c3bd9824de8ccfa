package requests

import (
	"context"

	"chancery/admin"
	"chancery/audit"
	"chancery/hsmstore"
)

// Backups designates backup recipients, wraps keys to them, and retires a cluster that was restored elsewhere.
type Backups struct {
	HSM         *hsmstore.Store
	Tokens      RecipientTokens
	Ledger      *audit.Ledger
	Checkpoints *audit.Checkpointer
}

// WithManifests has save write manifests as the last step of each operation that has given the backup HSMs more keys. So a new encryption
// key works when its request is done, and not only after the daily backup.
func WithManifests(actions map[string]admin.Action, hsm *hsmstore.Store, save func(context.Context)) map[string]admin.Action {
	for name, action := range actions {
		execute := action.Execute
		action.Execute = func(ctx context.Context, g *admin.Grant, parameters []byte) (any, error) {
			before := len(hsm.Keys())
			result, err := execute(ctx, g, parameters)
			if err == nil && (name == admin.Backup || len(hsm.Keys()) > before) {
				save(ctx)
			}
			return result, err
		}

		actions[name] = action
	}

	return actions
}

// RecipientTokens inspects the tokens that hsm.backups names. Each call reads the configuration again.
type RecipientTokens interface {
	RecipientCandidate(ctx context.Context, name string) (hsmstore.HSMConfig, admin.RecipientParameters, error)
}
