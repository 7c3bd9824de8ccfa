package ceremony

import (
	"fmt"
	"net"
	"sync/atomic"
	"time"

	"github.com/ThalesGroup/crypto11"
	"github.com/miekg/pkcs11"

	"chancery/hsmstore/protocol"
	"chancery/hsmstore/softhsm/distro"
	"chancery/hsmstore/worker/internal/child"
	"chancery/hsmstore/worker/internal/keyops"
	"chancery/hsmstore/worker/internal/token"
	"chancery/internal/disks"
)

// ceremony is the token, its PINs, and the acts that this process may perform on it.
type ceremony struct {
	process  *child.Process
	setup    protocol.Setup
	address  token.Address
	end      atomic.Pointer[time.Time] // of a guarded process
	opened   bool                      // the first command has come
	keeping  bool                      // the process is the keeper of a PIN, and takes no further command
	open     protocol.OpenCeremony     // the first command; statelog.Accept has verified its acts
	conn     net.Conn                  // to the server
	pin      string                    // the user PIN
	soPIN    string
	serial   string
	c11      *crypto11.Context // for key generation
	tok      *keyops.Token     // for all else; never open together with c11
	surveyor *keyops.Surveyor

	backupKeys map[string]string    // of locked backups whose shares were combined, by the ID of their set
	generated  []protocol.KeyObject // by this process, each with the public key that its generation gave

	// refusesCrypto11 is set if the device refuses crypto11's templates, or may not show a new key as soon as crypto11 asks.
	refusesCrypto11 bool
}

// describeToken logs the SO in if that is wanted, and describes the token.
func (c *ceremony) describeToken() (out protocol.TokenInfo, err error) {
	if c.address.Label == "" && c.address.Serial == "" {
		return out, nil // for a token that is yet to be initialized
	}

	describe := func(t *token.Token, info pkcs11.TokenInfo) error {
		if err := c.address.CheckProfile(info); err != nil {
			return err
		}

		c.refusesCrypto11 = c.setup.Native || t.Vendor.Catalogue != nil || t.Vendor.Card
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
		if distro.IsModule(c.setup.Module) {
			out.Disk, _ = disks.Of(distro.TokenFolder()) // SoftHSM has just read that folder
		}
		return nil
	}

	// Without the SO, the module is closed again: crypto11 may be opened next, and needs exclusive use of it.
	if !c.open.SO {
		err = c.withSlot(describe)
		return out, err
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

	err = describe(t.Token, info)
	return out, err
}

// openCrypto11 opens the token with crypto11, which generates keys.
func (c *ceremony) openCrypto11() (*crypto11.Context, error) {
	if c.c11 != nil {
		return c.c11, nil
	}
	if c.tok != nil {
		return nil, protocol.Faultf(protocol.ExitProtocol, "a ceremony must generate its keys before it copies any")
	}

	if c.pin == "" && c.setup.Guarded() {
		return nil, errNoUserPIN
	}

	// crypto11 is given the slot, because tokens can have the same serial number, or none.
	var slot int
	var state pkcs11.TokenInfo
	err := c.withSlot(func(t *token.Token, info pkcs11.TokenInfo) error {
		slot = int(t.Slot)
		c.serial = t.Serial
		state = info
		return token.SpareLastAttempt(info, pkcs11.CKU_USER)
	})
	if err != nil {
		return nil, err
	}

	err = c.recordedLogin(pkcs11.CKU_USER, state, func() (err error) {
		c.c11, err = crypto11.Configure(&crypto11.Config{Path: c.setup.Module, SlotNumber: &slot, Pin: c.pin, MaxSessions: 4})
		if err != nil {
			return token.Classify("opening the token", err)
		}
		return nil
	})
	return c.c11, err
}

// withSlot loads the module, finds the token without using a PIN, calls use, and finalizes the module. crypto11 cannot do this:
// it neither checks a second property of a token nor reports its serial number.
//
// The library stays loaded until the process exits. PKCS#11 does not require that it survives dlclose, and Google's does not
// (kmsp11/sample/sample.c of GoogleCloudPlatform/kms-integrations).
func (c *ceremony) withSlot(use func(*token.Token, pkcs11.TokenInfo) error) error {
	m, err := token.LoadModule(c.setup.Module, c.setup.Reserved)
	if err != nil {
		return err
	}
	defer m.Finalize()

	t, info, err := c.address.Find(m)
	if err != nil {
		return err
	}

	return use(t, info)
}

// openToken opens the token with miekg/pkcs11, unless it is open. It closes crypto11 first, because a logout would break that
// library's handles permanently.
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

	t, _, err := c.address.Open()
	if err != nil {
		return nil, err
	}

	c.tok = &keyops.Token{Token: t}
	c.serial = t.Serial
	c.surveyor = keyops.NewSurveyor(c.tok)
	return c.tok, nil
}

// loginAs opens the token and logs the user or the SO in. It does not use the token's last attempt, which is left to operators.
func (c *ceremony) loginAs(user uint) (*keyops.Token, error) { return c.login(user, true) }

// login is loginAs for a caller that decides whether to spare the last attempt.
func (c *ceremony) login(user uint, spareLast bool) (*keyops.Token, error) {
	t, err := c.openToken()
	if err != nil {
		return nil, err
	}

	if user == pkcs11.CKU_SO && c.setup.DeviceSO {
		return t, c.loginAtDevice(t)
	}

	// An empty SO PIN is not tried, because the token could count it as a wrong one. Nor is an empty user PIN, if the server may have
	// chosen to leave it out.
	secret := c.pin
	if user == pkcs11.CKU_SO {
		secret = c.soPIN
	}
	switch {
	case secret == "" && user == pkcs11.CKU_SO:
		return nil, protocol.Faultf(protocol.ExitPIN, "%w: this ceremony needs the SO PIN of the HSM", protocol.ErrPIN)
	case secret == "" && c.setup.Guarded():
		return nil, errNoUserPIN
	case t.User == user:
		return t, nil
	}

	info, err := t.Module.GetTokenInfo(t.Slot)
	if err != nil {
		return nil, token.Classify("C_GetTokenInfo", err)
	}
	if spareLast {
		if err := token.SpareLastAttempt(info, user); err != nil {
			return nil, err
		}
	}

	return t, c.recordedLogin(user, info, func() error {
		failure := t.Login(user, secret)
		if c.setup.Guarded() {
			return t.BlamePIN(user, token.CountWrongPINs(info, user), failure)
		}
		return failure
	})
}

var errNoUserPIN = protocol.Faultf(protocol.ExitPIN, "%w: this ceremony needs the user PIN of the HSM", protocol.ErrPIN)

// initToken creates a token in the first empty slot and gives it its user PIN (PKCS#11 §5.5, C_InitToken and C_InitPIN). A
// token of that label is left alone.
func (c *ceremony) initToken(q protocol.InitToken) (struct{}, error) {
	var none struct{}
	m, err := token.LoadModule(c.setup.Module, c.setup.Reserved)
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
		// C_InitToken wipes a token, so only a token that is known to be empty is used.
		info, err := m.GetTokenInfo(s)
		empty := err == nil && info.Flags&pkcs11.CKF_TOKEN_INITIALIZED == 0
		if !empty {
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

// reportWait tells the server, between a command and its reply, that a wait for officers at the device begins or ends.
func (c *ceremony) reportWait(w protocol.DeviceWait) error {
	return protocol.WriteJSON(c.conn, 0, protocol.StatusWaits, w)
}
