package signclient

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"chancery/formats"
	"chancery/formats/registry"
)

// open opens what can be signed. A pipe cannot: it is read more than once.
func open(path string) (*os.File, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}

	info, err := f.Stat()
	if err == nil && !info.Mode().IsRegular() {
		err = fmt.Errorf("%s is not a regular file", path)
	}
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}

	return f, nil
}

// detachedFormat returns the format in which the key signs any file without a change to it, or nil.
func (k *key) detachedFormat() formats.Format {
	for _, name := range []string{"cms", "openpgp"} {
		if slices.Contains(k.Formats, name) {
			return registry.ByName(name)
		}
	}
	return nil
}

// chooseFormat finds the format: the format that the user names, or the file's own format if the key signs that, or a detached format.
func chooseFormat(f *os.File, k *key, w options) (formats.Format, error) {
	if w.format != "auto" {
		if of := registry.ByName(w.format); of != nil {
			return of, k.checkFormat(of)
		}
		return nil, usage("--format %q is unknown; allowed: %v", w.format, registry.Names())
	}

	of, err := registry.ToSign(f)
	if err != nil {
		return nil, err
	}
	if !w.detached && slices.Contains(k.Formats, of.Name()) {
		return of, nil
	}
	if err := k.checkFormat(of); err != nil && !w.detached { // a change of algorithm must not leave a build's files unsigned
		return nil, err
	}

	if detached := k.detachedFormat(); detached != nil {
		return detached, nil
	}
	return nil, fmt.Errorf("%s has the format %s; key %s signs %v", w.path, of.Name(), w.key, k.Formats)
}

// checkOutputName refuses to write a detached signature where a signed file is expected: programs that publish what --out names would
// publish the signature in place of the file.
func checkOutputName(p formats.Prepared, format formats.Format, w options) error {
	usual, alone := p.Detached()
	if !alone || w.out == "" {
		return nil
	}

	chosen := w.detached || w.format != "auto"
	alike := strings.EqualFold(filepath.Ext(w.out), filepath.Ext(w.path))
	if w.out == stdout { // its reader expects what the name of the file suggests
		alike = registry.ImpliesEmbedded(w.path)
	}
	if !registry.ImpliesEmbedded(w.out) && (chosen || !alike) {
		return nil
	}

	return usage("--out %s names a signed file, but %s would get a detached signature (format %s): omit --out, or name it like %s",
		w.out, w.path, format.Name(), filepath.Base(w.path)+usual)
}
