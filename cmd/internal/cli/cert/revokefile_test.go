package cert

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"math/big"
	"net/http"
	"os"
	"path"
	"slices"
	"testing"

	"chancery/cmd/internal/cli/internal/clitest"
	"chancery/internal/certfile"
)

// Of a file, every end-entity certificate is revoked, and no CA certificate that only comes with them.
func TestRevokeFileOfSeveral(t *testing.T) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}

	const leaf, other, foreign, issuer, root = 0xa1, 0xa2, 0xa3, 0xc1, 0xc2
	for name, c := range map[string]struct {
		file []int64
		want []string
	}{
		"a chain":           {[]int64{leaf, issuer, root}, []string{"a1"}},
		"the issuer first":  {[]int64{issuer, leaf}, []string{"a1"}},
		"two chains":        {[]int64{leaf, issuer, other, issuer}, []string{"a1", "a2"}},
		"one is refused":    {[]int64{foreign, leaf}, []string{"a3", "a1"}},
		"the chain of a CA": {[]int64{issuer, root}, []string{"c1"}},
	} {
		t.Run(name, func(t *testing.T) {
			var text []byte
			for _, n := range c.file {
				tmpl := &x509.Certificate{SerialNumber: big.NewInt(n), IsCA: n >= issuer, BasicConstraintsValid: true}
				der, err := x509.CreateCertificate(rand.Reader, tmpl, tmpl, key.Public(), key)
				if err != nil {
					t.Fatal(err)
				}
				text = append(text, certfile.PEM(der)...)
			}

			var got []string
			flags := clitest.ServeAPI(t, func(w http.ResponseWriter, r *http.Request) {
				got = append(got, path.Base(path.Dir(r.URL.Path)))
				if got[len(got)-1] == "a3" {
					w.WriteHeader(http.StatusNotFound)
				}
				fmt.Fprint(w, "{}")
			})

			file := t.TempDir() + "/all.pem"
			cmd := certRevoke()
			cmd.SetOut(io.Discard)
			cmd.SetErr(io.Discard)
			cmd.SetArgs(append(flags, "--cause", "superseded", file))
			err := errors.Join(os.WriteFile(file, text, 0o600), cmd.ExecuteContext(t.Context()))
			if (err != nil) != slices.Contains(c.file, foreign) || !slices.Equal(got, c.want) {
				t.Errorf("revoked %q, want %q; %v", got, c.want, err)
			}
		})
	}
}
