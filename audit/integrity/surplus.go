package integrity

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"time"

	"chancery/audit"
	"chancery/audit/archive"
)

// An HSM that has signed more often than the audit log records was used outside the server; the difference is called a surplus. Each intent
// stands for between zero and max_attempts signatures, and its closing entry says how often each HSM was asked. So the log gives a lower
// and an upper bound on the signatures of each key on each token in any span of time.

// keyOnToken is what an HSM counts signatures for. The token "" stands for any token that may have the key.
type keyOnToken struct {
	token string
	key   [32]byte
}

// timeline is a running total over time.
type timeline struct {
	base uint64           // total of what has no exact time any more
	from int64            // base covers everything before this second
	at   map[int64]uint64 // by second
}

func (c *timeline) add(t time.Time, n uint64) {
	if sec := t.Unix(); sec < c.from {
		c.base += n
	} else if n > 0 {
		if c.at == nil {
			c.at = map[int64]uint64{}
		}
		c.at[sec] += n
	}
}

// upTo returns the total up to the second of t, inclusive or exclusive.
func (c *timeline) upTo(t time.Time, inclusive bool) uint64 {
	n := c.base
	end := t.Unix()
	if inclusive {
		end++
	}
	for sec, v := range c.at {
		if sec < end {
			n += v
		}
	}
	return n
}

// trim moves what happened before a time, or all, into the base.
func (c *timeline) trim(before time.Time, all bool) {
	c.from = before.Unix()
	for sec, v := range c.at {
		if all || sec < c.from {
			c.base += v
			delete(c.at, sec)
		}
	}
}

// useTimelines counts the uses of one key on one token. A signature is made at some time between its intent and its closing entry,
// so each count is kept by both times.
type useTimelines struct {
	begun, closed             timeline // how many signatures there can be
	surelyBegun, surelyClosed timeline // how many there must be
}

// Tally adds up what the audit log says about the uses of all keys.
type Tally struct {
	keep       time.Duration         // how long exact times are kept; 0: forever
	now        func() time.Time      // needed only with keep
	open       map[uint64]audit.Leaf // intents, by index
	uses       map[keyOnToken]*useTimelines
	token      map[string]string // serial of the token of each HSM or backup recipient, by name
	names      map[[32]byte]string
	purposes   map[[32]byte]audit.Purpose
	usedBefore map[[32]byte]bool  // keys that may have been used before this audit log knew them
	nodes      map[string]bool    // the nodes that have written intents
	lost       map[uint64]lostUse // by index of the intent
	exact      time.Time          // the tally has no exact times before this one
}

// lostUse is an intent that a crash left open: the audit log does not know how often it was tried.
type lostUse struct {
	key           [32]byte
	token         string // "": any
	begun, closed time.Time
	max           uint64
}

// mayFallInto reports whether signatures under the intent may be part of a count. skew is how far the HSM's clock may be off.
func (x lostUse) mayFallInto(c SignatureCount, skew time.Duration) bool {
	sameToken := x.token == "" || x.token == c.Token
	if x.key != c.Key || !sameToken {
		return false
	}

	beganAfter := x.begun.After(c.To.Add(skew))
	endedBefore := !c.From.IsZero() && x.closed.Before(c.From.Add(-skew))
	return !beganAfter && !endedBefore
}

// tallyKeep is how old a count may be to be compared to the second in a running server.
const tallyKeep = 2 * time.Hour

// NewTally returns a tally positioned before entry 0.
func NewTally() *Tally {
	return &Tally{
		open:       map[uint64]audit.Leaf{},
		uses:       map[keyOnToken]*useTimelines{},
		token:      map[string]string{},
		names:      map[[32]byte]string{},
		purposes:   map[[32]byte]audit.Purpose{},
		usedBefore: map[[32]byte]bool{},
		nodes:      map[string]bool{},
		lost:       map[uint64]lostUse{},
	}
}

// ReadTally adds up the entries below a size.
func ReadTally(ctx context.Context, r audit.Reader, size uint64) (*Tally, error) {
	t := NewTally()
	for from := uint64(0); from < size; from += verifyPage {
		err := r.Leaves(ctx, from, min(from+verifyPage, size), func(i uint64, b []byte) error {
			l, err := audit.DecodeLeaf(b)
			if err == nil {
				t.add(i, l)
			}
			return err
		})
		if err != nil {
			return nil, err
		}
	}

	return t, nil
}

