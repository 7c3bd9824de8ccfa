package vault_test

import (
	"context"
	"testing"

	"chancery/admin/policy"
	"chancery/enrol/mounts"
	"chancery/sshca"
	"chancery/test/fake/stub"
	"chancery/test/kit/kmstest"
)

// What needs the key of an SSH CA is tested in test/interop, against Vault and OpenSSH.

func inForce(documents ...policy.Document) func(context.Context) (*policy.Set, error) {
	set := policy.NewSet(documents...)
	return func(context.Context) (*policy.Set, error) { return set, nil }
}

func (c *client) setSSHCAs(documents ...policy.Document) {
	c.Backend.SSH = sshca.New(sshca.Config{Policies: stub.Policies(inForce(documents...))})
}

var sshCA = policy.Document{Kind: sshca.PolicyKind, Name: "default", JSON: []byte(`{
	"users": {"roles": {"apps": {"requesters": ["machine:app*"], "principals": ["deploy"], "extensions": ["permit-pty"]},
		"admins": {"requesters": ["officer:*"], "principals": ["root"]}}},
	"hosts": {"path": "signers/hosts", "roles": {"default": {"principals": ["*"]}}}}`)}

func TestSSHSignersAreMounts(t *testing.T) {
	c := newClient(t)
	c.setSSHCAs(sshCA)
	c.read("sys/mounts").Has(200, "data.ssh/.type", "ssh")
	c.read("sys/mounts/signers/hosts").Has(200, "data.type", "ssh")
	c.read("sys/internal/ui/mounts/signers/hosts/sign/default").Has(200, "data.path", "signers/hosts/")
}

func TestSSHRolesAreShownToTheirRequesters(t *testing.T) {
	c := newClient(t)
	c.setSSHCAs(sshCA)
	c.send("LIST", "ssh/roles", "").Is(200, `{"data": {"keys": ["apps"], "key_info": {"apps": {"key_type": "ca"}}}}`)
	c.read("ssh/roles/apps").Is(200, `{"data": {"key_type": "ca", "allow_user_certificates": true, "allow_host_certificates": false,
		"ttl": 28800, "max_ttl": 28800, "principals": ["deploy"], "extensions": ["permit-pty"]}}`)
	c.read("ssh/roles/admins").Is(404, `{"errors": []}`)
	c.send("LIST", "signers/hosts/roles", "").Is(404, `{"errors": []}`)
}

func TestSSHKeysAreSignedOnlyForEnrollers(t *testing.T) {
	c := newClient(t)
	c.setSSHCAs(sshCA)
	const body = `{"public_key": "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEB"}`
	c.send("PUT", "ssh/sign/apps", body).Is(403, failure)
}

func TestEncryptionKeysAndMountsKeepThePathOfAnSSHSigner(t *testing.T) {
	c := newClient(t, kmstest.EncryptionKey("ssh"))
	c.setSSHCAs(sshCA)
	c.read("ssh/data/1").Has(200, "data.metadata.version", 1.0)
	c.read("sys/mounts/ssh/tune").Has(200, "options.version", "2")

	mount := policy.Document{Kind: mounts.PolicyKind, Name: "ssh", JSON: []byte(`{"type": "transit"}`)}
	c.Backend.Mounts = mounts.New(mounts.Config{Policies: stub.Policies(inForce(mount))})
	c.read("sys/mounts").Has(200, "data.ssh/.type", "transit")
	c.send("PUT", "ssh/encrypt/ssh", `{"plaintext": "aGk="}`).Is(200, ciphertext)
}
