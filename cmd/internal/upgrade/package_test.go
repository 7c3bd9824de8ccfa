package upgrade

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"chancery/test/kit/expect"
)

// installation describes a server on which the package is upgraded.
type installation struct {
	version, database string
	secret            string // where the node has it: "file", "setting" or ""
	more              string // further rows of config show
	beforeInit        bool   // there is no configuration file
}

// preinstall runs the package's script beside a stand-in for the installed program, and reports whether it refuses.
func (in installation) preinstall(t *testing.T, argument string, env ...string) bool {
	t.Helper()
	dir := t.TempDir()
	write := func(name, text string) string {
		path := filepath.Join(dir, name)
		expect.Outcome(t, "writing "+name, os.WriteFile(path, []byte(text), 0o700), "")
		return path
	}

	settings := fmt.Sprintf("database        %s  chancery.yaml, line 1\nledger.journal  %s  default\n", in.database, write("intents", ""))
	switch in.secret {
	case "file":
		write("intents.secret", "")
	case "setting":
		settings += "ledger.secret   credential:secret  chancery.yaml, line 3\n"
	}
	program := write("chancery", fmt.Sprintf("#!/bin/sh\ncase $1 in version) echo 'chancery version %s' ;; *) cat %s ;; esac\n",
		in.version, write("settings", settings+in.more)))

	script, err := os.ReadFile("../../../deploy/package/preinstall.sh")
	expect.Outcome(t, "reading the script", err, "")
	if !in.beforeInit {
		write("chancery.yaml", "")
	}

	here := strings.NewReplacer("=/usr/bin/chancery", "="+program, "=/etc/chancery", "="+dir)
	cmd := exec.Command("sh", "-c", here.Replace(string(script)), "preinst", argument)
	cmd.Env = append(os.Environ(), env...)

	out, err := cmd.CombinedOutput()
	if err != nil {
		expect.Contains(t, "the refusal", string(out), "nothing was changed")
	}
	return err != nil
}

func TestPackageRefusesWhatTheCheckRequires(t *testing.T) {
	for _, c := range []struct {
		database, secret string
		want             bool
	}{
		{"sqlite:/var/lib/chancery/chancery.db", "", false},
		{"postgres://ca@/ca?host=/run/postgresql", "", true},
		{"postgres://ca@/ca?host=/run/postgresql", "file", false},
		{"postgres://ca:xxxxx@localhost:5432/ca", "setting", false},
		{"postgres://ca@127.0.0.1,[::1]:5433/ca", "file", false},
		{"postgres://ca@db.example/ca", "setting", true},
		{"postgres://ca@127.0.0.1.example/ca", "setting", true},
		{"postgres://ca@/ca?host=localhost,db.example", "file", true},
		{"postgres://ca@db.example/ca?sslrootcert=", "file", true},
		{"postgres://ca@db.example/ca?sslmode=verify-full", "file", false},
		{"postgres://ca@db.example/ca?application_name=ca&sslmode=disable", "file", false},
	} {
		plan := stepsOf(300, func(check *check) {
			check.cfg.Database = c.database
			check.lacksSecret = c.secret == ""
			check.unprotected = check.lacksSecret
		})
		what := fmt.Sprintf("%s with the secret %q", c.database, c.secret)
		expect.Equal(t, "whether a step is required for "+what, len(plan.Required) > 0, c.want)

		in := installation{version: "0.5.0", database: c.database, secret: c.secret}
		expect.Equal(t, "whether the package refuses "+what, in.preinstall(t, "upgrade"), c.want)
	}
}

func TestWhenThePackageChecks(t *testing.T) {
	old := installation{version: "0.3.0", database: "sqlite:chancery.db"}
	expect.Equal(t, "dpkg's upgrade from 0.3.0 is refused", old.preinstall(t, "upgrade"), true)
	expect.Equal(t, "rpm's upgrade from 0.3.0 is refused", old.preinstall(t, "2"), true)
	expect.Equal(t, "an upgrade that was checked is refused", old.preinstall(t, "upgrade", "CHANCERY_UPGRADE_CHECKED=yes"), false)
	expect.Equal(t, "dpkg's installation is refused", old.preinstall(t, "install"), false)
	expect.Equal(t, "rpm's installation is refused", old.preinstall(t, "1"), false)

	old.beforeInit = true
	expect.Equal(t, "an upgrade before init is refused", old.preinstall(t, "upgrade"), false)

	withJobs := installation{version: "0.5.0", database: "sqlite:ca.db", more: "signing.workloads[0].issuer  x  chancery.yaml, line 9\n"}
	expect.Equal(t, "an upgrade with signing.workloads is refused", withJobs.preinstall(t, "upgrade"), true)

	verifies := installation{version: "0.6.0", database: "postgres://ca@db.example/ca", secret: "file"}
	expect.Equal(t, "an upgrade of a version that verifies TLS already is refused", verifies.preinstall(t, "upgrade"), false)
}
