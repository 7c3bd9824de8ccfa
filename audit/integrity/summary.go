package integrity

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"hash"
	"maps"
	"slices"
	"strings"

	"chancery/audit"
	"chancery/audit/archive"
	"chancery/internal/certfile"
)

// The summary of an archive segment is part of the format: every later version must compute the same from the same contents.

// segment is the decoded contents of an archive segment.
type segment struct {
	*archive.Contents
	leaves []audit.Leaf
	closer map[uint64]uint64   // index of the closing entry, by index of the intent
	certs  map[uint64]Artefact // by index of the done entry
	kept   map[uint64]bool     // the entries that stay in the database
}

func (s *segment) leaf(index uint64) audit.Leaf { return s.leaves[index-s.From] }

// Summarize checks that the certificates and the evidence of an archive segment match what its entries record, and returns its summary. It
// needs no other entries. A contradiction is a [*audit.Violation].
func Summarize(c *archive.Contents) (archive.Summary, error) {
	s, err := decodeSegment(c)
	if err != nil {
		return archive.Summary{}, err
	}
	if err := s.checkRecorded(); err != nil {
		return archive.Summary{}, withPromise("P3", err)
	}

	s.chooseKept()
	sum := archive.Summary{Last: s.leaf(c.To() - 1).Time.UTC(), Kept: slices.Sorted(maps.Keys(s.kept))}
	var kept archive.KeptHasher
	for _, index := range sum.Kept {
		kept.Add(index, c.Leaves[index-c.From])
	}

	sum.KeptHash = kept.Sum()
	days := expiringHashes{}
	for _, cert := range c.Certificates {
		if !s.kept[cert.Done] {
			days.add(s.certs[cert.Done])
		}
	}

	sum.Expiring = days.sums()
	sum.Attempts, sum.Nodes = s.attempts()
	sum.Vouching = s.vouching()
	index, err := c.Index()
	if len(index) > 0 {
		sum.Subjects = []int64{index[0].Subject, index[len(index)-1].Subject}
	}

	return sum, err
}

// decodeSegment decodes the entries of an archive segment, and pairs them with their intents and certificates.
func decodeSegment(c *archive.Contents) (*segment, error) {
	s := &segment{Contents: c, closer: map[uint64]uint64{}, certs: map[uint64]Artefact{}, kept: map[uint64]bool{}}
	for i, raw := range c.Leaves {
		index := c.From + uint64(i)
		l, err := audit.DecodeLeaf(raw)
		if err != nil {
			return nil, violate(index, "%v", err)
		}
		s.leaves = append(s.leaves, l)
		if l.Closes == audit.NoIndex {
			continue
		}

		if !s.mayClose(index, l.Closes) {
			return nil, withPromise("P1", violate(index, "it closes %d, which is not an open intent", l.Closes))
		}
		s.closer[l.Closes] = index
	}

	for _, cert := range c.Certificates {
		if err := putUnique(s.certs, cert.Done, archivedArtefact(cert)); err != nil {
			return nil, err
		}
	}

	return s, nil
}

// mayClose reports whether the entry at index can be the closing entry of intent, as far as this archive segment shows.
func (s *segment) mayClose(index, intent uint64) bool {
	_, closedAlready := s.closer[intent]
	if closedAlready || intent >= index {
		return false
	}

	inEarlierSegment := intent < s.From
	return inEarlierSegment || s.leaf(intent).Kind == audit.KindIntent
}

// archivedArtefact describes an archived certificate as the database's row would.
func archivedArtefact(c archive.Certificate) Artefact {
	a := Artefact{Done: c.Done, Intent: c.Intent, Issuer: c.Issuer, Requester: c.Requester, Hash: sha256.Sum256(c.DER), Odd: "der"}
	parsed, err := certfile.Parse(c.DER)
	if err != nil {
		return a
	}

	a.Odd = ""
	a.Serial = parsed.SerialNumber.Bytes()
	if hex.EncodeToString(a.Serial) != c.Serial {
		a.Odd = "serial"
	}

	a.TBS = sha256.Sum256(parsed.RawTBSCertificate)
	a.Shard = audit.ShardOf(parsed)
	a.NotAfter = parsed.NotAfter
	a.CA = parsed.IsCA
	a.Brief = IsBriefCA(parsed)
	return a
}

