package signer

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"testing"
	"time"

	"chancery/formats"
	"chancery/signing/release"
	"chancery/signing/signapi"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
	"chancery/test/kit/story"
)

var requestID = regexp.MustCompile(`\b[0-9a-f]{16}\b`)

// decide has the officers approve the request that a command makes, and returns its ID and what they were shown.
func decide(p *site.WithSigner, args ...string) (id, shown string) {
	p.T.Helper()

	id = requestID.FindString(p.Run(5, args...))
	shown = p.Run(0, "approve", "show", id)
	if outcome := p.Approve(id); outcome.State != "done" {
		p.T.Fatalf("the request of %v is %s, want done: %s", args, outcome.State, outcome.Reason)
	}
	return id, shown
}

// ceremonyOf returns the command that asks for one step.
func ceremonyOf(p *site.WithSigner, step string) []string {
	return []string{"ceremony", "run", p.Write("ceremony.yaml", "ceremony: One step\nsteps:\n- "+step+"\n"), "--no-wait"}
}

func newCSR(p *site.WithSigner, commonName string) string {
	key := must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	der := must(x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{Subject: pkix.Name{CommonName: commonName}}, key))
	return p.Write("request.csr", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE REQUEST", Bytes: der})))
}

func TestHonestServerCertifiesUnderSignedApprovals(whole *testing.T) {
	whole.Parallel()
	p := site.NewWithSigner(whole)
	t := story.Of(whole)
	p.Found()
	p.Act("key", "create", "responder", "--purpose", "ocsp", "--algorithm", "P-256")

	t.Step("a root, and a CA below it with a key in another HSM", func() {
		_, shown := decide(p, ceremonyOf(p, `root: {name: second, subject: {CN: Second}, members: [alpha]}`)...)
		expect.Contains(t, "the request", shown, "signed approval  issuer second: one certificate for the signer's key of CA second")

		step := `intermediate: {name: lab, issuer: second, subject: {CN: Lab}, members: [beta], permit: ["dns:lab.example"]}`
		_, shown = decide(p, ceremonyOf(p, step)...)
		expect.Contains(t, "the request", shown, "a CA with the path length 0; usages keyCertSign, cRLSign; constrained to dns:lab.example")
	})

	t.Step("a cross-certificate for a key that is older than the ceilings", func() {
		decide(p, ceremonyOf(p, `cross_certificate: {by: second, of: issuing, profile: issuing}`)...)
	})

	t.Step("a CA whose key is elsewhere", func() {
		_, shown := decide(p, "ca", "sign", "mesh", "--csr", newCSR(p, "Mesh"), "--issuer", "root", "--permit", "dns:mesh.example",
			"--valid-for", "1y")
		expect.Contains(t, "the request", shown, "for up to 1y; subject CN=Mesh")
	})

	t.Step("a certificate of a profile that needs approval", func() {
		profile := `{"approval": true, ` + labProfile("2y")[1:]
		act(p, apply(p, "profiles/voted", profile)...)

		out := filepath.Join(p.Dir, "voted")
		_, shown := decide(p, "cert", "issue", "www.lab.example", "--profile", "voted", "--valid-for", "400d", "--out", out)
		expect.Contains(t, "the request", shown, "for up to 1y35d; subject CN=www.lab.example; usages digitalSignature, serverAuth")
	})

	t.Step("certificates for code, documents and timestamps now need approval", func() {
		for _, profile := range []string{"code-signing", "document-signing", "time-stamping"} {
			decide(p, "cert", "issue", "--csr", newCSR(p, "Builds"), "--profile", profile, "--out", filepath.Join(p.Dir, profile))
		}
	})

	t.Step("the root certifies its responder without a vote", func() {
		act(p, apply(p, "issuers/root", `{"ocsp": {"enabled": true, "key": "responder"}}`)...)

		root := filepath.Join(p.Dir, "root.pem")
		chain := p.Write("chain.pem", must(issue(p, "", "tls-server", labHost)).Chain)
		url := "http://" + p.HTTP + "/ocsp"
		answer := program.Must(t, nil, "openssl", "ocsp", "-url", url, "-issuer", root, "-cert", chain, "-CAfile", root)
		expect.Contains(t, "the OCSP response", answer, "good")
	})

	t.Step("a new root with its cross-certificate, under one vote", func() {
		_, shown := decide(p, "ca", "rotate", "root", "--one-vote")
		expect.Contains(t, "the request", shown, "issuer root-2: one certificate for the signer's key of CA root-2")
		expect.Contains(t, "the request", shown, "issuer root: one certificate for the signer's key of CA root-2")
	})

	t.Step("a CA is finished after a crash, with the same bytes", func() {
		p.S.Stop()
		env := p.Env
		p.Env = append(slices.Clip(env), "CHANCERY_FAILPOINT=issuer-signed:1")
		p.S = p.Serve()
		p.Env = env

		id := ask(p, ceremonyOf(p, `intermediate: {name: late, issuer: second, subject: {CN: Late}}`)...)
		for _, officer := range []string{"alice", "bob"} {
			p.Try(append([]string{"approve", "sign", id}, as(p, officer)...)...)
		}
		p.S.Ended()

		p.S = p.Serve()
		expect.Contains(t, "the server's log", p.S.Log.String(), "left by a crash has been signed")
	})

	t.Step("the signer has refused nothing, and the ledger verifies", func() {
		expectSigningLimitsInStep(p)
		asRoot(p, 0, "audit", "verify")
	})
}

