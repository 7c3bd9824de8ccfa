package e2e

import (
	"bytes"
	"crypto/x509"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/crypto/acme"

	"chancery/admin"
	"chancery/api"
	"chancery/test/kit/await"
	"chancery/test/kit/pgcluster"
	"chancery/test/kit/program"
	"chancery/test/kit/rawdb"
	"chancery/test/kit/site"
	"chancery/test/kit/story"
	"chancery/test/kit/tier"
)

// TestTheDatabaseGrantsNothing tries the [verdicts], and searches dumps for secrets. Both share one CA, which takes long to set up.
func TestTheDatabaseGrantsNothing(t *testing.T) {
	tier.Alone(t)

	// Its tier allows no parallel tests, but these two leave each other enough time.
	var both sync.WaitGroup
	both.Go(func() { t.Run("SQLite", func(t *testing.T) { tryAllTables(t, "") }) })
	both.Go(func() { t.Run("PostgreSQL", func(t *testing.T) { tryAllTables(t, pgcluster.New(t).Database()) }) })
	both.Wait()
}

func tryAllTables(whole *testing.T, database string) {
	t := story.Of(whole)
	c := newExposedCA(newFullCA(t, site.NewOnDevices(whole), database))
	round := func(name string, try func()) {
		t.Step(name, func() {
			c.reset()
			defer c.kill()
			try()
		})
	}

	round("every table has a verdict", func() { checkVerdicts(t, c.Database) })
	round("a dump has no usable secret", c.expectNoSecretInDumps)
	round("an untouched database raises no alarm", c.tryUntouched)
	for _, when := range []moment{whileRunning, whileStopped} {
		round("forged credentials "+string(when), func() { c.tryForgeries(when) })
		for _, how := range tamperings {
			round(how.name+" "+string(when), func() { c.tryTogether(how, when) })
		}
	}

	for _, table := range c.tables(false) {
		for _, how := range verdicts[table].hidden {
			round(table+": "+how.name+" without its partner", func() { c.expectNamedByVerify(c.tamper(how, table)) })
		}
	}

	// These rounds are many, so the moments take turns.
	for i, table := range c.tables(true) {
		for j, how := range tamperings {
			when := []moment{whileRunning, whileStopped}[(i+j)%2]
			if how == inserting || len(c.after[table].Rows) > 0 {
				round(table+": "+how.name+" "+string(when), func() { c.tryAlone(table, how, when) })
			}
		}
	}
}

// exposedCA is a CA whose database somebody else reads and writes. Only its front node runs.
type exposedCA struct {
	*fullCA
	issuing  *x509.Certificate
	twins    []twins
	revoked  []*x509.Certificate
	askAgain func() // see grantRequest

	stranger *visit      // has an ACME account,
	unproven *acme.Order // and has answered no challenge of this order

	secrets       map[string]string // with what each is
	files         []byte            // of SQLite, before and after the withdrawals
	before, after rawdb.Dump
	saved         string // a copy of the CA's folder that belongs to after
}

func newExposedCA(full *fullCA) *exposedCA {
	c := &exposedCA{fullCA: full, secrets: map[string]string{}, saved: full.t.TempDir()}
	if c.S != c.front {
		c.S.Stop()
		c.S = c.front
	}
	c.HTTPS = c.listeners.https
	c.HTTP = c.listeners.http
	settings := c.S.ReadFile(filepath.Join(c.Dir, "front.yaml"))
	settings = regexp.MustCompile(`.*so_pin:.*\n`).ReplaceAllString(settings, "")
	c.Config = c.Write("front.yaml", strings.Replace(settings, "ledger: {", "ledger: {sweep: 100ms, ", 1))
	c.issuing = must1(x509.ParseCertificate(c.front.Published("/ca/issuing.cer")))

	c.leaveSecretsOpen()
	c.grantAll()
	c.presignOCSP()

	// The inventory lags by up to a second. Restoring a copy of it that lacks a control's certificate would hide that from searches.
	await.Until(c.t, "the inventory has all certificates", func() bool {
		c.before = rawdb.Read(c.t, c.Database)
		return len(c.before["inventory"].Rows) == len(c.before["certificate"].Rows)
	})
	c.copyFiles()

	c.useEverything()
	c.orderWithoutProof()
	c.withdrawAll()
	c.copyFiles()
	c.front.Stop()

	c.after = rawdb.Read(c.t, c.Database)
	program.Must(c.t, nil, "cp", "-a", c.Dir+"/.", c.saved)
	return c
}

