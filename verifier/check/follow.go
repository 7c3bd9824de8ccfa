package check

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/mod/sumdb/tlog"

	"chancery/verifier/folder"
	"chancery/verifier/leaf"
)

// Follower verifies a growing audit log step by step, each in a time that depends only on its own entries. It applies the rules of [Run],
// except that it sees no CRLs, and does not ask which entry records the certificate of an issuer. After an error it must not be used.
type Follower struct {
	v       verifier
	genesis []byte
	signed  Checkpoint // the newest that is verified

	recent      []tree             // of the last checkpoints, ascending
	revocations map[digest16][]int // places in State.revoked
	replayed    int                // of State.revoked
	overdue     map[uint64]int64   // open intents: the time of the newest entry when each was first found too old
}

// Step is some consecutive entries with what accompanies them.
type Step struct {
	From         uint64          `json:"from"`
	Entries      [][]byte        `json:"entries"`
	Certificates []folder.Record `json:"certificates"`
	Evidence     []folder.Record `json:"evidence"`
	Checkpoints  []Checkpoint    `json:"checkpoints"`           // ascending. If there are any, the last checkpoint ends where the step does
	Authorities  *Authorities    `json:"authorities,omitempty"` // see [Follower.NeedsAuthorities]
}

// Authorities are the CAs and the officers, as the server names them.
type Authorities struct {
	Issuers   [][]byte `json:"issuers"`
	UserLists struct {
		Base    folder.UserList         `json:"base"`
		Changes []folder.UserListChange `json:"changes"`
	} `json:"rosters"`
}

// Divergence is a violation which says that the audit log does not continue an earlier checkpoint: a rollback or a fork.
type Divergence struct{ Violation }

func (d *Divergence) Unwrap() error { return &d.Violation }

func diverges(index uint64, format string, args ...any) error {
	return &Divergence{Violation{Index: index, What: fmt.Sprintf(format, args...)}}
}

// NewFollower begins before entry 0. Of the options it uses Ledger, which is required, ReplacementKeys and Observe.
func NewFollower(opt Options) *Follower {
	f := &Follower{revocations: map[digest16][]int{}, overdue: map[uint64]int64{}}
	f.v = verifier{opt: opt, s: newState("", leaf.Hash{})}
	f.v.s.serialAt = map[digest16]int{}
	return f
}

// Size returns the number of entries that it has read.
func (f *Follower) Size() uint64 { return f.v.s.Edge.Size }

// Verified returns the newest checkpoint up to which all is verified. It is smaller than [Follower.Size] after a step without checkpoints.
func (f *Follower) Verified() Checkpoint { return f.signed }

// Keys returns the SPKI of the keys that may sign the next checkpoint.
func (f *Follower) Keys() (spkis [][]byte) {
	for _, k := range f.v.s.Signers {
		if k.counts(f.Size()) {
			spkis = append(spkis, k.SPKI)
		}
	}
	return spkis
}

// NeedsAuthorities reports whether the step of these entries must bring the [Authorities], fetched after the entries were.
func (f *Follower) NeedsAuthorities(entries [][]byte) bool {
	if f.v.issuers == nil {
		return true
	}

	var l leaf.Leaf
	for _, entry := range entries {
		if leaf.Decode(entry, &l) != nil {
			continue // the step reports it
		}

		issuer, named := l.Hash(leaf.TagIssuer)
		_, known := f.v.issuers[issuer]
		if l.Op == leaf.OpUserList || named && !known {
			return true
		}
	}

	// The row of a new root may come only with the entry that closes its intent.
	for _, in := range f.v.s.Open {
		if _, known := f.v.issuers[in.Issuer]; in.Op == leaf.OpCertificate && !known {
			return true
		}
	}
	return false
}

