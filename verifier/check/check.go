// Package check checks an export of an audit log against what the log promises: order, hashes, tree and checkpoints (P9), every intent
// closed once (P1), certificates and done entries one to one and byte for byte (P2, P3), serials and CRLs (P4), officers' signatures under
// every sensitive act (P7), and one purpose for each key (P8).
//
// It goes through the entries once, in order, and keeps 40 bytes per certificate.
package check

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"golang.org/x/mod/sumdb/tlog"

	"chancery/verifier/folder"
	"chancery/verifier/leaf"
	"chancery/verifier/policy"
)

// Violation is a promise that the export breaks.
type Violation struct {
	Index uint64 `json:"index"` // the first bad entry
	What  string `json:"what"`
	// a file that no entry records, or a damaged file of the archive; Index is the audit log's size then
	File string `json:"file,omitempty"`
}

func (v *Violation) Error() string {
	if v.File != "" {
		return v.File + ": " + v.What
	}
	return fmt.Sprintf("entry %d: %s", v.Index, v.What)
}

func bad(index uint64, format string, args ...any) error {
	return &Violation{Index: index, What: fmt.Sprintf(format, args...)}
}

// File is a certificate, CRL or signature that must be in the audit log.
type File struct {
	Name  string    `json:"file"`
	Hash  leaf.Hash `json:"sha256"` // of its DER
	Index uint64    `json:"index"`  // of its done entry
	// Checked is set for the signature of a file: who besides the requester has checked that file's hash, or "nobody".
	Checked string `json:"file_hash_checked_by,omitempty"`
	// IsSignature is set if a proof is about a signed file, and this file is the signature instead.
	IsSignature bool `json:"is_signature,omitempty"`
	found       bool
}

// Trusted is a checkpoint that the auditor has kept.
type Trusted struct{ Name, Note string }

// Options configures a verification.
type Options struct {
	Ledger     string    // the expected ledger ID in hex, or ""
	Trusted    []Trusted // each must be a prefix of this audit log
	Files      []File
	State      *State // of an earlier verification, or nil
	Signatures bool   // verify each certificate's signature too, which takes ten times as long

	ReplacementKeys []string // in hex: the only keys that a [Replacement] may name
	AnyReplacement  bool     // a replacement may name any key: for a check on which no auditor's verdict rests

	Policy *policy.Policy // the policy that the newest checkpoint must satisfy, or nil

	// Observe, if it is set, is called for each entry that this run reads, in order. Its error ends the run. What it has seen is
	// verified only once [Run] has succeeded, because the last checks need all entries.
	Observe func(Entry) error
}

// checkPolicy returns the cosignatures of a checkpoint, if there is a policy. A violation names the given entry.
func (o Options) checkPolicy(signed string, entry uint64) ([]policy.Cosignature, error) {
	if o.Policy == nil {
		return nil, nil
	}

	cosigned, err := o.Policy.Check(signed)
	if err != nil {
		return nil, bad(entry, "its checkpoint does not satisfy the policy: %v", err)
	}
	return cosigned, nil
}

// Report summarizes a verification.
type Report struct {
	Origin       string        `json:"origin"`
	Ledger       string        `json:"ledger"`
	Size         uint64        `json:"size"`
	Root         leaf.Hash     `json:"root"`
	From         uint64        `json:"from"` // entries below were verified before
	Checkpoints  uint64        `json:"checkpoints"`
	Intents      uint64        `json:"intents"`
	Uses         uint64        `json:"uses,omitempty"` // the uses that intents list
	Done         uint64        `json:"done"`
	Failed       uint64        `json:"failed"`
	Orphans      uint64        `json:"orphans"`
	Open         int           `json:"open"`
	Certificates uint64        `json:"certificates"`
	Revocations  int           `json:"revocations"`
	CRLs         int           `json:"crls"`
	Grants       uint64        `json:"grants"`
	Evidence     uint64        `json:"evidence"` // intents whose evidence is in the export
	Openings     uint64        `json:"openings"` // commitments that the export opens
	Backward     uint64        `json:"backward"` // entries more than 2 s before their predecessor
	Last         time.Time     `json:"last"`
	Succeeds     string        `json:"succeeds,omitempty"`
	Recoveries   []Recovery    `json:"recoveries,omitempty"`
	Replaced     []Replacement `json:"replacements,omitempty"`
	Exported     []Export      `json:"exported,omitempty"`
	Hashes       Hashes        `json:"file_hashes,omitzero"`
	Files        []File        `json:"files,omitempty"`
	Notes        []string      `json:"notes,omitempty"`        // what could not be checked
	MissingCRLs  uint64        `json:"missing_crls,omitempty"` // the newest CRLs that the export says it lacks

	Cosigned []policy.Cosignature `json:"cosigned,omitempty"` // the newest checkpoint, by the witnesses of the policy
}

