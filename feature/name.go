package feature

import (
	"fmt"
	"slices"
	"strings"

	"chancery/internal/refusal"
)

// Name is how the setting features spells a feature. The empty name stands for what every CA has.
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

// Logins is the part of [Vault] that CI jobs need in order to sign, so [Signing] turns it on too. The setting cannot name it.
const Logins Name = "logins"

// Owner returns the feature that declares n.
func (n Name) Owner() Name {
	if n == Logins {
		return Vault
	}
	return n
}

// Names returns all features, in the order of the manual.
func Names() []Name { return []Name{ACME, Signing, Encryption, Devices, SSH, Vault} }

// ReportOrder returns the features in the order of their findings in the health report, which is released output.
func ReportOrder() []Name { return []Name{Vault, Devices, SSH, ACME, Encryption, Signing} }

// Set says which features are on. In the zero value all are, as in a server without the setting.
type Set struct {
	off []Name
}

// Only returns the set in which these features are on, and no others.
func Only(on ...Name) Set {
	isOn := func(n Name) bool { return slices.Contains(on, n) }
	return Set{off: slices.DeleteFunc(Names(), isOn)}
}

// Parse reads the list of the setting features, in any letter case.
func Parse(list []string) (Set, error) {
	var on []Name
	for _, text := range list {
		name := Name(strings.ToLower(strings.TrimSpace(text)))
		if !slices.Contains(Names(), name) {
			return Set{}, fmt.Errorf("%q is not a feature; write a list of some of %s", refusal.Clip(text), Set{})
		}
		on = append(on, name)
	}
	return Only(on...), nil
}

// Has reports whether a feature is on.
func (s Set) Has(n Name) bool {
	if n == Logins {
		return s.Has(Vault) || s.Has(Signing)
	}
	return !slices.Contains(s.off, n)
}

// On returns the features that are on.
func (s Set) On() []Name {
	return slices.DeleteFunc(Names(), func(n Name) bool { return !s.Has(n) })
}

// Require returns a [*refusal.Error] that names the setting if a feature is off.
func (s Set) Require(n Name) error {
	if s.Has(n) {
		return nil
	}
	return refusal.New(refusal.FeatureOff, "",
		"the feature %s is disabled on this server; to enable it, add it to the setting features and restart the server", n.Owner())
}

// String returns the features that are on as the setting lists them, such as "[acme, signing]".
func (s Set) String() string {
	var names []string
	for _, n := range s.On() {
		names = append(names, string(n))
	}
	return "[" + strings.Join(names, ", ") + "]"
}

// The names of ACME's policies are shared, because ceremony files, the rotation of issuers and the console's lists spell them too.
const (
	ProvisionerPolicy  = "provisioner"
	DefaultProvisioner = "default" // the provisioner exists without a document
)