// add counts the next entry.
func (t *Tally) add(index uint64, l audit.Leaf) {
	text := func(tag audit.Tag) string { b, _ := l.Get(tag); return string(b) }
	t.dropOldTimes(l.Time)

	switch l.Kind {
	case audit.KindGenesis:
		list, _ := l.Get(audit.TagCheckpointKeys)
		keys, _ := audit.ParseList(list)
		for _, spki := range keys {
			t.purposes[sha256.Sum256(spki)] = audit.PurposeCheckpoint
		}

	case audit.KindIntent:
		t.open[index] = l
		key, _ := l.Hash(audit.TagKey)
		purpose, _ := l.Uint(audit.TagPurpose)
		t.purposes[key] = audit.Purpose(purpose)
		t.nodes[text(audit.TagNode)] = true

	case audit.KindDone, audit.KindFailed, audit.KindOrphan:
		if in, ok := t.open[l.Closes]; ok {
			delete(t.open, l.Closes)
			t.addClosed(in, l)
		}

	case audit.KindEvent:
		switch l.Op {
		case audit.OpHSMAdd:
			t.token[text(audit.TagMember)] = text(audit.TagSerialNumber)
		case audit.OpBackup:
			if serial := text(audit.TagSerialNumber); serial != "" {
				t.token[text(audit.TagRecipient)] = serial
			}
		case audit.OpKeyGenerate, audit.OpKeyAdopt, audit.OpKeyImport, audit.OpRestore:
			if key, ok := l.Hash(audit.TagKey); ok {
				purpose, _ := l.Uint(audit.TagPurpose)
				t.names[key] = text(audit.TagKeyName)
				t.purposes[key] = audit.Purpose(purpose)
				t.usedBefore[key] = l.Op == audit.OpKeyAdopt || l.Op == audit.OpRestore
			}
		}

		// A ceremony recognizes an encryption key by computing its check value, which the HSM counts as a use.
		if key, _ := l.Hash(audit.TagKey); t.purposes[key] == audit.PurposeEncryption {
			t.usesOf("", key).begun.add(l.Time, 1)
			t.usesOf("", key).closed.add(l.Time, 1)
		}
	}
}

// tokens returns the tokens of the HSMs as they are now. The tally may be nil.
func (t *Tally) tokens() map[string]string {
	if t == nil {
		return nil
	}
	return maps.Clone(t.token)
}

// addArchived counts the entries that have left the database with an archive segment. It is called after the entries that stay have been
// added. before are the HSMs' tokens at the beginning of the segment.
func (t *Tally) addArchived(s archive.Summary, before map[string]string) {
	if t == nil {
		return
	}

	for _, a := range s.Attempts {
		token := t.token[a.Member]
		if earlier, known := before[a.Member]; known && earlier != token {
			token = "" // the HSM changed its token within the archive segment, so it may have been either token
		}
		u := t.usesOf(cmp.Or(a.Token, token), a.Key)
		u.begun.base += a.Count
		u.closed.base += a.Count
	}

	for _, node := range s.Nodes {
		t.nodes[node] = true
	}
}

// dropOldTimes drops the exact times that are too old at the date of a new entry.
func (t *Tally) dropOldTimes(date time.Time) {
	if t.keep == 0 {
		return
	}

	// If the clock has gone back beyond the exact times, all that is counted belongs to the past, whatever its date. Otherwise no
	// reading could be compared until the clock had caught up. An old date alone does not show that, because it may come from a
	// node that was frozen.
	back := date.Before(t.exact) && t.now().Before(t.exact)
	switch {
	case back:
		t.exact = date
	case date.Sub(t.exact) > t.keep+t.keep/8:
		t.exact = date.Add(-t.keep)
	default:
		return
	}

	for _, u := range t.uses {
		for _, c := range []*timeline{&u.begun, &u.closed, &u.surelyBegun, &u.surelyClosed} {
			c.trim(t.exact, back)
		}
	}
}

func (t *Tally) usesOf(token string, key [32]byte) *useTimelines {
	u := t.uses[keyOnToken{token, key}]
	if u == nil {
		u = &useTimelines{}
		t.uses[keyOnToken{token, key}] = u
	}
	return u
}

