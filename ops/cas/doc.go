// Package cas plans changes to the tree of CAs: ceremonies, rotations and fire drills.
//
// A [Ceremony] is a reviewed file of steps. Each step is one act that officers decide on, and the file's digest is part of
// the reason that they sign. Its [Transcript] can be verified without the server. A [Rotation] is the steps from an issuer to
// its successor; [PlanSuccession] puts them into one request.
//
// Neither stores its progress. Whether a step is done follows from a [Snapshot] of issuers, keys and HSMs, and from the policies in force,
// so both can be interrupted anywhere and resumed. The command line fills the snapshot from the API, and [Planner] fills it inside the
// server; both get the same plan.
//
// [Drills] rehearses the compromise of an issuer's key and records a report, whose hash is in the audit log.
package cas
