package signer

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/pkcs11"
	"golang.org/x/mod/sumdb/tlog"

	"chancery/admin/approvalterms"
	"chancery/admin/quorum"
	"chancery/admin/signlimit"
	"chancery/audit/cosign"
	"chancery/audit/logformat"
	"chancery/hsmstore/internal/officertest"
	"chancery/hsmstore/journal"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/keyuse"
	"chancery/hsmstore/protocol/refusals"
	"chancery/hsmstore/protocol/statelog"
	"chancery/hsmstore/protocol/witnessed"
	"chancery/hsmstore/softhsm/distro"
	"chancery/hsmstore/worker/internal/child"
	"chancery/hsmstore/worker/internal/token"
	"chancery/hsmstore/worker/internal/tokentest"
	"chancery/test/kit/expect"
	"chancery/test/kit/inject/pkcs11faults"
	"chancery/test/kit/tier"
)

// The files of a worker, relative to the signer's folder.
const (
	tokenLog = "journals/m1.mandates"
	nodeLog  = "journals/hsm-signer.mandates"
	limits   = "journals/hsm-signer.ceilings"
	spent    = "journals/hsm-signer.warrants"
)

var (
	loop            = syscall.ELOOP.Error()
	unwritable      = "writing the .mandates file"
	checkpointKeyID = protocol.KeyID{1}
)

// connect gives a worker what it needs to answer requests, and a checkpoint key that is on no token.
func connect(t *testing.T, w *worker) *worker {
	w.out = make(chan []byte, 8)
	w.failed = make(chan *protocol.Fault, 1)
	w.keys = map[protocol.KeyID]*workerKey{checkpointKeyID: {binding: keyuse.Binding{Purpose: logformat.PurposeCheckpoint}}}
	w.witness.last = map[[32]byte]protocol.LastCheckpoint{}

	check(t, w.guardSigningLimits())
	t.Cleanup(func() { w.signingLimits.counts.Close() })
	return w
}

// said returns what a worker has sent since the last call, and the fault that ends it.
func said(t *testing.T, w *worker) string {
	names := map[byte]string{
		protocol.StatusOK: "ok", protocol.StatusRefused: "refused", protocol.StatusKeyFault: "key fault", protocol.StatusBusy: "busy",
	}

	var all []string
	for len(w.out) > 0 {
		f, err := protocol.ReadFrame(bufio.NewReader(bytes.NewReader(<-w.out)))
		check(t, err)
		all = append(all, names[f.Op]+": "+string(f.Payload))
	}
	if len(w.failed) > 0 {
		fault := <-w.failed
		all = append(all, fmt.Sprintf("exit %d: %v", fault.Code, fault))
	}
	return strings.Join(all, "\n")
}

// expectSaid checks that a worker has said one thing, which begins with a status or an exit code and gives a reason.
func expectSaid(t *testing.T, what string, w *worker, beginning, reason string) {
	t.Helper()
	got := said(t, w)
	if !strings.HasPrefix(got, beginning+": ") || !strings.Contains(got, reason) || strings.Contains(got, "\n") {
		t.Errorf("%s: the worker said %q, want %q with %q", what, got, beginning, reason)
	}
}

func link(t *testing.T, w *worker, file, target string) {
	path := filepath.Join(string(w.child.Setup.Folder), file)
	check(t, os.RemoveAll(path))
	check(t, os.Symlink(target, path))
}

// obstruct replaces a file with a link to itself, which not even root can open.
func obstruct(t *testing.T, w *worker, file string) { link(t, w, file, filepath.Base(file)) }

// preventWrites replaces a file with a link into a missing folder, which reads as empty and cannot be written.
func preventWrites(t *testing.T, w *worker, file string) { link(t, w, file, "missing/file") }

func encode(t *testing.T, request any) string {
	text, err := json.Marshal(request)
	check(t, err)
	return string(text)
}

