package e2e

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"database/sql"
	"encoding/asn1"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/chromedp/cdproto/network"
	"github.com/chromedp/cdproto/webauthn"
	"github.com/chromedp/chromedp"
	"golang.org/x/crypto/acme"

	"chancery/audit"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
	"chancery/test/kit/pgcluster"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
	"chancery/test/kit/story"
)

// asking returns a request for a name whose subject is a person.
func asking(name, mail string) *x509.CertificateRequest {
	return &x509.CertificateRequest{DNSNames: []string{name}, Subject: pkix.Name{ExtraNames: []pkix.AttributeTypeAndValue{
		{Type: asn1.ObjectIdentifier{2, 5, 4, 10}, Value: "Roe Farms"},
		{Type: asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 9, 1}, Value: mail}}}}
}

// issueTo gets a certificate through the API for such a request, and writes it to a file.
func issueTo(s *site.Site, name, mail string) (got site.Issued, file string) {
	s.T.Helper()

	k, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		s.T.Fatal(err)
	}
	der, err := x509.CreateCertificateRequest(rand.Reader, asking(name, mail), k)
	if err != nil {
		s.T.Fatal(err)
	}

	csr := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE REQUEST", Bytes: der}))
	if _, err := s.API(s.Client(), s.Token(), "POST", "/api/v1/certificates", map[string]string{"csr": csr, "profile": "tls-server"},
		&got); err != nil {
		s.T.Fatal(err)
	}

	return got, s.TempFile(got.Serial+".pem", got.Certificate)
}

// holds reports whether a value is in the database: in its files, or in a dump.
func holds(s *site.Site, value string) bool {
	s.T.Helper()

	if !strings.HasPrefix(s.DatabaseURL, "sqlite:") {
		found, _ := filepath.Glob("/usr/lib/postgresql/*/bin/pg_dump")
		if len(found) == 0 {
			s.T.Fatal("pg_dump is missing")
		}
		dump := program.Must(s.T, nil, found[len(found)-1], "--dbname="+s.DatabaseURL)
		return strings.Contains(dump, value) || strings.Contains(dump, hex.EncodeToString([]byte(value)))
	}

	for _, end := range []string{"-wal", ""} { // the way that pages move
		b, err := os.ReadFile(strings.TrimPrefix(s.DatabaseURL, "sqlite:") + end)
		if err != nil {
			s.T.Fatal(err)
		}
		if bytes.Contains(b, []byte(value)) {
			return true
		}
	}

	return false
}

// TestAttack_AUD_18_ErasureOfPersonalValues has persons' values erased from a real server: they are gone from the
// database, and every proof and check stays as it was.
func TestAttack_AUD_18_ErasureOfPersonalValues(t *testing.T) {
	t.Parallel()
	t.Run("sqlite", func(t *testing.T) { erasing(t, site.New(t)) })
	t.Run("postgres", func(t *testing.T) {
		if testing.Short() {
			t.Skip("once is enough")
		}
		erasing(t, site.NewOn(t, pgcluster.New(t).Database()))
	})
}

