// Package device describes how one kind of HSM differs from the standard. A [Profile] is what the device answered when it was
// asked; [Vendor] is what its vendor documents and no question reveals. vendors.go is the only place that tells vendors apart.
//
// A profile is advice, never permission. Keys are still requested with the strict template first and read back afterwards. So a
// wrong or forged profile can neither let a key leave its HSM (promise P5) nor widen its purpose (P8).
package device

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"chancery/hsmstore/protocol/keyalg"
	"chancery/internal/jsondoc"
	"chancery/internal/textfile"
)

// Version is the version of the profiles that this program writes and reads.
const Version = 1

// Profile is what is known about a device. A zero value means that it is unknown, or that there is no limit.
//
// A new key is first requested with the full template. Only if the device refuses that are the listed attributes omitted, and the result is
// always read back. Editing a profile therefore cannot weaken a key on a device that accepts the full template. Key operations refuse the
// profile of another manufacturer or model, and signing ignores it.
type Profile struct {
	Version      int       `json:"version"`
	Qualified    time.Time `json:"qualified,omitzero"` // zero: only what the token and its vendor's documents say
	Kind         string    `json:"kind,omitempty"`     // name of its [Vendor]
	Manufacturer string    `json:"manufacturer"`
	Model        string    `json:"model"`
	Firmware     string    `json:"firmware"`

	RefusesPrivate []string `json:"refuses_private,omitempty"` // attributes of [OptionalPrivate] that a template must not have
	RefusesPublic  []string `json:"refuses_public,omitempty"`  // the same of [OptionalPublic]
	Ignores        []string `json:"ignores,omitempty"`         // attributes that the device accepts and does not keep
	Lacks          []string `json:"lacks,omitempty"`           // algorithms whose keys it cannot generate or use
	NoCopies       string   `json:"no_copies,omitempty"`       // why keys cannot be copied by wrapping

	NewKeys          Visibility `json:"new_keys,omitempty"`
	TokenObjectsOnly bool       `json:"token_objects_only,omitzero"`
	IDBytes          int        `json:"id_bytes,omitzero"`    // how much of a CKA_ID it keeps, if not all
	NameLength       int        `json:"name_length,omitzero"` // of the longest key name that fits into its labels
	Sessions         int        `json:"sessions,omitzero"`    // for all processes together
	Objects          int        `json:"objects,omitzero"`
	Serial           string     `json:"serial,omitempty"` // own, shared, none
	Login            string     `json:"login,omitempty"`  // how the user PIN is written
	SO               string     `json:"so,omitempty"`     // pin, device, none
	IVs              string     `json:"ivs,omitempty"`    // who chooses the IV of AES-GCM: caller, device
}

// Visibility says when a running process sees a key that another process has generated.
type Visibility string

// The visibilities.
const (
	AtOnce       Visibility = "at once"
	Late         Visibility = "late"
	AfterRestart Visibility = "after a restart"
)

// The attributes that a template may do without. The worker enforces the private ones in the device's place.
var (
	OptionalPrivate = []string{"ALLOWED_MECHANISMS", "DECRYPT", "MODIFIABLE", "SIGN_RECOVER", "SUBJECT", "UNWRAP", "WRAP_WITH_TRUSTED"}
	OptionalPublic  = []string{"ENCRYPT", "MODIFIABLE", "PRIVATE", "SUBJECT", "VERIFY", "WRAP"}
)

// Parse reads a profile's file.
func Parse(text []byte) (*Profile, error) {
	var p Profile
	if err := jsondoc.Decode(textfile.Text(text), &p); err != nil {
		return nil, err
	}
	if p.Version != Version {
		return nil, fmt.Errorf("version: this program reads version %d, not %d", Version, p.Version)
	}
	if min(p.IDBytes, p.NameLength, p.Sessions, p.Objects) < 0 {
		return nil, errors.New("id_bytes, name_length, sessions and objects must not be negative")
	}

	for _, member := range []struct {
		name         string
		got, allowed []string
	}{
		{"refuses_private", p.RefusesPrivate, OptionalPrivate},
		{"refuses_public", p.RefusesPublic, OptionalPublic},
		{"new_keys", []string{string(cmp.Or(p.NewKeys, AtOnce))}, []string{string(AtOnce), string(Late), string(AfterRestart)}},
	} {
		for _, v := range member.got {
			if !slices.Contains(member.allowed, v) {
				return nil, fmt.Errorf("%s: %.40q is not one of %s", member.name, v, strings.Join(member.allowed, ", "))
			}
		}
	}

	for _, name := range p.Lacks {
		if _, err := keyalg.ByName(name); err != nil {
			return nil, fmt.Errorf("lacks: %w", err)
		}
	}

	return &p, nil
}