func TestEachControlRequestGetsOneAnswerOrEndsTheWorker(t *testing.T) {
	officers := officertest.New(t)
	load := encode(t, protocol.LoadRequest{Ledger: quorum.HexHash(officers.Ledger), Origin: "log"})
	ask := func(recovery string) string {
		return encode(t, protocol.AskCheckpoint{Key: checkpointKeyID, Recovery: recovery})
	}
	recovery := quorum.RecoverAct(5, [32]byte{}, 5, 9)

	type change = func(*testing.T, *worker)
	unchanged := func(*testing.T, *worker) {}
	without := func(file string) change { return func(t *testing.T, w *worker) { obstruct(t, w, file) } }
	approvedWithoutTokenLog := func(t *testing.T, w *worker) {
		approve(t, w, quorum.RetireAct())
		obstruct(t, w, tokenLog)
	}
	closedJournal := func(t *testing.T, w *worker) { check(t, w.journal.f.Close()) }

	for name, c := range map[string]struct {
		change            change
		op                byte
		payload           string
		beginning, reason string
	}{
		"unknown":                     {unchanged, 200, "", "exit 70", "unknown operation 200"},
		"status":                      {unchanged, protocol.OpStatus, "", "ok", `"17"`},
		"warnings":                    {unchanged, protocol.OpWarnings, "", "ok", "null"},
		"load":                        {unchanged, protocol.OpLoad, "{}", "ok", `"status"`},
		"malformed load":              {unchanged, protocol.OpLoad, "{", "exit 70", "load request"},
		"load without the state log":  {without(nodeLog), protocol.OpLoad, load, "exit 70", loop},
		"malformed list of objects":   {unchanged, protocol.OpObjects, "{", "exit 76", "listing objects"},
		"seal":                        {unchanged, protocol.OpSeal, "", "ok", "{}"},
		"seal without the state log":  {without(tokenLog), protocol.OpSeal, "", "exit 75", loop},
		"retirement without approval": {unchanged, protocol.OpRetire, "", "refused", "have not retired"},
		"retirement without officers": {without(nodeLog), protocol.OpRetire, "", "refused", loop},
		"retirement without a record": {approvedWithoutTokenLog, protocol.OpRetire, "", "exit 75", loop},

		"checkpoint":                       {unchanged, protocol.OpLastCheckpoint, ask(""), "ok", `"size":0`},
		"malformed checkpoint":             {unchanged, protocol.OpLastCheckpoint, "{", "exit 70", "asking for a checkpoint"},
		"checkpoint of another key":        {unchanged, protocol.OpLastCheckpoint, "{}", "key fault", "no such key"},
		"checkpoint without the journal":   {closedJournal, protocol.OpLastCheckpoint, ask(""), "exit 75", "reading worker journal"},
		"checkpoint without the state log": {without(tokenLog), protocol.OpLastCheckpoint, ask(""), "exit 75", loop},
		"recovery without approval":        {unchanged, protocol.OpLastCheckpoint, ask(recovery), "refused", "have not approved"},
		"recovery without officers":        {without(nodeLog), protocol.OpLastCheckpoint, ask(recovery), "exit 75", loop},
	} {
		w := connect(t, guardedWorker(t))
		w.token = &token.Token{}
		c.change(t, w)
		w.handleControl(protocol.Frame{ID: 1, Op: c.op, Payload: []byte(c.payload)})
		expectSaid(t, name, w, c.beginning, c.reason)
	}
}

func TestRetiredWorkerAnswersAndExits(t *testing.T) {
	w := connect(t, guardedWorker(t))
	approve(t, w, quorum.RetireAct())
	w.handleControl(protocol.Frame{Op: protocol.OpRetire})
	expect.Equal(t, "what it says", said(t, w), "ok: {}\nexit 78: "+protocol.ErrRetired.Error())
}

