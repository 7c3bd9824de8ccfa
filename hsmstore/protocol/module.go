package protocol

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"chancery/hsmstore/softhsm/distro"
	"chancery/internal/phrase"
	"chancery/internal/safefile"
)

// CheckModule refuses a PKCS#11 library that another user could have put there, because the library will be given the PIN. It
// must be a regular file that belongs to root or to this user, and that others can neither write nor replace. Errors wrap
// [ErrModule].
func CheckModule(path string) error {
	st, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) && distro.IsModule(path) {
		return missingSoftHSM(err)
	}
	if err != nil {
		return phrase.Errorf("%w: %v; install the module or correct its path", ErrModule, err)
	}
	if !st.Mode().IsRegular() {
		return phrase.Errorf("%w: %s is not a regular file", ErrModule, path)
	}

	uid, gid, ok := safefile.Owner(st)
	if !ok || !isRootOrSelf(uid) {
		return phrase.Errorf("%w: %s is not owned by root; chown it", ErrModule, path)
	}

	worldWritable := st.Mode().Perm()&0o002 != 0
	writableByOtherGroup := st.Mode().Perm()&0o020 != 0 && gid != 0
	if worldWritable || writableByOtherGroup {
		return phrase.Errorf("%w: %s can be written by others (mode %04o); chmod it to 0644", ErrModule, path, st.Mode().Perm())
	}

	// Anyone who can write to a folder can replace a file or a link in it. So the folders of both the path and its target are
	// checked.
	real, err := filepath.EvalSymlinks(path)
	if err != nil {
		return fmt.Errorf("%w: %v", ErrModule, err)
	}
	if err := checkFolders(filepath.Dir(path)); err != nil {
		return err
	}

	return checkFolders(filepath.Dir(real))
}

// missingSoftHSM names the installed module, because a configuration may have been written for another distribution.
func missingSoftHSM(cause error) error {
	if module, installed := distro.Module(); installed {
		return phrase.Errorf("%w: %v; SoftHSM is installed at %s, so specify that path in the configuration file", ErrModule, cause, module)
	}
	return phrase.Errorf("%w: %v; SoftHSM is not installed; run %s", ErrModule, cause, distro.InstallCommands)
}

func isRootOrSelf(uid uint32) bool { return uid == 0 || int(uid) == os.Getuid() }

// checkFolders refuses a folder if it or one above it is world-writable without the sticky bit, which lets anyone rename the
// files of others.
func checkFolders(dir string) error {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return fmt.Errorf("%w: %v", ErrModule, err)
	}

	for {
		st, err := os.Stat(dir)
		if err != nil {
			return fmt.Errorf("%w: %v", ErrModule, err)
		}
		if st.Mode().Perm()&0o002 != 0 && st.Mode()&os.ModeSticky == 0 {
			return phrase.Errorf("%w: anyone can write to the folder %s of the module (mode %04o); chmod it to 0755",
				ErrModule, dir, st.Mode().Perm())
		}

		up := filepath.Dir(dir)
		if up == dir {
			return nil
		}
		dir = up
	}
}

// CheckProtected refuses a file that a user other than root and the current user could change or replace. It is stricter than
// [CheckModule], because a signer has an opponent on its own machine: the server's user may own a folder, or be in its group.
func CheckProtected(path string) error {
	path, err := filepath.Abs(path)
	if err != nil {
		return err
	}

	for at := path; ; at = filepath.Dir(at) {
		if err := checkOneProtected(at); err != nil {
			return err
		}
		if at == filepath.Dir(at) {
			return nil
		}
	}
}

// checkOneProtected checks one element of a path, and all of its target if it is a link.
func checkOneProtected(path string) error {
	if _, err := os.Stat(path); err != nil { // this also stops a loop of symbolic links
		return err
	}
	st, err := os.Lstat(path)
	if err != nil {
		return err
	}

	uid, gid, ok := safefile.Owner(st)
	if !ok || !isRootOrSelf(uid) {
		return fmt.Errorf("%s belongs to another user, who could change it; give it to root", path)
	}
	if st.Mode()&os.ModeSymlink != 0 {
		return checkTargetProtected(path)
	}

	worldWritable := st.Mode().Perm()&0o002 != 0
	writableByOtherGroup := st.Mode().Perm()&0o020 != 0 && gid != 0
	sticky := st.IsDir() && st.Mode()&os.ModeSticky != 0
	if (worldWritable || writableByOtherGroup) && !sticky {
		return fmt.Errorf("%s can be written by others (mode %04o); remove that permission: chmod go-w", path, st.Mode().Perm())
	}
	return nil
}

func checkTargetProtected(link string) error {
	target, err := os.Readlink(link)
	if err != nil {
		return err
	}
	if filepath.IsAbs(target) {
		return CheckProtected(target)
	}

	folder, err := filepath.EvalSymlinks(filepath.Dir(link))
	if err != nil {
		return err
	}
	return CheckProtected(filepath.Join(folder, target))
}
