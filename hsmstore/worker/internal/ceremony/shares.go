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

	"github.com/cloudflare/circl/secretsharing"
	"github.com/miekg/pkcs11"

	"chancery/admin"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/account"
	"chancery/hsmstore/worker/internal/token"
)

// pinShares combines officers' shares into a PIN, and generates and splits the PIN that replaces it.
type pinShares struct {
	ceremony *ceremony

	key    *ecdh.PrivateKey
	sets   []protocol.ShareSet
	shares [][]secretsharing.Share // by set
	next   string                  // the new PIN
	set    protocol.ShareSet       // its set
	joined *protocol.ShareSet      // whose shares opened the token
}

// shareKey generates the key that shares are sealed to; it lives as long as the process. A set that was not made here is not
// asked for: anyone who can write to the database could have split a PIN of their own, and tokens count wrong ones.
func (ps *pinShares) shareKey(sets []protocol.ShareSet) (out protocol.OpenedForShares, err error) {
	a, err := account.Read(ps.ceremony.open.Account)
	if err != nil {
		return out, err
	}

	var ours []protocol.ShareSet
	for _, set := range sets {
		hash, err := set.Hash()
		if err != nil {
			return out, err
		}
		// neither is known here: split by another node
		if known := a.Split[set.Of]; known.Current == "" && len(known.Drawn) == 0 || hash == known.Current ||
			slices.Contains(known.Drawn, hash) {
			ours, out.Sets = append(ours, set), append(out.Sets, set.ID)
		}
	}

	if len(ours) == 0 {
		return out, protocol.Faultf(protocol.ExitGrant,
			"%w: the shares of the PIN in the database are not those that were made for the token: someone wrote to the database, "+
				"or an older one was restored; no shares were requested", protocol.ErrToken)
	}

	k, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return out, err
	}
	if ps.key, err = k.ECDH(); err != nil {
		return out, err
	}

	ps.sets, ps.shares = ours, make([][]secretsharing.Share, len(ours))
	out.Key, err = x509.MarshalPKIXPublicKey(k.Public())
	return out, err
}

// acceptShare opens a share and checks it against its commitment.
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

		plain, err := admin.Unseal(ps.key, set.CeremonyInfo(), q.Box)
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

		v.Why = ""
		known := false
		for _, old := range ps.shares[i] {
			known = known || old.ID.IsEqual(s.ID)
		}
		if !known {
			ps.shares[i] = append(ps.shares[i], s)
		}
	}

	for i, set := range ps.sets {
		if len(ps.shares[i]) < set.Threshold {
			return v, nil
		}
	}

	v.Enough = true // of every set that may be in force
	return v, nil
}

// joinShares recovers the PIN and logs its user in. Only when a crash interrupted a PIN change are there two sets; then each
// is tried once. A single set may use the token's last attempt: nobody knows that PIN, so nobody else could clear the count.
func (ps *pinShares) joinShares(struct{}) (out protocol.Joined, err error) {
	err = protocol.Faultf(protocol.ExitProtocol, "no shares to combine")
	for i, set := range ps.sets {
		if len(ps.shares[i]) < set.Threshold {
			continue
		}

		pin, user := &ps.ceremony.soPIN, uint(pkcs11.CKU_SO)
		if set.Of == protocol.PINOfUser {
			pin, user = &ps.ceremony.pin, pkcs11.CKU_USER
		}
		if *pin, err = recoverPIN(set, ps.shares[i]); err != nil {
			return out, err
		}

		_, err = ps.ceremony.login(user, len(ps.sets) > 1)
		var f *protocol.Fault
		if err == nil {
			out.Set, ps.joined = set.ID, &set
			err = ps.recordSet("split", set)
			break
		}
		if !errors.As(err, &f) || f.Code != protocol.ExitPIN {
			break
		}
	}

	ps.shares = nil
	return out, err
}

// newShares generates the next PIN.
func (ps *pinShares) newShares(q protocol.NewShares) (set protocol.ShareSet, err error) {
	if err := ps.maySplit(q); err != nil {
		return set, err
	}
	if set, ps.next, err = splitNewPIN(q.Of, q.Member, ps.ceremony.serial, q.Officers, q.Threshold); err != nil {
		return set, err
	}
	ps.set = set
	return set, ps.recordSet("drawn", set)
}

// recordSet records the state of a set in the account.
func (ps *pinShares) recordSet(what string, set protocol.ShareSet) error {
	hash, err := set.Hash()
	if err != nil {
		return err
	}
	a, err := account.Read(ps.ceremony.open.Account)
	if err != nil || what == "split" && a.Split[set.Of].Current == hash {
		return err
	}
	return a.Append("%s %s", strings.TrimSpace(what+" "+string(set.Of)), hash)
}

