package inventory

import (
	"context"
	"database/sql"
	"time"

	"chancery/ca/endpoint"
	"chancery/dbstore"
)

func putEndpoints(t *dbstore.Tx, p endpoint.Put) error {
	statement := "UPDATE endpoint SET checked = ?, der = ?, chain = ?, problem = ? WHERE address = ? AND name = ?"
	if p.NewList {
		if _, err := t.Exec("DELETE FROM endpoint"); err != nil {
			return err
		}
		statement = "INSERT INTO endpoint (checked, der, chain, problem, address, name) VALUES (?, ?, ?, ?, ?, ?)"
	}

	for _, r := range p.Results {
		if _, err := t.Exec(statement, r.At.Unix(), r.DER, r.Chain, r.Problem, r.Address, r.Name); err != nil {
			return err
		}
	}

	return nil
}

// Endpoints returns the listed endpoints, each with its last result.
func (s *Reader) Endpoints(ctx context.Context) (out []endpoint.Result, err error) {
	err = s.db.Each(ctx, func(rows *sql.Rows) error {
		var r endpoint.Result
		var at int64
		err := rows.Scan(&r.Address, &r.Name, &at, &r.DER, &r.Chain, &r.Problem)
		r.At = time.Unix(at, 0).UTC()
		out = append(out, r)
		return err
	}, "SELECT address, name, checked, der, chain, problem FROM endpoint ORDER BY address, name")
	return out, err
}
