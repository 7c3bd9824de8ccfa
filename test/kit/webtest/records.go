package webtest

import (
	"context"

	"chancery/api/whyapi"
)

// noRecords is a log that has one key and knows nothing that it is asked about.
type noRecords struct{}

func (noRecords) Find(context.Context, whyapi.Question) (whyapi.Answer, error) {
	return whyapi.Answer{Verdict: whyapi.Unknown, Detail: "no entry records it"}, nil
}

func (noRecords) Keys(context.Context) (whyapi.KeyList, error) {
	return whyapi.KeyList{Keys: []whyapi.Key{{Name: "document", SPKI: []byte{0x30, 0}}}}, nil
}

func (noRecords) Events(context.Context, whyapi.EventQuery) (whyapi.EventPage, error) {
	event := whyapi.Event{Kind: "done", Op: "certificate", Fields: []byte("{}"), Names: whyapi.Names{Certificate: []string{"a.lab"}}}
	return whyapi.EventPage{Events: []whyapi.Event{event}, Cursor: &whyapi.Cursor{Next: 1}}, nil
}
