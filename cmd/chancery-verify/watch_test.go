package main_test

import (
	"crypto/sha256"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/mod/sumdb/tlog"

	"chancery/audit"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
)

// withRoot returns a ledger with a root and one certificate. All that it issues is for host.example.
func withRoot(t *testing.T) *made {
	l := newMade(t, nil)
	l.root()
	l.issue(7)
	return l
}

// issued issues a certificate, and returns the summary of its event.
func (l *made) issued(serial int64) string {
	_, done := l.issue(serial)
	return fmt.Sprint("certificate.issued ", done)
}

// begun returns a watch of host.example that has seen the ledger once.
func begun(t *testing.T, l *made, args ...string) *watched {
	w := newWatched(t, l, append(args, "--name", "host.example")...)
	expect.Contains(t, "the first run", w.reports(0), fmt.Sprint("reports begin at entry ", l.size))
	return w
}

func TestWatchReportsEachCertificateOnce(t *testing.T) {
	l := withRoot(t)
	w := begun(t, l)

	first, second := l.issued(8), l.issued(9)
	w.serve(l.show())
	expect.Equal(t, "the messages, which cron would mail", w.reports(0, first, second), "")
	w.reports(0)

	// The saved follower may be behind after a crash, or damaged.
	write(t, w.state, "follower.json", []byte("{"))
	third := l.issued(10)
	w.serve(l.show())
	expect.Contains(t, "the messages", w.reports(0, third), "verified from entry 0 again")
	expect.Equal(t, "the webhook's events", w.hooked(), []string{first, second, third})
}

func TestWatchReportsHistoryOnRequest(t *testing.T) {
	w := newWatched(t, withRoot(t), "--name", "other.example", "--from", "0")
	w.reports(0, "certificate.issued 2") // the root, which is a CA

	_, messages := w.once(1, "--from", "3")
	expect.Contains(t, "the messages", messages, "--from is for the first start")
	_, messages = w.once(1, "--ledger", strings.Repeat("0", 64))
	expect.Contains(t, "the messages", messages, "is the state of audit log")
}

func TestWatchAsksOnlyForWhatIsNew(t *testing.T) {
	l := withRoot(t)
	for range 700 { // the first step has no checkpoint
		l.later()
	}
	want := l.issued(8)
	w := newWatched(t, l, "--name", "host.example", "--from", "5")
	w.reports(0, want)

	r := w.start()
	r.output.Await(t, "following")
	for _, serial := range []int64{9, 10} { // the first step of a process also fetches the authorities
		l.issue(serial)
		w.serve(l.show())
		r.output.Await(t, fmt.Sprintf("serial %02x", serial))
	}

	asked := slices.DeleteFunc(w.asked(), func(path string) bool { return path == "checkpoint" })
	records := fmt.Sprintf("records?from=%d&to=%d", l.size-2, l.size)
	expect.Equal(t, "the requests", asked, []string{records, tilePath("entries", 5, l.size%256)})
}

func TestWatchLearnsOfANewCA(t *testing.T) {
	l := newMade(t, nil)
	w := newWatched(t, l, "--name", "host.example")
	r := w.start()
	r.output.Await(t, "following")

	l.root()
	l.issue(7)
	w.serve(l.show())
	r.output.Await(t, "entry 2: the CA CN=Root")
	r.output.Await(t, "entry 4: dns:host.example, serial 07")
}

