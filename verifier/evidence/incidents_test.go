package evidence

import (
	"encoding/binary"
	"testing"

	"chancery/verifier/check"
	"chancery/verifier/leaf"
)

func TestIncidentsOfThePeriodAreListed(t *testing.T) {
	recovery := func(kept uint64) fields {
		return fields{leaf.TagWarrant: "votes", leaf.TagCommon: string(binary.BigEndian.AppendUint64(nil, kept))}
	}

	is := newIncidents(openIn(t, t.TempDir()), theSpan)
	for _, e := range []check.Entry{
		eventAt(90, leaf.OpConfig, fields{leaf.TagState: "rows-repaired"}),
		eventAt(95, leaf.OpRecovery, recovery(92)),
		eventAt(101, leaf.OpConfig, fields{leaf.TagState: "rows-repaired"}),
		eventAt(102, leaf.OpConfig, fields{leaf.TagState: "rows-adopted"}),
		eventAt(103, leaf.OpKeyDrift, fields{leaf.TagState: "drift"}),
		eventAt(104, leaf.OpKeyDrift, fields{leaf.TagState: "clean"}),
		eventAt(105, leaf.OpKeyState, fields{leaf.TagState: "quarantined"}),
		eventAt(106, leaf.OpKeyState, fields{leaf.TagState: "disabled"}),
		eventAt(107, leaf.OpHSMState, fields{leaf.TagState: "fenced"}),
		eventAt(108, leaf.OpHSMState, fields{leaf.TagState: "drained"}),
		eventAt(109, leaf.OpRecovery, recovery(109)),
		eventAt(110, leaf.OpRecovery, nil), // a further entry of the same recovery
		eventAt(111, leaf.OpReplace, fields{leaf.TagWarrant: "votes"}),
		eventAt(112, leaf.OpRestore, fields{leaf.TagWarrant: "votes"}),
		eventAt(201, leaf.OpRecovery, recovery(201)),
		eventAt(210, leaf.OpConfig, fields{leaf.TagState: "rows-repaired"}),
		eventAt(220, leaf.OpRecovery, recovery(220)),
	} {
		is.event(e)
	}
	is.finish()

	expectColumn(t, is.list, "Entry", "101", "102", "103", "105", "107", "109", "111", "112", "201")
}
