package hsmstore_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/miekg/pkcs11"

	"chancery/audit"
	"chancery/hsmstore"
	"chancery/hsmstore/softhsm/softhsmtest"
	"chancery/test/fake/cloudhsm"
	"chancery/test/fake/hsmfault"
	"chancery/test/kit/expect"
	"chancery/test/kit/tier"
)

// cloud returns a copy of the template whose only member is a module like AWS CloudHSM's, whose nodes learn late of new keys.
func cloud(t *testing.T, env ...string) *faulty {
	t.Helper()
	f := copyCloud(t, env...)
	f.vendor(t, 0)
	f.ctl["m1"].SetInvisible(300 * time.Millisecond)
	return f
}

// copyCloud returns a copy of the template, not yet open, whose first member has that module.
func copyCloud(t *testing.T, env ...string) *faulty {
	t.Helper()
	f := copyFaulty(t)
	m := &f.HSMs[0]
	m.Env = append(slices.DeleteFunc(m.Env, func(kv string) bool { return strings.HasPrefix(kv, "HSMFAULT_MODULE=") }),
		append(env, "HSMFAULT_MODULE="+cloudhsm.Build(t))...)
	pin := m.PIN
	m.PIN = func() (string, error) { p, err := pin(); return "causer:" + p, err }
	return f
}

// born returns the attributes that the leaf of a key's generation has.
func (c *cluster) born(t *testing.T, name string) (list []string) {
	t.Helper()

	for i := range c.DB.Size() {
		l := c.DB.Leaf(i)
		if got, _ := l.Get(audit.TagKeyName); l.Op != audit.OpKeyGenerate || string(got) != name {
			continue
		}

		raw, _ := l.Get(audit.TagAttributes)
		items, err := audit.ParseList(raw)
		must(err)
		for _, item := range items {
			list = append(list, string(item))
		}
	}

	return list
}

// A device that refuses most of a template gets a key all the same. The ledger says what was left out, and
// the worker binds the key to its purpose and issuer name instead.
func TestCloudHSM(t *testing.T) {
	tier.Real(t)

	for what, tc := range map[string]struct {
		env  []string
		want []string
	}{
		"now": {nil, []string{"without ALLOWED_MECHANISMS, SIGN_RECOVER, SUBJECT, WRAP_WITH_TRUSTED", "MODIFIABLE=false"}},
		"earlier": {[]string{"CLOUDHSM_MODIFIABLE=1"},
			[]string{"without ALLOWED_MECHANISMS, MODIFIABLE, SIGN_RECOVER, SUBJECT, WRAP_WITH_TRUSTED", "MODIFIABLE=true"}},
	} {
		t.Run(what, func(t *testing.T) {
			t.Parallel()

			f := cloud(t, tc.env...)
			spec := hsmstore.KeySpec{Name: "cloudy", Purpose: audit.PurposeIssuer, Algorithm: "P-256", Subject: name("Cloudy CA")}
			k, err := f.Store.Lifecycle.GenerateKey(t.Context(), granting(spec.Act()), spec)
			if err != nil {
				t.Fatal(err)
			}

			got := f.born(t, "cloudy")
			for _, w := range append(tc.want, "SENSITIVE=true", "EXTRACTABLE=false") {
				if !slices.Contains(got, w) {
					t.Errorf("the ledger has %q, not %s", got, w)
				}
			}

			good := tbs(t, "Cloudy CA", newSerial())
			if _, err := hsmstore.ForTest(f.Store).SignOn(t.Context(), k, "m1", 7, good); err != nil {
				t.Error(err)
			}
			hooks := hsmstore.ForTest(f.Store)
			if _, err := hooks.SignOn(t.Context(), k, "m1", 8, tbs(t, "Another CA", newSerial())); !errors.Is(err, hsmstore.ErrRefused) {
				t.Errorf("a certificate under another name: %v", err)
			}
		})
	}
}

// Anyone who can write to the database cannot make such a key sign under another name: what it is for was noted under the
// officers' act.
func TestCloudHSMBinding(t *testing.T) {
	t.Parallel()

	c := cloud(t)
	spec := hsmstore.KeySpec{Name: "cloudy", Purpose: audit.PurposeIssuer, Algorithm: "P-256", Subject: name("Cloudy CA")}
	if _, err := c.Store.Lifecycle.GenerateKey(t.Context(), granting(spec.Act()), spec); err != nil {
		t.Fatal(err)
	}

	c.Store.Close()
	change := func(cfg *hsmstore.Config) {
		cfg.Enrolled = cfg.Enrolled[:1]
		cfg.Enrolled[0].Replication = hsmstore.ReplicateNative
		for i, k := range cfg.Keys {
			if k.Name == "cloudy" {
				cfg.Keys[i].Subject = name("Another CA")
			}
		}
	}

	stop, err := c.Open(t.Context(), change)
	must(err)
	defer stop()

	for id, why := range c.status("m1").Bad {
		if strings.Contains(why, "another purpose or subject") {
			return
		}
		t.Logf("%x: %s", id, why)
	}

	t.Error("the worker takes the key under another name")
}

