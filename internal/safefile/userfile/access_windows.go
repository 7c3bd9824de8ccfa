package userfile

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"unicode/utf16"

	"golang.org/x/sys/windows"

	"chancery/internal/safefile"
)

// Errors of this file complete the sentence "FILE would lose".

// copyAccess gives a file the alternate data streams, attributes, owner and ACL of another.
func copyAccess(f, old *os.File) error {
	if err := copyStreams(f, old); err != nil {
		return fmt.Errorf("its alternate data streams (%w)", err)
	}
	if err := copyAttributes(f, old); err != nil {
		return fmt.Errorf("its attributes (%w)", err)
	}
	if err := copyOwner(f.Name(), old.Name()); err != nil {
		return fmt.Errorf("its owner (%w)", err)
	}

	// A private file may have been moved here. It must not begin to inherit from this folder.
	if err := copyACL(f.Name(), old.Name(), safefile.CheckPrivate(old.Name()) == nil); err != nil {
		return fmt.Errorf("its ACL (%w)", err)
	}
	return nil
}

// copyStreams reads a list of FILE_STREAM_INFO (Win32 API, winbase.h), whose names are like ":Zone.Identifier:$DATA".
func copyStreams(f, old *os.File) error {
	const nameOffset = 24
	list := make([]byte, 1<<16)
	if windows.GetFileInformationByHandleEx(windows.Handle(old.Fd()), windows.FileStreamInfo, &list[0], uint32(len(list))) != nil {
		return nil // the file system has no streams
	}

	for {
		units := make([]uint16, binary.LittleEndian.Uint32(list[4:])/2)
		if _, err := binary.Decode(list[nameOffset:], binary.LittleEndian, units); err != nil {
			return err
		}

		if name := string(utf16.Decode(units)); name != "" && name != "::$DATA" {
			content, err := os.ReadFile(old.Name() + name)
			if err != nil {
				return err
			}
			if err := os.WriteFile(f.Name()+name, content, Private); err != nil {
				return err
			}
		}

		next := binary.LittleEndian.Uint32(list)
		if next == 0 {
			return nil
		}
		list = list[next:]
	}
}

func copyAttributes(f, old *os.File) error {
	var want, got windows.ByHandleFileInformation
	errOld := windows.GetFileInformationByHandle(windows.Handle(old.Fd()), &want)
	errNew := windows.GetFileInformationByHandle(windows.Handle(f.Fd()), &got)
	if err := errors.Join(errOld, errNew); err != nil {
		return err
	}

	missing := want.FileAttributes &^ got.FileAttributes
	if missing&(windows.FILE_ATTRIBUTE_READONLY|windows.FILE_ATTRIBUTE_ENCRYPTED) != 0 {
		return errors.New("it is read-only or encrypted")
	}

	const settable = windows.FILE_ATTRIBUTE_HIDDEN | windows.FILE_ATTRIBUTE_SYSTEM | windows.FILE_ATTRIBUTE_NOT_CONTENT_INDEXED
	if missing&settable == 0 {
		return nil
	}
	name, err := windows.UTF16PtrFromString(f.Name())
	if err != nil {
		return err
	}
	return windows.SetFileAttributes(name, windows.FILE_ATTRIBUTE_ARCHIVE|want.FileAttributes&settable)
}

// ownerOf returns nil on a file system without owners.
func ownerOf(path string) *windows.SID {
	descriptor, err := windows.GetNamedSecurityInfo(path, windows.SE_FILE_OBJECT, windows.OWNER_SECURITY_INFORMATION)
	if err != nil {
		return nil
	}
	owner, _, _ := descriptor.Owner() // nil on an error
	return owner
}

func copyOwner(path, from string) error {
	want := ownerOf(from)
	got := ownerOf(path)
	if want == nil || got == nil || want.Equals(got) {
		return nil
	}

	enableRestorePrivilege()
	return windows.SetNamedSecurityInfo(path, windows.SE_FILE_OBJECT, windows.OWNER_SECURITY_INFORMATION, want, nil, nil, nil)
}

