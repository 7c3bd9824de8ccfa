package ceremony

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"chancery/admin"
	"chancery/audit"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/account"
)

// checkGranted checks that an act is in the grant.
func (c *ceremony) checkGranted(act string) error {
	if !slices.Contains(c.open.Acts, act) {
		return fmt.Errorf("%w: %q is not in the grant of this ceremony", admin.ErrNotGranted, act)
	}
	return nil
}

// mayGenerate checks the grant for key generation: the act is granted and is about this exact key.
func (c *ceremony) mayGenerate(o protocol.KeyObject) error {
	base := admin.GenerateKeyAct(o.Name, o.Purpose.String(), o.Algorithm, o.Subject)
	if o.Act != base && !strings.HasPrefix(o.Act, base+" on ") {
		return fmt.Errorf("%w: %q is not about key %s", admin.ErrNotGranted, o.Act, o.Name)
	}
	return c.checkGranted(o.Act)
}

// mayCopy checks the grant for a copy: the generation of a key covers its copies and backups, a member that joins gets them
// all, and so does a backup recipient. No key goes to an offline member, or leaves it.
func (c *ceremony) mayCopy(w protocol.WrappedKey) error {
	if err := c.letsKeysLeave(); err != nil {
		return err
	}
	if c.mayGenerate(w.Key) == nil {
		if _, on, named := strings.Cut(w.Key.Act, " on "); named && !slices.Contains(strings.Split(on, ","), w.Target) {
			return fmt.Errorf("%w: key %s belongs on %s, not on %s", admin.ErrNotGranted, w.Key.Name, on, w.Target)
		}
		return nil
	}

	for _, act := range []string{
		admin.ImportKeyAct(w.Key.Name, w.Key.Purpose.String(), w.Key.Algorithm, w.Key.Subject, sha256.Sum256(w.Key.SPKI)),
		admin.AddMemberAct(w.Target, w.Serial, ""), admin.RepairKeyAct(w.Key.Name, w.Target), admin.BackupAct(w.Target, w.Serial),
	} {
		if slices.Contains(c.open.Acts, act) {
			return nil
		}
	}

	return fmt.Errorf("%w: a copy of key %s to member %s is not in the grant of this ceremony", admin.ErrNotGranted, w.Key.Name, w.Target)
}

// mayHold refuses a key that is not for the role which the token was bound to.
func (c *ceremony) mayHold(p audit.Purpose) error {
	a, err := account.Read(c.open.Account)
	if err != nil {
		return err
	}
	if !protocol.Role(a.Role).MayHold(p) {
		return fmt.Errorf("%w: the token has the role %s and accepts no keys for %s", admin.ErrNotGranted, a.Role, p)
	}
	return nil
}

// mayBackUp checks the grant for generating KEKs: a backup to this token, its designation, which tries one, or a key
// generation or import, which covers the key's backups. The source exports keys to these KEKs only under its own grant.
func (c *ceremony) mayBackUp(recipient string) error {
	creating := []string{firstWord(admin.GenerateKeyAct("", "", "", nil)), firstWord(admin.ImportKeyAct("", "", "", nil, [32]byte{}))}
	for _, act := range c.open.Acts {
		if act == admin.BackupAct(recipient, c.serial) || act == admin.BackupRecipientAct(recipient, c.serial) ||
			slices.Contains(creating, firstWord(act)) {
			return nil
		}
	}
	return fmt.Errorf("%w: a backup to %s, token %s, is not in the grant of this ceremony", admin.ErrNotGranted, recipient, c.serial)
}

func firstWord(act string) string {
	w, _, _ := strings.Cut(act, " ")
	return w
}

// letsKeysLeave refuses the token of an offline HSM.
func (c *ceremony) letsKeysLeave() error {
	a, err := account.Read(c.open.Account)
	if err != nil {
		return err
	}
	if protocol.Role(a.Role) == protocol.RoleOffline {
		return fmt.Errorf("%w: the token has the role %s: its keys are generated there and stay there", admin.ErrNotGranted, a.Role)
	}
	return nil
}
