// Package signencrypt is where users use keys themselves: they sign a file, and try encrypting and decrypting. Roles, policies and the
// audit log apply as they do to the API.
package signencrypt

import (
	"context"
	"embed"

	"chancery/admin"
	"chancery/api/rbac"
	"chancery/feature"
	"chancery/kms"
	"chancery/kms/blob"
	"chancery/signing"
	"chancery/web/console/kit"
	"chancery/web/console/services"
	"chancery/web/console/urls"
)

//go:embed *.html texts.*.json
var files embed.FS

var bundle = kit.NewBundle(files)

// Signer signs uploads; *signing.Signer implements it.
type Signer interface {
	List(ctx context.Context) ([]signing.KeyView, error)
	Show(ctx context.Context, name string) (*signing.KeyView, error)
	File(ctx context.Context, o signing.FileOrder, u signing.Upload) (*signing.SignedFile, error)
}

// Cipher encrypts and decrypts; *kms.Service implements it.
type Cipher interface {
	List(ctx context.Context, p admin.Principal) ([]kms.Description, error)
	Encrypt(ctx context.Context, c kms.Caller, key string, plaintext []byte, b blob.Binding) (kms.Result, error)
	Open(ctx context.Context, c kms.Caller, in kms.Ciphertext) (kms.Result, error)
}

// Handlers holds the console handlers of this package.
type Handlers struct {
	*services.Core
	Signer Signer
	Cipher Cipher
}

// Table returns what these handlers add to the console.
func (h *Handlers) Table() kit.Table {
	return kit.Table{
		Bundle: bundle,
		Routes: []kit.Route{
			{
				Path: "/console/sign", Permission: rbac.SignDocuments, Get: h.signPage, Post: h.sign, Upload: true,
				Feature: feature.Signing,
			},
			{
				Path: "/console/encrypt", Permission: rbac.EncryptData, MaxForm: kit.LongForm,
				Feature: feature.Encryption,
				Get:     h.encryptPage, Post: h.encrypt, Fields: []string{"key", "text", "context"},
			},
			{ // a disclosure cannot be revoked
				Path: "/console/decrypt", Permission: rbac.DecryptData, StepUp: true, MaxForm: kit.LongForm,
				Feature: feature.Encryption,
				Get:     h.decryptPage, Post: h.decrypt, Fields: []string{"ciphertext", "context"},
			},
		},
		Unlisted: []kit.MenuItem{
			{Text: "sign.title", IsAction: true, AnyOf: []rbac.Permission{rbac.SignDocuments}, To: urls.Use.Sign("")},
			{Text: "encrypt.title", IsAction: true, AnyOf: []rbac.Permission{rbac.EncryptData}, To: urls.Use.Encrypt("")},
			{Text: "decrypt.title", IsAction: true, AnyOf: []rbac.Permission{rbac.DecryptData}, To: urls.Use.Decrypt()},
		},
	}
}
