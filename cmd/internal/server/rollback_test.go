package server

import (
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/mod/sumdb/note"

	"chancery/audit"
	"chancery/audit/cosign"
	"chancery/audit/witness"
	"chancery/cmd/internal/config"
	"chancery/dbstore/tables"
	"chancery/internal/exit"
	"chancery/test/fake/fakewitness"
	"chancery/test/kit/expect"
	"chancery/test/kit/readydb"
)

// softLog is an audit log whose checkpoint key signs any head.
type softLog struct {
	*storage
	note.Verifier
	t   *testing.T
	key crypto.Signer
}

func newSoftLog(t *testing.T) *softLog {
	dir := t.TempDir()
	cfg := &config.Config{Database: readydb.SQLite(t, filepath.Join(dir, "chancery.db"))}
	cfg.Ledger.Journal = filepath.Join(dir, "intents")

	s := &storage{node: &node{cfg: cfg, log: slog.New(slog.DiscardHandler)}}
	s.network = must(cfg.Network(true))
	s.db = must(tables.Open(t.Context(), cfg.Database))
	s.journal = must(audit.OpenJournal(cfg.Ledger.Journal))
	s.ledger = must(audit.Open(t.Context(), s.db, audit.Options{Journal: s.journal, Log: s.log}))

	done := make(chan error, 1)
	go func() { done <- s.ledger.Run(t.Context()) }()
	t.Cleanup(func() {
		<-done
		s.journal.Close()
		s.db.Close()
	})

	key := must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	spki := must(x509.MarshalPKIXPublicKey(key.Public()))
	genesis := audit.Genesis{Random: [32]byte{1}, Dev: true, Domain: "ca.example", CheckpointKeys: [][]byte{spki}, Acts: []string{"x"}}
	expect.Outcome(t, "Genesis", s.ledger.Genesis(t.Context(), genesis), "")
	return &softLog{storage: s, Verifier: must(audit.NoteVerifier(s.ledger.Origin(), spki)), t: t, key: key}
}

func (l *softLog) Sign(body []byte) ([]byte, error) {
	return crypto.SignMessage(l.key, rand.Reader, body, crypto.SHA256)
}

// signed returns a checkpoint of so many entries. The log itself has one.
func (l *softLog) signed(size uint64) string {
	head := audit.Head{Size: size, Range: l.ledger.Head().Range}
	return string(must(note.Sign(&note.Note{Text: string(head.Body(l.ledger.Origin()))}, l)))
}

func (l *softLog) compareWithNote(signed string) error {
	_, proof := l.compareWith(l.t.Context(), checkpointSource{ask: showing(signed, nil)})
	return proof
}

// showing returns the question to a source that shows a checkpoint, and then ends with an error or without.
func showing(signed string, err error) func(context.Context, lastRecovery, func(keptCheckpoint)) error {
	return func(_ context.Context, _ lastRecovery, arrived func(keptCheckpoint)) error {
		arrived(keptCheckpoint{signed, "the backup"})
		return err
	}
}

func yes() bool { return true }

func TestOnlyACompleteAnswerFromElsewhereEndsTheWait(t *testing.T) {
	l := newSoftLog(t)
	outage := errors.New("an outage")
	down := checkpointSource{name: "down", used: true, ask: showing("", outage)}

	for name, c := range map[string]struct {
		sources []checkpointSource
		want    []string
	}{
		"a source is down":        {[]checkpointSource{down}, []string{"down"}},
		"another one agrees":      {[]checkpointSource{down, {ask: showing(l.signed(1), nil)}}, nil},
		"another one is local":    {[]checkpointSource{down, {isLocal: yes, ask: showing(l.signed(1), nil)}}, []string{"down"}},
		"another one is empty":    {[]checkpointSource{down, {ask: showing("", nil)}}, []string{"down"}},
		"another one is partial":  {[]checkpointSource{down, {ask: showing(l.signed(1), outage)}}, []string{"down"}},
		"the only one is local":   {[]checkpointSource{{used: true, isLocal: yes, ask: showing(l.signed(1), nil)}}, nil},
		"the only one is new":     {[]checkpointSource{{ask: showing("", outage)}}, nil},
		"the only one knows none": {[]checkpointSource{{used: true, ask: showing("", nil)}}, nil},
	} {
		answers := &sourceAnswers{sources: c.sources, answers: make([]answer, len(c.sources))}
		for i, source := range c.sources {
			answers.report(i, must(l.compareWith(t.Context(), source)))
		}

		missing, _, _ := answers.missing()
		expect.Equal(t, "the missing sources if "+name, missing, c.want)
	}
}

