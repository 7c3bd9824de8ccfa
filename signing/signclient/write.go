package signclient

import (
	"bufio"
	"cmp"
	"context"
	"crypto"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"chancery/formats"
	"chancery/formats/cms"
	"chancery/formats/openpgp"
	"chancery/formats/pdf"
	"chancery/formats/registry"
	"chancery/formats/text"
	"chancery/formats/timestamp"
	"chancery/internal/exit"
	"chancery/internal/interrupt"
	"chancery/internal/safefile"
	"chancery/signing/release"
)

// target is a signed file that is to be written.
type target struct {
	format    formats.Format
	prepared  formats.Prepared
	source    *os.File // the unsigned file
	signature []byte
	lasting   longTermSource
	notice    string   // for the user, who may expect an embedded signature
	inside    []result // the signed content of a package
	// beforeCommit sees the finished file before it takes its place.
	beforeCommit func(signed *os.File) error
}

// destination returns the path of the signed file, or of the signature beside it.
func (t *target) destination(w options) (string, error) {
	ending, alone := t.prepared.Detached()
	path := cmp.Or(w.out, w.path) // among many files, --out is a folder, and w.out the file's own name in it
	switch {
	case w.out != "" && !w.many:
		return w.out, nil
	case alone:
		return path + ending, nil
	case t.format.Name() == "inrelease" && filepath.Base(path) == "Release": // apt requires both
		return filepath.Join(filepath.Dir(path), "InRelease"), nil
	case w.out != "":
		return w.out, nil
	}

	// A symbolic link stays, and the real file is signed.
	return filepath.EvalSymlinks(w.path)
}

// checkWritable tries whether a file can be made beside path.
func checkWritable(path string) error {
	if path == stdout {
		return nil
	}

	f, err := safefile.Temp(path)
	if err != nil {
		return fmt.Errorf("writing %s: %w", path, exit.RootCause(err))
	}
	return errors.Join(f.Close(), os.Remove(f.Name()))
}

// write puts the signed file, or the signature beside it, into place: complete and verified, or not at all.
func (t *target) write(ctx context.Context, out string, level pdf.Level, standardOutput io.Writer) error {
	_, alone := t.prepared.Detached()
	mode := os.FileMode(0o644)
	original, err := t.source.Stat()
	if err != nil {
		return err
	}
	if !alone {
		mode = original.Mode().Perm()
	}

	beside := out
	if out == stdout { // standard output gets only what has been read back and verified
		beside = filepath.Join(os.TempDir(), "chancery-sign")
	}

	open := []*os.File{t.source}
	scratch := func() (*os.File, error) {
		f, err := safefile.Temp(beside)
		if err == nil {
			open = append(open, f)
		}
		return f, err
	}

	defer func() {
		for _, f := range open[1:] {
			_, _ = f.Close(), os.Remove(f.Name()) // both fail for the file that was committed
		}
	}()

	f, err := scratch()
	if err != nil {
		return fmt.Errorf("writing the signature: %w", err)
	}

	b := bufio.NewWriterSize(interrupt.Writer(ctx, f), 128<<10)
	err = t.prepared.Embed(b, t.signature)
	if err == nil {
		err = errors.Join(b.Flush(), t.verifyWritten(f, alone))
	}
	if err == nil && level.Lasting() && t.format.Name() == "pdf" {
		if f, err = pdf.Extend(ctx, f, level, scratch, t.lasting); err == nil {
			err = t.verifyWritten(f, alone)
		}
	}
	if err == nil {
		err = t.beforeCommit(f)
	}

	// Windows cannot replace a file that is open. Commit closes f itself.
	for _, other := range open {
		if other != f {
			err = errors.Join(err, other.Close())
		}
	}
	if err != nil {
		return fmt.Errorf("writing %s: %w", out, err)
	}
	if out == stdout {
		_, err := io.Copy(interrupt.Writer(ctx, standardOutput), whole(f))
		return err
	}

	// Root often signs the files of another user, as in a build container. Other users may not change a file's owner, so they keep it.
	if replaced, err := os.Stat(out); err == nil {
		_ = safefile.CopyOwner(f, replaced)
	}
	return safefile.Commit(f, out, mode)
}

// checkAnswer checks that the server has sent a signature of this statement by this key.
func (k *key) checkAnswer(statement formats.Statement, value []byte, stamped bool) error {
	frame, err := registry.ByName(statement.Format).Frame(statement)
	if err == nil {
		err = k.checkSignature(frame, value)
	}
	if err == nil && stamped {
		err = hasStamp(frame, value)
	}
	if err != nil {
		return exit.Errorf(exit.Verify, "the server sent a signature that is not valid, and nothing was written: %w", err)
	}

	return nil
}

// hasStamp looks for a time-stamp over a signature. The server's claim is not enough.
func hasStamp(frame formats.Frame, value []byte) error {
	f, ok := frame.(*formats.CMS)
	if !ok {
		return errors.New("it has no place for a time-stamp")
	}

	signed, err := cms.Parse(value)
	if err != nil {
		return err
	}

	signer, err := signed.Verify(f)
	if err != nil {
		return err
	}
	if len(signer.Stamps) == 0 {
		return errors.New("it has no time-stamp")
	}

	for _, token := range signer.Stamps {
		stamp, err := timestamp.Read(token)
		if err == nil {
			err = stamp.Over(signed.Value)
		}
		if err != nil {
			return err
		}
	}

	return nil
}

// verifyWritten reads a signed file as a verifier does, before it replaces the file that it was made from.
func (t *target) verifyWritten(written *os.File, alone bool) error {
	if alone {
		return nil
	}
	return release.ReadBack(t.format, written, t.signature)
}

// checkSignature checks that a signature is by this key and over a frame.
func (k *key) checkSignature(frame formats.Frame, value []byte) error {
	if frame, ok := frame.(*formats.OpenPGP); ok {
		_, err := openpgp.Verify(frame, value, []byte(k.OpenPGP))
		return err
	}
	if k.signer == nil {
		return fmt.Errorf("key %s has no certificate", k.Name)
	}

	switch frame := frame.(type) {
	case *formats.Text:
		return text.Verify(frame, value, k.signer.PublicKey)
	case *formats.Bare:
		return cms.VerifyPlain(k.signer.PublicKey, frame.Digest, value)
	case *formats.CMS:
		signed, err := cms.Parse(value)
		if err != nil {
			return err
		}
		if _, err := signed.Verify(frame); err != nil {
			return err
		}
		// The certificate may have been renewed since; the key is the same.
		if public, ok := k.signer.PublicKey.(interface{ Equal(crypto.PublicKey) bool }); !ok || !public.Equal(signed.Chain[0].PublicKey) {
			return fmt.Errorf("it is by %s and not by key %s", signed.Chain[0].Subject, k.Name)
		}
		return nil
	}

	return fmt.Errorf("%w: a signature of this kind", formats.ErrUnsupported)
}
