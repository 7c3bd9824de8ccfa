package catest

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"

	"chancery/audit"
	"chancery/ca"
	"chancery/dbstore/certificates"
	"chancery/dbstore/tables"
	"chancery/hsmstore"
)

// Faulty is the database with a fault: what Fail returns for a row change happens
// instead of it.
type Faulty struct {
	*tables.Store
	Fail atomic.Pointer[func(audit.RowChange) error]
}

type faultyTx struct {
	audit.Tx
	f *Faulty
}

// Update implements audit.Storage.
func (f *Faulty) Update(ctx context.Context, fn func(audit.Tx) error) error {
	return f.Store.Update(ctx, func(tx audit.Tx) error { return fn(faultyTx{tx, f}) })
}

func (t faultyTx) Apply(p audit.RowChange, at *audit.StoredLeaf) error {
	if fail := t.f.Fail.Load(); fail != nil {
		if err := (*fail)(p); err != nil {
			return err
		}
	}
	return t.Tx.Apply(p, at)
}

// BreakOn makes row changes of one kind fail with err until the test ends or repair is called.
func BreakOn[P audit.RowChange](t testing.TB, h *CA, err error) (repair func()) {
	fail := func(p audit.RowChange) error {
		if _, ok := p.(P); ok {
			return err
		}
		return nil
	}
	h.DB.Fail.Store(&fail)

	repair = sync.OnceFunc(func() {
		h.DB.Fail.Store(nil)

		// This error fails a whole batch, which may hold the closing entries of other operations. A server closes those intents in
		// Store.Run, which this CA does not run.
		if errors.Is(err, audit.ErrUnavailable) {
			hsmstore.ForTest(h.HSM).Sweep(context.Background())
		}
	})
	t.Cleanup(repair)
	return repair
}

// Outage is a database in which some reads fail or hang.
type Outage struct {
	*certificates.Reader
	Numbers, DER, Serials atomic.Pointer[func(context.Context) error]
}

func suffer(ctx context.Context, fault *atomic.Pointer[func(context.Context) error]) error {
	if f := fault.Load(); f != nil {
		return (*f)(ctx)
	}
	return nil
}

// CRL suffers the fault Numbers, or DER if it is to return the bytes.
func (o *Outage) CRL(ctx context.Context, k ca.CRLKey, der bool) (*ca.CRLRecord, error) {
	fault := &o.Numbers
	if der {
		fault = &o.DER
	}
	if err := suffer(ctx, fault); err != nil {
		return nil, err
	}
	return o.Reader.CRL(ctx, k, der)
}

// SerialState suffers the fault Serials.
func (o *Outage) SerialState(ctx context.Context, issuer [32]byte, serial []byte) (ca.SerialState, error) {
	if err := suffer(ctx, &o.Serials); err != nil {
		return ca.SerialState{}, err
	}
	return o.Reader.SerialState(ctx, issuer, serial)
}

// Faults of an [Outage].
var (
	Unavailable = func(context.Context) error { return audit.ErrUnavailable }
	Hangs       = func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() }
)

// Forgetful is the database of a CA that was restored: earlier certificates are missing.
type Forgetful struct{ *certificates.Reader }

// Certificate finds nothing.
func (Forgetful) Certificate(context.Context, [32]byte, []byte) (*ca.StoredCertificate, error) {
	return nil, audit.ErrNotFound
}

// Adopted is a database in which one issuer came from another CA.
type Adopted struct {
	Rows
	Issuer string
}

// Issuers marks that issuer as adopted.
func (a Adopted) Issuers(ctx context.Context) ([]ca.IssuerRecord, error) {
	all, err := a.Rows.Issuers(ctx)
	for i := range all {
		if all[i].Name == a.Issuer {
			all[i].Adoption = &ca.Adoption{}
		}
	}
	return all, err
}