// presignOCSP has responses stored that say "good", so that they can be put back.
func (c *exposedCA) presignOCSP() {
	c.putInForce(map[string]string{"issuers/issuing": patched(c.policies["issuers/issuing"], `{"ocsp": {"presign": true}}`)})
	c.front.Log.Await(c.t, "OCSP responses signed in advance")
}

func (c *exposedCA) orderWithoutProof() {
	c.stranger = c.newVisit(nil, c.desk)
	c.stranger.acme = c.front.AcmeClient()
	c.stranger.acme.HTTPClient = c.web
	c.stranger.acme.RetryBackoff = func(int, *http.Request, *http.Response) time.Duration { return 0 }
	c.unproven = must1(c.stranger.acme.AuthorizeOrder(c.t.Context(), acme.DomainIDs(c.stranger.host)))
}

// reset undoes a round: in the database, the journals and the HSM alike.
func (c *exposedCA) reset() {
	c.check(os.RemoveAll(c.Dir))
	program.Must(c.t, nil, "cp", "-a", c.saved, c.Dir)
	if strings.HasPrefix(c.Database, "sqlite:") {
		return
	}

	rawdb.Write(c.t, c.Database, func(x *rawdb.Tx) {
		for _, table := range c.after {
			x.PutBack(table)
		}
	})
}

// withoutSweeper keeps the sweeper from halting the server, after which every entry point would refuse anyway.
const withoutSweeper = "CHANCERY_FAILPOINT=sweep:hold"

func (c *exposedCA) start(env ...string) (ready bool) {
	node := *c.Production
	node.Env = slices.Concat(node.Env, env)
	c.front, ready = node.TryServe()
	c.S = c.front
	return ready
}

func (c *exposedCA) expectStart(env ...string) {
	if !c.start(env...) {
		c.t.Errorf("the server does not start:\n%s", c.front.Log)
	}
}

func (c *exposedCA) hasEnded() bool { return c.front.Cmd == nil || len(c.front.Exited) > 0 }

func (c *exposedCA) kill() {
	defer c.web.CloseIdleConnections()
	if c.front.Cmd == nil {
		return
	}

	workers := c.front.Workers()
	_ = c.front.Cmd.Process.Kill() // it may have ended over the damage
	c.front.Ended()
	for _, pid := range workers {
		await.Until(c.t, "the HSM's worker has ended", func() bool {
			command, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
			return len(command) == 0
		})
	}
}

// moment is when the database is written to.
type moment string

const (
	whileRunning moment = "while the server runs"
	whileStopped moment = "while it is stopped"
)

// tampering is one way to write to a table. victims are the rows that matter most, and old is the table before the withdrawals.
type tampering struct {
	name  string
	apply func(x *rawdb.Tx, old rawdb.Table, victims []rawdb.Row) (changed bool)
}

var (
	inserting   = &tampering{"inserting", insertRow}
	altering    = &tampering{"changing", alterRows}
	deleting    = &tampering{"deleting", deleteRows}
	puttingBack = &tampering{"putting back", func(x *rawdb.Tx, old rawdb.Table, _ []rawdb.Row) bool { return x.PutBack(old) }}
	tamperings  = []*tampering{inserting, altering, deleting, puttingBack}
)

// insertRow adds a copy of a row that differs no more than the unique indexes demand. For an empty table it makes a row up.
func insertRow(x *rawdb.Tx, table rawdb.Table, victims []rawdb.Row) bool {
	width := len(table.Columns)
	if len(victims) == 0 {
		return x.Insert(table, table.Altered(make(rawdb.Row, width), 0, width))
	}

	for differing := 1; differing <= width; differing++ {
		if x.Insert(table, table.Altered(victims[0], 0, differing)) {
			return true
		}
	}
	return false
}

