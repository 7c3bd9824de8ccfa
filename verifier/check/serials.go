package check

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"io"
	"slices"
	"sort"

	"chancery/verifier/leaf"
)

// serialDigest stands for one serial of one issuer.
type digest16 [16]byte

func serialDigest(issuer leaf.Hash, serial []byte) digest16 {
	var b [52]byte
	n := copy(b[:], issuer[:])
	n += copy(b[n:], serial)
	h := leaf.Sum(b[:n])
	return digest16(h[:16])
}

// serialRecord is a serial that was reserved.
type serialRecord struct {
	of     digest16
	intent uint64
	ends   int64 // notAfter of its certificate, seconds since 1970; 0: it is not known
	shard  uint32
}

// maxShard is the highest possible shard. It stands for a revoked serial whose shard is not known, which every CRL must list.
const maxShard = 1<<32 - 1

// revocation is a revocation, possibly of an orphan, or the end of a hold.
type revocation struct {
	of     digest16
	issuer uint16 // number in State.Issuers
	shard  uint32
	leaf   uint64
	orphan uint64 // of an orphan: its intent + 1
	ends   int64  // of a predecessor's certificate; 0: with its issuer
	by     bool   // a predecessor issued it, or an entry that is lost

	hold, compromise bool // reasons that others replace, or that replace others
	release          bool
	until            uint64 // once all are read: the entry that released it
}

// terms are what few revocations say besides, in seconds since 1970; 0 if they do not.
type terms struct {
	Since       int64 `json:"since,omitempty"`        // when the key was compromised
	ListedUntil int64 `json:"listed_until,omitempty"` // CRLs must list it until then, even if it has expired
}

// noteTerms keeps the terms of a revocation, if it has any.
func (s *State) noteTerms(r revocation, l *leaf.Leaf) error {
	since, dated := l.Uint(leaf.TagCompromised)
	until, _ := l.Uint(leaf.TagListedUntil)
	if dated && (!r.compromise || int64(since) <= 0) {
		return bad(r.leaf, "it has the date of a compromise, and revokes for another reason or with no time")
	}
	if !dated && until == 0 {
		return nil
	}

	if s.Terms == nil {
		s.Terms = map[uint64]terms{}
	}
	s.Terms[r.leaf] = terms{Since: int64(since), ListedUntil: int64(until)}
	return nil
}

// crlName stands for the CRL of a shard, or its delta CRL. The name for shard 0 is the issuer's name.
func crlName(issuer leaf.Hash, shard uint64, delta bool) leaf.Hash {
	if shard == 0 && !delta {
		return issuer
	}
	b := binary.BigEndian.AppendUint64(append([]byte("crl"), issuer[:]...), shard)
	if delta {
		b = append(b, 1)
	}
	return leaf.Sum(b)
}

// recordedCRL is the newest of its kind that is done.
type recordedCRL struct {
	Leaf   uint64    `json:"leaf"`
	Hash   leaf.Hash `json:"hash"`
	TBS    leaf.Hash `json:"tbs"`
	Issuer leaf.Hash `json:"issuer"`
	Shard  uint64    `json:"shard,omitempty"`
	Delta  bool      `json:"delta,omitempty"`
	Number uint64    `json:"number"`
	This   uint64    `json:"this"`
	Covers uint64    `json:"covers"`
	Base   uint64    `json:"base,omitempty"`
	Since  uint64    `json:"since,omitempty"`
}

// scope is what the newest CRL that was intended covers.
type scope struct {
	Issuer leaf.Hash `json:"issuer"`
	Number uint64    `json:"number"`
	This   uint64    `json:"this"`
	Covers uint64    `json:"covers"`
	Base   uint64    `json:"base,omitempty"`
	Since  uint64    `json:"since,omitempty"`
}