var toContinue = regexp.MustCompile(`--request (([0-9a-f]{16})\S*)`)

// askToSign runs a command that needs approval, and returns the request's ID and the command that collects the signatures.
func askToSign(p *site.WithSigner, args ...string) (id string, collect []string) {
	p.T.Helper()

	found := toContinue.FindStringSubmatch(p.Run(5, args...))
	return found[2], append(slices.Clip(args), "--request", found[1])
}

func TestHonestServerSignsUnderSignedApprovals(whole *testing.T) {
	whole.Parallel()
	p := site.NewWithSigner(whole)
	t := story.Of(whole)
	p.Found()
	p.Act("key", "create", "release", "--purpose", "code", "--algorithm", "P-256")
	p.Act("key", "create", "packages", "--purpose", "openpgp", "--algorithm", "P-256")

	t.Step("the officers approve one file, in each kind of message", func() {
		act(p, apply(p, "signing/release", `{"approval": true, "checked": false}`)...)
		act(p, apply(p, "signing/packages", `{"approval": true, "checked": false}`)...)

		for format, key := range map[string]string{"cms": "release", "ssh": "release", "openpgp": "packages"} {
			id, collect := askToSign(p, "sign", p.Write(format+".txt", format), "--key", key, "--format", format)
			p.Says(0, "signed approval  signing "+key+": signatures: 1, each once", "approve", "show", id)
			expect.Equal(t, "the request for "+format, p.Approve(id).State, "done")
			p.Run(0, collect...)
		}
	})

	t.Step("the signer's journal has the digest of the file", func() {
		found := p.Signer(0, "journal", "--digest", fmt.Sprintf("%X", sha256.Sum256([]byte("cms"))))
		expect.Contains(t, "chancery-hsm journal", found, "cms by key release")
	})

	t.Step("a package that is signed after its content is refused", func() {
		digest := make([]byte, sha256.Size)
		statement := &formats.Statement{Format: "cms", Hash: "sha256", Digest: digest, Artefact: digest}
		content := []release.File{{Name: "a.txt", Statement: statement}}
		nupkg := release.File{Name: "app.nupkg", Package: &release.Package{SHA256: digest, Format: "nuget", Files: content}}

		p.Act("key", "create", "windows", "--purpose", "code", "--algorithm", "RSA-3072")
		act(p, apply(p, "signing/windows", `{"approval": true, "checked": false}`)...)
		err := post(p, "/api/v1/sign/releases", signapi.ReleaseRequest{Key: "windows", Files: []release.File{nupkg}}, nil)
		expect.Error(t, "asking for it", err, "sign the files before you pack them")
	})

	t.Step("the key's own approver checks a release against the files", func() {
		act(p, apply(p, "signing/release", `{"approvers": {"people": ["bob"], "need": 1}, "checked": true}`)...)
		p.Write("dist/one.ps1", "Write-Output 1\r\n")
		dist := filepath.Dir(p.Write("dist/two.txt", "two"))

		id, collect := askToSign(p, "sign", dist, "--key", "release", "--detached")
		p.Says(0, "signatures: 2, each once", append([]string{"approve", "sign", id, "--file", dist}, as(p, "bob")...)...)
		p.Says(0, "Signed 2 files", append(collect, "--wait")...)
	})

	t.Step("a signature that has failed after the HSM is tried again with the same bytes", func() {
		// No time-stamp comes from there, and it is asked for after the signature.
		policy := fmt.Sprintf(`{"approvers": {"people": ["bob"], "need": 1}, "checked": false, "stamp_url": "http://%s/nowhere"}`, p.HTTP)
		act(p, apply(p, "signing/release", policy)...)

		id, collect := askToSign(p, "sign", p.Write("late.txt", "late"), "--key", "release", "--timestamp")
		p.Run(0, append([]string{"approve", "sign", id}, as(p, "bob")...)...)
		first, _ := p.Try(append(collect, "--wait")...)
		expect.Contains(t, "the first attempt", first, "is not issuing time-stamps")

		second := time.Now().Unix()
		await.Until(t, "the clock shows another second", func() bool { return time.Now().Unix() > second })
		again, _ := p.Try(collect...)
		expect.Contains(t, "the second attempt", again, "is not issuing time-stamps")
	})

	t.Step("the signer has refused nothing, and the ledger verifies", func() {
		expectSigningLimitsInStep(p)
		asRoot(p, 0, "audit", "verify")
	})
}
