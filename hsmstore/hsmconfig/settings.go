package hsmconfig

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"os"
	"slices"
	"strings"

	"chancery/hsmstore/device"
	"chancery/hsmstore/protocol"
)

// Settings describe one token in the configuration file. The server and the signer each read them from there.
type Settings struct {
	// Name is the name by which commands and the console know this HSM.
	Name string `yaml:"name"`

	// URI specifies the vendor's PKCS #11 library and the token in it, as an RFC 7512 URI with `token` or `serial`. Slot attributes are
	// refused.
	URI string `yaml:"uri"`

	// Module is the path of the PKCS #11 library. Use it together with `token`, instead of `uri`.
	Module string `yaml:"module"`

	// Token is the label of the token.
	Token string `yaml:"token"`

	// PIN is the user PIN, which is needed to sign. It is a secret reference, or `"shares:"` for an offline HSM. With a separate signer,
	// `credential:NAME` is the file `/etc/chancery/pins/NAME`.
	PIN string `yaml:"pin"`

	// SOPIN is the security officer (SO) PIN, which is needed only to create and copy keys. It is a reference to a secret that the
	// running server must not be able to read. Write `"shares:"` if the officers hold the PIN in M-of-N shares, or `device` if the
	// vendor's own quorum replaces it. It is not needed with native replication or `weak_unwrap`.
	SOPIN string `yaml:"so_pin"`

	// Env holds environment variables for the process that loads the library, such as `SOFTHSM2_CONF`. The server can read them, so
	// they must contain no secret.
	Env map[string]string `yaml:"env"`

	// Replication specifies how keys get onto this HSM. With `wrap`, Chancery copies them in encrypted form. With `native`, the vendor
	// replicates them, or they cannot leave the device. Default: `wrap`.
	Replication string `yaml:"replication,omitempty"`

	// Role restricts the HSM, and cannot be changed later. With `checkpoint`, it holds only a key that signs the audit log. With
	// `offline`, it signs only while officers have activated it, as for a root CA. Without a role, it holds keys of all kinds.
	Role string `yaml:"role,omitempty"`

	// CopiedElsewhere states that you copy the files of this backup HSM to another site, also after each new key. Without it, a SoftHSM
	// token on the CA's own disk does not count as a backup. It has no effect in `hsm.members`. Default: `false`.
	CopiedElsewhere bool `yaml:"copied_elsewhere,omitempty"`

	// Counts is a file with the HSM's own signature counts, which the server compares with the audit log every minute. The help of
	// `chancery audit surplus` describes the file.
	Counts string `yaml:"counts,omitempty"`

	// Sessions is the largest number of sessions that sign at the same time. The device's profile or the token's own limit can lower
	// the default. Default: `64`.
	Sessions int `yaml:"sessions,omitempty"`

	// Reserved is text that is passed to the library's C_Initialize as pReserved. NSS takes its configuration that way.
	Reserved string `yaml:"reserved,omitempty"`

	// WeakUnwrap accepts a library that cannot restrict the attributes of the keys that it unwraps (CKA_UNWRAP_TEMPLATE), such as NSS.
	// Default: `false`.
	WeakUnwrap bool `yaml:"weak_unwrap,omitempty"`

	// Profile is the file in which `chancery hsm qualify` has recorded the device's quirks and limits. See docs/hsms/README.md.
	Profile string `yaml:"profile,omitempty"`

	// ReplacementSerial is the serial number of the device that now holds the keys, after the device of a native HSM was replaced. It
	// can also be `any`.
	ReplacementSerial string `yaml:"replacement_serial,omitempty"`

	// MLDSA is for a native HSM that offers ML-DSA under the vendor's own numbers instead of those of PKCS #11 3.2. Copy the numbers
	// from the vendor's header file.
	MLDSA *device.MLDSA `yaml:"mldsa,omitempty"`
}

// applyProfile reads the HSM's profile, which supplies the replication method unless the configuration file specifies it.
func (s Settings) applyProfile(to *HSM) error {
	if s.Profile == "" {
		return nil
	}

	text, err := os.ReadFile(s.Profile)
	if err != nil {
		return err
	}
	if to.Profile, err = device.Parse(text); err != nil {
		return fmt.Errorf("%s: %w", s.Profile, err)
	}

	if to.Profile.NoCopies != "" && s.Replication == "" && !s.WeakUnwrap && to.Role != protocol.RoleOffline {
		to.Replication = ReplicateNative
	}

	return nil
}

// SharesPIN says that a PIN is not stored anywhere: officers hold it in shares.
const SharesPIN = "shares:"