// closeWithin is how old an open intent may be, relative to the newest entry.
const closeWithin = time.Minute

// backward is how far the clock may go back without being reported.
const backward = 2 * time.Second

type verifier struct {
	f       *folder.Folder
	opt     Options
	about   folder.About
	notary  notary
	newest  checkpoint
	marks   []checkpoint // to be reached, the smallest first
	notes   []checkpoint // signed checkpoints, to be evaluated when all keys are known
	proved  uint64       // size at which tree and a checkpoint last agreed
	s       *State
	report  Report
	issuers map[leaf.Hash]issuer // by SPKI
	byHash  map[leaf.Hash]*issuer
	files   map[leaf.Hash][]*File
	certs   *folder.Records
	cert    struct { // the next of certs
		index uint64
		der   []byte
		any   bool
	}
	userLists    userLists
	before       leaf.Hash    // root of the entries before the current one; of a recovery
	recovered    tree         // the tree that the last recovery continued from
	beyond       []checkpoint // larger than the audit log: only a recovery explains them
	genesisGrant leaf.Hash
	newer        *newerEntry // nil while all entries are known

	evidence, openings sideFile
	entitled           int               // the number of names that the evidence of the current entry authorizes
	erased             map[erased]uint64 // by which entry; only if the export opens anything

	decoded          leaf.Leaf // the current entry
	observed         []byte    // a copy of the certificate that the current entry records
	observedEvidence []byte    // a copy of its evidence
}

// Run verifies the export in f. A broken promise is a [*Violation]; any other error says
// that the export cannot be read, or is newer ([leaf.ErrNewer]). State returns what the next verification continues from.
func Run(f *folder.Folder, opt Options) (Report, *State, error) {
	v := &verifier{f: f, opt: opt, files: map[leaf.Hash][]*File{}, erased: map[erased]uint64{}}
	for i := range opt.Files {
		file := &v.opt.Files[i]
		v.files[file.Hash] = append(v.files[file.Hash], file)
	}

	err := v.run()
	if d := f.Damage(); d != nil {
		err = &Violation{Index: v.newest.size, File: d.File, What: d.What}
	}

	v.report.Files = v.opt.Files
	return v.report, v.s, err
}

func (v *verifier) run() (err error) {
	if v.about, err = v.f.About(); err != nil {
		return err
	}
	if err := v.begin(); err != nil {
		return err
	}

	v.f.SkipBelow(v.s.Edge.Size)
	if err := v.readWitnesses(); err != nil {
		return err
	}
	if err := v.readIssuers(); err != nil {
		return err
	}

	v.s.wanted = map[leaf.Hash]bool{}
	for hash := range v.byHash {
		v.s.wanted[hash] = true
	}
	if v.certs, err = v.f.Certificates(); err != nil {
		return err
	}
	defer v.certs.Close()

	if err := v.nextCertificate(0); err != nil {
		return err
	}
	defer v.evidence.close()
	defer v.openings.close()

	if err := v.openSideFiles(); err != nil {
		return err
	}

	for n := v.s.Edge.Size / folder.Width; n*folder.Width < v.newest.size; n++ {
		if err := v.bundle(n, min(folder.Width, v.newest.size-n*folder.Width)); err != nil {
			return err
		}
	}

	if err := v.f.CheckIndexes(); err != nil {
		return err
	}

	return v.finish()
}

