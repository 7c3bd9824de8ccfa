package fakeprograms

import (
	"context"
	"time"

	"chancery/audit"
	"chancery/ca/compromise"
)

// Compromises says of every key that it has signed one file, and that it has a second version.
type Compromises struct{}

func (Compromises) Preview(context.Context, compromise.Request) (*compromise.Preview, error) {
	one := compromise.Signature{Entry: 7, At: time.Unix(1790000000, 0), Op: audit.OpCode, Requester: "machine:ci", File: "a.exe"}
	requesters := []compromise.Requester{{Name: one.Requester, Signatures: 1}}
	return &compromise.Preview{Signed: &compromise.Signed{Total: 1, Requesters: requesters, Newest: []compromise.Signature{one}}}, nil
}

func (Compromises) OtherVersions(context.Context, [32]byte) ([]compromise.Version, error) {
	return []compromise.Version{{KeyName: "release", Name: "release.v2", Signatures: 3, Last: time.Unix(1790000000, 0)}}, nil
}
