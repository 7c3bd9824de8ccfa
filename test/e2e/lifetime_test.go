package e2e

import (
	"crypto/x509"
	"encoding/json"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/crypto/acme"
	"golang.org/x/crypto/ocsp"

	"chancery/admin"
	"chancery/admin/adminapi"
	"chancery/api"
	"chancery/internal/certfile"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
	"chancery/test/kit/site"
	"chancery/test/kit/tier"
)

const day = 24 * time.Hour

// lifetime is a CA on a movable clock, with clients of every kind.
type lifetime struct {
	*site.Site
	born      time.Time
	firstRoot *x509.Certificate
	http01    *site.Responder
	account   *acme.Client
	token     string // of a program whose role, like its requests, names the first issuer
	dir       string
}

func newLifetime(t *testing.T) *lifetime {
	tier.Slow(t)

	l := &lifetime{Site: site.New(t), born: time.Now(), dir: t.TempDir()}
	l.OwnGenesis = true // verify fetches the CRL that the issuer's certificate names
	l.UseMovableClock()
	l.Start()
	l.firstRoot = site.Certificate(t, filepath.Join(l.Dir, "root.pem"))
	for name, purpose := range map[string]string{"responder": "ocsp", "stamps": "timestamp", "orders": "sealing"} {
		l.Decided("key", "create", name, "--purpose", purpose)
	}

	l.PutInForce(map[string]string{"issuers/issuing": `{"ocsp": {"enabled": true, "key": "responder"}}`})
	l.token = filepath.Join(l.dir, "token")
	l.Command(0, "service-account", "create", "shop", "--valid-for", "8760h", "--out", l.token,
		"--role", "registration-officer,issuer=issuing", "--role", "signer", "--role", "sealer", "--role", "opener")
	l.http01 = site.NewResponder(t, l.Challenge)
	l.account = l.AcmeClient()
	l.asProgram("encrypt", l.TempFile("orders.txt", "the first order"), "--key", "orders", "--out", filepath.Join(l.dir, "first.sealed"))
	return l
}

func (l *lifetime) asProgram(args ...string) string {
	l.T.Helper()
	return l.Command(0, append(args, "--token-file", l.token)...)
}

// restartAt starts the server at a later time.
func (l *lifetime) restartAt(at time.Time) {
	l.T.Helper()
	l.Stop()
	args := l.Args
	if at.Sub(l.Now()) > 365*day {
		l.Args = append(slices.Clip(args), "--clock-is-right")
	}
	l.SetClock(at)
	l.Start()
	l.Args = args
}

// waiting returns the requests that wait for the officers. Only the server makes any.
func (l *lifetime) waiting() []adminapi.Approval {
	l.T.Helper()

	var list adminapi.ApprovalList
	if err := json.Unmarshal([]byte(l.Command(0, "approve", "list", "--json")), &list); err != nil {
		l.T.Fatal(err)
	}

	for _, a := range list.Approvals {
		if a.Requester != "server" {
			l.T.Fatalf("a request of %s", a.Requester)
		}
	}

	return list.Approvals
}

// approveAll has the officers approve what waits, and returns the successors that they created.
func (l *lifetime) approveAll() (successors []string) {
	l.T.Helper()
	for _, a := range l.waiting() {
		if result := l.Approve(a.ID); a.Action == admin.RotateIssuer {
			successors = append(successors, result["successor"].(string))
		}
	}
	return successors
}

// warns expects an exit code of chancery status, and findings ("check subject") whose remedy is a request that waits.
func (l *lifetime) warns(code int, findings ...string) {
	l.T.Helper()

	var status api.Status
	if err := json.Unmarshal([]byte(site.LastObject(l.Command(code, "status", "--json"))), &status); err != nil {
		l.T.Fatal(err)
	}

	waiting := l.waiting()
	for _, want := range findings {
		if !slices.ContainsFunc(status.Findings, func(f api.Finding) bool {
			return f.Check+" "+f.Subject == want &&
				slices.ContainsFunc(waiting, func(a adminapi.Approval) bool { return strings.Contains(f.Remedy, "approve sign "+a.ID) })
		}) {
			l.T.Errorf("%s: no finding %q with its request: %+v", l.Now().Format(time.DateOnly), want, status.Findings)
		}
	}
}

func (l *lifetime) roots() *x509.CertPool { return certfile.Pool(l.Published("/roots.pem")) }

