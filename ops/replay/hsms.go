package replay

import (
	"encoding/hex"
	"fmt"
	"slices"

	"chancery/admin"
	"chancery/audit"
	"chancery/feature/recoverypolicy"
	"chancery/hsmstore/hsmconfig"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/record"
)

// hsm returns an HSM that has not left, or nil.
func (r *run) hsm(name string) *record.HSMRecord {
	for i, m := range r.HSMs {
		if m.Name == name && m.Standing != record.StandingRemoved {
			return &r.HSMs[i]
		}
	}
	return nil
}

// hsmOf returns the HSM that an entry names with its token, or nil.
func (r *run) hsmOf(e *entry) *record.HSMRecord {
	m := r.hsm(e.Text(audit.TagMember))
	if m == nil || m.Serial != e.Text(audit.TagSerialNumber) {
		return nil
	}
	return m
}

func (r *run) newHSM(e *entry) (recoverypolicy.Change, error) {
	q, err := r.granted(e)
	if err != nil {
		return recoverypolicy.Change{}, err
	}
	p, err := admin.DecodeParameters[admin.HSMParameters](q.Parameters)
	if err != nil {
		return recoverypolicy.Change{}, err
	}

	row, _ := recoverypolicy.First[record.PutHSM](e.Rows)
	if (row.Replication == hsmconfig.ReplicateNative) != (p.Replication == string(hsmconfig.ReplicateNative)) {
		return recoverypolicy.Change{}, recoverypolicy.ErrMismatch
	}

	m := record.HSMRecord{
		Name:        p.Name,
		Serial:      p.Serial,
		Label:       p.Label,
		Replication: row.Replication,
		Role:        protocol.Role(p.Role),
		Standing:    record.StandingDrained,
	}

	return recoverypolicy.Change{
		Rows: rows{record.PutHSM{HSMRecord: m}},
		Says: fmt.Sprintf("HSM %s (token %s) joins", m.Name, m.Serial),
		Then: func(uint64) {
			delete(r.withdrawn, m.Name)
			r.HSMs = append(r.HSMs, m)
		},
	}, nil
}

func (r *run) hsmState(e *entry) (recoverypolicy.Change, error) {
	if !e.Has(audit.TagState) {
		return r.shares(e)
	}

	m := r.hsm(e.Text(audit.TagMember))
	if m == nil {
		return recoverypolicy.Change{}, recoverypolicy.ErrNothing
	}

	to := record.Standing(e.Text(audit.TagState))
	c := recoverypolicy.Change{
		Rows: rows{record.SetStanding{HSM: m.Name, To: to}},
		Says: fmt.Sprintf("HSM %s is %s", m.Name, to),
		Then: func(uint64) { m.Standing = to },
	}

	switch was := r.withdrawn[m.Name]; {
	case to == record.StandingRemoved: // the rules require its grant, as for a retirement
		return r.hsmRemoved(m, c), nil
	case to == record.StandingActive && was != "":
		r.notBack("that HSM %s was admitted; it stays %s: chancery hsm admit %[1]s", m.Name, m.Standing)
		return recoverypolicy.Change{}, recoverypolicy.ErrNothing
	case to == record.StandingDrained && was == record.StandingFenced:
		return recoverypolicy.Change{}, recoverypolicy.ErrNothing
	case to == record.StandingActive, to == record.StandingDrained, to == record.StandingFenced, to == record.StandingRetired:
		return c, nil
	}

	return recoverypolicy.Change{}, recoverypolicy.ErrMismatch
}

// hsmRemoved adds to a removal that the HSM holds no key any more, and that its probe key is no longer in use.
func (r *run) hsmRemoved(m *record.HSMRecord, c recoverypolicy.Change) recoverypolicy.Change {
	held := slices.DeleteFunc(slices.Clone(r.keys), func(k *key) bool {
		return k.State == record.KeyDestroyed && k.Purpose != audit.PurposeCheckpoint || !slices.Contains(k.Members, m.Name)
	})
	for _, k := range held {
		c.Rows = append(c.Rows, record.KeyGone{ID: k.ID, Member: m.Name})
		if k.Purpose == audit.PurposeProbe {
			c.Rows = append(c.Rows, record.SetKeyState{ID: k.ID, From: liveStates, To: record.KeyDestroyed})
		}
	}

	c.Then = func(uint64) {
		m.Standing = record.StandingRemoved
		for _, k := range held {
			k.Members = slices.DeleteFunc(k.Members, func(name string) bool { return name == m.Name })
			if k.Purpose == audit.PurposeProbe {
				k.State = record.KeyDestroyed
			}
		}
	}

	return c
}

// shares restores the only copy of a PIN. False shares unlock nothing: a ceremony process knows the hashes of the shares that it made.
func (r *run) shares(e *entry) (recoverypolicy.Change, error) {
	row, _ := recoverypolicy.First[record.PutShares](e.Rows)
	hash, err := row.Set.Hash()
	if err != nil {
		return recoverypolicy.Change{}, recoverypolicy.ErrMismatch
	}

	recorded := e.Digest(audit.TagSubject)
	knownPIN := row.Set.Of == protocol.PINOfSO || row.Set.Of == protocol.PINOfUser
	matchesEntry := hash == hex.EncodeToString(recorded[:]) && row.Set.HSM == e.Text(audit.TagMember)
	if !knownPIN || !matchesEntry {
		return recoverypolicy.Change{}, recoverypolicy.ErrMismatch
	}
	row.Current = true
	return recoverypolicy.Change{
		Rows: rows{row}, Says: fmt.Sprintf("the officers' shares of the %s of HSM %s", row.Set.Of, row.Set.HSM),
	}, nil
}
