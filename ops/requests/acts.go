package requests

import (
	"time"

	"chancery/admin"
)

// Group is the actions on one kind of thing, by the names that proposals use.
type Group interface {
	Actions() map[string]admin.Action
}

// Table merges groups into the table of actions that an [admin.Board] takes. An action whose Acts touches a token, searches the
// ledger or works on one node only needs a Recheck of its own.
func Table(groups ...Group) map[string]admin.Action {
	all := map[string]admin.Action{}
	for _, g := range groups {
		for name, action := range g.Actions() {
			action.Recheck = recheckOf(action)
			all[name] = action
		}
	}
	return all
}

// inspectTime bounds the inspection of a token while a request waits.
const inspectTime = 20 * time.Second
