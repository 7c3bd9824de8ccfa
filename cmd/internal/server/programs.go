package server

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"crypto/subtle"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"time"

	"chancery/admin"
	"chancery/admin/workload"
	"chancery/ca/credential"
	"chancery/feature"
)

// buildAccounts builds what tells which program is calling: service accounts, and the short tokens of logins and builds.
func (s *servingCA) buildAccounts(ctx context.Context) (err error) {
	s.serviceAccounts = &admin.ServiceAccounts{
		Ledger: s.ledger, Storage: s.db.ServiceAccounts(), TokenOver: s.adminTokenRefused, Lineage: s.authority.Registry,
		CheckKey: s.checkAccountKey,
	}
	s.workloads, err = s.newWorkloads(ctx)
	s.credentials.Creators = s.workloads
	return err
}

// adminTokenRefused reports whether the admin token is refused: in production, once an administrator has a passkey. Before that
// nobody else could let the officers in, and nothing could be decided. If that cannot be determined, the token is refused.
func (s *servingCA) adminTokenRefused(ctx context.Context) (bool, error) {
	if s.dev {
		return false, nil
	}

	userLists, err := s.approvals.UserLists(ctx)
	if err != nil {
		return true, err
	}
	return admin.Administered(userLists.Current()), nil
}

// isAdminToken returns a function that compares a token with the admin token, in constant time.
func (s *storage) isAdminToken(ctx context.Context) (func(token string) bool, error) {
	hash, err := s.db.Setting(ctx, adminTokenSetting)
	if err != nil {
		return nil, fmt.Errorf("reading the hash of the admin token: %w", err)
	}
	return func(token string) bool {
		sum := sha256.Sum256([]byte(token))
		return subtle.ConstantTimeCompare(sum[:], hash) == 1
	}, nil
}

// newWorkloads returns the service that logs programs in.
func (s *servingCA) newWorkloads(ctx context.Context) (*workload.Service, error) {
	stored, err := s.setting(ctx, "workload-secret", func() ([]byte, error) { return random(32), nil })
	if err != nil {
		return nil, err
	}

	adminToken, err := s.isAdminToken(ctx)
	if err != nil {
		return nil, err
	}

	return workload.New(workload.Config{
		Ledger: s.ledger, Storage: s.db.Logins(), ServiceAccounts: s.serviceAccounts, Lineage: s.authority.Registry,
		Policies: s.policies, AdminToken: adminToken, TokenOver: s.adminTokenRefused,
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
