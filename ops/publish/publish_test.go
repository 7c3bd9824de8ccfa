package publish_test

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/big"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"chancery/audit"
	"chancery/dbstore/tables"
	"chancery/internal/egress"
	"chancery/ops/jobs"
	"chancery/ops/publish"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
	"chancery/test/kit/readydb"
	"chancery/test/kit/tier"
)

// loopback returns a guard that resolves no name and connects only to this machine, whatever a library asks of it.
func loopback() *egress.Guard {
	return &egress.Guard{
		Allow: []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")},
		Lookup: func(_ context.Context, _, host string) ([]netip.Addr, error) {
			if host != "127.0.0.1" {
				return nil, fmt.Errorf("the test does not connect to %s", host)
			}
			return []netip.Addr{netip.MustParseAddr(host)}, nil
		},
	}
}

// issuer signs CRLs.
type issuer struct {
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
}

func newIssuer(t *testing.T) issuer {
	t.Helper()

	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}

	tmpl := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "Issuer"}, IsCA: true, BasicConstraintsValid: true,
		KeyUsage: x509.KeyUsageCRLSign, SubjectKeyId: []byte{1}, NotAfter: time.Now().Add(time.Hour),
	}
	der, err := x509.CreateCertificate(rand.Reader, tmpl, tmpl, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}

	cert, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}

	return issuer{cert, key}
}

func (i issuer) crl(t *testing.T, number int64) []byte {
	t.Helper()
	der, err := x509.CreateRevocationList(rand.Reader,
		&x509.RevocationList{Number: big.NewInt(number), ThisUpdate: time.Now(), NextUpdate: time.Now().Add(time.Hour)}, i.cert, i.key)
	if err != nil {
		t.Fatal(err)
	}
	return der
}

// host is a CDP host that takes files by PUT. The first PUT fails.
type host struct {
	*httptest.Server
	mu    sync.Mutex
	files map[string][]byte
	puts  int
	last  *http.Request
	body  []byte
}

func newHost(t *testing.T) *host {
	h := &host{files: map[string][]byte{}}
	h.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h.mu.Lock()
		defer h.mu.Unlock()

		body, err := io.ReadAll(r.Body)
		if err != nil {
			t.Error(err)
		}

		if r.Method == http.MethodGet {
			if b, ok := h.files[r.URL.Path]; ok {
				w.Write(b)
			} else {
				w.WriteHeader(http.StatusNotFound)
			}
			return
		}

		if h.puts++; h.puts == 1 {
			w.WriteHeader(http.StatusBadGateway)
			return
		}

		h.files[r.URL.Path], h.last, h.body = body, r, body
		w.WriteHeader(http.StatusNoContent)
	}))

	t.Cleanup(h.Close)

	return h
}

func (h *host) file(path string) []byte { h.mu.Lock(); defer h.mu.Unlock(); return h.files[path] }

