package approvalterms

import (
	"bytes"
	"encoding/asn1"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/crypto/cryptobyte"
	tag "golang.org/x/crypto/cryptobyte/asn1"
	"golang.org/x/mod/sumdb/tlog"

	"chancery/admin/quorum"
	"chancery/internal/pgptrailer"
)

// Signatures are the signatures that a request approves. Users approve files, but a worker sees signed attributes or a text. So the terms
// have the root of a Merkle tree (RFC 6962 §2.1), with one leaf for each signature: the part of its message that the file determines.
type Signatures struct {
	SigningLimit string `json:"ceiling"` // the entry of the signing limits that lists the versions of the key
	Count        int64  `json:"count"`
	Root         string `json:"root"` // in hex
}

// MaxSignatures is well above what the longest release needs.
const MaxSignatures = 100_000

func (s *Signatures) check() error {
	_, isHash := quorum.ParseHash(s.Root)
	inRange := s.Count > 0 && s.Count <= MaxSignatures
	if s.SigningLimit == "" || !inRange || !isHash {
		return errors.New("signatures need a signing limit, a count and a root")
	}
	return nil
}

// Tree is the Merkle tree of the messages of one request. The zero value is empty.
type Tree struct {
	count  int64
	hashes storedHashes
}

// storedHashes are the nodes of a tree, in the order in which package tlog stores them.
type storedHashes []tlog.Hash

// ReadHashes implements [tlog.HashReader].
func (s storedHashes) ReadHashes(indexes []int64) (hashes []tlog.Hash, err error) {
	for _, i := range indexes {
		hashes = append(hashes, s[i])
	}
	return hashes, nil
}

// Add adds the leaf of a message, and returns its index. The message need not have the parts that its leaf leaves out.
func (t *Tree) Add(message []byte) (int64, error) {
	leaf, _, err := leafOf(message)
	if err != nil {
		return 0, err
	}

	index := t.count
	nodes, err := tlog.StoredHashesForRecordHash(index, leaf, t.hashes)
	if err != nil {
		return 0, err
	}
	t.hashes = append(t.hashes, nodes...)
	t.count++
	return index, nil
}

// Signatures returns the terms for all messages, by the key with that entry of the signing limits.
func (t *Tree) Signatures(signingLimit string) (*Signatures, error) {
	root, err := tlog.TreeHash(t.count, t.hashes)
	if err != nil {
		return nil, err
	}
	return &Signatures{SigningLimit: signingLimit, Count: t.count, Root: quorum.HexHash(root)}, nil
}

// Prove returns the signed approval of a request for the message with an index.
func (t *Tree) Prove(w SignedApproval, index int64) (*SignedApproval, error) {
	proof, err := tlog.ProveRecord(t.count, index, t.hashes)
	if err != nil {
		return nil, err
	}

	w.Leaf = index
	w.Proof = proof
	return &w, nil
}

// leafOf returns the hash of a message's leaf, and the time of signing that the message claims, if any. The first bytes of a message
// tell its kind.
func leafOf(message []byte) (leaf tlog.Hash, claimed time.Time, err error) {
	// The rest of an OpenPGP trailer has the time, and names the key.
	if state, trailer, err := pgptrailer.Split(message); err == nil {
		return hashLeaf("openpgp", []byte{trailer.Type}, state), time.Unix(int64(trailer.Time), 0), nil
	}

	if !cryptobyte.String(message).PeekASN1Tag(tag.SET) {
		return hashLeaf("whole", message), claimed, nil
	}

	kept, claimed, err := splitAttributes(message)
	if err != nil {
		return leaf, claimed, fmt.Errorf("signed attributes: %w", err)
	}
	return hashLeaf("cms", kept), claimed, nil
}

func hashLeaf(kind string, parts ...[]byte) tlog.Hash {
	return tlog.RecordHash(slices.Concat([]byte(kind+"\n"), bytes.Join(parts, nil)))
}

var (
	oidSigningTime = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 9, 5} // RFC 5652 §11.3

	// notOfFile are the signed attributes that no file determines: the time, the signing certificate (RFC 5035 §3), and the key's
	// algorithm (RFC 6211 §2).
	notOfFile = []asn1.ObjectIdentifier{oidSigningTime, {1, 2, 840, 113549, 1, 9, 16, 2, 47}, {1, 2, 840, 113549, 1, 9, 52}}
)

// splitAttributes returns the DER of the CMS signed attributes that a file determines, and the signing time if there is one.
func splitAttributes(message cryptobyte.String) (kept []byte, claimed time.Time, err error) {
	var set cryptobyte.String
	if !message.ReadASN1(&set, tag.SET) || !message.Empty() {
		return nil, claimed, errors.New("they are not one SET")
	}

	var leftOut []asn1.ObjectIdentifier
	for !set.Empty() {
		var element cryptobyte.String
		hasElement := set.ReadASN1Element(&element, tag.SEQUENCE)
		id, values, isAttribute := readAttribute(element)
		if !hasElement || !isAttribute {
			return nil, claimed, errors.New("one is malformed")
		}

		switch {
		case !slices.ContainsFunc(notOfFile, id.Equal):
			kept = append(kept, element...)
		case slices.ContainsFunc(leftOut, id.Equal):
			return nil, claimed, fmt.Errorf("%v is there twice", id)
		case id.Equal(oidSigningTime) && !readOnlyTime(values, &claimed):
			return nil, claimed, errors.New("the signing time is malformed")
		default:
			leftOut = append(leftOut, id)
		}
	}
	return kept, claimed, nil
}

// readAttribute reads an Attribute (RFC 5652 §5.3).
func readAttribute(element cryptobyte.String) (id asn1.ObjectIdentifier, values cryptobyte.String, ok bool) {
	var fields cryptobyte.String
	ok = element.ReadASN1(&fields, tag.SEQUENCE) && fields.ReadASN1ObjectIdentifier(&id) && fields.ReadASN1(&values, tag.SET)
	return id, values, ok && fields.Empty()
}

// readOnlyTime reads values that are one Time. The zero time stands for none here, so it is refused.
func readOnlyTime(values cryptobyte.String, out *time.Time) bool {
	read := values.ReadASN1GeneralizedTime
	if values.PeekASN1Tag(tag.UTCTime) {
		read = values.ReadASN1UTCTime
	}
	return read(out) && values.Empty() && !out.IsZero()
}