// Advance verifies the next entries. If they reach the size of kept, they must have its root. It returns the errors of [Run].
func (f *Follower) Advance(step Step, kept Checkpoint) error {
	v := &f.v
	end := step.From + uint64(len(step.Entries))
	if step.From != f.Size() || end == step.From {
		return fmt.Errorf("a step of the entries %d to %d does not continue %d entries", step.From, end, f.Size())
	}
	if step.From == 0 {
		if err := f.begin(step.Entries[0]); err != nil {
			return err
		}
	}

	// The hashes come first, because the entries of another history would break some rule by accident, and hide the cause.
	hashes, err := f.checkTree(step, kept)
	if err != nil {
		return err
	}
	if err := f.supply(step); err != nil {
		return err
	}

	for i, entry := range step.Entries {
		if signsRoot(entry) {
			v.before = v.s.Edge.root()
		}
		v.s.Edge.add(hashes[i])
		if err := v.entryUnlessNewer(step.From+uint64(i), hashes[i], entry); err != nil {
			return err
		}
	}

	if v.newer == nil {
		if err := f.checkLeftovers(); err != nil {
			return err
		}
	}
	return f.checkSignatures(step.Checkpoints)
}

// begin takes the audit log's name and first keys from entry 0.
func (f *Follower) begin(genesis []byte) error {
	v := &f.v
	g, origin, keys, err := leaf.GenesisOf(genesis)
	if err != nil && !errors.Is(err, leaf.ErrNewer) { // the step notices a genesis that is newer
		return bad(0, "%v", err)
	}
	if v.opt.Ledger != g.Ledger.String() {
		return bad(0, "it begins audit log %s, not the expected one", g.Ledger)
	}
	if v.notary, err = newNotary(origin, keys); err != nil {
		return bad(0, "%v", err)
	}

	f.genesis = slices.Clone(genesis)
	v.genesisGrant = genesisGrant(&g)
	v.report.Origin = origin
	v.s.Origin = origin
	v.s.Ledger = g.Ledger

	if len(v.s.Signers) == 0 {
		for _, k := range keys {
			v.s.Signers = append(v.s.Signers, signer{SPKI: slices.Clone(k)})
		}
	}
	return nil
}

// checkTree checks that the entries lead to the root of each checkpoint, and returns their hashes.
func (f *Follower) checkTree(step Step, kept Checkpoint) (hashes []leaf.Hash, err error) {
	grown := edge{Size: step.From, Range: slices.Clone(f.v.s.Edge.Range)}
	marks := step.Checkpoints

	for _, entry := range step.Entries {
		h := leaf.Hash(tlog.RecordHash(entry))
		hashes = append(hashes, h)
		grown.Range = join(grown.Range, grown.Size, h)
		grown.Size++

		if grown.Size == kept.Size && grown.root() != kept.Root {
			return nil, diverges(f.signed.Size, "the first %d entries are not those that were verified before: a fork", kept.Size)
		}

		for ; len(marks) > 0 && marks[0].Size == grown.Size; marks = marks[1:] {
			if marks[0].Root != grown.root() {
				return nil, diverges(f.signed.Size, "the checkpoint of %d entries does not continue the %d that were verified before "+
					"with the entries that the server gives: a fork, or changed entries", grown.Size, f.signed.Size)
			}
		}
	}

	endsElsewhere := len(step.Checkpoints) > 0 && step.Checkpoints[len(step.Checkpoints)-1].Size != grown.Size
	if len(marks) > 0 || endsElsewhere {
		return nil, errors.New("the checkpoints of a step are not in order, or not of its entries")
	}
	return hashes, nil
}

// supply puts what accompanies the entries of a step where the rules look for it.
func (f *Follower) supply(step Step) error {
	v := &f.v
	if a := step.Authorities; a != nil {
		g, _, _, _ := leaf.GenesisOf(f.genesis) // begin has checked it
		v.userLists = newUserLists(folder.UserLists{UserList: a.UserLists.Base, Changes: a.UserLists.Changes}, g)

		v.issuers = map[leaf.Hash]issuer{}
		v.byHash = map[leaf.Hash]*issuer{}
		for _, der := range a.Issuers {
			if err := v.addIssuer(der); err != nil {
				return bad(step.From, "the certificate of an issuer: %v", err)
			}
		}
	}

	v.report.From = step.From
	v.certs = folder.RecordsOf("the certificates", step.Certificates)
	if err := v.nextCertificate(0); err != nil {
		return err
	}

	v.evidence = sideFile{name: "the evidence"}
	return v.evidence.open(folder.RecordsOf(v.evidence.name, step.Evidence), nil, step.From)
}

