package formats

import (
	"crypto"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"time"
)

// Sentinels to branch on. Errors of this package and of those below it are written for the person signing: they name the
// place in the file, what is allowed there, and the remedy.
var (
	// ErrMalformed means that the file is not what its format requires, or is built to be read in two ways.
	ErrMalformed = errors.New("malformed file")
	// ErrUnsupported means that the file is well-formed, but signing it would be ineffective or would break something.
	ErrUnsupported = errors.New("not supported")
	// ErrStatement means that a statement does not fit its format.
	ErrStatement = errors.New("statement is not valid")
	// ErrTampered means that a signature does not belong to the file as it is.
	ErrTampered = errors.New("file was changed after it was signed")
	// ErrUnsigned means that there is no signature.
	ErrUnsigned = errors.New("file is not signed")
)

// Format is one way of signing one kind of file. Values have no state and are safe for concurrent use.
type Format interface {
	// Name returns the name used by users, policies and the API, such as "pe".
	Name() string
	// Detect reports whether a file is of this kind by its first bytes (up to 4096) and its name.
	Detect(head []byte, name string) bool
	// Prepare reads a file and determines what is to be signed. The file is read, never written, in bounded memory; it must
	// stay unchanged until Embed. Errors: ErrMalformed, ErrUnsupported.
	Prepare(f *os.File, o Options) (Prepared, error)
	// Frame builds what the key signs, from nothing but the statement, which is untrusted. Errors: ErrStatement.
	Frame(s Statement) (Frame, error)
	// Signatures finds the signatures of a file, oldest first, each checked against its current content. The caller must
	// check that the signers are trusted. detached is what accompanies the file, if the format puts signatures there. Errors:
	// ErrUnsigned, ErrMalformed.
	Signatures(f *os.File, detached []byte) ([]Signature, error)
}

// Options are the user's signing options. A format rejects any that is set and that it does not support.
type Options struct {
	Hash     crypto.Hash // 0: SHA-256
	Detached bool        // the signature must be a separate file, where both forms exist
	Signer   *x509.Certificate
	Chain    []*x509.Certificate // above Signer, for signatures that include them
	Now      time.Time           // the signing time written into the file; zero: none
	Stamped  bool                // the signature will get a time-stamp
	// Reserve is the space for a signature, in bytes, of formats that fix it beforehand; 0: enough for Signer, Chain and, if
	// Stamped, a time-stamp.
	Reserve int
	// Fields are format-specific options, documented with each format, such as "reason" for pdf.
	Fields map[string]string
	// Attachments are the files that a format's options need, by their role, such as "font" and "picture" for pdf.
	Attachments map[string][]byte
	// Replace removes the signatures of others. Without it they stay, and a format that has room for only one signature refuses the file.
	Replace bool
	// OpenPGPKeyIDs are the key IDs of the signing key's versions, if it is for OpenPGP. Signatures by them do not count as signatures of
	// others.
	OpenPGPKeyIDs []uint64
	// Requester is the name of the person or program that asks for the signature. Formats that show no name ignore it.
	Requester string
}

// Prepared is a file waiting for its signature.
type Prepared interface {
	Statement() Statement
	// Embed writes the signed file, or the signature as a separate file (Detached), to w.
	Embed(w io.Writer, signature []byte) error
	// Detached reports whether Embed writes the signature alone, and the ending its file usually has.
	Detached() (ending string, ok bool)
}

// Statement is what the server learns about a file. Its JSON is part of the API.
type Statement struct {
	Format string `json:"format"`
	Hash   string `json:"hash"`   // "sha256", "sha384" or "sha512"
	Digest []byte `json:"digest"` // of what the format signs, by Hash
	// Fields are further facts that are signed. Each format has a fixed set.
	Fields map[string]string `json:"fields,omitempty"`
	// Artefact is the SHA-256 of the whole unsigned file. Most formats cannot tie it or Size to Digest, so officers and auditors are
	// shown both as the requester's statement.
	Artefact []byte `json:"artefact"`
	Size     int64  `json:"size"` // of the unsigned file, in bytes
}

// Signature is one signature that was found in a file.
type Signature struct {
	Frame Frame  // what the signature must cover, as the file is now
	Value []byte // as [Prepared.Embed] got it
	// Key and Chain, the signer's certificate first, are what a plain signature says of its signer.
	// Nobody has vouched for them. CMS and OpenPGP signatures name their signers in Value.
	Key   crypto.PublicKey
	Chain []*x509.Certificate
	// Err says why it no longer matches the file (ErrTampered), or is nil.
	Err error
	// Notes are facts that a reader should know, such as objects that were changed after a signature.
	Notes []string
	// Change describes the first change after signing that the platform tolerates, and that no signer vouches for; "": none.
	Change string
}

// Hashes are the hash functions that signatures use, by their names in statements.
var Hashes = map[string]crypto.Hash{"sha256": crypto.SHA256, "sha384": crypto.SHA384, "sha512": crypto.SHA512}

// HashName is the inverse of [Hashes]; "" if a hash is not allowed.
func HashName(h crypto.Hash) string {
	for name, known := range Hashes {
		if known == h {
			return name
		}
	}
	return ""
}

// Check enforces the rules common to the statements of all formats: the hash is known, the digest has the right length, and
// there are no fields but those named.
func (s Statement) Check(format string, fields ...string) (crypto.Hash, error) {
	h, ok := Hashes[s.Hash]
	switch {
	case s.Format != format:
		return 0, fmt.Errorf("%w: format is %.32q, not %s", ErrStatement, s.Format, format)
	case !ok:
		return 0, fmt.Errorf("%w: hash %.32q is not allowed; use sha256, sha384 or sha512", ErrStatement, s.Hash)
	case len(s.Digest) != h.Size():
		return 0, fmt.Errorf("%w: digest has %d bytes, %s has %d", ErrStatement, len(s.Digest), s.Hash, h.Size())
	case len(s.Artefact) != 32:
		return 0, fmt.Errorf("%w: artefact must be the SHA-256 of the whole file", ErrStatement)
	case s.Size < 0:
		return 0, fmt.Errorf("%w: size is negative", ErrStatement)
	}

	for name, value := range s.Fields {
		if !contains(fields, name) {
			return 0, fmt.Errorf("%w: %s has no field %.32q; allowed: %v", ErrStatement, format, name, fields)
		}
		if len(value) > maxField {
			return 0, fmt.Errorf("%w: field %s has %d bytes; at most %d are allowed", ErrStatement, name, len(value), maxField)
		}
	}

	return h, nil
}

// maxField bounds one field of a statement, in bytes. Payloads of text formats are the longest.
const maxField = 1 << 20

func contains(all []string, one string) bool {
	return slices.Contains(all, one)
}
