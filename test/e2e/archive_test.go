package e2e

import (
	"bytes"
	"context"
	"crypto/x509"
	"database/sql"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/crypto/ocsp"

	"chancery/api"
	"chancery/audit"
	"chancery/internal/certfile"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
	"chancery/test/kit/pgcluster"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
	"chancery/test/kit/story"
)

// archiving is a CA on a movable clock whose history goes to a folder.
type archiving struct {
	*site.KMS
	folder string
	http01 *site.Responder
	names  atomic.Int64
	apps   int
}

// The archiver looks four times in this time, so tests need not wait for it.
const archiveSettings = "archive:\n  after: 2s\n  folder: %s\n"

func newArchiving(t testing.TB, database string) *archiving {
	a := &archiving{KMS: &site.KMS{Site: site.NewOn(t, database)}, folder: t.TempDir()}
	a.configure(a.Site)
	a.UseMovableClock()
	a.Start()
	a.Generate("orders", "sealing", "HMAC-256")
	a.http01 = site.NewResponder(t, a.Challenge)
	return a
}

func (a *archiving) configure(s *site.Site) {
	text := s.ReadFile(s.OverlayFile) + "ledger:\n  sweep: 200ms\nsealing:\n  timeout: 30s\n" + fmt.Sprintf(archiveSettings, a.folder)
	a.Check(os.WriteFile(s.OverlayFile, []byte(text), 0o600))
}

// local runs a command that reads the database.
func (a *archiving) local(want int, args ...string) string {
	a.T.Helper()
	return a.Command(want, append(args, "--config", a.OverlayFile)...)
}

func (a *archiving) name() string { return fmt.Sprintf("host-%d.localhost", a.names.Add(1)) }

// app returns a program that encrypts, with a token that is valid today.
func (a *archiving) app() site.KMSClient {
	a.apps++
	app := a.Machine(fmt.Sprintf("app-%d", a.apps), "sealer", "opener")
	app.Clock = time.Until(a.Now())
	return app
}

// encrypt returns the ciphertexts of one request, which are bound to a customer.
func encrypt(app site.KMSClient, n int, customer string) (ciphertexts []string, err error) {
	item := members{"plaintext": []byte("text"), "associated_data": []byte(customer)}
	got, err := app.Send("transit/encrypt/orders", members{"batch_input": slices.Repeat([]members{item}, n)})
	if err != nil {
		return nil, err
	}
	for _, r := range got.Data["batch_results"].([]any) {
		ciphertexts = append(ciphertexts, r.(map[string]any)["ciphertext"].(string))
	}
	return ciphertexts, nil
}

func (a *archiving) archived() uint64 {
	db := a.Database()
	defer db.Close()
	return must1(db.History().Size(context.Background()))
}

// archiveAll fills the last tile, and waits until all earlier entries have left the database.
func (a *archiving) archiveAll(app site.KMSClient) {
	a.T.Helper()

	db := a.Database()
	size := must1(db.Head(context.Background())).Size
	db.Close()
	for range (audit.TileWidth - size%audit.TileWidth + 1) / 2 {
		must1(encrypt(app, 1, "filler"))
	}

	await.Until(a.T, "the entries have left the database", func() bool {
		db := a.Database()
		defer db.Close()
		history := db.History()
		return must1(history.Size(context.Background())) >= size && len(must1(history.Unfinished(context.Background()))) == 0
	})
}

func (a *archiving) count(query string, args ...any) (n int) {
	a.T.Helper()
	db := a.Database()
	defer db.Close()
	a.Check(db.DB().Each(context.Background(), func(r *sql.Rows) error { return r.Scan(&n) },
		"SELECT count(*) FROM "+query, args...))
	return n
}

func (a *archiving) later(d time.Duration) {
	a.Stop()
	a.SetClock(a.Now().Add(d))
	a.Start()
}

// finding returns the text of a finding of chancery status, or "".
func (a *archiving) finding(check string) string {
	out, _ := a.Try("status", "--json")
	var status api.Status
	a.Check(json.Unmarshal([]byte(site.LastObject(out)), &status))
	for _, f := range status.Findings {
		if f.Check == check {
			return f.Text
		}
	}
	return ""
}

// proves has the independent verifier check a proof bundle from a path.
func (a *archiving) proves(path string, files ...string) {
	a.T.Helper()
	var bundle json.RawMessage
	must1(a.API(a.Client(), a.Token(), "GET", path, nil, &bundle))
	program.VerifyExport(a.T, 0, append([]string{a.TempFile("proof.json", string(bundle))}, files...)...)
}