// verifies checks a chain for its whole life against the published roots, and against the first root alone while that is valid.
func (l *lifetime) verifies(ders [][]byte) (leaf, issuer *x509.Certificate) {
	l.T.Helper()

	leaf = must1(x509.ParseCertificate(ders[0]))
	issuer = must1(x509.ParseCertificate(ders[1]))
	between, first := x509.NewCertPool(), x509.NewCertPool()
	for _, der := range ders[1:] {
		between.AddCert(must1(x509.ParseCertificate(der)))
	}

	first.AddCert(l.firstRoot)
	checks := []x509.VerifyOptions{{Roots: l.roots(), CurrentTime: l.Now()}, {Roots: l.roots(), CurrentTime: leaf.NotAfter}}
	if l.Now().Before(l.firstRoot.NotAfter) {
		checks = append(checks, x509.VerifyOptions{Roots: first, CurrentTime: l.Now()})
	}

	for i, o := range checks {
		o.Intermediates = between
		if _, err := leaf.Verify(o); err != nil {
			l.T.Fatalf("%s: check %d of the chain of %s: %v", l.Now().Format(time.DateOnly), i, leaf.Issuer, err)
		}
	}

	return leaf, issuer
}

func (l *lifetime) fetch(req *http.Request) []byte {
	resp := must1(await.Client.Do(req))
	defer resp.Body.Close()
	return must1(io.ReadAll(resp.Body))
}

// isGood asks the CRL and the responder that a certificate names.
func (l *lifetime) isGood(leaf, issuer *x509.Certificate) {
	l.T.Helper()

	await.Until(l.T, "the CRL is current", func() bool {
		crl := must1(x509.ParseRevocationList(l.fetch(must1(http.NewRequest("GET", leaf.CRLDistributionPoints[0], nil)))))
		return crl.CheckSignatureFrom(issuer) == nil && crl.NextUpdate.After(l.Now())
	})

	ask := must1(http.NewRequest("POST", leaf.OCSPServer[0], strings.NewReader(string(must1(ocsp.CreateRequest(leaf, issuer, nil))))))
	ask.Header.Set("Content-Type", "application/ocsp-request")
	answer, err := ocsp.ParseResponseForCert(l.fetch(ask), leaf, issuer)
	if err != nil || answer.Status != ocsp.Good || answer.Certificate.NotAfter.Before(l.Now()) {
		l.T.Fatalf("%s: OCSP of %s: %+v, %v", l.Now().Format(time.DateOnly), issuer.Subject, answer, err)
	}
}

// byAPI gets a certificate as the program does, and returns what the command printed.
func (l *lifetime) byAPI() (leaf *x509.Certificate, out string) {
	l.T.Helper()
	file := filepath.Join(l.T.TempDir(), "shop")
	out = l.asProgram("cert", "issue", "shop.example.org", "--issuer", "issuing", "--out", file)
	leaf, issuer := l.verifies(must1(certfile.Certificates(must1(os.ReadFile(file + ".pem")))))
	l.isGood(leaf, issuer)
	return leaf, out
}

// allClientsWork has every kind of client do its work.
func (l *lifetime) allClientsWork() {
	l.T.Helper()

	l.account.HTTPClient = l.Client()
	chain, err := l.http01.Chain(l.account, "www.localhost", &x509.CertificateRequest{DNSNames: []string{"www.localhost"}})
	if err != nil {
		l.T.Fatalf("%s: ACME: %v", l.Now().Format(time.DateOnly), err)
	}

	byACME, _ := l.verifies(chain)
	byAPI, out := l.byAPI()
	for _, leaf := range []*x509.Certificate{byACME, byAPI} {
		if leaf.NotAfter.Sub(leaf.NotBefore) != 90*day-time.Second || strings.Contains(out, "warning") {
			l.T.Errorf("a certificate from %s to %s:\n%s", leaf.NotBefore, leaf.NotAfter, out)
		}
	}

	notes := l.TempFile("notes.txt", l.Now().String())
	l.asProgram("sign", notes, "--timestamp")
	l.Command(0, "verify", notes, "--roots", l.TempFile("roots.pem", string(l.Published("/roots.pem"))))
	if got := l.asProgram("decrypt", filepath.Join(l.dir, "first.sealed"), "--out", "-"); got != "the first order" {
		l.T.Errorf("the first ciphertext opens as %q", got)
	}
}