// crlIntent checks that numbers and coverage only increase (P4). So does thisUpdate, unless the last thisUpdate was in the future: clocks
// get corrected, and CRLs are ordered by number (RFC 5280 §5.2.3).
func (s *State) crlIntent(index uint64, in *openIntent, l *leaf.Leaf) error {
	number, numbered := l.Uint(leaf.TagCRLNumber)
	if !numbered {
		return bad(index, "the intent names no CRL number")
	}
	in.Numbered, in.Number = true, number
	in.This, _ = l.Uint(leaf.TagThisUpdate)
	in.Covers, _ = l.Uint(leaf.TagCovers)
	in.Base, in.Delta = l.Uint(leaf.TagBaseNumber)
	in.Since, _ = l.Uint(leaf.TagBaseCovers)

	name := crlName(in.Issuer, in.Shard, in.Delta)
	last, again := s.Scopes[name]
	now := scope{Issuer: in.Issuer, Number: number, This: in.This, Covers: in.Covers, Base: in.Base, Since: in.Since}
	if in.Delta { // a delta CRL belongs to the newest complete CRL
		whole := s.CRLs[crlName(in.Issuer, in.Shard, false)]
		goesOn := in.Base == whole.Number && in.Since == whole.Covers || again && in.Base == last.Base && in.Since == last.Since
		if number != whole.Number || in.This != whole.This || in.Covers != whole.Covers || !goesOn {
			return bad(index, "delta CRL %d is not that of complete CRL %d, or continues from another base", number, whole.Number)
		}
		s.Scopes[name] = now
		return nil
	}

	of, known := s.Numbers[in.Issuer]
	if !again {
		last.This = of.This
	}

	early := last.This > uint64(l.Time/1e6) // the last CRL was dated ahead of this entry: the clock had run ahead
	if known && number <= of.Number || (again || last.This > 0) && in.This <= last.This && !early || in.Covers < last.Covers ||
		in.Covers > index {
		return bad(index, "CRL %d goes back before CRL %d, or covers what does not exist yet", number, of.Number)
	}

	of.Number = number
	s.Numbers[in.Issuer], s.Scopes[name] = of, now
	return nil
}

// stateLost is the state of a revocation of a serial whose entry was lost; see recovery.go.
const stateLost = "lost"

// stateUnrecorded is the state of a revocation of a serial that a signer has signed without an entry.
const stateUnrecorded = "unrecorded"

// revoke follows a revocation. A revocation of a predecessor's certificate comes with the restore, from the predecessor's CRL, or later
// with the certificate's expiry time.
func (s *State) revoke(index uint64, l *leaf.Leaf) error {
	issuer, ok := l.Hash(leaf.TagIssuer)
	serial := l.Get(leaf.TagSerial)
	if !ok || serial == nil {
		return bad(index, "it revokes nothing")
	}

	reason := l.Text(leaf.TagReason)
	r := revocation{
		of:         serialDigest(issuer, serial),
		issuer:     s.issuerNumber(issuer),
		leaf:       index,
		hold:       reason == "certificateHold",
		compromise: reason == "keyCompromise",
	}
	if r.shard, ok = shardIn(l); !ok {
		return bad(index, "it names an impossible shard")
	}

	if state := l.Text(leaf.TagState); state == stateLost || state == stateUnrecorded {
		r.by = true
	} else if _, foreign := l.Hash(leaf.TagForeign); foreign { // issued by an adopted issuer before its adoption
		ends, _ := l.Uint(leaf.TagNotAfter)
		r.by = true
		r.ends = int64(ends)
		if ends == 0 {
			return bad(index, "it does not say when the revoked certificate expires")
		}
	} else if source := l.Get(leaf.TagSource); source != nil {
		ends, asked := l.Uint(leaf.TagNotAfter)
		manifest, _ := l.Hash(leaf.TagManifest)
		r.by, r.ends = true, int64(ends)

		switch {
		case !s.Restore.Approved || s.Restore.Ended != asked:
			return bad(index, "it revokes what a predecessor issued, but no restore is in progress, or it has not ended yet")
		case string(source) != s.Restore.origin():
			return bad(index, "it revokes what %.100q issued, leaf 0 names %.100q", source, s.Restore.origin())
		case !asked && manifest != s.Restore.Manifest:
			return bad(index, "it carries a revocation over from a manifest other than the one the officers approved")
		case !asked:
			s.Restore.Carried++
		}
	}

	s.revoked = append(s.revoked, r)
	return s.noteTerms(r, l)
}

