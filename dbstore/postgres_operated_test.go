package dbstore_test

import (
	"database/sql"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"

	"chancery/audit"
	"chancery/dbstore"
	"chancery/dbstore/tables"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
	"chancery/test/kit/pgcluster"
	"chancery/test/kit/tier"
)

// operated is a PostgreSQL server whose administrator the test plays.
type operated struct {
	*pgcluster.Cluster
	t    *testing.T
	url  string
	name string // of the role and its database
}

func newOperated(t *testing.T) *operated {
	tier.Real(t)
	if !strings.HasPrefix(ready(t), "postgres") {
		t.Skip("SQLite has no sessions")
	}
	t.Parallel()

	o := &operated{Cluster: pgcluster.New(t), t: t}
	o.url = o.Database()
	o.name = read(url.Parse(o.url)).User.Username()
	return o
}

// startNode creates a CA's audit log, by way of any URL.
func (o *operated) startNode(through string) *protectedNode {
	n := (&protectedNode{t: o.t, url: through}).another("first", nodeSecret)
	n.must(n.start())
	n.must(n.ledger.Genesis(o.t.Context(), audit.Genesis{Random: [32]byte{1}, Dev: true, Domain: "d.example", Acts: []string{"x"}}))
	return n
}

// reload changes a setting of the server, and waits until it is in effect.
func (o *operated) reload(setting, value string) {
	o.SQL("postgres", fmt.Sprintf("ALTER SYSTEM SET %s = '%s'", setting, value))
	o.SQL("postgres", "SELECT pg_reload_conf()")
	o.await("SELECT current_setting('"+setting+"')", value)
}

func (o *operated) await(query, want string) {
	o.t.Helper()
	await.Until(o.t, query+" gives "+want, func() bool { return strings.TrimSpace(o.SQL("postgres", query)) == want })
}

// loseStandby has commits wait for a standby that does not exist. They do so once the checkpointer has read the setting.
func (o *operated) loseStandby() {
	o.reload("synchronous_standby_names", "db2")
	o.SQL("postgres", "CHECKPOINT")
}

func (n *protectedNode) begin() error { return errorOf(n.ledger.Begin(n.t.Context(), anIntent)) }

func (n *protectedNode) awaitWrite() {
	n.t.Helper()
	await.Until(n.t, n.name+" writes again", func() bool { return n.begin() == nil })
}

// awaitRefusal passes over the errors of connections that have just been closed. No write may succeed.
func (n *protectedNode) awaitRefusal(reason string) {
	n.t.Helper()
	await.Until(n.t, "a write is refused with "+reason, func() bool {
		err := n.begin()
		if !errors.Is(err, audit.ErrUnavailable) {
			n.t.Fatalf("Begin = %v, want ErrUnavailable", err)
		}
		return strings.Contains(err.Error(), reason)
	})
}

func TestTransactionPoolerIsRefused(t *testing.T) {
	o := newOperated(t)
	for _, roundRobin := range []int{0, 1} {
		for sessions := 1; sessions <= 4; sessions++ {
			pooler := o.Pooler(t, o.url, "pool_mode = transaction", fmt.Sprint("server_round_robin = ", roundRobin))

			// Transactions that overlap make the pooler open that many sessions.
			clients := behind(t, pooler.URL()+"&default_query_exec_mode=simple_protocol")
			var open []*sql.Tx
			for range sessions {
				open = append(open, read(clients.Begin()))
			}
			for _, tx := range open {
				expect.ErrorIs(t, "Commit", tx.Commit(), nil)
			}

			_, err := tables.Open(t.Context(), pooler.URL())
			expect.Error(t, fmt.Sprintf("Open with %d sessions and round robin %d", sessions, roundRobin), err, "use session mode")
			pooler.Stop(syscall.SIGKILL)
		}
	}
}

