package main_test

import (
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"path/filepath"
	"testing"

	"chancery/audit"
	"chancery/audit/integrity"
	"chancery/test/kit/expect"
	"chancery/test/kit/program"
	"chancery/verifier/leaf"
)

// laterEntries turn a valid event without fields into what a later version might write.
var laterEntries = map[string]func(raw []byte) []byte{
	"operation": func(raw []byte) []byte { binary.BigEndian.PutUint16(raw[5:], 999); return raw },
	"kind":      func(raw []byte) []byte { raw[4] = 6; return raw },
	"tag":       func(raw []byte) []byte { return append(raw, 0x0f, 0xff, 0, 0, 0, 1, 'x') },
	"purpose":   func(raw []byte) []byte { return append(raw, 0, byte(audit.TagPurpose), 0, 0, 0, 1, 99) },
}

// addLater appends an entry of a later version, and returns it.
func (l *made) addLater(change func([]byte) []byte) []byte {
	raw, err := audit.Leaf{Kind: audit.KindEvent, Op: audit.OpSession, Ledger: l.id, Time: l.now, Closes: audit.NoIndex}.Encode()
	if err != nil {
		l.t.Fatal(err)
	}

	raw = change(raw)
	l.raw(raw)
	return raw
}

// says runs chancery-verify, and checks its exit code and its message.
func says(t *testing.T, code int, text string, args ...string) {
	t.Helper()
	out, got := program.Run(t, nil, program.Verifier(t), append([]string{"--any-ledger"}, args...)...)
	expect.Equal(t, "the exit code of chancery-verify", got, code)
	expect.Contains(t, "the output of chancery-verify", out, text)
}

func TestBothVerifiersDeclineLaterEntries(t *testing.T) {
	for name, change := range laterEntries {
		t.Run(name, func(t *testing.T) {
			l := newMade(t, nil)
			l.addLater(change)
			l.event(audit.OpKeyDestroy, func(*audit.Fields) {}) // the later entry may be what allows this one
			source := l.source()

			says(t, 1, "newer than this program", l.finish())

			_, err := integrity.Ledger(t.Context(), source.VerifySource(), nil)
			expect.ErrorIs(t, "audit verify", err, audit.ErrNewer)
		})
	}
}

func TestLaterEntryHidesNoEarlierViolation(t *testing.T) {
	l := newMade(t, nil)
	l.event(audit.OpKeyDestroy, func(*audit.Fields) {})
	l.addLater(laterEntries["operation"])
	source := l.source()

	says(t, 7, "entry 1: key-destroy was done without a grant", l.finish())

	_, err := integrity.Ledger(t.Context(), source.VerifySource(), nil)
	expect.Error(t, "audit verify", err, "without a grant")
}

func TestLaterEntryThatReplacesAnotherIsAViolation(t *testing.T) {
	l := newMade(t, nil)
	l.event(audit.OpSession, func(*audit.Fields) {})
	source := l.source()
	laterEntries["operation"](source.leaves[1])

	_, err := integrity.Ledger(t.Context(), source.VerifySource(), nil)
	expect.Error(t, "audit verify", err, "do not hash to the head")

	says(t, 7, "does not have the hash", l.finish())
}

func TestLaterEntryNeedsTheLedgersSignature(t *testing.T) {
	l := newMade(t, nil)
	l.addLater(laterEntries["tag"])
	dir := l.finish()
	write(t, dir, "checkpoint", []byte(l.by(newLate(t))))

	says(t, 7, "not signed by the audit log's key", dir)
}

func TestLaterProofsAreDeclined(t *testing.T) {
	for name, change := range laterEntries {
		t.Run(name, func(t *testing.T) {
			l := newMade(t, nil)
			raw := l.addLater(change)
			zero := audit.LeafHash(l.zero)
			text := base64.StdEncoding.EncodeToString
			proof := fmt.Sprintf("c2sp.org/tlog-proof@v1\nextra %s\nindex 1\n%s\n\n%s", text(raw), text(zero[:]), l.note())

			bundle, err := audit.Bundle{Genesis: l.zero, Proof: proof}.Encode()
			if err != nil {
				t.Fatal(err)
			}
			write(t, l.dir, "bundle.json", bundle)

			says(t, 1, "newer than this program", filepath.Join(l.dir, "bundle.json"))
		})
	}
}

func TestLaterVersionsAreDeclined(t *testing.T) {
	expect.Equal(t, "the newest format of chancery-verify", leaf.NewestFormat, int(audit.NewestFormat))

	dir := t.TempDir()
	later := fmt.Appendf(nil, `{"version": %d, "size": "of another type", "proof": []}`, leaf.NewestFormat+1)
	write(t, dir, "chancery/export.json", later)

	says(t, 1, "newer than this program", dir)
	says(t, 1, "newer than this program", filepath.Join(dir, "chancery", "export.json"))
}
