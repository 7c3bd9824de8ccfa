package evidence

import (
	"bytes"
	"cmp"
	"encoding/hex"
	"maps"
	"slices"
	"strings"
	"time"

	"chancery/verifier/check"
	"chancery/verifier/leaf"
)

// signatures lists each use of a key in the period, and adds them up for each key.
type signatures struct {
	list  *table
	byKey *table

	keys *keys
	open map[uint64]use // by the index of the intent
}

// use is an intent of the period.
type use struct {
	entry     uint64
	time      time.Time
	key       *key
	op        leaf.Op
	count     uint64 // one intent may announce many uses
	requester string
	serial    string
	address   string
	profile   string
	linter    string
}

// outcomes counts the uses of one key.
type outcomes struct {
	all, done, failed, unknown, open uint64

	byKind map[string]uint64
}

func newSignatures(open opener, keys *keys, personalData bool) *signatures {
	columns := []string{"Entry", "Time (UTC)", "Key", "Kind", "Uses", "Requester", "Outcome", "Outcome's entry", "HSM", "Serial number",
		"SHA-256 of the result"}
	if personalData {
		columns = append(columns, "Client address")
	}

	return &signatures{
		list: open("signatures", columns...),
		byKey: open("signatures-by-key",
			"Key", "Purpose", "Uses", "Kinds", "Done", "Failed", "Unknown", "In progress", "Accounted for", "Remarks"),
		keys: keys,
		open: map[uint64]use{},
	}
}

// kinds names what an operation uses a key for, where its own name does not say so.
var kinds = map[leaf.Op]string{
	leaf.OpCRL:            "CRL",
	leaf.OpOCSP:           "OCSP response",
	leaf.OpOCSPBatch:      "OCSP response",
	leaf.OpCMS:            "CMS signature",
	leaf.OpCode:           "code signature",
	leaf.OpXML:            "XML signature",
	leaf.OpOpenPGP:        "OpenPGP signature",
	leaf.OpDigest:         "signature of a digest",
	leaf.OpDigestBatch:    "signature of a digest",
	leaf.OpTimestampBatch: "timestamp",
	leaf.OpKeyProof:       "self-test",
	leaf.OpRequest:        "certificate request",
	leaf.OpSecret:         "derived secret",
	leaf.OpSeal:           "encryption or decryption",
	leaf.OpDecrypt:        "RSA decryption",
	leaf.OpEnvelope:       "SCEP message",
	leaf.OpSSHUser:        "SSH user certificate",
	leaf.OpSSHHost:        "SSH host certificate",
}

func kindOf(op leaf.Op) string { return cmp.Or(kinds[op], op.String()) }

func (s *signatures) begin(e check.Entry) {
	l := e.Leaf
	u := use{
		entry:     e.Index,
		time:      timeOf(l),
		key:       s.keys.of(l),
		op:        l.Op,
		count:     e.Uses,
		requester: requestersOf(l),
		serial:    hex.EncodeToString(l.Get(leaf.TagSerial)),
		address:   e.Address,
		linter:    fact(e.Evidence, "linter"),
	}
	u.profile, _, _ = strings.Cut(fact(e.Evidence, "profile"), " ")

	// As a bare number, a spreadsheet would round it.
	if serial := l.Text(leaf.TagSSHSerial); serial != "" {
		u.serial = "SSH " + serial
	}

	u.key.uses.all += u.count
	u.key.uses.byKind[kindOf(u.op)] += u.count
	s.open[e.Index] = u
}

// requestersOf returns who has asked for an intent. A batch lists its callers, each with what they did.
func requestersOf(l *leaf.Leaf) string {
	if l.Op.SubjectSize() == 0 {
		return l.Text(leaf.TagRequester)
	}

	items, _ := leaf.List(l.Get(leaf.TagCallers)) // The entry was checked.
	callers := make([]string, len(items))
	for i, item := range items {
		action, requester, _ := strings.Cut(string(item), " ")
		callers[i] = requester + " (" + action + ")"
	}
	return list(callers)
}

// fact returns the first value of a name in a record of evidence, which has a line "name value" for each fact.
func fact(record []byte, name string) string {
	_, rest, _ := bytes.Cut(record, []byte("\n"+name+" "))
	value, _, _ := bytes.Cut(rest, []byte("\n"))
	return string(value)
}

// end records an outcome, and reports whether its intent is in the period.
func (s *signatures) end(e check.Entry) (use, bool) {
	l := e.Leaf
	u, inPeriod := s.open[l.Closes]
	if !inPeriod {
		return use{}, false
	}
	delete(s.open, l.Closes)

	var outcome string
	switch {
	case l.Kind == leaf.Done:
		outcome = "done"
		u.key.uses.done += u.count
	case e.IsDiscardedCRL():
		outcome = "discarded"
		u.key.uses.failed += u.count
	case l.Kind == leaf.Failed:
		outcome = "failed"
		u.key.uses.failed += u.count
	default:
		outcome = "unknown"
		u.key.uses.unknown += u.count
	}

	s.addRow(u, outcome, number(e.Index), hsmsOf(l), hex.EncodeToString(l.Get(leaf.TagArtefact)))
	return u, true
}

// hsmsOf lists the HSMs that were asked. The field has a name and a count for each.
func hsmsOf(l *leaf.Leaf) string {
	items, _ := leaf.List(l.Get(leaf.TagAttempts)) // A list that cannot be read gives an empty cell.
	var names []string
	for i := 0; i < len(items); i += 2 {
		names = append(names, string(items[i]))
	}
	return list(names)
}

func (s *signatures) addRow(u use, outcome, closedBy, hsm, result string) {
	s.list.add(number(u.entry), timeText(u.time), u.key.name, kindOf(u.op), number(u.count), u.requester, outcome, closedBy, hsm,
		u.serial, result, u.address)
}

// finish writes the uses that have no outcome yet, and the row of each key. commonGaps concern all keys.
func (s *signatures) finish(commonGaps Gaps) []KeySummary {
	for _, index := range slices.Sorted(maps.Keys(s.open)) {
		u := s.open[index]
		u.key.uses.open += u.count
		s.addRow(u, "in progress", "", "", "")
	}

	var summaries []KeySummary
	for _, k := range s.keys.inPeriod() {
		n := k.uses
		gaps := append(gapsOf(k), commonGaps...)

		verdict := "yes"
		remarks := gaps.String()
		switch {
		case len(gaps) > 0:
			verdict = "NO"
		case k.onlyCounted():
			verdict = "only counted"
			remarks = "its other signatures have no entries: see hsms.csv"
		case n.failed > 0:
			remarks = "only the server says that the failed uses released no signature"
		case k.cameFromOutside:
			remarks = "it was not generated under this log, which cannot tell whether there are other copies"
		}

		s.byKey.add(k.name, k.purpose, number(n.all), n.kinds(), number(n.done), number(n.failed), number(n.unknown), number(n.open),
			verdict, remarks)

		summary := KeySummary{Name: visible(k.name), Uses: n.all, Failed: n.failed, OnlyCounted: k.onlyCounted(), Gaps: gaps}
		summary.SelfTests = n.byKind[kindOf(leaf.OpKeyProof)]
		summaries = append(summaries, summary)
	}

	return summaries
}

func (n outcomes) kinds() string {
	var parts []string
	for _, kind := range slices.Sorted(maps.Keys(n.byKind)) {
		parts = append(parts, kind+": "+number(n.byKind[kind]))
	}
	return list(parts)
}
