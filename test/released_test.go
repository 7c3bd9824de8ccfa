package test

import (
	"bytes"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"chancery/dbstore"
	"chancery/test/kit/pgcluster"
	"chancery/test/released"
)

// What a release leaves behind: folders of chancery dev, packed with @DIR@ where their own path was.
const (
	oldFolder   = "data.tar.gz"     // on SQLite
	oldExport   = "export.tar.gz"   // of its ledger
	oldPostgres = "postgres.tar.gz" // on PostgreSQL: the file dump is its database, in far is a backup token, in backups its manifest
)

// TestReleasedFolder has today's program continue with the folder and the export of each release.
func TestReleasedFolder(t *testing.T) {
	if released.Recording() != "" {
		t.Skip("there is nothing to compare yet")
	}
	for _, release := range released.All(t) {
		t.Run(release, func(t *testing.T) {
			t.Parallel()
			s := newSite(t)
			unpackOld(t, release, oldFolder, s.dir)
			export := filepath.Join(t.TempDir(), "export")
			unpackOld(t, release, oldExport, export)
			state, trusted := filepath.Join(t.TempDir(), "state"), filepath.Join(t.TempDir(), "checkpoint")
			copyFile(t, filepath.Join(export, "checkpoint"), trusted)
			was := verifyExport(t, 0, "--state", state, export)

			if s.goesOn(); s.isOver() {
				return
			}
			must(t, nil, chancery, "audit", "export", "--dir", s.dir, "--config", s.overlayFile, "--out", export)
			if is := verifyExport(t, 0, "--state", state, "--trusted-checkpoint", trusted, export); is.Ledger != was.Ledger ||
				is.From != was.Size || is.Size <= was.Size {
				t.Errorf("the export was %+v and is %+v", was, is)
			}
		})
	}
}

// TestReleasedDatabase puts the PostgreSQL dump of each release back, and today's program continues with it; then its keys
// come back from the backup that the release made.
func TestReleasedDatabase(t *testing.T) {
	t.Parallel()
	if released.Recording() != "" {
		t.Skip("there is nothing to compare yet")
	}
	for _, release := range released.All(t) {
		t.Run(release, func(t *testing.T) {
			c := pgcluster.New(t) // one each: a dump names its owner, who is the first role of a cluster
			s := newSiteOn(t, c.Database())
			unpackOld(t, release, oldPostgres, s.dir)
			c.Restore(s.dbURL, filepath.Join(s.dir, "dump"))
			ledger := s.goesOn()
			s.comesBack(ledger)
		})
	}
}

// goesOn starts a server on what another version left, and uses and checks it. It returns the ledger's id.
func (s *site) goesOn() (ledger string) {
	s.t.Helper()
	verify := func() (size uint64, ledger string) {
		var rep struct {
			Size   uint64
			Ledger string
		}
		if err := json.Unmarshal([]byte(must(s.t, nil, chancery, "audit", "verify", "--json", "--dir", s.dir, "--config", s.overlayFile)),
			&rep); err != nil {
			s.t.Fatal(err)
		}
		return rep.Size, rep.Ledger
	}
	if s.isOver() {
		db, err := dbstore.Open(s.t.Context(), s.dbURL) // migrates
		if err == nil {
			err = db.Close()
		}
		if err != nil {
			s.t.Fatal(err)
		}
		_, ledger = verify()
		return ledger
	}
	s.args = append(s.args, "--clock-is-right") // years may have passed
	s.start()
	size, ledger := verify()
	client, token := s.client(), s.token()
	var old struct {
		Certificates []struct {
			Serial, Issuer string
			Revoked        any
			NotAfter       time.Time `json:"not_after"`
		}
	}
	if _, err := s.api(client, token, "GET", "/api/v1/certificates", nil, &old); err != nil || len(old.Certificates) == 0 {
		s.t.Fatalf("the previous certificates: %+v, %v", old, err)
	}
	for _, c := range old.Certificates {
		if c.Revoked != nil && c.Issuer == "issuing" && time.Now().Before(c.NotAfter) && !s.onCRL("issuing", c.Serial) {
			s.t.Errorf("certificate %s was revoked and is not on the CRL", c.Serial)
		}
	}
	fresh, err := s.issue(client, token, "fresh.example")
	if err != nil {
		s.t.Fatal(err)
	}
	if _, err := s.api(client, token, "POST", "/api/v1/certificates/"+fresh.Serial+"/revoke", map[string]any{"reason": "superseded"},
		nil); err != nil {
		s.t.Fatal(err)
	}
	s.awaitRevoked(fresh.Serial)
	file := s.file("contract.txt", "a contract")
	s.command(0, "sign", file, "--key", "document")
	s.command(0, "verify", file)
	(&kmsSite{s}).decryptsOld(s.dir)
	s.stop()
	if now, same := verify(); now <= size || same != ledger {
		s.t.Errorf("ledger %s had %d entries, and ledger %s has %d", ledger, size, same, now)
	}
	return ledger
}