func TestWatchReportsUsesOfKeys(t *testing.T) {
	l := withRoot(t)
	key := []byte("key of documents")
	w := begun(t, l, "--key", "docs")
	_, messages := w.once(0)
	expect.Contains(t, "the messages", messages, "--key docs: the log has no key of this name")

	born := l.born(l.granted(), key, audit.PurposeDocument)
	_, unnamed := l.doc([]byte("a key that no entry names"))
	l.closing(audit.KindDone, l.intent(audit.OpKeyProof, audit.PurposeDocument, key, nil, nil), nil, nil, nil)
	intent := l.intent(audit.OpCMS, audit.PurposeDocument, key, nil, nil)
	w.serve(l.show())
	expect.Equal(t, "the messages", w.reports(0, fmt.Sprint("key.changed ", born), fmt.Sprint("key.used ", unnamed)), "")

	// The next process still knows who has asked.
	l.closing(audit.KindOrphan, intent, nil, nil, nil)
	w.serve(l.show())
	events, _ := w.once(0)
	expect.Equal(t, "the events", summaries(events), []string{fmt.Sprint("key.used ", intent+1)})
	expect.Equal(t, "the text", events[0].Data.Text, "key docs may have been used (cms) for acme:0123456789abcdef")
}

func TestWatchRaisesAnAlarm(t *testing.T) {
	for name, x := range map[string]struct {
		cheat func(l, earlier *made) shown
		says  string
	}{
		"a rollback":              {func(_, earlier *made) shown { return earlier.show() }, "a rollback"},
		"a fork of the same size": {func(_, earlier *made) shown { earlier.issue(20); return earlier.show() }, "a fork"},
		"a longer fork":           {func(_, earlier *made) shown { earlier.issue(20); earlier.issue(21); return earlier.show() }, "a fork"},
		"another log":             {func(l, _ *made) shown { return newMade(l.t, nil).show() }, "the server now has the log"},
		"a hidden certificate": {func(l, _ *made) shown {
			l.issue(20)
			s := l.show()
			s.certificates = s.certificates[:len(s.certificates)-1]
			return s
		}, "records a certificate that is not"},
		"another certificate": {func(l, _ *made) shown {
			l.record(l.certificate(20, l.now.Add(time.Hour)), nil, l.certificate(20, l.now.Add(2*time.Hour)).Raw)
			return l.show()
		}, "not the one that was recorded"},
		"a serial used twice":   {func(l, _ *made) shown { l.issue(7); return l.show() }, "already used its serial"},
		"a second revocation":   {func(l, _ *made) shown { l.revoke(7); l.revoke(7); return l.show() }, "already revoked"},
		"an unknown revocation": {func(l, _ *made) shown { l.revoke(99); return l.show() }, "never issued"},
		"a key without a vote": {func(l, _ *made) shown {
			l.born([32]byte{1}, []byte("key"), audit.PurposeCode)
			return l.show()
		}, "grant"},
		"a stranger's checkpoint": {func(l, _ *made) shown { l.issue(20); l.key = newECDSA(l.t); return l.show() }, "not signed by"},
		"a later entry under a stranger's checkpoint": {func(l, _ *made) shown {
			l.addLater(laterEntries["operation"])
			l.key = newECDSA(l.t)
			return l.show()
		}, "not signed by"},
	} {
		t.Run(name, func(t *testing.T) {
			l := withRoot(t)
			earlier := l.branch()
			l.issue(8)
			w := begun(t, l)
			honest := l.show()
			verified := mustRead(t, filepath.Join(w.state, "checkpoint"))

			served := x.cheat(l, earlier)
			w.serve(served)
			expect.Contains(t, "the messages", w.reports(7, "log.broken"), x.says)
			expect.Contains(t, "the messages of the next start", w.reports(7), x.says)

			evidence, _ := filepath.Glob(filepath.Join(w.state, "evidence", "*"))
			expect.Equal(t, "the folders of evidence", len(evidence), 1)
			expect.Equal(t, "the served checkpoint", string(mustRead(t, filepath.Join(evidence[0], "served.checkpoint"))), served.newest)
			expect.Equal(t, "the verified checkpoint", mustRead(t, filepath.Join(evidence[0], "verified.checkpoint")), verified)

			// A watch that has lost its saved follower comes to the same result.
			expect.ErrorIs(t, "removing the follower", os.Remove(filepath.Join(w.state, "follower.json")), nil)
			w.reports(7)

			w.serve(honest)
			w.reports(0, "log.broken over")
			expect.Equal(t, "the webhook's events", w.hooked(), []string{"log.broken", "log.broken over"})
		})
	}
}

