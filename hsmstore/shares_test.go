package hsmstore_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/miekg/pkcs11"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/hsmstore"
	"chancery/hsmstore/internal/storetest"
	"chancery/hsmstore/record"
	"chancery/test/kit/await"
	"chancery/test/kit/tier"
)

// sharesOf reads share sets as a database would.
type sharesOf struct{ DB *storetest.Memory }

func (s sharesOf) Shares(_ context.Context, hsm string, of hsmstore.PINOf) (current, next *hsmstore.ShareSet, _ error) {
	s.DB.Mu.Lock()
	defer s.DB.Mu.Unlock()

	for _, p := range s.DB.Applied {
		if p, ok := p.(record.PutShares); ok && p.Set.HSM == hsm && p.Set.Of == of {
			set := p.Set
			if p.Current {
				current, next = &set, nil
			} else {
				next = &set
			}
		}
	}

	return current, next, nil
}

// people makes officers with keys.
func people(t testing.TB, n int) (keys []*admin.OfficerKey, officers []quorum.Officer) {
	t.Helper()

	for i := range n {
		k, err := admin.NewOfficerKey(fmt.Sprintf("officer-%d", i+1))
		if err != nil {
			t.Fatal(err)
		}
		o, err := k.Officer()
		if err != nil {
			t.Fatal(err)
		}
		keys, officers = append(keys, k), append(officers, o)
	}

	return keys, officers
}

// userListOf returns a roster of officers that never changed.
func userListOf(officers []quorum.Officer) func(context.Context) (admin.History, error) {
	return func(context.Context) (admin.History, error) {
		return admin.History{Base: quorum.UserList{Officers: officers, Quorum: 2}}, nil
	}
}

// collecting waits for a ceremony of a member that wants shares.
func (c *cluster) collecting(t testing.TB, hsm string) hsmstore.Collection {
	t.Helper()

	var found hsmstore.Collection
	await.Until(t, "a ceremony of member "+hsm+" collects shares", func() bool {
		for _, one := range c.Store.Custody.Collecting() {
			if one.HSM == hsm {
				found = one
				return true
			}
		}
		return false
	})

	return found
}

// splitPINs returns a cluster whose SO PINs are split 2 of 3, and the keys of the officers.
func splitPINs(t *testing.T) (*cluster, []*admin.OfficerKey) {
	t.Helper()

	c := copyCluster(t)
	keys, officers := people(t, 3)
	change := func(cfg *hsmstore.Config) {
		cfg.Shares, cfg.UserLists = sharesOf{c.DB}, userListOf(officers)
	}
	stop, err := c.Open(t.Context(), change)
	if err != nil {
		t.Fatal(err)
	}

	if err := c.Store.Custody.SplitSOPIN(t.Context(), nil, "m1", 2); !errors.Is(err, quorum.ErrNotGranted) {
		t.Errorf("without a grant: %v", err)
	}

	for _, m := range []string{"m1", "m2"} {
		if err := c.Store.Custody.SplitSOPIN(t.Context(), granting(quorum.RotateSOPINAct(m, 2)), m, 2); err != nil {
			t.Fatal(err)
		}
		if err := os.Remove(filepath.Join(c.Dir, "hsm", m, "so-pin")); err != nil {
			t.Fatal(err)
		}
	}

	stop()
	for i := range c.HSMs {
		c.HSMs[i].SplitSO, c.HSMs[i].SOPIN = true, nil
	}

	c.Start(t, change)
	return c, keys
}

// generate generates a key, and calls give for the ceremony of each member.
func (c *cluster) generate(t *testing.T, name string, give func(one hsmstore.Collection)) error {
	spec := hsmstore.KeySpec{Name: name, Purpose: audit.PurposeOCSP, Algorithm: "P-256"}
	ctx, hangUp := context.WithCancel(t.Context())
	defer hangUp()

	var wg sync.WaitGroup
	for _, m := range []string{"m1", "m2"} {
		wg.Go(func() {
			defer func() {
				if t.Failed() { // nobody gives what the ceremony waits for
					hangUp()
				}
			}()
			give(c.collecting(t, m))
		})
	}
	defer wg.Wait()

	_, err := c.Store.Lifecycle.GenerateKey(ctx, granting(spec.Act()), spec)
	return err
}