// enableRestorePrivilege lets an administrator or the system give a file away (Win32 API, "Owner of a New Object"). For other users
// it fails, and so does giving the file away.
func enableRestorePrivilege() {
	var token windows.Token
	if windows.OpenProcessToken(windows.CurrentProcess(), windows.TOKEN_ADJUST_PRIVILEGES, &token) != nil {
		return
	}
	defer token.Close()

	privileges := windows.Tokenprivileges{PrivilegeCount: 1}
	privileges.Privileges[0].Attributes = windows.SE_PRIVILEGE_ENABLED
	if windows.LookupPrivilegeValue(nil, windows.StringToUTF16Ptr("SeRestorePrivilege"), &privileges.Privileges[0].Luid) == nil {
		_ = windows.AdjustTokenPrivileges(token, false, &privileges, 0, nil, nil)
	}
}

// copyACL gives a file the ACL of another. A protected ACL inherits nothing from the file's folder.
func copyACL(path, from string, protect bool) error {
	descriptor, err := windows.GetNamedSecurityInfo(from, windows.SE_FILE_OBJECT, windows.DACL_SECURITY_INFORMATION)
	if errors.Is(err, errors.ErrUnsupported) { // the file system has no ACLs
		return nil
	}
	if err != nil {
		return err
	}

	if acl, _, err := descriptor.DACL(); err != nil || acl == nil { // a file without an ACL, as on a FAT drive
		return nil
	}
	control, _, err := descriptor.Control()
	if err != nil {
		return err
	}

	// The system keeps the flag for automatic inheritance only if it is requested too.
	var flags windows.SECURITY_DESCRIPTOR_CONTROL
	if control&windows.SE_DACL_AUTO_INHERITED != 0 {
		flags |= windows.SE_DACL_AUTO_INHERIT_REQ
	}
	if protect {
		flags |= windows.SE_DACL_PROTECTED
	}
	if err := descriptor.SetControl(flags, flags); err != nil {
		return err
	}
	return setACL(path, descriptor)
}

// setACL sets an ACL exactly as it is. SetNamedSecurityInfo would add entries from the folder.
func setACL(path string, descriptor *windows.SECURITY_DESCRIPTOR) error {
	name, err := windows.UTF16PtrFromString(path)
	if err != nil {
		return err
	}

	const share = windows.FILE_SHARE_READ | windows.FILE_SHARE_WRITE
	handle, err := windows.CreateFile(name, windows.READ_CONTROL|windows.WRITE_DAC, share, nil, windows.OPEN_EXISTING, 0, 0)
	if err != nil {
		return err
	}
	return errors.Join(windows.SetKernelObjectSecurity(handle, windows.DACL_SECURITY_INFORMATION, descriptor), windows.CloseHandle(handle))
}

func countNames(f *os.File, _ fs.FileInfo) int {
	var info windows.ByHandleFileInformation
	_ = windows.GetFileInformationByHandle(windows.Handle(f.Fd()), &info) // a file system that cannot say has no hard links
	return int(info.NumberOfLinks)
}

// isPublic is false, because the modes that Go reports on Windows say nothing about access.
func isPublic(fs.FileInfo) bool { return false }

// isWiderThan reports whether other users can read a file whose source is private.
func isWiderThan(f *os.File, _ fs.FileInfo, sourcePath string, _ fs.FileInfo) bool {
	return safefile.CheckPrivate(sourcePath) == nil && safefile.CheckPrivate(f.Name()) != nil
}

// createNoWiderThan creates a temporary file with the source's ACL. Only beside the source does it inherit the same from its folder.
func createNoWiderThan(source, path string, _ fs.FileMode) (*os.File, error) {
	f, err := safefile.Temp(path)
	if err != nil {
		return nil, err
	}

	isPrivate := safefile.CheckPrivate(source) == nil
	if !isPrivate {
		_ = copyACL(f.Name(), source, filepath.Dir(source) != filepath.Dir(path)) // if it fails, the file stays private
	}
	return f, nil
}
