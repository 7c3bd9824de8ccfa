package audit

import "fmt"

// Violation is a finding that the stored audit log breaks one of Chancery's promises.
type Violation struct {
	Index   uint64 // the first entry that is affected
	What    string
	Promise string // its number, such as "P1", from the table in docs/security/model.md#the-promises
	Table   string // of the database, in which the fault lies; "a or b" if two contradict each other; "": not known
}

// In notes the table, and returns v.
func (v *Violation) In(table string) *Violation {
	v.Table = table
	return v
}

// Finding returns what is wrong, and in which table if that is known.
func (v *Violation) Finding() string {
	if v.Table == "" {
		return v.What
	}
	return fmt.Sprintf("%s (table %s)", v.What, v.Table)
}

func (v *Violation) Error() string { return fmt.Sprintf("entry %d: %s", v.Index, v.Finding()) }

func violate(index uint64, format string, args ...any) *Violation {
	return &Violation{Index: index, What: fmt.Sprintf(format, args...)}
}
