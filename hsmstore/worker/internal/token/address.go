package token

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/miekg/pkcs11"

	"chancery/hsmstore/device"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/keyalg"
)

// Address says where a token is and what the configuration knows of its device.
type Address struct {
	Module, Reserved string
	Label, Serial    string   // see [FindSlot]
	Others           []string // serial numbers of the other HSMs
	Native           bool
	LabelDecides     bool // Serial is only the server's claim, so it does not find a token with another label
	protocol.DeviceSettings
}

// Open loads the module, finds the token and opens a session on it.
func (a Address) Open() (*Token, pkcs11.TokenInfo, error) {
	m, err := LoadModule(a.Module, a.Reserved)
	if err != nil {
		return nil, pkcs11.TokenInfo{}, err
	}

	t, info, err := a.Find(m)
	if err != nil {
		return nil, info, err
	}
	if t.Session, err = m.OpenSession(t.Slot, pkcs11.CKF_SERIAL_SESSION|pkcs11.CKF_RW_SESSION); err != nil {
		return nil, info, Classify("C_OpenSession", err)
	}

	return t, info, nil
}

// Find returns the token without a session, and with the profile of its device. If the enrolled token is missing, it returns the
// replacement that the configuration file names.
func (a Address) Find(m *pkcs11.Ctx) (*Token, pkcs11.TokenInfo, error) {
	t := &Token{Module: m, User: NoUser, Native: a.Native, OwnMLDSA: a.MLDSA}
	slot, info, err := FindSlot(m, a.Label, a.Serial, a.Others...)
	if errors.Is(err, protocol.ErrToken) && a.allowsReplacement() {
		serial := a.Replacement
		if serial == protocol.AnySerial {
			serial = ""
		}

		// Another HSM's token is never taken for the replacement.
		otherSlot, otherInfo, otherErr := FindSlot(m, a.Label, serial)
		if otherErr == nil && !hasAnySerial(otherInfo, a.Others) {
			slot, info = otherSlot, otherInfo
			t.Replacement = SerialOf(otherInfo)
			err = nil
		}
	}

	// Cards are swapped as a matter of course, as for a backup. So another card means that the enrolled card is unplugged, which needs no
	// operator once it is back.
	if errors.Is(err, protocol.ErrForeign) && device.IsCard(a.Module) {
		err = protocol.Faultf(protocol.ExitToken, "%w: card %s is not inserted, but another card is; to switch to a card that has the "+
			"same keys, set replacement_serial", protocol.ErrToken, a.Serial)
	}
	if err != nil {
		return nil, info, err
	}

	if a.LabelDecides && !sameLabel(info.Label, a.Label) {
		other := fmt.Errorf("%w: token %s has the label %q, and not %q", protocol.ErrForeign, SerialOf(info), info.Label, a.Label)
		return nil, info, &protocol.Fault{Code: protocol.ExitForeign, Err: protocol.Forbidden(other)}
	}

	// A replacement keeps the enrolled serial number, which the journal and the signed texts use.
	t.Slot = slot
	t.Serial = cmp.Or(a.Serial, SerialOf(info))
	t.Vendor = device.VendorOf(a.Module, info.ManufacturerID, info.Model)

	if a.Profile != nil && a.CheckProfile(info) == nil {
		t.Profile = *a.Profile
	} else {
		t.Profile = t.statedProfile(info)
	}

	for _, name := range t.unlistedMLDSA() {
		if t.Profile.Has(name) {
			t.Profile.Lacks = append(slices.Clip(t.Profile.Lacks), name)
		}
	}

	return t, info, nil
}

// allowsReplacement reports whether another device may stand in for the enrolled token. That needs a vendor whose own tools move
// the keys.
func (a Address) allowsReplacement() bool {
	enrolled := a.Serial != ""
	named := a.Replacement != ""
	return a.Native && enrolled && named
}

// CheckProfile refuses a profile that was written for another kind of device.
func (a Address) CheckProfile(info pkcs11.TokenInfo) error {
	p := a.Profile
	if p == nil {
		return nil
	}
	if p.Manufacturer != printable(info.ManufacturerID) || p.Model != printable(info.Model) {
		return protocol.Faultf(protocol.ExitToken,
			"%w: the HSM's profile is that of %s %s, but the token is %s; write a new one with chancery hsm qualify --profile",
			protocol.ErrToken, p.Manufacturer, p.Model, ModelOf(info))
	}
	return nil
}

// printable returns a device's string in a form that survives JSON.
func printable(s string) string { return strings.ToValidUTF8(TrimPadding(s), "?") }

// statedProfile returns the vendor's hints with what the token says about itself without a login.
func (t *Token) statedProfile(info pkcs11.TokenInfo) device.Profile {
	p := t.Vendor.Hints
	p.Version = device.Version
	p.Manufacturer = printable(info.ManufacturerID)
	p.Model = printable(info.Model)
	p.Firmware = fmt.Sprintf("%d.%d", info.FirmwareVersion.Major, info.FirmwareVersion.Minor)

	switch TrimPadding(info.SerialNumber) {
	case "":
		p.Serial = "none"
	case SerialOf(info):
		p.Serial = "own"
	default:
		p.Serial = "shared"
	}

	if info.Flags&pkcs11.CKF_PROTECTED_AUTHENTICATION_PATH != 0 {
		p.SO = "device"
	}

	// Sizes are in bits (PKCS#11 v2.40 §2.3.5); a smaller number than any curve's is in another unit and says nothing.
	ec, err := t.Module.GetMechanismInfo(t.Slot, Mechanism(pkcs11.CKM_EC_KEY_PAIR_GEN, nil))
	limitKnown := err == nil && ec.MaxKeySize >= 256
	for _, a := range slices.Concat(keyalg.All, keyalg.Special) {
		tooLarge := limitKnown && a.Curve != nil && ec.MaxKeySize < uint(a.Curve.Params().BitSize&^63)
		if tooLarge || !t.Vendor.Offers(a.Name) {
			p.Lacks = append(p.Lacks, a.Name)
		}
	}

	return p
}

// Release closes the sessions of a process that is about to exit, if the device has few: a YubiHSM keeps the sessions of a process that
// just exits for 30 seconds. It does not wait for a module that hangs. t may be nil.
func (t *Token) Release() {
	if t == nil {
		return
	}
	if hasPlenty := t.Profile.Sessions == 0 || t.Profile.Sessions > 64; hasPlenty {
		return
	}

	done := make(chan error, 1)
	go func() { done <- t.Module.CloseAllSessions(t.Slot) }()
	select {
	case <-done:
	case <-time.After(500 * time.Millisecond):
	}
}
