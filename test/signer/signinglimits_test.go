package signer

import (
	"bytes"
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"

	"chancery/api"
	"chancery/formats/timestamp"
	"chancery/hsmstore/protocol/rates"
	"chancery/sshca/sshapi"
	"chancery/test/fake/device"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
	"chancery/test/kit/pgcluster"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
	"chancery/test/kit/story"
	"chancery/test/kit/tier"
)

// labProfile returns a profile for servers below lab.example.
func labProfile(validity string) string {
	return fmt.Sprintf(`{"keys": ["P-256"], "validity": %q, "names": {"kinds": ["dns"], "permit": ["dns:lab.example"]}, `+
		`"subject": {"common_name": "name"}, "key_usage": ["digitalSignature"], "ext_key_usage": ["serverAuth"]}`, validity)
}

const deployRole = `{"users": {"roles": {"default": {"requesters": ["*"], "principals": ["deploy"], "force_command": "make"}}}}`

// apply returns the command that asks for one policy.
func apply(p *site.WithSigner, file, document string) []string {
	p.T.Helper()

	dir := p.T.TempDir()
	path := filepath.Join(dir, file+".json")
	program.Must(p.T, nil, "mkdir", filepath.Dir(path))
	if err := os.WriteFile(path, []byte(document), 0o600); err != nil {
		p.T.Fatal(err)
	}
	return []string{"apply", "-f", dir}
}

// ask makes a request and returns its ID.
func ask(p *site.WithSigner, args ...string) string {
	p.T.Helper()

	return regexp.MustCompile(`([0-9a-f]{16}) waits for`).FindStringSubmatch(p.Run(5, args...))[1]
}

// act has the officers approve what a command asks for, whatever else it prints.
func act(p *site.WithSigner, args ...string) {
	p.T.Helper()

	if outcome := p.Approve(ask(p, args...)); outcome.State != "done" {
		p.T.Fatalf("the request of %v is %s, want done: %s", args, outcome.State, outcome.Reason)
	}
}

// as returns the flags with which an officer signs.
func as(p *site.WithSigner, officer string) []string {
	return []string{"--officer", officer, "--officer-key", filepath.Join(p.Dir, officer+".pem")}
}

// spendRate has a root certify CAs until it has reached its rate.
func spendRate(p *site.WithSigner, root string) {
	p.T.Helper()

	signed := 0
	await.Until(p.T, root+" has reached its rate", func() bool {
		signed++
		name := fmt.Sprintf("below-%s-%d", root, signed)
		sign := []string{"ca", "sign", name, "--csr", newCSR(p, name), "--issuer", root, "--permit", "dns:lab.example", "--valid-for", "1y"}
		outcome := p.Approve(ask(p, append(sign, as(p, "carol")...)...))
		return strings.Contains(outcome.Reason, "has reached its hourly signing limit")
	})
}

func post(p *site.WithSigner, path string, body, into any) error {
	client := p.S.Client()
	defer client.CloseIdleConnections()

	_, err := p.S.API(client, p.S.Token(), "POST", path, body, into)
	return err
}

// issue asks for a certificate. The issuer may be "".
func issue(p *site.WithSigner, issuer, profile string, asked x509.CertificateRequest) (c api.CertificateDetail, err error) {
	key := must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	csr := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE REQUEST", Bytes: must(x509.CreateCertificateRequest(rand.Reader, &asked, key))})

	body := map[string]string{"csr": string(csr), "profile": profile}
	if issuer != "" {
		body["issuer"] = issuer
	}
	err = post(p, "/api/v1/certificates", body, &c)
	return c, err
}

var labHost = x509.CertificateRequest{Subject: pkix.Name{CommonName: "www.lab.example"}, DNSNames: []string{"www.lab.example"}}

func newSSHKey() ssh.PublicKey {
	public, _, _ := ed25519.GenerateKey(nil)
	return must(ssh.NewPublicKey(public))
}

// signingLimitsAtSigner returns the digest that chancery-hsm status shows. That also fails if the signer has refused anything.
func signingLimitsAtSigner(p *site.WithSigner) string {
	p.T.Helper()
	return regexp.MustCompile(`(?m)^Limits +(\S+)$`).FindStringSubmatch(p.Signer(0, "status"))[1]
}

// expectSigningLimitsInStep checks that the signer has exactly the signing limits that the policies need.
func expectSigningLimitsInStep(p *site.WithSigner) {
	p.T.Helper()

	shown := p.Run(0, "hsm", "ceilings", "show")
	expect.Contains(p.T, "hsm ceilings show", shown, "The signing limits allow what the policies need, and no more")
	expect.Contains(p.T, "hsm ceilings show", shown, "Limits    "+signingLimitsAtSigner(p))
}

