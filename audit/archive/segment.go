package archive

import (
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"chancery/audit"
)

// Block is the number of entries below one full tile of level 1. A segment never crosses the boundary between two blocks.
const Block = audit.TileWidth * audit.TileWidth

// Hash is a SHA-256 value, in JSON as hex.
type Hash [32]byte

// MarshalText implements [encoding.TextMarshaler].
func (h Hash) MarshalText() ([]byte, error) { return hex.AppendEncode(nil, h[:]), nil }

// UnmarshalText implements [encoding.TextUnmarshaler].
func (h *Hash) UnmarshalText(text []byte) error {
	if len(text) != hex.EncodedLen(len(h)) {
		return fmt.Errorf("a digest has %d hex digits, not %d", hex.EncodedLen(len(h)), len(text))
	}
	_, err := hex.Decode(h[:], text)
	return err
}

// Record describes a segment. The segment's entry in the audit log commits to it, and through Sums to every file but the personal values.
type Record struct {
	Version int    `json:"version"`
	From    uint64 `json:"from"`
	To      uint64 `json:"to"` // the first entry after it
	Folder  string `json:"folder"`
	Sums    Hash   `json:"sums"` // digest of SHA256SUMS, which lists the digests of the other files
	// Certificates that expired before the day of the Horizon may have left the database. It is no later than the latest
	// [Summary.Last] so far, and unlike the clock it never goes back.
	Horizon time.Time `json:"horizon"`
	Summary Summary   `json:"summary"`
}

// Version is the version of the records that this program writes and reads.
const Version = 1

// Summary is what the sweeper needs to know of a segment. It follows from the segment's contents alone.
type Summary struct {
	Last     time.Time  `json:"last"`      // date of the last entry
	Kept     []uint64   `json:"kept"`      // entries that stay in the database, ascending
	KeptHash Hash       `json:"kept_hash"` // over their indexes and leaf hashes
	Expiring []Expiring `json:"expiring"`  // the certificates of the entries that leave, by ascending day
	Attempts []Attempts `json:"attempts"`  // of the entries that leave
	Nodes    []string   `json:"nodes"`     // the nodes that wrote intents
	Vouching []string   `json:"vouching"`  // signed checkpoints that may be the first to cover a new checkpoint key
	Subjects []int64    `json:"subjects"`  // the smallest and the largest number in the index of uses, if it has any
}

// Keeps reports whether an entry stays in the database.
func (s Summary) Keeps(index uint64) bool {
	_, found := slices.BinarySearch(s.Kept, index)
	return found
}

// KeptHasher computes [Summary.KeptHash].
type KeptHasher struct{ items []byte }

// Add takes the next entry that stays.
func (k *KeptHasher) Add(index uint64, leaf []byte) {
	h := audit.LeafHash(leaf)
	k.items = append(binary.BigEndian.AppendUint64(k.items, index), h[:]...)
}

// Sum returns the hash over the entries so far.
func (k *KeptHasher) Sum() Hash { return audit.Digest("archive-kept", k.items) }

// Expiring stands for the certificates of a segment that expire on one day.
type Expiring struct {
	Day  int64 `json:"day"` // see [Day]
	Hash Hash  `json:"hash"`
}

// Day returns the number of a day since 1970, in UTC.
func Day(t time.Time) int64 { return t.Unix() / secondsPerDay }

// DayBegins returns the first moment of the day of a time.
func DayBegins(t time.Time) time.Time { return time.Unix(Day(t)*secondsPerDay, 0).UTC() }

const secondsPerDay = 24 * 60 * 60

// Attempts says how often an HSM was asked to use a key.
type Attempts struct {
	Key    Hash   `json:"key"`
	Member string `json:"member"`
	Token  string `json:"token,omitempty"` // its serial number, if the intents name it
	Count  uint64 `json:"count"`
}

// Segment is an archived part of the audit log, as the database has it.
type Segment struct {
	Record
	Raw      []byte // the record as its entry commits to it
	Entry    uint64 // index of that entry
	Cleared  bool   // the rows that leave with its entries have been deleted
	Personal Personal
}

// ParseRecord reads [Segment.Raw].
func ParseRecord(raw []byte) (Record, error) {
	var r Record
	if err := json.Unmarshal(raw, &r); err != nil {
		return r, fmt.Errorf("%w: the record of an archive segment: %w", audit.ErrTampered, err)
	}
	if r.Version != Version {
		return r, fmt.Errorf("%w: the archive has a segment of version %d; run a newer version of Chancery", audit.ErrSchema, r.Version)
	}

	// The record comes from the database, and its folder becomes part of a path, so the name must have the exact form.
	if !r.hasValidRange() || !folderName.MatchString(r.Folder) {
		return r, fmt.Errorf("%w: the record of the archive segment from entry %d is malformed", audit.ErrTampered, r.From)
	}

	return r, nil
}

// hasValidRange reports whether the segment consists of one or more whole tiles within one block.
func (r Record) hasValidRange() bool {
	if r.From >= r.To || r.To >= audit.AllEntries {
		return false
	}

	wholeTiles := r.From%audit.TileWidth == 0 && r.To%audit.TileWidth == 0
	oneBlock := r.From/Block == (r.To-1)/Block
	return wholeTiles && oneBlock
}

func (r Record) String() string { return fmt.Sprintf("entries %d to %d", r.From, r.To-1) }

// Announce returns the entry that makes a segment exist, and the row that commits with it.
func (r Record) Announce() (audit.Entry, Put, error) {
	raw, err := json.Marshal(r)
	if err != nil {
		return audit.Entry{}, Put{}, fmt.Errorf("encoding the record of an archive segment: %w", err)
	}
	var f audit.Fields
	f.Uint64(audit.TagCovers, r.To)
	f.Uint64(audit.TagCount, r.To-r.From)
	f.Hash(audit.TagManifest, r.Sums)
	f.Hash(audit.TagSubject, audit.Digest("archive", raw))
	return audit.Event(audit.OpArchive, f), Put{From: r.From, To: r.To, Raw: raw}, nil
}

// Announced returns the first entry of the segment that an entry of [audit.OpArchive] names, and the first entry after it.
func Announced(l audit.Leaf) (from, to uint64) {
	to, _ = l.Uint(audit.TagCovers)
	count, _ := l.Uint(audit.TagCount)
	return to - count, to
}

// AnnouncedBy reports whether an entry commits to the segment.
func (s Segment) AnnouncedBy(l audit.Leaf) bool {
	if from, to := Announced(l); from != s.From || to != s.To {
		return false
	}

	digest, _ := l.Hash(audit.TagSubject)
	sums, _ := l.Hash(audit.TagManifest)
	isAnnouncement := l.Kind == audit.KindEvent && l.Op == audit.OpArchive
	commitsToRecord := digest == audit.Digest("archive", s.Raw) && sums == s.Sums
	return isAnnouncement && commitsToRecord
}
