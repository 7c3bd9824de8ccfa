package kms

import (
	"context"
	"fmt"

	"chancery/admin"
	"chancery/feature/connect"
	"chancery/hsmstore"
	"chancery/internal/refusal"
)

// To check an AWS signature the server needs the caller's secret itself. If that followed from the database alone, a stolen dump
// would open everything. So it also depends on a pepper that the HSMs derive, once for each start.

// PepperKey is the name of the key of purpose secret that the pepper comes from.
const PepperKey = connect.AWSKey

// Pepper returns the value on which the secrets of AWS access keys depend. A development server does without the key until it has one.
func (s *Service) Pepper(ctx context.Context) ([]byte, error) {
	c, err := s.catalogue(ctx)
	switch {
	case err != nil:
		return nil, err
	case c.pepper == nil && s.cfg.Dev:
		return []byte("development"), nil
	case c.pepper == nil || c.pepper.State() != hsmstore.KeyUsable:
		return nil, Refuse(refusal.Denied,
			"AWS access keys need the usable key %s: chancery key create %[1]s --purpose secret --algorithm HMAC-256",
			PepperKey)
	}

	if known, ok := s.peppers.Load(c.pepper); ok {
		return known.([]byte), nil
	}

	// Callers are not authenticated yet: however many come or hang up, the key is used once.
	derived := s.deriving.DoChan(PepperKey, func() (any, error) {
		return s.derivePepper(context.WithoutCancel(ctx), c.pepper)
	})
	select {
	case r := <-derived:
		if r.Err != nil {
			return nil, r.Err
		}
		return r.Val.([]byte), nil
	case <-ctx.Done():
		return nil, fmt.Errorf("%w: waiting for key %s: %w", hsmstore.ErrUnavailable, PepperKey, ctx.Err())
	}
}

// HasPepper reports whether the key of the pepper is usable.
func (s *Service) HasPepper(ctx context.Context) bool {
	c, err := s.catalogue(ctx)
	return err != nil || c.pepper != nil && c.pepper.State() == hsmstore.KeyUsable // in doubt, [Service.Pepper] has the error
}

func (s *Service) derivePepper(ctx context.Context, key *hsmstore.Key) ([]byte, error) {
	if known, ok := s.peppers.Load(key); ok { // another caller has just finished
		return known.([]byte), nil
	}
	pepper, err := key.Secret(ctx, "aws/access-keys", "node:"+s.cfg.Ledger.Options().Node)
	if err != nil {
		return nil, err
	}
	s.peppers.Store(key, pepper[:])
	return pepper[:], nil
}

// AccessKey is a credential for AWS Signature Version 4.
type AccessKey struct {
	ID     string `json:"access_key_id"`
	Secret string `json:"secret_access_key"`
}

// AccessKey returns the access key that stands for a service account's token.
func (s *Service) AccessKey(ctx context.Context, token string) (AccessKey, error) {
	pepper, err := s.Pepper(ctx)
	if err != nil {
		return AccessKey{}, err
	}
	id, secret, err := admin.AccessKey(token, pepper)
	if err != nil {
		return AccessKey{}, Refuse(refusal.Invalid, "the credential of this request has no access key: %v", err)
	}
	return AccessKey{ID: id, Secret: secret}, nil
}

// StoreFile returns the proxy configuration file that the AWS console reads.
func (k AccessKey) StoreFile(store string) []byte {
	return fmt.Appendf(nil,
		`{"XksProxyUriPath": %q, "XksProxyAuthenticationCredential": {"AccessKeyId": %q, "RawSecretAccessKey": %q}}`+"\n",
		StorePath(store), k.ID, k.Secret)
}