func TestStepsReportAFileThatCannotBeOpened(t *testing.T) {
	now := time.Now()

	for name, c := range map[string]struct {
		files []string
		run   func(*worker) error
	}{
		"checkRead": {[]string{"journals/hsm-signer.position"}, func(w *worker) error { return w.checkRead(tlog.Tree{}) }},
		"checkRootCRL": {[]string{fmt.Sprintf("journals/hsm-signer.revoked-%x", [32]byte{})}, func(w *worker) error {
			return w.checkRootCRL(&keyuse.Binding{}, nil, now)
		}},
		"checkAdoption":  {[]string{nodeLog}, func(w *worker) error { return w.checkAdoption(nil, protocol.PinnedKey{}) }},
		"rememberRandom": {[]string{tokenLog}, func(w *worker) error { return w.rememberRandom([]byte{1}) }},
		"recordBinding":  {[]string{tokenLog}, func(w *worker) error { return errorOf(w.recordBinding([32]byte{}, [32]byte{})) }},

		"learnRecovery": {[]string{tokenLog}, func(w *worker) error {
			act := quorum.RecoverAct(5, [32]byte{}, 5, 9)
			approve(t, w, act)
			return w.learnRecovery(act, protocol.LastCheckpoint{})
		}},
		"checkSignedApprovals": {[]string{nodeLog}, func(w *worker) error {
			needs := make([]signlimit.NeededSignedApproval, 1)
			return errorOf(w.checkSignedApprovals(nil, signlimit.SignerClock(now), witnessed.Request{}, needs, nil))
		}},

		"guardSigningLimits": {[]string{limits, "journals/rates-"}, (*worker).guardSigningLimits},
		"openJournal":        {[]string{"journals/m1"}, func(w *worker) error { return errorOf(openJournal(w.child.Setup.Journal, "17")) }},
		"nextPart": {[]string{tokenLog, "journals/m1", "journals/m1.next"}, func(w *worker) error {
			w.journal.account = w.account
			return errorOf(w.journal.nextPart())
		}},
		"freePartName": {[]string{"journals/part", "journals"}, func(w *worker) error {
			return w.journal.freePartName(filepath.Join(w.child.Setup.Folder.Journals(), "part"))
		}},
	} {
		for _, file := range c.files {
			w := guardedWorker(t)
			obstruct(t, w, file)

			expect.ErrorIs(t, name+" without "+file, c.run(w), syscall.ELOOP)
		}
	}
}

func TestStepsReportAJournalThatIsClosed(t *testing.T) {
	for name, run := range map[string]func(*worker) error{
		"rememberRandom": func(w *worker) error { return w.rememberRandom([]byte{1}) },
		"recordBinding":  func(w *worker) error { return errorOf(w.recordBinding([32]byte{}, [32]byte{})) },
		"recordUse":      func(w *worker) error { return w.recordUse(journal.Record{Kind: journal.KindIntent}) },
		"checkTail":      func(w *worker) error { return w.journal.checkTail("", 1) },
		"seekToEnd":      func(w *worker) error { return w.journal.seekToEnd() },
		"nextPart":       func(w *worker) error { return errorOf(w.journal.nextPart()) },
		"freePartName":   func(w *worker) error { return w.journal.freePartName(w.journal.path) },
		"copyMode":       func(w *worker) error { return copyMode(w.journal.f, w.journal.f) },
	} {
		w := guardedWorker(t)
		check(t, w.journal.f.Close())
		expect.ErrorIs(t, name, run(w), os.ErrClosed)
	}
}

func TestJournalThatCannotBeReplacedKeepsGrowing(t *testing.T) {
	w := guardedWorker(t)
	j := w.journal
	j.account = w.account
	obstruct(t, w, "journals/m1.next")

	j.fullAt = j.last.Seq
	check(t, j.closePartIfFull())
	expect.Equal(t, "the record of the next attempt", j.fullAt, j.last.Seq+retryPartAfter)
	expect.Equal(t, "the closed parts", closedParts(t, j.path), nil)
}

// Linux refuses to sync a pipe (fsync(2), EINVAL).
func TestProbeIsNotCountedUnlessItIsFlushed(t *testing.T) {
	r, w, err := os.Pipe()
	check(t, err)
	defer r.Close()
	defer w.Close()

	j := &journalWriter{f: w, probes: map[[32]byte]probeCredit{}}
	expect.ErrorIs(t, "appendProbe", j.appendProbe(journal.Record{Kind: journal.KindProbe}), syscall.EINVAL)
	expect.Equal(t, "the credits", len(j.probes), 0)
}

// withKey returns a connected worker with a token, on which it has loaded a key for code, and a request to prove that key.
func withKey(t *testing.T) (w *worker, key protocol.PinnedKey, proof []byte) {
	w = connect(t, workerWithToken(t))
	w.series = token.SeriesOf(w.token.Module)
	w.ledger = logformat.LedgerID{1}
	key = generateLabelled(t, w, "chancery:code:k", logformat.PurposeCode)

	w.load(1, protocol.LoadRequest{Keys: []protocol.PinnedKey{key}})
	expectSaid(t, "loading the key", w, "ok", "status")
	return w, key, keyuse.ProofText(w.ledger, sha256.Sum256(key.SPKI), w.serial, [32]byte{})
}

