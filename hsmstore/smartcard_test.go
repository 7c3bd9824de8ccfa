package hsmstore_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/miekg/pkcs11"

	"chancery/audit"
	"chancery/hsmstore"
	"chancery/hsmstore/doctor"
	"chancery/hsmstore/protocol"
	"chancery/test/fake/hsmfault"
	"chancery/test/fake/smartcard"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
)

// onCard is a copy of the template, not yet open, whose first HSM is a smart card.
type onCard struct {
	*faulty
	card   *smartcard.Card
	reader *hsmfault.Control
}

func copyOnCard(t *testing.T) *onCard {
	t.Helper()

	f := copyFaulty(t)
	card := smartcard.Play(t, f.ctl["m1"])
	m := &f.HSMs[0]
	m.Module = card.Module
	m.Env = append(m.Env[:1:1], card.Env...)
	m.Replication = hsmstore.ReplicateNative
	return &onCard{faulty: f, card: card, reader: f.ctl["m1"]}
}

// open opens the store with the card as its only HSM.
func (c *onCard) open(t *testing.T, change ...func(*hsmstore.Config)) {
	t.Helper()
	c.vendor(t, 0, change...)
}

func (c *onCard) objects(t *testing.T) int {
	t.Helper()
	return len(objectFiles(t, c.Dir, "m1"))
}

func (c *onCard) generate(t *testing.T) error {
	spec := hsmstore.KeySpec{Name: "papers", Purpose: audit.PurposeDocument, Algorithm: "P-256"}
	_, err := c.Store.Lifecycle.GenerateKey(t.Context(), granting(spec.Act()), spec)
	return err
}

func (c *onCard) issue(t *testing.T) error {
	t.Helper()
	k := c.Key(t, "issuing")
	return signAndCommit(t.Context(), k, issue(t, k))
}

// stepNamed returns the last step of that name.
func stepNamed(d doctor.Diagnosis, name string) (found protocol.Step) {
	for _, s := range d.Steps {
		if s.Name == name {
			found = s
		}
	}
	return found
}

// The audit log records what the card says of a new key, and not what the module said at first.
func TestCardGeneratesKey(t *testing.T) {
	t.Parallel()

	c := copyOnCard(t)
	c.open(t)
	expect.Equal(t, "the error of the generation", c.generate(t), nil)
	for _, want := range []string{"SENSITIVE=true", "NEVER_EXTRACTABLE=true", "LOCAL=true"} {
		if got := c.born(t, "papers"); !slices.Contains(got, want) {
			t.Errorf("the recorded attributes are %q, want %s among them", got, want)
		}
	}
	expect.Equal(t, "the number of signing sessions", c.status("m1").Sessions, 1)
}

func TestCardWithWeakKeyIsRefused(t *testing.T) {
	t.Parallel()

	c := copyOnCard(t)
	c.card.MakeWeakKeys(t)
	before := c.objects(t)

	d := doctor.Diagnose(t.Context(), c.HSMs[0], doctor.Options{Timeout: await.Patience})
	expect.Contains(t, "the doctor's finding", stepNamed(d, "signature").Detail, "did not honour SENSITIVE=true")
	expect.Equal(t, "whether the doctor passes the card", d.OK, false)
	wantVerdict(t, qualify(t, c.HSMs[0], "P-384"), doctor.VerdictNone, protocol.CheckNativeTemplate)

	c.open(t)
	expect.Error(t, "generating a key", c.generate(t), "did not honour SENSITIVE=true")
	expect.Equal(t, "the number of objects on the card", c.objects(t), before)
}

// While the card generates a key, callers are told to try later. Nothing is begun for them, and the worker is not killed.
func TestCardIsBusy(t *testing.T) {
	t.Parallel()

	c := copyOnCard(t)
	c.open(t, func(cfg *hsmstore.Config) { cfg.SignTimeout = await.Scaled(time.Second) })
	before := c.status("m1")

	release := c.card.HoldGeneration(t)
	generated := make(chan error)
	go func() { generated <- c.generate(t) }()
	c.card.AwaitGeneration(t)

	// The first caller waits as for a restart, and the second is refused at once.
	for range 2 {
		err := c.issue(t)
		expect.Error(t, "a certificate during the generation", err, "is generating a key; nothing was started")
		expect.Equal(t, "whether the error is ErrUnavailable", errors.Is(err, hsmstore.ErrUnavailable), true)
	}
	expect.Equal(t, "the state of the card", c.status("m1").State, hsmstore.Up)
	expect.Equal(t, "the number of workers started", c.status("m1").Starts, before.Starts)

	release()
	expect.Equal(t, "the error of the generation", <-generated, nil)
	expect.Equal(t, "the error of a certificate afterwards", c.issue(t), nil)
	c.settled(t)
}

