package health

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"chancery/api"
	"chancery/audit"
	"chancery/audit/integrity"
	"chancery/feature/healthcheck"
	"chancery/internal/event"
	"chancery/internal/phrase"
)

// ProtectionPage is the page of the manual about the protection of the database.
const ProtectionPage = "docs/operating/database-secret.md"

// DatabaseRows reports that somebody other than the server has written to the database. The finding names the tables. See
// docs/operating/database-secret.md.
var DatabaseRows = &healthcheck.Kind{
	Name: "database-rows", Job: healthcheck.Server, Event: event.LedgerAlarm, NotificationSubject: "tables at {node}",
}

// DatabaseTLS reports that the URL of a remote database chooses a weaker `sslmode` than `verify-full`. Anyone on the network path can then
// pose as the database. See docs/operating/high-availability.md.
var DatabaseTLS = &healthcheck.Kind{
	Name: "database-tls", Job: healthcheck.Security, Event: event.ServerProblem, NotificationSubject: "database connection of {node}",
}

// Protection is how the database is protected against those who can write to it.
type Protection struct {
	UnverifiedHost string // a remote host for which the database URL chooses a weaker sslmode than verify-full

	Adopted  time.Time // when its rows were taken as they were; zero: never
	ToReview []string  // the kinds of these rows

	Damaged   []string // tables
	Unchecked error
}

// reviewTime is how long the administrators are reminded to look through the rows.
const reviewTime = 14 * 24 * time.Hour

// errDamagedTables links the list of damaged tables to the alarm about a lost certificate, which names the complete remedy.
var errDamagedTables = errors.New("the tables of certificates are damaged")

// isOtherTable reports whether a lost certificate does not explain damage to a table.
func isOtherTable(table string) bool {
	return !slices.Contains([]string{"certificate", "serial", "inventory"}, table)
}

// describeLostCertificate completes the finding of an alarm that only a backup can repair. It takes the place of the finding about
// damaged tables, so it names them too.
func (e serverChecks) describeLostCertificate(f *healthcheck.Finding, alarm integrity.Alarm) {
	// The key is kept off site, and the node still signs CRLs while somebody fetches it.
	f.Remedy = phrase.Of("Fetch the recovery key. Then stop this node, and run %s", "chancery audit repair --key FILE")
	f.Explains = append(f.Explains, errDamagedTables)

	if damaged := e.Protection.Damaged; len(damaged) > 0 {
		f.Text = phrase.Of(
			"Rows are damaged, and only CRLs are signed: %s; somebody else has written to these tables of the database: %s",
			alarm.Describe(), strings.Join(damaged, ", "))
	}
}

func (e serverChecks) damagedTables() {
	finding := healthcheck.Finding{Kind: DatabaseRows, Severity: healthcheck.Broken, Subject: "database"}
	switch p := e.Protection; {
	case len(p.Damaged) > 0:
		finding.Text = phrase.Of("Somebody else has written to these tables of the database: %s", strings.Join(p.Damaged, ", "))
		if !slices.ContainsFunc(p.Damaged, isOtherTable) {
			finding.Err = errDamagedTables
		}
	case p.Unchecked != nil && !errors.Is(p.Unchecked, audit.ErrCorrupt): // see [DatabaseDamaged]
		finding.Text = phrase.Of("The tables of the database cannot be checked: %s", p.Unchecked)
		finding.Err = p.Unchecked
	default:
		return
	}

	finding.Remedy = phrase.Of("Find out who can write to the database. Then stop this node, and run %s", "chancery audit repair")
	e.add(finding)
}

func (e serverChecks) protection() {
	p := e.Protection
	if p.UnverifiedHost != "" {
		e.add(healthcheck.Finding{
			Kind: DatabaseTLS, Severity: healthcheck.Warning, Subject: "database",
			Text: phrase.Of("The connection to the database %s is not verified, and may be in plaintext", p.UnverifiedHost),
			Remedy: phrase.Of("Put sslmode=verify-full&sslrootcert=FILE into the database URL, and restart: %s",
				"sudoedit /etc/chancery/chancery.yaml"),
		})
	}

	if e.Now.Sub(p.Adopted) < reviewTime {
		e.report.Notes = append(e.report.Notes, api.Note{
			Check: noteDatabaseAdopted,
			Text: fmt.Sprintf("On %s these database rows were accepted without verification: %s",
				healthcheck.Date(p.Adopted), strings.Join(p.ToReview, ", ")),
			Remedy: fmt.Sprintf("Review them for entries that nobody requested; see %s", ProtectionPage),
		})
	}
}
