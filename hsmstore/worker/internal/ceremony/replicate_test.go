package ceremony

import (
	"slices"
	"testing"

	"github.com/miekg/pkcs11"

	"chancery/admin/quorum"
	"chancery/audit/logformat"
	"chancery/hsmstore/device"
	"chancery/hsmstore/internal/officertest"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/worker/internal/keyops"
	"chancery/test/kit/expect"
)

const unvouched = "does not come from an HSM of this signer"

// wrapperOn returns a ceremony of a separate signer on a real token. The name of the HSM is also its serial number.
func (s *stage) wrapperOn(t *testing.T, hsm *keyops.Token, name string, acts ...string) *wrapper {
	g := newGuarded(t, acts...)
	g.tok = hsm
	g.pin = s.pins[hsm]
	g.soPIN = s.soPINs[hsm]
	g.setup.HSM = name
	g.serial = name
	return newWrapper(g.ceremony)
}

// exchangeKEKs prepares a copy, and checks that each side refuses a key that the server has replaced on its way.
func exchangeKEKs(t *testing.T, source, target *wrapper) {
	transport, err := source.newTransport(struct{}{})
	check(t, err)
	_, err = target.newKEKs(protocol.NewKEKs{Transport: protocol.Transport{Modulus: []byte("other"), Voucher: transport.Voucher}})
	expect.Error(t, "another transport key", err, unvouched)

	keks, err := target.newKEKs(protocol.NewKEKs{Transport: transport, Types: []uint{pkcs11.CKK_EC}})
	check(t, err)
	_, err = source.importKEKs([]protocol.WrappedKEK{{Type: pkcs11.CKK_EC, Blob: []byte("other"), Voucher: keks[0].Voucher}})
	expect.Error(t, "another KEK", err, unvouched)
	_, err = source.importHopKeys([]protocol.Hop{{Modulus: transport.Modulus, Voucher: transport.Voucher}})
	expect.Error(t, "a transport key for another use", err, unvouched)

	_, err = source.importKEKs(keks)
	check(t, err)
}

func TestKeyIsCopiedOnlyAsApproved(t *testing.T) {
	type request = protocol.WrappedKey
	s := newStage(t, "P-256")
	acts := []string{quorum.RepairKeyAct("ca", "m2"), quorum.RepairKeyAct("ca", "m3"), s.key.Act + " on m1,m3"}
	source := s.wrapperOn(t, s.source, "m1", acts...)
	target := s.wrapperOn(t, s.target, "m2", acts...)
	exchangeKEKs(t, source, target)

	cases := map[string]struct {
		change             func(*request)
		atSource, atTarget string
	}{
		"unapproved HSM": {func(w *request) { w.Target = "m4" }, notInGrant, notInGrant},
		"unlisted HSM":   {func(w *request) { w.Key.Act = acts[2] }, "belongs on m1,m3", "belongs on m1,m3"},
		"other HSM":      {func(w *request) { w.Target = "m3" }, "is not that of HSM", "this is HSM m2"},
		"other serial":   {func(w *request) { w.Serial = "m3" }, "is not that of HSM", unvouched},
		"other subject":  {func(w *request) { w.Key.Subject = nil }, "another issuer name", unvouched},
		"other purpose":  {func(w *request) { w.Key.Purpose = logformat.PurposeDigest }, "on the token, not", unvouched},
	}

	// The source wraps only once, so the refusals come first.
	valid := request{Key: s.key, Target: "m2", Serial: "m2"}
	for name, c := range cases {
		changed := valid
		c.change(&changed)
		_, err := source.wrap([]request{changed})
		expect.Error(t, "wrapping, "+name, err, c.atSource)
	}
	wrapped, err := source.wrap([]request{valid})
	check(t, err)

	for name, c := range cases {
		changed := wrapped[0]
		c.change(&changed)
		_, err := target.unwrap([]request{wrapped[0], changed})
		expect.Error(t, "unwrapping, "+name, err, c.atTarget)
	}
	for role, reason := range map[protocol.Role]string{protocol.RoleOffline: "stay there", protocol.RoleCheckpoint: "accepts no keys"} {
		target.ceremony.setup.Role = role
		_, err := target.unwrap(wrapped)
		expect.Error(t, "unwrapping with the role "+string(role), err, reason)
	}
	_, err = s.target.FindLabelled(s.key)
	expect.ErrorIs(t, "the copy after the refusals", err, protocol.ErrAbsent)

	target.ceremony.setup.Role = protocol.RoleAll
	_, err = target.unwrap(wrapped)
	expect.Outcome(t, "the approved copy", err, "")
}

