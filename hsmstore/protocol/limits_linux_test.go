package protocol_test

import (
	"errors"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"chancery/hsmstore/protocol"
	"chancery/internal/safefile"
	"chancery/test/kit/expect"
)

func TestShellWordQuotesWhatIsNextToLettersAndDigits(t *testing.T) {
	for word, want := range map[string]string{"azAZ09": "azAZ09", "`": "'`'", "{": "'{'", "[": "'['", " a": "' a'"} {
		expect.Equal(t, "ShellWord", protocol.ShellWord(word), want)
	}
}

func TestOnlyKnownWaysHaveAName(t *testing.T) {
	last := len(protocol.Ways) - 1
	for way, want := range map[int]string{-1: "", 0: protocol.Ways[0].Name, last: protocol.Ways[last].Name, last + 1: ""} {
		expect.Equal(t, "WayName", protocol.WayName(way), want)
	}
}

func TestNewKeyIDsDifferAndBelongToTheirName(t *testing.T) {
	key := protocol.KeyObject{ID: protocol.NewKeyID("a"), Name: "a"}
	expect.Equal(t, "HasOwnID", key.HasOwnID(), true)
	expect.Equal(t, "whether two IDs of one name are the same", protocol.NewKeyID("a") == key.ID, false)

	candidate := protocol.NewCandidateID()
	expect.Equal(t, "whether two candidates are the same", protocol.NewCandidateID() == candidate, false)
}

func TestMalformedIdentityEndorsesNothing(t *testing.T) {
	_, _, err := protocol.ParseIdentity([]byte{1})
	expect.Error(t, "ParseIdentity", err, "asn1")
	_, err = (&protocol.Guard{Identity: []byte{1}}).Endorse(protocol.OfferedKey{})
	expect.Error(t, "Endorse", err, "asn1")
	expect.Error(t, "Verify", (&protocol.Endorsement{Signer: []byte{1}}).Verify(protocol.OfferedKey{}), "asn1")
}

func TestSignersFolderReportsWhatItCannotCreate(t *testing.T) {
	missing := protocol.SignerFolder(filepath.Join(t.TempDir(), "missing"))
	expect.ErrorIs(t, "Create", missing.Create(), fs.ErrNotExist)
	expect.ErrorIs(t, "Share", protocol.Share(missing.Authority()), fs.ErrNotExist)
	expect.ErrorIs(t, "Ping", protocol.Ping(string(missing)), fs.ErrNotExist)
	_, err := missing.Lock("a")
	expect.ErrorIs(t, "Lock", err, fs.ErrNotExist)
}

func TestLockIsHeldUntilItIsReleased(t *testing.T) {
	folder := protocol.SignerFolder(t.TempDir())
	expect.ErrorIs(t, "Create", folder.Create(), nil)
	try := func() error {
		lock, err := safefile.TryLockFile(filepath.Join(folder.Private(), "a.lock"))
		if err != nil {
			return err
		}
		return lock.Close()
	}

	unlock, err := folder.Lock("a")
	expect.ErrorIs(t, "Lock", err, nil)
	expect.ErrorIs(t, "while it is held", try(), safefile.ErrLocked)
	unlock()
	expect.ErrorIs(t, "afterwards", try(), nil)
}

func TestDescriptorsAreOnlyTakenFromAUnixSocket(t *testing.T) {
	file, err := os.Open(t.TempDir())
	expect.ErrorIs(t, "Open", err, nil)
	_, err = protocol.SocketOf(file)
	expect.ErrorIs(t, "SocketOf a folder", err, syscall.ENOTSOCK)

	fds, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM, 0)
	expect.ErrorIs(t, "Socketpair", err, nil)
	conn, err := protocol.SocketOf(os.NewFile(uintptr(fds[0]), "socket"))
	expect.ErrorIs(t, "closing both ends", errors.Join(err, conn.Close(), syscall.Close(fds[1])), nil)
	_, err = protocol.ReceiveFile(conn)
	expect.ErrorIs(t, "ReceiveFile", err, net.ErrClosed)
}

func TestModuleIsRefusedIfItsLinkCouldBeReplaced(t *testing.T) {
	module := filepath.Join(t.TempDir(), "module.so")
	open := t.TempDir()
	link := filepath.Join(open, "link.so")
	expect.ErrorIs(t, "creating both", errors.Join(os.WriteFile(module, nil, 0o600), os.Symlink(module, link)), nil)
	expect.ErrorIs(t, "in a protected folder", protocol.CheckModule(link), nil)

	expect.ErrorIs(t, "Chmod", os.Chmod(open, 0o777), nil)
	expect.Error(t, "in a folder that anyone can write", protocol.CheckModule(link), "anyone can write to the folder")
}
