package check

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"golang.org/x/mod/sumdb/tlog"

	"chancery/verifier/leaf"
	"chancery/verifier/policy"
)

// MaxProof bounds a proof bundle, in bytes.
const MaxProof = 1 << 20

// Proven is what a proof bundle shows: that one entry is in an audit log.
type Proven struct {
	Origin string    `json:"origin"`
	Ledger string    `json:"ledger"`
	Index  uint64    `json:"index"`
	Kind   string    `json:"kind"`
	Op     string    `json:"op"`
	Time   time.Time `json:"time"`
	Size   uint64    `json:"size"` // of the checkpoint
	Root   leaf.Hash `json:"root"`
	Files  []File    `json:"files,omitempty"`
	Use    *Use      `json:"use,omitempty"`

	Signed *SignedFile `json:"signed_file,omitempty"` // if the entry completes the signature of a file

	Replaced *Replacement `json:"replacement,omitempty"` // the replacement whose key is trusted besides the keys of leaf 0

	Cosigned []policy.Cosignature `json:"cosigned,omitempty"` // by the witnesses of the policy
}

// Proof checks a proof bundle: leaf 0, which names the audit log and its checkpoint keys, and a C2SP tlog-proof whose extra data is the
// entry. Of the options it uses Ledger, ReplacementKeys, Policy and Files: each file must be what the entry records.
func Proof(b []byte, opt Options) (p Proven, err error) {
	var bundle struct {
		Version int
		Genesis []byte
		Proof   string
		Intent  []byte
		Use     *useProof

		Replacement *replaced
	}
	err = json.Unmarshal(b, &bundle)
	if bundle.Version > leaf.NewestFormat {
		return p, fmt.Errorf("the proof bundle has version %d, so it is %w; it is NOT verified: use a newer chancery-verify",
			bundle.Version, leaf.ErrNewer)
	}

	isBundle := err == nil && bundle.Version >= 1 && len(bundle.Genesis) > 0
	if !isBundle {
		return p, errors.New("it is neither the folder of an export nor a proof bundle")
	}

	// What is newer is declined only once the proof has shown that the audit log's key vouches for it.
	g, origin, keys, newerGenesis := leaf.GenesisOf(bundle.Genesis)
	if newerGenesis != nil && !errors.Is(newerGenesis, leaf.ErrNewer) {
		return p, bad(0, "%v", newerGenesis)
	}
	p.Origin, p.Ledger = origin, g.Ledger.String()
	if opt.Ledger != "" && opt.Ledger != p.Ledger {
		return p, bad(0, "it begins audit log %s, not the expected one", g.Ledger)
	}

	if bundle.Replacement != nil {
		key, by, err := bundle.Replacement.key(&g)
		if err != nil {
			return p, bad(0, "the replacement of its HSMs: %v", err)
		}
		if err := by.confirmed(opt); err != nil {
			return p, err
		}
		keys, p.Replaced = append(keys, key), &by
	}

	n, err := newNotary(origin, keys)
	if err != nil {
		return p, bad(0, "%v", err)
	}

	entry, index, hashes, text, err := readProof(bundle.Proof)
	if err != nil {
		return p, fmt.Errorf("tlog-proof: %w", err)
	}

	c, err := n.open(text, "the checkpoint")
	if err == nil && len(c.by) == 0 {
		err = errors.New(
			"only keys that were generated later have signed it; export the audit log, " +
				"which records their generation (chancery audit export)")
	}
	if err != nil {
		return p, bad(index, "its checkpoint is not signed by a key that leaf 0 names: %v", err)
	}

	p.Index, p.Size, p.Root = index, c.size, c.root
	if index >= c.size || tlog.CheckRecord(hashes, int64(c.size), tlog.Hash(c.root), int64(index), tlog.RecordHash(entry)) != nil {
		return p, bad(index, "the checkpoint of %d entries does not contain it", c.size)
	}

	if p.Cosigned, err = opt.checkPolicy(text, index); err != nil {
		return p, err
	}

	var l leaf.Leaf
	switch err := leaf.Decode(entry, &l); {
	case newerGenesis != nil:
		return p, &newerEntry{0, newerGenesis}
	case errors.Is(err, leaf.ErrNewer):
		return p, &newerEntry{index, err}
	case err != nil:
		return p, bad(index, "%v", err)
	}

	if err := l.CheckKnown(); err != nil {
		return p, &newerEntry{index, err}
	}
	if l.Ledger != g.Ledger {
		return p, bad(index, "it claims to belong to audit log %s", l.Ledger)
	}

	p.Kind, p.Op, p.Time = l.Kind.String(), l.Op.String(), time.UnixMicro(l.Time).UTC()
	if bundle.Use != nil {
		if p.Use, err = bundle.Use.verify(&l); err != nil {
			return p, bad(index, "%v", err)
		}
	}

	if bundle.Intent != nil {
		if p.Signed, err = signedFile(index, &l, bundle.Intent); err != nil {
			return p, err
		}
	}

	for _, f := range opt.Files {
		isSignedFile := p.Signed != nil && p.Signed.SHA256 == f.Hash
		if isSignedFile && p.Signed.CheckedBy == nobody {
			return p, fmt.Errorf("%s is NOT verified: the requester stated its SHA-256, and nobody checked that; "+
				"verify the file's signature instead", f.Name)
		}
		if !isSignedFile && !records(&l, p.Use, f.Hash) {
			return p, &Violation{Index: index, File: f.Name, What: fmt.Sprintf("entry %d does not record it", index)}
		}

		f.IsSignature = p.Signed != nil && !isSignedFile
		f.Index = index
		p.Files = append(p.Files, f)
	}

	return p, nil
}

// readProof reads a C2SP tlog-proof with extra data.
func readProof(text string) (entry []byte, index uint64, hashes tlog.RecordProof, note string, err error) {
	head, note, ok := strings.Cut(text, "\n\n")
	lines := strings.Split(head, "\n")
	if !ok || len(lines) < 3 || len(lines) > 3+64 || lines[0] != "c2sp.org/tlog-proof@v1" || !strings.HasPrefix(lines[1], "extra ") ||
		!strings.HasPrefix(lines[2], "index ") {
		return nil, 0, nil, "", errors.New("it is not a version 1 proof with extra data")
	}

	if entry, err = base64.StdEncoding.Strict().DecodeString(lines[1][len("extra "):]); err != nil {
		return nil, 0, nil, "", errors.New("extra is not base64")
	}
	if index, err = strconv.ParseUint(lines[2][len("index "):], 10, 62); err != nil {
		return nil, 0, nil, "", errors.New("index is not a number")
	}

	for _, line := range lines[3:] {
		h, err := base64.StdEncoding.Strict().DecodeString(line)
		if err != nil || len(h) != tlog.HashSize {
			return nil, 0, nil, "", errors.New("a hash is not the base64 of 32 bytes")
		}
		hashes = append(hashes, tlog.Hash(h))
	}

	return entry, index, hashes, note, nil
}
