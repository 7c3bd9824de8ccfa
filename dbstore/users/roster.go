package users

import (
	"context"
	"database/sql"
	"encoding/json/v2"
	"errors"
	"fmt"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/dbstore"
)

func changeRoster(t *dbstore.Tx, p admin.PutRosterChange, at *audit.StoredLeaf) error {
	p.Leaf = at.Index
	return putRosterChange(t, p.RosterChange)
}

func putRoster(t *dbstore.Tx, p admin.PutRoster) error {
	if err := putFirstRoster(t, p.Base); err != nil {
		return err
	}

	for _, c := range p.Changes {
		c.Leaf = 0
		if err := putRosterChange(t, c); err != nil {
			return err
		}
	}

	return nil
}

// putFirstRoster stores the user list that no officers have approved. The tables of version 0 have no place for roles, so a later version
// is stored like a change, without a signed approval.
func putFirstRoster(t *dbstore.Tx, r quorum.Roster) error {
	if r.Version > 0 {
		return putRosterChange(t, quorum.RosterChange{Roster: r})
	}

	if _, err := t.Exec("INSERT INTO roster (id, quorum) VALUES (1, ?)", r.Quorum); err != nil {
		return err
	}
	for _, o := range r.Officers {
		if _, err := t.Exec("INSERT INTO officer (name, spki) VALUES (?, ?)", o.Name, o.SPKI); err != nil {
			return err
		}
	}
	return nil
}

func putRosterChange(t *dbstore.Tx, c quorum.RosterChange) error {
	roster, err := json.Marshal(c.Roster)
	if err != nil {
		return err
	}

	warrant, err := json.Marshal(c.Warrant)
	if err != nil {
		return err
	}

	_, err = t.Exec("INSERT INTO roster_change (version, leaf, roster, warrant) VALUES (?, ?, ?, ?)",
		int64(c.Roster.Version), int64(c.Leaf), roster, warrant)
	return err
}

// Rosters implements [admin.Storage]; without officers, none were stored.
func (s *Reader) Rosters(ctx context.Context) (h admin.History, err error) {
	if h.Base, err = s.firstRoster(ctx); err != nil {
		return h, err
	}

	err = s.db.Protected().Each(ctx, func(rows *sql.Rows) error {
		var c quorum.RosterChange
		var version, leaf int64
		var roster, warrant []byte
		if err := rows.Scan(&version, &leaf, &roster, &warrant); err != nil {
			return err
		}

		c.Leaf = uint64(leaf)
		decoded := errors.Join(json.Unmarshal(roster, &c.Roster), json.Unmarshal(warrant, &c.Warrant)) == nil
		if !decoded || c.Roster.Version != uint64(version) {
			return fmt.Errorf("%w: the row of version %d of the list of users cannot be read", audit.ErrTampered, version)
		}

		// Like every first user list, this user list counts only if its digest is the digest in entry 0, or leads to it.
		isFirst := len(h.Base.Officers) == 0 && len(h.Changes) == 0 && len(c.Warrant.Proposal) == 0
		if isFirst {
			h.Base = c.Roster
			return nil
		}

		h.Changes = append(h.Changes, c)
		return nil
	}, "SELECT version, leaf, roster, warrant FROM roster_change ORDER BY version")

	return h, err
}

func (s *Reader) firstRoster(ctx context.Context) (r quorum.Roster, err error) {
	err = s.db.Protected().Each(ctx, func(rows *sql.Rows) error {
		var o quorum.Officer
		err := rows.Scan(&o.Name, &o.SPKI, &r.Quorum)
		r.Officers = append(r.Officers, o)
		return err
	}, "SELECT o.name, o.spki, r.quorum FROM officer o, roster r ORDER BY o.name")
	return r, err
}

// RosterRows implements [verify.ApprovalReader].
func (s *Reader) RosterRows(ctx context.Context) ([]audit.RosterRow, error) {
	h, err := s.Rosters(ctx)
	if err != nil {
		return nil, err
	}
	if len(h.Base.Officers) == 0 && len(h.Changes) == 0 {
		return nil, nil
	}

	return h.Rows()
}

// RosterVersion implements [admin.Storage].
func (s *Reader) RosterVersion(ctx context.Context) (uint64, error) {
	return s.cache.roster.Get("", func() (version uint64, err error) {
		err = s.db.Protected().One(ctx, []any{&version}, "SELECT coalesce(max(version), 0) FROM roster_change")
		return version, err
	})
}