// stampAtOnce asks for several timestamps at the same time, so that they share batches.
func stampAtOnce(server string, n int) []error {
	errs := make([]error, n)
	var asking sync.WaitGroup
	for i := range errs {
		asking.Go(func() { errs[i] = stamp(server, byte(i)) })
	}
	asking.Wait()
	return errs
}

func stamp(server string, text byte) error {
	digest := sha256.Sum256([]byte{text})
	asked := timestamp.Request{Imprint: timestamp.Imprint{Hash: crypto.SHA256, Digest: digest[:]}, Certificates: true}
	response, err := await.Client.Post("http://"+server+"/tsa", "application/timestamp-query", bytes.NewReader(must(asked.Encode())))
	if err != nil {
		return err
	}
	defer response.Body.Close()

	body := must(io.ReadAll(response.Body))
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("status %d: %s", response.StatusCode, body)
	}
	_, err = timestamp.ReadResponse(body, asked)
	return err
}

func TestHonestServerStaysBelowItsSigningLimits(whole *testing.T) {
	whole.Parallel()
	p := site.NewWithSigner(whole)
	t := story.Of(whole)
	p.Found()

	t.Step("a new CA has its ceilings without a vote", func() {
		expectSigningLimitsInStep(p)
		p.Says(0, "certificates for up to 90d", "hsm", "ceilings", "show")
		expect.Lacks(t, "the requests", p.Run(0, "approve", "list"), "Update the signing limits")

		out, _ := p.Try("hsm", "ceilings", "propose")
		expect.Contains(t, "proposing them again", out, "already allow exactly what the policies need")
	})

	t.Step("the built-in profiles issue", func() {
		person := x509.CertificateRequest{
			Subject: pkix.Name{CommonName: "Jane Doe", Organization: []string{"Lab"}}, EmailAddresses: []string{"jane@lab.example"},
		}
		for profile, asked := range map[string]x509.CertificateRequest{
			"tls-server": labHost, "tls-client": labHost, "mtls": labHost, "short-lived": labHost, "service": labHost,
			"workload": labHost, "vpn": labHost, "wifi": labHost, "person": person, "smime": person,
		} {
			_, err := issue(p, "", profile, asked)
			expect.Outcome(t, "a certificate of profile "+profile, err, "")
		}
	})

	t.Step("a revocation reaches the CRL and OCSP", func() {
		p.Act("key", "create", "responder", "--purpose", "ocsp", "--algorithm", "P-256")
		act(p, apply(p, "issuers/issuing", `{"ocsp": {"enabled": true, "key": "responder"}}`)...)

		c := must(issue(p, "", "tls-server", labHost))
		p.Run(0, "cert", "revoke", c.Serial)
		p.S.AwaitRevoked(c.Serial)

		chain := p.Write("chain.pem", c.Chain)
		answer := program.Must(t, nil, "openssl", "ocsp", "-url", "http://"+p.HTTP+"/ocsp", "-issuer", chain, "-serial", "0x"+c.Serial,
			"-CAfile", filepath.Join(p.Dir, "root.pem"), "-verify_other", chain)
		expect.Contains(t, "the OCSP response", answer, "revoked")
	})

	t.Step("one vote changes a profile and its ceiling, and cancels a request that would undo both", func() {
		act(p, apply(p, "profiles/lab", labProfile("30d"))...)
		shorter := ask(p, apply(p, "profiles/lab", labProfile("1d"))...)
		act(p, apply(p, "profiles/lab", labProfile("2y"))...)

		p.Run(0, append([]string{"approve", "sign", shorter}, as(p, "alice")...)...)
		p.Says(0, "cancelled", append([]string{"approve", "sign", shorter}, as(p, "bob")...)...)

		c := must(issue(p, "", "lab", labHost))
		expect.Equal(t, "the years of the certificate", int(c.NotAfter.Sub(c.NotBefore).Hours()/24/365+0.5), 2)
		expectSigningLimitsInStep(p)
	})

	t.Step("requests outlast new colleagues", func() {
		profile := ask(p, apply(p, "profiles/lab", labProfile("3y"))...)
		key := ask(p, "key", "create", "earlier", "--purpose", "document", "--algorithm", "P-256")

		var colleagues []string
		for _, name := range []string{"dana", "erin"} {
			file := filepath.Join(t.TempDir(), name+".pem")
			program.Must(t, nil, program.Chancery, "people", "new-key", name, "--out", file)
			colleagues = append(colleagues, ask(p, "people", "add", name, "--public-key", file+".pub", "--role", "auditor"))
		}

		for _, id := range append(colleagues, profile, key) {
			outcome := p.Approve(id)
			expect.Equal(t, "the state and the reason", outcome.State+outcome.Reason, "done")
		}

		c := must(issue(p, "", "lab", labHost))
		expect.Equal(t, "the years of the certificate", int(c.NotAfter.Sub(c.NotBefore).Hours()/24/365+0.5), 3)
		expectSigningLimitsInStep(p)
	})

	t.Step("an SSH role signs", func() {
		p.Act("connect", "default", "--for", "ssh", "--file", p.Write("ssh.json", deployRole))
		order := sshapi.SignRequest{PublicKey: string(ssh.MarshalAuthorizedKey(newSSHKey())), Principals: []string{"deploy"}}
		expect.Outcome(t, "an SSH certificate", post(p, sshapi.SignKey.Path, order, nil), "")
	})

	t.Step("a new key signs, and so does its next version", func() {
		p.Act("key", "create", "release", "--purpose", "code", "--algorithm", "P-256")
		p.Run(0, "sign", p.Write("one.txt", "one"), "--key", "release")

		p.Act("key", "rotate", "release")
		p.Run(0, "sign", p.Write("two.txt", "two"), "--key", "release")
	})

	t.Step("timestamps are made in batches, where a time service keeps the clock", func() {
		for _, err := range stampAtOnce(p.HTTP, 20) {
			if err != nil && !strings.Contains(err.Error(), "clock") {
				t.Errorf("a timestamp: %v", err)
			}
		}
	})

	t.Step("a new key encrypts and decrypts", func() {
		p.Act("key", "create", "orders", "--purpose", "sealing")
		p.Run(0, "hsm", "backup", "far", "--out", filepath.Join(p.Dir, "manifest"))

		file := p.Write("order.txt", "seven pumps")
		p.Run(0, "encrypt", file, "--key", "orders")
		p.Says(0, "seven pumps", "decrypt", file+".sealed", "--out", "-")
	})

	bank := x509.CertificateRequest{DNSNames: []string{"bank.example"}}
	t.Step("one list bounds the names of all profiles", func() {
		out, _ := p.Try(apply(p, "server/names", `{"permit": ["dns:lab.example"]}`)...)
		expect.Contains(t, "a list without the server's name", out, "leaves out dns:localhost")
		act(p, apply(p, "server/names", `{"permit": ["dns:lab.example", "dns:localhost"]}`)...)

		_, err := issue(p, "", "tls-server", bank)
		expect.Error(t, "a foreign name", err, `does not allow the name \"bank.example\"`)
		_, err = issue(p, "", "service", x509.CertificateRequest{Subject: pkix.Name{CommonName: "vault"}})
		expect.Error(t, "a foreign host as the CN", err, "does not allow the name")

		p.Act("key", "create", "nightly", "--purpose", "code", "--algorithm", "P-256")
		p.Run(0, "sign", p.Write("three.txt", "three"), "--key", "nightly")
	})

	t.Step("the key of SCEP gets its certificate", func() {
		p.Act("key", "create", "scep-ra", "--purpose", "envelope", "--algorithm", "RSA-OAEP-2048")
		act(p, apply(p, "enrolments/routers", `{"protocols": ["scep"], "names": ["*"]}`)...)
		_, err := device.RA(await.Client, "http://"+p.HTTP+"/scep/routers")
		expect.Outcome(t, "GetCACert", err, "")

		p.Act("key", "create", "scep-soft", "--purpose", "secret")
		act(p, apply(p, "enrolments/soft", `{"protocols": ["scep"], "names": ["*"], "scep": {"key": "scep-soft"}}`)...)
		_, err = device.RA(await.Client, "http://"+p.HTTP+"/scep/soft")
		expect.Outcome(t, "GetCACert for a key in software", err, "")
	})

	t.Step("an officer asks for a new CA, which takes over", func() {
		key := filepath.Join(p.Dir, "carol.pem")
		program.Must(t, nil, p.Bin, "people", "new-key", "carol", "--out", key)
		p.Act("people", "add", "carol", "--public-key", key+".pub", "--role", "crypto-officer")

		act(p, append([]string{"ca", "rotate", "issuing", "--one-vote"}, as(p, "carol")...)...)
		c := must(issue(p, "", "tls-server", labHost))
		if c.Issuer == "issuing" {
			t.Errorf("the old CA still issues")
		}

		_, err := issue(p, "", "tls-server", bank)
		expect.Error(t, "a foreign name from the successor", err, "does not allow the name")

		act(p, apply(p, "server/names", `{}`)...)
		_, err = issue(p, "", "tls-server", bank)
		expect.Outcome(t, "a foreign name without the list", err, "")
		expectSigningLimitsInStep(p)
	})

	t.Step("the server stops below a rate, also after its restart", func() {
		successor := must(issue(p, "", "tls-server", labHost)).Issuer
		act(p, apply(p, "issuers/"+successor, `{"ceiling": {"per_hour": 10}}`)...)

		stopped := "signs no certificates: the key " + successor + " has reached its hourly signing limit"
		otherRate := 1000

		// A new hour begins the count again, and so this attempt too.
		await.Until(t, "a restart within the hour in which the rate was reached", func() bool {
			hour := rates.Hour(time.Now())
			var before error
			await.Until(t, "the server refuses", func() bool {
				_, before = issue(p, "", "tls-server", labHost)
				return before != nil
			})

			otherRate++
			act(p, apply(p, "issuers/issuing", fmt.Sprintf(`{"ceiling": {"per_hour": %d}}`, otherRate))...)
			statusAfterGrant, _ := p.Try("status")

			p.S.Stop()
			p.S = p.Serve()
			statusAfterRestart, _ := p.Try("status")
			_, after := issue(p, "", "tls-server", labHost)
			if rates.Hour(time.Now()) != hour {
				return false
			}

			expect.Error(t, "a certificate above the rate", before, "has reached its hourly signing limit")
			expect.Error(t, "the first certificate after the restart", after, "has reached its hourly signing limit")
			expect.Contains(t, "the status after a change to another issuer", statusAfterGrant, stopped)
			expect.Contains(t, "the status after the restart", statusAfterRestart, stopped)
			return true
		})

		act(p, apply(p, "issuers/"+successor, `{"ceiling": {"per_hour": 1000}}`)...)
		await.Until(t, "the status knows of the higher rate", func() bool {
			status, _ := p.Try("status")
			return strings.Contains(status, "can issue") && !strings.Contains(status, stopped)
		})
	})

	t.Step("the rotation of a root that fails halfway continues with the same successor", func() {
		act(p, apply(p, "issuers/root", `{"ceiling": {"per_hour": 10}}`)...)
		rotate := func(root string, flags ...string) []string {
			return slices.Concat([]string{"ca", "rotate", root}, flags, as(p, "carol"))
		}

		// If a new hour begins in between, the rotation succeeds. The new root has the same rate, and is tried next.
		old, next := "root", "root-2"
		spendRate(p, old)
		outcome := p.Approve(ask(p, rotate(old)...))
		if outcome.State == "done" {
			old, next = next, "root-3"
			spendRate(p, old)
			outcome = p.Approve(ask(p, rotate(old)...))
		}
		expect.Contains(t, "the reason", outcome.Reason, "chancery ca rotate "+old+" --one-vote: the key has reached its hourly")

		act(p, apply(p, "issuers/"+old, `{"ceiling": {"per_hour": 1000}}`)...)
		unfinished := "The rotation of " + old + " is unfinished: " + next
		status, _ := p.Try("status")
		expect.Contains(t, "the status", status, unfinished)
		expect.Contains(t, "the plan", p.Run(0, rotate(old, "--plan")...), "the existing root "+next+" is cross-signed")

		act(p, rotate(old)...)
		status, _ = p.Try("status")
		expect.Lacks(t, "the status after the second request", status, unfinished)
		expect.Contains(t, "the plan after the second request", p.Run(0, rotate(old, "--plan")...), "new root "+next)
	})

	t.Step("the signer has refused nothing, and the ledger verifies", func() {
		expectSigningLimitsInStep(p)
		asRoot(p, 0, "audit", "verify")
	})
}