// Officers do nothing but approve what the CA asks for, and clients never change their settings.
func TestTwentyFiveYears(t *testing.T) {
	tier.Long(t)
	t.Parallel()

	l := newLifetime(t)
	var successors []string
	for at := l.born; at.Before(l.born.AddDate(26, 0, 0)); at = at.Add(350 * day) {
		l.restartAt(at)
		successors = append(successors, l.approveAll()...)
		l.allClientsWork()
		l.Command(0, "status")
	}

	if got, want := strings.Join(successors, " "), "issuing-2 issuing-3 issuing-4 root-2 issuing-5 issuing-6 issuing-7"; got != want {
		t.Errorf("successors: %s\nwant        %s", got, want)
	}
	l.AuditVerify()
}

// Nobody votes until everything has expired.
func TestTwentyFiveYearsWithoutOfficers(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	l := newLifetime(t)
	l.allClientsWork()
	issuer := must1(x509.ParseCertificate(l.Published("/ca/issuing.cer")))

	l.restartAt(l.born.Add(340 * day))
	l.warns(0, "credential-ends shop")
	l.restartAt(issuer.NotAfter.Add(-600 * day))
	l.warns(1, "successor-due issuing") // the program has lost its access by now
	l.restartAt(issuer.NotAfter.Add(-29 * day))
	l.warns(1, "issuer-shortens issuing", "issuer-ends issuing", "https-certificate dev")
	l.token = filepath.Join(l.Dir, "admin.token")
	if leaf, out := l.byAPI(); !leaf.NotAfter.Equal(issuer.NotAfter) || !strings.Contains(out, "warning: the certificate is shortened") {
		t.Errorf("in the issuer's last month, a certificate until %s:\n%s", leaf.NotAfter, out)
	}
	l.token = filepath.Join(l.dir, "token")
	l.restartAt(issuer.NotAfter.Add(day))
	l.warns(1, "issuer-stopped issuing", "https-certificate dev")
	l.Command(1, "profile", "retire", "smime") // it would change nothing
	l.restartAt(l.firstRoot.NotAfter.Add(-6 * 365 * day))
	l.warns(1, "successor-due root")

	l.restartAt(l.born.AddDate(25, 0, 0))
	l.warns(1, "issuer-stopped issuing", "successor-due root")
	for _, want := range []string{"root-2", "issuing-2"} {
		await.Until(t, "the next request waits", func() bool { return len(l.waiting()) > 0 })
		if got := l.approveAll(); !slices.Equal(got, []string{want}) {
			t.Fatalf("successors %v, want %s", got, want)
		}
	}
	await.Until(t, "the server has a certificate again", func() bool { return strings.Count(l.Read("root.pem"), "BEGIN") == 2 })
	l.Decided("service-account", "renew", "shop")
	l.allClientsWork()
	l.Command(0, "status")
	l.AuditVerify()
}

// The server's request carries whole policies, so it follows what officers decide meanwhile.
func TestTheRequestForASuccessor(t *testing.T) {
	t.Parallel()
	l := newLifetime(t)
	l.Command(0, "service-account", "revoke", "shop", "--reason", "it would lose its access")
	l.restartAt(l.born.AddDate(4, 0, 0))
	first := l.waiting()
	l.restartAt(l.Now().Add(day))
	if again := l.waiting(); len(first) != 1 || len(again) != 1 || again[0].ID != first[0].ID {
		t.Fatalf("before and after a restart: %+v, %+v", first, again)
	}
	if out := l.Command(5, "ca", "rotate", "issuing"); !strings.Contains(out, first[0].ID+" is already waiting") {
		t.Errorf("ca rotate beside it:\n%s", out)
	}

	l.PutInForce(map[string]string{"issuers/issuing": `{"crl": {"validity": "3d"}}`})
	var next []adminapi.Approval
	await.Until(t, "another request takes its place", func() bool {
		next = l.waiting()
		return len(next) == 1 && next[0].ID != first[0].ID
	})
	if !strings.Contains(string(next[0].Parameters), `"3d"`) {
		t.Errorf("it would undo the new settings: %s", next[0].Parameters)
	}

	l.Command(0, append([]string{"approve", "reject", next[0].ID}, site.CommandLine{T: t, S: l.Site}.Officer("officer-1")...)...)
	l.restartAt(l.Now().Add(6 * day))
	if out := l.Command(0, "status"); len(l.waiting()) > 0 || !strings.Contains(out, next[0].ID+" was rejected") {
		t.Errorf("after a rejection:\n%s", out)
	}
	l.restartAt(l.Now().Add(2 * day))
	if len(l.waiting()) != 1 {
		t.Error("no request a week after the rejected one")
	}
	l.PutInForce(map[string]string{"issuers/issuing": `{"last": true}`})
	await.Until(t, "an issuer that is meant to end has no request", func() bool { return len(l.waiting()) == 0 })
}