func (c *cluster) give(t *testing.T, one hsmstore.Collection, k *admin.OfficerKey, set hsmstore.ShareSet) error {
	box, err := set.OpenFor(k.Name, k, one.Key)
	if err != nil {
		return err
	}
	return c.Store.Custody.GiveShare(t.Context(), one.ID, k.Name, set.ID, box)
}

// A key is generated with the shares of two officers, and the PIN is another one afterwards.
//
// Threat (HSMs and officers): Too few or wrong PIN shares. Defence: checked against commitments before login.
func TestSplitSOPIN(t *testing.T) {
	tier.Journey(t)
	t.Parallel()

	c, keys := splitPINs(t)
	before, _, _ := sharesOf{c.DB}.Shares(t.Context(), "m1", hsmstore.PINOfSO)
	t.Run("two officers generate a key", func(t *testing.T) { generateWithShares(t, c, keys) })
	after, _, _ := sharesOf{c.DB}.Shares(t.Context(), "m1", hsmstore.PINOfSO)
	if before.ID == after.ID {
		t.Error("the SO PIN was not changed after its use")
	}

	t.Run("the old shares open nothing", func(t *testing.T) {
		err := c.generate(t, "late", func(one hsmstore.Collection) {
			if err := c.give(t, one, keys[0], *before); !errors.Is(err, hsmstore.ErrRefused) && one.HSM == "m1" {
				t.Errorf("an old share: %v", err)
			}
			for _, k := range keys[:2] {
				if err := c.give(t, one, k, one.Sets[0]); err != nil {
					t.Error(err)
				}
			}
		})
		if err != nil {
			t.Fatal(err)
		}
	})

	t.Run("a crash before the new set was recorded loses nothing", func(t *testing.T) { crashBeforeRecord(t, c, keys, before, after) })
	t.Run("a set that someone wrote to the database is not asked for", func(t *testing.T) {
		c.DB.Mu.Lock()
		forged := *after
		forged.ID = "forged"
		c.DB.Applied = append(c.DB.Applied, record.PutShares{Set: forged, Current: true})
		c.DB.Mu.Unlock()
		if err := c.Store.Custody.SplitSOPIN(t.Context(), granting(quorum.RotateSOPINAct("m1", 2)), "m1", 2); !errors.Is(err,
			quorum.ErrNotGranted) || !strings.Contains(err.Error(), "not those that were made") {
			t.Errorf("ATTACK WORKED: a ceremony takes shares of a forged set: %v", err)
		}
	})
}

func generateWithShares(t *testing.T, c *cluster, keys []*admin.OfficerKey) {
	err := c.generate(t, "shared", func(one hsmstore.Collection) {
		set := one.Sets[0]
		// An invalid share costs nothing: it is refused before any login.
		forged, err := quorum.SealTo(one.Key, "chancery/so-share/v1 ceremony "+one.HSM+" "+set.ID,
			append([]byte{1}, make([]byte, 32)...))
		if err != nil {
			t.Error(err)
		}

		for what, box := range map[string][]byte{"forged": forged, "garbage": []byte("x")} {
			if err := c.Store.Custody.GiveShare(t.Context(), one.ID, "officer-1", set.ID, box); !errors.Is(err, hsmstore.ErrRefused) {
				t.Errorf("a %s share: %v", what, err)
			}
		}

		for _, k := range []*admin.OfficerKey{keys[0], keys[0], keys[2]} { // the same twice is one
			if err := c.give(t, one, k, set); err != nil {
				t.Error(err)
			}
		}
	})
	if err != nil {
		t.Fatal(err)
	}

	if err := signAndCommit(t.Context(), c.Key(t, "issuing"), issue(t, nil)); err != nil {
		t.Error(err)
	}
}

