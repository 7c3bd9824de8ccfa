package requests

import (
	"context"
	"log/slog"

	"chancery/admin"
	"chancery/hsmstore"
)

// Members adds and removes the HSMs of the cluster and splits their SO PINs.
type Members struct {
	HSM      *hsmstore.Store
	Tokens   MemberTokens
	Users    admin.RosterSource
	DeviceSO func(member string) bool // whether the vendor's quorum takes the place of its SO PIN
	Log      *slog.Logger
}

// MemberTokens inspects the tokens that hsm.members names. Each call reads the configuration again.
type MemberTokens interface {
	// Candidate describes a token that could join the cluster.
	Candidate(ctx context.Context, name string) (admin.MemberParameters, error)
	Inspect(ctx context.Context, name string) (hsmstore.MemberConfig, hsmstore.Candidate, error)
	// Member returns the settings of a token, without touching it.
	Member(name string) (hsmstore.MemberConfig, error)
}
