package ceremony

import (
	"bytes"
	"crypto/ecdh"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/cloudflare/circl/secretsharing"
	"github.com/miekg/pkcs11"

	"chancery/admin/quorum"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/statelog"
	"chancery/hsmstore/worker/internal/token"
)

// pinShares combines officers' shares into a PIN, and generates and splits the PIN that replaces it.
type pinShares struct {
	ceremony *ceremony

	key     *ecdh.PrivateKey        // to which the officers encrypt their shares
	sets    []protocol.ShareSet     // the sets that may be in force: one, or two after a crash
	shares  [][]secretsharing.Share // the verified shares of each set; nil once they are combined
	nextPIN string                  // the new PIN, until the token has it
	nextSet protocol.ShareSet       // the set of the new PIN
	joined  *protocol.ShareSet      // the set whose PIN the token accepted

	lasts      time.Duration // of the activation that the shares were asked for
	joinedAt   time.Time     // when the shares were combined
	mustRotate bool          // shares were combined, and their PIN is still in force
	newUserPIN bool          // this process has given the token a user PIN that nobody has seen
}

// newShareKey generates the key to which officers encrypt their shares, which is destroyed with this process. It also picks the sets for
// which it accepts shares.
func (ps *pinShares) newShareKey(q protocol.AskShares) (out protocol.OpenedForShares, err error) {
	setup := ps.ceremony.setup
	if err := ps.checkAsk(q); err != nil {
		return out, err
	}

	a, err := statelog.Read(ps.ceremony.setup.Account())
	if err != nil {
		return out, err
	}

	// Only sets that the state log knows are accepted. Anyone who can write to the database could have split a PIN of their own, and would
	// then use up the token's attempts. If the state log knows no set, another node has split the PIN, and all are accepted, except by a
	// guarded process.
	var ours []protocol.ShareSet
	for _, set := range q.Sets {
		hash, err := set.Hash()
		if err != nil {
			return out, err
		}

		// A backup outlasts the state log, so the officers vouch for its set instead.
		if set.Of == protocol.PINOfBackup && !ps.ceremony.namesBackup(hash) {
			return out, fmt.Errorf("%w: the shares of this backup are not in the grant of this ceremony", quorum.ErrNotGranted)
		}

		known := a.Split[set.Of]
		knowsNone := known.Current == "" && len(known.Drawn) == 0
		madeHere := hash == known.Current || slices.Contains(known.Drawn, hash)
		ofOtherNode := knowsNone && !setup.Guarded()
		if madeHere || ofOtherNode || set.Of == protocol.PINOfBackup {
			ours = append(ours, set)
			out.Sets = append(out.Sets, set.ID)
		}
	}

	if len(ours) == 0 {
		return out, protocol.Faultf(protocol.ExitGrant,
			"%w: the shares of the PIN in the database are not those that were made for the token: someone wrote to the database, "+
				"or an older one was restored; no shares were requested", protocol.ErrToken)
	}

	k, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return out, fmt.Errorf("generating the key for shares: %w", err)
	}
	if ps.key, err = k.ECDH(); err != nil {
		return out, fmt.Errorf("converting the key for shares: %w", err)
	}

	ps.sets = ours
	ps.shares = make([][]secretsharing.Share, len(ours))
	ps.lasts = time.Duration(q.Minutes) * time.Minute
	if out.Key, err = x509.MarshalPKIXPublicKey(k.Public()); err != nil {
		return out, fmt.Errorf("encoding the key for shares: %w", err)
	}

	offered := protocol.OfferedKey{Use: protocol.UseForShares(ours[0].Of), HSM: setup.HSM, Minutes: q.Minutes, SPKI: out.Key}
	if ours[0].Of == protocol.PINOfBackup { // it has the name of the lost HSM
		offered.HSM = ours[0].HSM
	}
	out.Endorsement, err = setup.Guard.Endorse(offered)
	return out, err
}