// Keys get into such a device from outside, too.
func TestCloudHSMImport(t *testing.T) {
	t.Parallel()

	f := cloud(t)
	f.ctl["m1"].SetInvisible(0)
	f.ctl["m1"].SetNoExport(false)
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must(err)

	i := f.importing(t)
	spec := hsmstore.ImportSpec{
		Name: "imported", Purpose: audit.PurposeDocument, Algorithm: "P-256", SPKI: marshalSPKI(key.Public()),
		Mechanism: hsmstore.ImportRSAOAEP, Blob: wrapFor(t, i, hsmstore.ImportRSAOAEP, key),
	}
	if _, err := i.Finish(t.Context(), granting(spec.Act()), spec); err != nil {
		t.Error(err)
	}
}

// A transient fault of the device weakens no key.
func TestFaultIsNoRefusal(t *testing.T) {
	t.Parallel()

	f, ctl := vendor(t, 0)
	for i, times := range []int{1, 2, 3} {
		ctl.Fail(hsmfault.GenerateKeyPair, pkcs11.CKR_GENERAL_ERROR, times)
		spec := hsmstore.KeySpec{Name: "key-" + string(rune('a'+i)), Purpose: audit.PurposeDocument, Algorithm: "P-256"}
		if _, err := f.Store.Lifecycle.GenerateKey(t.Context(), granting(spec.Act()), spec); err != nil {
			t.Errorf("after %d faults: %v", times, err)
			continue
		}
		if got := f.born(t, spec.Name); slices.ContainsFunc(got, func(s string) bool { return strings.HasPrefix(s, "without") }) {
			t.Errorf("after %d faults: %q", times, got)
		}
	}
}

// Some modules read the token once: new keys are seen by new workers only.
func TestReadsOnce(t *testing.T) {
	tier.Real(t)

	for what, start := range map[string]func(*testing.T) *faulty{
		"native": func(t *testing.T) *faulty { f, _ := vendor(t, 0); return f },
		"others": func(t *testing.T) *faulty { return newFaulty(t) },
	} {
		t.Run(what, func(t *testing.T) {
			t.Parallel()

			f := start(t)
			for _, ctl := range f.ctl {
				ctl.SetReadsOnce(true)
			}

			spec := hsmstore.KeySpec{Name: "late", Purpose: audit.PurposeDocument, Algorithm: "P-256"}
			if what == "others" { // a key of two members is copied by a process that began before its generation
				_, err := f.Store.Lifecycle.GenerateKey(t.Context(), granting(spec.Act()), spec)
				expect.Error(t, "a key that is to be copied", err, "CKNFAST_ASSUME_SINGLE_PROCESS")
				spec.Name, spec.HSMs = "single", []string{"m1"}
			}

			began := time.Now()
			k, err := f.Store.Lifecycle.GenerateKey(t.Context(), granting(spec.Act()), spec)
			if err != nil {
				t.Fatal(err)
			}

			t.Logf("usable after %v", time.Since(began))
			if err := signAndCommit(t.Context(), k, hsmstore.SignRequest{Op: audit.OpCMS, Message: attributes(oidData, 32)}); err != nil {
				t.Error(err)
			}
			if n := strings.Count(f.Log.String(), "key cannot be used on this HSM"); n > 0 {
				t.Errorf("%d error lines about a key that was not seen yet", n)
			}
		})
	}
}

// A CA that began on a vendor's cluster accepts other members. They hold none of the keys that are there, which never leave
// it, and keys that are generated for them.
func TestJoinNative(t *testing.T) {
	t.Parallel()

	f := copyFaulty(t)
	f.vendor(t, 0)
	m, err := softhsmtest.New(t.Context(), f.Dir, "m3")
	must(err)
	f.join(t, m)
	if _, err := f.Store.Drift.Verify(t.Context()); err != nil {
		t.Error(err)
	}

	everywhere := hsmstore.KeySpec{Name: "everywhere", Purpose: audit.PurposeDocument, Algorithm: "P-256"}
	expect.Error(t, "MayGenerate of a key for all members", f.Store.Lifecycle.MayGenerate(everywhere), "name the one HSM")

	spec := everywhere
	spec.Name, spec.HSMs = "mine", []string{"m3"}
	must(f.Store.Lifecycle.MayGenerate(spec))

	k, err := f.Store.Lifecycle.GenerateKey(t.Context(), granting(spec.Act()), spec)
	if err != nil {
		t.Fatal(err)
	}
	if err := signAndCommit(t.Context(), k, hsmstore.SignRequest{Op: audit.OpCMS, Message: attributes(oidData, 32)}); err != nil {
		t.Error(err)
	}
}

// A device whose keys cannot be copied says which setting it wants.
func TestUncopiable(t *testing.T) {
	t.Parallel()
	f := newFaulty(t)
	for _, ctl := range f.ctl {
		ctl.SetNoExport(true)
	}
	spec := hsmstore.KeySpec{Name: "papers", Purpose: audit.PurposeDocument, Algorithm: "P-256", HSMs: []string{"m1"}}
	_, err := f.Store.Lifecycle.GenerateKey(t.Context(), granting(spec.Act()), spec)
	expect.Error(t, "a key that may be copied", err, "replication: native")
}

// What a module writes explains its return codes.
func TestModulesWords(t *testing.T) {
	t.Parallel()
	f := newFaulty(t)
	m := f.HSMs[0]
	m.Name, m.Env = "m3", []string{"HSMFAULT_CONTROL=" + f.Dir + "/nothing"}
	_, err := f.Store.Membership.Inspect(t.Context(), m)
	expect.Error(t, "Inspect of a module that does not start", err, "is missing or of another size")
}