// adopted records that an issuer of another CA continues here with its certificate, and its CRLs continue above a number.
func (s *State) adopted(index uint64, l *leaf.Leaf) error {
	issuer, named := l.Hash(leaf.TagIssuer)
	artefact, certified := l.Hash(leaf.TagArtefact)
	number, numbered := l.Uint(leaf.TagCRLNumber)
	if _, again := s.Numbers[issuer]; !named || !certified || !numbered || again {
		return bad(index, "it adopts no issuer, or one that already exists")
	}
	this, _ := l.Uint(leaf.TagThisUpdate)
	s.Numbers[issuer] = scope{Issuer: issuer, Number: number, This: this}
	s.issuer(artefact)
	return nil
}

// renewed records that an issuer has a new certificate from an external CA; its CRLs continue.
func (s *State) renewed(index uint64, l *leaf.Leaf) error {
	_, named := l.Hash(leaf.TagIssuer)
	artefact, certified := l.Hash(leaf.TagArtefact)
	if !named || !certified {
		return bad(index, "it renews no issuer, or with no certificate")
	}
	s.issuer(artefact)
	return nil
}

// release ends a hold (RFC 5280 §5.3.1).
func (s *State) release(index uint64, l *leaf.Leaf) error {
	issuer, ok := l.Hash(leaf.TagIssuer)
	serial := l.Get(leaf.TagSerial)
	shard, possible := shardIn(l)
	if !ok || serial == nil || !possible {
		return bad(index, "it releases nothing")
	}
	s.revoked = append(s.revoked,
		revocation{of: serialDigest(issuer, serial), issuer: s.issuerNumber(issuer), shard: shard, leaf: index, release: true})
	return nil
}

func shardIn(l *leaf.Leaf) (uint32, bool) {
	n, _ := l.Uint(leaf.TagShard)
	return uint32(n), n <= maxShard
}

// serialsAndCRLs checks, once all entries are read, serials against each other and CRLs against the revocations (P4).
func (v *verifier) serialsAndCRLs() error {
	s := v.s
	sort.Slice(s.serials, func(i, j int) bool {
		a, b := &s.serials[i], &s.serials[j]
		if c := bytes.Compare(a.of[:], b.of[:]); c != 0 {
			return c < 0
		}
		return a.intent < b.intent
	})

	var twice *Violation
	for i := 1; i < len(s.serials); i++ {
		if a, b := s.serials[i-1], s.serials[i]; a.of == b.of && (twice == nil || b.intent < twice.Index) {
			twice = &Violation{Index: b.intent, What: "its issuer had already used its serial"}
		}
	}

	if twice != nil {
		return twice
	}

	ends, err := v.orphansEnds()
	if err != nil {
		return err
	}

	sort.SliceStable(s.revoked, func(i, j int) bool { return bytes.Compare(s.revoked[i].of[:], s.revoked[j].of[:]) < 0 })
	for all := s.revoked; len(all) > 0; {
		n := 1
		for n < len(all) && all[n].of == all[0].of {
			n++
		}
		if err := v.replaySerial(all[:n], ends); err != nil {
			return err
		}
		all = all[n:]
	}

	return v.crls()
}

