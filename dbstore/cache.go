package dbstore

import (
	"chancery/acme"
	"chancery/admin"
	"chancery/admin/logins"
	"chancery/admin/policy"
	"chancery/admin/sessions"
	"chancery/audit"
	"chancery/audit/activity"
	"chancery/audit/archive"
	"chancery/ca"
	"chancery/ca/catalog"
	"chancery/ca/endpoint"
	"chancery/ca/responder"
	"chancery/dbstore/cache"
	"chancery/enrol/devices"
	"chancery/hsmstore/gather"
	"chancery/hsmstore/record"
	"chancery/kms/tenant"
	"chancery/ops/jobs"
	"chancery/ops/notices"
	"chancery/signing"
	"chancery/sshca"
)

// caches are what a SQLite store has in memory. On PostgreSQL it is the zero value, which keeps nothing: what one node changes
// must hold on all others at once.
type caches struct {
	orders      *cache.Orders
	accounts    *cache.Rows[acme.Account]
	buckets     *cache.Rows[int64]
	machines    *cache.Rows[admin.Machine]
	roster      *cache.Rows[uint64] // its version, under ""
	unrevoked   *cache.Rows[int]    // certificates of keys of the cluster, by serialKey
	blocked     *cache.Filter       // hashes of keys
	thumbprints *cache.Filter       // of accounts
}

func serialKey(issuer [32]byte, serial []byte) string { return string(issuer[:]) + string(serial) }

// cachedRows is how many rows of each kind are kept; all together take about 10 MB.
const cachedRows = 2048

func newCache() caches {
	return caches{
		orders:      cache.NewOrders(cachedRows),
		accounts:    cache.NewRows[acme.Account](cachedRows),
		buckets:     cache.NewRows[int64](cachedRows),
		machines:    cache.NewRows[admin.Machine](cachedRows),
		roster:      cache.NewRows[uint64](1),
		unrevoked:   cache.NewRows[int](cachedRows),
		blocked:     cache.NewFilter(),
		thumbprints: cache.NewFilter(),
	}
}

// changes are what a transaction has done that [caches] must learn of.
type changes struct {
	applied []audit.Projection
	charged []string // buckets
	revoked []string // by serialKey
}

// follow is called after COMMIT, with its result.
func (k caches) follow(c changes, commit error) {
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
		k.forget(p)
	}
}

// forget drops the rows that a projection has changed. One that is not listed drops all, so a new projection can cost speed
// until it is listed here, but cannot leave a stale row.
func (k caches) forget(p audit.Projection) {
	switch p := p.(type) {
	case acme.UpdateContact:
		k.accounts.Forget(p.ID)
	case acme.DeactivateAccount:
		k.accounts.Forget(p.ID)
	case acme.ChangeAccountKey:
		k.accounts.Forget(p.ID)
		k.thumbprints.Add(p.Thumbprint)
	case acme.CreateAccount:
		k.thumbprints.Add(p.Account.Thumbprint)
	case archive.DropOrders:
		k.orders.Clear()
	case ca.BlockKey:
		k.blocked.Add(string(p.SPKI[:]))
	case admin.RevokeMachine, admin.RenewMachine, admin.RotateMachine, admin.ReplayRotation, admin.RetireCredentials, admin.AdoptMachine:
		k.machines.Clear() // they change all credentials of an account
	case admin.LearnSecret:
		k.machines.Forget(p.ID)
	case admin.TouchMachine:
		k.machines.Forget(p.ID)
	case admin.PutRoster, admin.PutRosterChange:
		k.roster.Forget("")
	case acme.CreateOrder, acme.ChallengeProcessing, acme.ChallengeValid, acme.ChallengeInvalid, acme.DeactivateAuthz,
		acme.OrderProcessing, acme.OrderValid, acme.OrderInvalid, acme.PurgeOrders:
		// [cache.Orders] follows these.
	case acme.PutBinding, acme.RevokeBinding, acme.PutIncident, acme.Spend, acme.CreateAuthz, acme.SetWindow,
		admin.PutEnrolment, admin.AddPasskey, admin.CloseEnrolment, admin.PutMachine, admin.PutProposal, admin.PutVote,
		admin.SpendProposal, admin.EndProposal,
		archive.Claim, archive.Put, archive.DropEntries, archive.DropUses, archive.DropSerial, archive.Cleared,
		archive.DropCertificates, archive.PutPersonal, archive.DropPersonal,
		audit.KeepNotes, audit.PutOpenings, audit.EraseOpenings, audit.PutLasting, audit.Probe, audit.IndexUses,
		ca.UnblockKey, ca.PutCrossCertificate, ca.PutForeign, ca.PutInventory, ca.PutOnce,
		ca.PutPendingIssuer, ca.ReserveSerial, ca.PutCertificate, ca.PutIssuer, ca.RevokeSerial, ca.ReleaseSerial,
		ca.BeginCRL, ca.PutCRL, ca.PutSetting, ca.RaiseCRLs, ca.LoseSerial, ca.PutRenewedIssuer, ca.PutReport,
		ca.PutRestoredIssuer, ca.CarryRevocation, ca.PutSubordinate,
		catalog.PutNote, catalog.Dismiss, catalog.PutBrowserKey,
		endpoint.Put, devices.PutInvitation, devices.EndInvitation, sshca.PutCertificate,
		gather.Spend, activity.Put, tenant.Put,
		jobs.Put, jobs.Claim, jobs.Renew, jobs.Finish, jobs.Retry, jobs.GiveUp, jobs.Sweep,
		notices.PutTrouble, notices.EndTrouble, notices.TouchTrouble, notices.PutReminderScan,
		policy.Put, policy.Enforce, policy.Reinstate,
		record.PutRecipient, record.RecipientRemoved, record.PutBackup, record.PutKey, record.KeyCopied, record.KeyGone,
		record.SetKeyState, record.SetStanding, record.KeyDescribed, record.SeenNonce, record.PutMember,
		record.Orphaned, record.PutShares,
		responder.BeginBatch, responder.Drop, responder.PutBatch,
		sessions.Put, sessions.Rotate, sessions.Touch, sessions.Close, sessions.Spend, sessions.PutView,
		sessions.DropView, logins.Put, logins.Confirm, logins.End,
		signing.Begin, signing.PutSignature:
		// These change no cached row, or only those that their statements note in [changes].
	default:
		k.clear()
	}
}

func (k caches) clear() {
	k.orders.Clear()
	k.accounts.Clear()
	k.buckets.Clear()
	k.machines.Clear()
	k.roster.Clear()
	k.unrevoked.Clear()
	k.blocked.Clear()
	k.thumbprints.Clear()
}
