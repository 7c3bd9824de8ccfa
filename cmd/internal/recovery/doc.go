// Package recovery brings a CA back after the loss of its database, its HSMs or its whole site.
//
// A recovery has two phases. A plan tries everything on copies, and returns a request for the officers to sign. Applying the signed
// request, an [Approval], checks it against the site again before anything is changed. There are three procedures:
//
//   - If a database is left, the audit log continues from it: [PlanLedger] and [ApplyLedger].
//   - If no HSM is left, the backup HSM replaces them: [PlanReplacement] and [ApplyReplacement].
//   - If no database is left, a manifest is restored into a new audit log: [PlanRestore] and [ApplyRestore].
//
// [Site.Plan] inspects what has survived and chooses among them. [Site.Apply] also installs the database and journals from a backup,
// and records a recovery and a replacement in one transaction.
//
// The package returns values and prints nothing. Which lost entries are replayed is decided by chancery/ops/replay, which is
// imported as replay. The steps that need a running CA are in package server.
package recovery
