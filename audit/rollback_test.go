package audit_test

import (
	"crypto"
	"crypto/rand"
	"crypto/x509"
	"errors"
	"slices"
	"strings"
	"testing"

	"golang.org/x/mod/sumdb/note"

	"chancery/audit"
	"chancery/test/kit/expect"
)

// noteSigner signs any text with the ledger's checkpoint key.
type noteSigner struct {
	note.Verifier
	key softSigner
}

func (s noteSigner) Sign(body []byte) ([]byte, error) {
	return crypto.SignMessage(s.key.key, rand.Reader, body, crypto.SHA256)
}

func (b *bench) signedNote(head audit.Head) string {
	spki, err := x509.MarshalPKIXPublicKey(b.signer.key.Public())
	expect.Outcome(b, "encoding the key", err, "")
	verifier, err := audit.NoteVerifier(b.ledger.Origin(), spki)
	expect.Outcome(b, "NoteVerifier", err, "")

	signed, err := note.Sign(&note.Note{Text: string(head.Body(b.ledger.Origin()))}, noteSigner{verifier, b.signer})
	expect.Outcome(b, "signing", err, "")
	return string(signed)
}

func TestOnlyAnAuthenticCheckpointProvesARollback(t *testing.T) {
	b := newLedger(t)
	b.fill(2)
	own := b.checkpoint()
	expect.Outcome(t, "CheckContinues(its own checkpoint)", b.ledger.CheckContinues(t.Context(), own), "")

	head := b.ledger.Head()
	later := audit.Head{Size: 8, Range: head.Range[:1]}
	forked := audit.Head{Size: 4, Range: head.Range[1:]}
	stranger := newLedger(t)

	for name, c := range map[string]struct {
		note   string
		proves bool
	}{
		"a later checkpoint":      {b.signedNote(later), true},
		"another history":         {b.signedNote(forked), true},
		"a changed size":          {strings.Replace(own, "\n5\n", "\n8\n", 1), false},
		"another CA's checkpoint": {stranger.checkpoint(), false},
		"an empty file":           {"", false},
	} {
		_, proved := errors.AsType[audit.RollbackError](b.ledger.CheckContinues(t.Context(), c.note))
		expect.Equal(t, name+" proves a rollback", proved, c.proves)
	}
}

func TestDamagedTileProvesNoRollback(t *testing.T) {
	onlySQLite(t)
	b := newLedger(t)
	b.fill(20)
	earlier := b.checkpoint()
	b.fill(150)

	b.exec("DROP TRIGGER ledger_tile_keep_u; UPDATE ledger_tile SET data = zeroblob(8192) WHERE level = 0 AND n = 0")
	expect.ErrorIs(t, "CheckContinues", b.ledger.CheckContinues(t.Context(), earlier), audit.ErrTampered)
}

func TestDamagedTileHidesNoForkAtTheHead(t *testing.T) {
	onlySQLite(t)
	b := newLedger(t)
	b.fill(170)
	forked := b.ledger.Head()
	forked.Range = slices.Clone(forked.Range)
	forked.Range[0][0] ^= 1

	b.exec("DROP TRIGGER ledger_tile_keep_u; UPDATE ledger_tile SET data = x'00'")
	_, proved := errors.AsType[audit.RollbackError](b.ledger.CheckContinues(t.Context(), b.signedNote(forked)))
	expect.Equal(t, "the rollback is proved", proved, true)
}