// replaySerial replays the history of one serial: a hold ends or is replaced by another reason; any other reason can be replaced only by a
// key compromise, and that only to give it a date, or an earlier date.
func (v *verifier) replaySerial(all []revocation, ends map[uint64]int64) error {
	known, found := v.s.find(all[0].of)
	first := all[0]
	revoked, from := false, 0 // since the last release
	var since int64           // the date of the compromise so far
	for i := range all {
		r := &all[i]
		r.until = ^uint64(0)
		r.by, r.ends = first.by, first.ends // a later revocation need not repeat these

		date := v.s.Terms[r.leaf].Since
		datesEarlier := date != 0 && (since == 0 || date < since)
		if datesEarlier {
			since = date
		}

		switch before := all[max(i-1, 0)]; {
		case r.release && (!revoked || !before.hold):
			return bad(r.leaf, "it ends a hold that does not exist")
		case r.release:
			for j := from; j < i; j++ {
				all[j].until = r.leaf
			}
			revoked, from = false, i+1
			continue
		case revoked && r.orphan > 0: // someone who had it requested its revocation earlier
			r.hold, r.compromise = before.hold, before.compromise
		case revoked && !before.hold && (before.compromise || !r.compromise) && !datesEarlier:
			return bad(r.leaf, "it revokes what entry %d already revoked", before.leaf)
		}

		revoked = true
		switch {
		case r.by && r.ends == 0:
			if is, ok := v.issuers[v.s.Issuers[r.issuer]]; ok {
				r.ends = is.cert.NotAfter.Unix()
			}
		case r.by:
			if found && known.ends != 0 && r.ends != known.ends {
				return bad(r.leaf, "it gives the wrong expiry time for a certificate that was issued here")
			}
		case !found:
			return bad(r.leaf, "it revokes what was never issued")
		case known.shard != r.shard:
			return bad(r.leaf, "it revokes in shard %d what is in shard %d", r.shard, known.shard)
		case known.ends != 0:
			r.ends = known.ends
		case r.orphan > 0:
			r.ends = ends[r.orphan-1]
		}
	}

	if revoked {
		v.report.Revocations++
	}

	return nil
}

// find returns the record of a reserved serial; s.serials is sorted, or has an index.
func (s *State) find(of digest16) (serialRecord, bool) {
	i, ok := s.serialAt[of]
	if s.serialAt == nil {
		i, ok = slices.BinarySearchFunc(s.serials, of, func(r serialRecord, of digest16) int { return bytes.Compare(r.of[:], of[:]) })
	}
	if !ok {
		return serialRecord{}, false
	}
	return s.serials[i], true
}

// orphansEnds reads the expiry times of orphans, certificates that may exist but were never released. The audit log does not say, so the
// exporter is trusted: it decides only whether such a serial may already be off a CRL.
func (v *verifier) orphansEnds() (map[uint64]int64, error) {
	out := map[uint64]int64{}
	r, err := v.f.Orphans()
	if err != nil {
		return nil, err
	}
	defer r.Close()

	for {
		intent, value, err := r.Next()
		if err == io.EOF {
			return out, nil
		}
		if err != nil {
			return nil, err
		}

		if len(value) == 8 {
			out[intent] = int64(binary.BigEndian.Uint64(value))
		}
	}
}

// crls checks the newest CRL of each issuer against the entries.
func (v *verifier) crls() error {
	s := v.s
	for hash, seen := range s.Certified {
		if _, here := v.byHash[hash]; here && seen {
			delete(v.byHash, hash)
		}
	}

	for _, i := range v.byHash {
		return bad(v.newest.size, "the certificate of issuer %.100q is in the export, but no entry records it", i.cert.Subject)
	}

	missing := map[leaf.Hash]recordedCRL{} // by their hashes
	for _, c := range s.CRLs {
		missing[c.Hash] = c
	}

	places := s.revocationsByShard()
	r, err := v.f.CRLs()
	if err != nil {
		return err
	}
	defer r.Close()

	for {
		_, der, err := r.Next()
		if err == io.EOF {
			break
		}
		if err != nil {
			return err
		}

		recorded, ok := missing[leaf.Sum(der)]
		if !ok {
			return v.strangeCRL(der)
		}
		delete(missing, recorded.Hash)
		if err := v.crl(der, recorded, places); err != nil {
			return err
		}
		v.report.CRLs++
	}

	var first *Violation
	for _, c := range missing {
		if slices.Contains(v.about.LeftOut, c.leftOut()) {
			v.report.MissingCRLs++
			v.report.Notes = append(v.report.Notes,
				"the newest CRL of issuer "+c.Issuer.String()+" is left out, as export.json says: it was not checked")
		} else if !c.Delta && (first == nil || c.Leaf < first.Index) { // delta CRLs may be discontinued
			first = &Violation{Index: c.Leaf, What: "it records the newest CRL of its issuer, which is not in the export"}
		}
	}

	if first != nil {
		return first
	}

	return nil
}

