package hsmstore_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/miekg/pkcs11"

	"chancery/audit"
	"chancery/hsmstore"
	"chancery/hsmstore/device"
	"chancery/hsmstore/doctor"
	"chancery/hsmstore/protocol"
	"chancery/test/fake/hsmfault"
	"chancery/test/fake/lookalike"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
	"chancery/test/kit/tier"
)

// A profile that claims too much weakens no key, one that knows of a missing algorithm spares the officers a vote, and one of
// another device is refused.
func TestProfileIsAdvice(t *testing.T) {
	t.Parallel()

	profile := device.Profile{
		Manufacturer: "SoftHSM project", Model: "SoftHSM v2", RefusesPrivate: device.OptionalPrivate,
		Lacks: []string{"RSA-2048"}, Sessions: 8,
	}
	f := copyFaulty(t)
	f.HSMs[0].Profile = &profile
	f.vendor(t, 0)

	spec := hsmstore.KeySpec{Name: "strict", Purpose: audit.PurposeIssuer, Algorithm: "P-256", Subject: name("Strict")}
	if _, err := f.Store.Lifecycle.GenerateKey(t.Context(), granting(spec.Act()), spec); err != nil {
		t.Fatal(err)
	}
	if got := strings.Join(f.born(t, "strict"), " "); strings.Contains(got, "without") || f.status("m1").Sessions != 2 {
		t.Errorf("attributes %s, %d sessions", got, f.status("m1").Sessions)
	}

	c := newCluster(t)
	m := c.NewToken(t, "m3")
	m.Replication = hsmstore.ReplicateWrap
	other, closed := profile, profile
	other.Model, closed.NoCopies = "Luna", "no trusted keys"

	for want, p := range map[string]*device.Profile{
		"has no RSA-2048 keys": &profile, "write a new one": &other, "replication: native": &closed,
	} {
		m.Profile = p
		_, err := c.Store.Membership.Inspect(t.Context(), m)
		expect.Error(t, "Inspect with a profile that does not fit", err, want)
	}
}

// A key whose CKA_ID the module cuts is refused and removed, so that nobody is later told to destroy a real one.
func TestShortIDs(t *testing.T) {
	t.Parallel()

	f := copyFaulty(t)
	m := &f.HSMs[0]
	module, env := lookalike.OldYubiHSM.Play(t, f.ctl["m1"])
	f.ctl["m1"].SetReadsOnce(false) // the check below is to see what was left
	pin := m.PIN
	m.Module, m.Env, m.PIN = module, append(m.Env, env...), func() (string, error) { p, err := pin(); return "0001" + p, err }
	f.vendor(t, 0)

	spec := hsmstore.KeySpec{Name: "cut", Purpose: audit.PurposeDocument, Algorithm: "P-256"}
	_, err := f.Store.Lifecycle.GenerateKey(t.Context(), granting(spec.Act()), spec)
	expect.Error(t, "GenerateKey on a device that shortens IDs", err, "shows 2 bytes")
	if d, err := f.Store.Drift.Verify(t.Context()); err != nil || len(d.Findings) > 0 {
		t.Errorf("Verify afterwards = %v, %v; want no findings", d.Findings, err)
	}
}

// Reads that a cluster throttles cost no worker, and attributes that it lacks do not make every attribute a call.
func TestReadsOfACluster(t *testing.T) {
	t.Parallel()

	f := cloud(t)
	ctl := f.ctl["m1"]
	read := func() {
		t.Helper()
		if got, err := f.Store.Lifecycle.Attributes(t.Context(), "issuing"); err != nil || len(got[0].Objects) != 1 {
			t.Fatalf("Attributes = %+v, %v; want one object", got, err)
		}
	}

	ctl.Fail(hsmfault.GetAttributeValue, pkcs11.CKR_DEVICE_ERROR, 4)
	ctl.Fail(hsmfault.FindObjectsInit, pkcs11.CKR_FUNCTION_FAILED, 4)
	read()
	ctl.ResetCounts()
	read()
	if n := ctl.Count(hsmfault.GetAttributeValue); n > 20 || f.status("m1").Starts != 1 {
		t.Errorf("%d reads for one key, %d workers", n, f.status("m1").Starts)
	}
}

// Another device stands in for a native member only if the settings name it and it has the probe key.
func TestReplacement(t *testing.T) {
	t.Parallel()

	var named atomic.Value
	named.Store("ELSEWHERE")

	f, ctl := vendor(t, 0, func(cfg *hsmstore.Config) {
		cfg.Settle = time.Hour
		cfg.Reread = func(string) (m hsmstore.HSMConfig, _ error) {
			m.Replacement = fmt.Sprint(named.Load())
			return m, nil
		}
	})

	refused := func(why string) {
		t.Helper()
		f.endWorker("m1")
		f.await(t, "m1", func(s hsmstore.HSMStatus) bool {
			return s.State == hsmstore.Down && strings.Contains(fmt.Sprint(s.Err), why)
		})
	}

	enrolled, logins := f.status("m1").Serial, ctl.Count(hsmfault.Login)
	ctl.SetSerial("SPARE")
	refused("replacement_serial")
	if ctl.Count(hsmfault.Login) != logins {
		t.Error("a token that nobody named was given the PIN")
	}

	named.Store(protocol.AnySerial)
	f.await(t, "m1", isUp)
	entry := f.DB.Leaf(f.DB.Size() - 1)
	if serial, _ := entry.Get(audit.TagSerialNumber); entry.Op != audit.OpHSMDevice || string(serial) != "SPARE" ||
		f.status("m1").Serial != enrolled {
		t.Errorf("the last entry is %v of %s; %+v", entry.Op, serial, f.status("m1"))
	}

	spec := hsmstore.KeySpec{Name: "later", Purpose: audit.PurposeDocument, Algorithm: "P-256"}
	if _, err := f.Store.Lifecycle.GenerateKey(t.Context(), granting(spec.Act()), spec); err != nil {
		t.Error(err)
	}

	f.initToken(t, f.HSMs[0], f.HSMs[0].TokenLabel, true)
	refused("does not hold the HSM's probe key")
}