func submit(t *testing.T, w *worker, request []byte) {
	f, err := protocol.ReadFrame(bufio.NewReader(bytes.NewReader(request)))
	check(t, err)
	w.sign(w.token.Session, plainJob(f))
}

func TestMalformedSigningRequestsReachNoKey(t *testing.T) {
	w, key, proof := withKey(t)
	before := w.journal.last

	for name, c := range map[string]struct {
		request           []byte
		beginning, reason string
	}{
		"no header":     {protocol.FinishFrame(protocol.NewFrame(1, protocol.OpSign, 0)), "exit 70", "sign request of 0 bytes"},
		"no messages":   {protocol.SignSeveralFrame(1, key.ID, 5, nil), "exit 70", "sign request of 24 bytes"},
		"unknown key":   {protocol.SignFrame(1, protocol.KeyID{9}, 5, proof), "key fault", "no such key"},
		"other message": {protocol.SignFrame(1, key.ID, 5, proof[:len(proof)-1]), "refused", "code key"},
		"no intent":     {protocol.SignFrame(1, key.ID, logformat.NoIndex, proof), "refused", "an intent is needed"},
	} {
		submit(t, w, c.request)
		expectSaid(t, name, w, c.beginning, c.reason)
	}
	expect.Equal(t, "the last record of the journal", w.journal.last, before)

	record, err := refusals.Read(w.child.Setup.Folder)
	check(t, err)
	expect.Equal(t, "the alarms", record.Count, 2)
}

func TestSignatureIsWithheldIfAStepFails(t *testing.T) {
	for name, c := range map[string]struct {
		change            func(*testing.T, *worker)
		beginning, reason string
	}{
		"ended journal":      {func(_ *testing.T, w *worker) { w.journal.end() }, "exit 75", "the worker is ending"},
		"unreadable limits":  {func(t *testing.T, w *worker) { obstruct(t, w, limits) }, "exit 75", loop},
		"unrecorded own key": {func(t *testing.T, w *worker) { obstruct(t, w, spent) }, "exit 75", "creating the folder"},
		"lost login":         {func(t *testing.T, w *worker) { check(t, w.token.Module.Logout(w.token.Session)) }, "exit 76", "signing"},
		"lagging cluster": {func(t *testing.T, w *worker) {
			w.native = true
			check(t, w.token.Module.Logout(w.token.Session))
		}, "busy", "HANDLE_INVALID"},
	} {
		t.Run(name, func(t *testing.T) {
			w, key, proof := withKey(t)
			c.change(t, w)
			submit(t, w, protocol.SignFrame(1, key.ID, 5, proof))
			expectSaid(t, "the proof", w, c.beginning, c.reason)
		})
	}
}

func TestJournalHasTheDigestOfWhatWasSigned(t *testing.T) {
	w, key, proof := withKey(t)
	submit(t, w, protocol.SignFrame(1, key.ID, 5, proof))
	expect.Equal(t, "the answers to one message", len(w.out), 1)
	expect.Equal(t, "the digest of one message", w.journal.last.SHA256, sha256.Sum256(proof))

	two := [][]byte{proof, proof}
	submit(t, w, protocol.SignSeveralFrame(2, key.ID, 6, two))
	expect.Equal(t, "the answers to both requests", len(w.out), 2)
	expect.Equal(t, "the digest of two messages", w.journal.last.SHA256, logformat.BatchRoot(two))
	expect.Equal(t, "whether the latency is known", w.pool.lastLatency > 0, true)
}

