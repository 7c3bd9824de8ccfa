package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"chancery/test/kit/await"
	"chancery/test/kit/expect"
	"chancery/test/kit/pgcluster"
	"chancery/test/kit/program"
	"chancery/test/kit/rawdb"
	"chancery/test/kit/site"
)

// auditCommand runs a command of chancery audit on a node's files.
func auditCommand(t *testing.T, s *site.Site, want int, args ...string) string {
	t.Helper()
	return localCommand(t, s, want, append([]string{"audit"}, args...)...)
}

// recoverAuditLog is [auditCommand] for chancery recover audit-log-only.
func recoverAuditLog(t *testing.T, s *site.Site, want int, args ...string) string {
	t.Helper()
	return localCommand(t, s, want, append([]string{"recover", "audit-log-only"}, args...)...)
}

func localCommand(t *testing.T, s *site.Site, want int, args ...string) string {
	t.Helper()

	out, code := program.Run(t, nil, program.Chancery, append(args, "--dir", s.Dir, "--config", s.OverlayFile)...)
	if code != want {
		t.Fatalf("chancery %s: exit code %d, want %d\n%s", strings.Join(args, " "), code, want, out)
	}
	return out
}

// newIssuingAccount returns the token of a service account that may request certificates.
func newIssuingAccount(t *testing.T, s *site.Site) string {
	file := filepath.Join(t.TempDir(), "token")
	s.Command(0, "service-account", "create", "shop", "--role", "registration-officer", "--out", file)
	return strings.TrimSpace(s.ReadFile(file))
}

func expectIssues(t *testing.T, when string, s *site.Site, token string) {
	t.Helper()
	_, err := s.Issue(s.Client(), token, "shop.localhost")
	expect.ErrorIs(t, "a certificate "+when, err, nil)
}

func awaitStatusSays(t *testing.T, s *site.Site, text string) {
	t.Helper()
	await.Until(t, "the status says "+text, func() bool {
		out, _ := s.Try("status", "--json")
		return strings.Contains(out, text)
	})
}

func TestP14RepairUndoesAForeignWrite(t *testing.T) {
	t.Parallel()
	s := site.New(t)
	s.Alarms = true
	s.Start()
	token := newIssuingAccount(t, s)
	s.Stop()

	s.SQL("DELETE FROM machine")
	expect.Contains(t, "audit verify", auditCommand(t, s, 7, "verify"), "tables of the database: machine")
	out := auditCommand(t, s, 7, "adopt", "--reason", "new", "--previous-secret", "file:"+s.SecretFile())
	expect.Contains(t, "a change of the secret", out, "audit repair first")
	expect.Contains(t, "an adoption with the same secret", auditCommand(t, s, 7, "adopt", "--reason", "a dump"), "audit repair first")
	expect.Contains(t, "audit repair", auditCommand(t, s, 0, "repair"), "Repaired these tables: machine")

	s.Start()
	expectIssues(t, "after the repair", s, token)
	s.AuditVerify()
}

func TestP14RepairTakesLostRowsFromABackup(t *testing.T) {
	t.Parallel()
	key := filepath.Join(t.TempDir(), "recovery.key")
	program.Must(t, nil, program.Chancery, "backup", "new-key", "--out", key)

	s := site.New(t)
	s.Alarms = true
	s.Overlay(fmt.Sprintf("backup:\n  encrypt_to: [%s.pub]\n  to: [%s]\n", key, toFolder(t.TempDir())))
	s.Start()
	lost, err := s.Issue(s.Client(), s.Token(), "lost.localhost")
	expect.ErrorIs(t, "Issue", err, nil)
	s.Command(0, "backup")
	s.Command(0, "cert", "revoke", lost.Serial, "--cause", "keyCompromise")
	expectIssues(t, "after the backup", s, s.Token())
	s.Stop()

	s.SQL("DELETE FROM certificate WHERE names LIKE '%lost.localhost%'")
	expect.Contains(t, "without a backup", auditCommand(t, s, 7, "repair"), "chancery audit repair --key")

	rawdb.Write(t, "sqlite:"+s.DatabaseFile(), func(x *rawdb.Tx) { x.Exec("DELETE FROM ledger_leaf WHERE idx IN (0, 3)") })
	expect.Contains(t, "without a backup and entries", auditCommand(t, s, 7, "repair"), "chancery audit repair --key")
	out := s.Command(0, append([]string{"audit", "repair", "--key", key}, s.Args...)...)
	expect.Contains(t, "with a backup", out, "Repaired these tables: certificate, ledger_leaf")

	s.Start()
	expectIssues(t, "after the repair", s, s.Token())
	s.AwaitRevoked(lost.Serial)
	s.AuditVerify()
}

