package ceremony

import (
	"bytes"
	"testing"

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

func TestLockedBackupOpensOnlyWithAQuorumOfShares(t *testing.T) {
	officers := officertest.New(t)
	holders := officers.UserList.ShareHolders()
	key, wrapped := newKeyObject(logformat.PurposeIssuer), []byte("the wrapped key")

	blob, err := lockBackup(protocol.LockBackup{
		Key: protocol.WrappedKey{Key: key, Blob: wrapped}, HSM: "vault", Officers: holders, Threshold: 2,
	})
	check(t, err)
	locked, err := protocol.ParseLocked(blob)
	check(t, err)
	expect.Equal(t, "whether the wrapped key shows", bytes.Contains(locked.Ciphertext, wrapped), false)
	key.Backup = &protocol.LockedBackup{Blob: blob}

	// unlockWith has a new process try the blob with the shares of the first officers.
	unlockWith := func(n int, o protocol.KeyObject) ([]byte, error) {
		ps := &pinShares{ceremony: &ceremony{}}
		ps.ceremony.setup.Journal = t.TempDir() + "/journal"
		opened, err := ps.newShareKey(protocol.AskShares{Sets: []protocol.ShareSet{locked.Shares}})
		check(t, err)

		for _, officer := range officers.Keys[:n] {
			box, err := locked.Shares.OpenFor(officer.Name, officer, opened.Key)
			check(t, err)
			_, err = ps.acceptShare(protocol.GivenShare{Set: locked.Shares.ID, Box: box})
			check(t, err)
		}
		_, _ = ps.joinShares(struct{}{}) // it fails with too few shares
		return ps.ceremony.unlock(o)
	}

	_, err = unlockWith(1, key)
	expect.Error(t, "one share", err, "needs the officers' shares")

	renamed := key
	renamed.Subject = []byte("another issuer")
	_, err = unlockWith(2, renamed)
	expect.Error(t, "another issuer name", err, "is not that of key")

	got, err := unlockWith(2, key)
	check(t, err)
	expect.Equal(t, "the wrapped key", got, wrapped)

	fewer, stricter := officers.UserList, officers.UserList
	fewer.Officers = holders[:1]
	stricter.Quorum = 3
	stricter.Officers = append(holders[:2:2], quorum.Officer{Name: "new", SPKI: []byte("new")})
	expect.Equal(t, "whether it fits the officers, fewer officers, and a higher quorum",
		[]bool{locked.Fits(officers.UserList), locked.Fits(fewer), locked.Fits(stricter)}, []bool{true, false, false})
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
