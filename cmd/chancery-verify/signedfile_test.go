package main_test

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/mod/sumdb/tlog"

	"chancery/audit"
)

// signedRelease is a log of three entries: entry 0, and the intent and the outcome of the signature of one file.
type signedRelease struct {
	log    *made
	intent audit.Leaf
	done   audit.Leaf
}

const (
	releasedContent   = "the content of a package"
	releasedSignature = `{"the": "signature"}`
)

var secondBuilder = audit.CheckedByBuilder("machine:second/officer:ada")

func newSignedRelease(t *testing.T, op audit.Op, outcome audit.Kind, checked audit.CheckedBy) signedRelease {
	l := newMade(t, nil)
	index := l.intent(op, audit.PurposeCode, []byte(releaseKey), []byte("attributes"), func(f *audit.Fields) {
		*f = slices.DeleteFunc(*f, func(field audit.Field) bool { return field.Tag == audit.TagEvidence })
		f.Hash(audit.TagEvidence, sha256.Sum256([]byte(releasedContent)))
		f.Text(audit.TagChecked, string(checked))
	})
	intent := l.leaves[index]

	var fields audit.Fields
	fields.Hash(audit.TagIntentHash, l.hashes[index])
	if outcome == audit.KindDone {
		fields.Hash(audit.TagSignature, [32]byte{1})
		fields.Hash(audit.TagArtefact, sha256.Sum256([]byte(releasedSignature)))
		fields.List(audit.TagAttempts, []byte("alpha"), []byte{0, 0, 0, 1})
	}

	done := audit.Leaf{Kind: outcome, Op: op, Ledger: l.id, ID: intent.ID, Time: l.now, Closes: index, Fields: fields.Sorted()}
	l.raw(encodeLeaf(t, done))
	return signedRelease{log: l, intent: intent, done: done}
}

func encodeLeaf(t *testing.T, l audit.Leaf) []byte {
	t.Helper()
	encoded, err := l.Encode()
	if err != nil {
		t.Fatal(err)
	}
	return encoded
}

// bundle writes the proof of the last entry together with an intent.
func (r signedRelease) bundle(t *testing.T, intent audit.Leaf) string {
	t.Helper()

	text := base64.StdEncoding.EncodeToString
	sibling := tlog.NodeHash(tlog.RecordHash(r.log.zero), tlog.RecordHash(encodeLeaf(t, r.intent)))
	proof := fmt.Sprintf("c2sp.org/tlog-proof@v1\nextra %s\nindex 2\n%s\n\n%s", text(encodeLeaf(t, r.done)), text(sibling[:]), r.log.note())

	encoded, err := audit.Bundle{Genesis: r.log.zero, Proof: proof, Intent: encodeLeaf(t, intent)}.Encode()
	if err != nil {
		t.Fatal(err)
	}
	return tempFile(t, string(encoded))
}

func tempFile(t *testing.T, content string) string {
	t.Helper()
	dir := t.TempDir()
	write(t, dir, "file", []byte(content))
	return filepath.Join(dir, "file")
}

func TestProofRecordsTheSignedFile(t *testing.T) {
	t.Parallel()
	r := newSignedRelease(t, audit.OpCode, audit.KindDone, secondBuilder)
	bundle := r.bundle(t, r.intent)

	says(t, 0, "checked by   builder machine:second/officer:ada", bundle, tempFile(t, releasedContent))
	says(t, 0, "no file was compared", bundle)

	armored := string(pem.EncodeToMemory(&pem.Block{Type: "CMS", Bytes: []byte(releasedSignature)}))
	for _, signature := range []string{releasedSignature, armored, "\ufeff" + strings.ReplaceAll(armored, "\n", "\r\n")} {
		says(t, 0, "as the signature; it is NOT the signed file", bundle, tempFile(t, signature))
	}

	for _, other := range []string{
		"", releasedContent + "!", releasedSignature + " ", "echo another script; exit\n" + armored, armored + "echo another script\n",
		strings.Replace(armored, "-----\n", "-----\necho: $(another script)\n\n", 1),
	} {
		says(t, 7, "does not record it", bundle, tempFile(t, other))
	}
}

// A requester can state the SHA-256 of one file, and have the digest of another signed.
func TestProofDoesNotVouchForAnUncheckedFile(t *testing.T) {
	t.Parallel()
	r := newSignedRelease(t, audit.OpCode, audit.KindDone, audit.Unchecked)
	bundle := r.bundle(t, r.intent)

	says(t, 1, "nobody checked that", bundle, tempFile(t, releasedContent))
	says(t, 0, "checked by   nobody", bundle, tempFile(t, releasedSignature))
}

func TestProofRefusesAnotherIntent(t *testing.T) {
	t.Parallel()
	r := newSignedRelease(t, audit.OpCode, audit.KindDone, secondBuilder)

	fields := audit.Fields(slices.Clone(r.intent.Fields))
	fields = slices.DeleteFunc(fields, func(field audit.Field) bool { return field.Tag == audit.TagEvidence })
	fields.Hash(audit.TagEvidence, sha256.Sum256([]byte("another package")))
	forged := r.intent
	forged.Fields = fields.Sorted()

	says(t, 7, "does not close the intent", r.bundle(t, forged), tempFile(t, "another package"))
}

func TestProofOfAnotherOutcomeRecordsNoFile(t *testing.T) {
	t.Parallel()

	for name, r := range map[string]signedRelease{
		"a failed signature": newSignedRelease(t, audit.OpCode, audit.KindFailed, secondBuilder),
		"a certificate":      newSignedRelease(t, audit.OpCertificate, audit.KindDone, secondBuilder),
	} {
		t.Run(name, func(t *testing.T) {
			says(t, 7, "does not complete the signature of a file", r.bundle(t, r.intent), tempFile(t, releasedContent))
		})
	}
}