func TestWatchGivesAnOldIntentTimeToBeClosed(t *testing.T) {
	l := withRoot(t)
	w := begun(t, l)
	l.intent(audit.OpCMS, audit.PurposeDocument, []byte("key"), nil, nil)

	l.now = l.now.Add(time.Hour)
	l.later()
	w.serve(l.show())
	w.reports(0)

	l.now = l.now.Add(2 * time.Minute)
	l.later()
	w.serve(l.show())
	expect.Contains(t, "the messages", w.reports(7, "log.broken"), "never closed")
}

func TestWatchDeclinesLaterEntries(t *testing.T) {
	l := withRoot(t)
	w := begun(t, l)
	l.addLater(laterEntries["tag"])
	l.event(audit.OpKeyDestroy, func(*audit.Fields) {}) // the later entry may be what allows this one
	w.serve(l.show())

	expect.Contains(t, "the messages", w.reports(1, "watch.outdated"), "newer than this program")
	w.reports(1)
}

func TestWatchOutlastsTheServer(t *testing.T) {
	l := withRoot(t)
	w := begun(t, l)
	want := l.issued(8)
	w.serve(l.show())

	// Without its records, a step would seem to hide a certificate.
	w.fail(map[string]int{"/ledger/records": http.StatusServiceUnavailable})
	expect.Contains(t, "the messages of --once", w.reports(1), "status 503")

	r := w.start("--silence", "50ms")
	r.output.Await(t, "is asked again")
	r.output.Await(t, "log.silent")
	w.fail(nil)
	await.Until(t, "the webhook has three events", func() bool { return len(w.hooked()) == 3 })
	expect.Equal(t, "the webhook's events", slices.Sorted(slices.Values(w.hooked())), []string{want, "log.silent", "log.silent over"})

	r.stop()
	expect.Equal(t, "the exit code", await.Receive(t, "the end", r.exited), 0)
}

func TestWatchReportsALogThatStandsStill(t *testing.T) {
	l := withRoot(t)
	w := begun(t, l)
	position := mustRead(t, filepath.Join(w.state, "position.json"))
	write(t, w.state, "position.json", regexp.MustCompile(`"grew":"\d+`).ReplaceAll(position, []byte(`"grew":"2000`)))
	w.reports(0, "log.silent")
	w.reports(0)

	l.later()
	w.serve(l.show())
	w.reports(0, "log.silent over")
}

func TestWatchEndsIfItsTokenHasNeverWorked(t *testing.T) {
	w := newWatched(t, withRoot(t))
	w.fail(map[string]int{"/ledger/records": http.StatusForbidden})
	r := w.start()
	expect.Equal(t, "the exit code", await.Receive(t, "the end", r.exited), 1)
	expect.Contains(t, "the output", r.output.String(), "ledger.read")
}

func TestWatchKeepsEventsForItsWebhook(t *testing.T) {
	l := withRoot(t)
	w := begun(t, l)
	want := l.issued(8)
	w.serve(l.show())
	w.fail(map[string]int{"/hook": http.StatusBadGateway})

	r := w.start()
	r.output.Await(t, "the webhook fails")
	_, messages := w.once(1)
	expect.Contains(t, "a second watch on the folder", messages, "another chancery-verify watch")
	r.stop()
	await.Receive(t, "the end", r.exited)

	w.fail(nil)
	w.reports(0)
	expect.Equal(t, "the webhook's events", w.hooked(), []string{want})
}

