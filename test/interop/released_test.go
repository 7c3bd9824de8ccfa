package interop

import (
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"chancery/dbstore/tables"
	"chancery/test/kit/pgcluster"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
	"chancery/test/released"
)

// What a release leaves behind: folders of chancery dev, packed with @DIR@ where their own path was.
const (
	oldFolder   = "data.tar.gz"     // on SQLite
	oldExport   = "export.tar.gz"   // of its ledger
	oldPostgres = "postgres.tar.gz" // on PostgreSQL: the file dump is its database, in far is a backup token, in backups its manifest

	// From 0.5.0 on.
	oldUnprotected = "postgres-without-secret.tar.gz" // on PostgreSQL without a database secret: the file dump is its database
	oldShards      = "shards.tar.gz"                  // on SQLite, with a second CRL shard
)

// TestReleasedFolder has today's program continue with the folder and the export of each release, with one user and then behind a signer.
func TestReleasedFolder(t *testing.T) {
	if released.Recording() != "" {
		t.Skip("there is nothing to compare yet")
	}

	for _, release := range released.All(t) {
		t.Run(release, func(t *testing.T) {
			t.Parallel()
			s := site.New(t)
			unpackOld(t, release, oldFolder, s.Dir)
			export := filepath.Join(t.TempDir(), "export")
			unpackOld(t, release, oldExport, export)
			state, trusted := filepath.Join(t.TempDir(), "state"), filepath.Join(t.TempDir(), "checkpoint")
			site.CopyFile(t, filepath.Join(export, "checkpoint"), trusted)
			was := program.VerifyExport(t, 0, "--state", state, export)

			if goesOn(s); isOver(s) {
				return
			}
			goesOnBehindSigner(s)

			program.Must(t, nil, program.Chancery, "audit", "export", "--dir", s.Dir, "--config", s.OverlayFile, "--out", export)
			if is := program.VerifyExport(t, 0, "--state", state, "--trusted-checkpoint", trusted, export); is.Ledger != was.Ledger ||
				is.From != was.Size || is.Size <= was.Size {
				t.Errorf("the export was %+v and is %+v", was, is)
			}
		})
	}
}

// TestReleasedDatabase puts the PostgreSQL dump of each release back, and today's program continues with it; then its keys
// come back from the backup that the release made. Last, the CA moves behind a signer.
func TestReleasedDatabase(t *testing.T) {
	t.Parallel()

	if released.Recording() != "" {
		t.Skip("there is nothing to compare yet")
	}

	for _, release := range released.All(t) {
		t.Run(release, func(t *testing.T) {
			c := pgcluster.New(t) // one each: a dump names its owner, who is the first role of a cluster
			s := site.NewOn(t, c.Database())
			unpackOld(t, release, oldPostgres, s.Dir)
			c.Restore(s.DatabaseURL, filepath.Join(s.Dir, "dump"))
			ledger := goesOn(s)
			comesBack(s, ledger)
			if !isOver(s) {
				goesOnBehindSigner(s)
			}
		})
	}
}

// TestReleasedWithoutSecret has today's program adopt a PostgreSQL database that no secret has ever protected.
func TestReleasedWithoutSecret(t *testing.T) {
	t.Parallel()
	forEachArchive(t, oldUnprotected, func(t *testing.T, release string) {
		c := pgcluster.New(t)
		s := site.NewOn(t, c.Database())
		s.WithoutSecret = true
		unpackOld(t, release, oldUnprotected, s.Dir)
		c.Restore(s.DatabaseURL, filepath.Join(s.Dir, "dump"))

		// A node that runs alone creates the secret, if the required step of the upgrade was skipped.
		goesOn(s)
		s.ExpectProtected()
	})
}