func TestP14DamagedInventoryStopsRevocationBySearch(t *testing.T) {
	t.Parallel()
	s := site.New(t)
	s.Alarms = true
	s.Start()
	issued, err := s.Issue(s.Client(), newIssuingAccount(t, s), "leaked.localhost")
	expect.ErrorIs(t, "Issue", err, nil)
	await.Until(t, "the inventory has all certificates", func() bool {
		dump := rawdb.Read(t, "sqlite:"+s.DatabaseFile())
		return len(dump["inventory"].Rows) == len(dump["certificate"].Rows)
	})

	s.SQL("UPDATE inventory SET requester = 'nobody'")
	trace := []string{"trace", "machine:shop", "--revoke", "--yes", "--reason", "a leak"}
	for _, args := range [][]string{trace, {"cert", "revoke", "--search", "leaked", "--yes", "--cause", "superseded"}} {
		out, _ := s.Try(args...)
		expect.Contains(t, args[0], out, "the search could miss certificates")
	}
	awaitStatusSays(t, s, "tables of the database: inventory")
	s.Stop()

	expect.Contains(t, "audit repair", auditCommand(t, s, 0, "repair"), "Repaired these tables: inventory")
	s.Start()
	s.Command(0, "service-account", "revoke", "shop", "--reason", "a leak")
	s.Command(0, trace...)
	s.AwaitRevoked(issued.Serial)
}

func TestP14CRLsContinueWhileRowsAreDamaged(t *testing.T) {
	t.Parallel()
	s := site.New(t)
	s.Alarms = true
	s.UseMovableClock()
	s.Start()
	revoked, err := s.Issue(s.Client(), s.Token(), "lost.localhost")
	expect.ErrorIs(t, "Issue", err, nil)
	s.Command(0, "cert", "revoke", revoked.Serial, "--cause", "keyCompromise")
	s.AwaitRevoked(revoked.Serial)

	s.SQL("DELETE FROM certificate WHERE names LIKE '%lost.localhost%'; DELETE FROM revocation")
	awaitStatusSays(t, s, "only CRLs are signed")
	if _, err := s.Issue(s.Client(), s.Token(), "shop.localhost"); err == nil {
		t.Error("a certificate was issued while rows are damaged")
	}

	// The second CRL comes after the hourly work of the server has been refused.
	for range 2 {
		before := s.CRL("issuing")
		s.Pass(18 * time.Hour)
		await.Until(t, "the CRL is renewed", func() bool { return s.CRL("issuing").Number.Cmp(before.Number) > 0 })
		expect.Equal(t, "the new CRL lists the revocation", s.OnCRL("issuing", revoked.Serial), true)
	}
}

func TestP14AdoptionTakesNoRowThatContradictsTheLedger(t *testing.T) {
	t.Parallel()
	s := site.New(t)
	s.Start()
	expectIssues(t, "at first", s, s.Token())
	s.Stop()

	const newest = " WHERE done = (SELECT max(done) FROM certificate)"
	s.SQL("CREATE TABLE kept AS SELECT requester FROM certificate" + newest)
	s.SQL("UPDATE certificate SET requester = 'officer:bob', tag = NULL" + newest)
	expect.Contains(t, "with a false requester", auditCommand(t, s, 7, "adopt", "--reason", "a dump"), "contradicts its audit log")
	out := auditCommand(t, s, 7, "adopt", "--reason", "a dump", "--accept-loss")
	expect.Contains(t, "with --accept-loss", out, "signing stays stopped")

	s.SQL("UPDATE certificate SET requester = (SELECT requester FROM kept)" + newest)
	expect.Contains(t, "with only a bad tag", auditCommand(t, s, 7, "verify"), "tables of the database: certificate")
	auditCommand(t, s, 0, "adopt", "--reason", "a dump")

	s.Start()
	expectIssues(t, "after the adoption", s, s.Token())
	s.AuditVerify()
}