func TestLoadingAKeyReportsEachFault(t *testing.T) {
	w, key, _ := withKey(t)
	pkcs11faults.Enable(t, token.FunctionList(w.token.Module))
	pkcs11faults.EachFault(t, "findKey", func() error { return errorOf(w.findKey(key)) })

	malformed := key
	malformed.SPKI = nil
	w.load(1, protocol.LoadRequest{Keys: []protocol.PinnedKey{malformed}})
	expectSaid(t, "a key without a public key", w, "ok", `"bad"`)
	expect.Equal(t, "whether the earlier key is dropped", w.keys[key.ID] == nil, true)

	key.Purpose = logformat.PurposeDigest
	w.load(1, protocol.LoadRequest{Keys: []protocol.PinnedKey{key}})
	expectSaid(t, "a key for another purpose", w, "ok", "not for digest")
	record, err := refusals.Read(w.child.Setup.Folder)
	check(t, err)
	expect.Equal(t, "the alarms", record.Count, 1)

	key.ID[0]++
	w.load(1, protocol.LoadRequest{Keys: []protocol.PinnedKey{key}, Probe: key.ID})
	expectSaid(t, "a missing probe key", w, "exit 73", "does not hold the HSM's probe key")

	checkpoints := generateLabelled(t, w, "chancery:checkpoint:k", logformat.PurposeCheckpoint)
	obstruct(t, w, tokenLog)
	w.load(1, protocol.LoadRequest{Keys: []protocol.PinnedKey{checkpoints}})
	expectSaid(t, "a checkpoint key without the state log", w, "exit 75", loop)

	w.weak = true
	key.ID[0]--
	key.Purpose = logformat.PurposeCode
	expect.ErrorIs(t, "an unprotected label without the state log", errorOf(w.findKey(key)), syscall.ELOOP)

	w.token.Vendor.HasWarnings = true
	expect.ErrorIs(t, "a key without the module's warnings", errorOf(w.findKey(key)), protocol.ErrAbsent)
	w.handleControl(protocol.Frame{Op: protocol.OpWarnings})
	expectSaid(t, "the warnings", w, "exit 76", "reading the module's warnings")
}

// starting finalizes the module of a token, and returns a worker that has yet to open it.
func starting(t *testing.T, module *pkcs11.Ctx) *worker {
	w := guardedWorker(t)
	check(t, w.journal.f.Close())
	check(t, module.Finalize())

	w.child.Setup.Module, _ = distro.Module()
	w.child.Setup.Label = tokentest.Label
	w.child.Setup.UserPIN.Name = "file:pin"
	w.child.UserPIN = tokentest.PIN
	check(t, os.Remove(w.child.Setup.Journal))

	w.jobs = make(chan job)
	t.Cleanup(func() { close(w.jobs) })
	return w
}

func TestStartEndsWithTheCodeOfItsFirstFailure(t *testing.T) {
	tier.Real(t)
	module, _ := tokentest.New(t)
	write := func(w *worker, file, text string) {
		check(t, os.WriteFile(filepath.Join(string(w.child.Setup.Folder), file), []byte(text), 0o600))
	}

	for name, c := range map[string]struct {
		change func(*worker)
		code   int
		reason string
	}{
		"no token":          {func(w *worker) { w.child.Setup.Label = "other" }, protocol.ExitToken, "no token with label"},
		"wrong PIN":         {func(w *worker) { w.child.UserPIN = "wrong PIN" }, protocol.ExitPIN, "CKR_PIN_INCORRECT"},
		"interrupted login": {func(w *worker) { write(w, "journals/m1.logins", "{") }, protocol.ExitPIN, "not tried again"},
		"retired":           {func(w *worker) { write(w, tokenLog, "retired\n") }, protocol.ExitGrant, "retired"},
		"other role":        {func(w *worker) { write(w, tokenLog, "role offline\n") }, protocol.ExitForeign, "bound to role"},
		"damaged journal":   {func(w *worker) { write(w, "journals/m1", strings.Repeat("x", 120)) }, protocol.ExitDamaged, "other than"},
		"no state log":      {func(w *worker) { obstruct(t, w, tokenLog) }, protocol.ExitJournal, loop},
		"no lock":           {func(w *worker) { obstruct(t, w, "private/m1.logins.lock") }, protocol.ExitJournal, loop},
		"no logins":         {func(w *worker) { obstruct(t, w, "journals/m1.logins") }, protocol.ExitJournal, "reading the record"},
		"no journal":        {func(w *worker) { obstruct(t, w, "journals/m1") }, protocol.ExitJournal, loop},
		"no limits":         {func(w *worker) { obstruct(t, w, limits) }, protocol.ExitJournal, loop},
		"unrecorded random": {func(w *worker) { preventWrites(t, w, tokenLog) }, protocol.ExitJournal, unwritable},
	} {
		w := starting(t, module)
		c.change(w)
		err := w.open(protocol.LoadRequest{})
		expect.Error(t, name, err, c.reason)
		if fault, _ := errors.AsType[*protocol.Fault](err); fault == nil || fault.Code != c.code {
			t.Errorf("%s: the fault is %#v, want exit code %d", name, fault, c.code)
		}
	}

	w := starting(t, module)
	w.child.Setup.Serial = "1"
	expect.ErrorIs(t, "another serial number", w.open(protocol.LoadRequest{Serial: "2"}), protocol.ErrForeign)
	w.child.Setup.Folder = ""
	expect.Error(t, "no signer", w.open(protocol.LoadRequest{}), "needs the folder of a signer")
	expect.ErrorIs(t, "Main without a request", Main(&child.Process{Reader: bufio.NewReader(strings.NewReader(""))}), io.EOF)
	check(t, module.Initialize())
}

