package dbstore

import (
	"context"
	"database/sql"
	"encoding/json/v2"
	"errors"
	"fmt"
	"time"

	"chancery/admin"
	"chancery/audit"
)

var _ admin.MachineStorage = (*AdminReader)(nil)

// putMachine adds a credential, unless another account has its name at that time.
func (w *adminWriter) putMachine(p admin.Machine, at time.Time) error {
	roles, err := json.Marshal(p.Roles)
	if err != nil {
		return err
	}
	var n int
	if err := w.tx.row([]any{&n},
		"SELECT count(*) FROM machine WHERE name = ? AND revoked = 0 AND expires > ? AND ? NOT IN (id, account)",
		p.Name, at.Unix(), p.AccountID()); err != nil {
		return err
	}
	if n > 0 {
		return fmt.Errorf("%w: the name of a machine", audit.ErrExists)
	}
	if p.Kind == admin.MachineCertificate {
		if err := w.tx.row([]any{&n}, "SELECT count(*) FROM machine WHERE kind = ? AND issuer = ? AND secret = ? AND revoked = 0",
			string(p.Kind), p.Issuer[:], p.Secret[:]); err != nil {
			return err
		}
		if n > 0 {
			return fmt.Errorf("%w: the certificate of a machine", audit.ErrExists)
		}
	}
	renewedItself := 0
	if p.RenewedItself {
		renewedItself = 1
	}
	_, err = w.tx.exec("INSERT INTO machine ("+machineFields+") VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, 0, 0, ?, ?, ?, ?, ?, ?)",
		p.ID, p.Name, string(p.Kind), p.Secret[:], p.Issuer[:], p.Verifier[:], string(roles), p.Owner, p.Created.Unix(), p.Expires.Unix(),
		p.Account, secondsOrZero(p.AccountEnds), int64(p.TokenLife/time.Second), renewedItself, secondsOrZero(p.Replaced),
		secondsOrZero(p.Adopted))
	return err
}

// changeAccount runs a statement that must change a credential of an account, or both.
func (w *adminWriter) changeAccount(query string, args ...any) error {
	n, err := w.tx.exec(query, args...)
	if err == nil && n == 0 {
		return audit.ErrConflict
	}
	return err
}

func (w *adminWriter) revokeMachine(p admin.RevokeMachine) error {
	if p.Account {
		return w.changeAccount("UPDATE machine SET revoked = ? WHERE ? IN (id, account) AND revoked = 0", p.At.Unix(), p.ID)
	}
	return w.tx.cas("UPDATE machine SET revoked = ? WHERE id = ? AND revoked = 0", p.At.Unix(), p.ID)
}

func (w *adminWriter) renewMachine(p admin.RenewMachine) error {
	until, now := p.Expires.Unix(), p.At.Unix()
	err := w.changeAccount(`UPDATE machine SET account_ends = ? WHERE ? IN (id, account) AND revoked = 0 AND expires < ?
		AND account_ends < ? AND NOT EXISTS
		(SELECT 1 FROM machine o WHERE o.name = machine.name AND ? NOT IN (o.id, o.account) AND o.revoked = 0 AND o.expires > ?)`,
		until, p.ID, until, until, p.ID, now)
	if err != nil {
		return err
	}
	_, err = w.tx.exec(`UPDATE machine SET expires = CASE WHEN token_life > 0 AND token_life + ? < account_ends THEN token_life + ?
		ELSE account_ends END WHERE ? IN (id, account) AND replaced = 0`, now, now, p.ID)
	return err
}

func (w *adminWriter) rotateMachine(p admin.RotateMachine) error {
	unchanged := `UPDATE machine SET revoked = 0
		WHERE id = ? AND revoked = 0 AND expires = ? AND account_ends = ? AND replaced = ? AND adopted = ?`
	if p.Retire.Keep != p.From.ID {
		unchanged += " AND last_used = 0"
	}
	err := w.tx.cas(unchanged, p.From.ID, p.From.Expires.Unix(), secondsOrZero(p.From.AccountEnds), secondsOrZero(p.From.Replaced),
		secondsOrZero(p.From.Adopted))
	if err != nil {
		return err
	}
	return w.replaceCredentials(p.Retire, p.To)
}

func (w *adminWriter) replayRotation(p admin.ReplayRotation) error {
	var expires, ends, life, adopted int64
	err := w.tx.row([]any{&expires, &ends, &life, &adopted},
		"SELECT expires, account_ends, token_life, adopted FROM machine WHERE ? IN (id, account) AND revoked = 0 "+newestFirst+" LIMIT 1",
		p.Retire.Account)
	if errors.Is(err, audit.ErrNotFound) {
		return audit.ErrConflict
	}
	if err != nil {
		return err
	}
	p.To.Adopted = timeOrNever(adopted)
	if p.To.TokenLife == 0 {
		p.To.TokenLife = time.Duration(life) * time.Second
	}
	p.To.EndAccountAt(time.Unix(max(expires, ends), 0), p.Retire.At)
	return w.replaceCredentials(p.Retire, p.To)
}