// checkAsk requires the sets to be of one PIN, and an activation to have a duration. A process asks once, because the officers agree
// to that duration with their shares.
func (ps *pinShares) checkAsk(q protocol.AskShares) error {
	// The shares of a backup key may follow those of the SO PIN, which has no duration.
	backupAfterSO := len(q.Sets) == 1 && q.Sets[0].Of == protocol.PINOfBackup && ps.shares == nil && ps.lasts == 0
	if ps.key != nil && !backupAfterSO {
		return protocol.Faultf(protocol.ExitProtocol, "a ceremony asks for shares once")
	}

	// Each set costs the token an attempt, unless it is the set in force.
	twice := len(q.Sets) == 2 && q.Sets[0].ID == q.Sets[1].ID
	if len(q.Sets) > 2 || twice {
		return protocol.Faultf(protocol.ExitProtocol, "a PIN has one set of shares, or two after a crash")
	}

	inRange := q.Minutes > 0 && q.Minutes <= int(protocol.MaxActivation/time.Minute)
	for _, set := range q.Sets {
		activates := set.Of == protocol.PINOfUser
		if set.Of != q.Sets[0].Of || activates != inRange {
			return protocol.Faultf(protocol.ExitProtocol, "shares are either those of the SO PIN, or for an activation of limited time")
		}
	}
	return nil
}

// acceptShare decrypts a share and checks it against the commitments. A bad share is reported in the verdict and not as an error,
// so that it does not end the ceremony for the other officers.
func (ps *pinShares) acceptShare(q protocol.GivenShare) (v protocol.ShareVerdict, _ error) {
	if ps.key == nil {
		return v, protocol.Faultf(protocol.ExitProtocol, "a share arrived before the key that opens it")
	}
	if ps.shares == nil {
		v.Why = "the ceremony already has its shares"
		return v, nil
	}

	v.Why = "it belongs to no split of this PIN"
	for i, set := range ps.sets {
		if set.ID != q.Set {
			continue
		}

		plain, err := quorum.Unseal(ps.key, set.CeremonyInfo(), q.Box)
		if err != nil {
			v.Why = err.Error()
			continue
		}

		s, err := decodeShare(plain)
		clear(plain)
		if err == nil {
			err = verifyShare(set, s)
		}
		if err != nil {
			v.Why = err.Error()
			continue
		}

		// A share that is given twice counts once.
		v.Why = ""
		known := slices.ContainsFunc(ps.shares[i], func(old secretsharing.Share) bool { return old.ID.IsEqual(s.ID) })
		if !known {
			ps.shares[i] = append(ps.shares[i], s)
		}
	}

	// It is not known which set is in force, so each must have enough shares.
	for i, set := range ps.sets {
		if len(ps.shares[i]) < set.Threshold {
			return v, nil
		}
	}

	v.Enough = true
	return v, nil
}

// pinOf returns where the process keeps one of the token's two PINs, and the CKU_ type that logs in with it.
func (c *ceremony) pinOf(of protocol.PINOf) (pin *string, user uint) {
	if of == protocol.PINOfUser {
		return &c.pin, pkcs11.CKU_USER
	}
	return &c.soPIN, pkcs11.CKU_SO
}

// joinShares recovers the PIN and logs in with it. There are two sets only if a crash interrupted a change of the PIN, and then
// each is tried once.
func (ps *pinShares) joinShares(struct{}) (out protocol.Joined, err error) {
	err = protocol.Faultf(protocol.ExitProtocol, "no shares to combine")
	for i, set := range ps.sets {
		if ps.shares == nil || len(ps.shares[i]) < set.Threshold {
			continue
		}

		if set.Of == protocol.PINOfBackup {
			out.Set = set.ID
			var secret string
			secret, err = recoverPIN(set, ps.shares[i])
			ps.ceremony.backupKeys = map[string]string{set.ID: secret}
			break
		}

		pin, user := ps.ceremony.pinOf(set.Of)
		if *pin, err = recoverPIN(set, ps.shares[i]); err != nil {
			return out, err
		}

		// A single set may use the token's last attempt: no person knows that PIN, so nobody could log in to clear the count.
		// In a guarded process it must be known to be in force, because an intruder can have a set drawn that never is.
		spareLast := len(ps.sets) > 1 || ps.isOnlyDrawn(set)
		if _, err = ps.ceremony.login(user, spareLast); err == nil {
			// The login shows which set is in force, which a crash may have kept from the state log.
			out.Set = set.ID
			ps.joined = &set
			ps.joinedAt = time.Now()
			ps.mustRotate = true
			err = ps.recordSet("split", set)
			break
		}

		var f *protocol.Fault
		if wrongPIN := errors.As(err, &f) && f.Code == protocol.ExitPIN; !wrongPIN {
			break
		}
	}

	ps.shares = nil
	return out, err
}

// isOnlyDrawn reports whether a guarded process cannot tell from the state log that a set is in force.
func (ps *pinShares) isOnlyDrawn(set protocol.ShareSet) bool {
	if !ps.ceremony.setup.Guarded() {
		return false
	}

	hash, err := set.Hash()
	if err != nil {
		return true
	}
	a, err := statelog.Read(ps.ceremony.setup.Account())
	if err != nil {
		return true
	}
	return a.Split[set.Of].Current != hash
}

