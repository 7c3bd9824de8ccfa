package dbstore_test

import (
	"fmt"
	"net"
	"net/url"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"chancery/dbstore/tables"
	"chancery/internal/dburl"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
	"chancery/test/kit/tier"
)

// A commit on SQLite is on the disk when it returns (P1), whatever the URL asks for; and what is refused leaves no file.
func TestSQLiteTakesNoParameters(t *testing.T) {
	dir := t.TempDir()
	for name, says := range map[string]string{
		"a.db?_synchronous=OFF&x=1":            `"_synchronous", "x"`,
		"a.db?_journal_mode=MEMORY":            "_journal_mode",
		"a.db?_locking_mode=EXCLUSIVE;vfs=any": `"_locking_mode", "vfs"`,
		"a.db?":                                "no parameters",
		"a.db#x":                               "#",
		"a.db%3F_sync=OFF":                     "%",
	} {
		for what, open := range map[string]func() (*tables.Store, error){
			"Open":         func() (*tables.Store, error) { return tables.Open(t.Context(), "sqlite:"+dir+"/"+name) },
			"OpenSnapshot": func() (*tables.Store, error) { return tables.OpenSnapshot(t.Context(), "sqlite:"+dir+"/"+name) },
			"Check":        func() (*tables.Store, error) { return nil, dburl.Check("sqlite:" + dir + "/" + name) },
		} {
			s, err := open()
			expect.Error(t, what+" of "+name, err, says)
			if s != nil {
				s.Close()
			}
		}
	}

	for _, name := range []string{"", ":memory:", "file:a.db", "file::memory:"} {
		expect.Error(t, "Check of sqlite:"+name, dburl.Check("sqlite:"+name), "is not the path of a file")
	}

	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("the folder holds %v, %v; want nothing", left, err)
	}
}

// pooler starts pgbouncer in front of the server of a URL, and returns the URL that leads through it.
func pooler(t *testing.T, database, mode string) string {
	t.Helper()
	tier.Real(t)

	bin, err := exec.LookPath("pgbouncer")
	if err != nil {
		if bin = "/usr/sbin/pgbouncer"; !exists(bin) { // where ordinary users do not look
			t.Skip("pgbouncer is missing; make deps-all installs it")
		}
	}

	u, err := url.Parse(database)
	if err != nil {
		t.Fatal(err)
	}

	dir, err := os.MkdirTemp("/tmp", "chancery-pool-") // short, for a socket's path
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })

	write := func(name, text string) string {
		file := filepath.Join(dir, name)
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return file
	}

	users := write("users", fmt.Sprintf("%q \"\"\n", u.User.Username()))
	ini := write("ini", fmt.Sprintf(
		"[databases]\n* = host=%s\n[pgbouncer]\nlisten_addr =\nlisten_port = 6432\nunix_socket_dir = %s\nauth_type = trust\n"+
			"auth_file = %s\npool_mode = %s\n",
		u.Query().Get("host"), dir, users, mode))
	args := []string{ini}
	if os.Getuid() == 0 { // which pgbouncer refuses
		who, err := user.Lookup("postgres")
		if err != nil {
			t.Fatal(err)
		}

		uid, _ := strconv.Atoi(who.Uid)
		for _, file := range []string{dir, users, ini} {
			if err := os.Chown(file, uid, -1); err != nil {
				t.Fatal(err)
			}
		}

		args = []string{"-u", "postgres", ini}
	}

	cmd := exec.Command(bin, args...)
	log := &strings.Builder{}
	cmd.Stderr = log
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Process.Kill(); _ = cmd.Wait() })

	listens := func() bool { // the socket's file is there a moment earlier
		conn, err := net.Dial("unix", filepath.Join(dir, ".s.PGSQL.6432"))
		return err == nil && conn.Close() == nil
	}
	for end := await.Deadline(t); !listens(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(end) {
			_ = cmd.Process.Kill()
			_ = cmd.Wait()
			t.Fatalf("pgbouncer does not start:\n%s", log)
		}
	}

	u.RawQuery = url.Values{"host": {dir}, "port": {"6432"}}.Encode()
	return u.String()
}

func exists(file string) bool { _, err := os.Stat(file); return err == nil }

// A pooler may not give each transaction another session: locks and prepared statements would be shared with other clients.
func TestPooler(t *testing.T) {
	for _, mode := range []string{"session", "transaction"} {
		through := database(t)
		if !strings.HasPrefix(through, "postgres") {
			return
		}

		s, err := tables.Open(t.Context(), pooler(t, through, mode))
		if mode == "session" && err != nil {
			t.Errorf("session mode: %v", err)
		}
		if mode == "transaction" && (err == nil || !strings.Contains(err.Error(), "session mode")) {
			t.Errorf("transaction mode: %v", err)
		}

		if s != nil {
			s.Close()
		}
	}
}
