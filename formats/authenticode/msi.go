package authenticode

import (
	"bytes"
	"crypto"
	"fmt"
	"hash"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"chancery/formats"
	"chancery/formats/authenticode/compound"
)

// installer is a package for Windows Installer: a compound file with its signature in two streams. One stream has the CMS, the other the
// digest of the directory, so that names and times are signed too.
type installer struct {
	nesting
	file  *compound.File
	names []byte // the digest of the directory
	// Of the signatures in the file: the directory digest stored in the file, and whether it has none.
	stated []byte
	plain  bool
}

const (
	signatureStream = "\x05DigitalSignature"
	namesStream     = "\x05MsiDigitalSignatureEx"
)

// isMSI inspects the name as well: old Office documents are compound files too.
func isMSI(head []byte, name string) bool {
	switch strings.ToLower(filepath.Ext(name)) {
	case ".msi", ".msp", ".msm", ".mst":
		return bytes.HasPrefix(head, []byte("\xd0\xcf\x11\xe0\xa1\xb1\x1a\xe1"))
	}
	return false
}

// IsInstaller reports whether a file is a Windows Installer package by its content.
func IsInstaller(f *os.File) bool {
	info, err := f.Stat()
	if err != nil {
		return false
	}
	_, err = openMSI(f, info.Size())
	return err == nil
}

func openMSI(f *os.File, size int64) (subject, error) {
	file, err := compound.Open(f, size)
	if err != nil {
		return nil, err
	}

	// {000C1082…86-0000-0000-C000-000000000046}: transform, package, patch.
	class := file.Root.Class()
	if !bytes.Equal(class[1:], []byte("\x10\x0c\x00\x00\x00\x00\x00\xc0\x00\x00\x00\x00\x00\x00\x46")) ||
		class[0] < 0x82 || class[0] > 0x86 {
		return nil, fmt.Errorf("%w: it is a compound file, but not a Windows Installer package", formats.ErrUnsupported)
	}

	return &installer{file: file}, nil
}

// isSignatureStream identifies the streams that belong to the signature.
func isSignatureStream(e *compound.Entry) bool {
	return e.Name() == signatureStream || e.Name() == namesStream
}

// signedEntries are the entries that are hashed, in the order of their names' bytes. Names have their final zero, so that no name is a
// prefix of another.
func signedEntries(storage *compound.Entry) []*compound.Entry {
	all := slices.DeleteFunc(slices.Clone(storage.Children), isSignatureStream)
	slices.SortFunc(all, func(a, b *compound.Entry) int { return bytes.Compare(a.RawName(), b.RawName()) })
	return all
}

func (m *installer) digest(hash crypto.Hash) ([]byte, error) {
	h := hash.New()
	if !m.plain {
		names := hash.New()
		hashNames(names, m.file.Root, true)
		m.names = names.Sum(nil)
		h.Write(m.names)
	}

	if err := hashContent(h, m.file.Root); err != nil {
		return nil, err
	}

	// A nested signature may have another hash function than the stated digest. Its own digest covers the directory all the same.
	otherHash := len(m.stated) != hash.Size() && slices.Contains([]int{20, 32, 48, 64}, len(m.stated))
	if m.stated != nil && !otherHash && !bytes.Equal(m.stated, m.names) {
		return h.Sum(nil), fmt.Errorf("%w: names or times in its directory differ", formats.ErrTampered)
	}

	return h.Sum(nil), nil
}

// hashContent hashes the bytes of each stream, and each storage's class after its contents.
func hashContent(h hash.Hash, storage *compound.Entry) error {
	for _, e := range signedEntries(storage) {
		var err error
		if e.IsStream() {
			_, err = io.Copy(h, e.Open())
		} else {
			err = hashContent(h, e)
		}
		if err != nil {
			return fmt.Errorf("reading %q: %w", e.Name(), err)
		}
	}

	h.Write(storage.Class())
	return nil
}

// hashNames hashes the directory metadata of each entry, except the root's name and times.
func hashNames(h hash.Hash, e *compound.Entry, root bool) {
	if !root {
		name := e.RawName()
		h.Write(name[:len(name)-2])
	}

	if e.IsStream() {
		h.Write(le.AppendUint32(nil, uint32(e.Size())))
	} else {
		h.Write(e.Class())
	}

	h.Write(e.State())
	if !root {
		h.Write(e.Times())
	}

	for _, child := range signedEntries(e) {
		hashNames(h, child, false)
	}
}

func (m *installer) signatures() ([][]byte, error) {
	var found [][]byte
	m.plain = true

	for _, e := range m.file.Root.Children {
		if !isSignatureStream(e) {
			continue
		}
		if !e.IsStream() || e.Size() > maxSignature {
			return nil, malformed("MSI: %q is not a stream of at most %d bytes", e.Name(), maxSignature)
		}

		content, err := io.ReadAll(e.Open())
		if err != nil {
			return nil, err
		}

		if e.Name() == namesStream {
			m.plain, m.stated = false, content
		} else {
			found = append(found, content)
		}
	}

	return found, nil
}

// begin keeps the way in which the directory is hashed, or is not, if signatures stay: they all share it.
func (m *installer) begin(o formats.Options, shared bool) error {
	if !shared {
		m.plain, m.stated = false, nil
	}
	if m.stated != nil && len(m.stated) != o.Hash.Size() {
		return formats.SignedByOther("",
			fmt.Sprintf("its directory is not hashed with the key's %v, which both signatures would need", o.Hash))
	}
	return nil
}

func (m *installer) embed(w io.Writer, signatures [][]byte) error {
	streams := map[string][]byte{signatureStream: signatures[0]}
	if !m.plain {
		streams[namesStream] = m.names
	}

	root := m.file.Root
	root.Children = slices.DeleteFunc(root.Children, isSignatureStream)
	for name, content := range streams {
		e, err := compound.NewStream(name, content)
		if err != nil {
			return err
		}
		root.Children = append(root.Children, e)
	}
	return m.file.Write(w)
}
