package webtest

import (
	"context"
	"fmt"
	"time"

	"chancery/admin"
	"chancery/audit"
	"chancery/ops/auditlog"
)

// FakeAuditLog has 40 entries, of which a checkpoint covers 30.
type FakeAuditLog struct {
	ca           *FakeCA
	OnCheckpoint func(context.Context) (string, error) // replaces Checkpoint, if set
}

func (a FakeAuditLog) Checkpoint(ctx context.Context) (string, error) {
	if a.OnCheckpoint != nil {
		return a.OnCheckpoint(ctx)
	}
	return "ca.example/ledger/00\n31\nhash\n\n— sig\n", nil
}

func (a FakeAuditLog) Proof(_ context.Context, serial string) ([]byte, error) {
	switch serial {
	case "4f2a":
		return []byte("c2sp.org/tlog-proof@v1\nindex 30\n"), nil
	case "4f2b":
		return nil, audit.ErrProofPending
	}
	return nil, a.ca.Missing(serial)
}

func (a FakeAuditLog) LeafProof(_ context.Context, index uint64) ([]byte, error) {
	switch {
	case index < 30:
		return []byte("c2sp.org/tlog-proof@v1\nindex 7\n"), nil
	case index < 40:
		return nil, audit.ErrProofPending
	}
	return nil, audit.ErrNotFound
}

func (a FakeAuditLog) Tile(_ context.Context, level int, n, w uint64) ([]byte, error) {
	if level > 0 || n > 1234 {
		return nil, audit.ErrNotFound
	}
	return make([]byte, 32*w), nil
}

func (a FakeAuditLog) Entries(_ context.Context, n, w uint64) ([]byte, error) {
	return []byte(fmt.Sprint(n, " ", w)), nil
}

func (a FakeAuditLog) Find(_ context.Context, below uint64, flt audit.Filter, limit int) (audit.FoundPage, error) {
	l := audit.Leaf{
		Kind: audit.KindIntent, Op: audit.OpCertificate, Time: time.Unix(1, 0), Closes: audit.NoIndex,
		Fields: []audit.Field{{Tag: audit.TagRequester, Value: []byte("acme:1")}},
	}
	return audit.FoundPage{
		Found: []audit.Found{{Index: 7, Leaf: l, Raw: Must(l.Encode()), End: 8, Ended: audit.KindDone}}, Next: 5, Looked: 3,
	}, a.ca.Fail
}

func (a FakeAuditLog) Bundle(_ context.Context, index uint64) ([]byte, error) {
	if index >= 30 {
		return nil, audit.ErrProofPending
	}
	return audit.Bundle{Genesis: []byte("leaf 0"), Proof: "proof"}.Encode()
}

func (a FakeAuditLog) Erase(_ context.Context, _ audit.Selection, reason, _, _ string) (int, error) {
	if reason == "nothing there" {
		return 0, nil
	}
	return 2, a.ca.Fail
}

func (a FakeAuditLog) PublicBundle(ctx context.Context, _ string) ([]byte, error) {
	return a.Bundle(ctx, 7)
}

func (a FakeAuditLog) UseBundle(ctx context.Context, done uint64, _ int) ([]byte, error) {
	return a.Bundle(ctx, done)
}

func (a FakeAuditLog) EndBundle(ctx context.Context, request *admin.Approval) ([]byte, error) {
	return a.Bundle(ctx, request.EndLeaf)
}

func (FakeAuditLog) Records(_ context.Context, from, _ uint64) (auditlog.Records, error) {
	return auditlog.Records{Certificates: []auditlog.Record{{Entry: from, Value: []byte("DER")}}}, nil
}

func (FakeAuditLog) Authorities(context.Context) (auditlog.Authorities, error) {
	return auditlog.Authorities{Issuers: [][]byte{[]byte("DER")}}, nil
}