// checkLeftovers runs the checks that [Run] leaves to the end, for what is new.
func (f *Follower) checkLeftovers() error {
	v := &f.v
	if v.cert.any {
		return bad(v.cert.index, "a certificate names it as its done entry, which it is not")
	}
	if err := v.finishSideRecords(); err != nil {
		return err
	}
	return f.checkSerials()
}

// checkSerials checks the serials and revocations that it has not seen yet (P4).
func (f *Follower) checkSerials() error {
	s := f.v.s
	for i := len(s.serialAt); i < len(s.serials); i++ {
		r := s.serials[i]
		if _, used := s.serialAt[r.of]; used {
			return bad(r.intent, "its issuer had already used its serial")
		}
		s.serialAt[r.of] = i
	}

	for ; f.replayed < len(s.revoked); f.replayed++ {
		of := s.revoked[f.replayed].of
		f.revocations[of] = append(f.revocations[of], f.replayed)

		var history []revocation
		for _, i := range f.revocations[of] {
			history = append(history, s.revoked[i])
		}
		if err := f.v.replaySerial(history, nil); err != nil {
			return err
		}
	}
	return nil
}

// maxRecent bounds the checkpoints that [Follower.Includes] knows without asking: about an hour's of a busy CA.
const maxRecent = 4096

// checkSignatures checks who has signed the checkpoints of a step. The last checkpoint is verified then.
func (f *Follower) checkSignatures(checkpoints []Checkpoint) error {
	if len(checkpoints) == 0 {
		return nil
	}

	v := &f.v
	v.notes = nil
	for _, c := range checkpoints {
		opened, err := v.notary.open(c.Note, "the checkpoint")
		if err != nil {
			return bad(c.Size, "its checkpoint is not signed by the audit log's key: %v", err)
		}
		v.notes = append(v.notes, opened)
		v.newest = opened
	}

	if v.newer != nil {
		return v.declineNewer()
	}
	if err := v.checkNotes(); err != nil {
		return err
	}
	for _, r := range v.s.Replaced {
		if err := r.confirmed(v.opt); err != nil {
			return err
		}
	}

	for _, c := range checkpoints {
		f.recent = append(f.recent, tree{size: c.Size, root: c.Root})
		f.signed = c
	}
	f.recent = f.recent[max(0, len(f.recent)-maxRecent):]
	return nil
}

// CheckComplete runs the checks that hold only at the newest checkpoint.
//
// An export is made while all is well, but a follower also sees the moment after a restart, when old intents are about to be closed. So an
// intent that is too old is a violation only if the audit log goes on for as long again without closing it.
func (f *Follower) CheckComplete() error {
	s := f.v.s
	overdue := map[uint64]int64{}
	var first *Violation

	for index, in := range s.Open {
		if time.Duration(s.Last-in.Time)*time.Microsecond <= closeWithin {
			continue
		}

		since, noticed := f.overdue[index]
		if !noticed {
			since = s.Last
		}
		overdue[index] = since

		if time.Duration(s.Last-since)*time.Microsecond > closeWithin && (first == nil || index < first.Index) {
			first = &Violation{Index: index, What: "the intent was never closed"}
		}
	}

	f.overdue = overdue
	if first != nil {
		return first
	}
	return s.Restore.finish()
}

// Includes reports whether a checkpoint is a checkpoint of the verified entries. The tiles are read only for a checkpoint that is not
// recent, and an error is about the tiles.
func (f *Follower) Includes(c Checkpoint, tiles tlog.TileReader) (bool, error) {
	if c.Origin != f.signed.Origin || c.Size > f.signed.Size {
		return false, nil
	}
	if i := slices.IndexFunc(f.recent, func(t tree) bool { return t.size == c.Size }); i >= 0 {
		return f.recent[i].root == c.Root, nil
	}

	verified := tlog.Tree{N: int64(f.signed.Size), Hash: tlog.Hash(f.signed.Root)}
	root, err := tlog.TreeHash(int64(c.Size), tlog.TileHashReader(verified, tiles))
	if err != nil {
		return false, err
	}
	return leaf.Hash(root) == c.Root, nil
}