// noted returns what the node has noted about the archive, or "".
func (a *archiving) noted() string {
	text, _ := os.ReadFile(a.notes())
	return string(text)
}

func (a *archiving) notes() string { return filepath.Join(a.Dir, "journal", "intents.archived") }

// file returns the first file of the archive that has a name.
func (a *archiving) file(name string) string {
	return must1(filepath.Glob(filepath.Join(a.folder, "*", "*", name)))[0]
}

func TestArchive(t *testing.T) {
	t.Parallel()
	t.Run("sqlite", func(t *testing.T) {
		t.Parallel()
		archiveStory(t, "")
	})
	t.Run("postgres", func(t *testing.T) {
		t.Parallel()
		archiveStory(t, pgcluster.New(t).Database())
	})
}

func archiveStory(whole *testing.T, database string) {
	t := story.Of(whole)
	a := newArchiving(t, database)
	app := a.app()
	chain := must1(a.http01.Chain(a.AcmeClient(), "jane.localhost", &x509.CertificateRequest{DNSNames: []string{"jane.localhost"}}))
	ordered := a.TempFile("ordered.pem", string(certfile.PEM(chain[0])))
	serial := fmt.Sprintf("%x", must1(x509.ParseCertificate(chain[0])).SerialNumber.Bytes())
	revoked := must1(a.Issue(a.Client(), a.Token(), "revoked.example.lab"))
	sealed := app.Seals(1)
	app.Opens(sealed)
	app.Do("Encrypt", site.ButWith(site.ToEncrypt, "EncryptionContext", members{"customer": "customer-17"}))
	sealedFile := a.TempFile("sealed", base64.StdEncoding.EncodeToString(sealed))
	why := a.local(0, "audit", "why", ordered)
	withoutProof := func(text string) string { before, _, _ := strings.Cut(text, "\nproof "); return before }
	trace := a.Command(0, "audit", "list", "--ciphertext", sealedFile)
	cancelled := a.Asked("people", "quorum", "--cli-votes", "1")
	a.Command(0, "approve", "cancel", cancelled)

	t.Step("entries leave, and valid certificates stay", func() {
		a.archiveAll(app)
		if n := a.count("ledger_leaf WHERE idx < 256"); n > 128 {
			t.Errorf("%d of the first 256 entries are still in the database", n)
		}
		if n := a.count("opening WHERE idx < 256") + a.count("key_use WHERE intent < 256"); n > 0 {
			t.Errorf("%d personal values and uses are still in the database", n)
		}

		must1(a.API(a.Client(), a.Token(), "POST", "/api/v1/certificates/"+revoked.Serial+"/revoke", members{"reason": "superseded"}, nil))
		a.AwaitRevoked(revoked.Serial)
		program.Must(t, nil, "sh", "-c", `cd "$0" && sha256sum --quiet -c SHA256SUMS`, filepath.Dir(a.file("SHA256SUMS")))
	})

	t.Step("expired certificates and their orders leave", func() {
		a.later(200 * day)
		app = a.app()
		a.archiveAll(app)
		await.Until(t, "the certificate has left", func() bool { return a.count("certificate WHERE names = 'dns:jane.localhost'") == 0 })
		if n := a.count("acme_order") + a.count("acme_authz") + a.count("acme_challenge") + a.count("acme_order_authz"); n > 0 {
			t.Errorf("%d rows of the order are left", n)
		}

		orders := program.Must(t, nil, "sh", "-c", `cat "$0"/*/*/chancery/orders.jsonl`, a.folder)
		if !strings.Contains(orders, serial) || !strings.Contains(orders, `"challenge":"http-01"`) {
			t.Errorf("the archived orders:\n%s", orders)
		}
		if a.count("certificate WHERE names = 'dns:revoked.example.lab'") != 1 {
			t.Error("a revoked certificate has left")
		}
	})

	t.Step("the audit log still names an archived certificate", func() {
		found := a.local(0, "audit", "list", "--name", "jane.localhost", "--op", "certificate")
		expect.Contains(t, "audit list", found, "jane.localhost")
		expect.Contains(t, "audit list", found, " done ")
		expect.Lacks(t, "the export", a.local(0, "audit", "export", "--format", "jsonl"), `"incomplete"`)
	})

	t.Step("everything is still provable", func() {
		for _, by := range []string{ordered, serial} {
			if got := a.local(0, "audit", "why", by); withoutProof(got) != withoutProof(why) || !strings.Contains(got, ", checked") {
				t.Errorf("audit why %s:\n%s\nbefore:\n%s", by, got, why)
			}
		}

		if got := a.Command(0, "audit", "list", "--ciphertext", sealedFile); got != trace || !strings.Contains(got, "jane-canary") {
			t.Errorf("the trace:\n%s\nbefore:\n%s", got, trace)
		}

		if out := a.Command(0, "approve", "show", cancelled); strings.Contains(out, "Warning") {
			t.Errorf("an archived cancellation must have a proof:\n%s", out)
		}

		a.proves("/api/v1/certificates/"+serial+"/proof.json", ordered)
		if out := a.Command(1, "cert", "revoke", serial, "--cause", "superseded"); !strings.Contains(out, "archive") {
			t.Errorf("revoking it: %s", out)
		}

		out := a.Command(1, "cert", "revoke", ordered, a.TempFile("unreadable.pem", "no certificate"))
		if !strings.Contains(out, "archive") || !strings.Contains(out, "unreadable.pem") || !strings.Contains(out, "2 failed") {
			t.Errorf("revoking it by its file: %s", out)
		}
		if rep := a.AuditVerify(); rep.Archived < 512 {
			t.Errorf("%d entries were read from the archive", rep.Archived)
		}

		evidence := filepath.Join(t.TempDir(), "evidence.zip")
		a.local(0, "audit", "evidence", "--period", "all", "--with-personal-data", "--out", evidence)
		program.VerifyExport(t, 0, evidence, ordered)
		if row := rowOf(t, evidence, "certificates.csv", serial); row["DNS names"] != "jane.localhost" {
			t.Errorf("the evidence has the archived certificate as %q", row)
		}

		all := filepath.Join(t.TempDir(), "all")
		a.local(0, "export", "--all", "--out", all)
		if list := a.ReadFile(filepath.Join(all, "certificates", "newest.jsonl")); strings.Count(list, serial) != 1 {
			t.Errorf("export --all has the archived certificate %d times", strings.Count(list, serial))
		}
	})

	t.Step("OCSP no longer knows a certificate that has left", func() {
		a.Generate("responder", "ocsp", "P-256")
		a.PutInForce(map[string]string{"issuers/issuing": `{"ocsp": {"enabled": true, "key": "responder"}}`})
		left := site.Issued{Certificate: a.ReadFile(ordered), Chain: revoked.Chain}
		for want, c := range map[int]site.Issued{ocsp.Unknown: left, ocsp.Revoked: revoked} {
			path := "/ocsp/" + url.PathEscape(base64.StdEncoding.EncodeToString(ocspRequest(c)))
			var answer *ocsp.Response
			await.Until(t, "the responder answers", func() bool {
				answer, _ = ocsp.ParseResponse(a.Published(path), nil)
				return answer != nil
			})
			if answer.Status != want {
				t.Errorf("certificate %x has status %d, want %d", answer.SerialNumber, answer.Status, want)
			}
		}
	})

	export := filepath.Join(t.TempDir(), "export")
	t.Step("the independent verifier reads the archive in place", func() {
		a.local(0, "audit", "export", "--without-archive", "--out", export)
		if v := program.VerifyExport(t, 1, export); !strings.Contains(v.Error, "--archive") {
			t.Errorf("without the archive: %s", v.Error)
		}

		state := filepath.Join(t.TempDir(), "state")
		v := program.VerifyExport(t, 0, "--archive", a.folder, "--signatures", "--state", state, export, ordered)
		if want := a.ExportVerify(); v.Certificates != want.Certificates || v.Evidence != want.Evidence || v.CRLs != want.CRLs {
			t.Errorf("in place: %+v\nfrom a whole export: %+v", v, want)
		}
		program.VerifyExport(t, 0, "--archive", a.folder, "--state", state, export)
	})

	t.Step("personal data can be erased, although no file changes", func() {
		before := filesIn(t, a.folder)
		for name, data := range before {
			if bytes.Contains(data, []byte("jane-canary")) {
				t.Errorf("%s has personal data in clear", name)
			}
		}

		db := a.Database()
		var oldKey []byte
		must1(0, db.DB().One(t.Context(), []any{&oldKey}, "SELECT secret FROM archive_key WHERE begins = 0"))
		db.Close()
		a.Command(0, "audit", "erase", "--value", "jane-canary", "--reason", "asked")
		a.archiveAll(app)
		if got := a.Command(0, "audit", "list", "--ciphertext", sealedFile); strings.Contains(got, "jane-canary") {
			t.Errorf("the trace after the erasure:\n%s", got)
		}
		if got := a.local(0, "audit", "why", ordered); withoutProof(got) != withoutProof(why) {
			t.Errorf("other personal data of the stretch:\n%s", got)
		}

		after := filesIn(t, a.folder)
		for name, data := range before {
			if !bytes.Equal(after[name], data) {
				t.Errorf("%s was changed", name)
			}
		}

		if a.count("archive_key WHERE secret = ?", oldKey) > 0 {
			t.Error("the key of the old copy is still there")
		}

		for name, data := range filesIn(t, a.Dir) {
			if bytes.Contains(data, oldKey) {
				t.Errorf("%s still has the key of the old copy", name)
			}
		}

		if rep := a.AuditVerify(); rep.Erased == 0 {
			t.Error("nothing was erased")
		}
	})

	t.Step("a missing or altered file is named", func() {
		for _, name := range []string{
			"tile/entries/000", "chancery/certificates.bin", "chancery/checkpoints", "chancery/certificates.jsonl", "SHA256SUMS",
		} {
			path := a.file(name)
			whole := must1(os.ReadFile(path))
			relative := must1(filepath.Rel(a.folder, path))
			for how, damage := range map[string]func() error{
				"missing": func() error { return os.Remove(path) },
				"altered": func() error { return os.WriteFile(path, append([]byte{whole[0] ^ 1}, whole[1:]...), 0o600) },
			} {
				a.Check(damage())
				if out := a.local(7, "audit", "verify"); !strings.Contains(out, relative) || !strings.Contains(out, how) {
					t.Errorf("%s is %s; audit verify: %s", name, how, out)
				}
				v := program.VerifyExport(t, 7, "--archive", a.folder, export)
				if v.Violation == nil || v.Violation.File != relative || !strings.Contains(v.Violation.What, how) {
					t.Errorf("%s is %s; chancery-verify: %+v", name, how, v.Violation)
				}
				a.Check(os.WriteFile(path, whole, 0o600))
			}
		}
	})

	t.Step("health shows damage, and its remedy", func() {
		path := a.file("chancery/certificates.bin")
		a.Stop()
		a.Check(os.Rename(path, path+".away"))

		a.Start()
		status, _ := a.API(a.Client(), "", "GET", "/api/v1/certificates/"+serial+"/proof.json", nil, nil)
		if status != http.StatusServiceUnavailable {
			t.Errorf("the proof from a damaged stretch: status %d", status)
		}

		await.Until(t, "health names the file", func() bool { return strings.Contains(a.finding("archive-damaged"), "certificates.bin") })
		a.Check(os.Rename(path+".away", path))
		await.Until(t, "health is well again", func() bool { return a.finding("archive-damaged") == "" })
	})

	t.Step("once there are stretches, archiving goes on without the ledger's name", func() {
		label := must1(filepath.Glob(a.folder + "/*/ledger.txt"))[0]
		a.Check(os.Rename(label, label+".away"))
		a.archiveAll(app)
		a.Check(os.Rename(label+".away", label))
	})

	t.Step("nothing is written to an outdated copy", func() {
		db := a.Database()
		defer db.Close()

		a.Stop()
		newest := filepath.Join(a.folder, must1(db.History().Newest(context.Background())).Folder)
		unavailable := filepath.Join(t.TempDir(), "newest")
		a.Check(os.Rename(newest, unavailable))

		before := len(filesIn(t, a.folder))
		a.Start()
		out, _ := a.Try("audit", "erase", "--value", "customer-17", "--reason", "asked")
		if !strings.Contains(out, "1 personal values were erased") || !strings.Contains(out, filepath.Base(newest)) {
			t.Fatalf("an erasure that cannot read the newest stretch: %s", out)
		}

		await.Until(t, "archiving stops there", func() bool { return strings.Contains(a.finding("archive"), "removing the archived") })
		if now := len(filesIn(t, a.folder)); now != before {
			t.Errorf("it has %d files, and had %d", now, before)
		}
		a.Check(os.Rename(unavailable, newest))
		await.Until(t, "health is well again", func() bool { return a.finding("archive")+a.finding("archive-damaged") == "" })
	})

	t.Step("the CA starts and works without the archive", func() {
		a.Stop()
		a.Check(os.Rename(a.folder, a.folder+".away"))
		a.Start()
		a.Check(a.http01.Order(a.AcmeClient(), a.name()))

		a.app().Opens(sealed)
		await.Until(t, "health says so", func() bool { return strings.Contains(a.finding("archive"), "create or mount it") })
		a.Check(os.Mkdir(a.folder, 0o700)) // a mount point

		await.Until(t, "health names the cause", func() bool { return strings.Contains(a.finding("archive"), "archive is mounted") })
		a.later(0)
		await.Until(t, "so it does after a start", func() bool { return strings.Contains(a.finding("archive"), "archive is mounted") })
		a.Check(os.Remove(a.folder)) // nothing was written to it
		a.Check(os.Rename(a.folder+".away", a.folder))

		await.Until(t, "health is well again", func() bool { return a.finding("archive")+a.finding("archive-damaged") == "" })
		a.Settled()
	})
}

