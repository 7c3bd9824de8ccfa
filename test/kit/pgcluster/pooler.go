package pgcluster

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"chancery/test/kit/await"
)

// Pooler is a PgBouncer in front of one database of a cluster. It listens on a socket.
type Pooler struct {
	t        testing.TB
	cluster  *Cluster
	dir      string
	database string // its direct URL
	settings []string
	cmd      *exec.Cmd // nil while it is stopped
}

const poolerSettings = `[databases]
* = %[1]s
[pgbouncer]
listen_addr =
listen_port = 5432
unix_socket_dir = %[2]s
logfile = %[2]s/log
auth_type = trust
auth_file = %[2]s/users
%[3]s
`

// Pooler starts a PgBouncer for a result of [Cluster.Database], which ends with the test. It has its defaults, and so session mode, apart
// from settings such as "pool_mode = transaction".
func (c *Cluster) Pooler(t testing.TB, database string, settings ...string) *Pooler {
	t.Helper()

	p := &Pooler{t: t, cluster: c, dir: prepare(t).dir, database: database, settings: settings}
	t.Cleanup(func() {
		p.Stop(syscall.SIGKILL)
		os.RemoveAll(p.dir)
	})

	p.write("users", fmt.Sprintf("%q \"\"\n", databaseOf(database)))
	p.Redirect(c.Address())
	p.Start()
	return p
}

// Address returns the cluster's address for [Pooler.Redirect].
func (c *Cluster) Address() string { return "host=" + c.dir }

// Redirect has new sessions go to an address such as "host=127.0.0.1 port=5432", as the script of a failover does.
func (p *Pooler) Redirect(address string) {
	p.t.Helper()
	p.write("ini", fmt.Sprintf(poolerSettings, address, p.dir, strings.Join(p.settings, "\n")))
	if p.Running() {
		p.check(p.cmd.Process.Signal(syscall.SIGHUP))
	}
}

// Restart starts the pooler again with other settings.
func (p *Pooler) Restart(settings ...string) {
	p.t.Helper()
	p.Stop(syscall.SIGKILL)
	p.settings = settings
	p.Redirect(p.cluster.Address())
	p.Start()
}

// URL returns the URL by which the database is reached through the pooler.
func (p *Pooler) URL() string { return strings.Replace(p.database, p.cluster.dir, p.dir, 1) }

// Socket returns the path of the socket at which the pooler listens.
func (p *Pooler) Socket() string { return filepath.Join(p.dir, socketName) }

// Distant is [Cluster.Distant] in front of the pooler. Its [Distant.URL] takes the direct URL too.
func (p *Pooler) Distant(t testing.TB) *Distant { return p.cluster.distant(t, p.Socket()) }

// Running reports whether the pooler was started and not stopped.
func (p *Pooler) Running() bool { return p.cmd != nil }

// Start starts the pooler unless it runs, and waits until it accepts connections.
func (p *Pooler) Start() {
	p.t.Helper()
	if p.Running() {
		return
	}

	args := []string{"--quiet", filepath.Join(p.dir, "ini")}
	if os.Getuid() == 0 { // which PgBouncer refuses
		args = append(args, "--user", "postgres")
	}
	cmd := exec.Command("/usr/sbin/pgbouncer", args...)
	if err := cmd.Start(); err != nil {
		p.t.Fatalf("PgBouncer does not start; make deps-test installs it: %v", err)
	}
	p.cmd = cmd

	await.Until(p.t, "PgBouncer listens; its log is in "+p.dir, func() bool {
		conn, err := net.Dial("unix", p.Socket())
		return err == nil && conn.Close() == nil
	})
}

// Stop sends a signal to the pooler if it runs, and waits for its end. SIGQUIT is its immediate shutdown.
func (p *Pooler) Stop(signal syscall.Signal) {
	p.t.Helper()
	if !p.Running() {
		return
	}

	p.check(p.cmd.Process.Signal(signal))
	_ = p.cmd.Wait() // it reports the signal
	p.cmd = nil
}

// AwaitSession waits until a client gets a session. After a failed login to PostgreSQL, PgBouncer refuses clients until one succeeds.
func (p *Pooler) AwaitSession() {
	p.t.Helper()
	await.Until(p.t, "PgBouncer reaches PostgreSQL", func() bool {
		return exec.Command(filepath.Join(p.cluster.bin, "psql"), "-d", p.URL(), "-c", "SELECT 1").Run() == nil
	})
}

func (p *Pooler) write(name, text string) {
	p.t.Helper()
	file := filepath.Join(p.dir, name)
	p.check(os.WriteFile(file, []byte(text), 0o600))
	p.check(os.Chmod(file, 0o644)) // for the pooler's user, whatever the umask
}

func (p *Pooler) check(err error) {
	p.t.Helper()
	if err != nil {
		p.t.Fatal(err)
	}
}
