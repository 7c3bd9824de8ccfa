package follower_test

import (
	"crypto/sha256"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"chancery/admin"
	"chancery/admin/approvalterms"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/hsmstore/internal/officertest"
	"chancery/hsmstore/journal"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/follower"
	"chancery/hsmstore/protocol/keyuse"
	"chancery/test/kit/expect"
)

// The files of a signer, relative to its journals.
const (
	lockFile     = "../private/deliveries.lock"
	positionFile = "hsm-signer.position"
	stateLogFile = "hsm-signer.mandates"
	missingFile  = "hsm-signer.missing"
	overdueFile  = "hsm-signer.stopped-overdue"
	requestsDir  = "hsm-signer.warrants"
	otherJournal = "hsm-beta.journal"
)

var revocationsFile = fmt.Sprintf("hsm-signer.revoked-%x", issuingKey)

// link replaces one of the signer's files with a symbolic link.
func (s *signer) link(name, target string) {
	path := filepath.Join(s.folder.Journals(), name)
	expect.ErrorIs(s.t, "removing "+name, os.RemoveAll(path), nil)
	expect.ErrorIs(s.t, "linking "+name, os.Symlink(target, path), nil)
}

// obstruct replaces a file with a link to itself, which not even root can open.
func (s *signer) obstruct(name string) { s.link(name, filepath.Base(name)) }

func (s *signer) overwrite(name, text string) {
	expect.ErrorIs(s.t, "writing "+name, os.WriteFile(filepath.Join(s.folder.Journals(), name), []byte(text), 0o600), nil)
}

func (s *signer) evaluate() error {
	_, _, err := follower.Evaluator(s.folder, nil, approvalterms.Evaluator{}.Clock)
	return err
}

func TestEachOperationReportsAFileThatCannotBeOpened(t *testing.T) {
	for name, c := range map[string]struct {
		files     []string
		operation func(*signer) error
	}{
		"Follow": {[]string{lockFile, positionFile, "hsm-signer.round"}, func(s *signer) error {
			_, err := follower.Follow(s.folder, protocol.Entries{Round: 2}, s.now)
			return err
		}},
		"Start": {[]string{lockFile, positionFile, stateLogFile, otherJournal, requestsDir, overdueFile}, func(s *signer) error {
			return follower.Start(s.folder, s.start(), follower.ByRecovery)
		}},
		"first Start": {[]string{otherJournal}, func(s *signer) error {
			expect.ErrorIs(s.t, "removing the position", os.Remove(filepath.Join(s.folder.Journals(), positionFile)), nil)
			return follower.Start(s.folder, s.start(), follower.ByServer)
		}},
		"Start after a missing use": {[]string{missingFile}, func(s *signer) error {
			s.sign(0, certificate(1))
			return follower.Start(s.folder, s.start(), follower.ByRecovery)
		}},
		"Acknowledge": {[]string{lockFile, missingFile}, func(s *signer) error {
			_, err := follower.Acknowledge(s.folder)
			return err
		}},
		"Revoked": {[]string{revocationsFile}, func(s *signer) error {
			_, _, err := follower.Revoked(s.folder, issuingKey)
			return err
		}},
		"Evaluator": {[]string{stateLogFile}, (*signer).evaluate},
		"Tick":      {[]string{otherJournal}, func(s *signer) error { return (&follower.Watch{Folder: s.folder}).Tick(true) }},
		"Resume": {[]string{otherJournal, positionFile}, func(s *signer) error {
			s.overwrite(overdueFile, "1")
			return (&follower.Watch{Folder: s.folder}).Resume()
		}},
		"Unconfirmed": {[]string{otherJournal}, func(s *signer) error { return s.position().Unconfirmed(s.folder, nil) }},
		"grant":       {[]string{requestsDir}, func(s *signer) error { return s.grant(s.request(s.officers, 1, "other", "act")) }},
		"end of a request": {[]string{requestsDir}, func(s *signer) error {
			return s.show(about(quorum.SignedApproval{}, audit.OpGrantResult, admin.Done))
		}},
		"change of the users": {[]string{requestsDir}, func(s *signer) error {
			return s.changeUsers(s.officers.Successor(s.t, 1, officertest.Without("ada")))
		}},
		"retirement": {[]string{stateLogFile}, func(s *signer) error {
			return s.show(audit.Event(audit.OpHSMState, audit.Fields{{Tag: audit.TagState, Value: []byte("retired")}}))
		}},
		"use on another node": {[]string{requestsDir}, func(s *signer) error {
			use := approvalterms.Use{Request: [32]byte{5}, Message: sha256.Sum256([]byte{1})}
			approved := intentOf(1)
			approved.Fields.Bytes(audit.TagApproval, use.Name())
			return s.show(approved, closing(audit.KindDone, 1, 1))
		}},
	} {
		for _, file := range c.files {
			t.Run(name+" without "+filepath.Base(file), func(t *testing.T) {
				s := newSigner(t)
				s.obstruct(file)
				expect.ErrorIs(t, name, c.operation(s), syscall.ELOOP)
			})
		}
	}
}