// Before the first segment, only the label tells the archive from its mount point.
func TestArchiveIsNotBegunInAnEmptyMountPoint(t *testing.T) {
	t.Parallel()

	a := newArchiving(t, "")
	await.Until(t, "the archive has its label", func() bool { return strings.HasPrefix(a.noted(), "0 ") })
	a.Check(os.Rename(a.folder, a.folder+".away"))
	a.Check(os.Mkdir(a.folder, 0o700))

	await.Until(t, "health says so at once", func() bool { return strings.Contains(a.finding("archive"), "archive is mounted") })
	a.Stop()

	// The note names a segment that the database lacks, as after an old copy of it was restored.
	a.Check(os.WriteFile(a.notes(), []byte("256 00\n"+a.noted()), 0o600))
	a.Start()
	await.Until(t, "health says so after a start", func() bool { return strings.Contains(a.finding("archive"), "archive is mounted") })
	a.Check(os.WriteFile(a.notes(), []byte(strings.TrimPrefix(a.noted(), "256 00\n")), 0o600))

	a.later(0)
	app := a.app()
	for range audit.TileWidth / 2 {
		must1(encrypt(app, 1, "filler"))
	}

	await.Until(t, "health names the cause", func() bool { return strings.Contains(a.finding("archive"), "archive is mounted") })
	a.Check(os.Remove(a.folder)) // nothing was written to it
	a.Check(os.Rename(a.folder+".away", a.folder))
	a.archiveAll(app)
}