// DevicePIN says that there is no SO PIN: the vendor's own quorum, given at the device,
// opens the SO role.
const DevicePIN = "device"

// HSM returns the typed form of Settings, without the path of the journal.
func (s Settings) HSM(pins PINSources) (HSM, error) {
	m := HSM{
		Name:        s.Name,
		Module:      s.Module,
		TokenLabel:  s.Token,
		Replication: Replication(s.Replication),
		Role:        protocol.Role(s.Role),
		Sessions:    s.Sessions,
		Reserved:    s.Reserved,
		WeakUnwrap:  s.WeakUnwrap,
		SplitSO:     s.SOPIN == SharesPIN,
		DeviceSO:    s.SOPIN == DevicePIN,

		Replacement: s.ReplacementSerial,
		MLDSA:       s.MLDSA,
		Env:         s.Environment()}

	if err := s.applyProfile(&m); err != nil {
		return m, fmt.Errorf("profile: %w; chancery hsm qualify --profile writes this file", err)
	}
	if err := m.ValidateMLDSA(); err != nil {
		return m, err
	}
	if err := s.applyURI(&m); err != nil {
		return m, err
	}
	if !slices.Contains([]protocol.Role{protocol.RoleAll, protocol.RoleCheckpoint, protocol.RoleOffline}, m.Role) {
		return m, fmt.Errorf("role %q is unknown; write checkpoint for a token that holds only its checkpoint key, offline for one that "+
			"officers activate, or leave it out", s.Role)
	}

	err := s.applyPINs(&m, pins)
	return m, err
}

// Environment returns the module's variables in the form KEY=value.
func (s Settings) Environment() []string {
	var variables []string
	for _, name := range slices.Sorted(maps.Keys(s.Env)) {
		variables = append(variables, name+"="+s.Env[name])
	}
	return variables
}

// applyURI takes the module and the token from the URI, if a URI is given. An attribute may be in its path, where semicolons separate them,
// or in its query (RFC 7512 §2.3).
func (s Settings) applyURI(to *HSM) error {
	if s.URI == "" {
		return nil
	}

	malformed := errors.New("uri is not a PKCS#11 URI (RFC 7512), e.g. pkcs11:module-path=/usr/lib/softhsm/libsofthsm2.so;token=alpha")
	u, err := url.Parse(s.URI)
	if err != nil {
		return malformed
	}
	path, err := url.ParseQuery(strings.ReplaceAll(u.Opaque, ";", "&"))
	if err != nil {
		return malformed
	}
	if u.Scheme != "pkcs11" {
		return malformed
	}

	attribute := func(name string) string { return cmp.Or(path.Get(name), u.Query().Get(name)) }
	if attribute("pin-value") != "" {
		return errors.New("uri holds a pin-value; refer to the PIN with pin: file:PATH instead of writing it here")
	}

	// Slot numbers can change whenever a module is initialized (RFC 7512 §2.3), so a slot never identifies a token here.
	for _, name := range []string{"slot-id", "slot-description", "slot-manufacturer"} {
		if attribute(name) != "" {
			return fmt.Errorf("uri has %s, which is not supported because slots can change; "+
				"remove it, and name the token with token=LABEL or serial=NUMBER", name)
		}
	}

	to.Module = attribute("module-path")
	to.TokenLabel = attribute("token")
	to.TokenSerial = attribute("serial")
	return nil
}

func (s Settings) applyPINs(to *HSM, pins PINSources) (err error) {
	offline := to.Role == protocol.RoleOffline
	if offline != (s.PIN == SharesPIN) {
		return errors.New("role offline and pin: \"shares:\" must be used together: the PIN of an offline HSM is not stored anywhere; " +
			"its officers hold it in shares")
	}

	if !offline {
		if to.PIN, err = pins.Secret(s.PIN); err != nil {
			return fmt.Errorf("pin: %w", err)
		}
		to.PINSource = func() protocol.PINSource { return protocol.PINSource{Name: s.PIN, Written: pins.Written(s.PIN)} }
	}

	givenByPeople := to.SplitSO || to.DeviceSO
	if s.SOPIN != "" && !givenByPeople {
		if to.SOPIN, err = pins.Secret(s.SOPIN); err != nil {
			return fmt.Errorf("so_pin: %w; or \"shares:\", held by officers, or device, opened by the vendor's own quorum", err)
		}
		to.SOPINSource = func() protocol.PINSource { return protocol.PINSource{Name: s.SOPIN, Written: pins.Written(s.SOPIN)} }
	}
	return nil
}
