package sshca_test

import (
	"context"
	"crypto/ed25519"
	"crypto/mldsa"
	"crypto/rsa"
	"math/big"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"

	"chancery/admin"
	"chancery/api/rbac"
	"chancery/audit"
	"chancery/ca"
	"chancery/sshca"
	"chancery/test/kit/expect"
)

// rsaKey returns a public key whose modulus, a power of two plus one, has the given size.
func rsaKey(bits int) ssh.PublicKey {
	return must(ssh.NewPublicKey(&rsa.PublicKey{N: new(big.Int).SetBit(big.NewInt(1), bits-1, 1), E: 65537}))
}

func mldsaKey() ssh.PublicKey {
	return must(ssh.NewPublicKey(must(mldsa.GenerateKey(mldsa.MLDSA44())).PublicKey()))
}

func fidoKey(application string) ssh.PublicKey {
	point := newKey().PublicKey().(ssh.CryptoPublicKey).CryptoPublicKey().(ed25519.PublicKey)
	wire := struct{ Type, Point, Application string }{ssh.KeyAlgoSKED25519, string(point), application}
	return must(ssh.ParsePublicKey(ssh.Marshal(wire)))
}

func TestSignRefuses(t *testing.T) {
	type request struct {
		*fixture
		caller sshca.Caller
		order  sshca.Order
	}

	for _, c := range []struct {
		name, reason string
		change       func(*request)
	}{
		{"caller without the role", "lacks the role", func(r *request) { r.caller.Assignments[0].Role = rbac.Auditor }},
		{"role for another issuer", "lacks the role", func(r *request) { r.caller.Assignments[0].Issuer = "ssh-host" }},
		{"role for another profile", "lacks the role", func(r *request) { r.caller.Assignments[0].Profile = "other" }},
		{"sign-on without a user name", "gave no user name", func(r *request) { r.caller.User = "" }},
		{"unlisted caller", "among its requesters", func(r *request) { r.caller.Groups = []string{"guests"} }},
		{"unknown role", "has no role", func(r *request) { r.order.Role = "admins" }},
		{"second principal", "does not give the principal root", func(r *request) { r.order.Principals = []string{"jane", "root"} }},
		{"too many principals", "name 1 to 32", func(r *request) { r.order.Principals = slices.Repeat([]string{"jane"}, 33) }},
		{"no principal", "name 1 to 32", func(r *request) { r.editPolicy(`"{user}", "deploy"`, `"*"`) }},
		{"extension beyond the role", "does not have", func(r *request) { r.order.Extensions = []string{"no-touch-required"} }},
		{"long lifetime", "for at most", func(r *request) { r.order.Lifetime += time.Second }},
		{"negative lifetime", "for at most", func(r *request) { r.order.Lifetime = -time.Second }},

		{"certificate as the key", "is not certified", func(r *request) { r.order.Key = r.signUser().Certificate }},
		{"ML-DSA key", "ML-DSA", func(r *request) { r.order.Key = mldsaKey() }},
		{"oversized key", "more than 4096 bytes", func(r *request) { r.order.Key = fidoKey(strings.Repeat("a", 4096)) }},
		{"short RSA key", "2048 to 8192 bits", func(r *request) { r.order.Key = rsaKey(2047) }},
		{"long RSA key", "2048 to 8192 bits", func(r *request) { r.order.Key = rsaKey(8193) }},
		{"RSA key divisible by 3", "modulus", func(r *request) { r.order.Key = rsaKey(2048) }},
		{"blocked key", "has been blocked", func(r *request) { r.block(r.order.Key) }},
		{"revoked key", "the key has been revoked", func(r *request) { r.revokeKey(r.order.Key) }},
		{"software key for verify-required", "FIDO token", func(r *request) {
			r.editPolicy(`"ttl": "1h"`, `"critical_options": ["verify-required"]`)
		}},
		{"unavailable list of blocked keys", "checking the list of blocked keys", func(r *request) {
			r.config.BlockedKey = func(context.Context, [32]byte) (*ca.BlockedKey, error) { return nil, audit.ErrUnavailable }
			r.Service = sshca.New(r.config)
		}},

		{"revoked CA key", "SSH CA is revoked", func(r *request) { r.revokeKey(r.signUser().SignatureKey) }},
		{"missing CA key", "needs the usable key", func(r *request) { r.editPolicy("ssh-user", "missing") }},
		{"CA key for hosts", "has the purpose", func(r *request) {
			r.editPolicy("ssh-host", "other")
			r.editPolicy("ssh-user", "ssh-host")
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := &request{fixture: newFixture(t), order: sshca.Order{Key: newKey().PublicKey(), Lifetime: time.Hour}}
			r.caller.Principal = admin.Principal{
				Kind: admin.ByOIDC, Name: "u-1", User: "jane", Groups: []string{"staff"},
				Assignments: []rbac.Assignment{{Role: rbac.Enroller, Profile: "default"}},
			}
			sign := func() error { return errOf(r.Sign(t.Context(), r.caller, r.signer(sshca.User), r.order)) }
			expect.ErrorIs(t, "the unchanged request", sign(), nil)

			c.change(r)
			r.refuses(c.reason, sign)
		})
	}
}