// checkRecorded checks certificates and evidence against the entries.
func (s *segment) checkRecorded() error {
	evidence := map[uint64][]byte{}
	for _, e := range s.Evidence {
		evidence[e.Index] = e.Value
	}

	unclaimed := maps.Clone(s.certs)
	for i, l := range s.leaves {
		index := s.From + uint64(i)
		digest, _ := l.Hash(audit.TagEvidence)
		record, stored := evidence[index]
		mustMatch := stored || l.KeepsEvidence()
		if mustMatch && audit.EvidenceDigest(record) != digest {
			return violate(index, "the evidence that it relies on is missing, or is not what is stored for it")
		}
		if l.Kind != audit.KindDone || l.Op != audit.OpCertificate {
			continue
		}

		a, there := unclaimed[index]
		artefact, _ := l.Hash(audit.TagArtefact)
		matchesDone := a.Hash == artefact && a.Intent == l.Closes
		if !there || !matchesDone {
			return violate(index, "the certificate that it records is missing, or is not what is stored for it")
		}

		delete(unclaimed, index)
		if l.Closes < s.From { // its intent is in an earlier archive segment
			continue
		}
		if err := checkArtefact(index, l, s.leaf(l.Closes), a); err != nil {
			return err
		}
	}

	for done := range unclaimed {
		return violate(done, "a certificate names it as its done leaf, which it is not")
	}

	return nil
}

// chooseKept finds the entries that stay in the database, because the state of the CA follows from them. An intent and its
// closing entry stay or leave together.
func (s *segment) chooseKept() {
	keep := func(intent uint64) {
		s.kept[intent] = true
		if closer, closed := s.closer[intent]; closed {
			s.kept[closer] = true
		}
	}

	lastBegun := map[crlKey]uint64{} // index of the last intent of each CRL
	lastMade := map[crlKey]uint64{}  // index of its last done entry
	for i, l := range s.leaves {
		index := s.From + uint64(i)

		// Genesis and the events stay, except for counts. So does an entry that closes an intent of an earlier archive segment.
		if l.Kind != audit.KindIntent {
			housekeeping := l.Op == audit.OpCounts || l.Op == audit.OpRefusals
			changesState := l.Closes == audit.NoIndex && !housekeeping
			if changesState || l.Closes < s.From {
				s.kept[index] = true
			}
			continue
		}

		// An intent stays if it is still open, has a grant, became an orphan (which revokes its serial), or made a CA.
		closer, closed := s.closer[index]
		_, granted := l.Get(audit.TagGrant)
		switch {
		case !closed, granted:
			keep(index)
		case s.leaf(closer).Kind == audit.KindOrphan, s.certs[closer].CA:
			keep(index)
		}

		if scope, numbered := scopeOf(l); numbered && l.Op == audit.OpCRL {
			issuer, _ := l.Hash(audit.TagIssuer)
			k := crlKey{issuer, scope.Shard, scope.Base != nil}
			lastBegun[k] = index
			if closed && s.leaf(closer).Kind == audit.KindDone {
				lastMade[k] = max(lastMade[k], closer)
			}
		}
	}

	// Opening the audit log reads the entry before the generation of each checkpoint key, and must not need the archive. The last entry of
	// a segment stays too, because the next segment may begin with such a generation.
	for index := s.From; index < s.To(); index++ {
		if index+1 < s.To() && !generatesCheckpointKey(s.leaf(index+1)) {
			continue
		}
		if closes := s.leaf(index).Closes; closes == audit.NoIndex {
			keep(index)
		} else if closes >= s.From {
			keep(closes)
		}
	}

	// Later CRLs are checked against the last CRLs of each shard.
	for _, intent := range lastBegun {
		keep(intent)
	}
	for _, done := range lastMade {
		keep(s.leaf(done).Closes)
	}
}

