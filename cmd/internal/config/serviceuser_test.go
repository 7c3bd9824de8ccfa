package config

import (
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"chancery/test/kit/expect"
)

// A command run by root continues as the user whom the journal's folder belongs to, with PINs that only root can read, and
// what it writes is that user's.
func TestBecomeServiceUser(t *testing.T) {
	const marker = "CHANCERY_TEST_SERVICE_USER"
	if dir := os.Getenv(marker); dir != "" { // the process that drops root's privileges
		var c Config
		c.Ledger.Journal = filepath.Join(dir, "journal", "intents")
		pin, so := "file:"+filepath.Join(dir, "pin"), "file:"+filepath.Join(dir, "so-pin")
		c.HSM.Members = []HSMConfig{{Name: "alpha", PIN: pin, SOPIN: so}}
		bucket := &S3Config{SecretKey: pin}
		c.Backup.To = []DestinationConfig{{Name: "site", S3: bucket}}
		if err := c.BecomeServiceUser(UserPIN); err != nil {
			t.Fatal(err)
		}
		if len(c.held) != 1 {
			t.Errorf("%d PINs are held; a command that is no ceremony needs one", len(c.held))
		}

		expect.Equal(t, "whether the secret key of the backups' bucket is held", bucket.held != nil, true)

		read, err := c.pinSources().Secret(pin)
		if err != nil {
			t.Fatal(err)
		}

		got, err := read()
		if _, direct := os.ReadFile(filepath.Join(dir, "pin")); direct == nil {
			t.Error("the PIN's file can still be read")
		}

		fmt.Printf("pin %s %v, user %d, group %d, %s\n", got, err, os.Getuid(), os.Getgid(), os.Getenv("HOME"))
		if err := os.WriteFile(c.Ledger.Journal, nil, 0o600); err != nil {
			t.Error(err)
		}
		expect.ErrorIs(t, "becoming root again", syscall.Setuid(0), syscall.EPERM)

		return
	}

	if os.Geteuid() != 0 {
		t.Skip("only root can become another user; test/machine/run.sh shows it with the package")
	}

	u, err := user.Lookup("nobody")
	if err != nil {
		t.Fatal(err)
	}

	uid, _ := strconv.Atoi(u.Uid)
	gid, _ := strconv.Atoi(u.Gid)
	dir, err := os.MkdirTemp("", "service") // t.TempDir is closed to others
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })

	journal := filepath.Join(dir, "journal")
	for _, err := range []error{
		os.Chmod(dir, 0o755), os.Mkdir(journal, 0o700), os.Chown(journal, uid, gid),
		os.WriteFile(filepath.Join(dir, "pin"), []byte("\ufeff1234\r\n"), 0o600),
		os.WriteFile(filepath.Join(dir, "so-pin"), []byte("5678\n"), 0o600),
	} {
		if err != nil {
			t.Fatal(err)
		}
	}

	c := exec.Command(os.Args[0], "-test.run=^TestBecomeServiceUser$", "-test.v")
	c.Env = append(os.Environ(), marker+"="+dir)
	out, err := c.CombinedOutput()
	want := fmt.Sprintf("pin 1234 <nil>, user %d, group %d, %s\n", uid, gid, u.HomeDir)
	if err != nil || !strings.Contains(string(out), want) {
		t.Errorf("%v: want %q in\n%s", err, want, out)
	}
}