// newShares generates and splits the next PIN. The token keeps its old PIN until the server has stored the shares and sends
// CmdRotate.
func (ps *pinShares) newShares(q protocol.NewShares) (set protocol.ShareSet, err error) {
	if err := ps.maySplit(q); err != nil {
		return set, err
	}
	if set, ps.nextPIN, err = splitNewPIN(q.Of, q.HSM, ps.ceremony.serial, q.Officers, q.Threshold); err != nil {
		return set, err
	}

	// The state log must know the set before its PIN can come into force, or newShareKey would refuse it after a crash.
	ps.nextSet = set
	return set, ps.recordSet("drawn", set)
}

// recordSet records in the state log that a set was generated (what is "drawn"), or that it is in force ("split").
func (ps *pinShares) recordSet(what string, set protocol.ShareSet) error {
	hash, err := set.Hash()
	if err != nil {
		return err
	}
	a, err := statelog.Read(ps.ceremony.setup.Account())
	if err != nil {
		return err
	}
	if what == "split" && a.Split[set.Of].Current == hash {
		return nil
	}

	return a.Append("%s %s", strings.TrimSpace(what+" "+string(set.Of)), hash)
}

// maySplit checks that this ceremony may replace the PIN, and that the new shares go to exactly the current officers. Otherwise
// anyone who can write to the database could have a PIN split among keys of their own.
func (ps *pinShares) maySplit(q protocol.NewShares) error {
	if err := ps.ceremony.checkOwnName(q.HSM); err != nil {
		return err
	}

	setup := ps.ceremony.setup
	act := quorum.RotateSOPINAct(q.HSM, q.Threshold)
	switch {
	case q.Of != protocol.PINOfUser && q.Of != protocol.PINOfSO:
		return protocol.Faultf(protocol.ExitProtocol, "a token has no PIN %.20q", q.Of)
	case q.Of == protocol.PINOfUser && setup.Guarded() && setup.Role != protocol.RoleOffline:
		return fmt.Errorf("%w: only the user PIN of an offline HSM is split", quorum.ErrNotGranted)
	case q.Of == protocol.PINOfUser:
		act = quorum.AddHSMAct(q.HSM, ps.ceremony.serial, string(protocol.RoleOffline))
	case setup.DeviceSO:
		return protocol.DeviceSOError(q.HSM)
	}

	// The first user PIN of an offline HSM opens it without any shares, so its act is valid only once.
	if q.Of == protocol.PINOfUser && ps.ceremony.checkGranted(act) == nil {
		if err := ps.ceremony.useOnce(act); err != nil {
			return err
		}
	}

	// A ceremony that has combined the shares of this PIN must replace them, and needs no act for that. But then it must not
	// lower the threshold.
	if err := ps.ceremony.checkGranted(act); err != nil {
		old := ps.joined
		if old == nil || old.Of != q.Of {
			return err
		}
		if q.Threshold < old.Threshold {
			return protocol.Faultf(protocol.ExitGrant, "%w: %d shares would be enough for the new %s, %d are needed for the current one",
				quorum.ErrNotGranted, q.Threshold, q.Of, old.Threshold)
		}
	}

	// The shares go to the officers in force. Without a signed approval they are the server's claim, which must match the state log.
	userList := q.UserList
	if w := ps.ceremony.open.SignedApproval; w != nil {
		var err error
		if userList, err = ps.ceremony.userListInForce(w.UserList, q.UserList); err != nil {
			return err
		}
	} else {
		sealed, err := ps.checkUserListInForce(q)
		if err != nil {
			return err
		}
		if !sealed {
			return nil // during genesis there is nothing to check the officers against
		}
	}

	// The shares of a user PIN activate an offline HSM without a vote, so it must take as many officers as a vote does.
	if least := protocol.MinShares(userList); q.Of == protocol.PINOfUser && q.Threshold < least {
		return protocol.Faultf(protocol.ExitGrant, "%w: %d shares would be enough for the new %s, the officers' quorum is %d",
			quorum.ErrNotGranted, q.Threshold, q.Of, least)
	}

	holders := userList.ShareHolders()
	same := func(a, b quorum.Officer) bool { return a.Name == b.Name && bytes.Equal(a.SPKI, b.SPKI) }
	for i, o := range q.Officers {
		onUserList := slices.ContainsFunc(holders, func(r quorum.Officer) bool { return same(r, o) })
		listedTwice := slices.ContainsFunc(q.Officers[:i], func(r quorum.Officer) bool { return r.Name == o.Name })
		if !onUserList || listedTwice {
			return protocol.Faultf(protocol.ExitGrant,
				"%w: %s with that key is not a current officer, or is listed twice, and gets no share", quorum.ErrNotGranted, o.Name)
		}
	}

	// Nor may an officer be left out.
	if len(q.Officers) != len(holders) {
		return protocol.Faultf(protocol.ExitGrant, "%w: the shares are for %d officers, but %d current officers have a CLI key",
			quorum.ErrNotGranted, len(q.Officers), len(holders))
	}

	return nil
}

