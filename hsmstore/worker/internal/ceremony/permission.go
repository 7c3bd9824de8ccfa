package ceremony

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"chancery/admin/quorum"
	"chancery/audit/logformat"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/statelog"
)

// checkGranted checks that an act is among the acts of the Approval, whose signatures statelog.Accept has verified. It does not use the act
// up. The server ensures that an act is carried out once, by admin.Grant.Spend, and a guarded process by [ceremony.useOnce].
func (c *ceremony) checkGranted(act string) error {
	if !slices.Contains(c.open.Acts, act) {
		return fmt.Errorf("%w: %q is not in the grant of this ceremony", quorum.ErrNotGranted, act)
	}
	return nil
}

// mayGenerate checks the grant for key generation: the act is granted and is about this exact key.
func (c *ceremony) mayGenerate(o protocol.KeyObject) error {
	// The act may end with "on" and a list of HSMs, which mayCopy and checkNewKey check.
	onAll := quorum.GenerateKeyAct(o.Name, o.Purpose.String(), o.Algorithm, o.Subject)
	aboutThisKey := o.Act == onAll || strings.HasPrefix(o.Act, onAll+" on ")
	if !aboutThisKey {
		return fmt.Errorf("%w: %q is not about key %s", quorum.ErrNotGranted, o.Act, o.Name)
	}
	return c.checkGranted(o.Act)
}

// mayCopy checks the grant for a copy of a key. Source and target both call it. A key leaves an offline HSM only for a backup,
// and a key in a locked backup goes only to an offline HSM that joins.
func (c *ceremony) mayCopy(w protocol.WrappedKey) error {
	if w.Key.Backup != nil {
		return c.checkGranted(quorum.AddHSMAct(w.Target, w.Serial, string(protocol.RoleOffline)))
	}

	// Only a backup HSM gets a copy that names a KEK, and no HSM stores it; see [wrapper.checkBeforeVouching] and [wrapper.unwrap].
	isBackup := w.KEK != nil
	if !isBackup {
		if err := c.checkNotOffline(); err != nil {
			return err
		}
	}

	// The generation of a key covers its backups. It covers its copies too, unless the act lists the HSMs that may hold it.
	if c.mayGenerate(w.Key) == nil {
		if _, on, named := strings.Cut(w.Key.Act, " on "); named && !isBackup && !slices.Contains(strings.Split(on, ","), w.Target) {
			return fmt.Errorf("%w: key %s belongs on %s, not on %s", quorum.ErrNotGranted, w.Key.Name, on, w.Target)
		}
		return nil
	}

	// The import of a key covers them too. An HSM that joins and a backup recipient may get every key, and a repair covers one key on one
	// HSM.
	acts := []string{
		quorum.ImportKeyAct(w.Key.Name, w.Key.Purpose.String(), w.Key.Algorithm, w.Key.Subject, sha256.Sum256(w.Key.SPKI)),
		quorum.BackupAct(w.Target, w.Serial),
	}
	if !isBackup {
		acts = append(acts, quorum.AddHSMAct(w.Target, w.Serial, ""), quorum.RepairKeyAct(w.Key.Name, w.Target))
	}
	for _, act := range acts {
		if slices.Contains(c.open.Acts, act) {
			return nil
		}
	}

	return fmt.Errorf("%w: a copy of key %s to HSM %s is not in the grant of this ceremony", quorum.ErrNotGranted, w.Key.Name, w.Target)
}

// mayHold refuses a key that is not for the role which the token was bound to.
func (c *ceremony) mayHold(p logformat.Purpose) error {
	role, err := c.role()
	if err != nil {
		return err
	}
	if !role.MayHold(p) {
		return fmt.Errorf("%w: the token has the role %s and accepts no keys for %s", quorum.ErrNotGranted, role, p)
	}
	return nil
}

// role returns the role in the token's state log. The first worker records it there, and an intruder could leave that out, so a guarded
// process also goes by the signer's settings.
func (c *ceremony) role() (protocol.Role, error) {
	a, err := statelog.Read(c.setup.Account())
	if err != nil {
		return "", err
	}
	if a.Role == "" && c.setup.Guarded() {
		return c.setup.Role, nil
	}
	return protocol.Role(a.Role), nil
}

// mayBackUp checks the grant for generating KEKs on a backup recipient. That is allowed for a backup to this token, for its
// designation as a recipient, which tries a backup, and for any key's generation or import, which covers the key's backups. A KEK
// alone exposes nothing: the source wraps keys to it only under its own check, mayCopy.
func (c *ceremony) mayBackUp(recipient string) error {
	if c.setup.Guarded() && !c.setup.Backup {
		return fmt.Errorf("%w: the signer's configuration does not list %s as a backup HSM", quorum.ErrNotGranted, c.setup.HSM)
	}

	creating := []string{firstWord(quorum.GenerateKeyAct("", "", "", nil)), firstWord(quorum.ImportKeyAct("", "", "", nil, [32]byte{}))}
	for _, act := range c.open.Acts {
		backsUpHere := act == quorum.BackupAct(recipient, c.serial)
		designatesThisToken := act == quorum.BackupRecipientAct(recipient, c.serial)
		createsKey := slices.Contains(creating, firstWord(act))
		if backsUpHere || designatesThisToken || createsKey {
			return nil
		}
	}
	return fmt.Errorf("%w: a backup to %s, token %s, is not in the grant of this ceremony", quorum.ErrNotGranted, recipient, c.serial)
}

func firstWord(act string) string {
	w, _, _ := strings.Cut(act, " ")
	return w
}

// checkNotOffline refuses the token of an offline HSM, whose keys are neither copied nor exported.
func (c *ceremony) checkNotOffline() error {
	role, err := c.role()
	if err != nil {
		return err
	}
	if role == protocol.RoleOffline {
		return fmt.Errorf("%w: the token has the role %s: its keys are generated there and stay there", quorum.ErrNotGranted, role)
	}
	return nil
}
