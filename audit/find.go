package audit

import (
	"bytes"
	"context"
	"encoding/hex"
	"slices"
	"strings"
	"time"
)

// Filter selects the operations of a search; zero fields are ignored.
type Filter struct {
	Op          Op
	Events      bool       // only events, and so no uses of a private key
	Outcome     Kind       // KindDone, KindFailed or KindOrphan: only operations with that outcome
	NoSelfTests bool       // leaves out the proofs that an HSM has a key
	Keys        [][32]byte // any of them: SHA-256 of the SPKI, DER
	HSM         string     // the HSM that the operation concerns
	Serial      []byte     // of a certificate
	Actor       string     // substring of the requester
	// ActedIn reports whether Actor took part in an entry that has no requester field, such as a vote; it may be nil.
	ActedIn func(*Leaf) bool
	Since   time.Time
	Until   time.Time
}

// Found is one operation: an intent with its closing entry, or an event.
type Found struct {
	Index uint64
	Leaf  Leaf // zero: its bytes are not a valid leaf
	Raw   []byte
	End   uint64 // index of its closing entry; NoIndex if none was seen
	Ended Kind   // kind of that closing entry
}

// FoundPage is what a search has found so far, newest first.
type FoundPage struct {
	Found  []Found
	Next   uint64 // entries below it were not inspected; 0: all were
	Looked uint64 // how many entries were inspected
}

// FindStorage is what a search reads.
type FindStorage interface {
	Leaves(ctx context.Context, from, to uint64, fn func(index uint64, leaf []byte) error) error
	// Events returns the events below an index, newest first: at most limit.
	Events(ctx context.Context, below uint64, limit int) ([]StoredLeaf, error)
}

// intentOps are the operations that begin with an intent, as a private key is used. All others except genesis are events.
var intentOps = []Op{
	OpGenesis, OpCertificate, OpCRL, OpOCSP, OpCMS, OpTimestamp, OpCode, OpKeyProof, OpSecret, OpRequest, OpDigest, OpOpenPGP,
	OpXML, OpSeal, OpDecrypt, OpDigestBatch, OpTimestampBatch, OpOCSPBatch, OpEnvelope, OpSSHUser, OpSSHHost,
}

// onlyEvents reports whether only events can match, of which there are far fewer.
func (f *Filter) onlyEvents() bool {
	if f.Events {
		return true
	}
	if f.Outcome != 0 { // only intents have an outcome
		return false
	}

	opIsEvent := f.Op != 0 && !slices.Contains(intentOps, f.Op)
	return opIsEvent || f.HSM != ""
}

// Matches reports whether an intent, an event or entry 0 is wanted.
func (f *Filter) Matches(l *Leaf) bool {
	// A search for an operation also finds its batched form.
	sameOp := l.Op == f.Op || batchOps[l.Op] == f.Op
	if f.Op != 0 && !sameOp || f.NoSelfTests && l.Op == OpKeyProof {
		return false
	}

	tooEarly := !f.Since.IsZero() && l.Time.Before(f.Since)
	tooLate := !f.Until.IsZero() && l.Time.After(f.Until)
	if tooEarly || tooLate {
		return false
	}

	if len(f.Keys) > 0 {
		if key, ok := l.Hash(TagKey); !ok || !slices.Contains(f.Keys, key) {
			return false
		}
	}

	if f.HSM != "" {
		hsm, _ := l.Get(TagMember)
		source, _ := l.Get(TagSource)
		if string(hsm) != f.HSM && string(source) != f.HSM {
			return false
		}
	}

	if f.Serial != nil {
		serial, _ := l.Get(TagSerial)

		// An SSH serial is decimal, but the digits that the user typed have been decoded as hex. Encoding them again undoes that.
		sshSerial, isSSH := l.Get(TagSSHSerial)
		sameSSHSerial := isSSH && string(sshSerial) == strings.TrimLeft(hex.EncodeToString(f.Serial), "0")
		if !bytes.Equal(serial, f.Serial) && !sameSSHSerial {
			return false
		}
	}

	if f.Actor != "" {
		actor, _ := l.Get(TagRequester)
		if uses, _ := l.Get(TagCallers); uses != nil {
			actor = uses
		}
		if !strings.Contains(strings.ToLower(string(actor)), strings.ToLower(f.Actor)) {
			return f.ActedIn != nil && f.ActedIn(l)
		}
	}

	return true
}

// findChunk is how many entries are read at once.
const findChunk = 512