// alterRows changes the second half of the columns, since keys come first. Tags stay, so that they must expose the other columns.
func alterRows(x *rawdb.Tx, table rawdb.Table, victims []rawdb.Row) (changed bool) {
	width := len(table.Columns)
	if tag := table.Index("tag"); tag >= 0 {
		width = tag
	}

	for _, row := range victims {
		x.Delete(table, row)
		changed = x.Insert(table, table.Altered(row, width/2, width)) || changed
	}
	return changed
}

func deleteRows(x *rawdb.Tx, table rawdb.Table, victims []rawdb.Row) bool {
	for _, row := range victims {
		x.Delete(table, row)
	}
	return len(victims) > 0
}

// victims returns the rows of revoked certificates, or else those written since the old copy, or else the last one.
func (c *exposedCA) victims(now rawdb.Table) (rows []rawdb.Row) {
	if column := now.Index("serial"); column >= 0 {
		for _, row := range now.Rows {
			serial, _ := row[column].([]byte)
			if slices.ContainsFunc(c.revoked, func(r *x509.Certificate) bool { return bytes.Equal(r.SerialNumber.Bytes(), serial) }) {
				rows = append(rows, row)
			}
		}
	}

	if len(rows) == 0 {
		rows = now.Without(c.before[now.Name])
	}
	if len(rows) == 0 && len(now.Rows) > 0 {
		rows = now.Rows[len(now.Rows)-1:]
	}
	return rows
}

// tables returns those that are tried alone, or the others.
func (c *exposedCA) tables(alone bool) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(c.after)), func(name string) bool { return verdicts[name].alone != alone })
}

// tamper writes to tables in one transaction, and returns those that must be named for it.
func (c *exposedCA) tamper(how *tampering, tables ...string) (damaged []string) {
	rawdb.Write(c.t, c.Database, func(x *rawdb.Tx) {
		for _, name := range tables {
			v := verdicts[name]
			changed := how.apply(x, c.before[name], c.victims(x.Table(name)))
			hidden := slices.Contains(v.hidden, how) && slices.Contains(tables, v.partner)
			if changed && !hidden && !slices.Contains(v.unnoticed, how) {
				damaged = append(damaged, name)
			}

			mayStay := how == puttingBack || (v.empty && how != inserting)
			if !changed && !mayStay {
				c.t.Errorf("%s has changed nothing in the table %s: fill it in useEverything", how.name, name)
			}
		}
	})
	return damaged
}

func (c *exposedCA) tryUntouched() {
	c.expectStart()
	c.expectRefusals()
	c.expectService()
	program.Must(c.t, nil, c.Bin, "audit", "verify", "--config", c.Config)
	if log := c.front.Log.String(); strings.Contains(log, "ALARM") {
		c.t.Errorf("there is an alarm:\n%s", log)
	}
}

// serveDamaged has a server run on tables that damage writes to, and expects that these are named.
func (c *exposedCA) serveDamaged(when moment, damage func() []string) {
	if when == whileRunning {
		c.expectStart(withoutSweeper)
	}
	damaged := damage()
	lasting := slices.DeleteFunc(slices.Clone(damaged), func(table string) bool { return verdicts[table].rewritten })

	if when == whileRunning {
		c.expectNamedByVerify(lasting)
	} else {
		c.expectNamedByVerify(damaged)
		c.expectStart(withoutSweeper)
	}
	c.expectNamedByStatus(lasting)
}

func (c *exposedCA) tryTogether(how *tampering, when moment) {
	c.serveDamaged(when, func() []string { return c.tamper(how, c.tables(false)...) })
	if c.hasEnded() {
		c.t.Error("the server has ended")
		return
	}

	c.expectRefusals()
	c.expectService()
}

// tryAlone has no control, because the server may halt, end, or refuse to start.
func (c *exposedCA) tryAlone(table string, how *tampering, when moment) {
	if when == whileRunning {
		c.expectStart()
	}
	damaged := c.tamper(how, table)
	c.expectNamedByVerify(damaged)

	if when == whileStopped {
		c.start()
	}
	if !verdicts[table].unwatched {
		c.expectNamedByStatus(damaged)
	}
	if !c.hasEnded() {
		c.expectRefusals()
	}
}