// isOver reports whether the issuing CA has no time left for a new certificate: then its ledger is verified, and nothing issued.
func (s *site) isOver() bool {
	s.t.Helper()
	var last *pem.Block
	for rest := []byte(s.read("journal", "tls", "cert.pem")); ; {
		block, more := pem.Decode(rest)
		if block == nil {
			break
		}
		last, rest = block, more
	}
	if last == nil {
		s.t.Fatal("the server had no certificate")
	}
	issuing, err := x509.ParseCertificate(last.Bytes)
	if err != nil || !issuing.IsCA {
		s.t.Fatalf("the server's chain has no CA: %v", err)
	}
	return time.Until(issuing.NotAfter) < 100*24*time.Hour
}

// comesBack rehearses the backup in the site's folder, and restores the CA from it into another one.
func (s *site) comesBack(ledger string) {
	s.t.Helper()
	found, err := filepath.Glob(filepath.Join(s.dir, "backups", "far-*.manifest.json"))
	if err != nil || len(found) != 1 {
		s.t.Fatalf("manifests: %v, %v", found, err)
	}
	n := newSite(s.t)
	if err := os.MkdirAll(n.dir, 0o700); err != nil {
		s.t.Fatal(err)
	}
	config := filepath.Join(n.dir, "chancery.yaml")
	if err := os.WriteFile(config, fmt.Appendf(nil,
		"listen: {https: '%s', http: '%s'}\npublic_url: %s\npublic_http_url: http://%s\nnode_id: second\n"+
			"database: sqlite:%s/chancery.db\nledger: {journal: %[5]s/journal/intents}\nhsm:\n  members:\n%s",
		n.https, n.http, n.url(""), n.http, n.dir, backupToken(filepath.Join(s.dir, "far"))), 0o600); err != nil {
		s.t.Fatal(err)
	}
	of := []string{"--manifest", found[0], "--ledger", ledger}
	must(s.t, nil, chancery, append([]string{"hsm", "rehearse", "--config", config}, of...)...)
	if s.isOver() {
		return
	}
	request := filepath.Join(s.t.TempDir(), "request.json")
	must(s.t, nil, chancery, append([]string{"hsm", "restore", "--request", request}, of...)...)
	for _, officer := range []string{"officer-1", "officer-2"} {
		must(s.t, nil, chancery, "approve", "sign", "--file", request, "--officer", officer,
			"--key", filepath.Join(s.dir, "officers", officer+".pem"))
	}
	must(s.t, nil, chancery, append([]string{
		"hsm", "restore", "--config", config, "--warrant", request, "--admin-token", filepath.Join(n.dir, "admin.token"),
	}, of...)...)
	n.start()
	if _, err := n.issue(n.client(), n.token(), "restored.example"); err != nil {
		s.t.Error(err)
	}
	if n.read("root.pem") != s.read("root.pem") {
		s.t.Error("the root is another one")
	}
	(&kmsSite{n}).decryptsOld(s.dir)
}

