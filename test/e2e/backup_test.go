package e2e

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"database/sql"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/audit/integrity"
	"chancery/dbstore/tables"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
	"chancery/test/kit/story"
	"chancery/test/kit/tier"
)

// TestBackupAndRestore loses a whole CA and continues elsewhere from a backup token, the
// manifest and two officers: the same CAs, a new ledger, CRLs in a range of their own
// with all that was revoked. The old CA, found again, is retired.
//
// Threat (HSMs and officers): Forged manifest or partial restore. Defence: audit log ID and final entry required. See also
// TestAttackRestored.
func TestBackupAndRestore(whole *testing.T) {
	tier.Journey(whole)
	whole.Parallel()
	t := story.Of(whole)
	token := site.NewBackupToken(t, "far")
	s := site.New(t)
	backupDir := filepath.Join(t.TempDir(), "backups")
	text, err := os.ReadFile(s.OverlayFile)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(s.OverlayFile, fmt.Appendf(text, "hsm:\n  backup_dir: %s\n  backups:\n%s", backupDir, token),
		0o600); err != nil {
		t.Fatal(err)
	}
	s.Start()
	cli := site.CommandLine{T: t, S: s}
	client, adminToken := s.Client(), s.Token()
	out := t.TempDir()

	var (
		kept     site.Issued
		revoked  site.Issued
		affected site.Issued
		held     site.Issued
		unsaved  = map[string][]byte{"/crl/unsaved.crl": nil, "/ca/unsaved.cer": nil}
		manifest string
		old      *x509.RevocationList
		oldRoot  string
		before   integrity.Report
		lost     string
		officers string
	)
	t.Step("a manifest is made and the site is lost", func() {
		cli.Run(1, "hsm", "backup", "nowhere", "--designate")
		cli.Run(1, "hsm", "backup", "far", "--out", out)
		designated := cli.Run(5, "hsm", "backup", "far", "--designate", "--request-expires", "1h")
		cli.Run(0, "approve", "cancel", regexp.MustCompile(`(?m)^(\S+) waits for `).FindStringSubmatch(designated)[1])
		cli.Approve(nil, "hsm", "backup", "far", "--designate")
		if result := cli.Approve(nil, "hsm", "backup", "far"); !strings.Contains(result, "issuing") ||
			!strings.Contains(result, "document") {
			t.Fatalf("the backup must have the keys issuing and document: %s", result)
		}
		cli.Approve(nil, "key", "create", "late", "--purpose", "document", "--algorithm", "RSA-3072") // wrapped at generation
		cli.Run(0, "key", "disable", "late", "--reason", "not now")
		// A third officer joins: the new ledger begins with a roster that followed leaf 0's.
		cli.Approve(nil, "people", "add", "officer-3", "--public-key", newOfficer(s, "officer-3"), "--role", "crypto-officer")
		kept, err = s.Issue(client, adminToken, "kept.example")
		if err != nil {
			t.Fatal(err)
		}
		revoked, err = s.Issue(client, adminToken, "revoked.example")
		if err != nil {
			t.Fatal(err)
		}
		if _, err := s.API(client, adminToken, "POST", "/api/v1/certificates/"+revoked.Serial+"/revoke",
			map[string]any{"reason": "superseded"},
			nil); err != nil {
			t.Fatal(err)
		}
		affected = must1(s.Issue(client, adminToken, "recalled.example"))
		cli.Run(0, "cert", "revoke", "0x"+affected.Serial, "--cause", "keyCompromise", "--since", "2026-02-01")
		held = must1(s.Issue(client, adminToken, "held.example"))
		cli.Run(0, "cert", "hold", held.Serial)
		configure(s, "native", "    replication: native\n")
		s.Decided("hsm", "add", "native")
		for _, step := range []string{ // no backup holds the key of this root
			"root: {name: unsaved, subject: {CN: Unsaved}, members: [native]}",
			"intermediate: {name: below, issuer: unsaved, subject: {CN: Below}, members: [alpha, beta]}",
		} {
			s.Approve(s.Waiting("ceremony", "run", s.TempFile("ca.yaml", "ceremony: Unsaved\nsteps:\n- "+step+"\n")))
		}
		printed := cli.Run(0, "hsm", "backup", "far", "--out", out, "--verify")
		files, err := filepath.Glob(filepath.Join(out, "far-*.manifest.json"))
		if err != nil || len(files) != 1 {
			t.Fatalf("got the manifests %v, %v; want one:\n%s", files, err, printed)
		}
		manifest = files[0]
		for path := range unsaved {
			unsaved[path] = s.Published(path)
		}
		old = s.CRL("issuing")
		if !site.Revokes(old, revoked.Serial) {
			t.Fatal("the old CRL lacks the revocation")
		}
		oldRoot = filepath.Join(out, "root.pem")
		if err := os.WriteFile(oldRoot, []byte(s.Read("root.pem")), 0o600); err != nil {
			t.Fatal(err)
		}
		s.Stop()
		before = s.AuditVerify()
		for what, text := range map[string]string{"the designation": designated, "the manifest": printed} {
			if !strings.Contains(text, "audit log ID  "+before.Ledger+"\n") {
				t.Errorf("%s does not show the ledger's id:\n%s", what, text)
			}
		}
		lost = s.Dir + "-lost"
		if err := os.Rename(s.Dir, lost); err != nil {
			t.Fatal(err)
		}

		officers = filepath.Join(lost, "officers") // they have their keys with them
	})

	// The other site: a configuration whose one member is the backup token.
	n := site.New(t)
	if err := os.MkdirAll(n.Dir, 0o700); err != nil {
		t.Fatal(err)
	}
	_, httpsPort, _ := strings.Cut(n.HTTPS, ":")
	_, httpPort, _ := strings.Cut(n.HTTP, ":")
	config := filepath.Join(n.Dir, "chancery.yaml")
	if err := os.WriteFile(config, fmt.Appendf(nil,
		"listen: {https: '%s', http: '%s'}\npublic_url: https://localhost:%s\npublic_http_url: http://localhost:%s\nnode_id: second\n"+
			"database: sqlite:%s\nledger:\n  journal: %s\nhsm:\n  members:\n%sacme: {validation: {http_port: %d}}\n",
		n.HTTPS, n.HTTP, httpsPort, httpPort, filepath.Join(n.Dir, "chancery.db"), filepath.Join(n.Dir, "journal", "intents"), token,
		n.Challenge), 0o600); err != nil {
		t.Fatal(err)
	}
	bare := func(want int, args ...string) string {
		t.Helper()
		out, code := program.Run(t, nil, program.Chancery, args...)
		if code != want {
			t.Fatalf("chancery %s: exit code %d, want %d\n%s", strings.Join(args, " "), code, want, out)
		}
		return out
	}

	var id []string
	t.Step("a rehearsal reports, and refuses changed manifests", func() {
		report := filepath.Join(out, "report.json")
		id = []string{"--ledger", before.Ledger}
		bare(2, "backup", "verify", "--manifest", manifest, "--config", config)
		bare(0, append([]string{"backup", "verify", "--manifest", manifest, "--config", config, "--out", report}, id...)...)
		var r struct {
			OK   bool
			Keys []struct {
				Key string
				OK  bool
			}
		}
		b, err := os.ReadFile(report)
		if err != nil || json.Unmarshal(b, &r) != nil || !r.OK || len(r.Keys) != 6 {
			t.Errorf("reading the report = %v, want it OK, with 6 keys:\n%s", err, b)
		}
		if text := bare(0, append([]string{"backup", "verify", "--manifest", manifest, "--config", config},
			id...)...); !strings.Contains(text,
			"can be fully restored") {
			t.Errorf("the rehearsal must say that it can be fully restored:\n%s", text)
		}
		original, err := os.ReadFile(manifest)
		if err != nil {
			t.Fatal(err)
		}
		bad := filepath.Join(out, "bad.manifest.json")
		proof, err := os.ReadFile(strings.TrimSuffix(manifest, ".manifest.json") + ".proof")
		if err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(out, "bad.proof"), proof, 0o600); err != nil {
			t.Fatal(err)
		}
		for what, change := range map[string]string{
			"a number": strings.Replace(string(original), `"crl_number": `, `"crl_number": 1`, 1),
			"a field": strings.Replace(string(original),
				`"version"`, `"extra": 1, "version"`, 1), "the end": string(original[:len(original)-40]),
		} {
			if err := os.WriteFile(bad, []byte(change), 0o600); err != nil {
				t.Fatal(err)
			}

			for _, args := range [][]string{
				{"backup", "verify", "--config", config},
				{"recover", "from-manifest", "--request", filepath.Join(out, "no")},
			} {
				text := bare(7, slices.Concat(args, []string{"--manifest", bad}, id)...)
				expect.Contains(t, args[0]+" with "+what, text, "manifest")
			}
		}

		forgedManifest(t, manifest, config, before.Ledger, false)
		forgedManifest(t, manifest, config, before.Ledger, true)
	})

	var restore []string
	t.Step("a restore needs both officers", func() {
		request := filepath.Join(out, "request.json")
		adminFile := filepath.Join(n.Dir, "admin.token")
		bare(0, append([]string{"recover", "from-manifest", "--manifest", manifest, "--request", request}, id...)...)
		restore = append([]string{
			"recover", "from-manifest", "--manifest", manifest, "--config", config, "--warrant", request, "--admin-token", adminFile,
		}, id...)
		bare(4, restore...)

		sign := func(want int, name string) {
			t.Helper()
			bare(want, "approve", "sign", "--file", request, "--officer", name, "--officer-key", filepath.Join(officers, name+".pem"))
		}
		sign(0, "officer-1")
		sign(4, "officer-1")
		if text := bare(4, restore...); !strings.Contains(text, "has 1 of 2 approvals") {
			t.Errorf("restored by one officer: %s", text)
		}
		sign(0, "officer-2")
	})

	t.Step("a killed restore begins again", func() {
		// Killed between an issuer and its revocations: nobody finishes that, it begins again.
		killed := exec.Command(program.Chancery, restore...)
		killed.Env = append(os.Environ(), "CHANCERY_FAILPOINT=restored-issuer:2")
		if text, err := killed.CombinedOutput(); err == nil || killed.ProcessState.Exited() {
			t.Fatalf("the restore was not killed: %s", text)
		}

		fail(n, 3, "restore", "empty")
		if out, code := program.Run(t, nil, program.Chancery, "audit", "verify", "--dir", n.Dir); code != 7 ||
			!strings.Contains(out, "never finished") {
			t.Errorf("audit verify accepts half a restore: %s", out)
		}

		for _, gone := range []string{"chancery.db", "chancery.db-wal", "chancery.db-shm", "journal", "officers"} {
			if err := os.RemoveAll(filepath.Join(n.Dir, gone)); err != nil {
				t.Fatal(err)
			}
		}

		expect.Contains(t, "the restore: output", bare(0, restore...), before.Origin)
	})

	t.Step("a warrant restores once", func() {
		unused := filepath.Join(t.TempDir(), "unused.token")
		restore = append(restore, "--admin-token", unused)
		bare(3, restore...) // the database is not empty any more

		// Nor does the signed approval restore another ledger from this token.
		elsewhere := filepath.Join(t.TempDir(), "chancery.yaml")
		again := strings.ReplaceAll(n.Read("chancery.yaml"), n.Dir, filepath.Dir(elsewhere))
		again = strings.ReplaceAll(again, filepath.Join(filepath.Dir(elsewhere), "journal"), filepath.Join(filepath.Dir(elsewhere), "j"))
		if err := os.WriteFile(elsewhere, []byte(again), 0o600); err != nil {
			t.Fatal(err)
		}

		twice := slices.Clone(restore)
		twice[slices.Index(twice, config)] = elsewhere
		if text := bare(4, twice...); !strings.Contains(text, "has already restored audit log") {
			t.Errorf("ATTACK WORKED: a warrant restored twice: %s", text)
		}

		write(t, filepath.Dir(elsewhere), "chancery.yaml", []byte(strings.Replace(again, token, site.NewBackupToken(t, "wrong"), 1)))
		bare(6, twice...)

		for _, dir := range []string{filepath.Dir(elsewhere), filepath.Dir(unused)} {
			for _, left := range must1(os.ReadDir(dir)) {
				if left.Name() != "chancery.yaml" {
					t.Errorf("a refused restore left %s", left.Name())
				}
			}
		}
	})

	t.Step("the CA continues at the other site", func() {
		n.Start()
		if !strings.Contains(n.Read("root.pem"), string(must1(os.ReadFile(oldRoot)))) {
			t.Error("another root")
		}

		client, adminToken = n.Client(), n.Token()
		fresh, err := n.Issue(client, adminToken, "fresh.example")
		if err != nil {
			t.Fatal(err)
		}

		for name, c := range map[string]site.Issued{"fresh": fresh, "kept": kept} {
			cert, chain := filepath.Join(out, name+".pem"), filepath.Join(out, name+"-chain.pem")
			if err := os.WriteFile(cert, []byte(c.Certificate), 0o600); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(chain, []byte(c.Chain), 0o600); err != nil {
				t.Fatal(err)
			}
			program.Must(t, nil, "openssl", "verify", "-CAfile", oldRoot, "-untrusted", chain, cert)
		}

		l := n.CRL("issuing")
		if !site.Revokes(l, revoked.Serial) || site.Revokes(l, kept.Serial) {
			t.Error("the new CRL does not hold what the old one did")
		}
		expect.Equal(t, "the date of the compromise", compromisedSince(n, affected.Serial).Format(time.DateOnly), "2026-02-01")
		if l.Number.Uint64() < uint64(l.ThisUpdate.Add(-time.Hour).Unix())<<24 || old.Number.Uint64() >= 1<<40 ||
			!l.ThisUpdate.After(old.ThisUpdate) {
			t.Errorf("CRL numbers %v and %v are not disjoint, or %v is not after %v", old.Number, l.Number, l.ThisUpdate, old.ThisUpdate)
		}
	})

	t.Step("a root whose key no backup holds is still published", func() {
		for path, was := range unsaved {
			if !slices.Equal(n.Published(path), was) {
				t.Errorf("%s has changed", path)
			}
		}

		last := pem.EncodeToMemory(&pem.Block{Type: "X509 CRL", Bytes: unsaved["/crl/unsaved.crl"]})
		if !strings.HasSuffix(string(n.Published("/crl/below/all.pem")), string(last)) {
			t.Error("the CRLs of the chain lack the root's")
		}

		ends := n.CRL("unsaved").NextUpdate.Format(time.DateOnly)
		if text, _ := n.Try("status"); !strings.Contains(text, "unsaved.crl was not restored. From "+ends) {
			t.Errorf("status must say when unsaved.crl ends: %s", text)
		}

		write(t, out, "again.yaml", []byte("ceremony: Again\nsteps:\n- root: {name: unsaved, subject: {CN: Another}}\n"))
		text, code := n.Try("ceremony", "run", filepath.Join(out, "again.yaml"))
		if code != 1 || !strings.Contains(text, "unsaved is the name of a CA that was not restored") {
			t.Errorf("another root of that name: exit code %d: %s", code, text)
		}
	})

	t.Step("a hold of the old ledger can be released", func() {
		if reasonOf(n.CRL("issuing"), held.Serial) != 6 {
			t.Fatal("the hold is not on the CRL")
		}
		write(t, out, "held.pem", []byte(held.Certificate))
		file := filepath.Join(out, "held.pem")
		n.Command(0, "cert", "release", held.Serial)
		n.Command(0, "cert", "hold", file)
		n.Command(0, "cert", "release", file)
		await.Until(t, "the hold leaves the CRL", func() bool { return !site.Revokes(n.CRL("issuing"), held.Serial) })
	})

	t.Step("certificates of the old ledger can be revoked", func() {
		revoke := func(serial, reason, certificate string) int {
			t.Helper()
			code, _ := n.API(client, adminToken, "POST", "/api/v1/certificates/"+serial+"/revoke",
				map[string]any{"reason": reason, "certificate": certificate}, nil)
			return code
		}

		for what, code := range map[string]int{
			"by its serial alone": revoke(kept.Serial, "superseded", ""),
			"an invented serial":  revoke("1234567890abcdef", "superseded", kept.Certificate),
			"the issuing CA":      revoke(serialOf(t, kept.Chain), "superseded", kept.Chain),
			"a certificate of somebody else": revoke(serialOf(t, foreignCertificate(t, kept.Serial)),
				"superseded", foreignCertificate(t, kept.Serial)),
		} {
			if code < 400 || code >= 500 {
				t.Errorf("%s: status %d, want a refusal from 400 to 499", what, code)
			}
		}

		if _, err := n.API(client, adminToken, "POST", "/api/v1/certificates/"+kept.Serial+"/revoke",
			map[string]any{"reason": "superseded"},
			nil); err == nil || !strings.Contains(err.Error(), "sending the certificate itself") {
			t.Errorf("by its serial alone: %v", err)
		}

		der, _ := pem.Decode([]byte(kept.Certificate))
		for _, c := range []struct{ serial, reason, certificate string }{
			{revoked.Serial, "keyCompromise", revoked.Certificate}, // the worse reason replaces the other, also of what was carried over
			{kept.Serial, "superseded", kept.Certificate},
			{kept.Serial, "keyCompromise", base64.StdEncoding.EncodeToString(der.Bytes)},
		} {
			if code := revoke(c.serial, c.reason, c.certificate); code != 202 {
				t.Fatalf("revoking what the old ledger issued: status %d", code)
			}
		}

		await.Until(t, "both certificates of the old ledger are on the new CRL", func() bool {
			c := n.CRL("issuing")
			return reasonOf(c, kept.Serial) == 1 && reasonOf(c, revoked.Serial) == 1
		})
		if c := n.CRL("issuing"); len(c.RevokedCertificateEntries) != 3 {
			t.Errorf("%d entries on the CRL", len(c.RevokedCertificateEntries))
		}
	})

	var ncli site.CommandLine
	t.Step("restored keys sign, and a disabled one stays disabled", func() {
		ncli = site.CommandLine{T: t, S: n}
		leftovers(t, ncli.Run(7, "hsm", "check"))
		doc := filepath.Join(out, "contract.txt")
		if err := os.WriteFile(doc, []byte("a contract"), 0o600); err != nil {
			t.Fatal(err)
		}

		// A key that was disabled never became usable here.
		ncli.Run(1, "sign", doc, "--key", "late", "--out", doc+".no")
		if changed := leavesOf(t, n, audit.OpKeyState); changed != 0 {
			t.Errorf("%d leaves change the state of a key", changed)
		}

		ncli.Run(0, "key", "enable", "late", "--reason", "now")
		for _, key := range []string{"document", "late"} {
			ncli.Run(0, "sign", doc, "--key", key, "--out", doc+"."+key)
		}
	})

	t.Step("restored keys are copied to a new HSM", func() {
		// The cluster grows again: the restored keys are copied like any others.
		if err := os.WriteFile(config, []byte(strings.Replace(n.Read("chancery.yaml"), token, token+site.NewBackupToken(t, "near"), 1)),
			0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.Symlink(officers, filepath.Join(n.Dir, "officers")); err != nil {
			t.Fatal(err)
		}

		ncli.Approve(nil, "hsm", "add", "near")
		leftovers(t, ncli.Run(7, "hsm", "check"))
		if rep := n.AuditVerify(); rep.Origin == before.Origin || rep.Revocations != 3 || rep.Succeeds != before.Ledger {
			t.Errorf("audit of the new ledger: %+v", rep)
		}

		var previous string
		db, err := tables.OpenSnapshot(t.Context(), "sqlite:"+filepath.Join(n.Dir, "chancery.db"))
		if err != nil {
			t.Fatal(err)
		}
		if err := db.Leaves(t.Context(), 0, 1, func(_ uint64, b []byte) error { previous = string(b); return nil }); err != nil ||
			!strings.Contains(previous, before.Origin+"\n") {
			t.Errorf("leaf 0 does not name the predecessor: %v", err)
		}

		db.Close() // an open snapshot would keep the stop from completing the file
		n.Stop()
		n.Start() // and once more
		n.Stop()
		n.AuditVerify()
	})

	t.Step("what was carried over cannot be changed", func() {
		for what, change := range map[string]string{
			"a carried revocation is gone": "DELETE FROM revocation WHERE leaf = (SELECT min(leaf) FROM revocation)",
			"a carried revocation ends early": "UPDATE revocation SET not_after = not_after - 1 WHERE leaf = (SELECT " +
				"min(leaf) FROM revocation)",
			"another reason":      "UPDATE revocation SET reason = 0 WHERE leaf = (SELECT min(leaf) FROM revocation)",
			"CRL numbers go back": "UPDATE issuer SET crl_number = 3 WHERE name = 'issuing'",
			"a root whose CRL was never renewed": "UPDATE crl SET begun = begun + 1 WHERE issuer = (SELECT spki_hash FROM issuer " +
				"WHERE name = 'root')",
			"a restored key is another": "UPDATE hsm_key SET name = 'other' WHERE name = 'late'",
			"one officer is enough":     "UPDATE roster SET quorum = 1",
		} {
			copied := filepath.Join(t.TempDir(), "chancery.db")
			site.CopyDatabase(t, filepath.Join(n.Dir, "chancery.db"), copied)
			db, err := sql.Open("sqlite3", copied)
			if err != nil {
				t.Fatal(err)
			}

			if res, err := db.Exec(change); err != nil {
				t.Fatal(err)
			} else if rows, _ := res.RowsAffected(); rows != 1 {
				t.Fatalf("%s: %d rows changed, want 1", what, rows)
			}

			db.Close()
			overlay := filepath.Join(t.TempDir(), "copied.yaml")
			if err := os.WriteFile(overlay, []byte("database: sqlite:"+copied+"\n"), 0o600); err != nil {
				t.Fatal(err)
			}
			if out, code := program.Run(t, nil, program.Chancery, "audit", "verify", "--dir", n.Dir, "--config", overlay); code != 7 {
				t.Errorf("%s: audit verify ends with %d\n%s", what, code, out)
			}
		}
	})

	t.Step("the old site is retired", func() {
		if err := os.Rename(lost, s.Dir); err != nil {
			t.Fatal(err)
		}

		startWithCopies(t, s, append([]string{"backup", "verify", "--config", config}, id...))
		client, adminToken = s.Client(), s.Token()
		retirement := s.Asked("hsm", "retire", "--reason", "restored elsewhere")
		s.Approve(retirement)
		if out := cli.Run(0, "approve", "show", retirement); strings.Contains(out, "Warning") {
			t.Errorf("the last checkpoint must prove the retirement:\n%s", out)
		}
		if _, err := s.Issue(client, adminToken, "late.example"); err == nil || !strings.Contains(err.Error(), "503") {
			t.Errorf("a retired cluster signs: %v", err)
		}

		await.Until(t, "/readyz of a retired cluster is 503", func() bool {
			code, _ := s.API(client, adminToken, "GET", "/readyz", nil, nil)
			return code == 503
		})

		cli.Run(1, "hsm", "admit", "alpha", "--reason", "no")
		s.Stop()
		s.AuditVerify()
		fail(s, 6, "retired")
		if daily, _ := filepath.Glob(filepath.Join(backupDir, "far-*.manifest.json")); len(daily) == 0 {
			t.Error("no daily manifest was written")
		}
	})
}

