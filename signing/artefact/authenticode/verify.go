package authenticode

import (
	"bytes"
	"errors"
	"fmt"
	"os"

	"chancery/signing/artefact"
	"chancery/signing/artefact/cms"
)

func malformed(format string, args ...any) error {
	return fmt.Errorf("%w: "+format, append([]any{artefact.ErrMalformed}, args...)...)
}

// Signatures finds the signatures of a file, including nested ones, as in files signed with two hash functions.
func (a *Format) Signatures(f *os.File, _ []byte) ([]artefact.Signature, error) {
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	s, err := a.open(f, info.Size())
	if err != nil {
		return nil, err
	}

	found, err := s.signatures()
	if err != nil {
		return nil, err
	}
	if len(found) == 0 {
		return nil, artefact.ErrUnsigned
	}

	var all []artefact.Signature
	for i := 0; i < len(found); i++ {
		if i == maxSignatures {
			return nil, malformed("there are more than %d signatures", maxSignatures)
		}
		signature, nested, err := a.checkSignature(s, found[i])
		if err != nil {
			return nil, fmt.Errorf("signature %d: %w", i+1, err)
		}
		all = append(all, signature)
		found = append(found, nested...)
	}

	return all, nil
}

// maxSignatures bounds how often a file is hashed.
const maxSignatures = 8

// checkSignature verifies a signature against the file's current content.
func (a *Format) checkSignature(s subject, der []byte) (found artefact.Signature, nested [][]byte, err error) {
	signed, err := cms.Parse(der)
	if err != nil {
		return found, nil, err
	}

	content, kind, h, err := parseIndirect(signed.Content)
	if err != nil {
		return found, nil, err
	}
	if !signed.ContentType.Equal(oidIndirectData) || !sameKind(content.data, a.data(), kind) {
		return found, nil, malformed("it is for a file type other than %s", a.name)
	}

	digest, err := s.digest(h)
	if err != nil && !errors.Is(err, artefact.ErrTampered) {
		return found, nil, err
	}

	found.Value, found.Err = signed.Raw, err
	if !bytes.Equal(digest, content.digest) {
		found.Err = fmt.Errorf("%w: its digest is %x, the signature is over %x", artefact.ErrTampered, digest, content.digest)
	}

	content.digest = digest
	found.Frame = frame(signed.Hash, content, nil)
	return found, signed.Unsigned(oidNested), nil
}
