package audit

import "fmt"

// Violation is a finding that the stored ledger breaks one of Chancery's promises.
type Violation struct {
	Index   uint64 // the first entry that is affected
	What    string
	Promise string // its number, such as "P1", from the table in docs/security/verifying.md
}

func (v *Violation) Error() string { return fmt.Sprintf("entry %d: %s", v.Index, v.What) }

func violate(index uint64, format string, args ...any) *Violation {
	return &Violation{Index: index, What: fmt.Sprintf(format, args...)}
}