func TestPoolerThatComesBackInTransactionModeIsRefused(t *testing.T) {
	o := newOperated(t)
	pooler := o.Pooler(t, o.url)
	n := o.startNode(pooler.URL())

	pooler.Restart("pool_mode = transaction")
	n.awaitRefusal("use session mode")

	pooler.Restart()
	n.awaitWrite()
}

func TestThreeNodesFitIntoTheDefaultPool(t *testing.T) {
	o := newOperated(t)
	first := o.startNode(o.Pooler(t, o.url).URL())
	nodes := []*protectedNode{first, first.another("second", nodeSecret), first.another("third", nodeSecret)}

	for _, n := range nodes {
		n.must(n.start())

		var readers sync.WaitGroup
		for range 32 {
			readers.Go(func() {
				_, err := n.store.DB().Numbers(t.Context(), "SELECT 1 FROM pg_sleep(0.02)")
				expect.ErrorIs(t, "a read of "+n.name, err, nil)
			})
		}
		readers.Wait()
		n.must(n.begin())
	}
}

func TestFullPoolerIsNamed(t *testing.T) {
	o := newOperated(t)
	_, err := tables.Open(t.Context(), o.Pooler(t, o.url, "default_pool_size = 1").URL())
	expect.Error(t, "Open", err, "default_pool_size")
	expect.Equal(t, "whether a server waits", dbstore.IsTransient(err), true)
}

// eachProxy runs a test behind a TCP proxy, as HAProxy is, and behind a pooler.
func eachProxy(t *testing.T, test func(*testing.T, *protectedNode, *pgcluster.Distant)) {
	t.Parallel()
	t.Run("TCP proxy", func(t *testing.T) {
		o := newOperated(t)
		proxy := o.Distant(t)
		test(t, o.startNode(proxy.URL(o.url)), proxy)
	})
	t.Run("PgBouncer", func(t *testing.T) {
		o := newOperated(t)
		proxy := o.Pooler(t, o.url).Distant(t)
		test(t, o.startNode(proxy.URL(o.url)), proxy)
	})
}

func TestLocksOfADeadNodeAreFreedBehindAProxy(t *testing.T) {
	tier.Long(t)
	eachProxy(t, func(t *testing.T, n *protectedNode, proxy *pgcluster.Distant) {
		release := read(n.store.Exclusive(t.Context(), "work"))
		proxy.Abandon()
		release()
		n.stop()

		n.must(n.start())
		read(n.store.Exclusive(await.Context(t), "work"))()
		n.must(n.begin())
	})
}

func TestHalfSentCommitStopsNoNodeBehindAProxy(t *testing.T) {
	tier.Long(t)
	eachProxy(t, func(t *testing.T, n *protectedNode, proxy *pgcluster.Distant) {
		n.must(n.begin()) // the statements are prepared now
		n.must(n.begin())
		size := n.ledger.Head().Size

		cut := anIntent
		cut.Precondition = sync.OnceValue(func() error {
			proxy.Abandon()
			return nil
		})
		expect.ErrorIs(t, "the Begin that is cut off", errorOf(n.ledger.Begin(t.Context(), cut)), audit.ErrUnavailable)

		n.awaitWrite()
		expect.Equal(t, "the size of the audit log", n.ledger.Head().Size, size+1)
	})
}

func TestIdleNodeKeepsItsLocks(t *testing.T) {
	tier.Long(t)
	o := newOperated(t)
	n := o.startNode(o.url)
	defer read(n.store.Exclusive(t.Context(), "work"))()

	o.await(`SELECT count(*) FROM pg_stat_activity WHERE backend_start < clock_timestamp() - interval '15 s'
		AND pid IN (SELECT pid FROM pg_locks WHERE locktype = 'advisory')`, "2")
}

