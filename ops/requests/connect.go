package requests

import (
	"cmp"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"fmt"
	"strings"
	"time"

	"chancery/acme"
	"chancery/admin"
	"chancery/admin/policy"
	"chancery/audit"
	"chancery/enrol/devices"
	"chancery/hsmstore"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/kms"
	"chancery/signing"
	"chancery/sshca"
)

// Use is what a program is connected for.
type Use string

// The uses.
const (
	Encryption  Use = "encryption" // it encrypts and decrypts
	EncryptOnly Use = "encrypt-only"
	DecryptOnly Use = "decrypt-only"
	Signing     Use = "signing"
	ACME        Use = "acme"
	Devices     Use = "devices" // they enrol by EST or SCEP, and the request makes no credential
	SSH         Use = "ssh"     // an SSH CA with its keys; no credential either
)

// Uses lists them.
var Uses = []Use{Encryption, EncryptOnly, DecryptOnly, Signing, ACME, Devices, SSH}

// PolicyKind returns the kind of [Wish.Provisioner], or "" for a use that makes a credential instead.
func (u Use) PolicyKind() string {
	return map[Use]string{Devices: devices.PolicyKind, SSH: sshca.PolicyKind}[u]
}

// Roles returns those that a program needs for a use of a key.
func (u Use) Roles(key string) (list []admin.Assignment) {
	roles := map[Use][]admin.Role{
		Encryption: {admin.Sealer, admin.Opener}, EncryptOnly: {admin.Sealer}, DecryptOnly: {admin.Opener}, Signing: {admin.Signer},
	}
	for _, role := range roles[u] {
		list = append(list, admin.Assignment{Role: role, Key: key})
	}
	return list
}

// Encrypts reports whether the use is one of an encryption key.
func (u Use) Encrypts() bool { return u == Encryption || u == EncryptOnly || u == DecryptOnly }

// Wish is what somebody wants for a program. Package connect fills in what is left out.
type Wish struct {
	Name string `json:"name"` // of the service account, or of the provisioner
	Use  Use    `json:"use,omitzero"`
	Days int    `json:"days,omitzero"` // that the credential is valid

	Key          string `json:"key,omitzero"` // it is generated if there is none of that name
	Purpose      string `json:"purpose,omitzero"`
	Algorithm    string `json:"algorithm,omitzero"`
	TokenDigest  string `json:"token_digest,omitzero"` // see [admin.TokenDigest]
	AWS          bool   `json:"aws,omitzero"`          // the program needs an AWS access key
	VendorBackup bool   `json:"vendor_backup,omitzero"`

	Domains []string `json:"domains,omitempty"` // and networks, for which the provisioner issues
	Profile string   `json:"profile,omitzero"`

	Provisioner jsontext.Value `json:"provisioner,omitzero"` // for [Devices] and [SSH]: the whole policy
}

// ConnectParameters are those of [admin.ConnectProgram]: a wish, and what it takes on this server.
type ConnectParameters struct {
	admin.Why
	Wish
	Owner    string         `json:"owner"`              // of the credential: the requester
	Generate []string       `json:"generate,omitempty"` // Key, and the key from which AWS access keys are derived
	Policy   jsontext.Value `json:"policy,omitzero"`    // of the key or provisioner; none: it stays as it is

	Replaces  uint64 `json:"replaces,omitzero"`  // with a Provisioner: the entry that put the one of that name into force
	Unchanged bool   `json:"unchanged,omitzero"` // that one is as wished
}

// IsFulfilled reports whether there is nothing to ask for.
func (p ConnectParameters) IsFulfilled() bool { return p.Unchanged && len(p.Generate) == 0 }

// DeviceProvisioner reads the provisioner of the use [Devices].
func (p ConnectParameters) DeviceProvisioner() (*devices.Provisioner, error) {
	return devices.Read(p.Name, p.Provisioner)
}