// userListInForce returns the user list of the signed approval, or the server's user list if users were added since and the state log
// confirms that.
func (c *ceremony) userListInForce(ofSignedApproval, claimed quorum.UserList) (quorum.UserList, error) {
	a, err := statelog.Read(c.setup.Authority())
	if err != nil {
		return quorum.UserList{}, err
	}

	if a.UserList == "" { // the state log knows no other user list
		return ofSignedApproval, nil
	}

	for _, userList := range []quorum.UserList{ofSignedApproval, claimed} {
		if userList.Digest() == a.Tenure.InForce() && userList.Check() == nil {
			return userList, nil
		}
	}
	return quorum.UserList{}, protocol.Faultf(protocol.ExitGrant, "%w: the officers who are to get shares are not those in force",
		quorum.ErrNotGranted)
}

// checkUserListInForce checks the user list of an activation, which has no signed approval, against the state log. The state log first
// verifies and records the user lists that followed the user list that it knows. sealed is false during genesis, when nothing is checked.
func (ps *pinShares) checkUserListInForce(q protocol.NewShares) (sealed bool, err error) {
	setup := ps.ceremony.setup
	ofToken, err := statelog.Read(setup.Account())
	if err != nil {
		return false, err
	}
	if !ofToken.Sealed && !setup.Guarded() {
		return false, nil
	}

	// A process that was opened without acts gets this far without a signed approval.
	if q.Of != protocol.PINOfUser {
		return true, protocol.Faultf(protocol.ExitGrant, "%w: genesis is over; a new SO PIN needs the officers' signed approval",
			quorum.ErrNotGranted)
	}

	a, err := statelog.Read(setup.Authority())
	if err != nil {
		return true, err
	}
	learn, err := a.NewUserLists(ps.ceremony.open.UserListChain)
	if err == nil {
		err = a.RecordUserLists(learn)
	}
	if err != nil {
		return true, err
	}

	// The digest covers only 16 bits of the quorum, so the user list must be valid too.
	if d := q.UserList.Digest(); hex.EncodeToString(d[:]) != a.UserList || q.UserList.Check() != nil {
		return true, protocol.Faultf(protocol.ExitGrant, "%w: the officers who are to get shares are not those in force",
			quorum.ErrNotGranted)
	}

	return true, nil
}

// rotate changes the token's PIN to the new PIN (PKCS#11 §5.5, C_SetPIN).
func (ps *pinShares) rotate(struct{}) (none struct{}, err error) {
	if ps.nextPIN == "" {
		return none, protocol.Faultf(protocol.ExitProtocol, "no new PIN was generated")
	}

	// The first user PIN of an offline HSM replaces no PIN that this process knows, so the SO sets it (C_InitPIN).
	pin, user := ps.ceremony.pinOf(ps.nextSet.Of)
	joinedUserPIN := ps.joined != nil && ps.joined.Of == protocol.PINOfUser
	first := ps.nextSet.Of == protocol.PINOfUser && !joinedUserPIN
	if first {
		user = pkcs11.CKU_SO
	}

	t, err := ps.ceremony.loginAs(user)
	if err != nil {
		return none, err
	}

	if first {
		err = t.Module.InitPIN(t.Session, ps.nextPIN)
	} else {
		err = t.Module.SetPIN(t.Session, *pin, ps.nextPIN)
	}
	if err != nil {
		return none, token.Classify(fmt.Sprintf("changing the %s of token %s", ps.nextSet.Of, ps.ceremony.serial), err)
	}

	// A crash here leaves the new set as only drawn. The next joinShares finds out that it is in force.
	*pin = ps.nextPIN
	ps.nextPIN = ""
	ps.newUserPIN = ps.nextSet.Of == protocol.PINOfUser
	if ps.joined != nil && ps.joined.Of == ps.nextSet.Of {
		ps.mustRotate = false
	}
	return none, ps.recordSet("split", ps.nextSet)
}