func TestReloadThatEndangersCommitsStopsThemAtOnce(t *testing.T) {
	o := newOperated(t)
	n := o.startNode(o.url)

	for _, setting := range []string{"fsync", "full_page_writes"} {
		n.awaitWrite()
		o.reload(setting, "off")
		for _, attempt := range []string{"on the open connection", "on a new connection"} {
			err := n.begin()
			expect.ErrorIs(t, "Begin "+attempt, err, audit.ErrUnavailable)
			expect.Error(t, "Begin "+attempt, err, setting+"=off")
		}

		expect.Error(t, "CheckCommits", n.store.CheckCommits(t.Context(), nil), setting+"=off")
		expect.ErrorIs(t, "CheckCommits with a waiver", n.store.CheckCommits(t.Context(), []string{setting}), nil)
		o.reload(setting, "on")
	}
	n.awaitWrite()
}

func TestCommitsStaySynchronous(t *testing.T) {
	o := newOperated(t)
	n := o.startNode(o.url)
	setting := func() (value string) {
		n.must(n.store.Update(t.Context(), func(tx audit.Tx) error {
			return tx.(*dbstore.Tx).Row([]any{&value}, "SELECT current_setting('synchronous_commit')")
		}))
		return value
	}

	o.reload("synchronous_commit", "off")
	expect.Equal(t, "synchronous_commit after a reload", setting(), "on")
	n.must(n.start())
	expect.Equal(t, "synchronous_commit after a start", setting(), "on")
}

func TestRotatedPasswordIsRead(t *testing.T) {
	o := newOperated(t)
	rules := strings.TrimSpace(o.SQL("postgres", "SHOW hba_file"))
	const askForPasswords = "local all postgres trust\nlocal all all scram-sha-256\n"
	expect.ErrorIs(t, "writing the rules", os.WriteFile(rules, []byte(askForPasswords), 0o600), nil)

	file := filepath.Join(t.TempDir(), "pgpass")
	store := func(password string) {
		expect.ErrorIs(t, "writing the password", os.WriteFile(file, []byte("*:*:*:*:"+password+"\n"), 0o600), nil)
	}
	rotate := func(password string) {
		o.SQL("postgres", fmt.Sprintf("ALTER ROLE %s PASSWORD '%s'", o.name, password))
		o.Stop(syscall.SIGINT)
		o.Start()
	}

	rotate("first")
	store("first")
	n := o.startNode(o.url + "&passfile=" + file)

	rotate("second")
	err := errorOf(n.store.Head(t.Context()))
	expect.ErrorIs(t, "a read with the old password", err, audit.ErrUnavailable)
	n.awaitRefusal("correct .pgpass")

	store("second")
	expect.ErrorIs(t, "a read with the new password", errorOf(n.store.Head(t.Context())), nil)
	expect.ErrorIs(t, "a write with the new password", n.begin(), nil)
}

// whileLocked runs an operation that has to wait for a table, longer than the timeouts of its role.
func (o *operated) whileLocked(name, table string, operation func() error) error {
	admin := read(behind(o.t, strings.Replace(o.url, o.name+"@/"+o.name, "postgres@/"+name, 1)).Begin())
	defer admin.Rollback()
	read(admin.Exec("LOCK TABLE " + table))

	result := make(chan error, 1)
	go func() { result <- operation() }()

	const waiting = `SELECT count(*) FROM pg_stat_activity
		WHERE wait_event_type = 'Lock' AND query_start < clock_timestamp() - interval '2 s'`
	await.Until(o.t, "the operation has waited, or failed", func() bool { return len(result) > 0 || o.SQL("postgres", waiting) != "0\n" })
	return errors.Join(admin.Rollback(), await.Receive(o.t, "the end of the operation", result))
}

