// Package dburl checks the settings that name the database. It has no driver, so a command can refuse a wrong value without linking a
// driver. Package dbstore makes the same checks when it opens a database.
package dburl

import (
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
)

// CheckSQLite refuses what is not the path of a file. Parameters like _synchronous, _journal_mode or _locking_mode would
// break the guarantee that P1 relies on: a commit is on disk when it returns.
func CheckSQLite(path string) error {
	file, query, has := strings.Cut(path, "?")
	decoded, err := url.PathUnescape(path)
	switch {
	case has:
		var names []string
		for one := range strings.FieldsFuncSeq(query, func(r rune) bool { return r == '&' || r == ';' || r == '?' }) {
			name, _, _ := strings.Cut(one, "=")
			names = append(names, strconv.Quote(name))
		}
		return fmt.Errorf(
			"sqlite takes no parameters, but this URL has %s: SQLite's write settings are fixed because a commit must be on the disk "+
				"when it returns; write sqlite:%s", strings.Join(names, ", "), file)
	case file == "" || strings.HasPrefix(file, ":") || strings.HasPrefix(file, "file:"):
		return fmt.Errorf("%q is not the path of a file; write sqlite:/path/to/file.db", file)
	case strings.Contains(path, "#"):
		return errors.New("the path of the file has a #, where SQLite would truncate it; name another file")
	case err != nil || decoded != path: // SQLite would decode it
		return fmt.Errorf("the path of the file has a %%, which SQLite treats as an escape; write sqlite:%s", decoded)
	}

	return nil
}

// replaceable are the settings without which some storage still makes commits durable: Neon sends it to its own servers
// (fsync), and ZFS never tears a page (full_page_writes).
var replaceable = []string{"fsync", "full_page_writes"}

// CanBeWaived reports whether the operator may allow a setting of PostgreSQL to be off.
func CanBeWaived(setting string) bool { return slices.Contains(replaceable, setting) }

// CheckWithout checks the names of settings that the operator says may be off. synchronous_commit is never one: each session
// turns it on for itself.
func CheckWithout(database string, without []string) error {
	for _, name := range without {
		if !CanBeWaived(name) {
			return fmt.Errorf("%q cannot be waived; allowed: %s", name, strings.Join(replaceable, ", "))
		}
	}
	if len(without) > 0 && strings.HasPrefix(database, "sqlite:") {
		return errors.New("SQLite has no settings that may be off; these apply to PostgreSQL")
	}
	return nil
}

// Check refuses configuration values that dbstore.Open could never open, without touching a database.
func Check(database string, without ...string) error {
	if err := CheckWithout(database, without); err != nil {
		return err
	}
	if path, ok := strings.CutPrefix(database, "sqlite:"); ok {
		return CheckSQLite(path)
	}
	return nil
}
