package evidence

import (
	"cmp"
	"slices"
	"time"

	"chancery/verifier/check"
	"chancery/verifier/leaf"
)

// incidents lists the alarms, repairs, adoptions of rows and recoveries of the period.
type incidents struct {
	list *table

	span span
	all  []incident
	gaps Gaps // what the incidents mean for every key: the first gap of each cause
}

type incident struct {
	entry          uint64
	time           time.Time
	event, details string
	cause          Cause // why the log cannot account for everything; "" if it still can
}

func newIncidents(open opener, period span) *incidents {
	return &incidents{list: open("incidents", "Entry", "Time (UTC)", "Event", "Details"), span: period}
}

func (is *incidents) add(one incident) { is.all = append(is.all, one) }

// incidentOf names the incident that an entry records, or returns "".
func incidentOf(l *leaf.Leaf) string {
	state := l.Text(leaf.TagState)
	switch {
	case l.Op == leaf.OpConfig && state == "rows-adopted":
		return "database rows were adopted without verification"
	case l.Op == leaf.OpConfig:
		return "database rows were repaired"
	case l.Op == leaf.OpKeyDrift && state == "drift":
		return "alarm: keys in the HSMs differ from the audit log"
	case l.Op == leaf.OpKeyState && state == "quarantined":
		return "alarm: a key was quarantined"
	case l.Op == leaf.OpHSMState && state == "fenced":
		return "alarm: an HSM was fenced"
	case l.Get(leaf.TagWarrant) != nil: // the first entry of a recovery, a restore or a replacement of HSMs
		return ceremonyEvents[l.Op]
	}
	return ""
}

// event is given the events after the period too, because a later recovery may have discarded entries of the period.
func (is *incidents) event(e check.Entry) {
	l := e.Leaf
	kept, isRecovery := l.Uint(leaf.TagCommon)
	discardsFromPeriod := isRecovery && e.Index > is.span.last && kept <= is.span.last+1

	event := incidentOf(l)
	if event == "" || !is.span.has(e.Index) && !discardsFromPeriod {
		return
	}

	details := labelled(
		"key", l.Text(leaf.TagKeyName),
		"HSM", l.Text(leaf.TagMember),
		"by", l.Text(leaf.TagRequester),
		"findings", listField(l, leaf.TagFindings),
		"reason", l.Text(leaf.TagReason),
	)
	is.add(incident{entry: e.Index, time: timeOf(l), event: event, details: details})
}

func (is *incidents) finish() {
	slices.SortStableFunc(is.all, func(a, b incident) int { return cmp.Compare(a.entry, b.entry) })

	for _, one := range is.all {
		is.list.add(number(one.entry), timeText(one.time), one.event, one.details)

		isKnown := slices.ContainsFunc(is.gaps, func(g Gap) bool { return g.Cause == one.cause })
		if one.cause != "" && !isKnown {
			is.gaps = append(is.gaps, Gap{Cause: one.cause, Entry: one.entry})
		}
	}
}