// Another program keeps the card for longer than other HSMs may take to sign.
func TestCardIsSlow(t *testing.T) {
	t.Parallel()

	c := copyOnCard(t)
	timeout := await.Scaled(500 * time.Millisecond)
	c.open(t, func(cfg *hsmstore.Config) { cfg.SignTimeout = timeout })
	starts := c.status("m1").Starts

	c.reader.Stall(timeout * 3 / 2)
	expect.Equal(t, "the error of a certificate", c.issue(t), nil)
	expect.Equal(t, "the number of workers started", c.status("m1").Starts, starts)
}

// A card comes back by itself, even if another card was in the reader for longer than a foreign token is tolerated.
func TestCardIsUnplugged(t *testing.T) {
	t.Parallel()

	c := copyOnCard(t)
	c.open(t, func(cfg *hsmstore.Config) { cfg.Settle = time.Nanosecond })
	awaitFailedStarts := func() {
		starts := c.status("m1").Starts
		c.await(t, "m1", func(s hsmstore.HSMStatus) bool { return s.State == hsmstore.Fenced || s.Starts > starts+3 })
		expect.Equal(t, "the state of the HSM", c.status("m1").State, hsmstore.Down)
	}
	logins := c.reader.Count(hsmfault.Login)

	c.reader.SetAbsent(true)
	c.endWorker("m1")
	awaitFailedStarts()

	c.reader.SetSerial("ANOTHER-CARD")
	c.reader.SetAbsent(false)
	awaitFailedStarts()
	expect.Error(t, "the HSM's status", c.status("m1").Err, "is not inserted")
	expect.Equal(t, "the number of logins without the card", c.reader.Count(hsmfault.Login), logins)

	c.reader.SetSerial("")
	c.await(t, "m1", isUp)
	expect.Equal(t, "the error of a certificate afterwards", c.issue(t), nil)
}

func TestDoctorOnCard(t *testing.T) {
	t.Parallel()

	c := copyOnCard(t)
	before := c.objects(t)

	// The card is busy for longer than the timeout of other devices.
	timeout := await.Scaled(200 * time.Millisecond)
	c.reader.Stall(3 * timeout)
	if trouble, failed := doctor.Diagnose(t.Context(), c.HSMs[0], doctor.Options{Timeout: timeout}).Trouble(); failed {
		t.Errorf("the diagnosis of a busy card fails with %+v, want no failure", trouble)
	}

	m := c.HSMs[0]
	m.Replication = hsmstore.ReplicateWrap
	trouble, _ := doctor.Diagnose(t.Context(), m, doctor.Options{Timeout: await.Patience}).Trouble()
	expect.Contains(t, "the advice for a card that is to copy keys", trouble.Next, "replication: native")
	expect.Equal(t, "the number of objects on the card", c.objects(t), before)
}

// The result does not depend on recognizing OpenSC by its file name.
func TestQualifyCard(t *testing.T) {
	t.Parallel()

	c := copyOnCard(t)
	c.HSMs[0].Module = hsmfault.Build(t)
	before := c.objects(t)

	q := qualify(t, c.HSMs[0], "P-384")
	wantVerdict(t, q, doctor.VerdictNative)
	expect.Equal(t, "whether a refused change counts as a weakness", weak(q, protocol.CheckSticky), false)
	expect.Equal(t, "the last step", stepNamed(q.Diagnosis, protocol.StepCleanUp).Detail, "a search of the token found none")
	expect.Equal(t, "the number of objects on the card", c.objects(t), before)
}

// Keys that cannot be destroyed are named, and the next qualification removes them and nothing else.
func TestQualifyLeavesKeys(t *testing.T) {
	t.Parallel()

	c := copyOnCard(t)
	before := c.objects(t)

	c.reader.Fail(hsmfault.DestroyObject, pkcs11.CKR_FUNCTION_NOT_SUPPORTED, hsmfault.Always)
	q := qualify(t, c.HSMs[0], "P-384")
	wantVerdict(t, q, doctor.VerdictNative, "LEFT_ON_TOKEN")
	named := strings.Count(stepNamed(q.Diagnosis, protocol.StepCleanUp).Detail, "throw-away-")
	expect.Equal(t, "the number of objects named", named, c.objects(t)-before)

	c.reader.Heal(hsmfault.DestroyObject)
	q = qualify(t, c.HSMs[0], "P-384")
	expect.Contains(t, "the last step", stepNamed(q.Diagnosis, protocol.StepCleanUp).Detail, "were destroyed")
	expect.Equal(t, "the number of objects on the card", c.objects(t), before)
}
