package e2e

import (
	"archive/zip"
	"encoding/csv"
	"encoding/json"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/chromedp/cdproto/webauthn"

	"chancery/api"
	"chancery/test/kit/await"
	"chancery/test/kit/browse"
	"chancery/test/kit/expect"
	"chancery/test/kit/pgcluster"
	"chancery/test/kit/program"
	"chancery/test/kit/rawdb"
	"chancery/test/kit/site"
	"chancery/test/kit/story"
)

// laptop is the machine of an auditor, who has a token and no shell on the server.
type laptop struct {
	t     testing.TB
	dir   string
	flags []string
}

func newLaptop(s *site.Site, name, role string) laptop {
	var made struct{ Token string }
	account := members{"name": name, "roles": []string{role}, "lifetime": 86400}
	must1(s.API(s.Client(), s.Token(), "POST", "/api/v1/machines", account, &made))

	token := site.SecretFile(s.T, s.T.TempDir(), "token", made.Token)
	flags := []string{"--server", "https://localhost" + port(s.HTTPS), "--roots", filepath.Join(s.Dir, "root.pem"), "--token-file", token}
	return laptop{t: s.T, dir: s.T.TempDir(), flags: flags}
}

func (l laptop) path(name string) string { return filepath.Join(l.dir, name) }

func (l laptop) run(want int, args ...string) string {
	l.t.Helper()
	out, code := program.Run(l.t, nil, program.Chancery, slices.Concat(args, l.flags)...)
	if code != want {
		l.t.Fatalf("chancery %s: exit code %d, want %d\n%s", strings.Join(args, " "), code, want, out)
	}
	return out
}

// inZip returns a member of a zip file, or "".
func inZip(t testing.TB, file, name string) string {
	t.Helper()
	z := must1(zip.OpenReader(file))
	defer z.Close()
	content, _ := fs.ReadFile(z, name)
	return string(content)
}

// rowOf returns the first row of a table in a zip file that has a cell, by the names of its columns.
func rowOf(t testing.TB, file, table, cell string) map[string]string {
	t.Helper()
	rows := must1(csv.NewReader(strings.NewReader(strings.TrimPrefix(inZip(t, file, table), "\ufeff"))).ReadAll())
	for _, row := range rows {
		if slices.Contains(row, cell) {
			named := map[string]string{}
			for i, column := range rows[0] {
				named[column] = row[i]
			}
			return named
		}
	}

	t.Fatalf("%s has no cell %q: %q", table, cell, rows)
	return nil
}

func TestAuditWithoutAShell(t *testing.T) {
	t.Parallel()
	t.Run("SQLite", func(t *testing.T) { auditWithoutAShell(t, "") })
	t.Run("PostgreSQL", func(t *testing.T) { auditWithoutAShell(t, pgcluster.New(t).Database()) })
}

