package ceremony

import (
	"fmt"
	"net"

	"github.com/ThalesGroup/crypto11"
	"github.com/miekg/pkcs11"

	"chancery/hsmstore/protocol"
	"chancery/hsmstore/worker/internal/keyops"
	"chancery/hsmstore/worker/internal/token"
)

// ceremony is the token, its PINs, and the acts that this process may perform on it.
type ceremony struct {
	open     protocol.OpenCeremony
	conn     net.Conn // to the store
	pin      string
	soPIN    string
	serial   string
	c11      *crypto11.Context // for key generation
	tok      *keyops.Token     // for all else; never open together with c11
	surveyor *keyops.Surveyor

	refusesCrypto11 bool // the device refuses keys as crypto11 makes them, or may not show them as soon as crypto11 asks
}

func (c *ceremony) address() token.Address {
	o := c.open
	return token.Address{
		Module: o.Module, Reserved: o.Reserved, Label: o.Label, Serial: o.Serial, Native: o.Native, DeviceSettings: o.DeviceSettings,
	}
}

// describeToken logs the SO in if that is wanted, and describes the token.
func (c *ceremony) describeToken() (out protocol.TokenInfo, err error) {
	if c.open.Label == "" && c.open.Serial == "" {
		return out, nil // for a token that is yet to be initialized
	}

	look := func(t *token.Token, info pkcs11.TokenInfo) error {
		if err := c.address().CheckProfile(info); err != nil {
			return err
		}

		c.refusesCrypto11 = c.open.Native || t.Vendor.Catalogue != nil
		list, err := t.Module.GetMechanismList(t.Slot)
		if err != nil {
			return token.Classify("C_GetMechanismList", err)
		}

		out = protocol.TokenInfo{
			Serial:       t.Serial,
			Profile:      t.Profile,
			Label:        info.Label,
			Manufacturer: token.TrimPadding(info.ManufacturerID),
			Model:        token.TrimPadding(info.Model),
			Firmware:     fmt.Sprintf("%d.%d", info.FirmwareVersion.Major, info.FirmwareVersion.Minor),
		}
		out.Mechanisms = token.MechanismNumbers(list)
		return nil
	}

	if !c.open.SO {
		return out, c.withSlot(look) // crypto11 is opened next and needs exclusive use of the module
	}

	t, err := c.openToken()
	if err != nil {
		return out, err
	}

	info, err := t.Module.GetTokenInfo(t.Slot)
	if err != nil {
		return out, token.Classify("C_GetTokenInfo", err)
	}
	if _, err := c.loginAs(pkcs11.CKU_SO); err != nil {
		return out, err
	}

	return out, look(t.Token, info)
}

// openCrypto11 opens the token with crypto11, which generates keys.
func (c *ceremony) openCrypto11() (*crypto11.Context, error) {
	if c.c11 != nil {
		return c.c11, nil
	}
	if c.tok != nil {
		return nil, protocol.Faultf(protocol.ExitProtocol, "a ceremony must generate its keys before it copies any")
	}

	var slot int // tokens can have the same serial number, or none
	err := c.withSlot(func(t *token.Token, info pkcs11.TokenInfo) error {
		slot, c.serial = int(t.Slot), t.Serial
		return token.SpareLastAttempt(info, pkcs11.CKU_USER)
	})
	if err != nil {
		return nil, err
	}

	c.c11, err = crypto11.Configure(&crypto11.Config{Path: c.open.Module, SlotNumber: &slot, Pin: c.pin, MaxSessions: 4})
	if err != nil {
		return nil, token.Classify("opening the token", err)
	}

	return c.c11, nil
}

// withSlot finds the token before the PIN is used: crypto11 neither checks a second property of a token nor reports its
// serial number.
func (c *ceremony) withSlot(see func(*token.Token, pkcs11.TokenInfo) error) error {
	m, err := token.LoadModule(c.open.Module, c.open.Reserved)
	if err != nil {
		return err
	}
	defer m.Destroy()
	defer m.Finalize()

	t, info, err := c.address().Find(m)
	if err != nil {
		return err
	}

	return see(t, info)
}

// openToken opens the token with miekg/pkcs11. crypto11 must be closed: a logout would break its handles forever.
func (c *ceremony) openToken() (*keyops.Token, error) {
	if c.tok != nil {
		return c.tok, nil
	}

	if c.c11 != nil {
		if err := c.c11.Close(); err != nil {
			return nil, token.Classify("closing the context", err)
		}
		c.c11 = nil
	}

	t, _, err := c.address().Open()
	if err != nil {
		return nil, err
	}
	c.tok, c.serial = &keyops.Token{Token: t}, t.Serial
	c.surveyor = keyops.NewSurveyor(c.tok)
	return c.tok, nil
}