// perAttempt returns how many HSM operations an attempt stands for. An encryption key also computes its check value, which only the
// attempts of a batch include.
func perAttempt(in audit.Leaf) uint64 {
	if purpose, _ := in.Uint(audit.TagPurpose); audit.Purpose(purpose) == audit.PurposeEncryption && in.Op != audit.OpSeal {
		return 2
	}
	return 1
}

// addClosed adds the attempts that the closing entry l records for the intent in.
func (t *Tally) addClosed(in, l audit.Leaf) {
	if in.Time.After(l.Time) { // the clock went back meanwhile
		in.Time = l.Time
	}

	key, _ := in.Hash(audit.TagKey)
	list, _ := l.Get(audit.TagAttempts)
	as := audit.ParseAttempts(list)

	// An orphan without attempts was closed after a crash, so the audit log does not know how often the HSM was asked.
	if len(as) == 0 && l.Kind == audit.KindOrphan {
		n := maxAttempts(in) * perAttempt(in)
		pinned, _ := in.Get(audit.TagMember) // token serial number
		t.lost[l.Closes] = lostUse{key, string(pinned), in.Time, l.Time, n}
		return
	}

	for _, a := range as {
		token, known := t.token[a.HSM]
		if pinned, ok := in.Get(audit.TagMember); ok {
			token = string(pinned)
			known = true
		}
		if !known {
			token = "" // the HSM has not joined yet, so it may be any token
		}

		u := t.usesOf(token, key)
		u.begun.add(in.Time, uint64(a.Count)*perAttempt(in))
		u.closed.add(l.Time, uint64(a.Count)*perAttempt(in))

		// A signature is certain to be this token's only if the operation succeeded and no other HSM was asked.
		if l.Kind == audit.KindDone && len(as) == 1 {
			u.surelyBegun.add(in.Time, in.Messages())
			u.surelyClosed.add(l.Time, in.Messages())
		}
	}
}

// beforeSpan is what belongs to the time before the span of a count, and is subtracted from the upper and the lower bound.
type beforeSpan struct{ closed, surelyBegun uint64 }

// sumBefore sums up what ended, or surely began, before the span of a count.
func (t *Tally) sumBefore(c SignatureCount, skew time.Duration) (e beforeSpan) {
	for _, token := range []string{c.Token, ""} {
		if u := t.uses[keyOnToken{token, c.Key}]; u != nil && !c.From.IsZero() {
			e.closed += u.closed.upTo(c.From.Add(-skew), false)
			e.surelyBegun += u.surelyBegun.upTo(c.From.Add(skew), true)
		}
	}
	return e
}

// bounds returns the least and the most signatures that the audit log accounts for in the span of a count. The HSM's clock may be off by
// skew, so the span is widened for the upper bound and narrowed for the lower.
func (t *Tally) bounds(c SignatureCount, e beforeSpan, w WorkerJournals, skew time.Duration) (least, most uint64) {
	for _, token := range []string{c.Token, ""} {
		if u := t.uses[keyOnToken{token, c.Key}]; u != nil {
			most += u.begun.upTo(c.To.Add(skew), true)
			least += u.surelyClosed.upTo(c.To.Add(-skew), false)
		}
	}

	// An intent that is still open may have used all its attempts.
	for _, in := range t.open {
		key, _ := in.Hash(audit.TagKey)
		if key != c.Key || in.Time.After(c.To.Add(skew)) {
			continue
		}
		if token, pinned := in.Get(audit.TagMember); !pinned || string(token) == c.Token {
			most += maxAttempts(in) * perAttempt(in)
		}
	}

	least -= min(least, e.surelyBegun)
	most -= min(most, e.closed)

	// So may an intent that a crash left open, unless the workers' journals of all nodes are here and say how many it really used.
	_, journals := w.Exempt(c.Token, c.Key)
	for i, x := range t.lost {
		if !x.mayFallInto(c, skew) {
			continue
		}

		most += x.max
		if n, known := w.Under(c.Token, c.Key, i); known && t.coversAllNodes(journals) {
			if t.purposes[c.Key] == audit.PurposeEncryption { // journals do not count check values
				n *= 2
			}
			most -= x.max - min(x.max, n)
		}
	}

	return least, most
}

