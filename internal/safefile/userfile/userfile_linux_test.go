package userfile_test

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"chancery/internal/safefile"
	"chancery/internal/safefile/userfile"
	"chancery/test/kit/expect"
)

const (
	privateKey = "-----BEGIN EC PRIVATE KEY-----\nAAAA\n-----END EC PRIVATE KEY-----\n"
	posixACL   = "system.posix_acl_access"
	nobody     = 65534
)

var report = userfile.Output{Path: "report", Kind: userfile.Matching("a report", "^report")}

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// inFolder runs the test in an empty folder, with a umask.
func inFolder(t *testing.T, umask int) {
	t.Chdir(t.TempDir())
	before := syscall.Umask(umask)
	t.Cleanup(func() { syscall.Umask(before) })
}

func needRoot(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root can act as two users")
	}
}

func put(t *testing.T, path, content string, mode fs.FileMode) {
	t.Helper()
	must(t, os.WriteFile(path, []byte(content), 0o600), os.Chmod(path, mode))
}

func contentOf(t *testing.T, path string) string {
	t.Helper()
	content, err := os.ReadFile(path)
	must(t, err)
	return string(content)
}

func stat(t *testing.T, path string) fs.FileInfo {
	t.Helper()
	info, err := os.Stat(path)
	must(t, err)
	return info
}

func attribute(path, name string) string {
	value := make([]byte, 1024)
	n, _ := unix.Getxattr(path, name, value)
	return string(value[:max(n, 0)])
}

// letRead sets an ACL like that of setfacl -m u:nobody:r on a file of mode 0600 (linux/posix_acl_xattr.h).
func letRead(t *testing.T, path, name string) {
	t.Helper()

	const noID = 1<<32 - 1
	acl := binary.LittleEndian.AppendUint32(nil, 2)
	for _, entry := range [][3]uint32{{0x01, 6, noID}, {0x02, 4, nobody}, {0x04, 0, noID}, {0x10, 4, noID}, {0x20, 0, noID}} {
		acl = binary.LittleEndian.AppendUint32(acl, entry[0]|entry[1]<<16)
		acl = binary.LittleEndian.AppendUint32(acl, entry[2])
	}

	err := unix.Setxattr(path, name, acl, 0)
	if errors.Is(err, errors.ErrUnsupported) {
		t.Skip("the file system has no ACLs")
	}
	must(t, err)
}

func expectRefusal(t *testing.T, out userfile.Output, reason string) {
	t.Helper()

	files, _ := os.ReadDir(".")
	before, _ := os.ReadFile(out.Path)
	expect.Error(t, "Check", out.Check(), reason)
	expect.ErrorIs(t, "Write", out.Write([]byte("report 2")), safefile.ErrRefused)

	filesAfter, _ := os.ReadDir(".")
	after, _ := os.ReadFile(out.Path)
	expect.Equal(t, "the content", string(after), string(before))
	expect.Equal(t, "the number of files", len(filesAfter), len(files))
}

func TestOnlyAFileOfTheSameKindIsReplaced(t *testing.T) {
	inFolder(t, 0o022)
	for _, content := range []string{"", "report 1"} {
		put(t, "report", content, 0o644)
		must(t, report.Write([]byte("report 2")))
		expect.Equal(t, "the content", contentOf(t, "report"), "report 2")
	}

	for content, reason := range map[string]string{
		"shopping list":                 "is not a report",
		privateKey:                      "has a private key",
		"report 1\n" + privateKey:       "has a private key",
		"report 1\nAGE-SECRET-KEY-1QQQ": "has a private key",
	} {
		put(t, "report", content, 0o644)
		expectRefusal(t, report, reason)
	}
}

func TestFileWithoutAKindMustBeNew(t *testing.T) {
	inFolder(t, 0o022)
	put(t, "empty", "", 0o600)
	must(t, os.Symlink("nowhere", "link"))

	expectRefusal(t, userfile.Output{Path: "empty", Mode: userfile.Private}, "exists")
	expectRefusal(t, userfile.Output{Path: "link", Mode: userfile.Private}, "exists")
}

func TestKeyThatAppearsMeanwhileIsKept(t *testing.T) {
	inFolder(t, 0o022)
	for _, out := range []userfile.Output{report, {Path: "key", Mode: userfile.Private}} {
		err := out.Stream(func(io.Writer) error { return os.WriteFile(out.Path, []byte(privateKey), 0o600) })
		expect.ErrorIs(t, "Stream", err, safefile.ErrRefused)
		expect.Equal(t, "the content", contentOf(t, out.Path), privateKey)
	}
}

