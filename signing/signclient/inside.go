package signclient

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"golang.org/x/sync/errgroup"

	"chancery/formats"
	"chancery/formats/container"
	"chancery/formats/registry"
	"chancery/internal/interrupt"
	"chancery/internal/safefile/userfile"
	"chancery/signing/release"
	"chancery/signing/signapi"
)

// errNothingInside is the outcome of a ZIP archive that has nothing to sign.
var errNothingInside = errors.New("it holds no file that this key signs")

// describePackage describes a file whose content is to be signed. It returns nil for any other, and for a package that has only
// its own signature to get.
func (s *session) describePackage(ctx context.Context, f *source) (*release.Package, error) {
	if !s.options.inside || !container.Is(f.File) {
		return nil, nil
	}

	p, err := interrupt.Call(ctx, func() (*release.Package, error) {
		return s.recipe.DescribePackage(f.File, s.key.Formats, release.Workspace{})
	})
	if err != nil {
		return nil, fmt.Errorf("%s: %w", f.path, err)
	}

	// Under a release this was said before the request was made.
	if s.release == "" {
		for _, name := range p.Unsigned {
			s.warn("%s in %s stays unsigned: it is an archive, or key %s does not sign its type", name, f.path, s.options.key)
		}
	}

	switch {
	case len(p.Files) > 0:
		return p, nil
	case p.Format == "":
		return nil, fmt.Errorf("%s: %w", f.path, errNothingInside)
	}
	return nil, nil
}

// signPackage signs the content of a package, and then the package.
func (s *session) signPackage(ctx context.Context, f *source, described release.File, out userfile.Output) (result, error) {
	signatures, inside, err := s.signContent(ctx, described.Package)
	if err != nil {
		return result{}, err
	}

	rebuilt, remove, err := s.rebuild(ctx, f, described.Package, signatures)
	if err != nil {
		return result{}, fmt.Errorf("%s: %w", f.path, err)
	}
	defer remove()

	format := registry.ByName(described.Package.Format)
	if format == nil {
		return s.writeArchive(f, rebuilt, out, inside)
	}

	t, err := s.prepare(ctx, rebuilt, f.job, format, s.recipe.ForPackage())
	if err != nil {
		return result{}, err
	}
	t.inside = inside

	// The approvers saw the unsigned package. Only the server can tell that this statement follows from it.
	switch {
	case s.release != "":
		err = s.upload(ctx, release.Recipe{}, described, f.File)
	case s.uploadsEachFile():
		outer := release.File{Name: described.Name, Statement: new(t.prepared.Statement())}
		err = s.upload(ctx, s.recipe.ForPackage(), outer, rebuilt)
	}
	if err != nil {
		return result{}, err
	}

	// Windows cannot replace a file that is open.
	if err := f.Close(); err != nil {
		return result{}, err
	}
	return s.finish(ctx, f, t, out)
}

// signContent gets and checks the signatures of the files in a package. A builder sends all of them before it waits for one.
func (s *session) signContent(ctx context.Context, p *release.Package) (map[[32]byte][]byte, []result, error) {
	made := make([]*signapi.Signature, len(p.Files))
	waits := make([]error, len(p.Files))

	// A failure cancels no call, because another file with the same content may be waiting for its answer.
	group, failed := errgroup.WithContext(ctx)
	group.SetLimit(s.concurrency() / 2)
	for i, inner := range p.Files {
		if failed.Err() != nil {
			break
		}

		group.Go(func() error {
			sig, err := s.signature(ctx, *inner.Statement)
			if _, waiting := errors.AsType[*awaitsBuilder](err); waiting {
				waits[i] = err
				return nil
			}
			if err != nil {
				return fmt.Errorf("%.200q in the package: %w", inner.Name, err)
			}

			made[i] = sig
			return s.checkAnswer(*inner.Statement, sig)
		})
	}
	if err := cmp.Or(group.Wait(), ctx.Err(), cmp.Or(waits...)); err != nil {
		return nil, nil, err
	}

	signatures := map[[32]byte][]byte{}
	var inside []result
	for i, inner := range p.Files {
		signatures[release.StatementIdentity(*inner.Statement)] = made[i].Signature
		r := s.resultOf(made[i], inner.Statement.Format)
		r.File = inner.Name
		inside = append(inside, r)
	}
	return signatures, inside, nil
}

// rebuild writes a package with its signed content to a temporary file, which has the name of the original.
func (s *session) rebuild(ctx context.Context, f *source, p *release.Package, made map[[32]byte][]byte) (*os.File, func(), error) {
	folder, err := os.MkdirTemp("", "chancery-sign-")
	if err != nil {
		return nil, nil, err
	}

	rebuilt, err := os.Create(filepath.Join(folder, filepath.Base(f.path)))
	remove := func() {
		_ = rebuilt.Close() // writing the signed file may have closed it
		_ = os.RemoveAll(folder)
	}

	if err == nil {
		signatures := func(of formats.Statement) ([]byte, error) { return made[release.StatementIdentity(of)], nil }
		err = s.recipe.Rebuild(interrupt.Writer(ctx, rebuilt), p, f.File, signatures, release.Workspace{})
	}
	if err != nil {
		remove()
		return nil, nil, err
	}
	return rebuilt, remove, nil
}

// writeArchive puts a rebuilt archive into place that gets no signature of its own.
func (s *session) writeArchive(f *source, rebuilt *os.File, out userfile.Output, inside []result) (result, error) {
	if registry.ImpliesEmbedded(f.path) {
		s.warn("%s itself stays unsigned: key %s signs only its content", f.path, s.options.key)
	}

	r := result{File: out.Path, Key: s.options.key, Inside: inside}
	if err := errors.Join(f.checkUnchanged(), f.Close()); err != nil {
		return result{}, err
	}
	if err := s.journal.noteSigned(f.path, rebuilt, r); err != nil {
		return result{}, err
	}

	return r, out.Stream(func(w io.Writer) error {
		_, err := io.Copy(w, whole(rebuilt))
		return err
	})
}