// coversAllNodes reports whether this number of journals for a token covers all nodes.
func (t *Tally) coversAllNodes(journals int) bool { return journals >= max(1, len(t.nodes)) }

// Lost returns the intents whose number of attempts the audit log does not know.
func (t *Tally) Lost() map[uint64]bool {
	out := make(map[uint64]bool, len(t.lost))
	for i := range t.lost {
		out[i] = true
	}
	return out
}

// WorkerJournals is what the workers say about the uses of keys. A worker is the process in front of an HSM, and writes a journal of its
// own before each signature.
type WorkerJournals interface {
	// Exempt reports how often a key was used without an intent, for checkpoints and probes, and how many journals of that
	// token there are: each node has its own.
	Exempt(token string, key [32]byte) (n uint64, journals int)
	// Under reports how often it was used under an intent that a crash left open, if that is known.
	Under(token string, key [32]byte, intent uint64) (n uint64, known bool)
}

// Comparison is a count checked against the audit log.
type Comparison struct {
	SignatureCount
	Name        string // the name of the key, "" if the audit log does not know it
	Least, Most uint64 // signatures that the audit log accounts for
	Surplus     bool   // the HSM made more
	Gap         bool   // it was not compared, but could be with other input
	Note        string // why the count was not compared, or what is odd; "" if nothing
}

func (c Comparison) String() string {
	name := "key " + c.Name
	if c.Name == "" {
		name = "an unknown key"
	}

	since := "since it was put there"
	if !c.From.IsZero() {
		since = "from " + c.From.UTC().Format(time.RFC3339)
	}

	s := fmt.Sprintf("%s (%x) on token %s: %d signatures %s to %s", name, c.Key, c.Token, c.Count, since, c.To.UTC().Format(time.RFC3339))
	switch {
	case c.Surplus:
		return fmt.Sprintf("%s, the audit log accounts for %d at most: %d were made outside it", s, c.Most, c.Count-c.Most)
	case c.Note != "":
		return s + ": " + c.Note
	}

	return s + ", all accounted for"
}

// Compare checks a count against the audit log. skew is how far the HSM's clock may be off.
func (t *Tally) Compare(c SignatureCount, w WorkerJournals, skew time.Duration) Comparison {
	return t.compare(c, t.sumBefore(c, skew), w, skew)
}

// compare is [Tally.Compare] with a given sum of what came before the span.
func (t *Tally) compare(c SignatureCount, e beforeSpan, w WorkerJournals, skew time.Duration) Comparison {
	out := Comparison{SignatureCount: c, Name: t.names[c.Key]}
	purpose, known := t.purposes[c.Key]
	if known && out.Name == "" {
		out.Name = purpose.String() // the checkpoint key of genesis
	}
	out.Least, out.Most = t.bounds(c, e, w, skew)

	switch {
	case !known:
		out.Note = "not compared: the audit log does not know the key, so nothing that this CA has issued comes from it"
		return out
	case purpose == audit.PurposeSecret:
		out.Note = "not compared: keys for secrets make no signatures"
		return out
	case t.usedBefore[c.Key] && c.From.IsZero():
		out.Note = "not compared: it was adopted or restored and may have signed before; give a count that starts later"
		out.Gap = true
		return out
	case purpose == audit.PurposeCheckpoint || purpose == audit.PurposeProbe:
		if !c.From.IsZero() {
			out.Note = "not compared: checkpoints and probes have no intents; a count since the key was put on the token is compared " +
				"with the worker's journal"
			return out
		}
		n, journals := w.Exempt(c.Token, c.Key)
		if !t.coversAllNodes(journals) {
			out.Note = fmt.Sprintf("not compared: %d nodes have signed, and the journals of %d of their workers are here",
				len(t.nodes), journals)
			out.Gap = true
			return out
		}

		// The workers' journals take the place of the intents.
		out.Most += n
	}

	switch {
	case c.Count > out.Most:
		out.Surplus = true
	case c.Count < out.Least:
		out.Note = fmt.Sprintf("the audit log records at least %d: the counter began later, or was reset", out.Least)
	}

	return out
}