func TestSigningLimitsAfterALoss(whole *testing.T) {
	whole.Parallel()
	b := newBackedUp(whole)
	t := story.Of(whole)

	t.Step("a signer keeps what the database has lost, and the officers bring the two together", func() {
		b.Run(0, "backup")
		b.S.Stop()
		program.Must(t, nil, "cp", "-a", filepath.Join(b.Dir, "backups"), filepath.Join(b.Dir, "earlier"))
		b.Start()

		act(b.WithSigner, apply(b.WithSigner, "profiles/lab", labProfile("2y"))...)
		before := signingLimitsAtSigner(b.WithSigner)
		b.crash(2)
		b.lose("database/*", "backups", "journal/*")
		program.Must(t, nil, "mv", filepath.Join(b.Dir, "earlier"), filepath.Join(b.Dir, "backups"))
		b.recover()
		b.resume(2)

		expect.Equal(t, "the signer's ceilings", signingLimitsAtSigner(b.WithSigner), before)
		b.Says(0, "profile lab (version 2)\n  nothing", "hsm", "ceilings", "show")
		b.Act("hsm", "ceilings", "propose")
		expectSigningLimitsInStep(b.WithSigner)
	})

	t.Step("a signer on an empty machine gets them from entry 0 and the officers' votes", func() {
		before := signingLimitsAtSigner(b.WithSigner)
		b.crash(2)
		b.lose("database/*", "journal/*", "signer/*")
		b.recover()
		b.resume(2)
		expect.Equal(t, "the signer's ceilings", signingLimitsAtSigner(b.WithSigner), before)
	})

	t.Step("a restore begins a new ledger with those of the manifest's policies", func() {
		act(b.WithSigner, apply(b.WithSigner, "profiles/restored", labProfile("3y"))...)
		manifests := filepath.Join(b.Dir, "manifests")
		b.Run(0, "hsm", "backup", "far", "--out", manifests)
		b.crash(2)
		b.lose("database/*", "backups/*")
		b.recover(manifests)
		b.resume(1)
		expectSigningLimitsInStep(b.WithSigner)
		b.Says(0, "profile restored\n  certificates for up to 3y", "hsm", "ceilings", "show")
	})
}