func TestWatchAcceptsARecoveryOnlyWhenTold(t *testing.T) {
	l := withRoot(t)
	recovered, tooShort := l.branch(), l.branch()
	l.issue(8)
	l.issue(9)
	w := begun(t, l)
	accept := func(want int, entry uint64, says string) {
		t.Helper()
		_, messages := w.once(want, "--accept-recovery", fmt.Sprint(entry))
		expect.Contains(t, "the messages", messages, says)
	}
	accept(1, 5, "records no recovery")

	entry := tooShort.recoverHere(l.size - 1)
	w.serve(tooShort.show())
	accept(7, entry, "does not explain the loss")

	recovered.recoverHere(l.size + 50)
	again := recovered.branch()
	want := recovered.issued(20)
	w.serve(recovered.show())
	w.reports(7, "log.broken")
	accept(1, entry+1, fmt.Sprintf("at the entries [%d]", entry))
	accept(0, entry, "the disk died")
	w.reports(0, fmt.Sprint("log.recovered ", entry), want, "log.broken over")
	accept(0, entry, "nothing to accept")

	// The range of the recovery would cover the loss of what was written after it.
	w.serve(again.show())
	w.reports(7, "log.broken")
	accept(7, entry, "has followed the log since this recovery")
}

// submit asks a running watch to cosign a note of these entries.
func (r running) submit(t *testing.T, old int, s shown, note string) (status int) {
	t.Helper()
	var stored []tlog.Hash
	hashes := tlog.HashReaderFunc(func(indexes []int64) (out []tlog.Hash, _ error) {
		for _, i := range indexes {
			out = append(out, stored[i])
		}
		return out, nil
	})
	for i, entry := range s.entries {
		more, err := tlog.StoredHashes(int64(i), entry, hashes)
		expect.ErrorIs(t, "hashing an entry", err, nil)
		stored = append(stored, more...)
	}

	proof, err := tlog.ProveTree(int64(len(s.entries)), int64(old), hashes)
	expect.ErrorIs(t, "proving the tree", err, nil)
	body := fmt.Sprintln("old", old)
	for _, hash := range proof {
		body += hash.String() + "\n"
	}

	response, err := await.Client.Post(r.url()+"/add-checkpoint", "text/plain", strings.NewReader(body+"\n"+note))
	expect.ErrorIs(t, "add-checkpoint", err, nil)
	defer response.Body.Close()
	return response.StatusCode
}

func (r running) url() string { return regexp.MustCompile(`http://\S+`).FindString(r.output.String()) }

func (w *watched) startWitness() running {
	r := w.start("--listen", "127.0.0.1:0", "--witness-name", "witness.example")
	r.output.Await(w.t, "following")
	return r
}

func TestWitnessLearnsKeysFromTheVerifiedLog(t *testing.T) {
	l := withRoot(t) // its checkpoint key is one of P-256
	w := newWatched(t, l)
	r := w.startWitness()
	grow := func() (old int, s shown) {
		old = int(l.size)
		l.later()
		s = l.show()
		w.serve(s)
		return old, s
	}

	old, s := grow()
	expect.Equal(t, "the status for P-256", r.submit(t, old, s, s.newest), http.StatusOK)

	late := newLate(t)
	old = int(l.size)
	expect.Equal(t, "the status for an unknown key", r.submit(t, old, s, l.by(late)), http.StatusForbidden)

	l.joins(late, l.grantFor("generate-key checkpoint-gamma checkpoint Ed25519 on gamma"))
	_, s = grow()
	await.Until(t, "the new key counts", func() bool { return r.submit(t, old, s, l.by(late)) == http.StatusOK })

	l.ends(late.spki, "quarantined")
	_, s = grow()
	await.Until(t, "the key no longer counts", func() bool { return r.submit(t, old, s, l.by(late)) == http.StatusForbidden })

	response, err := await.Client.Get(fmt.Sprintf("%s/%x/checkpoint", r.url(), sha256.Sum256([]byte(l.origin))))
	expect.ErrorIs(t, "asking for the last checkpoint", err, nil)
	defer response.Body.Close()
	last, _ := io.ReadAll(response.Body)
	expect.Contains(t, "the last checkpoint", string(last), "\u2014 witness.example ")
}

