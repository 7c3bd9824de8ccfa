package feature

// Name is how the setting features spells a feature.
type Name string

// The features.
const (
	ACME       Name = "acme"
	Signing    Name = "signing"
	Encryption Name = "encryption"
	Devices    Name = "devices"
	SSH        Name = "ssh"
	Vault      Name = "vault"
)
