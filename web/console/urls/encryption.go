package urls

import (
	"strconv"
)

type encryptionURLs struct{}

func (encryptionURLs) List() Path             { return join("sealing") }
func (encryptionURLs) Trace() Path            { return join("ciphertexts") }
func (encryptionURLs) Store(name string) Path { return join("key-stores", name) }

// History lists the uses of a ciphertext below an entry; 0: all.
func (encryptionURLs) History(id string, before uint64) Path {
	return join("ciphertexts", id).With("before", cursor(before))
}

// Pending lists what a version has encrypted below an entry.
func (encryptionURLs) Pending(name string, version int, before uint64) Path {
	return joinNamed("sealing", name, "pending").With("version", strconv.Itoa(version), "before", cursor(before))
}

// Proof is the proof of one use, for chancery-verify.
func (encryptionURLs) Proof(done uint64, position int) Path {
	return join("uses", number(done), "proof.json").With("use", strconv.Itoa(position))
}

func (encryptionURLs) Tenants() Path               { return join("tenant-keys") }
func (encryptionURLs) Tenant(id string) Path       { return join("tenant-keys", id) }
func (encryptionURLs) SwitchTenant(id string) Path { return join("tenant-keys", id, "switch") }

// TenantsAfter continues the list of the tenant keys that have a text.
func (encryptionURLs) TenantsAfter(text, id string) Path {
	return join("tenant-keys").With("q", text, "after", id)
}