func TestAnUnusedArchiveMayBeGivenAnotherPlace(t *testing.T) {
	t.Parallel()
	a := newArchiving(t, "")
	await.Until(t, "the archive has its label", func() bool { return strings.HasPrefix(a.noted(), "0 ") })
	right := t.TempDir()
	a.Check(os.WriteFile(a.OverlayFile, []byte(strings.Replace(a.ReadFile(a.OverlayFile), a.folder, right, 1)), 0o600))
	a.later(0)
	a.archiveAll(a.app())
	if len(must1(filepath.Glob(right+"/*/*/SHA256SUMS"))) == 0 {
		t.Error("the new folder has no stretch")
	}
}

// config check says beforehand what a server would say about its archive.
func TestArchiveSettingsAreChecked(t *testing.T) {
	t.Parallel()

	s := site.New(t)
	const hsm = "public_url: https://ca.example\nhsm: {members: [{name: a, module: /bin/sh, token: %s, pin: 'env:PIN'}]}\n"
	for _, c := range []struct {
		token, archive string
		code           int
		says           string
	}{
		{"ca", "{after: 3m, folder: /}", 3, "three months as 90d"},
		{"chancery-dev-a", "{after: 3m, folder: /absent}", 3, `"/absent" cannot be used`},
		{"ca", `{after: 90d, folder: "/srv\n"}`, 3, `"/srv\n" cannot be used`},
		{"ca", "{after: 90d, folder: /etc/passwd}", 3, "not a directory"},
		{"ca", "{after: 90d, folder: /dev/shm}", 3, "is in memory"},
	} {
		file := s.TempFile("chancery.yaml", fmt.Sprintf(hsm, c.token)+"archive: "+c.archive)
		out, code := program.Run(t, nil, program.Chancery, "config", "check", "--config", file)
		if code != c.code || !strings.Contains(out, c.says) {
			t.Errorf("%s with the token %s: exit code %d: %s", c.archive, c.token, code, out)
		}
	}
}

func filesIn(t testing.TB, dir string) map[string][]byte {
	files := map[string][]byte{}
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.Type().IsRegular() {
			files[path], _ = os.ReadFile(path) // a running server has temporary ones
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}

	return files
}