// Uncounted returns the keys that the audit log knows to be used on tokens for which counts are given, without a count of their own.
func (t *Tally) Uncounted(counts []SignatureCount) (out []Comparison) {
	given := map[keyOnToken]bool{}
	tokens := map[string]bool{}
	for _, c := range counts {
		given[keyOnToken{c.Token, c.Key}] = true
		tokens[c.Token] = true
	}

	for u := range maps.Keys(t.uses) {
		leftOut := tokens[u.token] && !given[u]
		if leftOut && t.purposes[u.key] != audit.PurposeSecret {
			out = append(out, Comparison{Token: u.token, Key: u.key, Name: t.names[u.key]})
		}
	}

	slices.SortFunc(out, func(a, b Comparison) int {
		return cmp.Or(cmp.Compare(a.Token, b.Token), slices.Compare(a.Key[:], b.Key[:]))
	})
	return out
}

// CountsReading is a reading of the HSMs' counters, supplied to a running server.
type CountsReading struct {
	Counts         []SignatureCount
	WorkerJournals WorkerJournals
}

// surplusWatch compares counts with the audit log while the server runs. A surplus that was found stays: the log had recorded every
// legitimate signature before the HSM made it, so no later entry can explain it.
type surplusWatch struct {
	bases map[keyOnToken]countBase
	worst map[keyOnToken]Comparison // the largest surplus so far
	at    map[keyOnToken]time.Time  // of the last reading
}

// countBase is the first reading of a counter that did not begin with its key. Later readings are compared from there on.
type countBase struct {
	SignatureCount
	earlier beforeSpan
}

func newSurplusWatch() *surplusWatch {
	return &surplusWatch{map[keyOnToken]countBase{}, map[keyOnToken]Comparison{}, map[keyOnToken]time.Time{}}
}

// How many counters and surpluses are kept: anyone who writes the file of counts can invent any number.
const (
	maxCounters = 10_000
	maxSurplus  = 1_000
)

// watchSkew is how far the clocks of HSM and server may be apart in a running server.
const watchSkew = 5 * time.Second

// alarms compares the new counts and returns every surplus found so far.
func (w *surplusWatch) alarms(t *Tally, r CountsReading) []Alarm {
	given := map[keyOnToken]bool{}
	for _, c := range r.Counts {
		u := keyOnToken{c.Token, c.Key}
		if _, known := t.purposes[c.Key]; !known {
			continue // no artefact of this CA comes from it
		}
		given[u] = true
		if w.at[u].Equal(c.To) {
			continue
		}

		w.at[u] = c.To

		// A counter that began with its key is compared as a whole. Any other counter is compared from its first reading on.
		span := c
		var e beforeSpan
		if !c.From.IsZero() {
			base, ok := w.bases[u]
			continuesBase := base.From.Equal(c.From) && base.Count <= c.Count
			if !ok || !continuesBase {
				w.setBase(t, c)
				continue
			}

			span.Count = c.Count - base.Count
			span.From = base.To
			e = base.earlier
		}

		found := t.compare(span, e, r.WorkerJournals, watchSkew)
		if !found.Surplus {
			continue
		}

		was, seen := w.worst[u]
		hasGrown := seen && found.Count-found.Most > was.Count-was.Most
		hasRoom := !seen && len(w.worst) < maxSurplus
		if hasGrown || hasRoom {
			w.worst[u] = found
		}
	}

	// When there are very many counters, forget the counters that this reading lacks.
	for u := range w.at {
		if len(w.at) > maxCounters && !given[u] {
			delete(w.at, u)
			delete(w.bases, u)
		}
	}

	return w.found()
}

// setBase takes a reading as the first of a counter that is new, or was reset.
func (w *surplusWatch) setBase(t *Tally, c SignatureCount) {
	u := keyOnToken{c.Token, c.Key}
	delete(w.bases, u)

	// If the reading is too old to tell what the audit log had by then, the next reading becomes the first.
	if c.To.Add(-watchSkew).Before(t.exact) {
		return
	}

	from := c
	from.From = c.To
	w.bases[u] = countBase{c, t.sumBefore(from, watchSkew)}
	delete(w.worst, u)
}

// found returns an alarm for every surplus so far.
func (w *surplusWatch) found() (out []Alarm) {
	for _, c := range w.worst {
		out = append(out, Alarm{Promise: "surplus", Index: audit.NoIndex, What: c.String()})
	}
	slices.SortFunc(out, func(a, b Alarm) int { return cmp.Compare(a.What, b.What) })
	return out
}