func TestOnlyTheOriginalIsReplacedByItsNewVersion(t *testing.T) {
	inFolder(t, 0o022)
	put(t, "both.pem", privateKey, 0o600)
	put(t, "other.pem", privateKey, 0o600)
	original := stat(t, "both.pem")

	expect.Error(t, "Write to another file", userfile.Output{Path: "other.pem", Original: original}.Write(nil), "replaced meanwhile")
	expect.ErrorIs(t, "Write", userfile.Output{Path: "both.pem", Original: original}.Write([]byte("new")), nil)
}

func TestFailedWriteLeavesTheOldFile(t *testing.T) {
	inFolder(t, 0o022)
	put(t, "report", "report 1", 0o644)

	expect.ErrorIs(t, "Stream", report.Stream(func(io.Writer) error { return io.ErrUnexpectedEOF }), io.ErrUnexpectedEOF)
	files, _ := os.ReadDir(".")
	expect.Equal(t, "the number of files", len(files), 1)
	expect.Equal(t, "the content", contentOf(t, "report"), "report 1")
}

func TestReplacedFileKeepsItsOwnerAndWholeMode(t *testing.T) {
	needRoot(t)
	inFolder(t, 0o077)
	mode := 0o754 | fs.ModeSetuid | fs.ModeSetgid
	put(t, "report", "report 1", 0o600)
	must(t, os.Chown("report", 1, 2), os.Chmod("report", mode))

	must(t, report.Write([]byte("report 2")))
	uid, gid, _ := safefile.Owner(stat(t, "report"))
	expect.Equal(t, "the owner and group", []uint32{uid, gid}, []uint32{1, 2})
	expect.Equal(t, "the mode", stat(t, "report").Mode(), mode)
}

func TestReplacedFileKeepsItsACLAndAttributes(t *testing.T) {
	inFolder(t, 0o022)
	put(t, "report", "report 1", 0o600)
	letRead(t, "report", posixACL)
	if err := unix.Setxattr("report", "user.origin", []byte("build 7"), 0); err != nil {
		t.Skip("the file system has no attributes")
	}
	acl := attribute("report", posixACL)

	must(t, report.Write([]byte("report 2")))
	expect.Equal(t, "the ACL", attribute("report", posixACL), acl)
	expect.Equal(t, "the attribute", attribute("report", "user.origin"), "build 7")
}

func TestReplacedFileInheritsNoACL(t *testing.T) {
	inFolder(t, 0o022)
	put(t, "report", "report 1", 0o640)
	letRead(t, ".", "system.posix_acl_default")

	must(t, report.Write([]byte("report 2")))
	expect.Equal(t, "the ACL", attribute("report", posixACL), "")
	expect.Equal(t, "the mode", stat(t, "report").Mode(), 0o640)
}

func TestFileWhoseOwnerCannotBeKeptIsRefused(t *testing.T) {
	needRoot(t)
	inFolder(t, 0o022)
	put(t, "report", "report 1", 0o666)
	must(t, os.Chmod(".", 0o777))

	// setfsuid(2) affects one thread, which ends with its goroutine because it stays locked.
	result := make(chan error)
	go func() {
		runtime.LockOSThread()
		_ = syscall.Setfsuid(nobody) // it reports no errors
		result <- report.Check()
	}()
	expect.Error(t, "Check", <-result, "would lose its owner")
}

func TestHardLinkIsRefused(t *testing.T) {
	inFolder(t, 0o022)
	put(t, "report", "report 1", 0o644)
	must(t, os.Link("report", "second name"))
	expectRefusal(t, report, "has 2 hard links")
}

func TestSymbolicLinkStays(t *testing.T) {
	inFolder(t, 0o022)
	must(t, os.Mkdir("real", 0o755), os.Symlink("file", "real/link"), os.Symlink("real/link", "report"))

	for _, content := range []string{"report 1", "report 2"} {
		must(t, report.Write([]byte(content)))
		expect.Equal(t, "the link's target", contentOf(t, "real/file"), content)
	}

	put(t, "real/file", privateKey, 0o600)
	expectRefusal(t, report, "has a private key")
}