// begin reads leaf 0, the checkpoint, the user list, and where an earlier run stopped.
func (v *verifier) begin() error {
	text, err := v.f.Checkpoint()
	if err != nil {
		return err
	}

	claims := sizeOf(text)
	if claims == 0 {
		return errors.New("checkpoint: it is not for an audit log with entries")
	}

	first, err := v.f.Bundle(0, min(claims, folder.Width))
	if errors.Is(err, folder.ErrMissing) {
		return bad(0, "it is missing")
	} else if err != nil {
		return err
	}

	zero, _, ok := folder.Next(first)
	if !ok {
		return bad(0, "it is missing or cut short")
	}

	// The pass over the entries notices a genesis that is newer.
	g, origin, keys, err := leaf.GenesisOf(zero)
	if err != nil && !errors.Is(err, leaf.ErrNewer) {
		return bad(0, "%v", err)
	}
	v.report.Origin, v.report.Ledger = origin, g.Ledger.String()
	if v.opt.Ledger != "" && v.opt.Ledger != g.Ledger.String() {
		return bad(0, "it begins audit log %s, not the expected one", g.Ledger)
	}

	v.genesisGrant = genesisGrant(&g)
	if v.notary, err = newNotary(origin, keys); err != nil {
		return bad(0, "%v", err)
	}
	if v.newest, err = v.notary.open(text, "the checkpoint"); err != nil {
		return bad(claims, "its checkpoint is not signed by the audit log's key: %v", err)
	}

	if v.report.Cosigned, err = v.opt.checkPolicy(text, claims); err != nil {
		return err
	}

	v.notes = append(v.notes, v.newest)
	if v.userLists, err = readUserLists(v.f, g); err != nil {
		return err
	}

	whole, err := v.mustReadAll()
	if err != nil {
		return err
	}

	v.s = v.opt.State
	switch {
	case v.s == nil:
		v.s = newState(origin, g.Ledger)
	case v.s.Origin != origin || v.s.Ledger != g.Ledger:
		return bad(0, "it begins audit log %s, the state is for %s", g.Ledger, v.s.Ledger)
	case v.s.Edge.Size > v.newest.size:
		return bad(v.newest.size, "%d entries were verified before, now the audit log ends here: entries were cut off", v.s.Edge.Size)
	case whole, !v.s.HasExports: // what was verified before must still be a prefix
		if v.s.Edge.Size > 0 {
			v.marks = append(v.marks,
				checkpoint{origin: origin, size: v.s.Edge.Size, root: v.s.Edge.root(), from: "the earlier run", kept: true})
		}
		v.s = newState(origin, g.Ledger)
	}

	for _, k := range keys {
		if !slices.ContainsFunc(v.s.Signers, func(s signer) bool { return bytes.Equal(s.SPKI, k) }) {
			v.s.Signers = append(v.s.Signers, signer{SPKI: k})
		}
	}

	v.report.From, v.proved = v.s.Edge.Size, v.s.Edge.Size
	return nil
}

// mustReadAll reports whether everything must be read despite an earlier run: files may be recorded anywhere, and openings anywhere
// may have been erased anywhere.
func (v *verifier) mustReadAll() (bool, error) {
	r, err := v.f.Openings()
	if errors.Is(err, folder.ErrMissing) {
		return len(v.files) > 0, nil
	}
	if err != nil {
		return true, err
	}
	return true, r.Close()
}

// readWitnesses are the checkpoints that must be prefixes: the older checkpoints of the export and the checkpoints that the auditor trusts.
func (v *verifier) readWitnesses() error {
	for _, t := range v.opt.Trusted {
		if origin, _, _ := strings.Cut(t.Note, "\n"); origin != v.notary.origin {
			return bad(0, "it begins audit log %s, but %s is a checkpoint of %.100q", v.notary.origin, t.Name, origin)
		}
		if err := v.addTrusted(t.Note, t.Name); err != nil {
			return err
		}
	}

	var older []string // an earlier run has checked the checkpoints below its size against the tree
	err := v.f.Notes(func(text string) error {
		if sizeOf(text) > v.s.Edge.Size {
			older = append(older, text)
		}
		return nil
	})
	if err != nil {
		return err
	}

	opened := v.notary.openAll(older, "an older checkpoint")
	for i, text := range older {
		if err := v.addCheckpoint(text, opened[i].checkpoint, opened[i].err); err != nil {
			return err
		}
	}

	slices.SortStableFunc(v.marks, func(a, b checkpoint) int { return cmp.Compare(a.size, b.size) })
	v.marks = append(v.marks, v.newest)

	for len(v.marks) > 0 && v.marks[0].size <= v.s.Edge.Size {
		if err := v.checkEarlier(v.marks[0]); err != nil {
			return err
		}
		v.marks = v.marks[1:]
	}

	return nil
}