func erasing(t *testing.T, s *site.Site) {
	const jane, john, june = "jane.roe@persons.example", "john.doe@persons.example", "june.poe@persons.example"
	s.Start()
	at := []string{"--dir", s.Dir, "--config", s.OverlayFile}
	cmd := func(args ...string) string {
		t.Helper()
		return program.Must(t, nil, program.Chancery, append(args, at...)...)
	}
	janes, janesFile := issueTo(s, "farm.example.com", jane)
	johns, johnsFile := issueTo(s, "doe.example.com", john)
	chain, err := site.NewResponder(t, s.Challenge).Certificate(s.AcmeClient(), "june.localhost", asking("june.localhost", june))
	if err != nil {
		t.Fatal(err)
	}
	junesFile := s.TempFile("june.pem", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: chain[0]})))
	for _, mail := range []string{jane, john, june} {
		if !holds(s, mail) {
			t.Fatalf("%s is not in the database: this test would see nothing", mail)
		}
	}

	proof := func(serial string) string {
		t.Helper()

		var out string
		await.Until(s.T, "the certificate has a proof", func() bool {
			resp, err := s.Client().Get(s.URL("/api/v1/certificates/" + serial + "/proof"))
			if err != nil {
				t.Fatal(err)
			}
			defer resp.Body.Close()
			var b bytes.Buffer
			_, _ = b.ReadFrom(resp.Body)
			out = b.String()
			return resp.StatusCode == http.StatusOK
		})

		return out
	}

	// Why they exist.
	s.AwaitCheckpoint()
	proof(janes.Serial)
	account := cmd("audit", "why", janesFile)
	for _, want := range []string{
		"api:admin-token", "127.0.0.1", "emailAddress=" + jane, "O=Roe Farms", "dns:farm.example.com", "POST /api/v1/certificates",
		"CSR SHA-256", "tls-server",
		"of the evidence above", "zlint v3.", "RFC5280", "0 errors, 0 warnings", "asked once to sign", "checked",
	} {
		if !strings.Contains(account, want) {
			t.Errorf("audit why lacks %q:\n%s", want, account)
		}
	}
	acmes := cmd("audit", "why", junesFile)
	for _, want := range []string{
		"acme:", "ACME order", "CSR SHA-256", "authorization name 1", "proof name 1 http-01", "token", "dns:june.localhost", "127.0.0.1",
	} {
		if !strings.Contains(acmes, want) {
			t.Errorf("audit why of ACME's lacks %q:\n%s", want, acmes)
		}
	}
	intent := regexp.MustCompile(`(?m)^begun +entry (\d+)`).FindStringSubmatch(account)[1]
	if out := cmd("audit", "open", "--entry", intent); !strings.Contains(out, jane) || !strings.Contains(out, "127.0.0.1") {
		t.Errorf("audit open must show the name and the address:\n%s", out)
	}

	// Exports: without personal values, unless they are asked for.
	plain, opened := filepath.Join(t.TempDir(), "plain"), filepath.Join(t.TempDir(), "opened")
	cmd("audit", "export", "--out", plain)
	cmd("audit", "export", "--out", opened, "--with-openings")
	for dir, want := range map[string]bool{plain: false, opened: true} {
		v := program.VerifyExport(t, 0, dir)
		if (v.Openings > 0) != want || v.Evidence < 3 || inFolder(t, dir, jane) != want || inFolder(t, dir, june) != want {
			t.Errorf("%s: %d openings, %d of evidence, it holds %s: %v", dir, v.Openings, v.Evidence, jane, inFolder(t, dir, jane))
		}
	}
	if st, err := os.Stat(filepath.Join(opened, "chancery", "openings.bin")); err != nil || st.Mode().Perm() != 0o600 {
		t.Errorf("openings.bin is %v, %v; want the mode 0600", st, err)
	}
	tamperBeside(t, opened, site.MustUint(t, intent))

	// Erasing: by value, and by entry.
	var stranger struct{ Type string }
	if code, err := s.API(s.Client(), "wrong", "POST", "/api/v1/ledger/erase", map[string]any{"value": jane, "reason": "x"},
		&stranger); code != 401 {
		t.Errorf("erasing without the token: %d %v", code, err)
	}
	if out, code := program.Run(t, nil, program.Chancery, "audit", "erase", "--dir", s.Dir, "--value", jane, "--reason",
		jane+" wrote to us"); code != 1 ||
		!strings.Contains(out, "repeats") {
		t.Errorf("a reason that repeats the value: %d %s", code, out)
	}
	if out, code := program.Run(t, nil, program.Chancery, "audit", "erase", "--dir", s.Dir,
		"--value", "nobody@persons.example", "--reason", "x"); code != 1 || !strings.Contains(out, "no entry holds") {
		t.Errorf("a value that is nowhere: %d %s", code, out)
	}
	erase := exec.Command(program.Chancery, "audit", "erase", "--dir", s.Dir, "--value", "-", "--reason", "asked for by the subject")
	erase.Stdin = strings.NewReader(jane + "\n") // not on the command line, which others see
	if out, err := erase.CombinedOutput(); err != nil || !strings.Contains(string(out), "1 personal values erased") {
		t.Errorf("audit erase = %v, want one value erased: %s", err, out)
	}
	if out, code := program.Run(t, nil, program.Chancery, "audit", "erase", "--dir", s.Dir, "--value", "-", "--reason", "x"); code != 1 ||
		!strings.Contains(out, "either entry") {
		t.Errorf("a value of nothing: %d %s", code, out)
	}
	junes := regexp.MustCompile(`(?m)^begun +entry (\d+)`).FindStringSubmatch(acmes)[1]
	erased := program.Must(t, nil, program.Chancery, "audit", "erase", "--dir", s.Dir, "--entry", junes,
		"--reason", "asked for by the subject")
	expect.Contains(t, "audit erase --entry: output", erased, "2 personal values erased")
	await.Until(s.T, "nothing holds the erased values", func() bool { return !holds(s, jane) && !holds(s, june) })
	if !holds(s, john) {
		t.Error("another subject's value is gone")
	}
	if strings.Contains(s.Log.String(), "persons.example") {
		t.Error("the log of the server has a personal value")
	}
	if out := cmd("audit", "why", janesFile); !strings.Contains(out, "erased; the commitment stays") || strings.Contains(out, jane) ||
		!strings.Contains(out, "127.0.0.1") {
		t.Errorf("audit why after the erasure:\n%s", out)
	}
	if out := cmd("audit", "why", johnsFile); !strings.Contains(out, john) {
		t.Errorf("audit why of another:\n%s", out)
	}
	for _, i := range []site.Issued{janes, johns} {
		if text := proof(i.Serial); !strings.HasPrefix(text, "c2sp.org/tlog-proof@v1\n") ||
			!strings.Contains(text, fmt.Sprintf("\nindex %d\n", i.Receipt.Index)) {
			t.Errorf("the proof of %s must be a tlog-proof with the index of its receipt:\n%s", i.Serial, text)
		}
	}
	s.AuditVerify()
	s.AwaitCheckpoint()
	stale := filepath.Join(opened, "chancery", "openings.bin")
	before, err := os.ReadFile(stale)
	if err != nil {
		t.Fatal(err)
	}
	cmd("audit", "export", "--out", opened, "--with-openings")
	program.VerifyExport(t, 0, opened, janesFile, johnsFile, junesFile)
	state := filepath.Join(t.TempDir(), "state")
	program.VerifyExport(t, 0, "--state", state, opened)
	if inFolder(t, opened, jane) || inFolder(t, opened, june) || !inFolder(t, opened, john) {
		t.Error("the export does not hold what is left, and only that")
	}
	if err := os.WriteFile(stale, before, 0o600); err != nil {
		t.Fatal(err)
	}
	if v := program.VerifyExport(t, 7, opened); v.Violation == nil ||
		!strings.Contains(v.Violation.What, "was erased, but the export contains it") {
		t.Errorf("openings from before the erasure: %+v", v)
	}
	if v := program.VerifyExport(t, 7, "--state", state, opened); v.Violation == nil ||
		!strings.Contains(v.Violation.What, "was erased, but the export contains it") {
		t.Errorf("openings from before the erasure, after an earlier run: %+v", v)
	}
	cmd("audit", "export", "--out", opened)
	_, err = os.Stat(stale)
	expect.ErrorIs(t, "the openings of an older export, after one without openings", err, os.ErrNotExist)
	program.VerifyExport(t, 0, opened)

	// Nothing comes back with a restart.
	s.Stop()
	s.Start()
	s.AuditVerify()
	if holds(s, jane) || holds(s, june) {
		t.Error("it is back after a restart")
	}
	path, sqlite := strings.CutPrefix(s.DatabaseURL, "sqlite:")
	if !sqlite {
		return
	}

	// Values past their retention are erased automatically; here that is forced, as nobody waits for years.
	s.Stop()
	db, err := sql.Open("sqlite3", path)
	if err != nil {
		t.Fatal(err)
	}
	_, err = db.Exec("UPDATE opening SET retain_until = 1")
	if err := errors.Join(err, db.Close()); err != nil {
		t.Fatal(err)
	}
	s.Start()
	await.Until(s.T, "nothing holds the erased value", func() bool { return !holds(s, john) })
	if rep := s.AuditVerify(); rep.Erased < 8 {
		t.Errorf("%d values are erased", rep.Erased)
	}
}

