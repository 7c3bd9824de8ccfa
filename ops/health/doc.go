// Package health is the one model of health (P11): it says for each job of the CA whether it works now and will for the next
// 30 days. chancery status, /readyz, the console, notices and metrics are views of one [Report].
//
// A [Monitor] gathers [Facts], and [Judge] turns them into a report. Gathering signs nothing, and takes a few queries however
// many keys there are. While the database is away, the facts that it gave last are judged at the present time.
//
// To add a check: put what it needs into [Facts], declare its [Kind], and report a [Finding] from one of [checks]. Its texts need
// entries in web/console/messages/health.ja.json, and its kind a row in docs/operating/monitoring.md.
package health