// An idle member whose token is gone is down within ten seconds, says why and what to do, and stays so through every retry.
func TestGoneTokenStaysDown(t *testing.T) {
	tier.Alone(t)

	for what, open := range map[string]func(*testing.T) *cluster{
		"wrap":   func(t *testing.T) *cluster { return newCluster(t) },
		"native": func(t *testing.T) *cluster { f, _ := vendor(t, 0); return f.cluster },
	} {
		t.Run(what, func(t *testing.T) {
			c := open(t)
			ctx, stop := context.WithCancel(t.Context())
			_, err := c.Store.Reconcile(ctx)
			must(err)
			ended := make(chan error)
			go func() { ended <- c.Store.Run(ctx) }()
			defer func() { stop(); must(<-ended) }()

			until(t, "the first check of the keys", func() bool { _, ok := c.Store.Drift.LastDrift(); return ok })
			back := c.unavailable(t, "m1")
			took := c.await(t, "m1", func(s hsmstore.HSMStatus) bool { return s.State == hsmstore.Down })
			t.Logf("down after %v", took)
			await.Within(t, "noticing that the token is gone", took, 10*time.Second)

			first := c.status("m1")
			c.await(t, "m1", func(s hsmstore.HSMStatus) bool { return s.Starts > first.Starts+2 })
			if st := c.status("m1"); !st.Since.Equal(first.Since) || !errors.Is(st.Err, hsmstore.ErrToken) ||
				!strings.Contains(st.Remedy.String(), "reconnect the HSM") {
				t.Errorf("since %v: %+v", first.Since, st)
			}

			back()
			c.await(t, "m1", isUp)
		})
	}
}

// The doctor names the daemon that a module needs, and passes on what the module wrote.
func TestDoctorQuotesTheModule(t *testing.T) {
	t.Parallel()

	f := copyFaulty(t)
	m := f.HSMs[0]
	m.Module = lookalike.Named(t, "libopencryptoki.so.0")
	f.ctl["m1"].Fail(hsmfault.Initialize, pkcs11.CKR_FUNCTION_FAILED, 1)
	patient := doctor.Options{Timeout: time.Minute}
	if s, _ := doctor.Diagnose(t.Context(), m, patient).Trouble(); !strings.Contains(s.Cause, "pkcsslotd is not running") {
		t.Errorf("without its daemon: %+v", s)
	}

	m.Env = []string{"HSMFAULT_CONTROL=" + f.Dir + "/nothing"}
	if s, _ := doctor.Diagnose(t.Context(), m, patient).Trouble(); !strings.Contains(s.Detail, "is missing or of another size") {
		t.Errorf("a module that says why: %+v", s)
	}
}

// A node whose module reads the token once gets to use the key that another node has generated.
func TestKeyOfAnotherNode(t *testing.T) {
	t.Parallel()

	f, ctl := vendor(t, 0)
	ctl.SetReadsOnce(true)
	m, enrolled := f.HSMs[0], f.DB.HSMs()[:1]
	m.JournalPath, enrolled[0].Replication = m.JournalPath+"-second", hsmstore.ReplicateNative

	// A request can find the key before the worker has been told of it. It must then wait, instead of failing.
	var second *hsmstore.Store
	early := make(chan error, 1)
	signWhenLoaded := func(_ []string, a slog.Attr) slog.Attr {
		if a.Value.String() != "loaded a key created by another node" {
			return a
		}
		impatient, giveUp := context.WithCancel(t.Context())
		giveUp()
		k, err := second.Key("theirs")
		if err == nil {
			_, err = hsmstore.ForTest(second).SignRaw(impatient, k, 7, []byte("a message"))
		}
		early <- err
		return a
	}
	log := slog.New(slog.NewTextHandler(io.Discard, &slog.HandlerOptions{ReplaceAttr: signWhenLoaded}))

	second, err := hsmstore.Open(t.Context(), hsmstore.Config{
		HSMs: []hsmstore.HSMConfig{m}, Ledger: f.Ledger, Keys: f.DB.Keys(), Enrolled: enrolled, Log: log,
		Nodes: &hsmstore.Nodes{
			Rows: func(context.Context) ([]hsmstore.KeyRecord, []hsmstore.HSMRecord, error) {
				return f.DB.Keys(), enrolled, nil
			},
			Exclusive: func(context.Context, string) (func(), error) { return func() {}, nil },
		},
	})
	must(err)
	defer func() { must(second.Close()) }()

	spec := hsmstore.KeySpec{Name: "theirs", Purpose: audit.PurposeDocument, Algorithm: "P-256"}
	_, err = f.Store.Lifecycle.GenerateKey(t.Context(), granting(spec.Act()), spec)
	must(err)
	if d, err := second.Drift.Verify(t.Context()); err != nil || len(d.Findings) > 0 || len(second.Find("theirs")[0].Ready) != 1 {
		t.Errorf("on the second node: %v, %v", d.Findings, err)
	}
	expect.ErrorIs(t, "a signature before the worker knew the key", <-early, context.Canceled)
}
