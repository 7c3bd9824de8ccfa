package safefile

import (
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"unsafe"

	"golang.org/x/sys/windows"
)

// Windows has no modes. A private file has an access control list (ACL) that admits only its user, the system and the administrators,
// which is what OpenSSH for Windows requires of keys. Any other file inherits the ACL of its folder.

// Owner returns the user and the group of a file. ok is false on a system whose files have neither.
func Owner(fs.FileInfo) (uid, gid uint32, ok bool) { return 0, 0, false }

// CheckPrivate returns an error that wraps [fs.ErrPermission] if other users have access to a file.
func CheckPrivate(path string) error {
	user, err := windows.GetCurrentProcessToken().GetTokenUser()
	if err != nil {
		return err
	}
	descriptor, err := windows.GetNamedSecurityInfo(path, windows.SE_FILE_OBJECT, windows.DACL_SECURITY_INFORMATION)
	if err != nil {
		return &fs.PathError{Op: "open", Path: path, Err: err}
	}

	// A file without an ACL, as on a FAT drive, is open to everyone.
	acl, _, err := descriptor.DACL()
	if err != nil || acl == nil || admitsOthers(acl, user.User.Sid) {
		return fmt.Errorf("%s: other users can read it; keep it on an NTFS drive, and run: icacls %[1]s /reset, "+
			"and then: icacls %[1]s /inheritance:r /grant:r *%s:F: %w", path, user.User.Sid, fs.ErrPermission)
	}
	return nil
}

func admitsOthers(acl *windows.ACL, user *windows.SID) bool {
	for i := range uint32(acl.AceCount) {
		var entry *windows.ACCESS_ALLOWED_ACE
		if windows.GetAce(acl, i, &entry) != nil {
			return true
		}
		if entry.Header.AceType == windows.ACCESS_DENIED_ACE_TYPE {
			continue
		}

		sid := (*windows.SID)(unsafe.Pointer(&entry.SidStart))
		isTrusted := sid.Equals(user) || sid.IsWellKnown(windows.WinLocalSystemSid) || sid.IsWellKnown(windows.WinBuiltinAdministratorsSid)
		if !isTrusted {
			return true
		}
	}
	return false
}

// createPrivate creates the file with its ACL, because a handle that somebody opened before a change of the ACL would stay valid.
func createPrivate(dir, prefix string) (*os.File, error) {
	user, err := windows.GetCurrentProcessToken().GetTokenUser()
	if err != nil {
		return nil, err
	}

	// Full access for the three, and no inheritance (Win32 API, "Security Descriptor String Format").
	descriptor, err := windows.SecurityDescriptorFromString(fmt.Sprintf("D:P(A;;FA;;;%s)(A;;FA;;;SY)(A;;FA;;;BA)", user.User.Sid))
	if err != nil {
		return nil, err
	}

	attributes := &windows.SecurityAttributes{SecurityDescriptor: descriptor}
	attributes.Length = uint32(unsafe.Sizeof(*attributes))

	path := filepath.Join(dir, prefix+strconv.FormatUint(uint64(rand.Uint32()), 10)) // as os.CreateTemp names it
	name, err := windows.UTF16PtrFromString(path)
	if err != nil {
		return nil, err
	}
	handle, err := windows.CreateFile(name, windows.GENERIC_READ|windows.GENERIC_WRITE, windows.FILE_SHARE_READ|windows.FILE_SHARE_WRITE,
		attributes, windows.CREATE_NEW, windows.FILE_ATTRIBUTE_NORMAL, 0)
	if err != nil {
		return nil, &fs.PathError{Op: "open", Path: path, Err: err}
	}
	return os.NewFile(uintptr(handle), path), nil
}

// setMode gives a private file the ACL of its folder, if the mode lets others read it.
func setMode(f *os.File, mode fs.FileMode) error {
	if mode&0o044 == 0 {
		return nil
	}

	descriptor, err := windows.SecurityDescriptorFromString("D:")
	if err != nil {
		return err
	}
	empty, _, err := descriptor.DACL()
	if err != nil {
		return err
	}

	const inherit = windows.DACL_SECURITY_INFORMATION | windows.UNPROTECTED_DACL_SECURITY_INFORMATION
	err = windows.SetNamedSecurityInfo(f.Name(), windows.SE_FILE_OBJECT, inherit, nil, nil, empty, nil)
	if errors.Is(err, errors.ErrUnsupported) { // the file system has no ACLs
		return nil
	}
	return err
}