// ProtocolNames lists the protocols of a provisioner as people write them.
func ProtocolNames(p *devices.Provisioner, separator string) string {
	var names []string
	for _, protocol := range p.Protocols {
		names = append(names, strings.ToUpper(string(protocol)))
	}
	return strings.Join(names, separator)
}

// Lifetime returns how long the credential is valid.
func (p ConnectParameters) Lifetime() time.Duration { return time.Duration(p.Days) * 24 * time.Hour }

// Machine returns the service account, for any use but [ACME], [Devices] and [SSH].
func (p ConnectParameters) Machine() admin.PlannedMachine {
	return admin.PlannedMachine{Name: p.Name, Owner: p.Owner, Token: p.TokenDigest, Roles: p.Use.Roles(p.Key), Lifetime: p.Lifetime()}
}

// Changes returns the policy to put into force, if there is one.
func (p ConnectParameters) Changes() []policy.Change {
	switch {
	case p.Use.PolicyKind() != "" && !p.Unchanged:
		return []policy.Change{{Kind: p.Use.PolicyKind(), Name: p.Name, Document: p.Provisioner}}
	case p.Policy == nil:
		return nil
	case p.Use == ACME:
		return []policy.Change{{Kind: acme.PolicyKind, Name: p.Name, Document: p.Policy}}
	case p.Use == Signing:
		return []policy.Change{{Kind: signing.PolicyKind, Name: p.Key, Document: p.Policy}}
	}
	return []policy.Change{{Kind: kms.PolicyKind, Name: p.Key, Document: p.Policy}}
}

// NewKeys returns the parameters of [admin.GenerateKey] for each key to generate.
func (p ConnectParameters) NewKeys() (list [][]byte, err error) {
	for _, name := range p.Generate {
		key, err := p.newKey(name)
		if err != nil {
			return nil, err
		}
		text, err := json.Marshal(key)
		if err != nil {
			return nil, err
		}
		list = append(list, text)
	}
	return list, nil
}

func (p ConnectParameters) newKey(name string) (admin.KeyParameters, error) {
	key := admin.KeyParameters{Name: name, Purpose: p.Purpose, Algorithm: p.Algorithm}
	if p.Use != SSH {
		if name != p.Key {
			key.Purpose, key.Algorithm = audit.PurposeSecret.String(), keyalg.HMAC256
		}
		return key, nil
	}
	c, err := sshca.Read(p.Name, p.Provisioner)
	if err != nil {
		return key, err
	}
	key.Algorithm = cmp.Or(p.Algorithm, sshca.KeyAlgorithm)
	for _, s := range c.Signers() {
		if s.Key == name {
			key.Purpose = s.Type.Purpose().String()
		}
	}
	return key, nil
}

// KeySpecs returns the keys to generate.
func (p ConnectParameters) KeySpecs() (specs []hsmstore.KeySpec, err error) {
	list, err := p.NewKeys()
	if err != nil {
		return nil, err
	}
	for _, text := range list {
		spec, err := keySpec(text)
		if err != nil {
			return nil, err
		}
		specs = append(specs, spec)
	}
	return specs, nil
}

// AccountKeyAct is what officers sign for the external account key of a new provisioner.
func (p ConnectParameters) AccountKeyAct() string {
	return fmt.Sprintf("create-external-account-key %q of %q for %s", p.Name, p.Owner, p.Lifetime())
}

// Acts returns what officers sign.
func (p ConnectParameters) Acts() (list []string, err error) {
	specs, err := p.KeySpecs()
	if err != nil {
		return nil, err
	}
	for _, spec := range specs {
		list = append(list, spec.Act())
	}
	for _, c := range p.Changes() {
		list = append(list, c.Act())
	}
	switch p.Use {
	case Devices, SSH:
		return list, nil
	case ACME:
		return append(list, p.AccountKeyAct()), nil
	}
	return append(list, p.Machine().Act()), nil
}
