package ceremony

import (
	"bytes"
	"crypto/sha256"
	"testing"

	"github.com/miekg/pkcs11"

	"chancery/admin/quorum"
	"chancery/audit/logformat"
	"chancery/hsmstore/internal/officertest"
	"chancery/hsmstore/protocol"
	"chancery/test/kit/expect"
)

func TestOfflineKeyMovesOnlyThroughALockedBackup(t *testing.T) {
	key := newKeyObject(logformat.PurposeIssuer)
	key.Act += " on m1"
	fromBackup := key
	fromBackup.Backup = &protocol.LockedBackup{}

	copied := protocol.WrappedKey{Key: key, Target: "m2", Serial: "2"}
	backedUp := protocol.WrappedKey{Key: key, Target: "m2", Serial: "2", KEK: &protocol.BackupKEK{}}
	restored := protocol.WrappedKey{Key: fromBackup, Target: "m2", Serial: "2"}
	online, offline, backup := quorum.AddHSMAct("m2", "2", ""), quorum.AddHSMAct("m2", "2", "offline"), quorum.BackupAct("m2", "2")

	for name, c := range map[string]struct {
		request   protocol.WrappedKey
		act, want string
	}{
		"a backup of a new key":            {backedUp, key.Act, ""},
		"a later backup":                   {backedUp, backup, ""},
		"a backup to an HSM that joins":    {backedUp, online, notInGrant},
		"a copy to an HSM that joins":      {copied, online, "stay there"},
		"a copy to an offline HSM":         {copied, offline, "stay there"},
		"a copy under the act of a backup": {copied, backup, "stay there"},
		"a restore to an offline HSM":      {restored, offline, ""},
		"a restore to an online HSM":       {restored, online, notInGrant},
		"a restore to a backup HSM":        {restored, backup, notInGrant},
	} {
		g := newGuarded(t, c.act)
		onOfflineHSM(g)
		expect.Outcome(t, name, g.mayCopy(c.request), c.want)
	}
}

func TestBackupIsNotStoredAsACopy(t *testing.T) {
	s := newStage(t, "P-256")
	target := s.wrapperOn(t, s.target, "m2", quorum.BackupAct("m2", "m2"))
	_, err := target.unwrap([]protocol.WrappedKey{{Key: s.key, Target: "m2", Serial: "m2", KEK: &protocol.BackupKEK{}}})
	expect.Error(t, "unwrapping a backup", err, "only by a restore")
}

// withSplitPIN makes a ceremony that of an offline HSM whose PIN needs this many shares, and returns what an honest server claims.
func withSplitPIN(t *testing.T, c *ceremony, threshold int) *protocol.LockBackup {
	c.setup.Role = protocol.RoleOffline
	pin := protocol.ShareSet{Of: protocol.PINOfUser, Threshold: threshold}
	check(t, (&pinShares{ceremony: c}).recordSet("split", pin))
	return &protocol.LockBackup{UserList: c.open.SignedApproval.UserList, PIN: pin}
}

func TestOfflineKeyReachesTheServerOnlyLocked(t *testing.T) {
	s := newStage(t, "P-256")
	source := s.wrapperOn(t, s.source, "m1", quorum.BackupAct("far", "far"))
	far := s.wrapperOn(t, s.target, "far", quorum.BackupAct("far", "far"))
	source.ceremony.setup.Guard.Secret = []byte("this run")
	far.ceremony.setup.Guard.Secret = []byte("this run")
	lock := withSplitPIN(t, source.ceremony, 2)

	open := protocol.OpenBackup{Recipient: "far", Transport: must(source.newTransport(struct{}{})), Types: []uint{pkcs11.CKK_EC}}
	expect.Error(t, "a KEK on an HSM of the cluster", errorOf(far.openBackup(open)), "does not list far as a backup HSM")
	far.ceremony.setup.Backup = true
	kek := must(far.openBackup(open))[0]
	must(source.importKEKs([]protocol.WrappedKEK{kek.Wrapped}))

	request := protocol.WrappedKey{Key: s.key, Target: "far", Serial: "far", KEK: &kek.BackupKEK}
	expect.Error(t, "a backup without a lock", errorOf(source.wrap([]protocol.WrappedKey{request})), "are locked")
	request.Lock = lock
	wrapped := must(source.wrap([]protocol.WrappedKey{request}))
	expect.Equal(t, "whether the blob is locked", protocol.IsLocked(wrapped[0].Blob), true)

	proof := protocol.ProveBackup{Ledger: far.ceremony.open.Ledger, Keys: wrapped, Nonces: [][]byte{make([]byte, 32)}}
	expect.Equal(t, "the failure of its proof", must(far.proveBackup(proof))[0].Why, "")
	far.ceremony.setup.Guard.Secret = []byte("another run")
	expect.Contains(t, "a proof without the signer's secret", must(far.proveBackup(proof))[0].Why, "the backup is damaged")
}

func TestSignerDecidesWhoUnlocksABackup(t *testing.T) {
	g := newGuarded(t, "act")
	honest := withSplitPIN(t, g.ceremony, 3)
	lock := func(q protocol.LockBackup) (protocol.WrappedKey, error) {
		return g.hideOfflineKey(protocol.WrappedKey{Key: newKeyObject(logformat.PurposeIssuer), Lock: &q})
	}

	strangers := protocol.LockBackup{UserList: officertest.New(t).UserList, PIN: honest.PIN}
	locked := must(protocol.ParseLocked(must(lock(strangers)).Blob))
	expect.Equal(t, "whether the officers can unlock it", locked.CanUnlock(g.officers.UserList), true)
	expect.Equal(t, "whether the server's officers can", locked.CanUnlock(strangers.UserList), false)
	expect.Equal(t, "the threshold, with a quorum of 2 and a PIN of 3 shares", locked.Shares.Threshold, 3)

	lower := *honest
	lower.PIN.Threshold = 2
	expect.Error(t, "a lower threshold", errorOf(lock(lower)), "not the shares of the offline HSM's PIN")

	afterUserListChange(g)
	expect.Error(t, "former officers", errorOf(lock(*honest)), "are not those in force")
}

