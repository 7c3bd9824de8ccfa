package renew

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"math/big"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"chancery/api"
	"chancery/cmd/internal/cli/internal/clitest"
	"chancery/internal/certfile"
	"chancery/internal/exit"
	"chancery/test/kit/expect"
)

func newKey(t *testing.T) *ecdsa.PrivateKey {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	expect.ErrorIs(t, "generating a key", err, nil)
	return key
}

// certificateFor returns a certificate in PEM that is valid for 90 days, of which some have passed.
func certificateFor(t *testing.T, key *ecdsa.PrivateKey, serial int64, daysOld int) string {
	begin := time.Now().AddDate(0, 0, -daysOld)
	template := &x509.Certificate{SerialNumber: big.NewInt(serial), NotBefore: begin, NotAfter: begin.AddDate(0, 0, 90)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	expect.ErrorIs(t, "creating a certificate", err, nil)
	return string(certfile.PEM(der))
}

// combinedFile writes a certificate and its key to one file, as HAProxy has them.
func combinedFile(t *testing.T, key *ecdsa.PrivateKey, daysOld int) (path, keyPEM string) {
	der, err := x509.MarshalPKCS8PrivateKey(key)
	expect.ErrorIs(t, "encoding the key", err, nil)
	keyPEM = string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}))

	path = filepath.Join(t.TempDir(), "www.pem")
	expect.ErrorIs(t, "writing the file", os.WriteFile(path, []byte(certificateFor(t, key, 1, daysOld)+keyPEM), 0o640), nil)
	return path, keyPEM
}

func renewAt(t *testing.T, server http.HandlerFunc, args ...string) error {
	c := Command()
	c.SetOut(io.Discard)
	c.SetErr(io.Discard)
	c.SetArgs(append(args, clitest.ServeAPI(t, server)...))
	return c.ExecuteContext(t.Context())
}

// issuing is a server for which every certificate is due.
func issuing(t *testing.T, certificate string) http.HandlerFunc {
	return answering(t, time.Now().Add(-time.Minute), certificate, "")
}

func answering(t *testing.T, due time.Time, certificate, chain string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		expect.Equal(t, "the credential besides the certificate", r.Header.Get("Authorization"), "")

		var answer any = api.CertificateDetail{Certificate: certificate, Chain: chain}
		if r.Method == http.MethodGet {
			answer = api.RenewalStatus{Due: due}
		}
		expect.ErrorIs(t, "answering", json.NewEncoder(w).Encode(answer), nil)
	}
}

func readFile(t *testing.T, path string) string {
	text, err := os.ReadFile(path)
	expect.ErrorIs(t, "reading "+path, err, nil)
	return string(text)
}

func TestServerSaysWhenRenewalIsDue(t *testing.T) {
	for dueIn, want := range map[time.Duration]bool{time.Hour: false, -time.Hour: true} {
		key := newKey(t)
		path, _ := combinedFile(t, key, 1)
		next := certificateFor(t, key, 2, 0)

		expect.ErrorIs(t, "cert renew", renewAt(t, answering(t, time.Now().Add(dueIn), next, ""), path), nil)
		expect.Equal(t, fmt.Sprintf("renewed when due in %s", dueIn), strings.HasPrefix(readFile(t, path), next), want)
	}
}

func TestRevokedCertificateFailsLongBeforeItIsDue(t *testing.T) {
	path, _ := combinedFile(t, newKey(t), 1)
	err := renewAt(t, func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusUnauthorized)
		fmt.Fprint(w, `{"title": "Unauthorized", "detail": "it or its issuer is revoked"}`)
	}, path)

	expect.Error(t, "cert renew", err, "is revoked")
	expect.Error(t, "cert renew", err, "chancery cert issue")
	expect.Equal(t, "the exit code", exit.Code(err), exit.Auth)
}

func TestRenewalThatGainsNoTimeFails(t *testing.T) {
	key := newKey(t)
	path, _ := combinedFile(t, key, 60)
	expect.Error(t, "cert renew", renewAt(t, issuing(t, certificateFor(t, key, 2, 61)), path), "still expires")
}

func TestRenewalKeepsTheKeyTheModeAndALink(t *testing.T) {
	key := newKey(t)
	path, keyPEM := combinedFile(t, key, 60)
	link := filepath.Join(t.TempDir(), "link.pem")
	expect.ErrorIs(t, "linking", os.Symlink(path, link), nil)

	next := certificateFor(t, key, 2, 0)
	expect.ErrorIs(t, "cert renew", renewAt(t, issuing(t, next), link), nil)
	expect.Equal(t, "the file", readFile(t, path), next+keyPEM)

	info, err := os.Stat(path)
	expect.ErrorIs(t, "stat", err, nil)
	expect.Equal(t, "the mode", info.Mode().Perm(), 0o640)
}

func TestFailedRenewalLeavesTheFolderAsItWas(t *testing.T) {
	notFound := func(listener string) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(http.StatusNotFound)
			fmt.Fprintf(w, `{"title": "Not found", "listener": %q}`, listener)
		}
	}

	for want, server := range map[string]http.HandlerFunc{
		"for a different key":      issuing(t, certificateFor(t, newKey(t), 2, 0)),
		"the server's certificate": issuing(t, ""),
		"must set listen.admin":    notFound(""),
		"must begin with https://": notFound("http://127.0.0.1:1"),
	} {
		path, _ := combinedFile(t, newKey(t), 60)
		before := readFile(t, path)

		expect.Error(t, "cert renew", renewAt(t, server, path, "--reload", "true"), want)
		expect.Equal(t, "the file", readFile(t, path), before)
		files, _ := os.ReadDir(filepath.Dir(path))
		expect.Equal(t, "files in the folder", len(files), 1)
	}
}

func TestExpiredCertificateIsNoCredential(t *testing.T) {
	path, _ := combinedFile(t, newKey(t), 91)
	expect.Error(t, "cert renew", renewAt(t, issuing(t, ""), path), "chancery cert issue")
}

func TestRootFollowsNoLinkOfAnotherUser(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root can become another user")
	}

	path, _ := combinedFile(t, newKey(t), 60)
	link := filepath.Join(t.TempDir(), "link.pem")
	expect.ErrorIs(t, "linking", errors.Join(os.Symlink(path, link), os.Lchown(link, 1, 1)), nil)
	expect.Error(t, "cert renew", renewAt(t, issuing(t, ""), link), "belongs to another user")
}

func TestPendingReloadRunsEvenIfTheRenewalFails(t *testing.T) {
	path, _ := combinedFile(t, newKey(t), 60)
	expect.ErrorIs(t, "marking the reload", os.WriteFile(pendingReload(path), nil, 0o644), nil)

	expect.Error(t, "cert renew", renewAt(t, issuing(t, ""), path, "--reload", "echo done >"+path+".log"), "the server's certificate")
	expect.Equal(t, "the output of the reload", readFile(t, path+".log"), "done\n")
}