// Text returns the content of a profile's file.
func (p *Profile) Text() ([]byte, error) {
	b, err := json.MarshalIndent(p, "", "  ")
	return append(b, '\n'), err
}

// Has reports whether the device is not known to lack an algorithm. A device that lacks a common one lacks its variants too.
func (p Profile) Has(algorithm string) bool {
	return !slices.Contains(p.Lacks, algorithm) && !keyalg.Among(p.Lacks, algorithm)
}

// Offers reports whether the device can generate keys of an algorithm, as far as that is known.
func (p Profile) Offers(algorithm string) bool {
	return p.Has(algorithm) && p.Vendor().Offers(algorithm)
}

// CheckKey reports why the device could not hold a key.
func (p Profile) CheckKey(name, algorithm string) error {
	switch {
	case !p.Has(algorithm) && algorithm == keyalg.HMAC256:
		return errors.New("the device has no HMAC-256 keys, so it cannot hold encryption keys; choose another HSM")
	case !p.Has(algorithm):
		return fmt.Errorf("the device has no %s keys; choose another algorithm or HSM", algorithm)
	case !p.Vendor().Offers(algorithm):
		offered := strings.Join(p.Vendor().Offered(), ", ")
		return fmt.Errorf("the device has no %s keys; choose one of %s, or another HSM", algorithm, offered)
	case p.NameLength > 0 && len(name) > p.NameLength:
		return fmt.Errorf("the device has room for key names of %d characters, %s has %d; choose a shorter name",
			p.NameLength, name, len(name))
	case p.IDBytes > 0:
		return ShortIDError(p.IDBytes)
	}

	return nil
}

// ShortIDError says that a module does not keep the identifiers by which keys are found.
func ShortIDError(kept int) error {
	return fmt.Errorf("the module does not keep a key's CKA_ID (it shows %d bytes in place of 16), so keys could not be told apart; "+
		"update the module (Yubico's needs 2.4 or later)", kept)
}

// SigningSessions returns how many sessions a worker should sign in; 0: no limit. It takes a quarter, because ceremonies,
// other nodes and the sessions that a killed worker leaves behind count against the same limit.
func (p Profile) SigningSessions() int {
	if p.Sessions == 0 {
		return 0
	}
	return min(max(1, p.Sessions/4), 64)
}

// Line is one fact of a profile, under the name that it has in the file.
type Line struct{ Name, Value string }

// Lines lists what is known, in human-readable form.
func (p Profile) Lines() []Line {
	list := func(items []string) string { return strings.Join(items, ", ") }
	qualified := ""
	if !p.Qualified.IsZero() {
		qualified = p.Qualified.Format(time.DateOnly)
	}

	return slices.DeleteFunc([]Line{
		{"kind", p.Kind}, {"qualified", qualified}, {"refuses_private", list(p.RefusesPrivate)}, {"refuses_public", list(p.RefusesPublic)},
		{"ignores", list(p.Ignores)}, {"lacks", list(p.Lacks)}, {"no_copies", p.NoCopies}, {"new_keys", string(p.NewKeys)},
		{"token_objects_only", strconv.FormatBool(p.TokenObjectsOnly)}, {"id_bytes", strconv.Itoa(p.IDBytes)},
		{"name_length", strconv.Itoa(p.NameLength)}, {"sessions", strconv.Itoa(p.Sessions)}, {"objects", strconv.Itoa(p.Objects)},
		{"serial", p.Serial}, {"login", p.Login}, {"so", p.SO}, {"ivs", p.IVs},
	}, func(l Line) bool { return slices.Contains([]string{"", "0", "false"}, l.Value) })
}