func TestSignerDecidesWhatKindOfHSMReceivesAKey(t *testing.T) {
	copied := protocol.WrappedKey{}
	backedUp := protocol.WrappedKey{KEK: &protocol.BackupKEK{}}
	restored := protocol.WrappedKey{Key: protocol.KeyObject{Backup: &protocol.LockedBackup{}}}

	for name, c := range map[string]struct {
		request  protocol.WrappedKey
		receiver protocol.Voucher
		want     string
	}{
		"a backup to an online HSM":   {backedUp, protocol.Voucher{}, "backups go only to backup HSMs"},
		"a copy to a backup HSM":      {copied, protocol.Voucher{Backup: true}, "backups go only to backup HSMs"},
		"a restore to an online HSM":  {restored, protocol.Voucher{}, "as an offline HSM"},
		"a restore to an offline HSM": {restored, protocol.Voucher{Role: protocol.RoleOffline}, ""},
	} {
		source := newWrapper(newGuarded(t, "act").ceremony)
		source.receivers[1] = &c.receiver
		expect.Outcome(t, name, source.checkBeforeVouching(nil, c.request, 1, 2), c.want)
	}

	g := newGuarded(t, "act")
	asBackup := must(g.vouch(wrappedKEK))
	asBackup.Backup = true
	expect.Error(t, "a voucher that claims a backup HSM", g.checkVoucher(asBackup, wrappedKEK), unvouched)
	asOffline := must(g.vouch(wrappedKEK))
	asOffline.Role = protocol.RoleOffline
	expect.Error(t, "a voucher that claims a role", g.checkVoucher(asOffline, wrappedKEK), unvouched)
}

func TestLockedBackupOpensOnlyAsApprovedAndWithAQuorumOfShares(t *testing.T) {
	g := newGuarded(t, "act")
	g.setup.Guard.Identity = newIdentity(t)
	wrapped := []byte("the wrapped key")
	request := protocol.WrappedKey{Key: newKeyObject(logformat.PurposeIssuer), Blob: wrapped, Lock: withSplitPIN(t, g.ceremony, 2)}
	key, forged := request.Key, request.Key
	key.Backup = &protocol.LockedBackup{Blob: must(g.lock(request)).Blob}
	forged.Backup = &protocol.LockedBackup{Blob: must(g.lock(request)).Blob}

	locked := must(protocol.ParseLocked(key.Backup.Blob))
	expect.Equal(t, "whether the wrapped key shows", bytes.Contains(locked.Ciphertext, wrapped), false)
	g.open.Acts = []string{quorum.UnlockBackupAct(key.Name, quorum.HexHash(sha256.Sum256(key.SPKI)), must(locked.Shares.Hash()))}

	// unlockWith tries a blob after the first officers have given their shares of the approved backup.
	unlockWith := func(n int, o protocol.KeyObject) ([]byte, error) {
		ps := &pinShares{ceremony: g.ceremony}
		opened := must(ps.newShareKey(protocol.AskShares{Sets: []protocol.ShareSet{locked.Shares}}))
		for _, officer := range g.officers.Keys[:n] {
			box := must(locked.Shares.OpenFor(officer.Name, officer, opened.Key))
			must(ps.acceptShare(protocol.GivenShare{Set: locked.Shares.ID, Box: box}))
		}
		_, _ = ps.joinShares(struct{}{}) // it fails with too few shares
		return g.unlock(o)
	}

	expect.Error(t, "one share", errorOf(unlockWith(1, key)), "needs the officers' shares")
	expect.Equal(t, "the wrapped key", must(unlockWith(2, key)), wrapped)

	renamed := key
	renamed.Subject = []byte("another issuer")
	expect.Error(t, "another issuer name", errorOf(unlockWith(2, renamed)), "is not that of key")

	expect.Error(t, "another backup", errorOf(unlockWith(2, forged)), notInGrant)
	ask := protocol.AskShares{Sets: []protocol.ShareSet{must(protocol.ParseLocked(forged.Backup.Blob)).Shares}}
	expect.Error(t, "the shares of another backup", g.send(protocol.CmdShareKey, ask), "not in the grant")

	back := must(g.hideOfflineKey(protocol.WrappedKey{Key: key, Blob: wrapped}))
	expect.Equal(t, "whether the wrapped key shows on its way back", bytes.Contains(back.Blob, wrapped), false)
}

func TestSharesOfABackupDoNotLiftTheEndOfAnActivation(t *testing.T) {
	ps := &pinShares{ceremony: &ceremony{}}
	ps.ceremony.setup.Journal = t.TempDir() + "/journal"
	_, err := ps.newShareKey(protocol.AskShares{Sets: []protocol.ShareSet{{Of: protocol.PINOfUser}}, Minutes: 5})
	check(t, err)

	ps.shares = nil // they have been combined
	_, err = ps.newShareKey(protocol.AskShares{Sets: []protocol.ShareSet{{Of: protocol.PINOfBackup}}})
	expect.Error(t, "asking again", err, "asks for shares once")
}