// attempts counts how often the entries that leave have asked the HSMs to sign, as [Tally.addClosed] does.
func (s *segment) attempts() (all []archive.Attempts, nodes []string) {
	counts := map[archive.Attempts]uint64{}
	for intent, closer := range s.closer {
		if s.kept[closer] {
			continue
		}

		in := s.leaf(intent)
		key, _ := in.Hash(audit.TagKey)
		token, _ := in.Get(audit.TagMember)
		list, _ := s.leaf(closer).Get(audit.TagAttempts)
		for _, a := range audit.ParseAttempts(list) {
			counts[archive.Attempts{Key: key, Member: a.HSM, Token: string(token)}] += uint64(a.Count) * perAttempt(in)
		}

		if node, _ := in.Get(audit.TagNode); !slices.Contains(nodes, string(node)) {
			nodes = append(nodes, string(node))
		}
	}

	for a, n := range counts {
		a.Count = n
		all = append(all, a)
	}

	slices.SortFunc(all, func(a, b archive.Attempts) int {
		return cmp.Or(bytes.Compare(a.Key[:], b.Key[:]), cmp.Compare(a.Member, b.Member), cmp.Compare(a.Token, b.Token))
	})
	slices.Sort(nodes)
	return all, nodes
}

func generatesCheckpointKey(l audit.Leaf) bool {
	purpose, _ := l.Uint(audit.TagPurpose)
	return l.Op == audit.OpKeyGenerate && audit.Purpose(purpose) == audit.PurposeCheckpoint
}

// vouching returns the checkpoints that may be needed for a checkpoint key to count: the first after each generation of such a key, and the
// first of the archive segment, in case an earlier segment ended with such a generation.
func (s *segment) vouching() (notes []string) {
	next := s.From
	wanted := true
	for _, note := range s.Checkpoints {
		for size := min(sizeOfNote(note), s.To()); next < size; next++ {
			wanted = wanted || generatesCheckpointKey(s.leaf(next))
		}
		if wanted {
			notes = append(notes, note)
		}
		wanted = false
	}

	return notes
}

// expiringHashes are the hashes over certificates by the day on which they expire.
type expiringHashes map[int64]hash.Hash

func (e expiringHashes) add(a Artefact) {
	day := archive.Day(a.NotAfter)
	if e[day] == nil {
		e[day] = sha256.New()
	}
	item := binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, a.Done), a.Intent)
	serial := sha256.Sum256(a.Serial)
	requester := sha256.Sum256([]byte(audit.Text(a.Requester, 1024)))
	e[day].Write(slices.Concat(item, a.Issuer[:], a.Hash[:], serial[:], requester[:]))
}

func (e expiringHashes) sums() (out []archive.Expiring) {
	for _, day := range slices.Sorted(maps.Keys(e)) {
		out = append(out, archive.Expiring{Day: day, Hash: archive.Hash(e[day].Sum(nil))})
	}
	return out
}

// CheckCopy checks a segment that was read from the archive. Its entries must hash to the tree of an audit log that has size entries, and
// its record must have the summary that follows from its contents.
func CheckCopy(ctx context.Context, tree audit.Reader, size uint64, r archive.Record, c *archive.Contents) error {
	for _, t := range c.Tiles() {
		root, err := audit.TileRoot(ctx, tree, size, t.N)
		if err != nil {
			return err
		}
		if root != t.Root() {
			return violate(t.N*audit.TileWidth, "the copy of the %d entries from here on does not hash to the tree", audit.TileWidth)
		}
	}

	sum, err := Summarize(c)
	if err != nil {
		return err
	}

	have, err := json.Marshal(sum)
	if err != nil {
		return fmt.Errorf("encoding the summary of an archive segment: %w", err)
	}
	if want, _ := json.Marshal(r.Summary); !bytes.Equal(have, want) {
		return violate(r.From, "the summary of the archived %s is not what the archive has", r)
	}

	// The sweeper lets these checkpoints vouch for keys without comparing their roots, so that is done here.
	for _, note := range sum.Vouching {
		origin, _, _ := strings.Cut(note, "\n")
		ours, err := audit.Continues(ctx, tree, size, origin, note)
		if err != nil {
			return err
		}
		if !ours {
			return violate(r.From, "the archived %s have a checkpoint of other entries", r)
		}
	}

	return nil
}
