package oldca

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"

	"chancery/internal/table"
)

// readJSON reads objects: all of an array, or one after the other.
func readJSON(kind, name string, r io.Reader, list bool, handle func(string, row) error) error {
	d := json.NewDecoder(r)
	d.UseNumber()

	if list {
		if _, err := d.Token(); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}

	for n := 1; !list || d.More(); n++ {
		var o map[string]any
		err := d.Decode(&o)
		if errors.Is(err, io.EOF) && !list {
			return nil
		}

		one := flatten(kind, o)
		if err == nil && kind == CSV {
			err = checkColumnsKnown(slices.Sorted(maps.Keys(one)))
		}
		if err != nil {
			return fmt.Errorf("%s: record %d: %w", name, n, err)
		}
		if err := handle(fmt.Sprintf("%s, record %d", name, n), one); err != nil {
			return err
		}
	}

	return nil
}

// flatten turns the members of an object into columns, including the members of objects nested up to two levels deep.
func flatten(kind string, o map[string]any) row {
	out := row{}
	var add func(o map[string]any, depth int)
	add = func(o map[string]any, depth int) {
		// Nested members come first, so that an outer member with the same name replaces them.
		names := slices.Sorted(maps.Keys(o))
		for _, k := range names {
			inner, ok := o[k].(map[string]any)
			if valid, isNullTime := inner["Valid"].(bool); isNullTime && inner["Time"] != nil { // as Go writes a sql.NullTime
				if valid {
					out.set(table.Column(k), fmt.Sprint(inner["Time"]))
				}
				continue
			}
			if ok && depth < 2 {
				add(inner, depth+1)
			}

			// An object like "revocation": {…} without a known member must not be ignored. It gets a value that is neither a date nor
			// a status, so that the record is refused.
			name := table.Column(k)
			suspect := kind == CSV && mayBeAboutRevocation(name)
			unreadable := len(inner) > 0 && !hasRevocationColumn(inner)
			if suspect && unreadable {
				out.set(name, "{…}")
			}
		}

		for _, k := range names {
			switch v := o[k].(type) {
			case string, json.Number, bool, int64:
				out.set(table.Column(k), fmt.Sprint(v))
			}
		}
	}

	add(o, 0)
	return out
}

// disputed is a pseudo-column, which has the name of a member whose values disagree about a revocation. No real column can have
// this name.
const disputed = "?"

// set sets a column, which a nested member with the same name may have set before. If only the earlier value says revoked, the
// row is marked as disputed, and is refused later.
func (r row) set(name, value string) {
	if value == "" {
		r[name] = r.first(name) // so that an unknown column is noticed even if it is empty
		return
	}
	if saysRevoked(name, r[name]) && !saysRevoked(name, value) {
		r[disputed] = name
	}
	r[name] = value
}

// saysRevoked reports whether the value of a column is a sign of a revocation.
func saysRevoked(column, value string) bool {
	s, known := statusWords[table.Column(value)]
	switch {
	case slices.Contains(reasonColumns, column):
		return isPermanent(value)
	case slices.Contains(statusColumns, column), column == "revoked" && known:
		return s >= revokedNow
	case slices.Contains(revokedColumns, column):
		at, err := new(dates).read(value)
		if err != nil { // it may be a date in a form that is unknown here
			return true
		}
		return !at.IsZero()
	}

	return false
}

// hasRevocationColumn reports whether a member of an object is a known revocation date, reason or status.
func hasRevocationColumn(o map[string]any) bool {
	for name := range o {
		if slices.Contains(revocationColumns, table.Column(name)) {
			return true
		}
	}
	return false
}