func TestP14AdoptionTakesAnOldCRL(t *testing.T) {
	t.Parallel()
	s := site.New(t)
	s.Alarms = true
	s.Start()
	s.SQL("CREATE TABLE dumped AS SELECT * FROM crl")
	issued, err := s.Issue(s.Client(), s.Token(), "shop.localhost")
	expect.ErrorIs(t, "Issue", err, nil)
	s.Command(0, "cert", "revoke", issued.Serial, "--cause", "superseded")
	s.AwaitRevoked(issued.Serial)
	s.Stop()

	// The old rows do not know the date of the last CRL, and the next must not be of the same second.
	stopped := time.Now().Unix()
	await.Until(t, "the next second", func() bool { return time.Now().Unix() > stopped })

	s.SQL("DELETE FROM crl; INSERT INTO crl SELECT * FROM dumped")
	auditCommand(t, s, 0, "adopt", "--reason", "a dump")
	s.Start()
	s.AwaitRevoked(issued.Serial)
}

func TestP14SecretIsChangedOrLost(t *testing.T) {
	t.Parallel()
	s := site.New(t)
	s.Start()
	token := newIssuingAccount(t, s)
	s.Stop()

	intact := filepath.Join(t.TempDir(), "intact.db")
	site.CopyDatabase(t, s.DatabaseFile(), intact)
	s.SQL("UPDATE ledger_head SET protection = NULL")
	expect.Contains(t, "with a stripped head", auditCommand(t, s, 7, "adopt", "--reason", "an accident"), "--accept-loss")
	site.CopyDatabase(t, intact, s.DatabaseFile())

	previous := s.TempFile("old-secret", s.ReadFile(s.SecretFile()))
	expect.ErrorIs(t, "removing the secret", os.Remove(s.SecretFile()), nil)
	s.Launch()
	s.Wait(3)
	expect.Contains(t, "a start without the secret", s.Log.String(), "protected by a secret which this node does not have")

	wrong := s.TempFile("wrong", site.DatabaseSecret)
	out := auditCommand(t, s, 3, "adopt", "--reason", "new", "--previous-secret", "file:"+wrong)
	expect.Contains(t, "with a wrong previous secret", out, "nothing was changed")
	out = auditCommand(t, s, 0, "adopt", "--reason", "new", "--previous-secret", "file:"+previous)
	expect.Lacks(t, "with the previous secret", out, "could not be read")

	expect.ErrorIs(t, "removing the new secret", os.Remove(s.SecretFile()), nil)
	expect.Contains(t, "with a forgotten flag", auditCommand(t, s, 2, "adopt", "--reason", "new"), "--previous-secret")
	_, err := os.Stat(s.SecretFile())
	expect.ErrorIs(t, "the secret after that refusal", err, os.ErrNotExist)
	expect.Contains(t, "without it", auditCommand(t, s, 0, "adopt", "--reason", "lost", "--accept-loss"), "could not be read")

	s.Start()
	expectIssues(t, "under the third secret", s, token)
	awaitStatusSays(t, s, "database-adopted")
	s.AuditVerify()
}

func TestP14UnmountedJournalsStopTheStart(t *testing.T) {
	t.Parallel()
	s := site.New(t)
	s.Start()
	s.Stop()

	folder := filepath.Dir(s.SecretFile())
	program.Must(t, nil, "mv", folder, folder+".disk")
	s.Launch()
	s.Wait(3)
	expect.Contains(t, "the refusal", s.Log.String(), "Mount the journals' disk")

	program.Must(t, nil, "rm", "-r", folder)
	program.Must(t, nil, "mv", folder+".disk", folder)
	s.Start()
	expectIssues(t, "once the disk is back", s, s.Token())
}

