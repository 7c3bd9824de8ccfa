// Package p11object is what the PKCS #11 agent and the server say to each other about the AES keys, HMAC keys and data objects that
// programs keep in a key family. The JSON of [Attributes] is also in the records of tenant keys, so members keep their names.
package p11object

import (
	"errors"
	"fmt"
	"slices"
	"unicode/utf8"
)

// Limits, in bytes.
const (
	MaxLabel   = 160
	MaxID      = 256
	MaxValue   = 8 << 10 // of a data object
	MaxMessage = 1 << 20
	MaxAAD     = 64 << 10
)

// Kind is what an object is.
type Kind string

// The kinds.
const (
	AES  Kind = "aes"
	HMAC Kind = "hmac"
	Data Kind = "data"
)

// Flag is a boolean attribute that a program chooses. The flag of an action allows that action.
type Flag string

// The flags. Programs set and read the last four, and nothing depends on them.
const (
	Encrypt    Flag = "encrypt"
	Decrypt    Flag = "decrypt"
	Sign       Flag = "sign"
	Verify     Flag = "verify"
	Modifiable Flag = "modifiable"
	Copyable   Flag = "copyable"
	Private    Flag = "private"
	Wrap       Flag = "wrap"
	Unwrap     Flag = "unwrap"
	Derive     Flag = "derive"
)

var defaults = map[Kind]map[Flag]bool{
	AES: {Encrypt: true, Decrypt: true, Sign: false, Verify: false, Modifiable: false, Private: true,
		Copyable: true, Wrap: true, Unwrap: true, Derive: false},
	HMAC: {Encrypt: false, Decrypt: false, Sign: true, Verify: true, Modifiable: false, Private: true,
		Copyable: true, Wrap: false, Unwrap: false, Derive: false},
	Data: {Modifiable: true, Private: true, Copyable: true},
}

// Attributes describe an object.
type Attributes struct {
	Kind        Kind          `json:"kind"`
	Label       string        `json:"label"`
	Size        int           `json:"size"`                  // of the key or the value, in bytes
	ID          []byte        `json:"cka_id,omitempty"`      // CKA_ID of a key, CKA_OBJECT_ID of a data object
	Application string        `json:"application,omitempty"` // of a data object
	Flags       map[Flag]bool `json:"flags,omitempty"`       // the flags that the program has named
}

// Flag returns a flag, and whether objects of this kind have it.
func (a Attributes) Flag(f Flag) (on, exists bool) {
	on, exists = defaults[a.Kind][f]
	if chosen, named := a.Flags[f]; named {
		on = chosen
	}
	return on, exists
}

// Allows reports whether a flag is on.
func (a Attributes) Allows(f Flag) bool {
	on, _ := a.Flag(f)
	return on
}

// Check says why there can be no such object.
func (a Attributes) Check() error {
	for f := range a.Flags {
		if _, exists := a.Flag(f); !exists {
			return fmt.Errorf("an object of the kind %.20q has no flag %.20q", a.Kind, f)
		}
	}

	switch {
	case defaults[a.Kind] == nil:
		return errors.New("the kind must be aes, hmac or data")
	case len(a.Label) > MaxLabel || !utf8.ValidString(a.Label):
		return fmt.Errorf("a label is UTF-8 text of at most %d bytes", MaxLabel)
	case len(a.Application) > MaxLabel || !utf8.ValidString(a.Application):
		return fmt.Errorf("the name of an application is UTF-8 text of at most %d bytes", MaxLabel)
	case len(a.ID) > MaxID:
		return fmt.Errorf("an ID has at most %d bytes", MaxID)
	case a.Kind == AES && !slices.Contains([]int{16, 24, 32}, a.Size):
		return fmt.Errorf("an AES key has 16, 24 or 32 bytes, not %d", a.Size)
	case a.Kind == HMAC && (a.Size < 16 || a.Size > 128):
		return fmt.Errorf("an HMAC key has 16 to 128 bytes, not %d", a.Size)
	case a.Kind == Data && (a.Size < 0 || a.Size > MaxValue):
		return fmt.Errorf("a data object has at most %d bytes", MaxValue)
	}

	return nil
}

// Object is an object that a family keeps.
type Object struct {
	Key string `json:"key"` // the ID of its tenant key
	Attributes
}

// List is the objects of a family, oldest first.
type List struct {
	Objects  []Object `json:"objects"`
	Warnings []string `json:"warnings,omitempty"` // what the caller cannot do in this family
}

// New asks for an object. A data object replaces the object with the same label.
type New struct {
	Family string `json:"family"`
	Attributes
	Value []byte `json:"value,omitempty"` // of a data object
}

// Read asks for the value of a data object.
type Read struct {
	Key string `json:"key"`
}

// Result is a recorded use of an object.
type Result struct {
	Data    []byte `json:"data"`
	Version int    `json:"family_version"`
	Entry   uint64 `json:"entry"` // 0 after a dry run
	Use     int    `json:"use"`
}
