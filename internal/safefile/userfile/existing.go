package userfile

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"chancery/internal/safefile"
)

// refusal says why an existing file stays as it is.
type refusal string

func (r refusal) Error() string { return string(r) }
func (refusal) Unwrap() []error { return []error{safefile.ErrRefused, fs.ErrExist} }

func (o Output) refuse(format string, args ...any) error {
	return refusal(o.Path + " " + fmt.Sprintf(format, args...))
}

const (
	remedy       = "remove it, or name another file"
	notARealFile = "is a folder, a device or a pipe; name a file"
)

func (o Output) mustBeNew() bool { return o.Kind == nil && o.Original == nil }

// maxLinks ends a loop of symbolic links.
const maxLinks = 40

// followLinks returns the file that the path stands for. It follows no link with which another user could direct the command to
// a file that is not theirs.
func (o Output) followLinks() (string, error) {
	path := o.Path
	for range maxLinks {
		link, err := os.Lstat(path)
		if err != nil || link.Mode()&fs.ModeSymlink == 0 || o.mustBeNew() {
			return path, nil // opening it says what is wrong
		}

		// /dev/stdout and its like lead to whatever a process has open, which may be a regular file.
		folder, err := filepath.EvalSymlinks(filepath.Dir(path))
		if err != nil {
			return "", err
		}
		if strings.HasPrefix(folder, "/proc/") {
			return "", o.refuse(notARealFile)
		}

		// Its owner could redirect a link at any moment, so it may lead only to a file that the command has opened already.
		target, _ := os.Stat(path) // a missing file is not the Original
		leadsToOwnFile := os.SameFile(target, o.Original) && haveSameOwner(link, o.Original)
		if isForeign(link) && !leadsToOwnFile {
			return "", o.refuse("is a link that belongs to another user; specify the file that it points to")
		}

		if path, err = os.Readlink(path); err != nil {
			return "", err
		}
		if !filepath.IsAbs(path) {
			path = filepath.Join(folder, path)
		}
	}
	return "", o.refuse("is a loop of links; name a file")
}

// isForeign reports whether a file belongs to neither this user nor root.
func isForeign(info fs.FileInfo) bool {
	uid, _, hasOwner := safefile.Owner(info)
	return hasOwner && uid != 0 && int(uid) != os.Geteuid()
}

func haveSameOwner(a, b fs.FileInfo) bool {
	one, _, _ := safefile.Owner(a)
	other, _, _ := safefile.Owner(b)
	return one == other
}

// openReplaceable opens the file that would be replaced, or returns nil if there is none. It refuses a file that must stay.
func (o Output) openReplaceable(target string) (*os.File, error) {
	info, err := os.Lstat(target)
	switch {
	case errors.Is(err, fs.ErrNotExist) && o.Kind == nil && o.Original != nil:
		return nil, fmt.Errorf("%s was removed meanwhile", o.Path)
	case errors.Is(err, fs.ErrNotExist):
		return nil, nil
	case err != nil:
		return nil, err
	case o.mustBeNew():
		return nil, o.refuse("exists; %s", remedy)
	case !info.Mode().IsRegular():
		return nil, o.refuse(notARealFile)
	}

	old, err := os.Open(target)
	if err != nil {
		return nil, o.refuse("exists and cannot be read (%v); %s", errors.Unwrap(err), remedy)
	}
	if err := o.checkReplaceable(old, info); err != nil {
		_ = old.Close() // it was only read
		return nil, err
	}
	return old, nil
}

// maxHead is how many bytes of a file are read to tell its kind.
const maxHead = 1 << 20

func (o Output) checkReplaceable(old *os.File, named fs.FileInfo) error {
	info, err := old.Stat()
	if err != nil {
		return err
	}
	if !os.SameFile(info, named) { // a link may have taken its place
		return fmt.Errorf("%s was replaced meanwhile", o.Path)
	}
	if names := countNames(old, info); names > 1 {
		return o.refuse("has %d hard links, and the others would keep the old content; replace it with a copy, or name another file", names)
	}
	if os.SameFile(info, o.Original) {
		return nil
	}
	if o.Kind == nil {
		return fmt.Errorf("%s was replaced meanwhile", o.Path)
	}

	head, err := io.ReadAll(io.LimitReader(old, maxHead))
	if err != nil {
		return err
	}
	if hasPrivateKey(head) {
		return o.refuse("has a private key, which would be lost; name another file")
	}
	if len(head) > 0 && !o.Kind.Matches(head) {
		return o.refuse("exists and is not %s; %s", o.Kind.Name, remedy)
	}

	return o.checkReaders(old, info)
}

// checkReaders refuses a file whose access, which the replacement keeps, would expose the new content.
func (o Output) checkReaders(old *os.File, info fs.FileInfo) error {
	// Anybody can plant a file in a folder like /tmp. Linux has the same rule in fs.protected_regular.
	folder, err := os.Stat(filepath.Dir(old.Name()))
	if err != nil {
		return err
	}
	isShared := folder.Mode()&fs.ModeSticky != 0
	if isShared && isForeign(info) && !haveSameOwner(info, folder) {
		return o.refuse("belongs to another user, in a shared folder; name another file")
	}

	if o.Mode == Private && info.Size() == 0 && isPublic(info) {
		return o.refuse("can be read by all users; restrict it with chmod, or remove it")
	}
	if o.Source == "" {
		return nil
	}

	source, err := os.Stat(o.Source)
	if err != nil {
		return err
	}
	if os.SameFile(source, info) {
		return o.refuse("is the input, which would be lost; name another file")
	}
	if isWiderThan(old, info, o.Source, source) {
		return o.refuse("can be read by users who cannot read %s; %s", o.Source, remedy)
	}
	return nil
}