func TestBackupHSMChecksEachStep(t *testing.T) {
	s := newStage(t, "P-256")
	acts := []string{quorum.BackupAct("far", "far"), quorum.BackupAct("other", "far"), quorum.RestoreAct([32]byte{1})}
	source := s.wrapperOn(t, s.source, "m1", acts...)
	far := s.wrapperOn(t, s.target, "far", acts...)
	far.ceremony.setup.Backup = true

	transport, err := source.newTransport(struct{}{})
	check(t, err)
	keks, err := far.openBackup(protocol.OpenBackup{Recipient: "far", Transport: transport, Types: []uint{pkcs11.CKK_EC}})
	check(t, err)
	_, err = source.importKEKs([]protocol.WrappedKEK{keks[0].Wrapped})
	check(t, err)
	wrapped, err := source.wrap([]protocol.WrappedKey{{Key: s.key, Target: "far", Serial: "far", KEK: &keks[0].BackupKEK}})
	check(t, err)

	t.Run("it opens only the approved backup", func(t *testing.T) {
		for reason, request := range map[string]protocol.OpenBackup{
			notInGrant:        {Recipient: "unapproved", Transport: transport},
			"this is HSM far": {Recipient: "other", Transport: transport},
			unvouched:         {Recipient: "far", Transport: protocol.Transport{Modulus: transport.Modulus}},
		} {
			_, err := far.openBackup(request)
			expect.Error(t, "openBackup", err, reason)
		}
	})

	t.Run("it proves only the expected key", func(t *testing.T) {
		keys := slices.Repeat(wrapped, 2)
		keys[1].Key.SPKI = officertest.New(t).UserList.Officers[0].SPKI
		nonce := make([]byte, 32)
		proofs, err := far.proveBackup(protocol.ProveBackup{Ledger: far.ceremony.open.Ledger, Keys: keys, Nonces: [][]byte{nonce, nonce}})
		check(t, err)

		expect.Equal(t, "the failure of the right key", proofs[0].Why, "")
		expect.Contains(t, "the failure of another key", proofs[1].Why, "not the expected one")
	})

	t.Run("it restores once for each approval", func(t *testing.T) {
		request := protocol.RestoreKeys{Manifest: quorum.HexHash([32]byte{1}), Keys: wrapped}
		_, err := far.restoreKeys(request)
		check(t, err)
		_, err = far.markRestored(protocol.RestoreMark{Manifest: request.Manifest})
		check(t, err)

		_, err = far.restoreKeys(request)
		expect.Error(t, "the second restore", err, "has already restored")
	})

	t.Run("it refuses the profile of another device", func(t *testing.T) {
		far.ceremony.open.SO = true
		far.ceremony.address.Label = "target"
		for reason, profile := range map[string]*device.Profile{"": nil, "the HSM's profile is that of": {Model: "other"}} {
			far.ceremony.address.Profile = profile
			_, err := far.ceremony.describeToken()
			expect.Outcome(t, "describeToken", err, reason)
		}
	})
}

func TestCopyNeedsAWrappingKeyOfAKnownHSM(t *testing.T) {
	source := newWrapper(newGuarded(t, "act").ceremony)
	err := source.checkBeforeVouching(nil, protocol.WrappedKey{Target: "m2", Serial: "m2"}, 1, 2)
	expect.Error(t, "an unknown wrapping key", err, "is not that of HSM")
}
