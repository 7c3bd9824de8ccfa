package token

import (
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"unsafe"

	"github.com/miekg/pkcs11"

	"chancery/hsmstore/protocol"
)

// reservedPins pins the memory of the arguments that are passed to C_Initialize. It is global because the garbage collector panics when it
// frees a Pinner that still pins something.
var reservedPins runtime.Pinner

// LoadModule checks a PKCS#11 library with [protocol.CheckModule], and only then loads and initializes it. reserved is passed as
// pReserved, from which some modules read their settings.
func LoadModule(module, reserved string) (*pkcs11.Ctx, error) {
	if err := protocol.CheckModule(module); err != nil {
		return nil, &protocol.Fault{Code: protocol.ExitModule, Err: err}
	}

	m := pkcs11.New(module)
	if m == nil {
		return nil, protocol.Faultf(protocol.ExitModule, "%w: %s does not load; is it a PKCS#11 library with all its dependencies?",
			protocol.ErrModule, module)
	}

	var options []pkcs11.InitializeOption
	if reserved != "" {
		b := append([]byte(reserved), 0)
		reservedPins.Pin(&b[0]) // the memory is never unpinned, because a library may keep the pointer
		options = append(options, pkcs11.InitializeWithReserved(unsafe.Pointer(&b[0])))
	}

	if err := m.Initialize(options...); err != nil {
		// A network HSM that cannot be reached fails here, so this counts as a fault of the device and not of the module.
		return nil, protocol.Faultf(protocol.ExitDevice, "C_Initialize of %s: %w", module, err)
	}

	return m, nil
}

// ErrAmbiguousLabel means that several tokens have a label.
var ErrAmbiguousLabel = errors.New("name one by its serial number")

// FindSlot finds the one token with that label and serial number; "" matches any. An enrolled token is known by its serial number alone,
// because anyone who reinitializes a token can give it any label. others are the serial numbers of the other HSMs.
//
// If the enrolled token is missing and another seems to have taken its place, the error wraps [protocol.ErrForeign].
func FindSlot(m *pkcs11.Ctx, label, serial string, others ...string) (uint, pkcs11.TokenInfo, error) {
	slots, err := m.GetSlotList(true)
	if err != nil {
		return 0, pkcs11.TokenInfo{}, Classify("listing slots", err)
	}

	type candidate struct {
		slot uint
		info pkcs11.TokenInfo
	}
	var found []candidate
	var strangers []pkcs11.TokenInfo // the tokens that belong to no HSM

	seen := 0
	for _, s := range slots {
		// A slot that cannot be read must not hide the token in another slot.
		ti, err := m.GetTokenInfo(s)
		if err != nil {
			continue
		}
		if ti.Flags&pkcs11.CKF_TOKEN_INITIALIZED == 0 {
			continue
		}

		seen++
		if serial != "" && !hasSerial(ti, serial) {
			if !hasAnySerial(ti, others) {
				strangers = append(strangers, ti)
			}
			continue
		}

		otherLabel := label != "" && !sameLabel(ti.Label, label)
		if serial == "" && otherLabel {
			continue
		}
		found = append(found, candidate{s, ti})
	}

	// NSS gives one serial number to all its tokens, so there the label must decide.
	if len(found) > 1 && label != "" {
		found = slices.DeleteFunc(found, func(c candidate) bool { return c.info.Label != label })
	}

	// A stranger counts as having taken the enrolled token's place if it has its label, or is the only token there.
	none := pkcs11.TokenInfo{}
	instead := slices.IndexFunc(strangers, func(ti pkcs11.TokenInfo) bool {
		hasLabel := label != "" && sameLabel(ti.Label, label)
		return hasLabel || seen == 1
	})

	switch {
	case len(found) == 1:
		return found[0].slot, found[0].info, nil
	case len(found) > 1:
		return 0, none, protocol.Faultf(protocol.ExitToken, "%w: %d tokens have the label %q; %w",
			protocol.ErrToken, len(found), label, ErrAmbiguousLabel)
	case instead >= 0:
		ti := strangers[instead]
		return 0, none, protocol.Faultf(protocol.ExitForeign,
			"%w: token %q has serial number %s, %s is enrolled; if the HSM was replaced on purpose, add it as a new HSM, "+
				"or for a native HSM that has the same keys set replacement_serial",
			protocol.ErrForeign, ti.Label, SerialOf(ti), serial)
	}

	return 0, none, protocol.Faultf(protocol.ExitToken, "%w: no token with label %q, serial number %q in %d slots",
		protocol.ErrToken, label, serial, len(slots))
}

