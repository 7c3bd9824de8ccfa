package hsmstore_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/hsmstore"
	"chancery/hsmstore/doctor"
	"chancery/hsmstore/hsmconfig"
	"chancery/test/fake/hsmfault"
	"chancery/test/kit/expect"
	"chancery/test/kit/tier"
)

// quorumCards is the M of the device in these tests.
const quorumCards = 3

// atDevice turns members of a faulty cluster that is not open yet into ones whose SO
// logs in at the device. Their SO PINs are nowhere but in the device.
func (f *faulty) atDevice(t *testing.T, names ...string) {
	t.Helper()

	for _, name := range names {
		file := filepath.Join(f.Dir, "hsm", name, "so-pin")
		pin, err := hsmconfig.FileSecret(file)()
		if err != nil {
			t.Fatal(err)
		}

		must(os.Remove(file))
		f.ctl[name].SetProtectedPath(t, quorumCards, pin)
		for i := range f.HSMs {
			if m := &f.HSMs[i]; m.Name == name {
				m.DeviceSO, m.SOPIN = true, nil
			}
		}
	}
}

// bearing generates a key that goes to both members; the channel delivers the result.
func (f *faulty) bearing(ctx context.Context, name string) <-chan error {
	spec := hsmstore.KeySpec{Name: name, Purpose: audit.PurposeOCSP, Algorithm: "P-256"}
	ended := make(chan error, 1)
	go func() {
		_, err := f.Store.Lifecycle.GenerateKey(ctx, granting(spec.Act()), spec)
		ended <- err
	}()
	return ended
}

// waiting returns the members that wait at the device now.
func (f *faulty) waiting() (names []string) {
	for _, one := range f.Store.Custody.Collecting() {
		if one.Device {
			names = append(names, one.HSM)
		}
	}
	return names
}

// soLogins are those that reached any token.
func (f *faulty) soLogins() (n uint64) {
	for _, ctl := range f.ctl {
		n += ctl.SOLogins()
	}
	return n
}

// A key is generated on one member and copied to the other. A member whose SO logs in through the vendor's quorum waits for
// it, while others sign.
func TestVendorQuorum(t *testing.T) {
	tier.Real(t)

	for what, hsms := range map[string][]string{"first": {"m1"}, "second": {"m2"}, "both": {"m1", "m2"}} {
		t.Run(what, func(t *testing.T) {
			t.Parallel()

			f := copyFaulty(t)
			f.atDevice(t, hsms...)
			f.start(t)

			issuing := f.Key(t, "issuing")
			ended, seen := f.bearing(t.Context(), "quorum"), map[string]bool{}
			for range hsms { // the sending one first, then the other
				var one hsmstore.Collection
				until(t, "a member to wait at the device", func() bool {
					list := f.Store.Custody.Collecting()
					if len(list) == 1 {
						one = list[0]
					}
					return len(list) == 1 && !seen[one.HSM]
				})

				seen[one.HSM] = true
				ctl, before := f.ctl[one.HSM], f.ctl[one.HSM].SOLogins()
				if left := time.Until(one.Expires); one.Token == "" || left < 4*time.Minute || left > 5*time.Minute {
					t.Errorf("the collection is %+v, want one that names a token and has 4 to 5 minutes left", one)
				}
				if err := f.Store.Custody.GiveShare(t.Context(), one.ID, "alice", "x", []byte("x")); !errors.Is(err, hsmstore.ErrNoHSM) {
					t.Errorf("a share for a device: %v", err)
				}

				says := "HSM " + one.HSM + " waits for the vendor's quorum at the device"
				until(t, "the log says "+says, func() bool { return strings.Contains(f.Log.String(), says) })
				ctl.PresentCards(quorumCards - 1)

				for range 20 { // one card short for a while: nothing happens, and others sign
					if err := signAndCommit(t.Context(), issuing, issue(t, issuing)); err != nil {
						t.Error(err)
					}
					time.Sleep(10 * time.Millisecond)
				}

				select {
				case err := <-ended:
					t.Fatalf("ended with %d of %d cards: %v", quorumCards-1, quorumCards, err)
				default:
				}

				if got := f.waiting(); len(got) != 1 || got[0] != one.HSM || ctl.SOLogins() != before {
					t.Errorf("%v wait, %d logins with %d of %d cards", got, ctl.SOLogins()-before, quorumCards-1, quorumCards)
				}

				ctl.PresentCards(1)
				until(t, "the SO to be logged in", func() bool { return ctl.SOLogins() == before+1 })
			}

			if err := <-ended; err != nil {
				t.Fatal(err)
			}
			if got := f.Store.Custody.Collecting(); len(got) != 0 {
				t.Errorf("%+v still wait", got)
			}

			for _, k := range f.Store.Keys() {
				if k.Name == "quorum" && len(k.Ready) != 2 {
					t.Errorf("the key is ready on %v", k.Ready)
				}
			}

			for _, name := range hsms {
				if n := f.ctl[name].QuorumAsked(); n != 1 {
					t.Errorf("member %s asked for the quorum %d times", name, n)
				}
			}

			f.settled(t)
		})
	}
}