func TestStartReportsEachFault(t *testing.T) {
	first := workerWithToken(t)
	generateLabelled(t, first, "chancery:probe:k", logformat.PurposeProbe)
	pkcs11faults.Enable(t, token.FunctionList(first.token.Module))

	var w *worker
	pkcs11faults.EachFault(t, "open", func() error {
		w = starting(t, first.token.Module)
		w.child.Setup.Role = protocol.RoleCheckpoint
		return w.open(protocol.LoadRequest{})
	}, "token.Address.Find") // a token that does not answer is taken for absent
	expect.Equal(t, "the sessions", w.pool.size(), protocol.FirstSessions)

	preventWrites(t, w, tokenLog)
	a, err := statelog.Read(w.account)
	check(t, err)
	expect.Error(t, "bindRole without a record", w.bindRole(a, protocol.RoleCheckpoint), unwritable)

	check(t, w.token.Module.CloseSession(w.token.Session))
	expect.Error(t, "testRandom without a session", w.testRandom(), "C_GenerateRandom: ")
}

func TestSessionsStayWithinEachLimit(t *testing.T) {
	w := workerWithToken(t)
	w.jobs = make(chan job)
	defer close(w.jobs)

	for _, c := range []struct {
		configured int
		ofToken    uint
		want       int
	}{{0, 0, 64}, {1, 0, 1}, {0, 1, 64}, {0, 2, 1}, {1 << 20, 65535, 65534}, {1 << 20, 65536, 1 << 20}} {
		w.pool.n = 0
		check(t, w.startSessions(c.configured, pkcs11.TokenInfo{MaxSessionCount: c.ofToken}))
		expect.Equal(t, fmt.Sprintf("the most sessions of %+v", c), w.pool.max, c.want)
		expect.Equal(t, fmt.Sprintf("the first sessions of %+v", c), w.pool.size(), min(c.want, 4))
	}

	w.pool.n = 0
	w.token.Slot = 1 << 40
	expect.Error(t, "without a session", w.startSessions(0, pkcs11.TokenInfo{}), "C_OpenSession")
	expect.Equal(t, "the sessions then", w.pool.size(), 0)
}

func TestPoolGrowsOnlyWhileItWaitsForTheHSM(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for name, c := range map[string]struct {
			change func(*pool)
			grows  bool
		}{
			"at each limit":     {func(*pool) {}, true},
			"full":              {func(p *pool) { p.n++ }, false},
			"fast":              {func(p *pool) { p.lastLatency-- }, false},
			"saturated":         {func(p *pool) { p.slowdown += 0.01 }, false},
			"busy a moment ago": {func(p *pool) { p.sampled = time.Now().Add(-5 * time.Millisecond) }, false},
		} {
			p := &pool{n: 1, max: 2, lastLatency: protocol.SlowSignature, slowdown: saturatedSlowdown, cpu: cpuTime() + time.Hour}
			c.change(p)
			expect.Equal(t, name, p.reserve(), c.grows)
		}
	})
}

func TestThrottledCallIsRetriedWithPauses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const throttled = pkcs11.Error(pkcs11.CKR_FUNCTION_FAILED)
		w := &worker{native: true, retryFor: 10 * time.Millisecond}
		began := time.Now()

		expect.ErrorIs(t, "retryThrottled", w.retryThrottled(began, func() error { return throttled }, token.Throttled), throttled)
		expect.Equal(t, "its duration", time.Since(began), 7*time.Millisecond)
	})
}

func TestRateIsAnAlarmUnlessItHasJustChanged(t *testing.T) {
	w := connect(t, guardedWorker(t))
	now := time.Now()
	rate := signlimit.Verdict{Counter: "k", PerHour: 1}

	for alarms, justChanged := range []bool{true, false} {
		expect.Equal(t, "count above the rate", w.count(1, rate, 2, now, justChanged), false)
		expectSaid(t, "above the rate", w, "refused", "1 an hour")

		record, err := refusals.Read(w.child.Setup.Folder)
		check(t, err)
		expect.Equal(t, "the alarms", record.Count, uint64(alarms))
	}

	check(t, w.signingLimits.counts.Close())
	expect.Equal(t, "count without its file", w.count(1, rate, 1, now, false), false)
	expectSaid(t, "without the file", w, "exit 75", "writing the counts")
}