func TestJournalsThatCannotBeListedAreNotTakenForEmpty(t *testing.T) {
	missing := protocol.SignerFolder(filepath.Join(t.TempDir(), "missing"))
	expect.ErrorIs(t, "Tick", (&follower.Watch{Folder: missing}).Tick(true), fs.ErrNotExist)
	expect.ErrorIs(t, "Unconfirmed", new(follower.Position).Unconfirmed(missing, nil), fs.ErrNotExist)
}

func TestUnreadablePartOfAJournalIsNotSkipped(t *testing.T) {
	s := newSigner(t)
	head := s.last.Encode([32]byte{})
	continues := journal.Record{Seq: 1, Kind: journal.KindContinues, Number: 5}.Encode(s.last.Chain)
	s.overwrite("hsm-alpha.journal", string(head[:])+string(continues[:]))
	s.obstruct(journal.PartName("hsm-alpha.journal", 0))

	expect.ErrorIs(t, "Follow", s.show(), syscall.ELOOP)
	expect.ErrorIs(t, "Unconfirmed", s.position().Unconfirmed(s.folder, nil), syscall.ELOOP)
}

func TestDamagedFilesAreReported(t *testing.T) {
	s := newSigner(t)

	s.overwrite(missingFile, "{\n")
	_, _, err := follower.Missing(s.folder)
	expect.Error(t, "Missing", err, "reading the key uses that the audit log lacks")

	s.overwrite(revocationsFile, "01\n")
	_, _, err = follower.Revoked(s.folder, issuingKey)
	expect.Error(t, "Revoked", err, "is damaged")

	expect.ErrorIs(t, "Evaluator without the user list", s.evaluate(), nil)
	s.overwrite("hsm-signer.users-"+s.account().UserList, "{")
	expect.Error(t, "Evaluator", s.evaluate(), "reading the signer's file hsm-signer.users-")
}

func TestStartFailsIfTheRevocationsCannotBeWritten(t *testing.T) {
	s := newSigner(t)
	s.link(revocationsFile, ".")
	start := s.start()
	start.Roots = [][32]byte{issuingKey}
	expect.Error(t, "Start", follower.Start(s.folder, start, follower.ByRecovery), "recording revocations")
}

func TestAlarmThatCannotBeRecordedStillStopsTheSigner(t *testing.T) {
	s := newSigner(t)
	s.obstruct(missingFile)
	s.sign(1, certificate(1))

	expect.ErrorIs(t, "Follow", s.show(intentOf(2)), syscall.ELOOP)
	expect.Equal(t, "the position", s.next(), 1)
	expect.ErrorIs(t, "Stopped", follower.Stopped(s.folder, keyuse.KindCertificate), follower.ErrStopped)
}

func TestAcknowledgingNothingWritesNoRecord(t *testing.T) {
	s := newSigner(t)
	expect.Equal(t, "the acknowledged uses", len(must(follower.Acknowledge(s.folder))), 0)

	_, err := os.Stat(filepath.Join(s.folder.Journals(), missingFile))
	expect.ErrorIs(t, "the record", err, fs.ErrNotExist)
}

func TestRepeatedRoundAcceptsItsOwnGrant(t *testing.T) {
	s := newSigner(t)
	request := s.request(s.officers, 1, "other", "act")

	s.obstruct(otherJournal)
	expect.ErrorIs(t, "the round that fails after the grant", s.grant(request), syscall.ELOOP)
	expect.ErrorIs(t, "removing the obstacle", os.Remove(filepath.Join(s.folder.Journals(), otherJournal)), nil)
	expect.ErrorIs(t, "its repetition", s.grant(request), nil)
}