// addTrusted adds a checkpoint that the auditor has kept.
func (v *verifier) addTrusted(text, from string) error {
	c, err := v.notary.open(text, from)
	c.kept = true
	return v.addCheckpoint(text, c, err)
}

// addCheckpoint adds a checkpoint, given the result of opening it.
func (v *verifier) addCheckpoint(text string, c checkpoint, err error) error {
	if err != nil {
		return bad(min(sizeOf(text), v.newest.size), "%s is not signed by the audit log's key: %v", c.from, err)
	}

	v.report.Checkpoints++
	v.notes = append(v.notes, c)
	if c.size > v.newest.size && !c.kept {
		return bad(v.newest.size, "%s has %d entries, but the audit log ends here: entries were cut off", c.from, c.size)
	}

	if c.size > v.newest.size {
		v.beyond = append(v.beyond, c)
	} else if c.size > 0 {
		v.marks = append(v.marks, c)
	}

	return nil
}

// dropLostNote drops a note that covers entries that a recovery gave up, since it says nothing about the current keys.
func (v *verifier) dropLostNote(c checkpoint) {
	v.notes = slices.DeleteFunc(v.notes, func(n checkpoint) bool { return n.kept && n.size == c.size && n.root == c.root })
}

// checkEarlier checks a checkpoint below what was verified before against the current tree.
func (v *verifier) checkEarlier(c checkpoint) error {
	root, err := RootAt(v.f, c.size, v.newest.size, v.newest.root)
	if err != nil {
		return bad(v.s.Edge.Size, "the hash tiles do not lead from %s of %d entries to the newest: %v", c.from, c.size, err)
	}
	if root == c.root {
		return nil
	}
	if !c.kept || !v.s.gaveUp(c.size) {
		return bad(0, "the first %d entries are not those of %s", c.size, c.from)
	}

	v.dropLostNote(c)
	return nil
}

// bundle goes through the n-th bundle, w entries, alongside its tile of hashes.
func (v *verifier) bundle(n, w uint64) error {
	first := max(n*folder.Width, v.s.Edge.Size)
	b, err := v.f.Bundle(n, w)
	if errors.Is(err, folder.ErrMissing) {
		return bad(first, "it is missing, with its bundle")
	} else if err != nil {
		return err
	}

	hashes, err := v.f.Tile(0, n, w)
	if err != nil {
		return bad(first, "its hash tile: %v", err)
	}

	for i := range w {
		index := n*folder.Width + i
		entry, rest, ok := folder.Next(b)
		if index < v.s.Edge.Size {
			b = rest
			continue
		}
		if !ok {
			return bad(index, "it is missing or cut short")
		}

		h := leaf.Hash(tlog.RecordHash(entry))
		if h != leaf.Hash(hashes[32*i:32*i+32]) {
			return bad(index, "it does not have the hash that tile 0/%d gives it", n)
		}
		if signsRoot(entry) {
			v.before = v.s.Edge.root()
		}

		for _, t := range v.s.Edge.add(h) {
			if err := v.tile(t.level, t.n, t.hashes); err != nil {
				return err
			}
		}

		if err := v.entryUnlessNewer(index, h, entry); err != nil {
			return err
		}
		if err := v.checkReached(index + 1); err != nil {
			return err
		}
		b = rest
	}

	if len(b) > 0 {
		return bad(n*folder.Width+w, "%d bytes follow the entry before it, which is the last of its bundle", len(b))
	}

	return nil
}

