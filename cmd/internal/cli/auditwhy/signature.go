package auditwhy

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"

	"chancery/api/whyapi"
	"chancery/audit"
	"chancery/cmd/internal/provenance/record"
	"chancery/formats"
	"chancery/internal/plaintext"
)

// signedFile has the signatures that were found in a file, or beside it.
type signedFile struct {
	format     string
	signatures []formats.Signature
	alone      bool // the signature is detached, and the file that it is for was not given
}

// fit says whether a signature belongs to the file as it is now.
type fit string

const (
	fits       fit = "fits"
	changed    fit = "changed"
	notChecked fit = "not-checked"
)

// signatureReport is the history of one signature of a file.
type signatureReport struct {
	Kind   string `json:"kind"`
	Format string `json:"format"`
	File   fit    `json:"file"`
	// FileSHA256 is the digest of the file before it was signed. It is the requester's statement, unless CheckedBy names somebody.
	FileSHA256 string `json:"file_sha256,omitempty"`
	CheckedBy  string `json:"checked_by,omitempty"`
	OfDigest   bool   `json:"of_digest,omitempty"` // a program had the key sign a bare digest, and built the signature itself
	caller
	Policy *policyInForce `json:"policy,omitempty"`
	keyUse
}

func (f *signedFile) explain(ctx context.Context, from Source) []outcome {
	list, err := from.Keys(ctx)
	if err != nil {
		return []outcome{{err: err}}
	}

	var all []outcome
	for i, s := range f.signatures {
		o := f.explainOne(ctx, from, s, list.Keys)
		if o.err != nil && len(f.signatures) > 1 {
			o.err = numbered(o.err, i+1, len(f.signatures))
		}
		all = append(all, o)
	}

	return all
}

func numbered(err error, n, of int) error {
	prefix := fmt.Sprintf("signature %d of %d", n, of)
	if unknown, ok := errors.AsType[unknownError](err); ok {
		return unknownError(prefix + ": " + string(unknown))
	}
	return fmt.Errorf("%s: %w", prefix, err)
}

func (f *signedFile) explainOne(ctx context.Context, from Source, s formats.Signature, keys []whyapi.Key) outcome {
	by := signerOf(s, keys)
	value := storedForm(f.format, s)
	if len(value) > whyapi.MaxSignature {
		value = nil
	}

	u, err := askSignature(ctx, from, value, by, 0)
	if _, ok := errors.AsType[unknownError](err); ok {
		return outcome{err: f.notOurs(s)}
	}
	if err != nil {
		return outcome{err: err}
	}

	// The value of an Android package has two signatures. If it was not found as a whole, each needs its own entry.
	if by != nil && len(by.plain) > 1 && !u.released(value) {
		if _, err := askSignature(ctx, from, nil, by, 1); err != nil {
			return outcome{err: err}
		}
	}

	r, err := newSignatureReport(f.format, u)
	if err != nil {
		return outcome{err: err}
	}

	switch {
	case f.alone:
		r.File = notChecked
	case by == nil || s.Err != nil:
		r.File = changed
		return outcome{r, errors.New("the audit log records the signature, but it does not fit this file, which may have been changed")}
	}

	return outcome{report: r}
}

// notOurs words the error for a signature that no entry records, and that no key of this CA verifies.
func (f *signedFile) notOurs(s formats.Signature) error {
	switch {
	case f.alone:
		return unknownError("no entry of this audit log records the signature; to see whether a key of this CA made it, " +
			"give the file that was signed, with this one as --sig")
	case s.Err != nil:
		return unknownError("no entry of this audit log records the signature, and it is not valid: " + plaintext.Visible(s.Err.Error()))
	}

	if name := statedSigner(s); name != "" {
		return unknownError("no key of this CA signed it; the signature names " + plaintext.Visible(name))
	}
	return unknownError("no key of this CA signed it")
}

// askSignature returns the use that has released a signature, or one of its plain signatures. by is nil if the signer is not known.
func askSignature(ctx context.Context, from Source, value []byte, by *signer, part int) (*provedUse, error) {
	asked := whyapi.Signature{Value: value}
	if by != nil {
		asked.Key = by.name
		asked.Hashes = by.hashes(part)
	}

	_, u, err := ask(ctx, from, whyapi.Question{Signature: &asked})
	if err != nil {
		return nil, err
	}

	position, releasedPlain := record.PositionOfSignature(u.done, asked.Hashes)
	recordsIt := u.released(value) || releasedPlain && position == u.Position
	key, _ := u.intent.Hash(audit.TagKey)
	byAnotherKey := by != nil && key != by.spkiHash
	if !recordsIt || byAnotherKey {
		return nil, u.notRecording("signature")
	}

	return u, nil
}

// released reports whether the done entry has the hash of a finished signature.
func (u *provedUse) released(value []byte) bool {
	hash, ok := u.done.Hash(audit.TagArtefact)
	return ok && len(value) > 0 && hash == sha256.Sum256(value)
}

func newSignatureReport(format string, u *provedUse) (r *signatureReport, err error) {
	r = &signatureReport{Kind: "signature", Format: format, File: fits, keyUse: u.keyUse(nil)}

	// A bare digest has its own hash in the place of a file's.
	r.OfDigest = u.intent.Op == audit.OpDigestBatch || u.intent.Op == audit.OpDigest && format != "kmod"
	if hash, ok := u.intent.Hash(audit.TagEvidence); ok && !r.OfDigest {
		r.FileSHA256 = hex.EncodeToString(hash[:])
		r.CheckedBy = string(u.intent.Checked())
	}

	if r.caller, err = u.caller(); err != nil {
		return nil, err
	}
	if r.Policy, err = u.policy(); err != nil {
		return nil, err
	}

	return r, nil
}

var fitTexts = map[fit]string{
	fits:       "it fits the file",
	changed:    "it does NOT fit the file",
	notChecked: "the signed file was not given, so it was not compared with the signature",
}

func (r *signatureReport) rows(t *table) {
	t.row("signature", "format %s; %s", r.Format, fitTexts[r.File])

	switch {
	case r.OfDigest:
		t.row("file", "not recorded: the requester sent only a digest")
	case r.CheckedBy == "":
		t.row("file", "SHA-256 %s before signing, as the requester stated", r.FileSHA256)
	default:
		t.row("file", "SHA-256 %s before signing, checked by the %s", r.FileSHA256, r.CheckedBy)
	}

	r.caller.rows(t)
	r.Policy.rows(t)
	r.keyUse.rows(t)
}