// leftOut is how export.json names a CRL that is newer than the checkpoint.
func (c recordedCRL) leftOut() string {
	text := "crl " + c.Issuer.String()
	if c.Shard > 0 {
		text += fmt.Sprintf(" %d", c.Shard)
	}
	if c.Delta {
		text = "delta " + text
	}
	return text
}

// revocationsByShard returns the revocations in the order of their shards, as numbers in s.revoked, which is sorted by serial.
func (s *State) revocationsByShard() []int {
	out := make([]int, len(s.revoked))
	for i := range out {
		out[i] = i
	}
	slices.SortStableFunc(out, func(a, b int) int { return comparePlace(&s.revoked[a], s.revoked[b].issuer, s.revoked[b].shard) })
	return out
}

// inShards returns the part of the result of revocationsByShard that is in a closed range of an issuer's shards.
func (s *State) inShards(places []int, issuer uint16, first, last uint32) []int {
	from := sort.Search(len(places), func(i int) bool { return comparePlace(&s.revoked[places[i]], issuer, first) >= 0 })
	to := sort.Search(len(places), func(i int) bool { return comparePlace(&s.revoked[places[i]], issuer, last) > 0 })
	return places[from:to]
}

func comparePlace(r *revocation, issuer uint16, shard uint32) int {
	return cmp.Or(cmp.Compare(r.issuer, issuer), cmp.Compare(r.shard, shard))
}

// strangeCRL finds the entry that an unexpected CRL should belong to.
func (v *verifier) strangeCRL(der []byte) error {
	c, err := readCRL(der)
	if err == nil {
		for spki, i := range v.issuers {
			if recorded, ok := v.s.CRLs[crlName(spki, c.shard, c.base != nil)]; ok && bytes.Equal(i.subject, c.issuer) {
				return bad(recorded.Leaf, "the CRL of its issuer in the export is not the one that it records")
			}
		}
	}
	return bad(v.newest.size, "a CRL in the export is not the newest that is recorded of any issuer")
}

// crl checks that a CRL is what its intent said, its issuer signed it, and it lists every unexpired revocation in its scope
// below the size that it covers, and nothing that was not revoked.
func (v *verifier) crl(der []byte, recorded recordedCRL, places []int) error {
	c, err := readCRL(der)
	if err != nil {
		return bad(recorded.Leaf, "its CRL: %v", err)
	}

	is, ok := v.issuers[recorded.Issuer]
	switch {
	case leaf.Sum(c.tbs) != recorded.TBS:
		return bad(recorded.Leaf, "its CRL is not what the intent said would be signed")
	case !sameNumber(c.number, recorded.Number) || c.this != int64(recorded.This) || (c.base != nil) != recorded.Delta ||
		recorded.Delta && !sameNumber(c.base, recorded.Base):
		return bad(recorded.Leaf, "its CRL has a different number, base or time from the intent")
	case c.named && c.shard != recorded.Shard || !c.named && recorded.Shard != 0:
		return bad(recorded.Leaf, "its CRL does not say that it is for shard %d", recorded.Shard)
	case !ok:
		return bad(recorded.Leaf, "the certificate of the CRL's issuer is not in the export")
	case !bytes.Equal(c.issuer, is.subject) || !c.verifiedBy(is.cert):
		return bad(recorded.Leaf, "its CRL is not signed by its issuer")
	}

	return v.checkCRLEntries(c, recorded, places)
}

