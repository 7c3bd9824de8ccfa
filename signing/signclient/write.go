package signclient

import (
	"bufio"
	"bytes"
	"context"
	"crypto"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"

	"chancery/internal/exit"
	"chancery/internal/interrupt"
	"chancery/internal/safefile"
	"chancery/signing/artefact"
	"chancery/signing/artefact/cms"
	"chancery/signing/artefact/openpgp"
	"chancery/signing/artefact/pdf"
	"chancery/signing/artefact/text"
	"chancery/signing/artefact/timestamp"
)

// target is a signed file that is to be written.
type target struct {
	format    artefact.Format
	prepared  artefact.Prepared
	source    *os.File // the unsigned file
	signer    *key
	signature []byte
	lasting   longTermSource
	stamped   bool // it must have a time-stamp
}

// write puts the signed file, or the signature beside it, into place: complete and verified, or not at all.
func (t *target) write(ctx context.Context, w options, standardOutput io.Writer) (out string, err error) {
	ending, alone := t.prepared.Detached()
	mode := os.FileMode(0o644)
	switch out = w.out; {
	case out != "":
	case alone:
		out = w.path + ending
	case t.format.Name() == "inrelease" && filepath.Base(w.path) == "Release": // apt requires both
		out = filepath.Join(filepath.Dir(w.path), "InRelease")
	default: // follow a symbolic link to the real file
		if out, err = filepath.EvalSymlinks(w.path); err != nil {
			return "", err
		}
	}

	if info, err := t.source.Stat(); err == nil && !alone {
		mode = info.Mode().Perm()
	}

	beside := out
	if out == stdout { // it gets only what has been read back and verified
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
			_, _ = f.Close(), os.Remove(f.Name()) // both fail for the one that was committed
		}
	}()

	f, err := scratch()
	if err != nil {
		return "", fmt.Errorf("writing the signature: %w", err)
	}

	b := bufio.NewWriterSize(interrupt.Writer(ctx, f), 1<<20)
	err = t.prepared.Embed(b, t.signature)
	if err == nil {
		err = errors.Join(b.Flush(), t.verifyWritten(f, alone))
	}
	if err == nil && w.level.Lasting() {
		if f, err = pdf.Extend(ctx, f, w.level, scratch, t.lasting); err == nil {
			err = t.verifyWritten(f, alone)
		}
	}

	// Windows cannot replace a file that is open. Commit closes f itself.
	for _, other := range open {
		if other != f {
			err = errors.Join(err, other.Close())
		}
	}
	if err != nil {
		return "", fmt.Errorf("writing %s: %w", out, err)
	}
	if out == stdout {
		_, err := io.Copy(interrupt.Writer(ctx, standardOutput), io.NewSectionReader(f, 0, 1<<62))
		return out, err
	}

	return out, safefile.Commit(f, out, mode)
}

// check checks that the server sent a signature of this file by the key that was asked for.
func (t *target) check() error {
	frame, err := t.format.Frame(t.prepared.Statement())
	if err == nil {
		err = t.signer.checkSignature(frame, t.signature)
	}
	if err == nil && t.stamped {
		err = hasStamp(frame, t.signature)
	}
	if err != nil {
		return exit.Errorf(exit.Verify, "the server sent a signature that is not valid, and nothing was written: %w", err)
	}

	return nil
}

// hasStamp looks for a time-stamp over a signature. The server's claim is not enough.
func hasStamp(frame artefact.Frame, value []byte) error {
	f, ok := frame.(*artefact.CMS)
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

// verifyWritten reads a signed file as a verifier does, before it replaces the one that it was made from.
func (t *target) verifyWritten(written *os.File, alone bool) error {
	if alone {
		return nil
	}

	found, err := t.format.Signatures(written, nil)
	if err != nil {
		return err
	}

	// A PDF has zeros after it, up to the end of its gap.
	at := slices.IndexFunc(found, func(s artefact.Signature) bool { return bytes.HasPrefix(s.Value, t.signature) })
	if at < 0 {
		return fmt.Errorf("%w: the signature is not found in it", artefact.ErrUnsigned)
	}

	return found[at].Err
}

// checkSignature checks that a signature is by this key and over a frame.
func (k *key) checkSignature(frame artefact.Frame, value []byte) error {
	if frame, ok := frame.(*artefact.OpenPGP); ok {
		_, err := openpgp.Verify(frame, value, []byte(k.OpenPGP))
		return err
	}
	if k.signer == nil {
		return fmt.Errorf("key %s has no certificate", k.Name)
	}

	switch frame := frame.(type) {
	case *artefact.Text:
		return text.Verify(frame, value, k.signer.PublicKey)
	case *artefact.Bare:
		return cms.VerifyPlain(k.signer.PublicKey, frame.Digest, value)
	case *artefact.CMS:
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

	return fmt.Errorf("%w: a signature of this kind", artefact.ErrUnsupported)
}