// leavesOf counts the leaves of an operation.
func leavesOf(t testing.TB, s *site.Site, op audit.Op) (count int) {
	t.Helper()

	db, err := tables.OpenSnapshot(t.Context(), "sqlite:"+filepath.Join(s.Dir, "chancery.db"))
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()

	head, err := db.Head(t.Context())
	if err != nil {
		t.Fatal(err)
	}

	err = db.Leaves(t.Context(), 0, head.Size, func(_ uint64, b []byte) error {
		l, err := audit.DecodeLeaf(b)
		if l.Op == op {
			count++
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}

	return count
}

func serialOf(t testing.TB, text string) string {
	t.Helper()
	block, _ := pem.Decode([]byte(text))
	c, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		t.Fatal(err)
	}
	return hex.EncodeToString(c.SerialNumber.Bytes())
}

// foreignCertificate has the issuing CA's name and one of its serials, and another's signature.
func foreignCertificate(t testing.TB, serial string) string {
	t.Helper()

	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}

	n, _ := new(big.Int).SetString(serial, 16)
	tmpl := &x509.Certificate{
		SerialNumber: n, Subject: pkix.Name{Organization: []string{"Chancery at localhost"}, CommonName: "Chancery Issuing CA"},
		NotAfter: time.Now().Add(time.Hour),
	}
	return string(pem.EncodeToMemory(&pem.Block{
		Type: "CERTIFICATE", Bytes: must1(x509.CreateCertificate(rand.Reader, tmpl, tmpl, key.Public(), key)),
	}))
}