func TestProofCountsBeforeItsSourceHasFinished(t *testing.T) {
	l := newSoftLog(t)
	hangs := func(ctx context.Context, _ lastRecovery, arrived func(keptCheckpoint)) error {
		arrived(keptCheckpoint{l.signed(8), "the backup"})
		<-ctx.Done()
		return ctx.Err()
	}
	l.checkpointSources = []checkpointSource{{ask: hangs}}
	expect.Error(t, "a start", l.awaitSources(t.Context()), "rolled back")
}

func TestConfirmationCountsOnlyForTheStartThatWaits(t *testing.T) {
	l := newSoftLog(t)
	expect.Error(t, "a confirmation in advance", ConfirmNoRollback(l.cfg), "no server")

	question := must(askOperator(l.cfg))
	expect.Equal(t, "whether a new wait is confirmed", isConfirmed(l.cfg), false)
	expect.Outcome(t, "a confirmation", ConfirmNoRollback(l.cfg), "")
	expect.Equal(t, "whether it is confirmed then", isConfirmed(l.cfg), true)

	// A killed server leaves the file, and so does a snapshot.
	question.Close()
	expect.Error(t, "a confirmation after a crash", ConfirmNoRollback(l.cfg), "no server")
	defer must(askOperator(l.cfg)).Close()
	expect.Equal(t, "whether the next wait is confirmed", isConfirmed(l.cfg), false)
}

func TestProofOfARollbackOutlastsItsSource(t *testing.T) {
	l := newSoftLog(t)
	expect.Outcome(t, "its own checkpoint", l.compareWithNote(l.signed(1)), "")
	expect.Outcome(t, "a forged checkpoint", l.compareWithNote(strings.Replace(l.signed(1), "\n1\n", "\n8\n", 1)), "")
	expect.Outcome(t, "a start", l.checkForRollback(t.Context()), "")

	expect.Error(t, "a later checkpoint", l.compareWithNote(l.signed(8)), "rolled back")
	expect.Error(t, "the audit log", l.ledger.Broken(), "rolled back")
	expect.Equal(t, "the exit code of a start", exit.Code(l.checkForRollback(t.Context())), exit.Verify)

	expect.Outcome(t, "ForgetRollback", ForgetRollback(l.cfg), "")
	expect.Outcome(t, "a start after a recovery", l.checkForRollback(t.Context()), "")

	expect.Outcome(t, "forging the proof", os.WriteFile(RollbackProof(l.cfg), []byte("forged\n"), 0o600), "")
	expect.Outcome(t, "a start with a forged proof", l.checkForRollback(t.Context()), "")
}

func TestWitnessCountsOnceItHasAcceptedTheRecovery(t *testing.T) {
	l := newSoftLog(t)
	fake := fakewitness.New("witness.example")
	cosigned := func(size, at uint64) string {
		text, _, _ := strings.Cut(l.signed(size), "\n\n")
		return l.signed(size) + fake.Cosign(text+"\n", at)
	}

	var last string
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, last) }))
	defer server.Close()
	w := witness.Witness{Key: must(cosign.ParseKey(fake.Key())), URL: must(url.Parse(server.URL))}

	supplied := func(recovery lastRecovery) (n int) {
		err := l.witnessSource(t.Context(), w, server.Client(), recovery).ask(t.Context(), recovery, func(keptCheckpoint) { n++ })
		expect.Outcome(t, "asking the witness", err, "")
		return n
	}
	recovery := lastRecovery{number: 1, at: time.Unix(100, 0)}

	last = cosigned(8, 200)
	expect.Equal(t, "checkpoints without a recovery", supplied(lastRecovery{}), 1)
	expect.Equal(t, "checkpoints before the witness has accepted the recovery", supplied(recovery), 0)

	isAwaited := func() bool { return l.witnessSource(t.Context(), w, server.Client(), recovery).used }
	expect.Equal(t, "whether a start waits for it", isAwaited(), false)

	accepted := witness.PutCosigned{Witnesses: []string{w.Key.String()}, Note: cosigned(1, 300)}
	expect.Outcome(t, "storing the cosignature", l.ledger.Write(t.Context(), accepted), "")
	expect.Equal(t, "checkpoints from before it accepted the recovery", supplied(recovery), 0)

	expect.Equal(t, "whether a start waits for it then", isAwaited(), true)

	last = cosigned(8, 400)
	expect.Equal(t, "later checkpoints", supplied(recovery), 1)
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}