func auditWithoutAShell(test *testing.T, database string) {
	test.Parallel()
	t := story.Of(test)
	s := &site.KMS{Site: site.NewOn(t, database)}
	s.Start()

	s.Generate("orders", "sealing", "HMAC-256")
	app := s.Machine("app", "sealer", "opener")
	app.Opens(app.Seals(1))
	issued := must1(s.Issue(s.Client(), s.Token(), "wiki.example.lab"))
	s.Command(0, "cert", "revoke", issued.Serial, "--cause", "superseded")

	auditor := newLaptop(s.Site, "audit-firm", "auditor")
	file := auditor.path("all.zip")

	t.Step("evidence says what was done, and the verifier agrees", func() {
		out := auditor.run(0, "audit", "evidence", "--period", "all", "--seed", "mine", "--out", file, "--json")
		var summary api.EvidenceSummary
		expect.ErrorIs(t, "reading the summary", json.Unmarshal([]byte(site.LastObject(out)), &summary), nil)
		expect.Equal(t, "lint findings", summary.Findings, 0)

		verdict := program.VerifyExport(t, 0, "--signatures", file)
		expect.Equal(t, "certificates, by the server's own verifier", summary.Certificates, s.AuditVerify().Certificates)
		expect.Equal(t, "personal values", verdict.Openings, 0)
		expect.Lacks(t, "signatures.csv", inZip(t, file, "signatures.csv"), "127.0.0.1")

		key := rowOf(t, file, "signatures-by-key.csv", "orders")
		expect.Contains(t, "the uses of orders", key["Kinds"], "encryption or decryption: 2")
		expect.Equal(t, "whether they are accounted for", key["Accounted for"], "yes")

		expect.Equal(t, "the certificate", rowOf(t, file, "certificates.csv", issued.Serial)["DNS names"], "wiki.example.lab")
		expect.Equal(t, "its revocation", rowOf(t, file, "revocations.csv", issued.Serial)["Reason"], "superseded")
		expect.Equal(t, "the key's HSMs", rowOf(t, file, "keys.csv", "orders")["HSMs"], "alpha, beta")
		expect.Equal(t, "its algorithm", rowOf(t, file, "keys.csv", "orders")["Algorithm"], "HMAC-256")
		expect.Equal(t, "who approved it", rowOf(t, file, "ceremonies.csv", "orders")["Approved by"], "officer-1, officer-2")
		expect.Equal(t, "the account", rowOf(t, file, "service-accounts.csv", "app")["Roles"], "sealer, opener")
	})

	t.Step("evidence names the rules and the devices", func() {
		profile := rowOf(t, file, "policies.csv", "built-in profile tls-server")
		expect.Contains(t, "the profile's file", inZip(t, file, profile["File"]), "serverAuth")

		expect.Contains(t, "the HSM", rowOf(t, file, "hsms.csv", "alpha")["Manufacturer and model (stated by the server)"], "SoftHSM")
		expect.Contains(t, "the key", rowOf(t, file, "keys.csv", "orders")["Ever in a software HSM (stated by the server)"], "YES: alpha")
	})

	t.Step("personal data is there only on request", func() {
		personal := auditor.path("personal.zip")
		auditor.run(0, "audit", "evidence", "--period", "all", "--with-personal-data", "--out", personal)
		program.VerifyExport(t, 0, personal)

		expect.Equal(t, "the client", rowOf(t, personal, "signatures.csv", issued.Serial)["Client address"], "127.0.0.1")
		expect.Equal(t, "the file's mode", must1(os.Stat(personal)).Mode().Perm(), 0o600)
	})

	t.Step("slips are named, and leave no file", func() {
		none := auditor.path("none.zip")
		ask := func(of laptop, want int, period ...string) string {
			return of.run(want, append([]string{"audit", "evidence", "--out", none}, period...)...)
		}

		expect.Contains(t, "an empty period", ask(auditor, 1, "--period", "2001"), "no entry in this period")
		expect.Contains(t, "a wrong date", ask(auditor, 2, "--from", "1.12.2026"), "write it as 2026-12-31")
		expect.Contains(t, "another role", ask(newLaptop(s.Site, "build", "signer"), 4, "--period", "all"), "ledger.read")
		expect.Contains(t, "an earlier file", ask(auditor, 2, "--period", "all", "--out", file), "exists; remove it")

		_, err := os.Stat(none)
		expect.ErrorIs(t, "the file", err, fs.ErrNotExist)
	})

	t.Step("the server verifies itself", func() {
		out := auditor.run(0, "audit", "verify")
		expect.Contains(t, "audit verify", out, "\nOK\n")
		expect.Contains(t, "audit verify", out, "the server has verified itself")
	})

	t.Step("lines are those that the database gives", func() {
		first := func(lines string) (line struct{ Index, LeafHash any }) {
			text, _, _ := strings.Cut(lines, "\n")
			var all map[string]any
			expect.ErrorIs(t, "reading a line", json.Unmarshal([]byte(text), &all), nil)
			line.Index, line.LeafHash = all["index"], all["leaf_hash"]
			return line
		}

		args := []string{"audit", "export", "--format", "jsonl", "--from", "7"}
		fromDatabase := s.Command(0, append(args, "--config", s.OverlayFile)...)
		expect.Equal(t, "the first line", first(auditor.run(0, args...)), first(fromDatabase))
	})

	export := auditor.path("export")
	t.Step("an export is continued in its folder, and personal data goes when it is not asked for", func() {
		auditor.run(0, "audit", "export", "--with-openings", "--out", export)
		before := program.VerifyExport(t, 0, export)

		must1(s.Issue(s.Client(), s.Token(), "later.example.lab"))
		auditor.run(0, "audit", "export", "--out", export)
		after := program.VerifyExport(t, 0, export)

		expect.Equal(t, "certificates", after.Certificates, before.Certificates+1)
		expect.Equal(t, "personal values before and after", []bool{before.Openings > 0, after.Openings > 0}, []bool{true, false})
	})

	t.Step("an export of another history is never overwritten", func() {
		path := filepath.Join(export, "checkpoint")
		lines := strings.Split(s.ReadFile(path), "\n")
		lines[2] = strings.Repeat("A", 43) + "="
		s.Check(os.WriteFile(path, []byte(strings.Join(lines, "\n")), 0o644))

		expect.Contains(t, "audit export", auditor.run(7, "audit", "export", "--out", export), "other entries under the same audit log ID")
		expect.Contains(t, "the folder's checkpoint", s.ReadFile(path), lines[2])
	})

	t.Step("a certificate that was taken out of the database ends in exit code 7", func() {
		s.Alarms = true
		entry := rowOf(t, file, "certificates.csv", issued.Serial)["Entry"]
		rawdb.Write(t, s.DatabaseURL, func(x *rawdb.Tx) { x.Exec("DELETE FROM certificate WHERE done = " + entry) })

		out := auditor.run(7, "audit", "evidence", "--period", "all", "--out", auditor.path("later.zip"))
		expect.Contains(t, "audit evidence", out, "does not verify")
		auditor.run(7, "audit", "verify")
	})
}

func TestEvidenceInTheConsole(t *testing.T) {
	t.Parallel()
	s := site.New(t)
	s.Start()

	d := &site.Desk{Browser: site.NewBrowser(t), S: s, Base: site.ConsoleURL(s)}
	d.Authenticator(webauthn.AuthenticatorTransportInternal)
	d.Admitted(d.Line(), site.LinkIn(t, s.Banner))
	d.SignIn(d.Base)
	downloads := t.TempDir()
	d.DownloadTo(downloads)

	newLaptop(s, "audit-firm", "auditor")
	d.Open("ledger")
	d.Contains(d.Text("#main"), "audit-firm")

	d.Open("keys/issuing/activity")
	d.Do(browse.Click("#evidence"), browse.Shown("#make"), browse.Click("#make"), browse.Shown("#download"))
	d.Contains(d.Text("#verdict"), " key operation")
	d.Do(browse.Click("#download"))

	var files []string
	await.Until(t, "the browser has saved the file", func() bool {
		files, _ = filepath.Glob(filepath.Join(downloads, "evidence-*.zip"))
		return len(files) == 1
	})
	program.VerifyExport(t, 0, files[0])
	d.Clean()
}
