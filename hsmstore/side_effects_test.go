package hsmstore_test

import (
	"bytes"
	"fmt"
	"testing"

	"chancery/audit"
	"chancery/hsmstore"
	"chancery/hsmstore/internal/storetest"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
)

func TestKeyThatStaysOnItsOnlyHSMNeedsNoSOPIN(t *testing.T) {
	t.Parallel()
	s := emptySimulated(t, "m1")
	s.open()
	must(s.genesis())

	s.Reset()
	must(s.generateKey(documentKey("new")))
	must(s.importKey(importSpec()))
	expect.Equal(t, "the transport keys", s.Count("m1: transport key"), 0)
}

func TestBackupHSMThatCannotBeOpenedEndsTheProcessesOfTheOthers(t *testing.T) {
	t.Parallel()

	for _, failing := range []storetest.Step{{Name: "near: open", Nth: 1}, {Name: "find near", Nth: 1}} {
		s := newSimulated(t)
		s.designate("far")
		s.designate("near")
		s.Reset()
		s.At(failing, storetest.Failing)

		expect.Error(t, "GenerateKey", s.generateKey(documentKey("new")), injected)
		s.expectInOrder()
	}
}

func TestSecretHasTwoDifferentHalves(t *testing.T) {
	t.Parallel()
	s := newSimulated(t)
	must(s.generateKey(hsmstore.KeySpec{Name: "secret", Purpose: audit.PurposeSecret, Algorithm: keyalg.HMAC256}))

	secret, err := s.key("secret").Secret(s.ctx, "label", "test")
	expect.ErrorIs(t, "Secret", err, nil)
	expect.Equal(t, "whether the halves are equal", bytes.Equal(secret[:16], secret[16:]), false)
}

func TestKeysVersionChangesWithANewKey(t *testing.T) {
	t.Parallel()
	s := newSimulated(t)
	before := s.Store.KeysVersion()

	must(s.generateKey(documentKey("new")))
	expect.Equal(t, "whether the version has changed", s.Store.KeysVersion() != before, true)
}

func TestFenceHoldsBeforeItIsRecorded(t *testing.T) {
	t.Parallel()
	s := newSimulated(t)
	entry := fmt.Sprint("entry ", audit.OpHSMState, " event")

	s.Reset()
	release := s.hold(entry)
	fenced := inBackground(func() error { return s.Store.Membership.Fence(s.ctx, "m2", "a test") })
	s.awaitSteps(entry, 1)
	expect.Equal(t, "the state", s.status("m2").State, hsmstore.Fenced)

	release()
	expect.ErrorIs(t, "Fence", await.Receive(t, "the fence", fenced), nil)
}
