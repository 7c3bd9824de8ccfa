// Package stub turns functions into the small interfaces that the services share.
package stub

import (
	"context"
	"time"

	"chancery/admin"
	"chancery/admin/policy"
)

// Policies implements [policy.Source].
type Policies func(ctx context.Context) (*policy.Set, error)

func (f Policies) InForce(ctx context.Context) (*policy.Set, error) { return f(ctx) }

// UserLists implements [admin.UserListSource].
type UserLists func(ctx context.Context) (admin.History, error)

func (f UserLists) UserLists(ctx context.Context) (admin.History, error) { return f(ctx) }

// Nodes implements [admin.Nodes].
type Nodes func(ctx context.Context) (int, error)

func (f Nodes) OlderNodes(ctx context.Context) (int, error) { return f(ctx) }

// Creators implements [admin.Creators].
type Creators func(ctx context.Context, c admin.Creator) (admin.Principal, error)

func (f Creators) Creator(ctx context.Context, c admin.Creator) (admin.Principal, error) {
	return f(ctx, c)
}

// LiveServiceAccounts implements [admin.LiveServiceAccounts].
type LiveServiceAccounts func(ctx context.Context, at time.Time) ([]admin.ServiceAccount, error)

func (f LiveServiceAccounts) LiveServiceAccounts(ctx context.Context, at time.Time) ([]admin.ServiceAccount, error) {
	return f(ctx, at)
}

// Book is Policies for a service that also asks since which entry a policy is in force.
type Book struct {
	Policies
	Entry *uint64 // of every policy
}

func (b Book) Since(context.Context, string, string) (uint64, error) { return *b.Entry, nil }
