package protocol

import (
	"errors"
	"strings"

	"chancery/hsmstore/device"
	"chancery/internal/phrase"
)

// DeviceSettings are what the configuration says about the device behind an HSM. Every child process gets them.
type DeviceSettings struct {
	Profile *device.Profile `json:"profile,omitempty"` // as chancery hsm qualify wrote it
	// Replacement is the serial number of a device to which the vendor's tools have moved the enrolled token's keys, or [AnySerial]. Audit
	// log, journal and signed texts keep using the enrolled number.
	Replacement string        `json:"replacement,omitempty"`
	MLDSA       *device.MLDSA `json:"mldsa,omitempty"` // the vendor's own numbers for ML-DSA; nil: the standard numbers
}

// AnySerial as a replacement accepts any token with the HSM's label. It is for vendors' clusters whose serial number changes.
const AnySerial = "any"

// SharedSerial returns the identifier of a token whose serial number is the same on all tokens of its kind.
func SharedSerial(serial, label string) string { return serial + "/" + label }

// Commands with which a qualification examines a device. They touch throwaway keys only, and need no grant.
const (
	CmdSurvey byte = 45 // nothing -> device.Profile
	CmdMarker byte = 46 // Marker -> whether this process sees it
)

// Marker is a throwaway key that one process stores on the token and another looks for.
type Marker struct {
	Name   [8]byte `json:"name"`
	Store  bool    `json:"store,omitempty"`
	Remove bool    `json:"remove,omitempty"` // the key that this process stored
}

// leftOutPrefix begins the item in a key's list of attributes that names the protections which its device did not accept.
const leftOutPrefix = "without "

// LeftOut returns the item that records those protections in a key's list of attributes, or nothing if there are none.
func LeftOut(without []string) []string {
	if len(without) == 0 {
		return nil
	}
	return []string{leftOutPrefix + strings.Join(without, ", ")}
}

// Remedy says what to do about the error that keeps an HSM down.
func Remedy(hsm string, err error) phrase.Phrase {
	what := phrase.Of("check the HSM, its network and its client service")
	switch {
	case errors.Is(err, ErrSigner):
		what = phrase.Of("start the service chancery-hsm, and read its log")
	case errors.Is(err, ErrForeign):
		what = phrase.Of("reconnect or restore the enrolled token")
	case errors.Is(err, ErrToken):
		what = phrase.Of("reconnect the HSM or restore its token")
	case errors.Is(err, ErrModule):
		what = phrase.Of("repair the PKCS#11 module")
	}
	return phrase.Of("%s; the HSM then returns automatically. For details: chancery doctor --hsm %s", what, hsm)
}

// GivenUp returns the protections that a key's list of attributes records as left out.
func GivenUp(attributes [][]byte) []string {
	for _, item := range attributes {
		if names, ok := strings.CutPrefix(string(item), leftOutPrefix); ok {
			return strings.Split(names, ", ")
		}
	}
	return nil
}
