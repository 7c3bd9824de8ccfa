package e2e

import (
	"bytes"
	"crypto/sha256"
	"crypto/x509"
	"debug/buildinfo"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"golang.org/x/crypto/ocsp"

	"chancery/formats"
	"chancery/test/kit/await"
	"chancery/test/kit/pgcluster"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
	"chancery/test/kit/tier"
)

// The assembled server, built with the race detector, serves every kind of client at once, while officers change its keys and
// policies and an HSM worker dies.
func TestMixedLoadHasNoDataRace(t *testing.T) {
	tier.Real(t) // before the racing server is built
	t.Parallel()
	t.Run("sqlite", func(t *testing.T) { mixedLoad(t, "") })
	t.Run("postgres", func(t *testing.T) { mixedLoad(t, pgcluster.New(t).Database()) })
}

func mixedLoad(t *testing.T, database string) {
	racing := program.Racing(t) // first, because a build without a cache can outlast the console's session
	s := site.NewKMS(t, database, "")
	s.Generate("orders", "sealing", "HMAC-256")
	s.Generate("tls", "digest", "P-256")
	s.Generate("ocsp-issuing", "ocsp", "P-256")
	s.PutInForce(map[string]string{
		"issuers/issuing": `{"ocsp": {"enabled": true, "key": "ocsp-issuing", "presign": true}}`,
		"xks/aws":         `{"keys": ["orders"], "machines": ["app"]}`,
	})
	clients := everyClient(s)
	s.Stop()

	s.Program = racing
	if !slices.Contains(must1(buildinfo.ReadFile(s.Program)).Settings, debug.BuildSetting{Key: "-race", Value: "true"}) {
		t.Fatal("the server is built without the race detector")
	}
	reports := t.TempDir()
	s.Env = []string{"GORACE=atexit_sleep_ms=0 log_path=" + filepath.Join(reports, "race")}
	s.Start()

	l := startMixed(t, clients)
	l.allServed(10)
	s.Decided("key", "rotate", "orders")
	s.PutInForce(map[string]string{"sealing/orders": `{"per_hour": 1000000}`})
	l.allServed(5)
	s.Check(syscall.Kill(s.Workers()[0], syscall.SIGKILL))
	l.allServed(10)
	s.Stop() // under load; a server that met a race exits with 66
	l.end()

	for _, report := range must1(filepath.Glob(filepath.Join(reports, "*"))) {
		t.Errorf("the server met a race:\n%s", must1(os.ReadFile(report)))
	}
	if _, report, found := strings.Cut(s.Log.String(), "DATA RACE"); found {
		t.Errorf("a worker met a race: %.4000s", report)
	}
	s.AuditVerify()
}

// mixed calls each client in a loop, twice at a time, and counts what succeeded.
type mixed struct {
	t       *testing.T
	served  map[string]*atomic.Int64
	stopped atomic.Bool
	loops   sync.WaitGroup
}

func startMixed(t *testing.T, clients map[string]func() error) *mixed {
	l := &mixed{t: t, served: map[string]*atomic.Int64{}}
	t.Cleanup(l.end)

	for name, call := range clients {
		served := &atomic.Int64{}
		l.served[name] = served
		var logged sync.Once
		for range 2 {
			l.loops.Go(func() {
				for !l.stopped.Load() {
					if err := call(); err != nil {
						logged.Do(func() { t.Logf("first failure of %s: %v", name, err) })
					} else {
						served.Add(1)
					}
					time.Sleep(50 * time.Millisecond) // a pace at which the cheap clients leave time to the others
				}
			})
		}
	}

	return l
}

// allServed waits until each kind of client has succeeded n more times.
func (l *mixed) allServed(n int64) {
	l.t.Helper()
	goals := map[string]int64{}
	for name, served := range l.served {
		goals[name] = served.Load() + n
	}
	for name, served := range l.served {
		await.Until(l.t, name+" is served", func() bool { return served.Load() >= goals[name] })
	}
}

func (l *mixed) end() {
	l.stopped.Store(true)
	l.loops.Wait()
}

