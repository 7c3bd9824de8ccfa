package consoletest

import (
	"context"

	"chancery/api/rbac"
	"chancery/audit"
)

// fakeRecorder keeps what the console writes to the audit log in the fixture, and fails with [Fixture.LedgerErr].
type fakeRecorder struct{ f *Fixture }

func (r fakeRecorder) Head() audit.Head { return r.f.Ledger.Head() }

func (r fakeRecorder) Append(ctx context.Context, _ audit.Entry, rows ...audit.RowChange) (audit.Appended, error) {
	if r.f.LedgerErr != nil {
		return audit.Appended{}, r.f.LedgerErr
	}
	return audit.Appended{}, r.f.catalog().Write(ctx, rows...)
}

func (r fakeRecorder) Session(_ context.Context, s audit.Session) error {
	r.f.mu.Lock()
	defer r.f.mu.Unlock()
	if r.f.LedgerErr == nil {
		r.f.Recorded = append(r.f.Recorded, s)
	}
	return r.f.LedgerErr
}

func (r fakeRecorder) Refused(refused audit.Refusal) {
	r.f.mu.Lock()
	defer r.f.mu.Unlock()
	r.f.Refused = append(r.f.Refused, refused)
}

func (l *fakeLedger) Bundle(ctx context.Context, index uint64) ([]byte, error) {
	proof, err := l.CosignedProof(ctx, index)
	if err != nil {
		return nil, audit.ErrProofPending
	}
	return audit.Bundle{Genesis: l.Raw[0], Proof: string(proof)}.Encode()
}

func (*fakeApprovals) ProposalOfGrant(context.Context, [32]byte) (string, error) {
	return "", audit.ErrNotFound
}

type noSSHNames struct{}

func (noSSHNames) Principals(context.Context, string) ([]string, rbac.Resource, error) {
	return nil, rbac.Resource{}, audit.ErrNotFound
}