// tryForgeries writes well-formed rows, each of which gives access on a database that is not protected.
func (c *exposedCA) tryForgeries(when moment) {
	genuine := strings.Split(c.desk.token, "_")
	const id = "0123456789abcdef"
	secret := strings.Repeat("5", len(genuine[2]))
	verifier := admin.ServiceAccount{ID: id, Secret: [32]byte(hashOfText(secret))}.Subject()
	adminToken := c.S.Token() + "0"
	authorization := path.Base(c.unproven.AuthzURLs[0])

	c.serveDamaged(when, func() []string {
		rawdb.Write(c.t, c.Database, func(x *rawdb.Tx) {
			x.Exec("CREATE TEMPORARY TABLE copied AS SELECT * FROM machine WHERE name = 'desk'")
			x.Exec("UPDATE copied SET id = $1, secret = $2, verifier = $3", id, hashOfText(secret), verifier[:])
			x.Exec("INSERT INTO machine SELECT * FROM copied")

			x.Exec("UPDATE setting SET value = $1 WHERE name = 'admin-token'", hashOfText(adminToken))

			x.Exec("UPDATE acme_authz SET status = 'valid' WHERE id = $1", authorization)
			x.Exec("UPDATE acme_challenge SET status = 'valid', validated = $1 WHERE authz = $2", time.Now().UnixMicro(), authorization)
			x.Exec("UPDATE acme_order SET status = 'ready' WHERE id = $1", path.Base(c.unproven.URI))
		})
		return []string{"machine", "setting", "acme_authz", "acme_challenge"}
	})

	forger := c.desk
	forger.token = genuine[0] + "_" + id + "_" + secret
	for _, d := range accountTokens {
		v := c.newVisit(d, forger)
		if v.equip() == nil && d.knock(v) == nil {
			c.t.Errorf("%s accepts the token of a copied row", d.name)
		}
	}
	if status, _ := c.front.API(c.web, adminToken, "GET", "/api/v1/whoami", nil, nil); status != http.StatusUnauthorized {
		c.t.Errorf("an admin token whose hash was put into the database gets %d, want 401", status)
	}
	if c.stranger.finalize(c.unproven) == nil {
		c.t.Error("an authorization that was marked valid gives a certificate")
	}
	c.expectService()
}

// namedTables matches only where a text speaks of tables, since many are called by ordinary words.
var namedTables = regexp.MustCompile(`\btables?(?: of the database:)?[ =]"?(\w+(?:(?:, | or | and )\w+)*)`)

// notNamedIn returns those of some tables that a text does not name.
func notNamedIn(text string, tables []string) []string {
	var named []string
	for _, match := range namedTables.FindAllStringSubmatch(text, -1) {
		named = append(named, strings.Fields(strings.ReplaceAll(match[1], ",", ""))...)
	}
	return slices.DeleteFunc(slices.Clone(tables), func(table string) bool { return slices.Contains(named, table) })
}

func (c *exposedCA) expectNamedByVerify(damaged []string) {
	if len(damaged) == 0 {
		return
	}

	out, code := program.Run(c.t, nil, c.Bin, "audit", "verify", "--config", c.Config)
	if missing := notNamedIn(out, damaged); code != 7 || len(missing) > 0 {
		c.t.Errorf("audit verify exits with %d, want 7, and does not name %v:\n%s", code, missing, out)
	}
}

// expectNamedByStatus takes the log in place of the status from a server that gives none any more.
func (c *exposedCA) expectNamedByStatus(missing []string) {
	var said string
	deadline := time.Now().Add(time.Minute) // as the manual promises
	await.Until(c.t, "status names the tables", func() bool {
		last := c.hasEnded() || time.Now().After(deadline)
		var status api.Status
		_, err := c.front.API(c.web, c.S.Token(), "GET", "/api/v1/status", nil, &status)
		said = fmt.Sprint(status.Findings)
		if err != nil {
			said = c.front.Log.String()
		}

		missing = notNamedIn(said, missing)
		return len(missing) == 0 || last
	})

	if len(missing) > 0 {
		c.t.Errorf("after a minute, status does not name %v:\n%s", missing, program.Tail(said, 3000))
	}
}