// backupToken returns the lines of a configuration for the token far in a folder.
func backupToken(dir string) string {
	return fmt.Sprintf(
		"    - {name: far, module: %s, token: far, pin: 'file:%s/pin', so_pin: 'file:%[2]s/so-pin', env: {SOFTHSM2_CONF: "+
			"%[2]s/softhsm2.conf}}\n", softHSMModule, dir)
}

// unpackOld puts an archive of a release into a folder that is not there yet.
func unpackOld(t *testing.T, release, archive, dir string) {
	t.Helper()
	if err := os.MkdirAll(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	must(t, nil, "tar", "-xzf", filepath.Join(released.Dir(t, release), archive), "--strip-components=1", "--no-same-owner", "-C", dir)
	placed(t, dir, "@DIR@", dir)
}

// placed replaces a path in the files of settings of a folder.
func placed(t *testing.T, dir, from, to string) {
	t.Helper()
	for _, pattern := range []string{"chancery.yaml", "hsm/*/softhsm2.conf", "far/softhsm2.conf"} {
		files, err := filepath.Glob(filepath.Join(dir, pattern))
		if err != nil {
			t.Fatal(err)
		}
		for _, file := range files {
			text, err := os.ReadFile(file)
			if err == nil {
				err = os.WriteFile(file, bytes.ReplaceAll(text, []byte(from), []byte(to)), 0o600)
			}
			if err != nil {
				t.Fatal(err)
			}
		}
	}
}

// TestRecordRelease makes the archives of this version, for the tests of all later ones: make released.
func TestRecordRelease(t *testing.T) {
	release := released.Recording()
	if release == "" {
		t.Skip("only make released records")
	}
	if err := os.MkdirAll(released.Dir(t, release), 0o755); err != nil {
		t.Fatal(err)
	}
	pack := func(t *testing.T, archive, dir string) {
		t.Helper()
		placed(t, dir, dir, "@DIR@")
		must(t, nil, "tar", "--owner=0", "--group=0", "--exclude=lock", "-czf", filepath.Join(released.Dir(t, release), archive),
			"-C", filepath.Dir(dir), filepath.Base(dir))
	}
	t.Run("folder", func(t *testing.T) {
		s := newSite(t)
		s.start()
		s.live(commandLine{t, s})
		s.stop()
		export := filepath.Join(t.TempDir(), "export")
		must(t, nil, chancery, "audit", "export", "--dir", s.dir, "--config", s.overlayFile, "--out", export)
		pack(t, oldExport, export)
		pack(t, oldFolder, s.dir)
	})
	t.Run("database", func(t *testing.T) {
		c := pgcluster.New(t)
		s := newSiteOn(t, c.Database())
		far := filepath.Join(s.dir, "far")
		at := regexp.MustCompile(`file:(\S+)/pin\b`).FindStringSubmatch(newBackupToken(t, "far"))[1]
		must(t, nil, "mkdir", "-p", filepath.Join(s.dir, "backups"))
		must(t, nil, "cp", "-a", at, far)
		if err := os.WriteFile(filepath.Join(far, "softhsm2.conf"),
			[]byte(strings.ReplaceAll(string(must2(os.ReadFile(filepath.Join(far, "softhsm2.conf")))), at, far)), 0o600); err != nil {
			t.Fatal(err)
		}
		more := must2(os.ReadFile(s.overlayFile))
		if err := os.WriteFile(s.overlayFile, append(more, "hsm:\n  backups:\n"+backupToken(far)...), 0o600); err != nil {
			t.Fatal(err)
		}
		s.start()
		cli := commandLine{t, s}
		s.live(cli)
		cli.approve(nil, "hsm", "backup", "far", "--designate")
		cli.approve(nil, "hsm", "backup", "far")
		cli.run(0, "hsm", "backup", "far", "--out", filepath.Join(s.dir, "backups"))
		s.stop()
		c.Dump(s.dbURL, filepath.Join(s.dir, "dump"))
		pack(t, oldPostgres, s.dir)
	})
}

// live does a little of what a CA does all day.
func (s *site) live(cli commandLine) {
	s.t.Helper()
	client, token := s.client(), s.token()
	for i, reason := range []string{"", "superseded", "certificateHold"} {
		one, err := s.issue(client, token, fmt.Sprintf("host%d.example", i))
		if err != nil {
			s.t.Fatal(err)
		}
		if reason == "" {
			continue
		}
		if _, err := s.api(client, token, "POST", "/api/v1/certificates/"+one.Serial+"/revoke", map[string]any{"reason": reason},
			nil); err != nil {
			s.t.Fatal(err)
		}
		s.awaitRevoked(one.Serial)
	}
	cli.approve(nil, "key", "generate", "builds", "--purpose", "code", "--algorithm", "P-256")
	cli.run(0, "sign", s.file("contract.txt", "a contract"), "--key", "document")
	cli.run(0, "machine", "new-token", "robot", "--role", "registration-officer", "--out", filepath.Join(s.dir, "robot.token"))
	s.acmeClient("mailto:ops@example.com")
	(&kmsSite{s}).encryptsInTwoVersions()
}

// exits are commands whose exit codes scripts rely on, with the server of the folder @DIR@ or without it.
var exits = map[bool][]string{
	false: {"--version", "nonsense", "cert nonsense", "cert list --nonsense", "cert show", "sign", "hsm rehearse",
		"config check --config @DIR@/chancery.yaml", "config check --config @DIR@/none.yaml", "config check --config @DIR@/hsm/alpha/pin",
		"config show --config @DIR@/none.yaml",
		"serve --config @DIR@/none.yaml", "serve --config @DIR@/hsm/alpha/pin", "dev --dir @DIR@ --log loud",
		"audit verify --dir @DIR@", "audit verify --dir @DIR@/none", "audit why @DIR@/root.pem --dir @DIR@",
		"audit why @DIR@/chancery.yaml --dir @DIR@", "audit open --entry 99999 --dir @DIR@",
		"cert list --dir @DIR@", "doctor --config @DIR@/none.yaml", "approve sign --file @DIR@/none"},
	true: {"cert list --dir @DIR@", "cert list --dir @DIR@ --token-file @DIR@/hsm/alpha/pin",
		"cert list --dir @DIR@ --token-file @DIR@/none", "cert show 00 --dir @DIR@", "cert revoke 00 --dir @DIR@",
		"key generate more --purpose document --algorithm P-256 --dir @DIR@",
		"key generate more --purpose nonsense --algorithm P-256 --dir @DIR@", "key disable none --reason x --dir @DIR@",
		"dev --dir @DIR@", "sign @DIR@/root.pem --key none --dir @DIR@",
		"sign @DIR@/chancery.yaml --key document --out @DIR@/signature.p7s --dir @DIR@",
		"verify @DIR@/chancery.yaml --sig @DIR@/signature.p7s --offline --dir @DIR@",
		"verify @DIR@/root.pem --sig @DIR@/signature.p7s --offline --dir @DIR@", "verify @DIR@/root.pem --offline --dir @DIR@",
		"hsm verify --dir @DIR@", "audit verify --dir @DIR@", "profile list --dir @DIR@", "approve show 00 --dir @DIR@"},
}

// Scripts can rely on the exit codes of every release.
func TestReleasedExitCodes(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.start()
	now := map[string][]string{}
	for _, running := range []bool{true, false} {
		when := "with the server"
		if !running {
			s.stop()
			when = "without the server"
		}
		for _, line := range exits[running] {
			_, code := run(t, nil, chancery, strings.Fields(strings.ReplaceAll(line, "@DIR@", s.dir))...)
			now["chancery "+line+", "+when] = []string{fmt.Sprintf("code=%d", code)}
		}
	}
	released.List{File: "exits.txt", Thing: "the test of `%s`", Part: "the exit %s of `%s`"}.Check(t, now)
}
