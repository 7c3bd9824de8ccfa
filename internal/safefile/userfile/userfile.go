// Package userfile writes the files that commands produce for their users. Every command goes through [Output.Create], which
// guarantees the following:
//
//   - A file appears complete or not at all.
//   - A private key, or a file of another [Kind], is never replaced.
//   - A replaced file keeps its owner, group, mode, ACL and extended attributes, and a symbolic link to it stays a link. If that is
//     impossible, as with hard links, the file is not replaced.
//   - A new file is no more readable than its source, or than the umask allows.
//
// A command calls [Output.Check] before it does anything that cannot be undone, such as issuing or signing.
//
// The signer does not link this package. It imports only safefile, because the independent verifier uses it.
package userfile

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"

	"chancery/internal/safefile"
)

// Private is the mode of a file that only its owner may read.
const Private fs.FileMode = 0o600

const usualMode fs.FileMode = 0o644

// Output describes a file to be written.
type Output struct {
	Path string
	Kind *Kind       // what an existing file must be in order to be replaced; nil: the file must be new
	Mode fs.FileMode // of a new file, before the umask; default 0644

	// Source is the path of the file from which the content is derived, if any.
	Source string
	// Original is the file of which the content is a new version, if any. That file is replaced whatever it contains.
	Original fs.FileInfo

	// IgnoreUmask is for the system's configuration that all users must be able to read, such as its trust store.
	IgnoreUmask bool
	// Unsynced does not wait for the disk. It is for the many files of a set that can be written again after a power cut.
	Unsynced bool
}

// Draft is the next content of an [Output], in a temporary file.
type Draft struct {
	*os.File

	output  Output
	target  string // the path after following links
	unnamed bool   // the file has no name until it is committed
}

// Create begins to write the file. The caller must end with [Draft.Commit] or [Draft.Discard]. An error wraps [safefile.ErrRefused]
// if an existing file must stay as it is.
func (o Output) Create() (*Draft, error) {
	o.Mode = cmp.Or(o.Mode, usualMode)
	target, err := o.followLinks()
	if err != nil {
		return nil, err
	}

	d := &Draft{output: o, target: target}
	old, err := o.openReplaceable(target)
	if err != nil {
		return nil, err
	}

	if old == nil {
		err = d.createNew()
	} else {
		defer old.Close()
		d.File, err = safefile.Temp(target)
	}
	if failed, ok := errors.AsType[*fs.PathError](err); ok { // the name of the temporary file would mean nothing to the user
		return nil, fmt.Errorf("%s cannot be written: %w", o.Path, failed.Err)
	}
	if err != nil {
		return nil, err
	}

	if err := d.keepAccessOf(old); err != nil {
		d.Discard()
		return nil, err
	}
	return d, nil
}

// Check reports whether the file could be written now, and changes nothing.
func (o Output) Check() error {
	d, err := o.Create()
	if err != nil {
		return err
	}

	d.Discard()
	return nil
}

// Write writes data as the file's content.
func (o Output) Write(data []byte) error {
	return o.Stream(func(w io.Writer) error {
		_, err := w.Write(data)
		return err
	})
}

// Stream writes what fill writes as the file's content. A refusal comes before fill is called. If fill fails, the old file stays.
func (o Output) Stream(fill func(io.Writer) error) error {
	d, err := o.Create()
	if err != nil {
		return err
	}
	defer d.Discard()

	w := bufio.NewWriterSize(d, 1<<16)
	if err := fill(w); err != nil {
		return err
	}
	if err := w.Flush(); err != nil {
		return err
	}
	return d.Commit()
}

// OpenInPlace is [Output.Create] for a command that gives up root's rights before it has the content, and could then no longer commit
// a draft. It opens the file itself for writing, and leaves the content as it is.
func (o Output) OpenInPlace() (*os.File, error) {
	target, err := o.followLinks()
	if err != nil {
		return nil, err
	}
	old, err := o.openReplaceable(target)
	if err != nil {
		return nil, err
	}
	if old == nil {
		return os.OpenFile(target, os.O_WRONLY|os.O_CREATE|os.O_EXCL, cmp.Or(o.Mode, usualMode))
	}

	checked, err := old.Stat()
	if err := errors.Join(err, old.Close()); err != nil {
		return nil, err
	}
	f, err := os.OpenFile(target, os.O_WRONLY, 0)
	if err != nil {
		return nil, err
	}
	if opened, err := f.Stat(); err != nil || !os.SameFile(opened, checked) {
		return nil, errors.Join(fmt.Errorf("%s was replaced meanwhile", o.Path), f.Close())
	}
	return f, nil
}

func (d *Draft) createNew() (err error) {
	o := d.output
	switch {
	case o.Source != "":
		d.File, err = createNoWiderThan(o.Source, d.target, o.Mode)
	case o.Mode == Private && o.Kind == nil:
		d.File, d.unnamed, err = createSecret(d.target)
	case o.Mode == Private:
		d.File, err = safefile.Temp(d.target)
	default:
		d.File, err = createBeside(d.target, o.Mode)
	}

	if err == nil && o.IgnoreUmask {
		_ = d.Chmod(o.Mode) // file systems without modes refuse chmod
	}
	return err
}

// createBeside is [safefile.Temp] with a mode, to which the system applies the umask or the folder's ACL.
func createBeside(path string, mode fs.FileMode) (*os.File, error) {
	name := fmt.Sprintf(".%s.%d", filepath.Base(path), rand.Uint32())
	return os.OpenFile(filepath.Join(filepath.Dir(path), name), os.O_RDWR|os.O_CREATE|os.O_EXCL, mode)
}

// keepAccessOf gives the draft the access of the file that it replaces, if there is one.
func (d *Draft) keepAccessOf(old *os.File) error {
	if old == nil {
		return nil
	}
	if err := copyAccess(d.File, old); err != nil {
		return d.output.refuse("would lose %v; run the command as its owner or as an administrator", err)
	}
	return nil
}

// Commit closes the draft and puts it into place. If that fails, the draft is discarded and the old file stays.
func (d *Draft) Commit() error {
	defer d.Discard()

	// The file may have changed since Create, and writing has cleared the draft's setuid bit and capabilities (capabilities(7)).
	old, err := d.output.openReplaceable(d.target)
	if err != nil {
		return err
	}
	if old != nil {
		if err := errors.Join(d.keepAccessOf(old), old.Close()); err != nil {
			return err
		}
	}

	if d.output.Unsynced {
		return d.rename()
	}
	if err := d.Sync(); err != nil {
		return err
	}
	if err := d.rename(); err != nil {
		return err
	}
	return safefile.SyncFolder(filepath.Dir(d.target))
}

func (d *Draft) rename() error {
	if d.unnamed {
		return link(d.File, d.target)
	}
	if err := d.Close(); err != nil { // Windows cannot rename a file that is open
		return err
	}
	if !d.output.mustBeNew() {
		return os.Rename(d.Name(), d.target)
	}

	// Claiming the name keeps two commands from replacing each other's keys. A hard link would too, but FAT drives have none.
	claim, err := os.OpenFile(d.target, os.O_WRONLY|os.O_CREATE|os.O_EXCL, Private)
	if err != nil {
		return err
	}
	if err := errors.Join(claim.Close(), os.Rename(d.Name(), d.target)); err != nil {
		return errors.Join(err, os.Remove(d.target))
	}
	return nil
}

// Discard removes the draft. After Commit it does nothing.
func (d *Draft) Discard() {
	_ = d.Close() // it may be closed already
	if !d.unnamed {
		_ = os.Remove(d.Name()) // it may be gone already
	}
}