// forEachArchive runs a subtest for each release that has an archive.
func forEachArchive(t *testing.T, archive string, test func(t *testing.T, release string)) {
	if released.Recording() != "" {
		t.Skip("there is nothing to compare yet")
	}

	for _, release := range released.All(t) {
		if _, err := os.Stat(filepath.Join(released.Dir(t, release), archive)); errors.Is(err, fs.ErrNotExist) {
			continue
		}
		t.Run(release, func(t *testing.T) { test(t, release) })
	}
}

// goesOn starts a server on what another version left, and uses and checks it. Last, the officers approve the signing limits that its
// policies need. It returns the ledger's id.
func goesOn(s *site.Site) (ledger string) {
	s.T.Helper()

	verify := func() (size uint64, ledger string) {
		var rep struct {
			Size   uint64
			Ledger string
		}
		if err := json.Unmarshal([]byte(program.Must(s.T, nil, program.Chancery, "audit", "verify", "--json", "--dir", s.Dir, "--config",
			s.OverlayFile)),
			&rep); err != nil {
			s.T.Fatal(err)
		}
		return rep.Size, rep.Ledger
	}

	if isOver(s) {
		db, err := tables.Open(s.T.Context(), s.DatabaseURL) // migrates
		if err == nil {
			err = db.Close()
		}
		if err != nil {
			s.T.Fatal(err)
		}
		_, ledger = verify()
		return ledger
	}

	s.Args = append(s.Args, "--clock-is-right") // years may have passed
	s.Start()
	size, ledger := verify()
	doesDailyWork(s)
	s.ApproveSigningLimits()
	s.Stop()
	if now, same := verify(); now <= size || same != ledger {
		s.T.Errorf("ledger %s had %d entries, and ledger %s has %d", ledger, size, same, now)
	}

	return ledger
}

// goesOnBehindSigner moves a CA over after [goesOn], and uses it again.
func goesOnBehindSigner(s *site.Site) {
	s.T.Helper()
	if !site.CanHaveSigner(s.T) {
		return
	}

	s.MoveBehindSigner()
	s.Start()
	doesDailyWork(s)
	s.Stop()
	s.Command(0, "audit", "verify")
}

// doesDailyWork finds the certificates and ciphertexts of a release, and issues, revokes and signs.
func doesDailyWork(s *site.Site) {
	s.T.Helper()
	client, token := s.Client(), s.Token()

	var old struct {
		Certificates []struct {
			Serial, Issuer string
			Revoked        any
			NotAfter       time.Time `json:"not_after"`
		}
	}
	if _, err := s.API(client, token, "GET", "/api/v1/certificates", nil, &old); err != nil || len(old.Certificates) == 0 {
		s.T.Fatalf("the previous certificates: %+v, %v", old, err)
	}

	for _, c := range old.Certificates {
		if c.Revoked != nil && c.Issuer == "issuing" && time.Now().Before(c.NotAfter) && !s.OnCRL("issuing", c.Serial) {
			s.T.Errorf("certificate %s was revoked and is not on the CRL", c.Serial)
		}
	}

	fresh, err := s.Issue(client, token, "fresh.example")
	if err != nil {
		s.T.Fatal(err)
	}
	if _, err := s.API(client, token, "POST", "/api/v1/certificates/"+fresh.Serial+"/revoke", map[string]any{"reason": "superseded"},
		nil); err != nil {
		s.T.Fatal(err)
	}

	s.AwaitRevoked(fresh.Serial)
	file := s.TempFile("contract.txt", "a contract")
	s.Command(0, "sign", file, "--key", "document")
	s.Command(0, "verify", file, "--offline") // the CRL addresses have the port of the recording
	decryptsOld((&site.KMS{Site: s}), s.Dir)
}