func TestApprovalIsSpentOnOneMessage(t *testing.T) {
	w := connect(t, guardedWorker(t))
	spend := func(message byte) bool { return w.spend(1, []approvalterms.Use{{Message: [32]byte{message}}}) }

	expect.Equal(t, "the first message", spend(1), true)
	expect.Equal(t, "another message", spend(2), false)
	expectSaid(t, "another message", w, "refused", "already used")

	obstruct(t, w, spent)
	expect.Equal(t, "without the records", spend(1), false)
	expectSaid(t, "without the records", w, "exit 75", "signed approvals")
}

func TestStoppedSignerAdmitsNoCertificate(t *testing.T) {
	w := connect(t, guardedWorker(t))
	admit := func(messages ...[]byte) bool {
		_, ok := w.admit(job{}, &workerKey{name: "k"}, &keyuse.Binding{}, keyuse.KindCertificate, 5, messages, nil)
		return ok
	}

	expect.Equal(t, "two certificates", admit(nil, nil), false)
	expectSaid(t, "two certificates", w, "refused", "a request of its own")
	expect.Equal(t, "a certificate without limits", admit(nil), false)
	expectSaid(t, "a certificate without limits", w, "refused", "of key k")

	check(t, os.WriteFile(filepath.Join(w.child.Setup.Folder.Journals(), "hsm-signer.stopped-overdue"), []byte{0}, 0o600))
	expect.Equal(t, "after the stop", admit(nil), false)
	expectSaid(t, "after the stop", w, "refused", "signs only CRLs and checkpoints")
}

func TestMalformedEvidenceIsNamed(t *testing.T) {
	w := connect(t, guardedWorker(t))
	clock := signlimit.SignerClock(time.Now())
	needs := make([]signlimit.NeededSignedApproval, 1)

	_, err := w.checkSignedApprovals(nil, clock, witnessed.Request{}, needs, []byte("{"))
	expect.Error(t, "a signed approval", err, "the signed approval is malformed")
	expect.Error(t, "cosignatures", checkWitnessed(&cosign.Quorum{}, witnessed.Request{}, []byte("{"), clock), "witnesses is malformed")
	err = checkWitnessed(&cosign.Quorum{}, witnessed.Request{}, nil, clock)
	expect.Lacks(t, "no cosignatures", fmt.Sprint(err), "witnesses is malformed")
}

func TestRefusalIsNoAlarmForThirtySecondsAfterAChange(t *testing.T) {
	w := guardedWorker(t)
	since := time.Unix(2e9, 0)
	revocations := filepath.Join(w.child.Setup.Folder.Journals(), fmt.Sprintf("hsm-signer.revoked-%x", [32]byte{}))
	check(t, errors.Join(os.WriteFile(revocations, nil, 0o600), os.Chtimes(revocations, since, since)))

	for age, want := range map[time.Duration]bool{30*time.Second - 1: true, 30 * time.Second: false} {
		_, byRevocation := errors.AsType[overtakenError](w.checkRootCRL(&keyuse.Binding{}, nil, since.Add(age)))
		expect.Equal(t, fmt.Sprint("a CRL after ", age), byRevocation, want)

		refusal := overtakenByUsers(io.EOF, &approvalterms.SignedApproval{}, quorum.Tenure{}, since, since.Add(age))
		_, byUsers := errors.AsType[overtakenError](refusal)
		expect.Equal(t, fmt.Sprint("an approval after ", age), byUsers, want)
	}
}

func TestCheckpointIsNotSignedWithoutTheSignersFiles(t *testing.T) {
	body := fmt.Appendf(nil, "%s\n1\n%s\n", testOrigin, tlog.Hash{})
	for _, file := range []string{tokenLog, "journals/hsm-signer.position"} {
		w := connect(t, guardedWorker(t))
		obstruct(t, w, file)
		expect.Equal(t, "admitCheckpoint without "+file, w.admitCheckpoint(job{}, [32]byte{}, testOrigin, 1, body), false)
		expectSaid(t, "without "+file, w, "exit 75", loop)
	}
}
