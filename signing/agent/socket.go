package agent

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
)

// maxPath is how long the path of a unix socket may be, in bytes (unix(7)).
const maxPath = 107

// Listen creates the socket; gid -1 leaves its group unchanged. It replaces a stale socket, but no other file.
func Listen(path string, mode fs.FileMode, gid int) (*net.UnixListener, error) {
	if len(path) > maxPath {
		return nil, fmt.Errorf("socket %s: the path has %d bytes; at most %d are possible", path, len(path), maxPath)
	}

	if old, err := os.Lstat(path); err == nil {
		if old.Mode().Type() != fs.ModeSocket {
			return nil, fmt.Errorf("socket %s: the path exists and is not a socket; give another path", path)
		}
		if c, err := net.Dial("unix", path); err == nil {
			c.Close()
			return nil, fmt.Errorf("socket %s: another agent serves it", path)
		}
		if err := os.Remove(path); err != nil {
			return nil, fmt.Errorf("removing a stale socket: %w", err)
		}
	}

	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: path, Net: "unix"})
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("socket %s: there is no such folder; install -d -m 0755 %s creates it", path, filepath.Dir(path))
	}
	if err != nil {
		return nil, fmt.Errorf("socket %s: %w", path, err)
	}

	if err = os.Chown(path, -1, gid); err == nil {
		err = os.Chmod(path, mode)
	}
	if err != nil {
		l.Close()
		return nil, fmt.Errorf("setting socket permissions: %w", err)
	}

	return l, nil
}

// Reach checks that every user with keys can reach the socket, and reports who can. A worker of a web server that may not
// write to it does not fail: the OpenSSL engine in it waits forever.
func (a *Access) Reach(path string) (who []string, err error) {
	path, err = filepath.Abs(path)
	if err == nil {
		path, err = filepath.EvalSymlinks(path)
	}
	if err != nil {
		return nil, err
	}

	for _, r := range a.rules {
		if err := r.who.reaches(path); err != nil {
			return nil, fmt.Errorf(
				"%s may use %s but cannot reach the socket: %w. Give --group a group of theirs and --mode 0660, or --mode 0666 (access "+
					"to keys is still checked)",
				r.who.name, strings.Join(r.keys, ", "), err)
		}
		who = append(who, r.who.name+": "+strings.Join(r.keys, ", "))
	}

	return who, nil
}

// reaches checks permissions along the path: x on folders, w on the socket.
func (p unixIdentity) reaches(path string) error {
	if p.uid == 0 {
		return nil
	}

	for need, at := fs.FileMode(2), path; ; need, at = 1, filepath.Dir(at) {
		info, err := os.Stat(at)
		if err != nil {
			return err
		}

		owner, ok := info.Sys().(*syscall.Stat_t)
		if !ok {
			return fmt.Errorf("%s has no owner", at)
		}

		bits := info.Mode().Perm()
		switch {
		case p.uid == int(owner.Uid):
			bits >>= 6
		case slices.Contains(p.groups, int(owner.Gid)):
			bits >>= 3
		}

		if bits&need == 0 {
			return fmt.Errorf("%s has mode %#o", at, info.Mode().Perm())
		}
		if at == filepath.Dir(at) {
			return nil
		}
	}
}