// isOver reports whether the issuing CA has no time left for a new certificate: then its ledger is verified, and nothing issued.
func isOver(s *site.Site) bool {
	s.T.Helper()

	var last *pem.Block
	for rest := []byte(s.Read("journal", "tls", "cert.pem")); ; {
		block, more := pem.Decode(rest)
		if block == nil {
			break
		}
		last, rest = block, more
	}

	if last == nil {
		s.T.Fatal("the server had no certificate")
	}

	issuing, err := x509.ParseCertificate(last.Bytes)
	if err != nil || !issuing.IsCA {
		s.T.Fatalf("the server's chain has no CA: %v", err)
	}

	return time.Until(issuing.NotAfter) < 100*24*time.Hour
}

// comesBack rehearses the backup in the site's folder, and restores the CA from it into another one.
func comesBack(s *site.Site, ledger string) {
	s.T.Helper()

	found, err := filepath.Glob(filepath.Join(s.Dir, "backups", "far-*.manifest.json"))
	if err != nil || len(found) != 1 {
		s.T.Fatalf("got the manifests %v, %v; want one", found, err)
	}

	n := site.New(s.T)
	if err := os.MkdirAll(n.Dir, 0o700); err != nil {
		s.T.Fatal(err)
	}

	config := filepath.Join(n.Dir, "chancery.yaml")
	if err := os.WriteFile(config, fmt.Appendf(nil,
		"listen: {https: '%s', http: '%s'}\npublic_url: %s\npublic_http_url: http://%s\nnode_id: second\n"+
			"database: sqlite:%s/chancery.db\nledger: {journal: %[5]s/journal/intents}\nhsm:\n  members:\n%s",
		n.HTTPS, n.HTTP, n.URL(""), n.HTTP, n.Dir, backupToken(filepath.Join(s.Dir, "far"))), 0o600); err != nil {
		s.T.Fatal(err)
	}

	of := []string{"--manifest", found[0], "--ledger", ledger}
	program.Must(s.T, nil, program.Chancery, append([]string{"backup", "verify", "--config", config}, of...)...)
	if isOver(s) {
		return
	}

	of = append(of, "--old-manifest-ok") // it is as old as the release
	request := filepath.Join(s.T.TempDir(), "request.json")
	said := program.Must(s.T, nil, program.Chancery, append([]string{"recover", "from-manifest", "--request", request}, of...)...)
	if strings.Contains(s.ReadFile(found[0]), "{\n  \"version\": 1,") != strings.Contains(said, "manifests of version 1 lack") {
		s.T.Errorf("the request does not say what the manifest lacks:\n%s", said)
	}

	for _, officer := range []string{"officer-1", "officer-2"} {
		program.Must(s.T, nil, program.Chancery, "approve", "sign", "--file", request, "--officer", officer,
			"--officer-key", filepath.Join(s.Dir, "officers", officer+".pem"))
	}

	program.Must(s.T, nil, program.Chancery, append([]string{
		"recover", "from-manifest", "--config", config, "--warrant", request, "--admin-token", filepath.Join(n.Dir, "admin.token"),
	}, of...)...)

	n.Start()
	if _, err := n.Issue(n.Client(), n.Token(), "restored.example"); err != nil {
		s.T.Error(err)
	}
	if n.Read("root.pem") != s.Read("root.pem") {
		s.T.Error("the root is another one")
	}
	decryptsOld((&site.KMS{Site: n}), s.Dir)
}

// backupToken returns the lines of a configuration for the token far in a folder.
func backupToken(dir string) string {
	return fmt.Sprintf(
		"    - {name: far, module: %s, token: far, pin: 'file:%s/pin', so_pin: 'file:%[2]s/so-pin', env: {SOFTHSM2_CONF: "+
			"%[2]s/softhsm2.conf}}\n", site.SoftHSMModule, dir)
}

