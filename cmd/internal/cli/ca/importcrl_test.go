package ca

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"net/http"
	"os"
	"strings"
	"testing"

	"chancery/cmd/internal/cli/internal/clitest"
	"chancery/internal/certfile"
	"chancery/test/kit/expect"
)

// The all.pem that web servers keep has the issuer's CRLs among those of its predecessors and the CAs above it.
func TestImportCRLsOfChain(t *testing.T) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}

	var text []byte
	for _, name := range []string{"Old", "Issuing", "Issuing", "Root"} {
		issuer := &x509.Certificate{Subject: pkix.Name{CommonName: name}, KeyUsage: x509.KeyUsageCRLSign, SubjectKeyId: []byte{1}}
		der, err := x509.CreateRevocationList(rand.Reader, &x509.RevocationList{Number: big.NewInt(1)}, issuer, key)
		if err != nil {
			t.Fatal(err)
		}
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: certfile.CRL, Bytes: der})...)
	}

	template := &x509.Certificate{SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "Issuing"}}
	issuing, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}

	flags := clitest.ServeAPI(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet {
			fmt.Fprintf(w, `{"issuers": [{"name": "issuing", "certificate": %q}]}`, certfile.PEM(issuing))
			return
		}

		var body struct{ CRL []byte }
		if err := json.NewDecoder(r.Body).Decode(&body); err != nil || !bytes.Contains(body.CRL, []byte("Issuing")) {
			w.WriteHeader(http.StatusBadRequest)
		}
		fmt.Fprint(w, "{}")
	})

	dir := t.TempDir()
	var out strings.Builder
	c := caImportCRLCommand()
	c.SetOut(&out)
	c.SetErr(&out)
	c.SetArgs(append(flags, "issuing", dir+"/all.pem"))

	err = errors.Join(os.WriteFile(dir+"/all.pem", text, 0o600), c.ExecuteContext(t.Context()))
	if err != nil {
		t.Fatalf("importing the CRLs: %v", err)
	}
	expect.Equal(t, "the number of imported CRLs", strings.Count(out.String(), "revoked now"), 2)
}
