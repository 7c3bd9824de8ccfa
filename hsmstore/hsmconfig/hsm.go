// Package hsmconfig says how to reach one HSM: its module, its token, where its PINs come from, and whether a signer has them.
package hsmconfig

import (
	"fmt"
	"regexp"
	"slices"

	"chancery/hsmstore/protocol"
)

// HSM says where one HSM of the cluster is.
type HSM struct {
	Name        string
	Module      string   // path of the vendor's PKCS#11 library; owned by root or by us
	TokenLabel  string   // the token is found by its label, its serial number, or both
	TokenSerial string   // the enrolled serial number: any other token is fenced
	PIN         Secret   // user PIN; nil if the role is offline: officers hold it in shares
	SOPIN       Secret   // SO PIN, for ceremonies only; nil outside them
	Env         []string // KEY=value, set on the HSM's processes only (e.g. SOFTHSM2_CONF)
	JournalPath string   // the worker's own journal
	// maximum sessions that sign at the same time; 0: 64. It starts with 4 and grows while latency, not CPU, is the limit
	Sessions    int
	Reserved    string // pReserved of C_Initialize, for modules that expect settings there (NSS); else ""
	Replication Replication
	Role        protocol.Role
	// WeakUnwrap accepts a module that ignores CKA_UNWRAP_TEMPLATE (NSS): anyone with this HSM's PIN during a ceremony could extract the
	// keys that it is given. The copies on this HSM cannot be modified in ways that SENSITIVE forbids, but can be modified in other ways.
	WeakUnwrap bool
	SplitSO    bool // the SO PIN is held by officers in shares
	// DeviceSO has the vendor's own quorum open the SO role at the device; there is no
	// SO PIN. The token must show CKF_PROTECTED_AUTHENTICATION_PATH.
	DeviceSO bool
	// JournalInParts has the worker close its journal when it is full, so that it can be archived.
	JournalInParts bool

	// PINSource says where PIN would read from now; nil: a rejected PIN is not remembered across starts.
	PINSource   func() protocol.PINSource
	SOPINSource func() protocol.PINSource

	Backup bool    // the token is a backup HSM, and not in the cluster
	Signer *Signer // set for each token of a configuration file
	protocol.DeviceSettings
}

// Replication is how keys get to an HSM.
type Replication string

// The replication methods.
const (
	ReplicateWrap   Replication = "wrap"   // we copy keys, wrapped (the default)
	ReplicateNative Replication = "native" // the vendor's cluster behind the module copies them itself; keys are non-extractable
)

// Validate reports the first setting that is missing or contradicts another.
func (c HSM) Validate() error {
	if err := CheckName("HSM", c.Name); err != nil {
		return err
	}

	knownReplication := slices.Contains([]Replication{"", ReplicateWrap, ReplicateNative}, c.Replication)
	knownRole := slices.Contains([]protocol.Role{protocol.RoleAll, protocol.RoleCheckpoint, protocol.RoleOffline}, c.Role)
	specialCopying := c.Replication == ReplicateNative || c.WeakUnwrap
	onlineSettings := c.PIN != nil || specialCopying
	hasSOPIN := c.SplitSO || c.SOPIN != nil

	switch {
	case c.Module == "":
		return fmt.Errorf("HSM %s: module is missing; give the path of the PKCS#11 library", c.Name)
	case c.TokenLabel == "" && c.TokenSerial == "":
		return fmt.Errorf("HSM %s: token is missing; give its label or serial number", c.Name)
	case c.Role == protocol.RoleOffline && onlineSettings:
		return fmt.Errorf(
			"HSM %s: role offline is for one token whose PIN is stored nowhere; "+
				"its pin is shares, and replication and weak_unwrap do not apply", c.Name)
	case c.PIN == nil && c.Role != protocol.RoleOffline:
		return fmt.Errorf("HSM %s: pin is missing", c.Name)
	case c.JournalPath == "":
		return fmt.Errorf("HSM %s: journal path is missing", c.Name)
	case !knownReplication:
		return fmt.Errorf("HSM %s: replication %q is not known; allowed: wrap, native", c.Name, c.Replication)
	case !knownRole:
		return fmt.Errorf("HSM %s: role %q is not known; allowed: checkpoint, offline, or none for all keys", c.Name, c.Role)
	case c.DeviceSO && hasSOPIN:
		return fmt.Errorf("HSM %s: so_pin must be only one of device, a PIN or shares", c.Name)
	case c.Replacement != "" && c.Replication != ReplicateNative:
		return fmt.Errorf("HSM %s: replacement_serial needs replication: native; replace any other HSM with hsm remove and hsm add",
			c.Name)
	case c.Replacement == protocol.AnySerial && c.TokenLabel == "":
		return fmt.Errorf("HSM %s: replacement_serial: any needs the token's label", c.Name)
	case c.Sessions < 0 || c.Sessions > 1024:
		return fmt.Errorf("HSM %s: sessions must be 0 to 1,024", c.Name)
	}

	return c.ValidateMLDSA()
}

// ValidateMLDSA checks the vendor's numbers for ML-DSA, if there are any.
func (c HSM) ValidateMLDSA() error {
	if c.MLDSA == nil {
		return nil
	}
	if c.Replication != ReplicateNative {
		return fmt.Errorf("HSM %s: mldsa needs replication: native, because keys with vendor-specific numbers cannot be copied", c.Name)
	}
	if err := c.MLDSA.Validate(); err != nil {
		return fmt.Errorf("HSM %s: mldsa: %w", c.Name, err)
	}

	return nil
}

// CheckNew reports why an HSM that is not enrolled yet could not be enrolled, as far as its profile tells.
func (c HSM) CheckNew() error {
	p := c.Profile
	if p == nil || p.NoCopies == "" {
		return nil
	}

	getsCopies := c.Replication == ReplicateWrap && c.Role == protocol.RoleAll
	if getsCopies && !c.WeakUnwrap {
		return fmt.Errorf("%w: HSM %s: its profile says that keys cannot be copied (%s); write replication: native",
			protocol.ErrStanding, c.Name, p.NoCopies)
	}
	return nil
}

var nameShape = regexp.MustCompile(`^[a-z0-9][a-z0-9._-]{0,62}$`)

// CheckName validates key and HSM names: they appear in labels, file names, log lines and acts.
func CheckName(what, name string) error {
	if !nameShape.MatchString(name) {
		return fmt.Errorf("%s name %q: must be 1 to 63 of a-z, 0-9, '.', '_', '-', starting with a letter or digit", what, name)
	}
	return nil
}
