package backup

import (
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"chancery/admin"
	"chancery/admin/policy"
	"chancery/api/rbac"
	"chancery/audit"
	"chancery/ca/adopt"
	"chancery/hsmstore/record"
	"chancery/internal/refusal"
)

// Access reads who may do what, so that programs go on after a restore.
type Access struct {
	Policies        policy.Source
	ServiceAccounts admin.LiveServiceAccounts
	Pepper          Pepper
}

// Pepper returns the secret that the HSMs derive for AWS access keys, or a *refusal.Error if they have no usable key for it.
// It is nil where there are no HSMs.
type Pepper func(context.Context) ([]byte, error)

type manifestPolicy struct {
	Kind    string    `json:"kind"`
	Name    string    `json:"name"`
	Version uint64    `json:"version"`
	JSON    string    `json:"document"` // a string, because its digest is of these exact bytes
	Author  string    `json:"author"`
	Made    time.Time `json:"made"`
}

func (p manifestPolicy) document() policy.Document {
	return policy.Document{Kind: p.Kind, Name: p.Name, Version: p.Version, JSON: []byte(p.JSON), Author: p.Author, Made: p.Made}
}

// manifestServiceAccount is a service account. The hash of a token authenticates some requests by itself, so it is only here encrypted.
type manifestServiceAccount struct {
	ID      string                   `json:"id"`
	Name    string                   `json:"name"`
	Kind    admin.ServiceAccountKind `json:"kind"`
	Roles   []rbac.Assignment        `json:"roles"`
	Owner   string                   `json:"owner"`
	Created time.Time                `json:"created"`
	Expires time.Time                `json:"expires"`

	Account       string    `json:"account,omitempty"`
	AccountEnds   time.Time `json:"account_ends,omitzero"`
	TokenLifetime int64     `json:"token_lifetime_seconds,omitzero"`
	Replaced      time.Time `json:"replaced,omitzero"`
	Adopted       time.Time `json:"adopted,omitzero"`

	Digest []byte `json:"digest,omitempty"` // of a token: admin.ServiceAccount.Subject
	Sealed []byte `json:"sealed,omitempty"` // of a token: admin.ServiceAccount.Secret, if there is a pepper
	SPKI   []byte `json:"spki_sha256,omitempty"`
	Issuer []byte `json:"issuer_sha256,omitempty"`
}

func (a Access) write(ctx context.Context, into *Document) error {
	set, err := a.Policies.InForce(ctx)
	if err != nil {
		return err
	}

	for _, d := range set.All() {
		into.Policies = append(into.Policies, manifestPolicy{d.Kind, d.Name, d.Version, string(d.JSON), d.Author, d.Made})
	}
	if into.ServiceAccounts, err = a.serviceAccounts(ctx, into.Made); err != nil {
		return fmt.Errorf("service accounts for the manifest: %w", err)
	}

	return nil
}

func (a Access) serviceAccounts(ctx context.Context, at time.Time) (out []manifestServiceAccount, err error) {
	live, err := a.ServiceAccounts.LiveServiceAccounts(ctx, at)
	if err != nil {
		return nil, err
	}
	if len(live) == 0 {
		return nil, nil
	}

	seal, _ := a.Pepper.cipher(ctx) // a manifest without these hashes is better than none, and says what it lacks
	for _, one := range live {
		m := manifestServiceAccount{
			ID: one.ID, Name: one.Name, Kind: one.Kind, Roles: one.Roles, Owner: one.Owner, Created: one.Created, Expires: one.Expires,
			Account: one.Account, TokenLifetime: int64(one.TokenLife / time.Second), Replaced: one.Replaced, Adopted: one.Adopted,
		}
		if one.End().After(one.Expires) {
			m.AccountEnds = one.End()
		}

		if one.Kind == admin.ServiceAccountCertificate {
			m.SPKI, m.Issuer = one.Secret[:], one.Issuer[:]
		} else {
			digest := one.Subject()
			m.Digest = digest[:]
			if seal != nil && one.Verifier == [32]byte{} {
				m.Sealed = seal.Seal(nil, nil, one.Secret[:], m.Digest)
			}
		}

		out = append(out, m)
	}

	return out, nil
}

// cipher returns the cipher that encrypts the hashes of tokens, or nil if there is no pepper.
func (p Pepper) cipher(ctx context.Context) (cipher.AEAD, error) {
	if p == nil {
		return nil, nil
	}

	pepper, err := p(ctx)
	if _, none := errors.AsType[*refusal.Error](err); none {
		return nil, nil
	} else if err != nil {
		return nil, err
	}

	key, err := hkdf.Key(sha256.New, pepper, nil, "chancery/manifest-tokens/v1", 32)
	if err != nil {
		return nil, err
	}
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, err
	}

	return cipher.NewGCMWithRandomNonce(block)
}

