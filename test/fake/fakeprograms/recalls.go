package fakeprograms

import (
	"context"
	"time"

	"chancery/audit"
	"chancery/ca/recall"
)

// Recalls says of every key that it has signed one file, and that it has a second version.
type Recalls struct{}

func (Recalls) Preview(context.Context, recall.Request) (*recall.Preview, error) {
	one := recall.Signature{Entry: 7, At: time.Unix(1790000000, 0), Op: audit.OpCode, Requester: "machine:ci", File: "a.exe"}
	requesters := []recall.Requester{{Name: one.Requester, Signatures: 1}}
	return &recall.Preview{Signed: &recall.Signed{Total: 1, Requesters: requesters, Newest: []recall.Signature{one}}}, nil
}

func (Recalls) OtherVersions(context.Context, [32]byte) ([]recall.Version, error) {
	return []recall.Version{{KeyName: "release", Name: "release.v2", Signatures: 3, Last: time.Unix(1790000000, 0)}}, nil
}