// sameLabel disregards the name of a card's only PIN, which OpenSC appends to the label before version 0.26 (its commit 259decf65).
func sameLabel(a, b string) bool {
	const pinName = " (UserPIN)"
	return strings.TrimSuffix(a, pinName) == strings.TrimSuffix(b, pinName)
}

// SerialOf returns the identifier under which a token is enrolled. That is its serial number, or its label if it shows none
// (openCryptoki's software token), or both if the number is all zeros, as on every TPM.
func SerialOf(info pkcs11.TokenInfo) string {
	s := TrimPadding(info.SerialNumber)
	switch {
	case s == "":
		return info.Label
	case strings.Trim(s, "0") == "":
		return protocol.SharedSerial(s, info.Label)
	}
	return s
}

// hasSerial reports whether a token is the token enrolled under that number. Earlier versions enrolled the zeros alone.
func hasSerial(info pkcs11.TokenInfo, serial string) bool {
	if serial == "" {
		return false
	}
	return serial == SerialOf(info) || serial == TrimPadding(info.SerialNumber)
}

func hasAnySerial(info pkcs11.TokenInfo, serials []string) bool {
	return slices.ContainsFunc(serials, func(serial string) bool { return hasSerial(info, serial) })
}

// TrimPadding strips the padding from a device's strings: spaces, and NULs from TPMs.
func TrimPadding(s string) string { return strings.Trim(s, " \x00") }

// ModelOf describes a token: manufacturer, model, firmware.
func ModelOf(info pkcs11.TokenInfo) string {
	return fmt.Sprintf("%s %s, firmware %d.%d",
		TrimPadding(info.ManufacturerID), TrimPadding(info.Model), info.FirmwareVersion.Major, info.FirmwareVersion.Minor)
}

// MechanismNumbers returns the CKM_ numbers of a list.
func MechanismNumbers(list []*pkcs11.Mechanism) (out []uint) {
	for _, m := range list {
		out = append(out, m.Mechanism)
	}
	return out
}

// Classify turns an error of a module into the fault that it means for the process (PKCS#11 §5.1). PIN errors are their own
// kind, because they must never be retried.
func Classify(doing string, err error) *protocol.Fault {
	if f, ok := errors.AsType[*protocol.Fault](err); ok {
		return f
	}

	if rv, ok := errors.AsType[pkcs11.Error](err); ok {
		switch rv {
		case pkcs11.CKR_PIN_INCORRECT, pkcs11.CKR_PIN_INVALID, pkcs11.CKR_PIN_LEN_RANGE, pkcs11.CKR_PIN_EXPIRED, pkcs11.CKR_PIN_LOCKED,
			pkcs11.CKR_USER_PIN_NOT_INITIALIZED:
			return protocol.Faultf(protocol.ExitPIN, "%w: %s: %v; correct it before you try again, because a few wrong PINs lock a token",
				protocol.ErrPIN, doing, rv)
		case pkcs11.CKR_TOKEN_NOT_PRESENT, pkcs11.CKR_TOKEN_NOT_RECOGNIZED, pkcs11.CKR_SLOT_ID_INVALID:
			return protocol.Faultf(protocol.ExitToken, "%w: %s: %v", protocol.ErrToken, doing, rv)
		}
	}

	return protocol.Faultf(protocol.ExitDevice, "%s: %w", doing, err)
}

// ReturnCode returns the code of a module in an error, if the error has a code.
func ReturnCode(err error) (pkcs11.Error, bool) {
	var rv pkcs11.Error
	found := errors.As(err, &rv)
	return rv, found
}

// Throttled reports whether rv is a code with which a vendor's cluster answers "try later" to C_SignInit and C_Sign, or with
// which one of its nodes says that it does not know a fresh key yet.
func Throttled(rv pkcs11.Error) bool {
	switch rv {
	case pkcs11.CKR_FUNCTION_FAILED, pkcs11.CKR_HOST_MEMORY, pkcs11.CKR_DEVICE_MEMORY, pkcs11.CKR_SESSION_COUNT,
		pkcs11.CKR_FUNCTION_CANCELED,
		pkcs11.CKR_KEY_HANDLE_INVALID, pkcs11.CKR_OBJECT_HANDLE_INVALID:
		return true
	}
	return rv >= pkcs11.CKR_VENDOR_DEFINED
}