// everyClient returns one request, or one short exchange, of each kind of client.
func everyClient(s *site.KMS) map[string]func() error {
	client, token := s.Client(), s.Token()
	api := func(method, path string, body any) error {
		_, err := s.API(client, token, method, path, body, nil)
		return err
	}
	app := s.Machine("app", "sealer", "opener", "signer", "enroller")
	account, challenges := s.AcmeClient(), site.NewResponder(s.T, s.Challenge)
	status := ocspRequest(must1(s.Issue(client, token, "status.example.lab")))
	session := s.SignedInCookie()

	digest := make([]byte, sha256.Size)
	var orders atomic.Int64
	plain := "http://" + s.HTTP
	return map[string]func() error{
		"ACME":    func() error { return challenges.Order(account, fmt.Sprintf("host%d.localhost", orders.Add(1))) },
		"devices": deviceClients(s),
		"SSH":     sshClients(s),
		"issuance and revocation": func() error {
			c, err := s.Issue(client, token, "www.example.lab")
			if err != nil {
				return err
			}
			return api("POST", "/api/v1/certificates/"+c.Serial+"/revoke", members{"reason": "superseded"})
		},
		"lists": func() error {
			return errors.Join(api("GET", "/api/v1/certificates?q=www", nil), api("GET", "/api/v1/keys", nil), api("GET", "/readyz", nil))
		},
		"CRL and OCSP": func() error {
			return errors.Join(exchange(client, "GET", plain+"/crl/issuing/all.pem", nil, nil),
				exchange(client, "POST", plain+"/ocsp", status, http.Header{"Content-Type": {"application/ocsp-request"}}))
		},
		"signatures": func() error {
			statement := formats.Statement{Format: "cms", Hash: "sha256", Digest: digest, Artefact: digest}
			return errors.Join(api("POST", "/api/v1/sign/attributes", members{"key": "document", "statement": statement}),
				api("POST", "/api/v1/sign/batched", members{"key": "tls", "hash": "sha256", "digests": [][]byte{digest}}))
		},
		"AWS KMS": func() error {
			answer, err := app.Send("Encrypt", site.ToEncrypt)
			if err != nil {
				return err
			}
			_, err = app.Send("Decrypt", site.ToDecrypt(answer.CiphertextBlob))
			return err
		},
		"Vault": func() error {
			_, err := app.Send("transit/encrypt/orders", members{"batch_input": []members{{"plaintext": "aGk="}, {"plaintext": ""}}})
			return err
		},
		"logins and PKI mounts": func() error { return signAfterLogin(app) },
		"XKS":                   func() error { return xksEncrypt(app) },
		"console": func() (err error) {
			for _, page := range []string{"", "certificates", "keys/orders", "ledger"} {
				err = errors.Join(err, exchange(withoutRedirects, "GET", site.ConsoleURL(s.Site)+page, nil,
					http.Header{"Cookie": {session}}))
			}
			return err
		},
	}
}

var withoutRedirects = &http.Client{
	Transport:     await.Client.Transport,
	Timeout:       await.Patience,
	CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
}

// exchange sends a request that must be answered with 200.
func exchange(c *http.Client, method, url string, body []byte, header http.Header) error {
	r := must1(http.NewRequest(method, url, bytes.NewReader(body)))
	r.Header = header
	resp, err := c.Do(r)
	if err != nil {
		return err
	}
	defer resp.Body.Close()

	text, err := io.ReadAll(resp.Body)
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s %.300s", url, resp.Status, text)
	}

	return err
}

func ocspRequest(c site.Issued) []byte {
	first := func(text string) *x509.Certificate {
		block, _ := pem.Decode([]byte(text))
		return must1(x509.ParseCertificate(block.Bytes))
	}
	return must1(ocsp.CreateRequest(first(c.Certificate), first(c.Chain), nil))
}

func signAfterLogin(app site.KMSClient) error {
	login, err := app.Send("auth/approle/login", members{"role_id": "app", "secret_id": app.Token})
	if err != nil {
		return err
	}
	app.Token = login.Auth.Token
	if _, err := app.Send("pki/sign/default", members{"csr": must1(site.NewCSR("pod.example.lab"))}); err != nil {
		return err
	}
	_, err = app.Send("auth/token/renew-self", members{})
	return err
}

func xksEncrypt(app site.KMSClient) error {
	body := must1(json.Marshal(members{
		"requestMetadata": members{
			"kmsRequestId": "4112f4d6-db54-4af4-ae30-c55a22a8dfae", "kmsOperation": "Encrypt",
			"awsPrincipalArn": "arn:aws:iam::123456789012:role/app", "kmsKeyArn": "arn:aws:kms:eu-west-1:123456789012:key/1",
		},
		"plaintext": site.Plaintext, "encryptionAlgorithm": "AES_GCM",
	}))

	r := must1(http.NewRequest("POST", app.Base+"/xks/aws/kms/xks/v1/keys/orders/encrypt", bytes.NewReader(body)))
	hash := fmt.Sprintf("%x", sha256.Sum256(body))
	if err := v4.NewSigner().SignHTTP(r.Context(), app.Credentials, r, hash, "kms-xks-proxy", "eu-west-1", time.Now()); err != nil {
		return err
	}

	return exchange(app.HTTP, r.Method, r.URL.String(), body, r.Header)
}
