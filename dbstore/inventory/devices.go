package inventory

import (
	"context"
	"database/sql"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"chancery/ca"
)

// ofDevice is the condition of the index inventory_device, which the query must repeat word for word.
const ofDevice = unrenewed + " AND substr(requester, 1, 4) IN ('est:', 'scep')"

// lastsDays leaves out the certificates of a day or less, whose holders come and go. A third of the lifetime is left when a certificate is
// due.
const lastsDays = "not_after - due > 9 * 3600"

// addDevices narrows a plan to the current certificates of devices. Each way to enrol is a query of its own, so that it has an index.
func (p *plan) addDevices(d *ca.Devices) {
	ways := []string{ofDevice}
	var args []any
	for _, a := range d.Accounts {
		if prefix, open := strings.CutSuffix(a.Requester, "*"); open {
			ways = append(ways, unrenewed+" AND profile = ? AND substr(requester, 1, ?) = ?")
			args = append(args, a.Profile, utf8.RuneCountInString(prefix), prefix)
		} else {
			ways = append(ways, unrenewed+" AND profile = ? AND requester = ?")
			args = append(args, a.Profile, a.Requester)
		}
	}

	p.where = append(p.where, condition{sql: strings.Join(ways, " OR "), args: args})
	p.lists = append(p.lists, where(strings.Join(ways, " UNION ALL SELECT done FROM inventory WHERE "), args...))
}

// LapsedDevices counts the certificates of some requesters of EST and SCEP that had expired at a time, and are neither renewed,
// revoked nor dismissed. It names the first few, each by its first name.
func (s *Reader) LapsedDevices(ctx context.Context, requesters []string, now time.Time) (count int, first []string, err error) {
	if len(requesters) == 0 {
		return 0, nil, nil
	}

	args := []any{now.Unix()}
	for _, r := range requesters {
		args = append(args, r)
	}
	marks := strings.Join(slices.Repeat([]string{"?"}, len(requesters)), ", ")
	lapsed := " FROM inventory WHERE " + ofDevice + " AND not_after < ? AND requester IN (" + marks + ") AND " + lastsDays

	err = s.db.Each(ctx, func(rows *sql.Rows) error {
		var names, commonName string
		if err := rows.Scan(&count, &names, &commonName); err != nil {
			return err
		}

		name, _, _ := strings.Cut(names, " ")
		if name == "" {
			name = commonName
		}
		first = append(first, name)
		return nil
	}, "SELECT count(*) OVER (), names, cn"+lapsed+" ORDER BY not_after, done LIMIT 5", args...)

	return count, first, err
}
