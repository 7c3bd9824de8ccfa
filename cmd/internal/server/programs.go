package server

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"time"

	"chancery/admin"
	"chancery/admin/workload"
	"chancery/ca/credential"
	"chancery/feature"
	"chancery/ops/admintoken"
)

// buildAccounts builds what tells which program is calling: service accounts, and the short tokens of logins and builds.
func (s *servingCA) buildAccounts(ctx context.Context) (err error) {
	if s.adminToken, err = s.openAdminToken(ctx); err != nil {
		return err
	}

	s.serviceAccounts = &admin.ServiceAccounts{
		Ledger: s.ledger, Storage: s.db.ServiceAccounts(), Lineage: s.authority.Registry, CheckKey: s.checkAccountKey,
		TokenOver: s.adminToken.Stopped, RevokeAdminToken: s.adminToken.Revoke,
	}
	s.workloads, err = s.newWorkloads(ctx)
	s.credentials.Creators = s.workloads
	return err
}

func (s *servingCA) openAdminToken(ctx context.Context) (*admintoken.Token, error) {
	users, err := s.db.Users().UserLists(ctx)
	if err != nil {
		return nil, fmt.Errorf("reading the list of users: %w", err)
	}

	return admintoken.Open(ctx, admintoken.Config{
		Ledger: s.ledger, Settings: s.db, Nodes: s.db, Dev: s.dev, Now: time.Now,
		UserLists: func(ctx context.Context) (admin.History, error) { return s.approvals.UserLists(ctx) }, // it is created later
	}, len(users.Changes))
}

// newWorkloads returns the service that logs programs in.
func (s *servingCA) newWorkloads(ctx context.Context) (*workload.Service, error) {
	stored, err := s.setting(ctx, "workload-secret", func() ([]byte, error) { return random(32), nil })
	if err != nil {
		return nil, err
	}

	return workload.New(workload.Config{
		Ledger: s.ledger, Storage: s.db.Logins(), ServiceAccounts: s.serviceAccounts, Lineage: s.authority.Registry,
		Policies: s.policies, AdminToken: s.adminToken.Matches, TokenOver: s.adminToken.Stopped,
		Trusted:   s.credentials.MayLogIn,
		Secret:    func(ctx context.Context) (workload.Secret, error) { return s.tokenSecret(ctx, stored) },
		Audiences: append([]string{s.cfg.PublicURL}, s.cfg.EarlierURLs...),
		Client:    s.outbound.issuerClient,
		Loopback:  s.dev, Now: time.Now, OnlyJobs: !s.on.Has(feature.Vault),
	}), nil
}

// tokenSecret returns the key of short tokens. It also depends on what the HSMs derive, if they have a usable key for that.
func (s *openCA) tokenSecret(ctx context.Context, stored []byte) (workload.Secret, error) {
	if !s.encryption.HasPepper(ctx) {
		return workload.Secret{Key: stored, InDatabase: true}, nil
	}

	pepper, err := s.encryption.Pepper(ctx)
	if err != nil {
		return workload.Secret{}, err
	}
	h := hmac.New(sha256.New, stored)
	h.Write(pepper)
	return workload.Secret{Key: h.Sum(nil)}, nil
}

// checkAccountKey implements [admin.ServiceAccounts.CheckKey].
func (s *openCA) checkAccountKey(ctx context.Context, spki [32]byte, created time.Time) error {
	err := s.credentials.CheckAccountKey(ctx, spki, created)
	if _, denied := errors.AsType[*credential.Denial](err); denied {
		return admin.KeyError{Cause: err}
	}
	return err
}

// issuerClient fetches the keys of those who vouch for programs.
func (o *outbound) issuerClient(roots *x509.CertPool) *http.Client {
	guard := *o.stamps
	if roots != nil {
		guard.Roots = roots
	}
	return guard.Client(4 * time.Second)
}