func TestEntryMustNameWhatTheServerShows(t *testing.T) {
	s := newSigner(t)
	undecodable := quorum.Resolution{SignedApproval: quorum.SignedApproval{Proposal: []byte{1}}}
	expect.Error(t, "a malformed request", s.grant(undecodable), "has not shown")

	for name, c := range map[string]struct {
		shown protocol.UserListChain
		named [32]byte
	}{
		"no change":    {s.chain(), s.officers.UserList.Digest()},
		"another list": {s.chain(s.officers.Successor(t, 1, officertest.Without("ada"))), [32]byte{9}},
	} {
		var f audit.Fields
		f.Hash(audit.TagRoster, c.named)
		shown := protocol.Entries{UserLists: map[uint64]protocol.UserListChain{s.next(): c.shown}}
		expect.Error(t, name, s.showWith(shown, audit.Event(audit.OpUserList, f)), "has not shown how")
	}
}

func TestOnlyEntriesBeforeTheStartAreExcused(t *testing.T) {
	expect.Boundary(t, "the size of the log at the start", 1, 0, func(size uint64) error {
		s := newSigner(t)
		start := s.start()
		start.Size = size
		expect.ErrorIs(t, "the start", follower.Start(s.folder, start, follower.ByRecovery), nil)
		return s.show(about(quorum.SignedApproval{}, audit.OpGrantResult, admin.Done))
	})
}

func TestClosedIntentIsKeptForTenMinutes(t *testing.T) {
	s := newSigner(t)
	expect.ErrorIs(t, "an orphan", s.show(intentOf(1), closing(audit.KindOrphan, 1, 1)), nil)

	for _, c := range []struct {
		wait time.Duration
		kept int
	}{{10 * time.Minute, 1}, {time.Second, 0}} {
		s.now = s.now.Add(c.wait)
		expect.ErrorIs(t, "a later round", s.show(), nil)
		expect.Equal(t, "the intents that are kept", len(s.position().Intents), c.kept)
	}
}

func TestUseIsUnconfirmedUntilARoundComparesItWithItsIntent(t *testing.T) {
	s := newSigner(t)
	unconfirmed := func() (serials []string) {
		err := s.position().Unconfirmed(s.folder, func(_ uint64, u journal.Use) { serials = append(serials, u.Serial) })
		expect.ErrorIs(t, "Unconfirmed", err, nil)
		return serials
	}

	s.sign(2, certificate(2))
	expect.ErrorIs(t, "the earlier intent", s.showWith(protocol.Entries{}, intentOf(1)), nil)
	s.sign(1, certificate(1))
	expect.Equal(t, "before the next round", unconfirmed(), []string{"02", "01"})

	expect.ErrorIs(t, "the next round", s.showWith(protocol.Entries{}), nil)
	expect.Equal(t, "after the next round", unconfirmed(), []string{"02"})
}

func TestNewWatchWaitsTheWholeDeadline(t *testing.T) {
	s := newSigner(t)
	s.sign(1, certificate(1))
	w := &follower.Watch{Folder: s.folder}

	s.tick(w, follower.Ticks, true)
	expect.Equal(t, "IsOverdue at the deadline", follower.IsOverdue(s.folder), false)
	s.tick(w, 1, true)
	expect.Equal(t, "IsOverdue after the deadline", follower.IsOverdue(s.folder), true)

	expect.ErrorIs(t, "Resume after a restart", (&follower.Watch{Folder: s.folder}).Resume(), nil)
	expect.Equal(t, "IsOverdue after a restart", follower.IsOverdue(s.folder), true)
}

func TestLimitsOfARootsCRL(t *testing.T) {
	now := time.Unix(2e9, 0)
	expect.Boundary(t, "how long an unlisted serial had to be listed", now.Unix(), now.Unix()+1, func(until int64) error {
		return follower.CheckCRL(crl(nil), ed25519Identifier, map[string]protocol.Revocation{"01": {Until: until}}, now)
	})
	expect.Boundary(t, "the lowest serial", 1, 0, func(serial int64) error {
		return follower.CheckCRL(crl(nil, serial), ed25519Identifier, map[string]protocol.Revocation{"": {}, "01": {}}, now)
	})
}

func TestRevocationWithoutASerialIsNotRecorded(t *testing.T) {
	s := newSigner(t)
	start := s.start()
	start.Roots = [][32]byte{issuingKey}
	start.Revocations = []protocol.Revocation{{Issuer: issuingKey}}
	expect.ErrorIs(t, "Start", follower.Start(s.folder, start, follower.ByRecovery), nil)

	revoked, _, err := follower.Revoked(s.folder, issuingKey)
	expect.ErrorIs(t, "Revoked", err, nil)
	expect.Equal(t, "the revocations", len(revoked), 0)
}