// A refusal at the device ends the ceremony, and no PIN is tried. So does a server that stops. Another ceremony continues as
// if nothing had happened.
func TestVendorQuorumRefused(t *testing.T) {
	t.Parallel()

	f := copyFaulty(t)
	f.atDevice(t, "m1", "m2")
	f.start(t)
	ended := f.bearing(t.Context(), "refused")
	until(t, "a member to wait at the device", func() bool { return len(f.waiting()) == 1 })

	first := f.waiting()[0]
	f.ctl[first].PresentCards(quorumCards - 1)
	f.ctl[first].RefuseQuorum()
	if err := <-ended; !errors.Is(err, hsmstore.ErrPIN) || !strings.Contains(err.Error(), "HSM "+first) ||
		!strings.Contains(err.Error(), "refused or aborted at the device") || !strings.Contains(err.Error(), "CKR_FUNCTION_CANCELED") {
		t.Errorf("refused: %v", err)
	}

	ctx, cancel := context.WithCancel(t.Context())
	ended = f.bearing(ctx, "stopped")
	until(t, "a member to wait at the device", func() bool { return len(f.waiting()) == 1 })
	cancel()
	if err := <-ended; !errors.Is(err, context.Canceled) {
		t.Errorf("stopped: %v", err)
	}
	if n := f.soLogins(); n != 0 || len(f.Store.Custody.Collecting()) != 0 {
		t.Errorf("%d logins, %+v still wait", n, f.Store.Custody.Collecting())
	}

	for _, name := range []string{"m1", "m2"} {
		if st := f.status(name); !isUp(st) {
			t.Errorf("member %s is %s", name, st.State)
		}
		f.ctl[name].PresentCards(quorumCards)
	}

	if err := <-f.bearing(t.Context(), "refused"); err != nil {
		t.Errorf("with the cards: %v", err)
	}
	f.settled(t)
}

// A device that another try would lock is not asked: a token without a login of its
// own is told apart before.
func TestVendorQuorumNoDevice(t *testing.T) {
	t.Parallel()

	f := copyFaulty(t)
	f.atDevice(t, "m1", "m2")
	for _, ctl := range f.ctl {
		ctl.SetProtectedPath(t, 0, "")
	}

	f.start(t)
	logins := f.ctl["m1"].Count(hsmfault.Login) + f.ctl["m2"].Count(hsmfault.Login)
	err := <-f.bearing(t.Context(), "none")
	if !errors.Is(err, hsmstore.ErrPIN) {
		t.Fatalf("generating a key without a device for the quorum: got %v, want ErrPIN", err)
	}

	for _, says := range []string{"ceremony on HSM m", "serial number", "CKF_PROTECTED_AUTHENTICATION_PATH is not set", "file:PATH"} {
		if !strings.Contains(err.Error(), says) {
			t.Errorf("the error does not say %q: %v", says, err)
		}
	}

	if n := f.ctl["m1"].Count(hsmfault.Login) + f.ctl["m2"].Count(hsmfault.Login); n != logins || f.soLogins() != 0 {
		t.Errorf("%d logins were tried", n-logins)
	}

	d := doctor.Diagnose(t.Context(), f.HSMs[0], doctor.Options{})
	if s, bad := d.Trouble(); !bad || s.Code != "CKF_PROTECTED_AUTHENTICATION_PATH" || !strings.Contains(s.Next, "HSM m1") {
		t.Errorf("the doctor says %+v", s)
	}
}

// There is no SO PIN that could be split, and a PIN from us does not open the device.
func TestVendorQuorumNoPIN(t *testing.T) {
	t.Parallel()

	f := copyFaulty(t)
	pin, err := f.HSMs[1].SOPIN()
	must(err)
	f.atDevice(t, "m1")
	f.ctl["m2"].SetProtectedPath(t, quorumCards, pin) // the configuration continues with the file
	_, officers := people(t, 3)
	f.start(t, func(cfg *hsmstore.Config) {
		cfg.Shares, cfg.UserLists = sharesOf{f.DB}, userListOf(officers)
	})

	grant := granting(quorum.RotateSOPINAct("m1", 2))
	err = f.Store.Custody.SplitSOPIN(t.Context(), grant, "m1", 2)
	if !errors.Is(err, hsmstore.ErrStanding) || !strings.Contains(err.Error(), "HSM m1") ||
		!strings.Contains(err.Error(), "the vendor's tools") {
		t.Errorf("splitting: %v", err)
	}
	if err := grant.Spend(quorum.RotateSOPINAct("m1", 2)); err != nil {
		t.Errorf("the grant was spent: %v", err)
	}

	if err := f.Store.Custody.SplitSOPIN(t.Context(), granting(quorum.RotateSOPINAct("m2", 2)), "m2", 2); !errors.Is(err, hsmstore.ErrPIN) {
		t.Errorf("a PIN for a device: %v", err)
	}
	if n := f.soLogins(); n != 0 {
		t.Errorf("%d logins", n)
	}

	both := f.HSMs[1]
	both.DeviceSO = true
	_, err = f.Store.Membership.Inspect(t.Context(), both)
	expect.Error(t, "Inspect with an SO at the device and in a file", err, "only one of device")
}