// reasonOf returns the reason for which a CRL lists a serial; -1: it does not.
func reasonOf(l *x509.RevocationList, serial string) int {
	for _, e := range l.RevokedCertificateEntries {
		if hex.EncodeToString(e.SerialNumber.Bytes()) == serial {
			return e.ReasonCode
		}
	}
	return -1
}

// leftovers expects no findings but the two keys that the killed restore made for its own ledger: the token has them until
// someone destroys them. The restore that was refused has removed its own.
func leftovers(t testing.TB, out string) {
	t.Helper()

	n := 0
	for line := range strings.Lines(out) {
		if strings.Contains(line, " on ") && strings.Contains(line, "label") {
			n++
			if !strings.HasPrefix(line, "unknown") ||
				!strings.Contains(line, "chancery:checkpoint:") && !strings.Contains(line, "chancery:probe:") {
				t.Errorf("got the finding %q, want only unknown keys of checkpoints and probes", line)
			}
		}
	}

	if n != 2 {
		t.Errorf("got %d findings, want 2:\n%s", n, out)
	}
}

// softKey signs checkpoints of a ledger that nobody should believe.
type softKey struct{ *ecdsa.PrivateKey }

func (k softKey) SignCheckpoint(_ context.Context, body []byte) ([]audit.CheckpointLine, error) {
	h := sha256.Sum256(body)
	sig, err := ecdsa.SignASN1(rand.Reader, k.PrivateKey, h[:])
	spki, err2 := x509.MarshalPKIXPublicKey(k.PrivateKey.Public())
	return []audit.CheckpointLine{{Key: "soft", SPKI: spki, Signature: sig}}, errors.Join(err, err2)
}

