package dbstore

import (
	"chancery/acme"
	"chancery/admin"
	"chancery/audit"
	"chancery/dbstore/live"
)

// kept is what a SQLite store has in memory. On PostgreSQL it is the zero value, which keeps nothing: what one node changes
// must hold on all others at once.
type kept struct {
	orders    *live.Orders
	accounts  *live.Rows[acme.Account]
	buckets   *live.Rows[int64]
	machines  *live.Rows[admin.Machine]
	roster    *live.Rows[uint64] // its version, under ""
	unrevoked *live.Rows[int]    // certificates of keys of the cluster, by serialKey
}

func serialKey(issuer [32]byte, serial []byte) string { return string(issuer[:]) + string(serial) }

// keptRows is how many rows of each kind are kept; all together take about 10 MB.
const keptRows = 2048

func newKept() kept {
	return kept{live.NewOrders(keptRows), live.NewRows[acme.Account](keptRows), live.NewRows[int64](keptRows),
		live.NewRows[admin.Machine](keptRows), live.NewRows[uint64](1), live.NewRows[int](keptRows)}
}

// changes are what a transaction has done that [kept] must learn of.
type changes struct {
	applied []audit.Projection
	charged []string // buckets
	revoked []string // by serialKey
}

// follow is called after COMMIT, with its result.
func (k kept) follow(c changes, commit error) {
	if commit == nil {
		k.orders.Follow(c.applied)
	} else {
		k.orders.Clear()
	}
	for _, bucket := range c.charged {
		k.buckets.Forget(bucket)
	}
	for _, serial := range c.revoked {
		k.unrevoked.Forget(serial)
	}
	for _, p := range c.applied {
		switch p := p.(type) {
		case acme.UpdateContact:
			k.accounts.Forget(p.ID)
		case acme.DeactivateAccount:
			k.accounts.Forget(p.ID)
		case acme.ChangeAccountKey:
			k.accounts.Forget(p.ID)
		case admin.RevokeMachine:
			k.machines.Forget(p.ID)
		case admin.TouchMachine:
			k.machines.Forget(p.ID)
		case admin.PutRoster, admin.PutRosterChange:
			k.roster.Forget("")
		}
	}
}
