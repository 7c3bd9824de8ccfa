// Package jobs does work that must happen even if processes die: a notification that has to reach its receiver, a CRL that belongs on
// another host.
//
// A job is a row that commits with whatever makes it necessary ([Put] is a row change like any other), so that no crash comes between the
// two. All nodes on one database share the rows. A node claims a job with a compare-and-swap that gives it a lease, which it renews while
// it works; when it dies, the lease expires and another node takes over. So nothing runs twice at the same time, and every job runs at
// least once: what a [Handler] does must be safe to repeat. Leases are evaluated by the nodes' clocks, which must agree to within a third
// of a lease.
//
// Losing the race for a job is not an error, because an error would make the sequencer store its whole batch a second time. A job that is
// requested again while it runs will run once more. Jobs commit with a certificate or CRL through ca.Config.CommitWith, so package ca knows
// nothing of notifications or publishing.
package jobs