// The successor and the server's certificate are then not valid yet.
func TestASuccessorFromAClockThatRanAhead(t *testing.T) {
	t.Parallel()
	l := newLifetime(t)
	l.restartAt(l.born.AddDate(4, 0, 0))
	l.approveAll()
	l.restartAt(l.Now()) // now it takes a certificate of the successor
	l.restartAt(time.Now())
	l.warns(1, "issuer-stopped issuing-2")
	l.approveAll()
	await.Until(t, "all is well", func() bool { _, code := l.Try("status"); return code == 0 })
	l.byAPI()
}

// The default issuer may not name the server, and the program's certificate is not renewed.
func TestCertificatesThatNoVoteRenews(t *testing.T) {
	t.Parallel()

	l := newLifetime(t)
	client := filepath.Join(l.dir, "client")
	l.Command(0, "cert", "issue", "app.lab.internal", "--profile", "tls-client", "--out", client)
	l.Command(0, "service-account", "add-certificate", "app", "--cert", client+".pem", "--role", "signer", "--valid-for", "8760h")
	l.Approve(l.Waiting("ceremony", "run", l.TempFile("lab.yaml",
		"ceremony: Lab\nsteps:\n- intermediate: {name: lab, issuer: root, subject: {CN: Lab}, permit: ['dns:lab.internal']}\n")))
	l.PutInForce(map[string]string{"server/server": `{"issuer": "lab"}`})
	l.restartAt(l.born.Add(100 * day))
	if out := l.Command(1, "status", "--json"); !strings.Contains(out, `"client-certificate"`) || strings.Contains(out, "https-cert") {
		t.Errorf("status must have the finding client-certificate, and not https-cert:\n%s", out)
	}
}

// Officers need a running server to enable a key again.
func TestStartWithADisabledIssuerKey(t *testing.T) {
	t.Parallel()

	s := site.New(t)
	s.Start()
	s.Command(0, "key", "disable", "issuing", "--reason", "a suspicion")
	s.Stop()
	if err := os.Remove(filepath.Join(s.Dir, "journal", "tls", "cert.pem")); err != nil {
		t.Fatal(err)
	}

	s.Start()
	expect.Contains(t, "status: output", s.Command(1, "status"), "chancery key enable issuing")

	s.Command(0, "key", "enable", "issuing", "--reason", "unfounded")
	await.Until(t, "the stopgap is replaced", func() bool {
		_, code := s.Try("status")
		return code == 0
	})
	s.OneOrder()
}

// What a power cut leaves is dropped. Other damage needs an operator, and every tool says so.
func TestDamagedWorkerJournals(t *testing.T) {
	t.Parallel()

	s := site.New(t)
	s.Start()
	s.Stop()
	journals := must1(filepath.Glob(filepath.Join(s.Dir, "journal", "hsm-*.journal")))
	edit := func(change func([]byte) []byte) {
		for _, path := range journals {
			write(t, "", path, change(must1(os.ReadFile(path))))
		}
	}

	edit(func(b []byte) []byte { return append(b, make([]byte, 400)...) })
	s.Start()
	s.Stop()
	if !strings.Contains(s.Log.String(), "as after a power cut") {
		t.Error("the zeros were dropped without a word")
	}

	edit(func(b []byte) []byte { b[200]++; return b })
	s.Launch()
	s.Wait(6)
	for _, out := range []string{s.Log.String(), s.Command(6, "doctor"), s.Command(7, "audit", "verify")} {
		if !strings.Contains(out, "breaks at record 1") || !strings.Contains(out, "move the file away") {
			t.Errorf("no cause and remedy in:\n%s", out)
		}
	}

	for _, path := range journals {
		if err := os.Rename(path, path+".damaged"); err != nil {
			t.Fatal(err)
		}
	}

	s.Start()
	s.OneOrder()
	s.AuditVerify()
}