// inFolder reports whether a value appears in a file of a folder.
func inFolder(t testing.TB, dir, value string) (found bool) {
	t.Helper()

	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || !d.Type().IsRegular() {
			return err
		}
		b, err := readUnlessReplaced(path)
		found = found || bytes.Contains(b, []byte(value))
		return err
	})
	if err != nil {
		t.Fatal(err)
	}

	return found
}

// readUnlessReplaced returns nothing for a temporary file of a running signer, which has been renamed since it was listed.
func readUnlessReplaced(path string) ([]byte, error) {
	content, err := os.ReadFile(path)
	if os.IsNotExist(err) {
		return nil, nil
	}
	return content, err
}

// tamperBeside changes what an export has beside its entries.
func tamperBeside(t *testing.T, dir string, intent uint64) {
	// change rewrites the record of an entry; nil takes it away.
	change := func(index uint64, fn func(value []byte) []byte) func([]byte) []byte {
		return func(b []byte) (out []byte) {
			for len(b) > 0 {
				n := 12 + int(binary.BigEndian.Uint32(b[8:]))
				rec := b[:n:n]
				if binary.BigEndian.Uint64(b) == index {
					if value := fn(bytes.Clone(rec[12:])); value != nil {
						out = append(binary.BigEndian.AppendUint32(append(out, rec[:8]...), uint32(len(value))), value...)
					}
				} else {
					out = append(out, rec...)
				}

				b = b[n:]
			}
			return out
		}
	}

	flip := func(v []byte) []byte { v[len(v)-1] ^= 1; return v }
	for name, x := range map[string]struct {
		file, says string
		index      uint64
		do         func([]byte) []byte
	}{
		"evidence changed": {"evidence.bin", "not what it relies on", intent, change(intent, flip)},
		"evidence emptied": {"evidence.bin", "not what it relies on", intent, change(intent, func([]byte) []byte { return []byte{} })},
		"evidence taken away": {"evidence.bin", "does not have the evidence it relies on", intent,
			change(intent, func([]byte) []byte { return nil })},
		"evidence of nothing": {"evidence.bin", "the audit log ends before", 1 << 40, func(b []byte) []byte {
			return append(b, binary.BigEndian.AppendUint64(nil, 1<<40)[0:]...)
		}},
		"evidence of a genesis": {"evidence.bin", "not what it relies on", 0,
			func(b []byte) []byte { return append(make([]byte, 12), b...) }},
		"opening changed":  {"openings.bin", "does not", intent, change(intent, flip)},
		"opening cut":      {"openings.bin", "truncated", intent, change(intent, func(v []byte) []byte { return v[:len(v)-1] })},
		"opening of a tag": {"openings.bin", "does not", intent, change(intent, func(v []byte) []byte { v[1]++; return v })},
		"opening twice":    {"openings.bin", "two records", intent, func(b []byte) []byte { return twice(b, intent) }},
	} {
		t.Run(name, func(t *testing.T) {
			d := filepath.Join(t.TempDir(), "x")
			copyTree(t, dir, d)
			do := x.do
			if name == "evidence of nothing" {
				do = func(b []byte) []byte { return append(x.do(b), 0, 0, 0, 0) }
			}
			edit(t, d, "chancery/"+x.file, do)
			broken(t, x.index, x.says, d)
		})
	}
}

