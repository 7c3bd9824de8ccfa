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

func changeUserList(t *dbstore.Tx, p admin.PutUserListChange, at *audit.StoredLeaf) error {
	p.Leaf = at.Index
	return putUserListChange(t, p.UserListChange)
}

func putUserList(t *dbstore.Tx, p admin.PutUserList) error {
	if err := putFirstUserList(t, p.Base); err != nil {
		return err
	}

	for _, c := range p.Changes {
		c.Leaf = 0
		if err := putUserListChange(t, c); err != nil {
			return err
		}
	}

	return nil
}

// putFirstUserList stores the user list that no officers have approved. The tables of version 0 have no place for roles, so a later version
// is stored like a change, without a signed approval.
func putFirstUserList(t *dbstore.Tx, r quorum.UserList) error {
	if r.Version > 0 {
		return putUserListChange(t, quorum.UserListChange{UserList: r})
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

func putUserListChange(t *dbstore.Tx, c quorum.UserListChange) error {
	userList, err := json.Marshal(c.UserList)
	if err != nil {
		return err
	}

	signedApproval, err := json.Marshal(c.SignedApproval)
	if err != nil {
		return err
	}

	_, err = t.Exec("INSERT INTO roster_change (version, leaf, roster, warrant) VALUES (?, ?, ?, ?)",
		int64(c.UserList.Version), int64(c.Leaf), userList, signedApproval)
	return err
}

// UserLists implements [admin.Storage]; without officers, none were stored.
func (s *Reader) UserLists(ctx context.Context) (h admin.History, err error) {
	if h.Base, err = s.firstUserList(ctx); err != nil {
		return h, err
	}

	err = s.db.Protected().Each(ctx, func(rows *sql.Rows) error {
		var c quorum.UserListChange
		var version, leaf int64
		var userList, signedApproval []byte
		if err := rows.Scan(&version, &leaf, &userList, &signedApproval); err != nil {
			return err
		}

		c.Leaf = uint64(leaf)
		decoded := errors.Join(json.Unmarshal(userList, &c.UserList), json.Unmarshal(signedApproval, &c.SignedApproval)) == nil
		if !decoded || c.UserList.Version != uint64(version) {
			return fmt.Errorf("%w: the row of version %d of the list of users cannot be read", audit.ErrTampered, version)
		}

		// Like every first user list, this user list counts only if its digest is the digest in entry 0, or leads to it.
		isFirst := len(h.Base.Officers) == 0 && len(h.Changes) == 0 && len(c.SignedApproval.Proposal) == 0
		if isFirst {
			h.Base = c.UserList
			return nil
		}

		h.Changes = append(h.Changes, c)
		return nil
	}, "SELECT version, leaf, roster, warrant FROM roster_change ORDER BY version")

	return h, err
}

func (s *Reader) firstUserList(ctx context.Context) (r quorum.UserList, err error) {
	err = s.db.Protected().Each(ctx, func(rows *sql.Rows) error {
		var o quorum.Officer
		err := rows.Scan(&o.Name, &o.SPKI, &r.Quorum)
		r.Officers = append(r.Officers, o)
		return err
	}, "SELECT o.name, o.spki, r.quorum FROM officer o, roster r ORDER BY o.name")
	return r, err
}

// UserListRows implements [integrity.ApprovalReader].
func (s *Reader) UserListRows(ctx context.Context) ([]audit.UserListRow, error) {
	h, err := s.UserLists(ctx)
	if err != nil {
		return nil, err
	}
	if len(h.Base.Officers) == 0 && len(h.Changes) == 0 {
		return nil, nil
	}

	return h.Rows()
}

// UserListVersion implements [admin.Storage].
func (s *Reader) UserListVersion(ctx context.Context) (uint64, error) {
	return s.cache.userList.Get("", func() (version uint64, err error) {
		err = s.db.Protected().One(ctx, []any{&version}, "SELECT coalesce(max(version), 0) FROM roster_change")
		return version, err
	})
}
