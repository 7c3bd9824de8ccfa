package follower_test

import (
	"slices"
	"testing"

	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/hsmstore/internal/officertest"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/follower"
	"chancery/test/kit/expect"
	"chancery/test/kit/inject/filefaults"
)

// eachFault fails each system call of the operation that prepare returns, each time on a new signer.
func eachFault(t *testing.T, what string, prepare func(*signer) func() error) {
	ofTheTest := []string{"prepared", "signer).position"}
	withFallback := []string{
		"journal.continuation", "lastByte", "stop.holds", "os.Lstat", "os.Readlink", "os.Remove", "os.Stat", "os.statOrZero",
	}
	filefaults.EachFault(t, what, func() error { return prepared(t, prepare)() }, slices.Concat(ofTheTest, withFallback)...)
}

func prepared(t *testing.T, prepare func(*signer) func() error) func() error {
	return prepare(newSigner(t))
}

func TestStartReportsEachFaultOfTheFileSystem(t *testing.T) {
	eachFault(t, "Start", func(s *signer) func() error {
		start := protocol.Start{UserListChain: s.chain(s.officers.Successor(t, 1, officertest.Without("ada")))}
		return func() error { return follower.Start(s.folder, start, follower.ByRecovery) }
	})
}

func TestAcknowledgeReportsEachFaultOfTheFileSystem(t *testing.T) {
	eachFault(t, "Acknowledge", func(s *signer) func() error {
		s.overwrite(missingFile, "{}\n")
		return func() error {
			_, err := follower.Acknowledge(s.folder)
			return err
		}
	})
}

func TestRevocationsReportEachFaultOfTheFileSystem(t *testing.T) {
	eachFault(t, "a revocation after a torn line", func(s *signer) func() error {
		s.overwrite(revocationsFile, "torn")
		return func() error { return s.show(revocation(audit.OpRevoke, 1, s.now, 0)) }
	})

	s := newSigner(t)
	s.overwrite(revocationsFile, "")
	filefaults.EachFault(t, "Revoked", func() error {
		_, _, err := follower.Revoked(s.folder, issuingKey)
		return err
	}, "os.statOrZero")
}

func TestChangeOfTheUsersReportsEachFaultOfTheFileSystem(t *testing.T) {
	eachFault(t, "the change", func(s *signer) func() error {
		change := s.officers.Successor(t, 1, officertest.Without("ada"))
		expect.ErrorIs(t, "its grant", s.grant(quorum.Resolution{SignedApproval: change.SignedApproval}), nil)
		return func() error { return s.changeUsers(change) }
	})
}

func TestWatchReportsEachFaultOfTheFileSystem(t *testing.T) {
	eachFault(t, "Resume", func(s *signer) func() error {
		s.overwrite(overdueFile, "1")
		return (&follower.Watch{Folder: s.folder}).Resume
	})
}