func TestWhatAnotherUserHasPlantedIsRefused(t *testing.T) {
	needRoot(t)
	inFolder(t, 0o022)
	put(t, "victim", "report 1", 0o644)
	must(t, os.Symlink("victim", "report"), os.Lchown("report", 1, 1))
	expectRefusal(t, report, "is a link that belongs to another user")

	must(t, os.Chown("victim", 1, 1))
	own := userfile.Output{Path: "report", Original: stat(t, "victim")}
	expect.ErrorIs(t, "Check of a link to its owner's file, which was read", own.Check(), nil)

	_, err := report.OpenInPlace()
	expect.ErrorIs(t, "OpenInPlace", err, safefile.ErrRefused)

	must(t, os.Remove("report"), os.Chmod(".", 0o777|fs.ModeSticky))
	put(t, "report", "", 0o600)
	must(t, os.Chown("report", 1, 1))
	expectRefusal(t, report, "in a shared folder")
}

func TestWhatIsNoFileIsRefused(t *testing.T) {
	inFolder(t, 0o022)
	open, err := os.Create("open")
	must(t, err, os.Mkdir("folder", 0o755), syscall.Mkfifo("pipe", 0o600))
	defer open.Close()
	must(t, os.Symlink(fmt.Sprint("/proc/self/fd/", open.Fd()), "descriptor"))

	for _, path := range []string{"folder", "pipe", "descriptor"} {
		expect.Error(t, "Check of "+path, userfile.Output{Path: path, Kind: userfile.Own}.Check(), "name a file")
	}
}

func TestNewFileIsNoMoreReadableThanItsSourceOrTheUmask(t *testing.T) {
	for _, c := range []struct {
		umask        int
		source, want fs.FileMode
	}{
		{0o022, 0o644, 0o644}, {0o077, 0o644, 0o600}, {0o022, 0o600, 0o600}, {0o022, 0o640, 0o640}, {0o077, 0o640, 0o600},
	} {
		t.Run(fmt.Sprintf("umask %03o, source %04o", c.umask, c.source), func(t *testing.T) {
			inFolder(t, c.umask)
			put(t, "source", "salary", c.source)

			must(t, userfile.Output{Path: "copy", Source: "source"}.Write(nil))
			expect.Equal(t, "the mode", stat(t, "copy").Mode(), c.want)
		})
	}
}

func TestOnlyTheSystemsConfigurationIgnoresTheUmask(t *testing.T) {
	inFolder(t, 0o027)
	must(t, report.Write(nil), userfile.Output{Path: "roots", IgnoreUmask: true}.Write(nil))
	expect.Equal(t, "the mode of a report", stat(t, "report").Mode(), 0o640)
	expect.Equal(t, "the mode of the roots", stat(t, "roots").Mode(), 0o644)
}

func TestMaskOfASourcesACLIsNotGivenToTheGroup(t *testing.T) {
	inFolder(t, 0o022)
	put(t, "source", "salary", 0o600)
	letRead(t, "source", posixACL)

	must(t, userfile.Output{Path: "copy", Source: "source"}.Write(nil))
	expect.Equal(t, "the mode", stat(t, "copy").Mode(), 0o600)
}

func TestPrivateContentGoesIntoNoPublicFile(t *testing.T) {
	inFolder(t, 0o022)
	put(t, "source", "report 0", 0o600)
	put(t, "report", "", 0o644)

	expectRefusal(t, userfile.Output{Path: "report", Kind: report.Kind, Source: "source"}, "users who cannot read source")
	expectRefusal(t, userfile.Output{Path: "report", Kind: report.Kind, Mode: userfile.Private}, "can be read by all users")
	expectRefusal(t, userfile.Output{Path: "source", Kind: report.Kind, Source: "source"}, "is the input")
}

func TestSecretHasNoNameUntilItIsComplete(t *testing.T) {
	inFolder(t, 0o022)
	err := userfile.Output{Path: "plain", Mode: userfile.Private}.Stream(func(w io.Writer) error {
		files, _ := os.ReadDir(".")
		expect.Equal(t, "the number of files while writing", len(files), 0)
		_, err := io.Copy(w, strings.NewReader("secret"))
		return err
	})

	must(t, err)
	expect.Equal(t, "the content", contentOf(t, "plain"), "secret")
	expect.Equal(t, "the mode", stat(t, "plain").Mode(), 0o600)
}
