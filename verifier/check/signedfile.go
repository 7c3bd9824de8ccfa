package check

import (
	"cmp"
	"errors"

	"golang.org/x/mod/sumdb/tlog"

	"chancery/verifier/leaf"
)

// SignedFile is what the audit log records about a file that was signed.
type SignedFile struct {
	SHA256    leaf.Hash `json:"sha256"` // before a signature was embedded in it
	Key       leaf.Hash `json:"key"`    // the SHA-256 of the public key
	Requester string    `json:"requester"`
	CheckedBy string    `json:"checked_by"` // who besides the requester has checked the file's hash, or "nobody"
}

const nobody = "nobody"

// signedFile reads the intent of a proven entry. The intent needs no proof of its own, because that entry has its hash.
func signedFile(index uint64, done *leaf.Leaf, encodedIntent []byte) (*SignedFile, error) {
	if done.Kind != leaf.Done || !signsFile(done.Op) {
		return nil, bad(index, "it does not complete the signature of a file")
	}
	if recorded, _ := done.Hash(leaf.TagIntentHash); recorded != leaf.Hash(tlog.RecordHash(encodedIntent)) {
		return nil, bad(index, "it does not close the intent in the bundle")
	}

	var intent leaf.Leaf
	err := leaf.Decode(encodedIntent, &intent)
	if err == nil {
		err = intent.CheckKnown()
	}
	if errors.Is(err, leaf.ErrNewer) {
		return nil, &newerEntry{done.Closes, err}
	}
	if err != nil {
		return nil, bad(done.Closes, "%v", err)
	}

	file := &SignedFile{Requester: intent.Text(leaf.TagRequester), CheckedBy: cmp.Or(intent.Text(leaf.TagChecked), nobody)}
	file.SHA256, _ = intent.Hash(leaf.TagEvidence)
	file.Key, _ = intent.Hash(leaf.TagKey)
	return file, nil
}