// serversRequest waits until the server has asked for signing limits, and returns the request's ID.
func serversRequest(p *site.WithSigner) string {
	p.T.Helper()

	// The server also requests the fixes that an earlier release's CA needs.
	type request struct{ ID, Action string }
	var asked []request
	await.Until(p.T, "the server has asked for signing limits", func() bool {
		var pending struct{ Approvals []request }
		p.Get("approvals?state=pending", &pending)
		asked = slices.DeleteFunc(pending.Approvals, func(r request) bool { return r.Action != "set-ceilings" })
		return len(asked) > 0
	})

	expect.Equal(p.T, "the number of requests for signing limits", len(asked), 1)
	return asked[0].ID
}

func TestSignerWithoutSigningLimitsSignsNothing(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	b := prepareBackups(t)
	p := b.WithSigner

	// The CA has no signing limits, and its lost database is recovered behind a separate signer.
	b.ledger = foundByPreviousRelease(p)
	p.Run(0, "backup")
	p.S.Stop()
	b.lose("database/*")
	giveTokensTo(p, "sync")
	p.Reconfigure()
	b.recover()

	p.StartSigner()
	p.S = p.Serve()
	expect.Equal(t, "the signer's ceilings", signingLimitsAtSigner(p), "none")
	_, err := issue(p, "", "tls-server", labHost)
	expect.Error(t, "a certificate", err, "has no allowance")
	status, _ := p.Try("status")
	expect.Contains(t, "the status", status, "The signer has no signing limits")

	expect.Equal(t, "the server's request", p.Approve(serversRequest(p)).State, "done")
	p.Certificate("ceilings")
	expectSigningLimitsInStep(p)
}