// checkReached checks the tree against the checkpoints of a size.
func (v *verifier) checkReached(size uint64) error {
	for len(v.marks) > 0 && v.marks[0].size == size {
		if m := v.marks[0]; v.s.Edge.root() != m.root {
			if !m.kept || !v.s.gaveUp(size) {
				return bad(v.proved, "the entries from here to %d are not those of %s", size-1, m.from)
			}
			v.dropLostNote(m)
		}
		v.marks, v.proved = v.marks[1:], size
	}
	return nil
}

func (v *verifier) tile(level int, n uint64, hashes []leaf.Hash) error {
	stored, err := v.f.Tile(level, n, uint64(len(hashes)))
	if err != nil {
		return bad(v.proved, "the hash tile above it: %v", err)
	}

	for i, h := range hashes {
		if leaf.Hash(stored[32*i:32*i+32]) != h {
			return bad((n*folder.Width+uint64(i))<<(8*level), "the entries from here on do not have the hash that tile %d/%d gives them",
				level, n)
		}
	}

	return nil
}

// checkNothingCutOff requires a recovery for each kept checkpoint that is larger than the audit log.
func (v *verifier) checkNothingCutOff() error {
	for _, c := range v.beyond {
		if !v.s.gaveUp(c.size) {
			return bad(v.newest.size, "%s has %d entries, but the audit log ends here: entries were cut off", c.from, c.size)
		}
	}
	return nil
}

// finish runs the checks that need all entries.
func (v *verifier) finish() error {
	for level, t := range v.s.Edge.Tiles {
		if len(t) > 0 {
			if err := v.tile(level, v.s.Edge.Size>>(8*(level+1)), t); err != nil {
				return err
			}
		}
	}

	for _, c := range v.beyond {
		if v.s.gaveUp(c.size) {
			v.dropLostNote(c)
		}
	}

	if v.newer != nil {
		return v.declineNewer()
	}

	if err := v.checkNotes(); err != nil {
		return err
	}
	if v.cert.any {
		return bad(v.cert.index, "a certificate of the export names it as its done entry, which it is not")
	}

	if _, _, err := v.certs.Next(); err != io.EOF {
		return err
	}
	if err := v.finishSideRecords(); err != nil {
		return err
	}

	var first *Violation
	for index, in := range v.s.Open {
		if time.Duration(v.s.Last-in.Time)*time.Microsecond > closeWithin && (first == nil || index < first.Index) {
			first = &Violation{Index: index, What: "the intent was never closed"}
		}
	}

	if first != nil {
		return first
	}

	if err := v.checkNothingCutOff(); err != nil {
		return err
	}

	for _, r := range v.s.Replaced {
		if err := r.confirmed(v.opt); err != nil {
			return err
		}
	}

	if err := v.s.Restore.finish(); err != nil {
		return err
	}
	if err := v.serialsAndCRLs(); err != nil {
		return err
	}

	for i := range v.opt.Files {
		if f := &v.opt.Files[i]; !f.found {
			return &Violation{Index: v.newest.size, File: f.Name, What: "no done entry of this audit log records it"}
		}
	}

	r, s := &v.report, v.s
	r.Size, r.Root, r.Open, r.Last = v.newest.size, v.newest.root, len(s.Open), time.UnixMicro(s.Last).UTC()
	r.Uses = s.Counts.Uses
	r.Intents, r.Done, r.Failed, r.Orphans, r.Certificates, r.Grants, r.Backward = s.Counts.Intents, s.Counts.Done, s.Counts.Failed,
		s.Counts.Orphans, s.Counts.Certificates, s.Counts.Grants, s.Counts.Backward
	r.Succeeds, r.Recoveries, r.Replaced = s.Restore.Succeeds, s.Recoveries, s.Replaced
	r.Exported = s.Exported
	r.Hashes = s.Counts.Hashes

	if v.about.Size != v.newest.size || v.about.Origin != v.notary.origin || v.about.Ledger != r.Ledger {
		return bad(v.newest.size, "export.json is for %.100q with %d entries, the checkpoint is from another export",
			v.about.Origin, v.about.Size)
	}

	return nil
}
