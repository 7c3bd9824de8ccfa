package dbstore_test

import (
	"os"
	"testing"

	"chancery/dbstore/tables"
	"chancery/internal/dburl"
	"chancery/test/kit/expect"
)

// A commit on SQLite is on the disk when it returns (P1), whatever the URL asks for; and what is refused leaves no file.
func TestSQLiteTakesNoParameters(t *testing.T) {
	dir := t.TempDir()
	for name, says := range map[string]string{
		"a.db?_synchronous=OFF&x=1":            `"_synchronous", "x"`,
		"a.db?_journal_mode=MEMORY":            "_journal_mode",
		"a.db?_locking_mode=EXCLUSIVE;vfs=any": `"_locking_mode", "vfs"`,
		"a.db?":                                "no parameters",
		"a.db#x":                               "#",
		"a.db%3F_sync=OFF":                     "%",
	} {
		for what, open := range map[string]func() (*tables.Store, error){
			"Open":         func() (*tables.Store, error) { return tables.Open(t.Context(), "sqlite:"+dir+"/"+name) },
			"OpenSnapshot": func() (*tables.Store, error) { return tables.OpenSnapshot(t.Context(), "sqlite:"+dir+"/"+name) },
			"Check":        func() (*tables.Store, error) { return nil, dburl.Check("sqlite:" + dir + "/" + name) },
		} {
			s, err := open()
			expect.Error(t, what+" of "+name, err, says)
			if s != nil {
				s.Close()
			}
		}
	}

	for _, name := range []string{"", ":memory:", "file:a.db", "file::memory:"} {
		expect.Error(t, "Check of sqlite:"+name, dburl.Check("sqlite:"+name), "is not the path of a file")
	}

	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("the folder holds %v, %v; want nothing", left, err)
	}
}