// A new CRL reaches every target, although one fails at first; an older one never replaces a newer one (CA-33), not even from
// a server that knows nothing of it.
func TestPublish(t *testing.T) {
	tier.Slow(t)
	store, err := tables.Open(t.Context(), readydb.SQLite(t, filepath.Join(t.TempDir(), "db")))
	if err != nil {
		t.Fatal(err)
	}
	ledger, err := audit.Open(t.Context(), store, audit.Options{Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	var all sync.WaitGroup
	all.Go(func() { _ = ledger.Run(ctx) })
	t.Cleanup(func() { cancel(); all.Wait(); store.Close() })

	is, h, dir := newIssuer(t), newHost(t), t.TempDir()
	var mu sync.Mutex
	newest := is.crl(t, 5)
	set := func(der []byte) { mu.Lock(); newest = der; mu.Unlock() }
	web, err := publish.NewHTTP(h.URL+"/crl", func() (string, error) { return "Bearer secret", nil }, loopback())
	if err != nil {
		t.Fatal(err)
	}
	const id = "09/0"
	begin := func() (p *publish.Publisher, stop func()) {
		ctx, cancel := context.WithCancel(ctx)
		r := jobs.New(jobs.Config{
			Ledger: ledger, Storage: store.Jobs(), Node: "one", Log: slog.New(slog.DiscardHandler), Poll: 5 * time.Millisecond,
		})
		p = publish.New(publish.Config{
			Targets: map[string]publish.Target{"web": web, "dir": publish.Folder(dir)}, Jobs: r, Ledger: ledger,
			Log: slog.New(slog.DiscardHandler),
			Files: func(_ context.Context, group string) ([]publish.File, error) {
				mu.Lock()
				defer mu.Unlock()
				if group != id {
					t.Errorf("files of %s are asked for", group)
				}
				return []publish.File{{Name: "issuing.crl", Bytes: newest}}, nil
			},
			Groups: func(context.Context) ([]string, error) { return []string{id}, nil },
		})

		if err := p.Start(t.Context()); err != nil {
			t.Fatal(err)
		}

		done := make(chan struct{})
		all.Go(func() { defer close(done); _ = r.Run(ctx) })
		return p, func() { cancel(); <-done }
	}
	there := func(want []byte) {
		t.Helper()
		await.Until(t, "the newest CRL is at both places", func() bool {
			b, err := os.ReadFile(filepath.Join(dir, "issuing.crl"))
			if err != nil && !errors.Is(err, os.ErrNotExist) {
				t.Fatalf("reading the published CRL: %v", err)
			}
			return bytes.Equal(b, want) && bytes.Equal(h.file("/crl/issuing.crl"), want)
		})
	}
	p, stop := begin()
	there(newest)
	expect.Equal(t, "the upload: Authorization", h.last.Header.Get("Authorization"), "Bearer secret")
	expect.Equal(t, "the upload: Content-Type", h.last.Header.Get("Content-Type"), "application/pkix-crl")
	set(is.crl(t, 7))
	if err := ledger.Write(t.Context(), p.Changed(id)...); err != nil {
		t.Fatal(err)
	}
	there(newest)
	stop()

	// A server with yesterday's database starts.
	seven := newest
	set(is.crl(t, 6))
	_, stop = begin()
	await.Until(t, "both jobs have been tried", func() bool {
		due, err := store.Jobs().DueJobs(t.Context(), publish.JobKind, time.Now().Add(time.Hour), 9)
		if err != nil {
			t.Fatal(err)
		}
		tried := 0
		for _, j := range due {
			tried += min(j.Attempts, 1)
		}
		return tried >= 2
	})
	stop()
	there(seven)
	set(is.crl(t, 8))
	_, stop = begin()
	defer stop()
	if err := publish.Folder(dir).Put(t.Context(), publish.File{Name: "a/b.crl", Bytes: seven}); err != nil {
		t.Error(err)
	}
}

// Names of files come from the database, and a URL may hold a password by mistake.
func TestAttackNames(t *testing.T) {
	outer := t.TempDir()
	dir := filepath.Join(outer, "served")
	for _, name := range []string{"../x.crl", "a/../../x.crl", "/x.crl", ""} {
		expect.Error(t, "Put of "+name, publish.Folder(dir).Put(t.Context(), publish.File{Name: name, Bytes: []byte("x")}),
			"leads out of the folder")
	}

	if left, err := os.ReadDir(outer); err != nil || len(left) > 0 {
		t.Errorf("the outer folder holds %v, %v; want nothing", left, err)
	}

	_, err := publish.NewHTTP("https://ca:canary@cdn.example/", nil, loopback())
	expect.Error(t, "NewHTTP with a password in the URL", err, "without user name")
	expect.Lacks(t, "its error", fmt.Sprint(err), "canary")
}

// Requests for a bucket are signed as botocore, Amazon's own library for Python, signs them.
func TestS3(t *testing.T) {
	tier.Real(t)

	if err := exec.Command("python3", "-c", "import botocore").Run(); err != nil {
		t.Skip("python3-botocore is not installed")
	}

	h := newHost(t)
	h.puts = 1
	s3, err := publish.NewS3(publish.Bucket{
		Endpoint: h.URL, Region: "eu-central-1", Name: "crls", Prefix: "pki/a b", AccessKey: "AKIDEXAMPLE",
		SecretKey: func() (string, error) { return "wJalrXUtnFEMI/K7MDENG", nil },
	}, loopback())
	if err != nil {
		t.Fatal(err)
	}

	if err := s3.Put(t.Context(), publish.File{Name: "issuing.crl", Bytes: []byte("a crl")}); err != nil {
		t.Fatal(err)
	}
	expect.Equal(t, "the upload: path", h.last.URL.EscapedPath(), "/crls/pki/a%20b/issuing.crl")
	if sum := h.last.Header.Get("Content-MD5"); sum != "vvRZm03LKhdqlKnQ/XSs0Q==" {
		t.Errorf("Content-MD5 is %q; a bucket with Object Lock would refuse the file", sum)
	}

	got := h.last.Header.Get("Authorization")
	_, after, _ := strings.Cut(got, "SignedHeaders=")
	signed, _, _ := strings.Cut(after, ",")

	headers := map[string]string{}
	for name := range strings.SplitSeq(signed, ";") {
		switch name {
		case "host":
			headers[name] = h.last.Host
		case "content-length":
			headers[name] = "5"
		default:
			headers[name] = h.last.Header.Get(name)
		}
	}

	in, err := json.Marshal(map[string]any{
		"url": h.URL + h.last.URL.EscapedPath(), "headers": headers, "date": h.last.Header.Get("X-Amz-Date"),
	})
	if err != nil {
		t.Fatal(err)
	}

	cmd := exec.Command("python3", "-c", `
import json, sys
from botocore.auth import S3SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials
i = json.load(sys.stdin)
r = AWSRequest(method="PUT", url=i["url"], data=b"a crl", headers=i["headers"])
a = S3SigV4Auth(Credentials("AKIDEXAMPLE", "wJalrXUtnFEMI/K7MDENG"), "s3", "eu-central-1")
r.context["timestamp"] = i["date"]
c = a.canonical_request(r)
print(a.signature(a.string_to_sign(r, c), r), end="")`)

	cmd.Stdin = bytes.NewReader(in)
	cmd.Stderr = os.Stderr
	want, err := cmd.Output()
	if err != nil {
		t.Fatal(err)
	}
	if !strings.HasSuffix(got, "Signature="+string(want)) {
		t.Errorf("%s, botocore has %s", got, want)
	}
}

// Nothing is sent to addresses that the configuration does not allow (WEB-20).
func TestGuard(t *testing.T) {
	h := newHost(t)
	web, err := publish.NewHTTP(h.URL, nil, &egress.Guard{Remedy: "; name its network"})
	if err != nil {
		t.Fatal(err)
	}
	err = web.Put(t.Context(), publish.File{Name: "x.crl"})
	if !errors.Is(err, egress.ErrForbidden) || !strings.HasSuffix(err.Error(), "; name its network") || h.puts != 0 {
		t.Errorf("got %v after %d requests; want ErrForbidden with the advice to name the network, and no request", err, h.puts)
	}
}
