package kmsapi

import (
	"chancery/api"
	"chancery/api/rbac"
	"chancery/internal/p11object"
	"chancery/kms"
)

// The operations on encryption keys.
var (
	// Encrypt encrypts `plaintext` with `key`.
	Encrypt = api.Post[Request, Result]("/api/v1/sealing/seal", rbac.EncryptData, api.Cancellable, api.Frequent)
	// GenerateDataKey generates a data key, and encrypts it with `key`.
	GenerateDataKey = api.Post[Request, Result]("/api/v1/sealing/data-key", rbac.EncryptData, api.Cancellable, api.Frequent)
	// Reencrypt encrypts `ciphertext` again with `key`; a different key also needs data.open.
	Reencrypt = api.Post[Request, Result]("/api/v1/sealing/reseal", rbac.EncryptData, api.Cancellable, api.Frequent)
	// Decrypt decrypts `ciphertext`; `key` is optional.
	Decrypt = api.Post[Request, Result]("/api/v1/sealing/open", rbac.DecryptData, api.Cancellable, api.Frequent)
	// DecryptRSA decrypts with an RSA key.
	DecryptRSA = api.Post[DecryptRequest, Result]("/api/v1/sealing/decrypt", rbac.DecryptData, api.Cancellable, api.Frequent)
	// ShowAccessKey returns the AWS access key that stands for the API token of this request.
	ShowAccessKey = api.Get[kms.AccessKey]("/api/v1/sealing/access-key", api.Authenticated)
	// ListKeys lists the encryption and decryption keys that the caller may use or read.
	ListKeys = api.Get[EncryptionKeys]("/api/v1/sealing/keys", api.Authenticated)
	// ShowKey shows a key with its versions and their users.
	ShowKey = api.Get[kms.Description]("/api/v1/sealing/keys/{name}", rbac.ReadKeys)
	// ListPending lists the ciphertexts of a version that have not been re-encrypted.
	ListPending = api.Get[kms.Page]("/api/v1/sealing/keys/{name}/pending", rbac.ReadAuditLog)
	// ShowHistory shows who encrypted and decrypted a ciphertext.
	ShowHistory = api.Get[kms.Page]("/api/v1/sealing/ciphertexts/{id}", rbac.ReadAuditLog)
	// ContentKeys returns content keys and DRM signalling for a packager or a licence server.
	ContentKeys = api.Post[api.Raw, api.Raw]("/api/v1/cpix/{name}", rbac.DecryptData)
)

// The operations of the PKCS #11 agent.
var (
	// ListObjects lists the PKCS #11 objects of a family.
	ListObjects = api.Get[p11object.List]("/api/v1/sealing/objects", api.Authenticated, api.Slow)
	// CreateObject generates a key, or creates or replaces a data object; the caller must be a creator.
	CreateObject = api.Post[p11object.New, p11object.Object]("/api/v1/sealing/objects/create", rbac.EncryptData, api.Cancellable)
	// ReadObject reads the value of a data object.
	ReadObject = api.Post[p11object.Read, p11object.Result]("/api/v1/sealing/objects/read", rbac.DecryptData, api.Cancellable)
	// UseObject computes AES or an HMAC; AES also needs `data.open`.
	UseObject = api.Post[p11object.Use, p11object.Result](
		"/api/v1/sealing/objects/use", rbac.EncryptData, api.Cancellable).UpTo(2 * p11object.MaxMessage)
)

// The operations on tenant keys. Their paths have no name, because names can have slashes.
var (
	// ListTenantKeys lists the tenant keys that the caller may use or read.
	ListTenantKeys = api.Get[TenantKeys]("/api/v1/sealing/tenant-keys", api.Authenticated)
	// ShowTenantKey shows a tenant key, and who asked to use it.
	ShowTenantKey = api.Get[kms.TenantDescription]("/api/v1/sealing/tenant-keys/show", rbac.ReadKeys)
	// CreateTenantKey creates a tenant key; the family must list the caller among its creators.
	CreateTenantKey = api.Post[kms.TenantRequest, kms.TenantDescription](
		"/api/v1/sealing/tenant-keys/create", kms.CreateAct.Permission(), api.Cancellable)
	// RotateTenantKey adds a version to a tenant key; the caller must be a creator.
	RotateTenantKey = api.Post[kms.TenantRequest, kms.TenantDescription](
		"/api/v1/sealing/tenant-keys/rotate", kms.RotateAct.Permission(), api.Cancellable)
	// DestroyTenantKey disables a tenant key and starts its waiting period; the caller must be a creator.
	DestroyTenantKey = api.Post[kms.TenantRequest, kms.TenantDescription](
		"/api/v1/sealing/tenant-keys/destroy", kms.DestroyAct.Permission(), api.Cancellable)
	// DisableTenantKey disables a tenant key.
	DisableTenantKey = api.Post[kms.TenantRequest, kms.TenantDescription](
		"/api/v1/sealing/tenant-keys/disable", kms.DisableAct.Permission(), api.Cancellable)
	// EnableTenantKey enables a tenant key, and cancels its destruction.
	EnableTenantKey = api.Post[kms.TenantRequest, kms.TenantDescription](
		"/api/v1/sealing/tenant-keys/enable", kms.EnableAct.Permission(), api.Cancellable)
	// RecoverTenantKey recovers the lost tenant key that `ciphertext` names.
	RecoverTenantKey = api.Post[kms.TenantRequest, kms.TenantDescription](
		"/api/v1/sealing/tenant-keys/recover", kms.RecoverAct.Permission(), api.Cancellable)
)

// TenantAction is an operation that changes a tenant key.
type TenantAction = api.Action[kms.TenantRequest, kms.TenantDescription]
