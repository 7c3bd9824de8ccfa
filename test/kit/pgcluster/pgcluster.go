// Package pgcluster gives tests a PostgreSQL of their own: a cluster in a temporary
// folder, reached through a socket in it, gone with the test.
package pgcluster

import (
	"bytes"
	"cmp"
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"chancery/dbstore/tables"
	"chancery/test/kit/await"
	"chancery/test/kit/readydb"
	"chancery/test/kit/tier"
)

// tb is the part of testing.TB that a cluster needs.
type tb interface {
	Helper()
	Fatal(args ...any)
	Fatalf(format string, args ...any)
	Errorf(format string, args ...any)
}

// outside stands in for a test where there is none yet.
type outside struct{}

func (outside) Helper()                           {}
func (outside) Fatal(args ...any)                 { panic(fmt.Sprint(args...)) }
func (outside) Fatalf(format string, args ...any) { panic(fmt.Sprintf(format, args...)) }
func (outside) Errorf(format string, args ...any) { panic(fmt.Sprintf(format, args...)) }

// RunTwice runs all tests of a package on SQLite and then on PostgreSQL. use receives how the tests get the value of the
// setting "database": a new database each time, one that is ready, with its schema, or an empty one.
func RunTwice(m *testing.M, use func(ready, empty func(t testing.TB) string)) (code int) {
	repeats := func() bool { return tier.Includes(tier.Full) && os.Getenv(tier.SQLiteOnly) == "" }
	file := func(t testing.TB) string {
		repeats() // only variables that are read during a test become part of the key of a cached result
		return filepath.Join(t.TempDir(), "x.db")
	}

	use(func(t testing.TB) string { return readydb.SQLite(t, file(t)) }, func(t testing.TB) string { return "sqlite:" + file(t) })
	if code = m.Run(); code != 0 || !repeats() {
		return code
	}

	// No fuzz target needs a database, and each of its processes would start one.
	if fuzzing := flag.Lookup("test.fuzz").Value.String() != ""; fuzzing {
		return code
	}

	c := open(outside{})
	defer c.remove()
	fmt.Println("=== once more, on PostgreSQL")
	use(func(testing.TB) string { return c.ready() }, func(testing.TB) string { return c.Database() })
	return m.Run()
}

// Cluster is one PostgreSQL cluster.
type Cluster struct {
	t     tb
	dir   string
	bin   string
	opts  []string
	cmd   *exec.Cmd
	ended <-chan struct{} // closed when the postmaster has ended
	log   *os.File
	dbs   atomic.Int64
	first func() string // the database that [Cluster.ready] copies
}

// New creates and starts a cluster that ends with the test. opts are settings such as "synchronous_commit=off".
func New(t testing.TB, opts ...string) *Cluster {
	t.Helper()
	tier.Real(t)
	c := open(t, opts...)
	t.Cleanup(c.remove)
	return c
}

// Standby makes and starts a cluster that follows this one. When it is synchronous this one acknowledges no commit before the
// standby has it on disk.
func (c *Cluster) Standby(t testing.TB, synchronous bool) *Cluster {
	t.Helper()

	s := prepare(t)
	t.Cleanup(s.remove)

	s.run("pg_basebackup", "-d", "host="+c.dir+" user=postgres application_name=standby", "-D", s.data(),
		"-R", "-X", "stream", "-c", "fast", "--no-sync")
	s.Start()

	if synchronous {
		c.SQL("postgres", "ALTER SYSTEM SET synchronous_standby_names = 'standby'")
		c.SQL("postgres", "SELECT pg_reload_conf()")
		for c.SQL("postgres", "SELECT count(*) FROM pg_stat_replication WHERE sync_state = 'sync'") != "1\n" {
			time.Sleep(20 * time.Millisecond)
		}
	}

	return s
}

