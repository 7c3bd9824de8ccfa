package evidence

import (
	"bytes"
	"cmp"
	"crypto/ecdsa"
	"crypto/x509"
	"encoding/json/v2"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"chancery/verifier/check"
	"chancery/verifier/folder"
	"chancery/verifier/leaf"
)

// signers reads the reports in which each signer compares its own key uses with the log (docs/reference/encodings.md#signer-reports).
//
// A bad report is an incident and not a violation. It stays in the log permanently, and would otherwise prevent all later evidence.
type signers struct {
	list      *table
	incidents *incidents

	span   span
	log    *folder.Folder
	newest check.Checkpoint

	byFingerprint map[string]*signer
}

type signer struct {
	fingerprint, node string

	last      statement // the newest up to the end of the period
	lastEntry uint64    // of its last report in the period; 0: there is none
	seen      map[alarmID]bool
	otherLogs []otherLog

	// These count the period only.
	confirmed, alarms, listedAlarms uint64
}

// statement is what a signer has signed. Its counters begin at the signer's installation.
type statement struct {
	Ledger     string    `json:"ledger"`
	Time       time.Time `json:"time"`
	Size       uint64    `json:"size"`
	Root       []byte    `json:"root"`
	Confirmed  uint64    `json:"confirmed"`
	Waiting    uint64    `json:"waiting"`
	AlarmCount uint64    `json:"alarm_count"`
	Alarms     []alarm   `json:"alarms"`
}

type alarm struct {
	Number uint64    `json:"number"`
	Time   time.Time `json:"time"`
	Kind   string    `json:"kind"`
	HSM    string    `json:"hsm"`
	Text   string    `json:"text"`
}

// alarmID has the time too, because the numbers begin again after a reinstallation.
type alarmID struct {
	number uint64
	time   int64
}

// otherLog is a report about a tree that is not a part of this log.
type otherLog struct {
	entry, size uint64
	time        time.Time
	sameLedger  bool
}

func newSigners(open opener, period span, log *folder.Folder, newest check.Checkpoint, found *incidents) *signers {
	return &signers{
		list: open("signers", "Fingerprint", "Node (stated by the server)", "Last report (UTC)", "Entries read", "Uses confirmed",
			"Uses waiting", "Alarms"),
		incidents:     found,
		span:          period,
		log:           log,
		newest:        newest,
		byFingerprint: map[string]*signer{},
	}
}

// openReport verifies the signature of a report, and returns its statement and the fingerprint of its key.
func openReport(report []byte) (said statement, fingerprint string, err error) {
	items, err := leaf.List(report)
	if err != nil || len(items) != 3 {
		return statement{}, "", errors.New("it is not a list of three items")
	}
	text, spki, signature := items[0], items[1], items[2]

	public, _ := x509.ParsePKIXPublicKey(spki) // The key is nil if it is malformed.
	key, isECDSA := public.(*ecdsa.PublicKey)
	digest := leaf.Digest("signer-report", text)
	if !isECDSA || !ecdsa.VerifyASN1(key, digest[:], signature) {
		return statement{}, "", errors.New("its signature is invalid")
	}

	// The parser's message would become a part of the files, and changes with Go's version.
	if json.Unmarshal(text, &said) != nil {
		return statement{}, "", errors.New("its statement is malformed")
	}
	return said, leaf.Sum(spki).String(), nil
}

// event is given the events after the period too, because an alarm of the period may be reported later.
func (ss *signers) event(e check.Entry) error {
	l := e.Leaf
	report := l.Get(leaf.TagSignerReport)
	if l.Op != leaf.OpCounts || report == nil {
		return nil
	}
	inPeriod := ss.span.has(e.Index)

	said, fingerprint, err := openReport(report)
	if err != nil {
		if inPeriod {
			ss.incidents.add(incident{e.Index, timeOf(l), "a signer's report cannot be verified", err.Error(), BadReport})
		}
		return nil
	}

	s := ss.byFingerprint[fingerprint]
	if s == nil {
		s = &signer{fingerprint: fingerprint, seen: map[alarmID]bool{}}
		ss.byFingerprint[fingerprint] = s
	}

	for _, a := range said.Alarms {
		ss.noteAlarm(e.Index, s, a)
	}
	if e.Index <= ss.span.last {
		s.count(said, inPeriod)
	}
	if !inPeriod {
		return nil
	}

	s.node = cmp.Or(l.Text(leaf.TagNode), s.node)
	s.lastEntry = e.Index
	return ss.compareTree(e, s, said)
}

