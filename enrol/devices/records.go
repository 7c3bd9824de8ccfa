package devices

import (
	"chancery/audit"
	"chancery/feature/fate"
)

// records says what becomes of invitations when the database is lost.
func records() []fate.Kind {
	return []fate.Kind{{
		What: "invitations of devices", Place: fate.AfterSessions, Recovery: fate.Gone, Restore: fate.Gone,
		Ops:  []audit.Op{audit.OpInvitation},
		Rows: []audit.Projection{PutInvitation{}, EndInvitation{}},
	}}
}
