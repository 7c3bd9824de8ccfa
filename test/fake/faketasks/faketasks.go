// Package faketasks has tasks on the audit log that stand still, so that pages and routes can be tested in each state.
package faketasks

import (
	"io"
	"strings"
	"time"

	"chancery/api"
	"chancery/ops/audittask"
)

// Content is the file of the task that is done.
const Content = "PK the evidence"

// Queue has one task in each state, whose ID is the name of that state. Everybody may see them.
type Queue struct{}

// Start checks the order as a real queue does, and returns the task that waits.
func (q Queue) Start(requester string, order api.AuditOrder) (api.AuditTask, error) {
	if _, err := audittask.Complete(order, time.Now()); err != nil {
		return api.AuditTask{}, err
	}
	return q.Task(requester, string(api.AuditWaiting))
}

// Task returns the task in a state.
func (Queue) Task(_, id string) (api.AuditTask, error) {
	order := api.AuditOrder{Kind: api.AuditEvidence, From: "2026-12-01", To: "2026-12-31", Seed: "seed"}
	t := api.AuditTask{ID: id, Order: order, State: api.AuditTaskState(id)}

	switch t.State {
	case api.AuditWaiting:
	case api.AuditRunning:
		t.Step = "tables"
		t.Percent = 40
	case api.AuditFailed, api.AuditViolated:
		t.Error = "entry 7: <it is missing>"
	case api.AuditDone:
		t.Bytes = int64(len(Content))
		t.Export = &api.ExportSummary{Origin: "ca.example/ledger/1", Entries: 6200, LacksCosignatures: 1}
		t.Evidence = summary()
	default:
		return api.AuditTask{}, audittask.ErrUnknown
	}
	return t, nil
}

func summary() *api.EvidenceSummary {
	gaps := []api.EvidenceGap{
		{Cause: "unknown", Uses: 2, Text: "two are unknown"},
		{Cause: "open", Uses: 1, Text: "one is open"},
		{Cause: "exported", Entry: 77, Text: "it was exported"},
		{Cause: "recovery", Entry: 99, Text: "entries were given up"},
		{Cause: "missing", Entry: 101, Text: "a use is missing"},
		{Cause: "other-log", Entry: 102, Text: "another log was shown"},
		{Cause: "bad-report", Entry: 103, Text: "a report is invalid"},
	}
	return &api.EvidenceSummary{
		Verdict:   "3,099 uses of keys",
		Until:     time.Date(2026, 12, 30, 12, 0, 0, 0, time.UTC),
		Uses:      3099,
		Incidents: 3,
		Keys: []api.KeyEvidence{
			{Name: "issuing", Uses: 3096},
			{Name: "release", Uses: 3, Gaps: gaps},
			{Name: "probe-alpha", OnlyCounted: true},
		},
	}
}

// File returns [Content] for the task that is done.
func (q Queue) File(requester, id string) (api.AuditTask, io.ReadSeeker, error) {
	t, err := q.Task(requester, id)
	if err != nil {
		return api.AuditTask{}, nil, err
	}
	if t.State != api.AuditDone {
		return api.AuditTask{}, nil, audittask.ErrNoFile
	}
	return t, strings.NewReader(Content), nil
}

// Discard changes nothing.
func (q Queue) Discard(requester, id string) error {
	_, err := q.Task(requester, id)
	return err
}