// crashBeforeRecord has a crash come after the PIN that followed two earlier sets was in force, and before it was recorded:
// both sets are asked for, and each PIN is tried once.
func crashBeforeRecord(t *testing.T, c *cluster, keys []*admin.OfficerKey, before, after *hsmstore.ShareSet) {
	c.DB.Mu.Lock()
	for i, p := range c.DB.Applied {
		if p, ok := p.(record.PutShares); ok && p.Current && p.Set.HSM == "m1" {
			if p.Set.ID != after.ID && p.Set.ID != before.ID {
				p.Current = false
				c.DB.Applied[i] = p
			}
		}
	}
	c.DB.Mu.Unlock()

	account := c.HSMs[0].JournalPath + ".mandates"
	text, err := os.ReadFile(account)
	must(err)
	lines := strings.SplitAfter(strings.TrimSuffix(string(text), "\n"), "\n")
	if !strings.HasPrefix(lines[len(lines)-1], "split ") {
		t.Fatalf("the account ends with %q", lines[len(lines)-1])
	}

	must(os.WriteFile(account, []byte(strings.Join(lines[:len(lines)-1], "")), 0o600))
	crashed := len(c.DB.Applied)
	err = c.generate(t, "after-crash", func(one hsmstore.Collection) {
		if one.HSM == "m1" && len(one.Sets) != 2 {
			t.Errorf("%d sets of m1", len(one.Sets))
		}

		for _, k := range keys[1:] {
			for _, set := range one.Sets {
				if err := c.give(t, one, k, set); err != nil {
					t.Error(err)
				}
			}
		}
	})
	if err != nil {
		t.Fatal(err)
	}

	// What was found to be in force was on record before another was drawn: two crashes in a
	// row lose nothing.
	c.DB.Mu.Lock()
	var order []bool
	for _, p := range c.DB.Applied[crashed:] {
		if p, ok := p.(record.PutShares); ok && p.Set.HSM == "m1" {
			order = append(order, p.Current)
		}
	}
	c.DB.Mu.Unlock()
	if !slices.Equal(order, []bool{true, false, true}) {
		t.Errorf("sets of m1 were stored as current: %v", order)
	}
}

// Nobody knows a split PIN, so nobody could log in with the vendor's tools instead.
func TestSharesMayUseTheLastAttempt(t *testing.T) {
	t.Parallel()

	f := copyFaulty(t)
	keys, officers := people(t, 3)
	change := func(cfg *hsmstore.Config) {
		cfg.Shares, cfg.UserLists = sharesOf{f.DB}, userListOf(officers)
	}
	split := func() error {
		return f.Store.Custody.SplitSOPIN(t.Context(), granting(quorum.RotateSOPINAct("m1", 2)), "m1", 2)
	}

	stop, err := f.Open(t.Context(), change)
	must(err)
	must(split())
	stop()
	f.HSMs[0].SplitSO, f.HSMs[0].SOPIN = true, nil
	f.start(t, change)
	f.ctl["m1"].AddTokenFlags(pkcs11.CKF_SO_PIN_FINAL_TRY)

	done := make(chan error, 1)
	go func() { done <- split() }()
	one := f.collecting(t, "m1")
	for _, k := range keys[:2] {
		must(f.give(t, one, k, one.Sets[0]))
	}
	if err := <-done; err != nil {
		t.Error(err)
	}
}

// A person who hangs up while giving a share does not end the ceremony of the others.
func TestShareOfWhoHangsUp(t *testing.T) {
	t.Parallel()

	c := copyCluster(t)
	keys, officers := people(t, 3)
	change := func(cfg *hsmstore.Config) {
		cfg.Shares, cfg.UserLists = sharesOf{c.DB}, userListOf(officers)
	}
	stop, err := c.Open(t.Context(), change)
	must(err)
	must(c.Store.Custody.SplitSOPIN(t.Context(), granting(quorum.RotateSOPINAct("m1", 2)), "m1", 2))
	stop()
	c.HSMs[0].SplitSO, c.HSMs[0].SOPIN = true, nil

	stop, err = c.Open(t.Context(), change)
	must(err)
	defer stop()

	done := make(chan error, 1)
	go func() {
		spec := hsmstore.KeySpec{Name: "x", Purpose: audit.PurposeOCSP, Algorithm: "P-256"}
		_, err := c.Store.Lifecycle.GenerateKey(t.Context(), granting(spec.Act()), spec)
		done <- err
	}()

	one := c.collecting(t, "m1")
	gone, cut := context.WithCancel(t.Context())
	cut()
	if err := c.Store.Custody.GiveShare(gone, one.ID, "nobody", "none", []byte("x")); !errors.Is(err, hsmstore.ErrRefused) {
		t.Errorf("garbage: %v", err)
	}

	for _, k := range keys[:2] {
		box, err := one.Sets[0].OpenFor(k.Name, k, one.Key)
		must(err)
		must(c.Store.Custody.GiveShare(gone, one.ID, k.Name, one.Sets[0].ID, box))
	}

	if err := <-done; err != nil {
		t.Error(err)
	}
}
