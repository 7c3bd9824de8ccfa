package server

import (
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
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
	source := func(context.Context, lastRecovery) ([]keptCheckpoint, error) {
		return []keptCheckpoint{{signed, "the backup"}}, nil
	}
	return l.compareWith(l.t.Context(), source, lastRecovery{})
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

	supplied := func(recovery lastRecovery) int {
		found, _ := l.witnessSource(w, server.Client())(t.Context(), recovery)
		return len(found)
	}
	recovery := lastRecovery{number: 1, at: time.Unix(100, 0)}

	last = cosigned(8, 200)
	expect.Equal(t, "checkpoints without a recovery", supplied(lastRecovery{}), 1)
	expect.Equal(t, "checkpoints before the witness has accepted the recovery", supplied(recovery), 0)

	accepted := witness.PutCosigned{Witnesses: []string{w.Key.String()}, Note: cosigned(1, 300)}
	expect.Outcome(t, "storing the cosignature", l.ledger.Write(t.Context(), accepted), "")
	expect.Equal(t, "checkpoints from before it accepted the recovery", supplied(recovery), 0)

	last = cosigned(8, 400)
	expect.Equal(t, "later checkpoints", supplied(recovery), 1)
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}