func (w *adminWriter) replaceCredentials(old admin.RetireCredentials, next admin.Machine) error {
	if _, err := w.tx.exec("DELETE FROM machine WHERE ? IN (id, account) AND id <> ?", old.Account, old.Keep); err != nil {
		return err
	}
	if err := w.retireCredentials(old); err != nil {
		return err
	}
	return w.putMachine(next, old.At)
}

func (w *adminWriter) retireCredentials(p admin.RetireCredentials) error {
	_, err := w.tx.exec(`UPDATE machine SET replaced = ?, account_ends = CASE WHEN expires > account_ends THEN expires ELSE account_ends END
		WHERE ? IN (id, account) AND replaced = 0`, max(p.At.Unix(), 1), p.Account)
	if err != nil {
		return err
	}
	const shorten = "UPDATE machine SET expires = ? WHERE ? IN (id, account) AND expires > ?"
	if _, err := w.tx.exec(shorten, p.Ends.Unix(), p.Account, p.Ends.Unix()); err != nil {
		return err
	}
	_, err = w.tx.exec(shorten+" AND id <> ?", p.At.Unix(), p.Account, p.At.Unix(), p.Keep)
	return err
}

func secondsOrZero(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return t.Unix()
}

func timeOrNever(seconds int64) time.Time {
	if seconds <= 0 {
		return time.Time{}
	}
	return time.Unix(seconds, 0).UTC()
}

const (
	machineFields = "id, name, kind, secret, issuer, verifier, roles, owner, created, expires, last_used, revoked, " +
		"account, account_ends, token_life, renewed_itself, replaced, adopted"
	machineColumns = "SELECT " + machineFields + " FROM machine "
	newestFirst    = "ORDER BY CASE WHEN replaced = 0 THEN 0 ELSE 1 END, replaced DESC, expires DESC"
)

func (s *AdminReader) machines(ctx context.Context, query string, args ...any) (out []admin.Machine, err error) {
	err = s.each(ctx, func(rows *sql.Rows) error {
		var m admin.Machine
		var kind, roles string
		var secret, issuer, verifier []byte
		var created, expires, used, revoked, ends, life, renewedItself, replaced, adopted int64
		err := rows.Scan(&m.ID, &m.Name, &kind, &secret, &issuer, &verifier, &roles, &m.Owner, &created, &expires, &used, &revoked,
			&m.Account, &ends, &life, &renewedItself, &replaced, &adopted)
		if err != nil {
			return err
		}
		m.Kind, m.Secret, m.Issuer = admin.MachineKind(kind), hash32(secret), hash32(issuer)
		copy(m.Verifier[:], verifier)
		m.Created, m.Expires = time.Unix(created, 0).UTC(), time.Unix(expires, 0).UTC()
		m.LastUsed, m.Revoked = timeOrNever(used), timeOrNever(revoked)
		m.AccountEnds, m.Replaced, m.Adopted = timeOrNever(ends), timeOrNever(replaced), timeOrNever(adopted)
		m.TokenLife = time.Duration(life) * time.Second
		m.RenewedItself = renewedItself != 0
		if err := json.Unmarshal([]byte(roles), &m.Roles); err != nil {
			return fmt.Errorf("%w: the roles of machine %s cannot be read", audit.ErrTampered, m.ID)
		}
		out = append(out, m)
		return nil
	}, query, args...)
	return out, err
}

func (s *AdminReader) machine(ctx context.Context, query string, args ...any) (admin.Machine, error) {
	found, err := s.machines(ctx, query, args...)
	if err == nil && len(found) == 0 {
		err = audit.ErrNotFound
	}
	if err != nil {
		return admin.Machine{}, err
	}
	return found[0], nil
}

// Machine implements [admin.MachineStorage].
func (s *AdminReader) Machine(ctx context.Context, id string) (admin.Machine, error) {
	return s.cache.machines.Get(id, func() (admin.Machine, error) { return s.machine(ctx, machineColumns+"WHERE id = ?", id) })
}

// Credentials implements [admin.MachineStorage].
func (s *AdminReader) Credentials(ctx context.Context, id string) (admin.Credentials, error) {
	return s.machines(ctx, machineColumns+`WHERE COALESCE((SELECT NULLIF(o.account, '') FROM machine o WHERE o.id = ?), ?) IN (id, account)
		AND ? <> '' `+newestFirst, id, id, id)
}

// MachineByCertificate implements [admin.MachineStorage].
func (s *AdminReader) MachineByCertificate(ctx context.Context, issuer, spki [32]byte) (admin.Machine, error) {
	return s.machine(ctx, machineColumns+"WHERE kind = ? AND issuer = ? AND secret = ? AND revoked = 0", string(admin.MachineCertificate),
		issuer[:], spki[:])
}

// Machines implements [admin.MachineStorage].
func (s *AdminReader) Machines(ctx context.Context, limit int) ([]admin.Machine, error) {
	return s.machines(ctx, machineColumns+"ORDER BY CASE WHEN revoked = 0 THEN expires ELSE 0 END DESC, created DESC, id LIMIT ?", limit)
}

// LiveMachines implements [admin.MachineStorage].
func (s *AdminReader) LiveMachines(ctx context.Context, at time.Time) ([]admin.Machine, error) {
	return s.machines(ctx, machineColumns+"WHERE revoked = 0 AND expires > ? ORDER BY created DESC, id", at.Unix())
}
