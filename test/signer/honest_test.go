package signer

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"chancery/test/kit/await"
	"chancery/test/kit/expect"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
	"chancery/test/kit/story"
)

func TestMain(m *testing.M) { site.Main(m) }

func stateOf(p *site.WithSigner, member string) string {
	p.T.Helper()

	var m struct{ State string }
	p.Get("hsm/members/"+member, &m)
	return m.State
}

func awaitState(p *site.WithSigner, member, want string) {
	p.T.Helper()
	await.Until(p.T, "HSM "+member+" is "+want, func() bool { return stateOf(p, member) == want })
}

// awaitAll waits for the three HSMs that are always online. SoftHSM loses a token if its process is killed amid a login.
func awaitAll(p *site.WithSigner, want string) {
	p.T.Helper()
	for _, member := range []string{"alpha", "beta", "gamma"} {
		awaitState(p, member, want)
	}
}

// foreignKey has another program generate a P-256 key on a token.
func foreignKey(p *site.WithSigner, token, label, id string) {
	p.T.Helper()

	program.Must(p.T, []string{"SOFTHSM2_CONF=" + p.TokenFile(token, "softhsm2.conf")}, "pkcs11-tool", "--module", site.SoftHSMModule,
		"--token-label", token, "--login", "--pin", "user-pin", "--keypairgen", "--key-type", "EC:prime256v1", "--usage-sign",
		"--label", label, "--id", id)
	program.Must(p.T, nil, "chown", "-R", "sync", p.TokenFile(token, "tokens"))
}

// wrapNewKey generates a key outside, and wraps it for an import session of SoftHSM, whose OAEP has SHA-1. It returns the files.
func wrapNewKey(p *site.WithSigner, wrapping string) (blob, public string) {
	p.T.Helper()

	block, _ := pem.Decode(must(os.ReadFile(wrapping)))
	to := must(x509.ParsePKIXPublicKey(block.Bytes)).(*rsa.PublicKey)
	key := must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	wrapped := must(rsa.EncryptOAEP(crypto.SHA1.New(), rand.Reader, to, must(x509.MarshalPKCS8PrivateKey(key)), nil))

	spki := must(x509.MarshalPKIXPublicKey(key.Public()))
	return p.Write("blob", string(wrapped)), p.Write("public.txt", base64.StdEncoding.EncodeToString(spki))
}

// offlineToken makes a token, and returns its entry in the configuration as an offline HSM.
func offlineToken(p *site.WithSigner, name string) string {
	return strings.Replace(p.NewToken(name), "pin: file:"+p.TokenFile(name, "pin"), "pin: \"shares:\"\n      role: offline", 1)
}

// giveShares has both officers give their shares to the ceremony that waits for them.
func giveShares(p *site.WithSigner, member string) {
	p.T.Helper()

	await.Until(p.T, "a ceremony waits for shares", func() bool { return strings.Contains(p.Run(0, "hsm", "ceremonies"), member) })
	for _, name := range []string{"alice", "bob"} {
		p.Run(0, "hsm", "share", member, "--officer", name, "--officer-key", filepath.Join(p.Dir, name+".pem"))
	}
}