func TestWatchFindsAHistoryThatOnlyItsWitnessIsShown(t *testing.T) {
	for name, x := range map[string]struct {
		common bool // the witness knows only what both histories have
		status int
		says   string
	}{
		"cosigned": {true, http.StatusOK, "that the witness has cosigned: a fork"},
		"refused":  {false, http.StatusUnprocessableEntity, "that the witness was sent: a fork"},
	} {
		t.Run(name, func(t *testing.T) {
			l := withRoot(t)
			other := l.branch()
			if !x.common {
				l.issue(8)
			}
			old := int(l.size)
			w := newWatched(t, l)
			r := w.startWitness()

			l.issue(9)
			l.issue(10)
			l.issue(11) // so the fork has a size of which the watch has seen no checkpoint, and it reads tiles
			w.serve(l.show())
			other.issue(20)
			other.issue(21)

			fork := other.show()
			expect.Equal(t, "the status", r.submit(t, old, fork, fork.newest), x.status)
			expect.Equal(t, "the exit code", await.Receive(t, "the end", r.exited), 7)
			expect.Contains(t, "the output", r.output.String(), x.says)
			expect.Equal(t, "the webhook's events", w.hooked(), []string{"log.broken"})
		})
	}
}

// The server dates an intent in the future, so that it never becomes old.
func TestWatchReportsAnIntentThatStaysOpen(t *testing.T) {
	l := withRoot(t)
	key := []byte("key of documents")
	l.born(l.granted(), key, audit.PurposeDocument)
	w := begun(t, l, "--key", "docs")

	l.now = l.now.AddDate(10, 0, 0)
	intent := l.intent(audit.OpCMS, audit.PurposeDocument, key, nil, nil)
	w.serve(l.show())
	w.reports(0)

	position := mustRead(t, filepath.Join(w.state, "position.json"))
	write(t, w.state, "position.json", regexp.MustCompile(`"seen":"\d+`).ReplaceAll(position, []byte(`"seen":"2000`)))
	w.reports(0, fmt.Sprint("key.used ", intent))
	w.reports(0)
}

func TestWitnessCosignsNothingWhileAnAlarmStands(t *testing.T) {
	l := withRoot(t)
	earlier := l.show()
	l.issue(8)
	w := begun(t, l, "--witness-name", "witness.example")

	w.serve(earlier)
	w.reports(7, "log.broken")

	// While the server fails, the watch cannot tell whether the alarm is over.
	w.fail(map[string]int{"/ledger": http.StatusServiceUnavailable})
	r := w.start("--listen", "127.0.0.1:0")
	r.output.Await(t, "the server fails")

	now := l.show()
	expect.Equal(t, "the status", r.submit(t, int(l.size), now, now.newest), http.StatusServiceUnavailable)

	w.serve(now)
	w.fail(nil)
	r.output.Await(t, "following")
	expect.Equal(t, "the status afterwards", r.submit(t, int(l.size), now, now.newest), http.StatusOK)
}

func TestWatchDoesNotTrustThatACertificateFailed(t *testing.T) {
	l := withRoot(t)
	w := begun(t, l, "--name", "pay.example")

	issuer := spkiOf(t, l.issuerKey)
	intent := l.intent(audit.OpCertificate, audit.PurposeIssuer, issuer, []byte("tbs"), func(f *audit.Fields) {
		f.Hash(audit.TagIssuer, sha256.Sum256(issuer))
		f.Bytes(audit.TagSerial, []byte{9})
	})
	failed := l.closing(audit.KindFailed, intent, nil, nil, nil)

	w.serve(l.show())
	w.reports(0, fmt.Sprint("certificate.unknown ", failed))
}

func TestWatchDoesNotBeginAgainWithoutItsPosition(t *testing.T) {
	l := withRoot(t)
	earlier := l.show()
	l.issue(8)
	w := begun(t, l)

	write(t, w.state, "position.json", []byte("{}"))
	w.serve(earlier)
	expect.Contains(t, "the messages", w.reports(1), "has verified a log before")

	write(t, w.state, "position.json", []byte("{"))
	expect.Contains(t, "the advice about a damaged file", w.reports(1), "--trusted-checkpoint")
}
