package bench

import (
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"encoding/pem"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"

	"chancery/test/kit/await"
	"chancery/test/kit/pgcluster"
	"chancery/test/kit/ports"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
)

// stepCA starts the peer with a P-384 issuer in SoftHSM, on Badger (its default) or on PostgreSQL. It logs each request, as
// step ca init sets it up to and as Chancery does. The settings follow smallstep's pages "Configuring step-ca" and
// "Cryptographic protection".
func (a *arena) stepCA(name string, pg *pgcluster.Cluster) *contender {
	b := a.b
	binary := os.Getenv("CHANCERY_STEP_CA")
	if binary == "" {
		b.Skip("make bench-peers builds step-ca and runs this")
	}
	s := &site.Site{T: b, Dir: b.TempDir(), HTTPS: ports.Addr(b), Log: &program.Output{}}
	env := stepIssuer(b, s.Dir)
	key := newP256()
	type object = map[string]any
	db := object{"type": "badgerv2", "dataSource": filepath.Join(s.Dir, "db")}
	if pg != nil {
		db = object{"type": "postgresql", "dataSource": pg.Database()}
	}
	write(b, s.Dir, "ca.json", must1(json.Marshal(object{
		"root": "root.pem", "crt": "issuer.pem", "key": "pkcs11:id=01;object=issuer",
		"kms":     object{"type": "pkcs11", "uri": "pkcs11:module-path=/usr/lib/softhsm/libsofthsm2.so;token=peer?pin-value=123456"},
		"address": s.HTTPS, "dnsNames": []string{"localhost"}, "logger": object{"format": "text"}, "db": db,
		"authority": object{"disableIssuedAtCheck": true, "provisioners": []object{
			{"type": "ACME", "name": "acme"},
			{"type": "JWK", "name": "api", "key": jose.JSONWebKey{Key: key.Public(), KeyID: "api", Algorithm: "ES256"}},
		}},
	})))
	cmd := exec.CommandContext(b.Context(), binary,
		"--insecure", "--acme-http-port", strconv.Itoa(a.port), "--resolver", a.resolver, "ca.json")
	cmd.Dir, cmd.Env, cmd.Stdout, cmd.Stderr = s.Dir, append(env, "STEPPATH="+s.Dir), s.Log, s.Log
	if err := cmd.Start(); err != nil {
		b.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	b.Cleanup(func() { <-ended })
	await.Until(b, "step-ca answers", func() bool {
		if len(ended) > 0 {
			b.Fatalf("step-ca ended:\n%s", s.Log)
		}
		_, err := s.API(s.Client(), "", "GET", "/health", nil, nil)
		return err == nil
	})

	signer := must1(jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: jose.JSONWebKey{Key: key, KeyID: "api"}}, nil))
	c := &contender{name: name, pids: withDatabase(pg, cmd.Process.Pid)}
	a.enrol(c, "/acme/acme/directory", s)
	c.certificate = func(caller int, name string) error {
		now := time.Now().Unix()
		claims := object{
			"iss": "api", "aud": s.URL("/1.0/sign"), "sub": name, "sans": []string{name}, "jti": rand.Text(), "nbf": now, "exp": now + 300,
		}
		token := must1(must1(signer.Sign(must1(json.Marshal(claims)))).CompactSerialize())
		_, err := s.API(c.accounts[caller].HTTPClient, "", "POST", "/1.0/sign", object{"csr": must1(site.NewCSR(name)), "ott": token}, nil)
		return err
	}
	return c
}

// stepIssuer writes root.pem and issuer.pem, puts the issuer's key into a new token, and returns the environment for it.
func stepIssuer(b *testing.B, dir string) (env []string) {
	rootKey, key := newIssuerKey(), newIssuerKey()
	template := func(name string) *x509.Certificate {
		return &x509.Certificate{Subject: pkix.Name{CommonName: name}, NotBefore: time.Now().Add(-time.Hour),
			NotAfter: time.Now().AddDate(1, 0, 0), IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign}
	}
	for name, k := range map[string]*ecdsa.PrivateKey{"root": rootKey, "issuer": key} {
		der := must1(x509.CreateCertificate(rand.Reader, template(name), template("root"), k.Public(), rootKey))
		write(b, dir, name+".pem", pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
	}

	write(b, dir, "key.pem", pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: must1(x509.MarshalPKCS8PrivateKey(key))}))
	write(b, dir, "softhsm.conf", []byte("directories.tokendir = "+b.TempDir()+"\n"))
	env = []string{"SOFTHSM2_CONF=" + filepath.Join(dir, "softhsm.conf")}
	program.Must(b, env, "softhsm2-util", "--init-token", "--free", "--label", "peer", "--pin", "123456", "--so-pin", "12345678")
	program.Must(b, env, "softhsm2-util", "--import", filepath.Join(dir, "key.pem"), "--token", "peer", "--label", "issuer", "--id", "01",
		"--pin", "123456")
	return env
}