// MoveTo moves the cluster's files into a folder, such as that of another disk, and starts it again.
func (c *Cluster) MoveTo(folder string) {
	c.t.Helper()
	c.Stop(syscall.SIGINT)

	moved := filepath.Join(folder, "data")
	if out, err := exec.Command("mv", c.data(), moved).CombinedOutput(); err != nil {
		c.t.Fatalf("moving the cluster: %v\n%s", err, out)
	}
	if err := os.Symlink(moved, c.data()); err != nil {
		c.t.Fatal(err)
	}
	c.Start()
}

// Running reports whether the cluster was started and not stopped.
func (c *Cluster) Running() bool { return c.cmd != nil }

const socketName = ".s.PGSQL.5432"

// Socket returns the path of the socket at which the cluster listens.
func (c *Cluster) Socket() string { return filepath.Join(c.dir, socketName) }

// Promote makes a standby the primary.
func (c *Cluster) Promote() { c.t.Helper(); c.SQL("postgres", "SELECT pg_promote(true, 300)") }

// On returns the URL of a database with the hosts of this cluster and of others: whichever is the primary.
func (c *Cluster) On(url string, others ...*Cluster) string {
	for _, o := range others {
		url += "," + o.dir
	}
	return url
}

func (c *Cluster) remove() {
	if c.cmd != nil {
		c.Stop(syscall.SIGINT)
	}
	os.RemoveAll(c.dir)
}

func open(t tb, opts ...string) *Cluster {
	t.Helper()
	c := prepare(t, opts...)
	c.initialize()
	c.Start()
	return c
}

// fresh is an archive of what initdb made for the first cluster of this process. Unpacking it is much cheaper than initdb.
var fresh struct {
	sync.Mutex
	archive []byte
}

func (c *Cluster) initialize() {
	c.t.Helper()

	fresh.Lock()
	defer fresh.Unlock()

	if fresh.archive != nil {
		unpack := exec.Command("tar", "-xf", "-", "-C", c.dir)
		unpack.Stdin = bytes.NewReader(fresh.archive)
		if out, err := unpack.CombinedOutput(); err != nil {
			c.t.Fatalf("unpacking a cluster: %v\n%s", err, out)
		}
		return
	}

	c.run("initdb", "-D", c.data(), "-A", "trust", "-U", "postgres", "-E", "UTF8", "--locale=C", "--no-sync")
	archive, err := exec.Command("tar", "-cf", "-", "-C", c.dir, "data").Output()
	if err != nil {
		c.t.Fatalf("packing a cluster: %v", err)
	}
	fresh.archive = archive
}

// prepare makes the folder of a cluster.
func prepare(t tb, opts ...string) *Cluster {
	t.Helper()

	bins, err := filepath.Glob("/usr/lib/postgresql/*/bin/postgres")
	if err != nil || len(bins) == 0 {
		t.Fatal("PostgreSQL is not installed: make deps-test installs it")
	}

	// TMPDIR may be closed to the user postgres, or too long: a socket's path has 107 characters at most.
	dir, err := os.MkdirTemp(cmp.Or(os.Getenv(tier.ClusterFolder), "/tmp"), "chancery-pg-")
	if err != nil {
		t.Fatal(err)
	}

	c := &Cluster{t: t, dir: dir, bin: filepath.Dir(bins[len(bins)-1]), opts: opts}
	c.first = sync.OnceValue(c.migrated)

	if os.Getuid() == 0 { // initdb refuses root
		u, err := user.Lookup("postgres")
		if err != nil {
			t.Fatal(err)
		}
		uid, _ := strconv.Atoi(u.Uid)
		gid, _ := strconv.Atoi(u.Gid)
		if err := os.Chown(dir, uid, gid); err != nil {
			t.Fatal(err)
		}
	}

	return c
}

func (c *Cluster) data() string { return filepath.Join(c.dir, "data") }

// command runs a program of PostgreSQL as the user that owns the folder.
func (c *Cluster) command(name string, args ...string) *exec.Cmd {
	path := filepath.Join(c.bin, name)
	if os.Getuid() == 0 {
		return exec.Command("runuser", append([]string{"-u", "postgres", "--", path}, args...)...)
	}
	return exec.Command(path, args...)
}