// loginAs opens the token for one user, and leaves its last attempt to people.
func (c *ceremony) loginAs(user uint) (*keyops.Token, error) { return c.login(user, true) }

func (c *ceremony) login(user uint, spareLast bool) (*keyops.Token, error) {
	t, err := c.openToken()
	if err != nil {
		return nil, err
	}

	secret := c.pin
	if user == pkcs11.CKU_SO && c.open.Device {
		return t, c.loginAtDevice(t)
	}

	if user == pkcs11.CKU_SO {
		if secret = c.soPIN; secret == "" {
			return nil, protocol.Faultf(protocol.ExitPIN, "%w: this ceremony needs the SO PIN of the member", protocol.ErrPIN)
		}
	}

	if t.User == user {
		return t, nil
	}
	if !spareLast {
		return t, t.Login(user, secret)
	}

	info, err := t.Module.GetTokenInfo(t.Slot)
	if err != nil {
		return nil, token.Classify("C_GetTokenInfo", err)
	}
	if err := token.SpareLastAttempt(info, user); err != nil {
		return nil, err
	}

	return t, t.Login(user, secret)
}

// initToken creates a token in the first empty slot and gives it its user PIN (PKCS#11 §5.5, C_InitToken and C_InitPIN). A
// token of that label is left alone.
func (c *ceremony) initToken(q protocol.InitToken) (struct{}, error) {
	var none struct{}
	m, err := token.LoadModule(c.open.Module, c.open.Reserved)
	if err != nil {
		return none, err
	}
	defer m.Finalize()

	if _, _, err := token.FindSlot(m, q.Label, ""); err == nil {
		return none, nil
	}

	slots, err := m.GetSlotList(true)
	if err != nil {
		return none, token.Classify("listing slots", err)
	}

	for _, s := range slots {
		info, err := m.GetTokenInfo(s)
		if err != nil || info.Flags&pkcs11.CKF_TOKEN_INITIALIZED != 0 {
			continue
		}
		if err := m.InitToken(s, c.soPIN, q.Label); err != nil {
			return none, token.Classify("C_InitToken", err)
		}

		session, err := m.OpenSession(s, pkcs11.CKF_SERIAL_SESSION|pkcs11.CKF_RW_SESSION)
		if err != nil {
			return none, token.Classify("C_OpenSession", err)
		}
		if err := m.Login(session, pkcs11.CKU_SO, c.soPIN); err != nil {
			return none, token.Classify("C_Login of the SO", err)
		}
		if err := m.InitPIN(session, c.pin); err != nil {
			return none, token.Classify("C_InitPIN", err)
		}

		return none, nil
	}

	return none, protocol.Faultf(protocol.ExitToken, "%w: none of %d slots has an empty token", protocol.ErrToken, len(slots))
}

// loginAtDevice logs the SO in by the vendor's quorum. A token that would take a PIN instead is not asked: some count a NULL
// PIN as a failed attempt.
func (c *ceremony) loginAtDevice(t *keyops.Token) error {
	if t.User == pkcs11.CKU_SO {
		return nil
	}

	info, err := t.Module.GetTokenInfo(t.Slot)
	if err != nil {
		return token.Classify("C_GetTokenInfo", err)
	}

	name := fmt.Sprintf("%s, serial number %s", info.Label, token.SerialOf(info))
	if info.Flags&pkcs11.CKF_PROTECTED_AUTHENTICATION_PATH == 0 {
		return protocol.Faultf(protocol.ExitPIN,
			"%w: so_pin says device, but token %s has no login at the device (CKF_PROTECTED_AUTHENTICATION_PATH is not set); "+
				"give so_pin as file:PATH or \"shares:\"", protocol.ErrPIN, name)
	}
	if err := c.reportWait(protocol.DeviceWait{Token: name, Waiting: true}); err != nil {
		return err
	}

	if err := keyops.LoginAtDevice(t); err != nil {
		return err
	}

	return c.reportWait(protocol.DeviceWait{Token: name})
}

// reportWait writes to the store between a command and its reply.
func (c *ceremony) reportWait(w protocol.DeviceWait) error {
	return protocol.WriteJSON(c.conn, 0, protocol.StatusWaits, w)
}
