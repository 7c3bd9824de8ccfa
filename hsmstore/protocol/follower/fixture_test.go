package follower_test

import (
	"crypto/sha256"
	"os"
	"path/filepath"
	"testing"
	"time"

	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/hsmstore/internal/officertest"
	"chancery/hsmstore/journal"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/follower"
	"chancery/hsmstore/protocol/keyuse"
	"chancery/test/kit/expect"
)

// signer is a signer that has started at entry 0 of an audit log, with the journal of one worker.
type signer struct {
	t        *testing.T
	folder   protocol.SignerFolder
	officers *officertest.Officers
	now      time.Time
	last     journal.Record
}

var issuingKey = [32]byte{1}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func newSigner(t *testing.T) *signer {
	s := &signer{t: t, folder: protocol.SignerFolder(t.TempDir()), officers: officertest.New(t), now: time.Unix(2e9, 0)}
	expect.ErrorIs(t, "creating the folder", s.folder.Create(), nil)
	expect.ErrorIs(t, "the start", follower.Start(s.folder, s.start(), follower.ByOperator), nil)
	s.newJournal()
	expect.ErrorIs(t, "entry 0", s.show(audit.Event(audit.OpConfig, nil)), nil)
	return s
}

func (s *signer) chain(changes ...quorum.UserListChange) protocol.UserListChain {
	return protocol.NewUserListChain(s.officers.Ledger, s.officers.UserList.Digest(), changes)
}

func (s *signer) start() protocol.Start {
	return protocol.Start{UserListChain: s.chain()}
}

func (s *signer) position() *follower.Position { return must(follower.Read(s.folder)) }
func (s *signer) next() uint64                 { return s.position().Tree.Size }
func (s *signer) journalPath() string          { return filepath.Join(s.folder.Journals(), "hsm-alpha.journal") }

func (s *signer) newJournal() {
	s.last = journal.Head("serial")
	head := s.last.Encode([32]byte{})
	expect.ErrorIs(s.t, "writing the journal", os.WriteFile(s.journalPath(), head[:], 0o600), nil)
}

// sign writes a use to the journal, as a worker does.
func (s *signer) sign(intent uint64, d journal.Details) {
	f := must(os.OpenFile(s.journalPath(), os.O_APPEND|os.O_WRONLY, 0))
	defer f.Close()

	use := journal.Record{Kind: journal.KindIntent, Key: issuingKey, Number: intent}
	for _, r := range append(d.Records(), use) {
		r.Seq = s.last.Seq + 1
		b := r.Encode(s.last.Chain)
		s.last = journal.Decode(b[:])
		must(f.Write(b[:]))
	}
}

// certificate describes the certificate with a serial number of one byte.
func certificate(serial byte) journal.Details {
	digest := sha256.Sum256([]byte{serial})
	return journal.Details{
		KeyName: "issuing", Kind: keyuse.KindCertificate.String(), Serial: quorum.HexHash([32]byte{serial})[:2], Digests: digest[:],
		Names: []string{"dns:www.example"},
	}
}

// intentOf returns the intent of [certificate], after a change.
func intentOf(serial byte, changes ...func(*audit.Leaf)) audit.Entry {
	var f audit.Fields
	f.Hash(audit.TagKey, issuingKey)
	f.Hash(audit.TagTBSHash, sha256.Sum256([]byte{serial}))
	f.Hash(audit.TagIssuer, issuingKey)
	f.Bytes(audit.TagSerial, []byte{serial})

	leaf := audit.Leaf{Op: audit.OpCertificate, Fields: f}
	for _, change := range changes {
		change(&leaf)
	}
	return audit.Entry{Kind: audit.KindIntent, Op: leaf.Op, Closes: audit.NoIndex, Fields: leaf.Fields}
}

func closing(kind audit.Kind, intent uint64, attempts uint32) audit.Entry {
	var f audit.Fields
	f.Bytes(audit.TagAttempts, audit.EncodeAttempts([]audit.Attempt{{HSM: "alpha", Count: attempts}}))
	return audit.Entry{Kind: kind, Op: audit.OpCertificate, Closes: intent, Fields: f}
}

// show has the signer read entries that reach the end of the log.
func (s *signer) show(entries ...audit.Entry) error {
	return s.showWith(protocol.Entries{Complete: true}, entries...)
}

func (s *signer) showWith(shown protocol.Entries, entries ...audit.Entry) error {
	var leaves [][]byte
	for _, e := range entries {
		leaves = append(leaves, must(audit.Leaf{Kind: e.Kind, Op: e.Op, Time: s.now, Closes: e.Closes, Fields: e.Fields.Sorted()}.Encode()))
	}

	shown.Round = s.position().Round
	shown.Leaves = protocol.JoinItems(leaves)
	_, err := follower.Follow(s.folder, shown, s.now)
	return err
}

// expectMissing compares the serial numbers in the signer's alarm, and expects that it has stopped if there are any.
func (s *signer) expectMissing(serials ...string) {
	s.t.Helper()

	uses, seen, err := follower.Missing(s.folder)
	expect.ErrorIs(s.t, "Missing", err, nil)
	var got []string
	for _, u := range uses[seen:] {
		got = append(got, u.Serial)
	}
	expect.Equal(s.t, "the missing uses", got, serials)
	expect.Equal(s.t, "whether the signer has stopped", follower.Stopped(s.folder, keyuse.KindCertificate) != nil, len(serials) > 0)
}
