package requests

import (
	"context"
	"log/slog"

	"chancery/admin"
	"chancery/hsmstore"
)

// HSMs adds and removes the HSMs of the cluster and splits their SO PINs.
type HSMs struct {
	HSM      *hsmstore.Store
	Tokens   HSMTokens
	Users    admin.UserListSource
	DeviceSO func(hsm string) bool // whether the vendor's quorum takes the place of its SO PIN
	Log      *slog.Logger
}

// HSMTokens inspects the tokens that hsm.members names. Each call reads the configuration again.
type HSMTokens interface {
	// Candidate describes a token that could join the cluster.
	Candidate(ctx context.Context, name string) (admin.HSMParameters, error)
	Inspect(ctx context.Context, name string) (hsmstore.HSMConfig, hsmstore.Candidate, error)
	// HSM returns the settings of a token, without touching it.
	HSM(name string) (hsmstore.HSMConfig, error)
}
