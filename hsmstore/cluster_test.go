package hsmstore_test

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"math/big"
	"os"
	"sync"
	"testing"
	"time"

	"chancery/audit"
	"chancery/hsmstore"
	"chancery/hsmstore/internal/storetest"
	"chancery/hsmstore/worker"
	"chancery/test/kit/tier"
)

func TestMain(m *testing.M) {
	reportSelf()
	worker.RunIfWorker()
	if len(os.Args) > 1 && os.Args[1] == "raw-signer" {
		rawSigner()
		os.Exit(0)
	}
	if len(os.Args) > 1 && os.Args[1] == "parent" {
		parentProcess()
		os.Exit(0)
	}

	code := m.Run()
	storetest.RemoveTemplate()
	os.Exit(code)
}

// The keys of the template.
var (
	issuerSpec   = storetest.IssuerSpec
	ocspSpec     = storetest.OCSPSpec
	documentSpec = storetest.DocumentSpec
	allSpecs     = storetest.AllSpecs
)

// cluster has the methods that only the tests of this package need.
type cluster struct{ *storetest.Cluster }

// newCluster gives a test its own copy of the template, open.
func newCluster(t testing.TB, change ...func(*hsmstore.Config)) *cluster {
	t.Helper()
	c := copyCluster(t)
	c.Start(t, change...)
	return c
}

func copyCluster(t testing.TB) *cluster {
	t.Helper()
	tier.Real(t)
	return &cluster{storetest.Copy(t)}
}

func withBackups(t *testing.T, names ...string) (*cluster, map[string]hsmstore.HSMConfig) {
	t.Helper()
	tier.Real(t)
	c, tokens := storetest.WithBackups(t, names...)
	return &cluster{c}, tokens
}

// Short names for what most tests use.
var (
	name     = storetest.Name
	granting = storetest.Granting
)

// tbs makes a TBSCertificate of the issuer with that name.
func tbs(t testing.TB, issuer string, serial *big.Int) []byte {
	t.Helper()

	lint := lintKey()
	parent := &x509.Certificate{RawSubject: name(issuer), Subject: pkix.Name{CommonName: issuer}}
	der, err := x509.CreateCertificate(rand.Reader,
		&x509.Certificate{SerialNumber: serial, Subject: pkix.Name{CommonName: "leaf"}, DNSNames: []string{"leaf.example"},
			NotBefore: time.Unix(1e9, 0), NotAfter: time.Unix(2e9, 0)}, parent, lint.Public(), lint)
	if err != nil {
		t.Fatal(err)
	}

	cert, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}

	return cert.RawTBSCertificate
}

var lintKey = sync.OnceValue(func() *ecdsa.PrivateKey {
	k, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		panic(err)
	}
	return k
})

func newSerial() *big.Int {
	b := make([]byte, 16)
	rand.Read(b)
	b[0] = b[0]&0x7f | 0x40
	return new(big.Int).SetBytes(b)
}

// issue asks for one certificate of the issuing CA, up to Begin.
func issue(t testing.TB, k *hsmstore.Key) hsmstore.SignRequest {
	serial := newSerial()
	return hsmstore.SignRequest{Op: audit.OpCertificate, Message: tbs(t, "Issuing CA", serial), Serial: serial.Bytes(), Requester: "test"}
}

// signAndCommit takes one request through the whole signing path.
func signAndCommit(ctx context.Context, k *hsmstore.Key, req hsmstore.SignRequest) error {
	op, err := k.Begin(ctx, req)
	if err != nil {
		return err
	}
	defer op.Close()

	sig, err := op.SignMessage(nil, req.Message, k.Hash())
	if err != nil {
		return err
	}

	_, err = op.Commit(ctx, audit.Done{Artefact: sha256.Sum256(sig)})
	return err
}

// noHSMSigns fails the test unless err says that no member can use the key, or that a worker refused the message.
func noHSMSigns(t *testing.T, what string, err error) {
	t.Helper()
	if !errors.Is(err, hsmstore.ErrUnavailable) && !errors.Is(err, hsmstore.ErrRefused) {
		t.Errorf("%s: got the error %v, want ErrUnavailable or ErrRefused", what, err)
	}
}
