package authenticode

import (
	"bytes"
	"crypto"
	_ "crypto/md5" // for anyHashOf
	_ "crypto/sha1"
	"encoding/asn1"
	"errors"
	"fmt"
	"os"
	"slices"

	"chancery/formats"
	"chancery/formats/cms"
)

func malformed(format string, args ...any) error {
	return fmt.Errorf("%w: "+format, append([]any{formats.ErrMalformed}, args...)...)
}

// ErrOnlyDigestChecked marks the error of a signature whose algorithm is not accepted, if it names the digest that the file has.
var ErrOnlyDigestChecked = errors.New("its digest fits the file")

// Signatures finds the signatures of a file, including nested signatures. Each signature is returned without the signatures that are nested
// in it.
func (a *Format) Signatures(f *os.File, _ []byte) ([]formats.Signature, error) {
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	s, err := a.open(f, info.Size())
	if err != nil {
		return nil, err
	}

	groups, err := readGroups(s)
	if err != nil {
		return nil, err
	}
	found := slices.Concat(groups...)
	if len(found) == 0 {
		return nil, formats.ErrUnsigned
	}

	var all []formats.Signature
	digests := newDigests(s)
	for i, one := range found {
		signature, err := a.checkSignature(digests, one.Bytes())
		if errors.Is(err, formats.ErrUnsupported) && len(found) > 1 && digests.fit(one) {
			err = fmt.Errorf("%w (%w)", err, ErrOnlyDigestChecked)
		}

		unreadable := errors.Is(err, formats.ErrUnsupported) || errors.Is(err, formats.ErrMalformed)
		if unreadable && len(found) > 1 { // a vendor's SHA-1 must not hide the other signatures
			signature = formats.Signature{Value: one.Bytes(), Err: err}
		} else if err != nil {
			return nil, fmt.Errorf("signature %d: %w", i+1, err)
		}
		all = append(all, signature)
	}

	return all, nil
}

// checkSignature verifies a signature against the file's current content.
func (a *Format) checkSignature(digests *digests, der []byte) (found formats.Signature, err error) {
	signed, err := cms.Parse(der)
	if err != nil {
		return found, err
	}

	content, kind, oid, err := parseIndirect(signed.Content)
	if err != nil {
		return found, err
	}
	h, err := cms.HashOf(oid)
	if err != nil {
		return found, err
	}
	if !signed.ContentType.Equal(oidIndirectData) || !sameKind(content.data, a.data(), kind) {
		return found, malformed("it is for a file type other than %s", a.name)
	}

	digest, err := digests.by(h)
	if err != nil && !errors.Is(err, formats.ErrTampered) {
		return found, err
	}

	found.Value, found.Err = signed.Raw, err
	if !bytes.Equal(digest, content.digest) {
		found.Err = fmt.Errorf("%w: its digest is %x, the signature is over %x", formats.ErrTampered, digest, content.digest)
	}

	content.digest = digest
	found.Frame = frame(signed.Hash, content, nil)
	return found, nil
}

// digests hashes a file once for each function that its signatures use.
type digests struct {
	subject subject
	known   map[crypto.Hash][]byte
}

func newDigests(s subject) *digests { return &digests{s, map[crypto.Hash][]byte{}} }

func (d *digests) by(h crypto.Hash) ([]byte, error) {
	if digest, ok := d.known[h]; ok {
		return digest, nil
	}

	digest, err := d.subject.digest(h)
	if err == nil {
		d.known[h] = digest
	}
	return digest, err
}

// fit reports whether a signature names the digest that the file has now, by any function.
func (d *digests) fit(signature *cms.Outline) bool {
	content, _, oid, err := parseIndirect(signature.Content)
	h := anyHashOf(oid)
	if err != nil || h == 0 {
		return false
	}

	digest, err := d.by(h)
	return err == nil && bytes.Equal(digest, content.digest)
}

// anyHashOf also knows the broken functions of old signatures, which serve only to tell that a file has changed; 0: unknown.
func anyHashOf(oid asn1.ObjectIdentifier) crypto.Hash {
	switch {
	case oid.Equal(asn1.ObjectIdentifier{1, 3, 14, 3, 2, 26}):
		return crypto.SHA1
	case oid.Equal(asn1.ObjectIdentifier{1, 2, 840, 113549, 2, 5}):
		return crypto.MD5
	}

	h, _ := cms.HashOf(oid) // 0 with its error
	return h
}