func TestEveryNodeFollowsTheSigningLimits(t *testing.T) {
	tier.Real(t)
	t.Parallel()

	first := site.NewOn(t, pgcluster.New(t).Database())
	first.Start()
	second := first.AnotherNode("second")
	second.Start()

	expect.Outcome(t, "timestamps", errors.Join(stampAtOnce(second.HTTP, 20)...), "")

	shown := first.RunCeremony(first.TempFile("ceremony.yaml", `ceremony: A second CA
steps:
- intermediate: {name: bound, issuer: root, subject: {CN: Bound}, permit: ["dns:lab.example"]}
`))
	expect.Contains(t, "the request of a ceremony", shown, "issuer bound: key bound signs as CA bound")
	await.Until(t, "the other node serves the new CA's CRL", func() bool {
		response := must(await.Client.Get("http://" + second.HTTP + "/crl/bound.crl"))
		defer response.Body.Close()
		return response.StatusCode == http.StatusOK
	})

	second.PutInForce(map[string]string{"issuers/issuing": `{"ceiling": {"per_hour": 10}}`})
	client := first.Client()
	defer client.CloseIdleConnections()
	await.Until(t, "the other node refuses", func() bool {
		_, err := first.Issue(client, first.Token(), "www.lab.example")
		return err != nil && strings.Contains(err.Error(), "has reached its hourly signing limit")
	})
	expect.Contains(t, "hsm ceilings show", first.Command(0, "hsm", "ceilings", "show"), "allow what the policies need")
}