// twice repeats the record of an entry.
func twice(b []byte, index uint64) (out []byte) {
	for len(b) > 0 {
		n := 12 + int(binary.BigEndian.Uint32(b[8:]))
		out = append(out, b[:n]...)
		if binary.BigEndian.Uint64(b) == index {
			out = append(out, b[:n]...)
		}
		b = b[n:]
	}
	return out
}

// TestAttack_AUD_17_SecretsInLogsAndExports looks for secrets in everything that is meant to be read: entries, logs,
// witnesses and exports.
//
// Threat AUD-17 (audit log and deployment): Secrets in audit log or logs. Defence: only digests and commitments.
func TestAttack_AUD_17_SecretsInLogsAndExports(whole *testing.T) {
	whole.Parallel()
	t := story.Of(whole)
	s := site.New(t)
	s.Args = append(s.Args, "--log", "debug")
	s.Start()
	token := s.Token()
	secrets := map[string]string{"admin token": token}
	for _, file := range []string{"alpha/pin", "alpha/so-pin", "beta/pin", "beta/so-pin"} {
		secrets[file] = strings.TrimSpace(s.Read("hsm", file))
	}

	var link string
	t.Step("secrets pass through the console", func() {
		// The console: a session cookie, a form token, the secret of an enrolment link, and an answer that is not from a passkey.
		base := site.ConsoleURL(s)
		const typed = "canary-typed-as-passkey"
		secrets["typed"] = typed
		resp, err := await.Client.PostForm(base+"sign-in", url.Values{"assertion": {typed}, "to": {""}})
		if err != nil {
			t.Fatal(err)
		}

		resp.Body.Close()
		b := site.NewBrowser(t)
		b.Authenticator(webauthn.AuthenticatorTransportInternal)
		link = site.LinkIn(t, s.Banner)
		_, secrets["link"], _ = strings.Cut(link, "#")
		b.Admitted(site.CommandLine{T: t, S: s}, link)
		b.SignIn(base)

		got, err := chromedp.Call(b.Ctx, network.GetCookies, network.GetCookiesParams{URLs: []string{base}})
		if err != nil {
			t.Fatal(err)
		}

		for _, c := range got.Cookies {
			if c.Name == "__Host-chancery" {
				secrets["session cookie"] = c.Value
			}
		}

		token2, err := chromedp.Run(b.Ctx, chromedp.Evaluate[string](`document.querySelector('input[name=form_token]').value`))
		if secrets["form token"] = token2; err != nil || len(token2) != 64 || len(secrets["session cookie"]) != 64 {
			t.Fatalf("no session: %v", err)
		}
	})

	t.Step("secrets pass through the API", func() {
		const guess = "canary-wrong-bearer"
		secrets["wrong bearer token"] = guess
		_, _ = s.API(s.Client(), guess, "GET", "/api/v1/certificates", nil, nil)
		const body = "canary-api-body"
		secrets["body"] = body

		for _, b := range []any{
			map[string]string{"csr": body, "profile": body}, map[string]string{body: body},
			map[string]string{"csr": "-----BEGIN PRIVATE KEY-----\n" + body + "\n-----END PRIVATE KEY-----", "profile": "tls-server"},
		} {
			_, _ = s.API(s.Client(), token, "POST", "/api/v1/certificates", b, nil)
		}
	})

	t.Step("secrets pass through ACME", func() {
		// ACME: the contact, the body and the signature of requests, well and badly signed.
		const contact = "canary-contact@persons.example"
		secrets["contact"], secrets["contact in base64url"] = contact,
			strings.TrimRight(base64.RawURLEncoding.EncodeToString([]byte(contact)), "=")[4:20]
		sent := &wire{t: t, next: s.Client().Transport}
		c := &acme.Client{Key: newECDSA(t), DirectoryURL: s.URL("/acme/directory"), HTTPClient: &http.Client{Transport: sent}}
		if _, err := c.Register(t.Context(), &acme.Account{Contact: []string{"mailto:" + contact}}, acme.AcceptTOS); err != nil {
			t.Fatal(err)
		}

		if _, err := site.NewResponder(t, s.Challenge).Certificate(c, "canary.localhost", asking("canary.localhost", contact)); err != nil {
			t.Fatal(err)
		}
		_, err := c.AuthorizeOrder(t.Context(), acme.DomainIDs("canary_not_a_name"))
		expect.Error(t, "an order for an invalid name", err, "rejectedIdentifier")
		if len(sent.parts) < 8 {
			t.Fatalf("%d parts of JWS", len(sent.parts))
		}

		for i, part := range sent.parts {
			secrets[fmt.Sprintf("JWS part %d", i)] = part
		}

		s.AuditVerify()
		s.Stop() // what was refused is in the ledger, too
	})

	t.Step("none is in a log, the ledger or an export", func() {
		db := s.Database()
		head, err := db.Head(t.Context())
		if err != nil {
			t.Fatal(err)
		}

		places := map[string][]byte{"server log": []byte(s.Log.String() + strings.ReplaceAll(s.Banner, link, ""))}
		kinds := map[string]uint64{}
		err = db.Leaves(t.Context(), 0, head.Size, func(i uint64, b []byte) error {
			places["leaves"] = append(append(places["leaves"], b...), '\n')
			l, err := audit.DecodeLeaf(b)
			if kind, ok := l.Get(audit.TagRefusal); ok && err == nil {
				n, _ := l.Uint(audit.TagCount)
				kinds[string(kind)] += n
			}
			if outcome, ok := l.Get(audit.TagOutcome); ok && l.Op == audit.OpSession {
				kinds[string(outcome)]++
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}

		for kind, n := range map[string]uint64{"signed in": 1, "console:sign-in": 1, "api:unauthorized": 1, "acme:rejectedIdentifier": 1} {
			if kinds[kind] != n {
				t.Errorf("%d entries of %s, want %d: %v", kinds[kind], kind, n, kinds)
			}
		}

		out := filepath.Join(t.TempDir(), "export")
		program.Must(t, nil, program.Chancery, "audit", "export", "--dir", s.Dir, "--config", s.OverlayFile, "--out", out,
			"--with-openings")

		for _, dir := range []string{filepath.Join(s.Dir, "journal"), out} {
			err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
				if err == nil && d.Type().IsRegular() {
					places[path], err = readUnlessReplaced(path)
				}
				return err
			})
			if err != nil {
				t.Fatal(err)
			}
		}

		places["lines"] = []byte(program.Must(t, nil, program.Chancery, "audit", "export", "--dir", s.Dir, "--config", s.OverlayFile,
			"--format", "jsonl"))
		if len(places) < 8 || len(places["leaves"]) < 10_000 || len(places["server log"]) < 1000 {
			t.Fatalf("got %d places to search, want at least 8, with many entries and a long log", len(places))
		}

		for what, secret := range secrets {
			if len(secret) < 4 {
				t.Fatalf("the secret %s is %q, want at least 4 bytes to search for", what, secret)
			}

			sum := sha256.Sum256([]byte(secret)) // nor an unsalted hash, which can be guessed
			for where, b := range places {
				openings := strings.HasSuffix(where, "openings.bin") && strings.HasPrefix(what, "contact") // as the subject of the CSR
				if !openings && (bytes.Contains(b, []byte(secret)) || bytes.Contains(b, sum[:]) ||
					bytes.Contains(b, []byte(hex.EncodeToString(sum[:])))) {
					t.Errorf("%s is in %s", what, where)
				}
			}
		}
	})
}

// wire keeps what a client sends: payloads and signatures of its JWS.
type wire struct {
	t     testing.TB
	next  http.RoundTripper
	parts []string
}

func (w *wire) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Body != nil {
		var b bytes.Buffer
		if _, err := b.ReadFrom(r.Body); err != nil {
			return nil, err
		}

		for _, m := range regexp.MustCompile(`"(payload|signature)":"([^"]{24,})"`).FindAllStringSubmatch(b.String(), -1) {
			w.parts = append(w.parts, m[2])
		}

		r.Body = http.NoBody
		r = r.Clone(r.Context())
		r.Body = readCloser{&b}
	}

	return w.next.RoundTrip(r)
}

type readCloser struct{ *bytes.Buffer }

func (readCloser) Close() error { return nil }
