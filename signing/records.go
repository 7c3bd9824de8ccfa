package signing

import (
	"chancery/audit"
	"chancery/feature/recoverypolicy"
)

// records says what becomes of the rows of signatures when the database is lost. They are part of the audit log.
func records() []recoverypolicy.Kind {
	rows := []audit.RowChange{Begin{}, PutSignature{}, PutChecks{}, PutMismatches{}, PutList{}}
	return []recoverypolicy.Kind{{What: recoverypolicy.AuditLog, Recovery: recoverypolicy.Gone, Restore: recoverypolicy.Gone, Rows: rows}}
}