func TestP14UnmountedJournalsHideNoRemovedProtection(t *testing.T) {
	t.Parallel()
	p := site.NewOnDevices(t)
	p.Hsm = site.PlainHSM(t, filepath.Join(p.Dir, "hsm"))
	p.ConfigureHSMs(p.Hsm.HSM("one") + p.Hsm.Ceremony)
	p.Init()
	p.Reconfigure()

	// A refused command must leave nothing that makes this node look like one that is being upgraded.
	mountPoint := filepath.Join(p.Dir, "journal")
	expect.ErrorIs(t, "removing the journals", os.RemoveAll(mountPoint), nil)
	expect.ErrorIs(t, "leaving their mount point", os.Mkdir(mountPoint, 0o700), nil)
	out, code := program.Run(t, nil, p.Bin, "audit", "adopt", "--config", p.Config, "--reason", "a slip")
	expect.Contains(t, "audit adopt without the secret", out, "mount the journals' disk")
	expect.Equal(t, "its exit code", code, 2)

	rawdb.Write(t, p.Database, func(x *rawdb.Tx) { x.Exec("UPDATE ledger_head SET protection = NULL") })
	for range 2 {
		s, ready := p.TryServe()
		if ready {
			t.Fatal("the server starts, want a refusal")
		}
		s.Wait(3)
		expect.Contains(t, "the refusal", s.Log.String(), "Mount the journals' disk")
	}

	program.Must(t, nil, p.Bin, "audit", "adopt", "--config", p.Config, "--reason", "the journals are lost")
	p.Start()
}

// putBackAfter starts a stopped server, lets something happen, and then puts back the database from before that.
func putBackAfter(t *testing.T, s *site.Site, happen func()) {
	older := filepath.Join(t.TempDir(), "older.db")
	site.CopyDatabase(t, s.DatabaseFile(), older)

	s.Start()
	happen()
	s.Stop()
	site.CopyDatabase(t, older, s.DatabaseFile())
}

func TestP14RecoveryWarnsOfARemovedProtection(t *testing.T) {
	t.Parallel()
	s := site.New(t)
	s.Start()
	s.Stop()
	putBackAfter(t, s, func() { newIssuingAccount(t, s) })

	// Only the node's mark now knows that the database was protected.
	s.SQL("UPDATE ledger_head SET protection = NULL")
	expect.ErrorIs(t, "removing the secret", os.Remove(s.SecretFile()), nil)

	request := filepath.Join(t.TempDir(), "request.json")
	recoverAuditLog(t, s, 0, "--request", request, "--reason", "the database was put back")
	expect.Contains(t, "the request", s.ReadFile(request), "this database is not protected")
}

// A trigger makes a statement fail as if its row were there already.
func TestP14RecoverySkipsNoRevocationThatTheDatabaseRefuses(t *testing.T) {
	t.Parallel()
	s := site.New(t)
	s.Start()
	token := newIssuingAccount(t, s)
	s.Stop()

	var serial string
	putBackAfter(t, s, func() {
		serial = must1(s.Issue(s.Client(), token, "lost.localhost")).Serial
		s.Command(0, "service-account", "revoke", "shop", "--reason", "it has leaked")
	})

	s.SQL("CREATE TABLE taken (id INTEGER PRIMARY KEY); INSERT INTO taken VALUES (1)")
	for _, table := range []string{"machine", "serial"} {
		s.SQL(fmt.Sprintf("CREATE TRIGGER on_%[1]s BEFORE INSERT ON %[1]s BEGIN INSERT INTO taken VALUES (1); END", table))
	}

	request := filepath.Join(t.TempDir(), "request.json")
	ask := []string{"--request", request, "--reason", "the database was put back"}
	expect.Contains(t, "the request", recoverAuditLog(t, s, 7, ask...), "the table machine refuses a row")

	s.SQL("DROP TRIGGER on_machine")
	recoverAuditLog(t, s, 0, ask...)
	signAsOfficers(t, s, request)
	expect.Contains(t, "the recovery", recoverAuditLog(t, s, 7, "--warrant", request), "revoking "+serial)

	s.SQL("DROP TRIGGER on_serial")
	recoverAuditLog(t, s, 0, "--warrant", request)
	s.Start()
	s.AwaitRevoked(serial)
	_, err := s.Issue(s.Client(), token, "shop.localhost")
	expect.Error(t, "a certificate for the revoked account", err, "401")
}

