package release

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"slices"
	"strings"

	"chancery/formats"
	"chancery/formats/cms"
	"chancery/formats/container"
	"chancery/formats/registry"
)

// EmbeddedFormat returns the format of a file that is expected to embed its signature, if that format is one of signs; otherwise nil.
func EmbeddedFormat(f *os.File, signs []string) (formats.Format, error) {
	if !registry.Embeds(f) {
		return nil, nil
	}

	format, err := registry.ToSign(f)
	if err != nil {
		return nil, err
	}
	if format == (cms.Document{}) || !slices.Contains(signs, format.Name()) {
		return nil, nil
	}
	return format, nil
}

// DescribePackage describes a package with the files in it that have an [EmbeddedFormat]. Its Files are empty if it has none.
func (r Recipe) DescribePackage(content *os.File, signs []string, work Workspace) (*Package, error) {
	archive, err := container.Open(content)
	if err != nil {
		return nil, err
	}

	p := &Package{}
	if p.SHA256, p.Size, err = formats.Identify(content); err != nil {
		return nil, err
	}
	own, err := EmbeddedFormat(content, signs)
	if err != nil {
		return nil, err
	}
	if own != nil {
		p.Format = own.Name()
	}

	for _, name := range archive.Names() {
		if strings.EqualFold(path.Ext(name), ".zip") {
			p.Unsigned = append(p.Unsigned, name)
		}
		if !registry.MayEmbed(name) {
			continue
		}

		err := work.withExtracted(archive, name, func(f *os.File) error {
			format, err := EmbeddedFormat(f, signs)
			if format == nil {
				p.Unsigned = append(p.Unsigned, name)
				return err
			}

			prepared, err := r.Prepare(f, format)
			if err != nil {
				return err
			}
			p.Files = append(p.Files, File{Name: name, Statement: new(prepared.Statement())})
			return nil
		})
		if err != nil {
			return nil, err
		}
	}

	if len(p.Files) == 0 {
		return p, nil
	}

	// A package that cannot take the signed files, or this key's signature, is refused now, before anybody approves it.
	if err := r.checkOwnSignature(p, content); err != nil {
		return nil, err
	}
	return p, archive.Rewrite(io.Discard, nil, r.dropsSignatureOf(p))
}

// dropsSignatureOf reports whether a package's earlier signature may go. If it gets a new signature, checkOwnSignature has refused the
// signatures of others.
func (r Recipe) dropsSignatureOf(p *Package) bool { return r.Replace || p.Format != "" }

// Signatures returns the signature that was made for a statement.
type Signatures func(formats.Statement) ([]byte, error)

// Rebuild writes a package with the signatures of its content, and as yet without its own. The same signatures always give the same
// bytes. Errors: as for [Recipe.Check].
func (r Recipe) Rebuild(w io.Writer, claim *Package, content *os.File, signatures Signatures, work Workspace) error {
	archive, err := openAsClaimed(claim, content)
	if err != nil {
		return err
	}

	folder, err := work.newFolder()
	if err != nil {
		return err
	}
	defer folder.remove()

	signed := map[string]string{}
	for _, inner := range claim.Files {
		value, err := signatures(*inner.Statement)
		if err != nil {
			return fmt.Errorf("%s: %w", inner.Name, err)
		}

		err = work.withExtracted(archive, inner.Name, func(f *os.File) error {
			prepared, err := r.prepareAsClaimed(*inner.Statement, f)
			if err != nil {
				return err
			}
			signed[inner.Name], err = writeSigned(folder, inner, prepared, value)
			return err
		})
		if err != nil {
			return err
		}
	}

	buffered := bufio.NewWriter(w)
	if err := archive.Rewrite(buffered, signed, r.dropsSignatureOf(claim)); err != nil {
		return err
	}
	return buffered.Flush()
}

// writeSigned writes a file of a package with its signature, and returns its path.
func writeSigned(folder *folder, inner File, prepared formats.Prepared, value []byte) (path string, err error) {
	if _, detached := prepared.Detached(); detached {
		return "", fmt.Errorf("%w: a detached signature inside a package", formats.ErrUnsupported)
	}

	f, err := folder.create(inner.Name, func(w io.Writer) error { return prepared.Embed(w, value) })
	if err != nil {
		return "", err
	}

	err = ReadBack(registry.ByName(inner.Statement.Format), f, value)
	return f.Name(), errors.Join(err, f.Close())
}

// ReadBack reads a signed file as a verifier does, and requires a signature in it that has this value and fits the file.
func ReadBack(format formats.Format, signed *os.File, value []byte) error {
	found, err := format.Signatures(signed, nil)
	if err != nil {
		return err
	}

	// A PDF has zeros after the value, up to the end of its gap.
	at := slices.IndexFunc(found, func(s formats.Signature) bool { return bytes.HasPrefix(s.Value, value) })
	if at < 0 {
		return fmt.Errorf("%w: the signature is not found in it", formats.ErrUnsigned)
	}
	return found[at].Err
}