// forgedManifest is what someone with the files of a backup could forge: a ledger with officers of their own around the keys
// of another. It is perfect but for the ledger's id. With older it has the form from before rosters could change.
func forgedManifest(t testing.TB, manifest, config, ledgerID string, older bool) {
	t.Helper()

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()

	dir := t.TempDir()
	userList := quorum.UserList{Quorum: 2}
	for _, name := range []string{"mallory-1", "mallory-2"} {
		k, err := admin.NewOfficerKey(name)
		if err != nil {
			t.Fatal(err)
		}
		o, err := k.Officer()
		if err != nil {
			t.Fatal(err)
		}
		userList.Officers = append(userList.Officers, o)
	}

	db, err := tables.Open(ctx, "sqlite:"+filepath.Join(dir, "forged.db"))
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()

	ledger, err := audit.Open(ctx, db, audit.Options{Node: "forger", Build: "x"})
	if err != nil {
		t.Fatal(err)
	}

	var running sync.WaitGroup
	running.Go(func() { _ = ledger.Run(ctx) })
	defer running.Wait()
	defer cancel()

	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}

	spki, err := x509.MarshalPKIXPublicKey(key.Public())
	if err != nil {
		t.Fatal(err)
	}
	if err := ledger.Genesis(ctx, audit.Genesis{
		Random: [32]byte{9}, Dev: true, Domain: "localhost", UserList: userList.Digest(), CheckpointKeys: [][]byte{spki},
		Acts: []string{"x"},
	}); err != nil {
		t.Fatal(err)
	}

	cp := audit.NewCheckpointer(ledger, db, softKey{key}, "")
	if err := cp.Sign(ctx); err != nil {
		t.Fatal(err)
	}

	var m map[string]json.RawMessage
	if err := json.Unmarshal(must1(os.ReadFile(manifest)), &m); err != nil {
		t.Fatal(err)
	}

	put := func(name string, v any) { m[name] = must1(json.Marshal(v)) }
	id := ledger.ID()
	put("ledger", hex.EncodeToString(id[:]))
	put("origin", ledger.Origin())
	put("rosters", admin.History{Base: userList})
	if older {
		put("roster", userList)
		delete(m, "rosters")
	}

	if err := db.Leaves(ctx, 0, 1, func(_ uint64, b []byte) error { put("genesis", b); return nil }); err != nil {
		t.Fatal(err)
	}

	note, err := cp.Latest(ctx)
	if err != nil {
		t.Fatal(err)
	}

	put("checkpoint", note)
	text := must1(json.Marshal(m))
	var f audit.Fields
	f.Hash(audit.TagManifest, sha256.Sum256(text))

	f.Text(audit.TagRecipient, "far")
	leaf, err := ledger.Append(ctx, audit.Event(audit.OpBackup, f))
	if err != nil {
		t.Fatal(err)
	}
	if err := cp.Sign(ctx); err != nil {
		t.Fatal(err)
	}

	proof, err := cp.ProofText(ctx, leaf.Index)
	if err != nil {
		t.Fatal(err)
	}

	forged := filepath.Join(dir, "forged.manifest.json")
	if err := os.WriteFile(forged, text, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "forged.proof"), proof, 0o600); err != nil {
		t.Fatal(err)
	}

	for _, args := range [][]string{
		{"backup", "verify", "--config", config},
		{"recover", "from-manifest", "--request", filepath.Join(dir, "request.json")},
	} {
		out, code := program.Run(t, nil, program.Chancery, append(args, "--manifest", forged, "--ledger", ledgerID)...)
		if code != 7 || !strings.Contains(out, "belongs to audit log "+hex.EncodeToString(id[:])) {
			t.Errorf("ATTACK WORKED: %s takes a ledger of somebody else: %d %s", args[0], code, out)
		}
	}
}
