package protocol

import (
	"fmt"
	"os"
	"path/filepath"
	"syscall"
)

// CheckModule refuses a library that someone else could have put there: it is a
// regular file, owned by root or by us, and others cannot write to it.
func CheckModule(path string) error {
	st, err := os.Stat(path)
	if err != nil {
		return fmt.Errorf("%w: %v; install the module or correct its path", ErrModule, err)
	}
	if !st.Mode().IsRegular() {
		return fmt.Errorf("%w: %s is not a regular file", ErrModule, path)
	}

	sys, ok := st.Sys().(*syscall.Stat_t)
	if !ok || sys.Uid != 0 && int(sys.Uid) != os.Getuid() {
		return fmt.Errorf("%w: %s is not owned by root; chown it", ErrModule, path)
	}
	if st.Mode().Perm()&0o022 != 0 && (st.Mode().Perm()&0o002 != 0 || sys.Gid != 0) {
		return fmt.Errorf("%w: %s can be written by others (mode %04o); chmod it to 0644", ErrModule, path, st.Mode().Perm())
	}

	// Nor can others put another file, or a link to one, in its place.
	real, err := filepath.EvalSymlinks(path)
	if err != nil {
		return fmt.Errorf("%w: %v", ErrModule, err)
	}
	if err := checkFolders(filepath.Dir(path)); err != nil {
		return err
	}

	return checkFolders(filepath.Dir(real))
}

// checkFolders refuses a folder in which, or above which, anyone can rename what is
// not theirs.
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
			return fmt.Errorf("%w: anyone can write to the folder %s of the module (mode %04o); chmod it to 0755",
				ErrModule, dir, st.Mode().Perm())
		}

		up := filepath.Dir(dir)
		if up == dir {
			return nil
		}
		dir = up
	}
}
