package kms

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"chancery/audit"
	"chancery/feature"
	"chancery/feature/recoverypolicy"
	"chancery/internal/p11object"
	"chancery/kms/blob"
	"chancery/kms/tenant"
)

// records says what becomes of tenant keys when the database is lost.
func records() []recoverypolicy.Kind {
	return []recoverypolicy.Kind{{
		What: "tenant keys", Recovery: recoverypolicy.Returns, Restore: recoverypolicy.Returns,
		Ops:       []audit.Op{audit.OpTenantKey},
		Rows:      []audit.RowChange{tenant.Put{}},
		Journaled: []recoverypolicy.Format{recoverypolicy.Whole[tenant.Put]("tenant-key")},
	}}
}

// storedTenants are the tenant keys of a database.
type storedTenants struct{ rows tenant.Reader }

func (s storedTenants) replayers() map[audit.Op]recoverypolicy.Replayer {
	pass := &tenantPass{left: s.rows, written: map[blob.KeyID]tenant.Key{}}
	return map[audit.Op]recoverypolicy.Replayer{audit.OpTenantKey: pass.replay}
}

func (s storedTenants) export(ctx context.Context, w io.Writer, _ time.Time) error {
	keys, err := s.rows.TenantKeys(ctx, "")
	if err != nil {
		return err
	}
	return feature.WriteLines(w, keys)
}

// tenantPass is one pass of a recovery over the lost changes of tenant keys.
type tenantPass struct {
	left    tenant.Reader // shows the state before the pass
	written map[blob.KeyID]tenant.Key
}

// replay repeats a change of tenant keys. No officer signed it, but they approved the family, and leaving a key out would lock its data
// away. A key that the database has never ends up with more access than it had there, except for names, which are listed.
func (p *tenantPass) replay(ctx context.Context, e *recoverypolicy.Entry, report recoverypolicy.Report) (recoverypolicy.Change, error) {
	var puts []tenant.Put
	for _, row := range e.Rows {
		if put, ok := row.(tenant.Put); ok && put.Key.Sound() {
			puts = append(puts, put)
		}
	}
	if len(puts) == 0 || tenant.Digest(puts) != e.Digest(audit.TagSubject) {
		return recoverypolicy.Change{}, recoverypolicy.ErrMismatch
	}

	var c recoverypolicy.Change
	for i := range puts {
		k := &puts[i].Key
		stored, err := p.left.TenantKey(ctx, k.ID)
		if err != nil && !errors.Is(err, audit.ErrNotFound) {
			return recoverypolicy.Change{}, errors.Join(audit.ErrUnavailable, err)
		}

		previous, written := p.written[k.ID] // the pass may have cancelled the destruction that the database has
		if !written {
			previous = stored
		}
		if err == nil {
			if previous.State(e.Time) == tenant.Destroyed {
				return recoverypolicy.Change{}, recoverypolicy.ErrMismatch
			}
			keepRevocations(k, stored, report)
		}

		k.Revision = previous.Revision + 1
		puts[i].At = e.Time
		c.Rows = append(c.Rows, puts[i])
		c.Says = fmt.Sprintf("tenant key %s of %s: %s", k.Name(), k.Family, e.Text(audit.TagState))
	}

	digest := tenant.Digest(puts)
	e.Set(audit.TagSubject, digest[:])
	c.Then = func(uint64) {
		for _, put := range puts {
			p.written[put.Key.ID] = put.Key
		}
	}
	return c, nil
}

// keepRevocations narrows a record of the journal to what the database allows. A cancelled destruction is repeated, because the key
// would otherwise end; it stays disabled.
func keepRevocations(k *tenant.Key, stored tenant.Key, report recoverypolicy.Report) {
	if stored.Disabled && !k.Disabled {
		report.NotBack("that tenant key %s was enabled; it stays disabled: chancery encryption tenant enable %s", k.Name(), k.ID)
	}
	if stored.Oldest > max(1, k.Oldest) {
		report.NotBack("that min_decryption_version of tenant key %s was lowered; it stays %d", k.Name(), stored.Oldest)
	}

	k.Disabled = k.Disabled || stored.Disabled
	k.Held = k.Held || stored.Held
	k.Oldest = max(k.Oldest, stored.Oldest)
	k.Creator = stored.Creator
	k.MACOnly = stored.MACOnly
	if stored.Object == nil || stored.Object.Kind != p11object.Data { // only a data object changes
		k.Object = stored.Object
	}
	k.Versions = append(stored.Versions, k.Versions[min(stored.Latest(), k.Latest()):]...)
}