func TestTimeoutsOfTheRoleStopNoBackupRestoreOrMigration(t *testing.T) {
	o := newOperated(t)
	o.startNode(o.url).stop()
	target := o.Database()
	targetName := read(url.Parse(target)).User.Username()
	read(tables.Open(t.Context(), target)).Close()

	// transaction_timeout exists from PostgreSQL 17 on.
	timeouts := strings.Fields(o.SQL("postgres", `SELECT name FROM pg_settings WHERE name IN
		('statement_timeout', 'lock_timeout', 'transaction_timeout', 'idle_in_transaction_session_timeout', 'idle_session_timeout')`))
	for _, timeout := range timeouts {
		for _, role := range []string{o.name, targetName} {
			o.SQL("postgres", fmt.Sprintf("ALTER ROLE %s SET %s = '1s'", role, timeout))
		}
	}

	file := filepath.Join(t.TempDir(), "copy.db")
	backUp := func() error { return dbstore.Copy(t.Context(), o.url, file) }
	expect.ErrorIs(t, "Copy", o.whileLocked(o.name, "certificate", backUp), nil)

	restore := func() error { return tables.LoadPostgres(t.Context(), target, file) }
	expect.ErrorIs(t, "LoadPostgres", o.whileLocked(targetName, "certificate", restore), nil)

	migrate := func() error {
		store, err := tables.Open(t.Context(), o.url)
		if err != nil {
			return err
		}
		return store.Close()
	}
	expect.ErrorIs(t, "Open", o.whileLocked(o.name, "goose_db_version", migrate), nil)

	snapshot := read(tables.OpenSnapshot(t.Context(), o.url))
	defer snapshot.Close()
	for _, timeout := range timeouts {
		var value string
		expect.ErrorIs(t, "reading "+timeout, snapshot.DB().One(t.Context(), []any{&value}, "SELECT current_setting(?)", timeout), nil)
		expect.Equal(t, timeout+" in a snapshot", value, "0")
	}
}

func TestMissingStandbyIsNamed(t *testing.T) {
	o := newOperated(t)
	n := o.startNode(o.url)
	standby := o.Standby(t, true)
	n.must(n.begin())
	expect.ErrorIs(t, "CheckCommits with the standby", n.store.CheckCommits(t.Context(), nil), nil)

	standby.Stop(syscall.SIGINT)
	o.await("SELECT count(*) FROM pg_stat_replication", "0")
	expect.ErrorIs(t, "CheckCommits before any commit waits", n.store.CheckCommits(t.Context(), nil), audit.ErrNoStandby)
	expect.Contains(t, "the risks", strings.Join(read(n.store.Risks(t.Context())), "\n"), "synchronous_standby_names = 'standby'")

	result := make(chan error, 1)
	go func() { result <- n.begin() }()
	await.Until(t, "the node names the standby", func() bool { return n.store.MissingStandby() != nil })

	standby.Start()
	expect.ErrorIs(t, "the Begin that has waited", await.Receive(t, "its result", result), nil)
	await.Until(t, "the node no longer names it", func() bool { return n.store.MissingStandby() == nil })
}

func TestCommitInDoubtWaitsForTheStandby(t *testing.T) {
	o := newOperated(t)
	n := o.startNode(o.url)

	for _, interrupt := range []string{"pg_terminate_backend", "pg_cancel_backend"} {
		size := n.ledger.Head().Size
		o.loseStandby()
		result := make(chan error, 1)
		go func() { result <- n.begin() }()

		// The first wait is the commit's own. The later ones are those of the node's attempts to resolve it.
		const otherWaiting = "SELECT pid FROM pg_stat_activity WHERE wait_event = 'SyncRep' AND pid <> "
		interrupted := "0"
		for range 3 {
			await.Until(t, "another session waits", func() bool {
				pid := strings.TrimSpace(o.SQL("postgres", otherWaiting+interrupted))
				if pid != "" {
					interrupted = pid
					o.SQL("postgres", fmt.Sprintf("SELECT %s(%s)", interrupt, pid))
				}
				return pid != "" || len(result) > 0
			})
		}
		if len(result) > 0 {
			t.Fatalf("after %s, Begin = %v without the standby", interrupt, <-result)
		}

		o.reload("synchronous_standby_names", "")
		expect.ErrorIs(t, "Begin once no standby is needed", await.Receive(t, "its result", result), nil)
		expect.Equal(t, "the size of the audit log", n.ledger.Head().Size, size+1)
	}
}