func (c *Cluster) run(name string, args ...string) string {
	c.t.Helper()
	cmd := c.command(name, args...)
	cmd.Dir = c.dir
	out, err := cmd.CombinedOutput()
	if err != nil {
		c.t.Fatalf("running %s: %v\n%s", name, err, out)
	}
	return string(out)
}

// Start starts the postmaster and waits until it accepts connections.
func (c *Cluster) Start() {
	c.t.Helper()

	args := []string{"-D", c.data(), "-k", c.dir, "-c", "listen_addresses=", "-c", "max_connections=50", "-c", "shared_buffers=32MB"}
	for _, o := range c.opts {
		args = append(args, "-c", o)
	}

	var err error
	if c.log, err = os.OpenFile(filepath.Join(c.dir, "log"), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600); err != nil {
		c.t.Fatal(err)
	}

	c.cmd = c.command("postgres", args...)
	c.cmd.Dir, c.cmd.Stdout, c.cmd.Stderr = c.dir, c.log, c.log
	if err := c.cmd.Start(); err != nil {
		c.t.Fatal(err)
	}

	ended := make(chan struct{})
	go func(cmd *exec.Cmd) { _ = cmd.Wait(); close(ended) }(c.cmd)
	c.ended = ended

	for end := time.Now().Add(await.Patience); ; time.Sleep(50 * time.Millisecond) {
		select {
		case <-ended: // shared memory of killed backends is not free yet
			if time.Now().Before(end) {
				c.log.Close()
				time.Sleep(20 * time.Millisecond)
				c.Start()
				return
			}
		default:
		}

		if c.command("pg_isready", "-q", "-h", c.dir).Run() == nil {
			return
		}
		if time.Now().After(end) {
			text, _ := os.ReadFile(filepath.Join(c.dir, "log"))
			c.t.Fatalf("PostgreSQL does not start:\n%s", text)
		}
	}
}

// Stop sends a signal to the postmaster and waits for its end: SIGINT to stop,
// SIGQUIT to stop without a checkpoint. SIGKILL kills all its backends as well, as a
// power cut would.
func (c *Cluster) Stop(sig syscall.Signal) {
	c.t.Helper()

	pid := c.Postmaster()
	if sig == syscall.SIGKILL {
		_ = syscall.Kill(pid, syscall.SIGSTOP) // no new backend comes while the list is read
		for _, p := range append(c.backends(pid), pid) {
			_ = syscall.Kill(p, sig) // one that has ended on its own is fine
		}
	} else if err := syscall.Kill(pid, sig); err != nil {
		c.t.Errorf("stopping PostgreSQL: %v", err)
	}

	for { // runuser stops itself when its child is stopped
		_ = c.cmd.Process.Signal(syscall.SIGCONT)
		select {
		case <-c.ended:
		case <-time.After(50 * time.Millisecond):
			continue
		}
		break
	}

	c.cmd = nil
	c.log.Close()
}

// Freeze suspends all processes of the cluster until the function that it returns is called: connections stay open, and
// nothing answers.
func (c *Cluster) Freeze() (thaw func()) {
	c.t.Helper()

	pid := c.Postmaster()
	_ = syscall.Kill(pid, syscall.SIGSTOP) // no new backend comes while the list is read
	all := append(c.backends(pid), pid)
	for _, p := range all {
		_ = syscall.Kill(p, syscall.SIGSTOP)
	}

	return func() {
		for _, p := range all {
			_ = syscall.Kill(p, syscall.SIGCONT)
		}
		if c.cmd != nil {
			_ = c.cmd.Process.Signal(syscall.SIGCONT) // runuser stops itself when its child is stopped
		}
	}
}

// Postmaster returns the pid of the main process.
func (c *Cluster) Postmaster() int {
	c.t.Helper()

	b, err := os.ReadFile(filepath.Join(c.data(), "postmaster.pid"))
	if err != nil {
		c.t.Fatal(err)
	}

	first, _, _ := bytes.Cut(b, []byte("\n"))
	pid, err := strconv.Atoi(string(first))
	if err != nil {
		c.t.Fatal(err)
	}

	return pid
}