// unpackOld puts an archive of a release into a folder that is not there yet.
func unpackOld(t *testing.T, release, archive, dir string) {
	t.Helper()
	if err := os.MkdirAll(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	program.Must(t, nil, "tar", "-xzf", filepath.Join(released.Dir(t, release), archive), "--strip-components=1", "--no-same-owner", "-C",
		dir)
	site.ReplacePath(t, dir, "@DIR@", dir)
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
		site.ReplacePath(t, dir, dir, "@DIR@")
		program.Must(t, nil, "tar", "--owner=0", "--group=0", "--exclude=lock", "-czf", filepath.Join(released.Dir(t, release), archive),
			"-C", filepath.Dir(dir), filepath.Base(dir))
	}

	t.Run("folder", func(t *testing.T) {
		s := site.New(t)
		live(s)
		s.Stop()
		export := filepath.Join(t.TempDir(), "export")
		program.Must(t, nil, program.Chancery, "audit", "export", "--dir", s.Dir, "--config", s.OverlayFile, "--out", export)
		pack(t, oldExport, export)
		pack(t, oldFolder, s.Dir)
	})

	t.Run("database", func(t *testing.T) {
		c := pgcluster.New(t)
		s := site.NewOn(t, c.Database())
		far := filepath.Join(s.Dir, "far")
		at := regexp.MustCompile(`file:(\S+)/pin\b`).FindStringSubmatch(site.NewBackupToken(t, "far"))[1]
		program.Must(t, nil, "mkdir", "-p", filepath.Join(s.Dir, "backups"))
		program.Must(t, nil, "cp", "-a", at, far)
		if err := os.WriteFile(filepath.Join(far, "softhsm2.conf"),
			[]byte(strings.ReplaceAll(string(must1(os.ReadFile(filepath.Join(far, "softhsm2.conf")))), at, far)), 0o600); err != nil {
			t.Fatal(err)
		}

		more := must1(os.ReadFile(s.OverlayFile))
		if err := os.WriteFile(s.OverlayFile, append(more, "hsm:\n  backups:\n"+backupToken(far)...), 0o600); err != nil {
			t.Fatal(err)
		}

		live(s)
		cli := site.CommandLine{T: t, S: s}
		cli.Approve(nil, "hsm", "backup", "far", "--designate")
		cli.Approve(nil, "hsm", "backup", "far")
		cli.Run(0, "hsm", "backup", "far", "--out", filepath.Join(s.Dir, "backups"))
		s.Stop()
		c.Dump(s.DatabaseURL, filepath.Join(s.Dir, "dump"))
		pack(t, oldPostgres, s.Dir)
	})

	t.Run("shards", func(t *testing.T) {
		s := site.New(t)
		recordShards(s)
		pack(t, oldShards, s.Dir)
	})

	t.Run("signer", func(t *testing.T) { recordSigner(t, filepath.Join(released.Dir(t, release), oldSigner)) })
}

// live starts a CA, and does a little of what it does all day.
func live(s *site.Site) {
	s.T.Helper()

	c := newClients(s)
	s.Start()
	cli := site.CommandLine{T: s.T, S: s}
	client, token := s.Client(), s.Token()
	for i, reason := range []string{"", "superseded", "certificateHold"} {
		one, err := s.Issue(client, token, fmt.Sprintf("host%d.example", i))
		if err != nil {
			s.T.Fatal(err)
		}
		if reason == "" {
			continue
		}

		if _, err := s.API(client, token, "POST", "/api/v1/certificates/"+one.Serial+"/revoke", map[string]any{"reason": reason},
			nil); err != nil {
			s.T.Fatal(err)
		}
		s.AwaitRevoked(one.Serial)
	}

	cli.Approve(nil, "key", "create", "builds", "--purpose", "code", "--algorithm", "P-256")
	cli.Run(0, "sign", s.TempFile("contract.txt", "a contract"), "--key", "document")
	cli.Run(0, "service-account", "create", "robot", "--role", "registration-officer", "--out", filepath.Join(s.Dir, "robot.token"))
	s.AcmeClient("mailto:ops@example.com")
	encryptsInTwoVersions(c.KMS)
	c.handOutCredentials()
	archivesHistory(c.KMS)
}