// noteAlarm lists an alarm once, if it is dated in the period or was first reported in it.
func (ss *signers) noteAlarm(entry uint64, s *signer, a alarm) {
	id := alarmID{a.Number, a.Time.Unix()}
	if s.seen[id] {
		return
	}
	s.seen[id] = true

	if ss.span.has(entry) {
		s.listedAlarms++
	} else if a.Time.Before(ss.span.from) || !a.Time.Before(ss.span.until) {
		return
	}

	found := incident{entry: entry, time: a.Time}
	found.details = labelled("signer", s.fingerprint, "alarm", number(a.Number), "HSM", a.HSM) + ": " + a.Text
	switch a.Kind {
	case "refusal":
		found.event = "alarm: a signer refused a request"
	case "missing":
		found.event = "ALARM: a key use is missing from the audit log"
		found.cause = MissingUse
	default:
		found.event = "alarm of the unknown kind " + a.Kind
		found.cause = BadReport
	}
	ss.incidents.add(found)
}

// count adds what has happened since the signer's previous report.
func (s *signer) count(said statement, inPeriod bool) {
	// An old report that is recorded again must not pass for a reinstallation, which would count its uses twice.
	isOld := said.Time.Before(s.last.Time) && said.Size <= s.last.Size
	if isOld {
		return
	}

	reinstalled := said.Confirmed < s.last.Confirmed || said.AlarmCount < s.last.AlarmCount
	if reinstalled {
		s.last = statement{}
	}

	if inPeriod {
		s.confirmed += said.Confirmed - s.last.Confirmed
		s.alarms += said.AlarmCount - s.last.AlarmCount
	}
	s.last = said
}

// compareTree notes a report whose tree is not a beginning of the entries before the report.
func (ss *signers) compareTree(e check.Entry, s *signer, said statement) error {
	sameLedger := said.Ledger == e.Leaf.Ledger.String()
	matches := sameLedger && said.Size <= e.Index

	// A signer that has read nothing yet has no root to compare.
	if matches && said.Size > 0 {
		root, err := check.RootAt(ss.log, said.Size, ss.newest.Size, ss.newest.Root)
		if err != nil {
			return &Violation{Index: e.Index, What: "the hash tiles do not lead to the tree of its signer's report: " + err.Error()}
		}
		matches = bytes.Equal(root[:], said.Root)
	}

	if !matches {
		s.otherLogs = append(s.otherLogs, otherLog{e.Index, said.Size, said.Time, sameLedger})
	}
	return nil
}

// finish writes a row for each signer that has reported in the period, and adds the incidents that need all entries.
func (ss *signers) finish(recoveries []check.Recovery) {
	abandoned := func(o otherLog) bool {
		return o.sameLedger && slices.ContainsFunc(recoveries, func(r check.Recovery) bool { return r.GaveUp(o.size) })
	}

	for _, fingerprint := range slices.Sorted(maps.Keys(ss.byFingerprint)) {
		s := ss.byFingerprint[fingerprint]
		if s.lastEntry == 0 {
			continue
		}

		ss.list.add(fingerprint, s.node, timeText(s.last.Time), number(s.last.Size), number(s.confirmed), number(s.last.Waiting),
			number(max(s.alarms, s.listedAlarms)))

		if others := slices.DeleteFunc(s.otherLogs, abandoned); len(others) > 0 {
			first := others[0]
			details := fmt.Sprintf("signer %s: the %d entries that it has read are not those of this log; such reports: %d",
				fingerprint, first.size, len(others))
			ss.incidents.add(incident{first.entry, first.time, "ALARM: a signer was shown another audit log", details, OtherLog})
		}

		// Any of these alarms could be about a missing key use.
		if s.alarms > s.listedAlarms {
			details := fmt.Sprintf("signer %s: %s", fingerprint, counted(s.alarms-s.listedAlarms, "alarm", "alarms"))
			ss.incidents.add(incident{s.lastEntry, s.last.Time, "a signer counts alarms that no report lists", details, BadReport})
		}
	}
}