func (c *Cluster) backends(pid int) (out []int) {
	b, _ := os.ReadFile(fmt.Sprintf("/proc/%d/task/%d/children", pid, pid))
	for f := range strings.FieldsSeq(string(b)) {
		if n, err := strconv.Atoi(f); err == nil {
			out = append(out, n)
		}
	}
	return out
}

// SQL runs a statement as the superuser.
func (c *Cluster) SQL(database, statement string) string {
	c.t.Helper()
	return c.run("psql", "-h", c.dir, "-U", "postgres", "-d", database, "-v", "ON_ERROR_STOP=1", "-qAtc", statement)
}

// Database makes a database that belongs to a role without special rights, and
// returns its URL for that role.
func (c *Cluster) Database() string {
	c.t.Helper()
	name := fmt.Sprintf("chancery%d", c.dbs.Add(1))
	c.SQL("postgres", "CREATE ROLE "+name+" LOGIN")
	c.SQL("postgres", "CREATE DATABASE "+name+" OWNER "+name)
	return c.url(name, name)
}

func (c *Cluster) url(role, database string) string {
	return fmt.Sprintf("postgres://%s@/%s?host=%s", role, database, c.dir)
}

// ready is like [Cluster.Database], with the schema in place. All such databases belong to one role.
func (c *Cluster) ready() string {
	c.t.Helper()
	role := c.first()
	name := fmt.Sprintf("ready%d", c.dbs.Add(1))
	c.SQL("postgres", "CREATE DATABASE "+name+" OWNER "+role+" TEMPLATE "+role)
	return c.url(role, name)
}

// migrated makes a database with the schema and returns its name, which is its role's, too.
func (c *Cluster) migrated() string {
	c.t.Helper()

	url := c.Database()
	s, err := tables.Open(context.Background(), url)
	if err == nil {
		err = s.Close()
	}
	if err != nil {
		c.t.Fatal(err)
	}

	name, _, _ := strings.Cut(strings.TrimPrefix(url, "postgres://"), "@")
	return name
}

// Dump writes a database to a file as pg_dump does for a backup.
func (c *Cluster) Dump(url, file string) {
	c.t.Helper()
	c.pipe("pg_dump", nil, file, "-Fc", databaseOf(url))
}

// Empty replaces a database with an empty one.
func (c *Cluster) Empty(url string) {
	c.t.Helper()
	name := databaseOf(url)
	c.SQL("postgres", "DROP DATABASE "+name+" WITH (FORCE)")
	c.SQL("postgres", "CREATE DATABASE "+name+" OWNER "+name)
}

// Restore replaces a database by what a dump holds.
func (c *Cluster) Restore(url, file string) {
	c.t.Helper()
	c.Empty(url)
	f, err := os.Open(file)
	if err != nil {
		c.t.Fatal(err)
	}
	defer f.Close()
	c.pipe("pg_restore", f, "", "--exit-on-error", "-d", databaseOf(url))
}

func databaseOf(url string) string {
	name, _, _ := strings.Cut(strings.TrimPrefix(url, "postgres://"), "@")
	return name
}

// pipe runs a program of PostgreSQL as the superuser with files of the test's own user.
func (c *Cluster) pipe(name string, in *os.File, out string, args ...string) {
	c.t.Helper()

	cmd := c.command(name, append([]string{"-h", c.dir, "-U", "postgres"}, args...)...)
	cmd.Dir = c.dir
	var said strings.Builder
	cmd.Stderr = &said
	if in != nil {
		cmd.Stdin = in
	}

	if out != "" {
		f, err := os.Create(out)
		if err != nil {
			c.t.Fatal(err)
		}
		defer f.Close()
		cmd.Stdout = f
	}

	if err := cmd.Run(); err != nil {
		c.t.Fatalf("running %s: %v\n%s", name, err, said.String())
	}
}