func TestEveryCeremonyWorksBehindTheSigner(whole *testing.T) {
	whole.Parallel()
	p := site.NewWithSigner(whole)
	t := story.Of(whole)
	p.Found()

	t.Step("a key is generated, copied and backed up", func() {
		p.Act("key", "create", "contracts", "--purpose", "document", "--algorithm", "P-256")
		p.Act("key", "create", "orders", "--purpose", "sealing")
		p.Run(0, "hsm", "backup", "far", "--out", filepath.Join(p.Dir, "manifest"), "--verify")
	})

	t.Step("a forgotten SO PIN is named", func() {
		pin := p.TokenFile("beta", "so-pin")
		program.Must(t, nil, "mv", pin, pin+".away")
		defer program.Must(t, nil, "mv", pin+".away", pin)

		shown := p.Run(5, "key", "create", "forgotten", "--purpose", "document", "--algorithm", "P-256")
		expect.Contains(t, "the request", shown, "SO PINs are needed for beta")
	})

	t.Step("an HSM joins, and neither service restarts", func() {
		p.HSMs += p.NewToken("gamma")
		p.Reconfigure()
		p.Act("hsm", "add", "gamma")
		expect.Equal(t, "the state of gamma", stateOf(p, "gamma"), "up")
	})

	t.Step("a key is exported and destroyed, and another imported", func() {
		wrapping := filepath.Join(p.Dir, "wrap.pem")
		session := strings.Fields(p.Run(0, "key", "import-session", "--hsm", "alpha", "--out", wrapping))[1]
		request := p.Act("key", "export", "contracts", "--to", wrapping)
		p.Run(0, "key", "export", "contracts", "--request", request, "--out", filepath.Join(p.Dir, "exported"))
		p.Run(0, "key", "disable", "contracts", "--reason", "it has moved")
		p.Act("key", "destroy", "contracts")

		blob, public := wrapNewKey(p, wrapping)
		p.Act("key", "import", "brought", "--session", session, "--blob", blob, "--mechanism", "RSA-OAEP", "--public-key", public)
	})

	t.Step("a key is adopted and destroyed", func() {
		foreignKey(p, "alpha", "old", "0badc0de")
		p.Act("key", "adopt", "old", "--hsm", "alpha", "--cka-id", "0badc0de", "--purpose", "document", "--algorithm", "P-256",
			"--accept", "DECRYPT=true,MODIFIABLE=true,UNWRAP=true,WRAP=true")
		p.Run(0, "key", "disable", "old", "--reason", "it is replaced")
		p.Act("key", "destroy", "old")
	})

	t.Step("new officers decide", func() {
		key := filepath.Join(p.Dir, "carol.pem")
		program.Must(t, nil, p.Bin, "people", "new-key", "carol", "--out", key)
		before := p.Signer(0, "status")
		p.Act("people", "add", "carol", "--public-key", key+".pub", "--role", "crypto-officer")
		if after := p.Signer(0, "status"); after == before {
			t.Errorf("the signer has not learnt of the new officers:\n%s", after)
		}
		p.Act("key", "create", "later", "--purpose", "document", "--algorithm", "P-256")
	})

	t.Step("an offline HSM joins, is activated by shares, and ends with the signer", func() {
		p.HSMs += offlineToken(p, "vault")
		p.Reconfigure()
		p.Act("hsm", "add", "vault")

		p.Run(5, "hsm", "activate", "vault", "--reason", "a test", "--no-wait")
		giveShares(p, "vault")
		awaitState(p, "vault", "up")

		p.StopSigner(syscall.SIGTERM)
		awaitAll(p, "down")
		p.StartSigner()
		awaitState(p, "vault", "inactive")
	})

	t.Step("either service restarts without the other", func() {
		awaitAll(p, "up")
		p.StopSigner(syscall.SIGKILL)
		awaitAll(p, "down")

		// The server first sees only that a worker has ended. It learns the cause when it tries to start the next one.
		for _, member := range []string{"alpha", "beta", "gamma"} {
			await.Until(t, "hsm show names the signer", func() bool {
				return strings.Contains(p.Run(0, "hsm", "show", member), "chancery-hsm")
			})
		}
		expect.Contains(t, "doctor", asRoot(p, 8, "doctor", "--hsm", "alpha"), "✗ signer")
		await.Until(t, "the status names the signer", func() bool {
			status, _ := p.Try("status")
			return strings.Contains(status, "The signer is not available")
		})
		status := p.Run(1, "status")
		expect.Equal(t, "the findings that are broken", strings.Count(status, "BROKEN"), 1)
		expect.Lacks(t, "the status", status, "chancery doctor")

		p.StartSigner()
		awaitAll(p, "up")
		p.Certificate("new-signer")

		p.S.Kill()
		p.Start()
	})

	t.Step("a server that starts before the signer serves the last CRLs", func() {
		p.Certificate("doomed")
		p.S.Stop()
		p.StopSigner(syscall.SIGTERM)
		p.S = p.Serve()
		last := p.S.CRL("issuing")
		expect.Contains(t, "the status", p.Run(1, "status"), "The signer is not available")
		expect.Contains(t, "cert revoke", p.Run(1, "cert", "revoke", "doomed.example.lab"), "no HSM can sign the CRL of issuing")

		p.StartSigner()
		await.Until(t, "the CRL has the revocation", func() bool {
			return len(p.S.CRL("issuing").RevokedCertificateEntries) > len(last.RevokedCertificateEntries)
		})
		awaitAll(p, "up")
		p.Certificate("late-signer")
	})

	t.Step("nothing was refused, and the ledger verifies", func() {
		program.Must(t, nil, p.Bin, "doctor", "--config", p.Config, "--hsm", "alpha")
		program.Must(t, nil, p.Bin, "audit", "verify", "--config", p.Config)
		p.Act("hsm", "retire", "--reason", "the test is over")
		expect.Contains(t, "chancery-hsm status", p.Signer(0, "status"), "Refusals     none")
		expect.Lacks(t, "the server's log", p.S.Log.String(), "could not record its retirement")
	})
}

func TestRejectedPINIsRememberedByTheSigner(t *testing.T) {
	t.Parallel()
	p := site.NewWithSigner(t)
	p.Found()

	p.StopSigner(syscall.SIGTERM)
	if err := os.WriteFile(p.TokenFile("beta", "pin"), []byte("mistyped\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	p.StartSigner()
	awaitState(p, "beta", "fenced")

	// Neither a new signer nor a request of the server gives the same PIN another try.
	p.StopSigner(syscall.SIGTERM)
	p.StartSigner()
	p.Says(6, "is not tried again", "hsm", "admit", "beta", "--reason", "once more")

	if err := os.WriteFile(p.TokenFile("beta", "pin"), []byte("user-pin\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	p.Run(0, "hsm", "admit", "beta", "--reason", "corrected")
	expect.Equal(t, "the state of beta", stateOf(p, "beta"), "up")
}