func (m *Manifest) checkServiceAccounts() error {
	for _, one := range m.ServiceAccounts {
		token := one.Kind == admin.ServiceAccountToken && len(one.Digest) == sha256.Size
		certificate := one.Kind == admin.ServiceAccountCertificate && len(one.SPKI) == sha256.Size && len(one.Issuer) == sha256.Size
		if !token && !certificate {
			return fmt.Errorf("service account %s has neither a token nor a certificate", audit.Text(one.Name, 64))
		}
	}
	return nil
}

// RestorePolicies puts the predecessor's policies into force.
func (m *Manifest) RestorePolicies(ctx context.Context, ledger *audit.Ledger, from adopt.Predecessor) error {
	for _, p := range m.Policies {
		d := p.document()
		var f audit.Fields
		f.Hash(audit.TagSubject, d.Digest())
		f.Text(audit.TagPolicyKind, d.Kind)
		f.Text(audit.TagPolicyName, d.Name)
		f.Text(audit.TagSource, from.Origin)
		f.Hash(audit.TagManifest, from.Manifest)
		f.Hash(audit.TagGrant, from.Grant)

		if _, err := ledger.Append(ctx, audit.Event(audit.OpRestore, f), policy.Reinstate{Document: d}); err != nil {
			return fmt.Errorf("restoring %s %s: %w", d.Kind, d.Name, err)
		}
	}

	return nil
}

// RestoreAccounts gives the predecessor's service accounts their access again.
func (m *Manifest) RestoreAccounts(ctx context.Context, ledger *audit.Ledger, pepper Pepper) (err error) {
	var seal cipher.AEAD
	if slices.ContainsFunc(m.ServiceAccounts, func(one manifestServiceAccount) bool { return one.Sealed != nil }) {
		if seal, err = pepper.cipher(ctx); err != nil {
			return fmt.Errorf("restoring service accounts: %w", err)
		}
	}

	for _, one := range m.ServiceAccounts {
		row := one.restored(seal)
		if _, err := ledger.Append(ctx, row.RestoredFrom(m.Origin), admin.PutServiceAccount{ServiceAccount: row}); err != nil {
			return fmt.Errorf("restoring service account %s: %w", one.Name, err)
		}
	}

	return nil
}

func (m manifestServiceAccount) restored(seal cipher.AEAD) admin.ServiceAccount {
	one := admin.ServiceAccount{
		ID: m.ID, Name: m.Name, Kind: m.Kind, Roles: m.Roles, Owner: m.Owner, Created: m.Created, Expires: m.Expires,
		Account: m.Account, AccountEnds: m.AccountEnds, TokenLife: time.Duration(m.TokenLifetime) * time.Second, Replaced: m.Replaced,
		Adopted: m.Adopted,
	}
	if m.Kind == admin.ServiceAccountCertificate {
		one.Secret, one.Issuer = [32]byte(m.SPKI), [32]byte(m.Issuer)
		return one
	}

	if seal != nil {
		if secret, err := seal.Open(nil, nil, m.Sealed, m.Digest); err == nil && len(secret) == sha256.Size {
			one.Secret = [32]byte(secret)
			return one
		}
	}

	one.Verifier = [32]byte(m.Digest)
	_, _ = rand.Read(one.Secret[:]) // never fails
	return one
}

// Lacks says what a restore cannot recover from this manifest, besides the kinds of records that no manifest holds.
func (m *Manifest) Lacks() []string {
	out := []string{
		"whatever changed after " + m.Made.UTC().Format(time.RFC3339) + "; repeat later revocations of certificates and of access",
	}
	if m.Version == keysOnlyVersion {
		out = append(out, "policies, service accounts and ACME accounts, which manifests of version 1 lack. Only the built-in policies "+
			"will be in force: run chancery apply before clients can reach the CA")
	}
	out = append(out, m.featuresLack()...)
	for _, name := range slices.Sorted(maps.Keys(m.LeftOut)) {
		if why := m.LeftOut[name]; !record.IsLedgersOwn(why) {
			out = append(out, audit.Text("key "+name+": "+why, 200))
		}
	}

	for _, k := range m.WrappedKeys {
		if k.Locked() {
			out = append(out, audit.Text("key "+k.Name+", until a new offline HSM is added and the officers give their shares", 200))
		}
	}

	_, lost := m.RestorableIssuers()
	for _, name := range lost {
		out = append(out, audit.Text("CA "+name+", which is revoked or whose key is not in the backup. Its last CRL is served "+
			"but never renewed; CAs below it that are not revoked continue, and must be replaced before that CRL ends", 300))
	}

	var certificates []string
	unsealed := false
	for _, one := range m.ServiceAccounts {
		if one.Kind == admin.ServiceAccountCertificate {
			certificates = append(certificates, one.Name)
		}
		unsealed = unsealed || one.Kind == admin.ServiceAccountToken && one.Sealed == nil
	}

	if n := len(certificates); n > 0 {
		out = append(out, audit.Text(fmt.Sprintf("the client certificates of %d service accounts; issue new ones for the same keys: %s",
			n, strings.Join(certificates, ", ")), 400))
	}
	if unsealed {
		out = append(out, "AWS access keys and keys of cfssl clients, until their service account has presented its token once")
	}

	return out
}
