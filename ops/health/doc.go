// Package health is the one model of health (P11): it says for each job of the CA whether it works now and will for the next 30 days.
// chancery status, /readyz, the console, notifications and metrics are views of one [Report].
//
// A [Monitor] collects [Facts], and [Evaluate] turns them into a report. Collection signs nothing, and takes a few queries however many
// keys there are. While the database is unavailable, the facts that it gave last are evaluated at the present time.
//
// This package checks what every CA has. Each feature declares its own [healthcheck.Check], and [Features] only loops over them.
//
// One outage makes many checks fail. The finding about the outage lists the errors that it explains, and a finding that carries one of
// these errors becomes its consequence; see [healthcheck.Finding.Explains].
//
// To add a check here: put what it needs into [Facts], declare its [healthcheck.Kind], and report a [healthcheck.Finding] from one of
// [checks]. Its texts need entries in web/console/messages/health.ja.json, and its kind a comment, from which make docs writes the
// reference.
package health