func TestP14RecoveryRepairsRowsAndMissesNoEvent(t *testing.T) {
	t.Parallel()
	s := site.New(t)
	s.Start()
	newIssuingAccount(t, s)
	s.Stop()
	putBackAfter(t, s, func() { s.Command(0, "service-account", "revoke", "shop", "--reason", "it has leaked") })

	request := filepath.Join(t.TempDir(), "request.json")
	ask := []string{"--request", request, "--reason", "the database was put back"}

	// The account's creation is in no list any more, so only a walk through all entries finds it.
	const creation = " WHERE idx = (SELECT idx FROM kept)"
	s.SQL("CREATE TABLE kept AS SELECT * FROM ledger_lasting ORDER BY idx DESC LIMIT 1")
	s.SQL("DROP TRIGGER ledger_leaf_keep_u; DELETE FROM ledger_lasting" + creation)
	s.SQL("UPDATE ledger_leaf SET kind = 4" + creation)

	s.SQL("UPDATE machine SET id = 'foreign'")
	recoverAuditLog(t, s, 0, ask...)
	signAsOfficers(t, s, request)
	expect.Contains(t, "the recovery", recoverAuditLog(t, s, 0, "--warrant", request), "service account shop")

	s.SQL("UPDATE ledger_leaf SET kind = 5" + creation + "; INSERT INTO ledger_lasting SELECT * FROM kept")
	s.Start()
	s.AuditVerify()
}

func signAsOfficers(t *testing.T, s *site.Site, request string) {
	officers := site.CommandLine{T: t, S: s}
	for _, name := range []string{"officer-1", "officer-2"} {
		program.Must(t, nil, program.Chancery, append([]string{"approve", "sign", "--file", request}, officers.Officer(name)...)...)
	}
}

func TestP14RehearsalNamesDamagedTables(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	key := filepath.Join(dir, "recovery.key")
	program.Must(t, nil, program.Chancery, "backup", "new-key", "--out", key)
	folder := t.TempDir()

	s := site.New(t)
	s.Alarms = true
	s.Overlay(fmt.Sprintf("backup:\n  encrypt_to: [%s.pub]\n  to: [%s]\n", key, toFolder(folder)))
	s.Start()
	newIssuingAccount(t, s)
	ledger := s.AuditVerify().Ledger

	s.SQL("DELETE FROM machine")
	s.Command(0, "backup")

	out, code := program.Run(t, nil, program.Chancery, "backup", "verify", folder, "--ledger", ledger, "--key", key)
	expect.Contains(t, "the rehearsal", out, ": machine. A recovery repairs only")
	expect.Equal(t, "its exit code", code, 7)
}

func TestP14FirstNodeCreatesTheSecretThatOthersNeed(t *testing.T) {
	t.Parallel()
	first := site.NewOn(t, pgcluster.New(t).Database())
	first.WithoutSecret = true
	first.Start()
	token := newIssuingAccount(t, first)

	second := first.AnotherNode("second")
	second.WithoutSecret = true
	second.Launch()
	second.Wait(3)
	expect.Contains(t, "the refusal of a further node", second.Log.String(), "Copy the file "+second.SecretFile())

	site.CopyFile(t, first.SecretFile(), second.SecretFile())
	second.Start()
	expectIssues(t, "on the further node", second, token)
	first.ExpectProtected()
}