// maySplit checks the grant: the act itself, or any ceremony that used shares up, which then must not lower the threshold.
// Nor does it take the server's word for who gets a share: officers of the warrant only, or those in force for whom an
// offline member is activated.
func (ps *pinShares) maySplit(q protocol.NewShares) error {
	act := admin.RotateSOPINAct(q.Member, q.Threshold)
	switch {
	case q.Of == protocol.PINOfUser:
		act = admin.AddMemberAct(q.Member, ps.ceremony.serial, string(protocol.RoleOffline))
	case ps.ceremony.open.Device:
		return protocol.DeviceSOError(q.Member)
	}

	if err := ps.ceremony.checkGranted(act); err != nil {
		old := ps.joined
		if old == nil || old.Of != q.Of {
			return err
		}
		if q.Threshold < old.Threshold {
			return protocol.Faultf(protocol.ExitGrant, "%w: %d shares would be enough for the new %s, %d are needed for the current one",
				admin.ErrNotGranted, q.Threshold, q.Of, old.Threshold)
		}
	}

	roster := q.Roster
	if w := ps.ceremony.open.Warrant; w != nil {
		roster = w.Roster
	} else if sealed, err := ps.checkRosterInForce(q); err != nil || !sealed {
		return err
	}

	if least := protocol.MinShares(roster); q.Of == protocol.PINOfUser && q.Threshold < least {
		return protocol.Faultf(protocol.ExitGrant, "%w: %d shares would be enough for the new %s, the officers' quorum is %d",
			admin.ErrNotGranted, q.Threshold, q.Of, least)
	}

	holders := roster.ShareHolders()
	same := func(a, b admin.Officer) bool { return a.Name == b.Name && bytes.Equal(a.SPKI, b.SPKI) }
	for i, o := range q.Officers {
		if !slices.ContainsFunc(holders, func(r admin.Officer) bool { return same(r, o) }) ||
			slices.ContainsFunc(q.Officers[:i], func(r admin.Officer) bool { return r.Name == o.Name }) {
			return protocol.Faultf(protocol.ExitGrant,
				"%w: %s with that key is not a current officer, or is listed twice, and gets no share", admin.ErrNotGranted, o.Name)
		}
	}

	if len(q.Officers) != len(holders) {
		return protocol.Faultf(protocol.ExitGrant, "%w: the shares are for %d officers, but %d current officers have a CLI key",
			admin.ErrNotGranted, len(q.Officers), len(holders))
	}

	return nil
}

// checkRosterInForce checks the roster of an activation, which has no warrant, against the account. The account first learns
// of the rosters that followed the one that it knows. Before the end of genesis there is none to check it against.
func (ps *pinShares) checkRosterInForce(q protocol.NewShares) (sealed bool, err error) {
	a, err := account.Read(ps.ceremony.open.Account)
	if err != nil || !a.Sealed {
		return false, err
	}
	if q.Of != protocol.PINOfUser { // by a process that was started read-only
		return true, protocol.Faultf(protocol.ExitGrant, "%w: genesis is over; a new SO PIN needs the officers' warrant",
			admin.ErrNotGranted)
	}

	learn, err := a.NewRosters(ps.ceremony.open.RosterChain)
	if err == nil {
		err = a.RecordRosters(learn)
	}
	if err != nil {
		return true, err
	}
	if d := q.Roster.Digest(); hex.EncodeToString(d[:]) != a.Roster {
		return true, protocol.Faultf(protocol.ExitGrant, "%w: the officers who are to get shares are not those in force",
			admin.ErrNotGranted)
	}

	return true, nil
}

// rotate changes the PIN (PKCS#11 §5.5, C_SetPIN); the first user PIN of an offline member
// is set by its SO (C_InitPIN).
func (ps *pinShares) rotate(struct{}) (none struct{}, err error) {
	if ps.next == "" {
		return none, protocol.Faultf(protocol.ExitProtocol, "no new PIN was generated")
	}

	pin, user := &ps.ceremony.soPIN, uint(pkcs11.CKU_SO)
	first := false
	if ps.set.Of == protocol.PINOfUser {
		pin, first = &ps.ceremony.pin, ps.joined == nil || ps.joined.Of != protocol.PINOfUser
		if !first {
			user = pkcs11.CKU_USER
		}
	}

	t, err := ps.ceremony.loginAs(user)
	if err != nil {
		return none, err
	}

	if first {
		err = t.Module.InitPIN(t.Session, ps.next)
	} else {
		err = t.Module.SetPIN(t.Session, *pin, ps.next)
	}
	if err != nil {
		return none, token.Classify(fmt.Sprintf("changing the %s of token %s", ps.set.Of, ps.ceremony.serial), err)
	}

	*pin, ps.next = ps.next, ""
	return none, ps.recordSet("split", ps.set)
}
