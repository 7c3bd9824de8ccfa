// Package logintest sets up the logins of programs on a database, with a clock and policies that the test sets.
package logintest

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"testing"
	"time"

	"chancery/admin"
	"chancery/admin/policy"
	"chancery/admin/workload"
	"chancery/audit"
	"chancery/dbstore/tables"
	"chancery/test/fake/stub"
)

// Audience is that of logins which name none.
const Audience = "https://ca.example"

// Fixture is a service with what it depends on.
type Fixture struct {
	*workload.Service
	Config   workload.Config // of the service, for a second node
	Ahead    time.Duration   // of its clock
	Accounts Accounts
	Secret   workload.Secret

	policies *policy.Set
	entries  uint64
}

// Accounts are service accounts by their tokens, which are also their IDs.
type Accounts map[string]admin.Principal

// ByToken implements [workload.ServiceAccounts].
func (a Accounts) ByToken(_ context.Context, token string) (admin.Principal, error) {
	who, ok := a[token]
	if !ok {
		return who, admin.ErrUnknownServiceAccount
	}
	who.Credential = token
	return who, nil
}

// ByID implements [workload.ServiceAccounts].
func (a Accounts) ByID(ctx context.Context, id string) (admin.Principal, error) {
	return a.ByToken(ctx, id)
}

// List is not supported.
func (Accounts) List(context.Context) ([]admin.ServiceAccount, error) {
	return nil, errors.ErrUnsupported
}

// Creator is not supported.
func (Accounts) Creator(context.Context, admin.Creator) (admin.Principal, error) {
	return admin.Principal{}, errors.ErrUnsupported
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// New starts a service without policies.
func New(t testing.TB) *Fixture {
	t.Helper()

	db, err := tables.Open(t.Context(), "sqlite:"+t.TempDir()+"/db")
	check(t, err)
	ledger, err := audit.Open(t.Context(), db, audit.Options{Node: "n1", Log: slog.New(slog.DiscardHandler)})
	check(t, err)

	var running sync.WaitGroup
	running.Go(func() { _ = ledger.Run(t.Context()) }) // writes report its failure
	t.Cleanup(func() {
		running.Wait()
		check(t, db.Close())
	})

	check(t, ledger.Genesis(t.Context(), audit.Genesis{Random: [32]byte{1}, Dev: true, Domain: "ca.example", Acts: []string{"x"}}))
	f := &Fixture{Accounts: Accounts{}, Secret: workload.Secret{Key: make([]byte, 32), InDatabase: true}, policies: policy.NewSet()}
	start := time.Now()
	f.Config = workload.Config{
		Ledger: ledger, Storage: db.Logins(), ServiceAccounts: f.Accounts, Audiences: []string{Audience},
		Policies: stub.Policies(func(context.Context) (*policy.Set, error) { return f.policies, nil }),
		Secret:   func(context.Context) (workload.Secret, error) { return f.Secret, nil },
		Now:      func() time.Time { return start.Add(f.Ahead) },
		Loopback: true, AdminToken: func(string) bool { return false },
	}

	f.Service = workload.New(f.Config)
	return f
}

// SetLogins replaces the logins in force by these, in JSON by name.
func (f *Fixture) SetLogins(logins map[string]string) {
	var docs []policy.Document
	for name, text := range logins {
		f.entries++
		docs = append(docs, policy.Document{Kind: workload.PolicyKind, Name: name, JSON: []byte(text), Leaf: f.entries})
	}
	f.policies = policy.NewSet(docs...)
}
