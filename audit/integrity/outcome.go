package integrity

import (
	"errors"

	"chancery/audit"
	"chancery/audit/archive"
	"chancery/internal/exit"
)

// NodeReport is what chancery audit verify prints with --json.
type NodeReport struct {
	Report
	TablesChecked bool `json:"tables_checked"`
	LacksSecret   bool `json:"-"` // the tables are protected by a secret that this machine does not have
}

// IsViolation reports whether an error says that the audit log does not verify, as opposed to that it could not be read.
func IsViolation(err error) bool {
	if coded, ok := errors.AsType[*exit.Error](err); ok {
		return coded.Code == exit.Verify
	}

	_, violated := errors.AsType[*audit.Violation](err)
	return violated || errors.Is(err, audit.ErrTampered) || archive.IsDamage(err)
}
