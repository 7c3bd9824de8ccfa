package signclient

import (
	"bufio"
	"context"
	"crypto"
	"crypto/rand"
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
	"chancery/internal/safefile/userfile"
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

// write puts the signed file, or the signature beside it, into place: complete and verified, or not at all.
func (t *target) write(ctx context.Context, out userfile.Output, level pdf.Level, standardOutput io.Writer) error {
	toStandardOutput := out.Path == stdout
	if toStandardOutput { // it gets only what has been read back and verified
		out = userfile.Output{Path: filepath.Join(os.TempDir(), "chancery-sign-"+rand.Text()), Mode: userfile.Private}
	}

	// A PDF with long-term validation data takes several drafts, of which one is committed.
	drafts := map[*os.File]*userfile.Draft{}
	defer func() {
		for _, draft := range drafts {
			draft.Discard()
		}
	}()

	f, err := t.embed(ctx, level, func() (*os.File, error) {
		draft, err := out.Create()
		if err != nil {
			return nil, err
		}
		drafts[draft.File] = draft
		return draft.File, nil
	})
	if err == nil {
		err = t.beforeCommit(f)
	}

	// Windows cannot replace a file that is open.
	if err := errors.Join(err, t.source.Close()); err != nil {
		return fmt.Errorf("writing %s: %w", out.Path, err)
	}
	if toStandardOutput {
		_, err := io.Copy(interrupt.Writer(ctx, standardOutput), whole(f))
		return err
	}
	return drafts[f].Commit()
}

// embed writes the result into a file from create, and verifies it.
func (t *target) embed(ctx context.Context, level pdf.Level, create func() (*os.File, error)) (*os.File, error) {
	f, err := create()
	if err != nil {
		return nil, err
	}

	_, alone := t.prepared.Detached()
	b := bufio.NewWriterSize(interrupt.Writer(ctx, f), 128<<10)
	if err := t.prepared.Embed(b, t.signature); err != nil {
		return nil, err
	}
	if err := errors.Join(b.Flush(), t.verifyWritten(f, alone)); err != nil {
		return nil, err
	}
	if !level.Lasting() || t.format.Name() != "pdf" {
		return f, nil
	}

	if f, err = pdf.Extend(ctx, f, level, create, t.lasting); err != nil {
		return nil, err
	}
	return f, t.verifyWritten(f, alone)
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