// Find searches the entries before the index below, newest first, in an audit log that has size entries. It stops when it has found limit
// operations, when the timeout has passed, or when no older entry can match. The log is indexed only by position, and for events. So
// finding a rare, old entry takes several calls, each from the Next of the previous call.
func Find(ctx context.Context, st FindStorage, size, below uint64, f Filter, limit int, timeout time.Duration) (FoundPage, error) {
	s := search{st: st, size: size, filter: f, limit: limit, end: time.Now().Add(timeout), closed: map[uint64]Found{}}
	below = min(below, size)
	if !f.Until.IsZero() {
		at, err := IndexAfter(ctx, st, f.Until, below)
		if err != nil {
			return s.page, err
		}
		below = at
	}

	scan := s.scanAll
	if f.onlyEvents() {
		scan = s.scanEvents
	}

	err := scan(ctx, below)
	return s.page, err
}

// search is the state of one call of [Find].
type search struct {
	st     FindStorage
	size   uint64
	filter Filter
	limit  int
	end    time.Time
	closed map[uint64]Found // by intent: its closing entry
	page   FoundPage
}

// IndexAfter returns an index above all entries dated up to until, by binary search. Clocks occasionally go back a little, so it
// allows a minute of slack.
func IndexAfter(ctx context.Context, st FindStorage, until time.Time, size uint64) (uint64, error) {
	low, high := uint64(0), size
	for low < high {
		mid := low + (high-low)/2
		var at time.Time
		err := st.Leaves(ctx, mid, mid+1, func(_ uint64, leaf []byte) error {
			if l, err := DecodeLeaf(leaf); err == nil { // an undecodable entry counts as old
				at = l.Time
			}
			return nil
		})
		if err != nil {
			return 0, err
		}

		if at.After(until.Add(time.Minute)) {
			high = mid
		} else {
			low = mid + 1
		}
	}

	return low, nil
}

// visit inspects one entry, newest first, and reports whether to continue.
func (s *search) visit(index uint64, raw []byte) (more bool) {
	l, err := DecodeLeaf(raw)
	s.page.Looked++
	if err != nil { // every search must show an undecodable entry
		s.page.Found = append(s.page.Found, Found{Index: index, Raw: bytes.Clone(raw), End: NoIndex})
		return len(s.page.Found) < s.limit
	}

	// The search runs backwards, so a closing entry comes before its intent, and is remembered for it.
	if l.Closes != NoIndex {
		s.closed[l.Closes] = Found{Index: index, Ended: l.Kind}
		return true
	}

	// Entries are only roughly in order of time, so the search ends a minute before Since.
	if !s.filter.Since.IsZero() && l.Time.Before(s.filter.Since.Add(-time.Minute)) {
		s.page.Next = 0
		return false
	}
	if !s.filter.Matches(&l) {
		return true
	}

	found := Found{Index: index, Leaf: l, Raw: bytes.Clone(raw), End: NoIndex}
	if end, ok := s.closed[index]; ok {
		found.End = end.Index
		found.Ended = end.Ended
	}
	if s.filter.Outcome != 0 && found.Ended != s.filter.Outcome {
		return true
	}

	s.page.Found = append(s.page.Found, found)
	return len(s.page.Found) < s.limit
}

// scanAll goes through every entry below an index.
func (s *search) scanAll(ctx context.Context, below uint64) error {
	// The closing entries of the newest intents may lie just above the range that is searched.
	err := s.st.Leaves(ctx, below, min(s.size, below+findChunk), func(index uint64, leaf []byte) error {
		if l, err := DecodeLeaf(leaf); err == nil && l.Closes != NoIndex {
			s.closed[l.Closes] = Found{Index: index, Ended: l.Kind}
		}
		return nil
	})
	if err != nil {
		return err
	}

	for to := below; to > 0; {
		from := to - min(to, findChunk)
		chunk := make([][]byte, 0, findChunk)
		if err := s.st.Leaves(ctx, from, to, func(_ uint64, leaf []byte) error {
			chunk = append(chunk, bytes.Clone(leaf))
			return nil
		}); err != nil {
			return err
		}

		for i, leaf := range slices.Backward(chunk) {
			s.page.Next = from + uint64(i)
			if !s.visit(from+uint64(i), leaf) {
				return nil
			}
		}

		to = from
		if time.Now().After(s.end) {
			return nil
		}
	}

	return nil
}

// scanEvents goes through the events below an index.
func (s *search) scanEvents(ctx context.Context, below uint64) error {
	for {
		chunk, err := s.st.Events(ctx, below, findChunk)
		if err != nil {
			return err
		}

		for _, l := range chunk {
			below = l.Index
			s.page.Next = l.Index
			if !s.visit(l.Index, l.Bytes) {
				return nil
			}
		}

		if len(chunk) < findChunk {
			s.page.Next = 0
			return nil
		}
		if time.Now().After(s.end) {
			return nil
		}
	}
}
