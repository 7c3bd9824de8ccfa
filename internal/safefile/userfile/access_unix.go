//go:build unix

package userfile

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"chancery/internal/safefile"
)

// Errors of this file complete the sentence "FILE would lose".

// copyAccess gives a file the owner, extended attributes, ACL and mode of another. It sets only what differs, because some file
// systems refuse every change.
func copyAccess(f, old *os.File) error {
	want, errOld := old.Stat()
	got, errNew := f.Stat()
	if err := errors.Join(errOld, errNew); err != nil {
		return fmt.Errorf("its mode (%w)", err)
	}

	// The owner comes first, because chown(2) clears the setuid bit and capabilities.
	uid, gid, _ := safefile.Owner(want)
	if hasUID, hasGID, _ := safefile.Owner(got); hasUID != uid || hasGID != gid {
		if err := f.Chown(int(uid), int(gid)); err != nil {
			return fmt.Errorf("its owner or group (%w)", errors.Unwrap(err))
		}
	}

	if err := copyAttributes(f, old); err != nil {
		return err
	}
	if acl(f.Name()) != acl(old.Name()) {
		return errors.New("its ACL")
	}

	// chmod(2) drops the setgid bit without an error if this user is not in the group, so only the result counts.
	_ = f.Chmod(want.Mode())
	if got, err := f.Stat(); err != nil || got.Mode() != want.Mode() {
		return fmt.Errorf("its mode %s", want.Mode())
	}
	return nil
}

// ofOldContent lists the prefixes of attributes that are not copied: digests and signatures of the content, and what macOS sets itself.
var ofOldContent = []string{"security.ima", "security.evm", "com.apple.cs.", "com.apple.provenance", "com.apple.macl"}

// posixACL is the attribute in which Linux keeps a file's ACL (acl(5)).
const posixACL = "system.posix_acl_access"

func copyAttributes(f, old *os.File) error {
	want, errOld := attributes(old)
	got, errNew := attributes(f)
	if err := errors.Join(errOld, errNew); err != nil {
		return fmt.Errorf("its extended attributes (%w)", err)
	}

	// The new file may have inherited an ACL from its folder.
	if got[posixACL] != nil && want[posixACL] == nil {
		if err := unix.Fremovexattr(int(f.Fd()), posixACL); err != nil {
			return fmt.Errorf("its ACL (%w)", err)
		}
	}

	// In reverse order, user.* comes before an ACL that may take away the permission to set it (xattr(7)).
	for _, name := range slices.Backward(slices.Sorted(maps.Keys(want))) {
		isOfOldContent := slices.ContainsFunc(ofOldContent, func(prefix string) bool { return strings.HasPrefix(name, prefix) })
		if value, has := got[name]; isOfOldContent || has && bytes.Equal(value, want[name]) {
			continue
		}
		if err := unix.Fsetxattr(int(f.Fd()), name, want[name], 0); err != nil {
			return fmt.Errorf("its attribute %s (%w)", name, err)
		}
	}
	return nil
}

func attributes(f *os.File) (map[string][]byte, error) {
	names, err := sized(func(into []byte) (int, error) { return unix.Flistxattr(int(f.Fd()), into) })
	if errors.Is(err, errors.ErrUnsupported) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}

	all := map[string][]byte{}
	for name := range strings.FieldsFuncSeq(string(names), func(r rune) bool { return r == 0 }) {
		all[name], err = sized(func(into []byte) (int, error) { return unix.Fgetxattr(int(f.Fd()), name, into) })
		if err != nil {
			return nil, err
		}
	}
	return all, nil
}

// sized calls a function of xattr(7) twice: for the size of its result, and for the result.
func sized(call func(into []byte) (int, error)) ([]byte, error) {
	size, err := call(nil)
	if err != nil || size == 0 {
		return nil, err
	}

	result := make([]byte, size)
	if size, err = call(result); err != nil {
		return nil, err
	}
	return result[:size], nil
}

func countNames(_ *os.File, info fs.FileInfo) int { return int(info.Sys().(*syscall.Stat_t).Nlink) }

func isPublic(info fs.FileInfo) bool { return info.Mode()&0o004 != 0 }

// isReadByAll reports whether no file can be more readable than this one. An ACL may exclude somebody whom the mode admits.
func isReadByAll(path string, info fs.FileInfo) bool {
	return info.Mode()&0o044 == 0o044 && acl(path) == ""
}

// isWiderThan reports whether a file may have readers that a source lacks, apart from its owner.
func isWiderThan(f *os.File, info fs.FileInfo, sourcePath string, source fs.FileInfo) bool {
	if isReadByAll(sourcePath, source) {
		return false
	}

	_, gid, _ := safefile.Owner(info)
	_, sourceGID, _ := safefile.Owner(source)
	hasMoreBits := info.Mode()&^source.Mode()&0o044 != 0
	bitsMeanOthers := gid != sourceGID || acl(f.Name()) != acl(sourcePath)
	return hasMoreBits || info.Mode()&0o044 != 0 && bitsMeanOthers
}

// createNoWiderThan creates a temporary file that nobody else can read who cannot read the source.
func createNoWiderThan(sourcePath, path string, mode fs.FileMode) (*os.File, error) {
	source, err := os.Stat(sourcePath)
	if err != nil {
		return nil, err
	}
	if isReadByAll(sourcePath, source) {
		return createBeside(path, mode)
	}

	// Reading the umask means changing it for all threads, so an empty file shows its effect.
	probe, err := createBeside(path, mode)
	if err != nil {
		return nil, err
	}
	allowed, err := probe.Stat()
	if err := errors.Join(err, probe.Close(), os.Remove(probe.Name())); err != nil {
		return nil, err
	}

	// The file begins private, because a descriptor that somebody had opened would stay valid. If a step fails, it stays private.
	f, err := createBeside(path, mode&0o700)
	if err != nil {
		return nil, err
	}
	_, gid, _ := safefile.Owner(source)
	if acl(sourcePath) == "" && acl(f.Name()) == "" && f.Chown(-1, int(gid)) == nil {
		_ = f.Chmod(allowed.Mode() & (source.Mode() | 0o700))
	}
	return f, nil
}