func sameNumber(b []byte, n uint64) bool {
	return bytes.Equal(bytes.TrimLeft(b, "\x00"), bytes.TrimLeft(binary.BigEndian.AppendUint64(nil, n), "\x00"))
}

// listed is an entry of a CRL.
type listed struct {
	of digest16
	crlEntry
}

// showsCompromise reports whether both dates of the entry are the same, and no later than the date of a compromise.
func (l listed) showsCompromise(since int64) bool { return l.invalid == l.date && l.date <= since }

// checkCRLEntries checks the entries of a CRL against what was revoked when it was made.
func (v *verifier) checkCRLEntries(c crl, recorded recordedCRL, places []int) error {
	s := v.s
	var on []listed
	if err := c.entries(func(e crlEntry) {
		of := digest16{}
		if len(e.serial) <= 20 {
			of = serialDigest(recorded.Issuer, e.serial)
		}
		on = append(on, listed{of, e})
	}); err != nil {
		return bad(recorded.Leaf, "its CRL: %v", err)
	}

	slices.SortFunc(on, func(a, b listed) int { return bytes.Compare(a.of[:], b.of[:]) })

	// A CRL that names no shard covers all certificates of its issuer (RFC 5280 §5.2.5).
	issuer, shard := s.issuerNumber(recorded.Issuer), uint32(recorded.Shard)
	inScope := s.inShards(places, issuer, 0, maxShard)
	if c.named {
		inScope = slices.Concat(s.inShards(places, issuer, shard, shard), s.inShards(places, issuer, maxShard, maxShard))
	}

	lacks := ^uint64(0)
	for _, i := range inScope {
		r := &s.revoked[i]
		promised := s.Terms[r.leaf]
		if r.leaf >= recorded.Covers || r.until < recorded.Covers || r.leaf < recorded.Since || r.release || r.leaf >= lacks ||
			r.ends != 0 && max(r.ends, promised.ListedUntil) < c.this {
			continue
		}

		at, found := slices.BinarySearchFunc(on, r.of, func(l listed, of digest16) int { return bytes.Compare(l.of[:], of[:]) })
		switch {
		case !found || on[at].free:
			lacks = r.leaf
		case promised.Since != 0 && !on[at].showsCompromise(promised.Since):
			return bad(recorded.Leaf, "its CRL covers the compromise of entry %d and has another date for it", r.leaf)
		}
	}

	if lacks != ^uint64(0) {
		return bad(recorded.Leaf, "its CRL covers the revocation of entry %d and does not list it", lacks)
	}

	for _, l := range on {
		if !s.backsCRLEntry(l, recorded) {
			return bad(recorded.Leaf, "its CRL lists a serial that no entry revokes")
		}
		if l.invalid != 0 && !s.datesCompromise(l.of) {
			return bad(recorded.Leaf, "its CRL dates a compromise that no entry dates")
		}
	}

	return nil
}

// datesCompromise reports whether an entry dates the compromise of a serial. Without one, a date on a CRL would make the earlier
// signatures of a stolen key valid again.
func (s *State) datesCompromise(of digest16) bool {
	i, _ := slices.BinarySearchFunc(s.revoked, of, func(r revocation, of digest16) int { return bytes.Compare(r.of[:], of[:]) })
	for ; i < len(s.revoked) && s.revoked[i].of == of; i++ {
		if s.Terms[s.revoked[i].leaf].Since != 0 {
			return true
		}
	}
	return false
}

// backsCRLEntry reports whether a CRL entry is backed by an audit log entry: a revocation that had not ended, or the end of a hold.
func (s *State) backsCRLEntry(l listed, c recordedCRL) bool {
	i, _ := slices.BinarySearchFunc(s.revoked, l.of, func(r revocation, of digest16) int { return bytes.Compare(r.of[:], of[:]) })
	for ; i < len(s.revoked) && s.revoked[i].of == l.of; i++ {
		if r := s.revoked[i]; r.release == l.free && (l.free || r.until >= c.Covers) {
			return true
		}
	}
	return false
}
