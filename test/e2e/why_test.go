package e2e

import (
	"bytes"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"encoding/asn1"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"math/big"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/crypto/ssh"

	"chancery/api/whyapi"
	"chancery/internal/certfile"
	"chancery/kms/blob"
	"chancery/sshca/sshapi"
	"chancery/test/kit/expect"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
	"chancery/test/kit/story"
)

// auditorDesk has a CA, and the token of an auditor who has no access to its folder.
type auditorDesk struct {
	*site.KMS
	tokenFile string
}

func newAuditorDesk(on *site.KMS) auditorDesk {
	return auditorDesk{on, on.TempFile("token", on.Machine("audit-"+strings.ToLower(rand.Text()), "auditor").Token)}
}

// remote runs audit why through the API.
func (d auditorDesk) remote(want int, args ...string) string {
	d.T.Helper()
	return d.at(d.URL(""), filepath.Join(d.Dir, "root.pem"), want, args...)
}

func (d auditorDesk) at(server, roots string, want int, args ...string) string {
	d.T.Helper()
	line := append([]string{"audit", "why", "--server", server, "--roots", roots, "--token-file", d.tokenFile}, args...)
	out, code := program.Run(d.T, nil, program.Chancery, line...)
	if code != want {
		d.T.Fatalf("chancery %s: exit code %d, want %d\n%s", strings.Join(line, " "), code, want, out)
	}
	return out
}

// why runs audit why on the database and through the API, which must say the same, and expects some texts.
func (d auditorDesk) why(want int, argument string, texts ...string) string {
	d.T.Helper()
	d.AwaitCheckpoint()
	local := d.Command(want, "audit", "why", argument, "--config", d.OverlayFile)
	remote := d.remote(want, argument)

	// The server may sign another checkpoint between the two.
	beforeProof := func(out string) string { before, _, _ := strings.Cut(out, "\nproof "); return before }
	expect.Equal(d.T, "audit why "+argument+" through the API", beforeProof(remote), beforeProof(local))
	if want == 0 {
		texts = append(texts, ", checked\n")
	}
	for _, text := range texts {
		expect.Contains(d.T, "audit why "+argument, remote, text)
	}
	return remote
}

// signedFile signs a new file, alone in its folder.
func (d auditorDesk) signedFile(name, content string, flags ...string) string {
	d.T.Helper()
	path := d.TempFile(name, content)
	d.Command(0, append([]string{"sign", path}, flags...)...)
	return path
}

// sshCertificate gets one for the service account of a token.
func (d auditorDesk) sshCertificate(token string) (file string, issued sshapi.Certificate) {
	d.T.Helper()
	public, _, _ := ed25519.GenerateKey(nil)
	request := sshapi.SignRequest{PublicKey: sshapi.Line(must1(ssh.NewPublicKey(public)))}
	must1(d.API(d.Client(), token, "POST", sshapi.SignKey.Path, request, &issued))
	return d.TempFile("id-cert.pub", issued.Certificate), issued
}

// asText is the option with which a DSSE envelope takes any file.
const asText = "payloadType=text/plain"

const whySSHPolicy = `{"users": {"roles": {"default": {"requesters": ["machine:*"], "principals": ["ci-{account}"]}}}}`

func TestWhyExplainsEachKind(whole *testing.T) {
	whole.Parallel()
	t := story.Of(whole)
	d := newAuditorDesk(site.NewKMS(t, "", ""))
	d.Generate("release", "code", "P-256")
	d.Generate("packages", "openpgp", "RSA-2048")
	d.Generate("orders", "sealing", "HMAC-256")
	d.Generate("digests", "digest", "P-256")
	d.PutInForce(map[string]string{"signing/release": `{"per_hour": 500}`})
	d.Decided("connect", "default", "--for", "ssh", "--file", d.TempFile("ssh.json", whySSHPolicy))

	t.Step("a certificate, by its file and by its serial", func() {
		issued := must1(d.Issue(d.Client(), d.Token(), "www.example.lab"))
		for _, by := range []string{d.TempFile("www.pem", issued.Certificate), issued.Serial} {
			d.why(0, by, "dns:www.example.lab", "requester    admin token [api:admin-token]", "address      127.0.0.1",
				"key          issuing")
		}
		d.why(0, filepath.Join(d.Dir, "root.pem"), "genesis, entry 0")
		d.why(1, "4f2a", "no certificate here has the serial")
	})

	t.Step("signed files of each family of formats", func() {
		const content = "Write-Host 'hello'\r\n"
		stated := fmt.Sprintf("SHA-256 %x before signing, as the requester stated", sha256.Sum256([]byte(content)))
		d.why(0, d.signedFile("run.ps1", content, "--key", "release", "--timestamp"), "format powershell; it fits", stated,
			"policy       signing/release", `"per_hour":500`, "officer-1 by entry", "key          release", "HSM          ")

		for format, key := range map[string]string{
			"cms": "document", "openpgp": "packages", "ssh": "release", "jws": "release", "cose": "release",
		} {
			path := d.signedFile("notes.txt", content, "--key", key, "--format", format)
			d.why(0, path, "format "+format+"; it fits", "key          "+key)
		}
		for _, format := range []string{"dsse", "sigstore"} {
			d.why(0, d.signedFile("notes.txt", content, "--key", "release", "--format", format, "--field", asText), "format "+format)
		}
		d.why(0, d.signedFile("invoice.xml", `<?xml version="1.0"?><invoice/>`, "--format", "xml"), "format xml; it fits")
		d.why(0, d.signedFile("notes.txt", content, "--format", "cms-attached")+".p7m", "format cms-attached", "none was found")

		for name, key := range map[string]string{
			"authenticode/testdata/hello.msi": "release", "authenticode/testdata/hello.cab": "release",
			"openpgp/testdata/small.rpm": "packages",
		} {
			d.why(0, d.signedFile(filepath.Base(name), d.ReadFile("../../formats/"+name), "--key", key), "it fits")
		}
	})

	t.Step("the signatures of others stand beside ours", func() {
		pdf := d.ReadFile("../../formats/pdf/testdata/two-visible-by-pdfbox.pdf")
		d.why(1, d.TempFile("theirs.pdf", pdf), "no key of this CA signed it")
		d.why(0, d.signedFile("both.pdf", pdf), "format pdf; it fits", "Note: ", "signature 1 of 3: no key of this CA signed it")
	})

	t.Step("an approved signature names its approvers", func() {
		d.Generate("firmware", "code", "P-256")
		d.PutInForce(map[string]string{"signing/firmware": `{"approval": true, "checked": false}`})
		path := d.TempFile("image.bin", "firmware")
		_, request, _ := strings.Cut(d.Command(5, "sign", path, "--key", "firmware"), "--request ")
		id, _, _ := strings.Cut(request, "@")
		d.Approve(id)
		d.Command(0, "sign", path, "--key", "firmware", "--request", strings.TrimSpace(request))

		_, grant, _ := strings.Cut(d.why(0, path, `"approval":true`), "\napproval ")
		expect.Contains(t, "the grant", grant, "officer-2 by entry")
	})

	t.Step("the policy is the one of that time", func() {
		path := d.signedFile("notes.txt", "early", "--key", "release")
		d.PutInForce(map[string]string{"signing/release": `{"per_hour": 600}`})
		d.why(0, path, `"per_hour":500`)
	})

	t.Step("a signature without its file, and a file that was changed", func() {
		for _, c := range [][2]string{{"document", ".p7s"}, {"packages", ".asc"}} {
			path := d.signedFile("notes.txt", "as signed", "--key", c[0])
			lone := d.TempFile("signature", d.ReadFile(path+c[1]))
			d.why(0, lone, "was not given")
			expect.Contains(t, "with --sig", d.remote(0, d.TempFile("copy", "as signed"), "--sig", lone), "it fits")

			d.Check(os.WriteFile(path, []byte("changed"), 0o600))
			d.why(1, path, "does NOT fit", "requester    admin token [api:admin-token]")
		}
	})

	t.Step("the other form of an ECDSA signature is the same use of the key", func() {
		path := d.signedFile("notes.txt", "twin", "--key", "release", "--format", "dsse", "--field", asText)
		var envelope members
		d.Check(json.Unmarshal([]byte(d.ReadFile(path+".dsse.json")), &envelope))

		signature := envelope["signatures"].([]any)[0].(members)
		var rs struct{ R, S *big.Int }
		must1(asn1.Unmarshal(must1(base64.StdEncoding.DecodeString(signature["sig"].(string))), &rs))
		rs.S.Sub(elliptic.P256().Params().N, rs.S)
		signature["sig"] = must1(asn1.Marshal(rs))

		d.why(0, d.TempFile("twin.dsse.json", string(must1(json.Marshal(envelope)))), "format dsse; it fits")
	})

	t.Step("a signature that a program built around a digest", func() {
		d.PutInForce(map[string]string{"signing/digests": `{"formats": ["digest"]}`})

		envelope := func(payload string, signature []byte) string {
			e := members{"payloadType": "text/plain", "payload": []byte(payload), "signatures": []members{{"sig": signature}}}
			return d.TempFile("own.dsse.json", string(must1(json.Marshal(e))))
		}
		digest := func(payload string) []byte {
			sum := sha256.Sum256(fmt.Appendf(nil, "DSSEv1 10 text/plain %d %s", len(payload), payload))
			return sum[:]
		}

		var batch struct{ Signatures []struct{ Signature []byte } }
		request := members{"key": "digests", "hash": "sha256", "digests": [][]byte{digest("first"), digest("second")}}
		must1(d.API(d.Client(), d.Token(), "POST", "/api/v1/sign/batched", request, &batch))
		d.why(0, envelope("second", batch.Signatures[1].Signature), "sent only a digest", ", use 1, ", "key          digests")
	})

	t.Step("an SSH certificate, also when its row is gone", func() {
		file, issued := d.sshCertificate(d.Machine("deploy", "enroller").Token)
		for _, by := range []string{file, issued.Serial} {
			d.why(0, by, "SSH user certificate", "principals   ci-deploy", "machine:deploy", "role default", "policy       ssh/default")
		}

		d.Command(0, "ssh", "revoke", issued.Serial, "--reason", "lost")
		d.SQL("DELETE FROM ssh_certificate")
		d.why(0, file, "the evidence itself was not kept", "revoked      ", "machine:deploy")

		_, private, _ := ed25519.GenerateKey(nil)
		foreign := must1(sshapi.ReadCertificate([]byte(issued.Certificate)))
		foreign.KeyId = "root"
		d.why(1, d.TempFile("changed-cert.pub", sshapi.Line(foreign)), "changed or forged")
		d.Check(foreign.SignCert(rand.Reader, must1(ssh.NewSignerFromKey(private))))
		d.why(1, d.TempFile("foreign-cert.pub", sshapi.Line(foreign)), "no SSH CA of this audit log signed it")
	})

	t.Step("a ciphertext in each form", func() {
		app := d.Machine("app", "sealer", "opener")
		sealed := app.Seals(1)
		app.Opens(sealed)
		header, _ := blob.Parse(sealed)
		for _, by := range []string{d.TempFile("binary", string(sealed)), blob.VaultText(sealed), header.ID()} {
			d.why(0, by, "action       encrypt", "machine:app", "key          orders")
		}

		plain := d.TempFile("report.pdf", "figures")
		d.Command(0, "encrypt", plain, "--key", "orders", "--encryption-context", "customer=42")
		d.why(0, plain+".sealed", "action       data-key", "context.customer=42")

		// A large batch indexes its ciphertexts only by their second.
		d.why(0, must1(encrypt(app, 100, "customer-17"))[50], "action       encrypt", "machine:app")

		header.Nonce[19]++
		d.why(1, d.TempFile("forged", string(header.Bytes())), "it names a key orders")
	})

	t.Step("JSON has one object for each thing", func() {
		var got struct {
			Kind, File, Requester string
			Proof                 []string
		}
		path := d.signedFile("notes.txt", "json")
		d.AwaitCheckpoint()
		d.Check(json.Unmarshal([]byte(d.remote(0, path, "--json")), &got))
		expect.Equal(t, "the report", []string{got.Kind, got.File, got.Requester}, []string{"signature", "fits", "api:admin-token"})
		expect.Equal(t, "it has a proof", len(got.Proof) > 0, true)
	})

	t.Step("a role without ledger.read is refused", func() {
		signer := auditorDesk{d.KMS, d.TempFile("token", d.Machine("build", "signer").Token)}
		expect.Contains(t, "the refusal", signer.remote(4, filepath.Join(d.Dir, "root.pem")), "ledger.read")
	})
}

// After the database and the journals are put back together, the keys have made things that its log lacks.
func TestWhyFindsWhatNoEntryRecords(t *testing.T) {
	t.Parallel()
	d := newAuditorDesk(site.NewKMS(t, "", ""))
	d.Generate("packages", "openpgp", "P-256")
	d.Generate("orders", "sealing", "HMAC-256")
	d.Decided("connect", "default", "--for", "ssh", "--file", d.TempFile("ssh.json", whySSHPolicy))
	deploy := d.Machine("deploy", "enroller").Token

	d.Stop()
	earlier := filepath.Join(t.TempDir(), "earlier")
	program.Must(t, nil, "cp", "-a", d.Dir, earlier)
	d.Start()

	certificate := d.TempFile("www.pem", must1(d.Issue(d.Client(), d.Token(), "www.example.lab")).Certificate)
	document := d.signedFile("notes.txt", "text")
	sshCertificate, _ := d.sshCertificate(deploy)
	byOpenPGP := d.signedFile("notes.txt", "text", "--key", "packages")

	d.Stop()
	d.Check(os.RemoveAll(d.Dir))
	d.Check(os.Rename(earlier, d.Dir))
	d.Env = append(d.Env, withoutSweeper) // it would close the audit log when it misses the rows that are deleted below
	d.Start()

	for _, path := range []string{certificate, document, byOpenPGP, sshCertificate} {
		d.why(7, path, "signed it, but no entry of this audit log records")
	}
	d.why(1, d.TempFile("lone.p7s", d.ReadFile(document+".p7s")), "with this one as --sig")

	app := d.Machine("app", "sealer", "opener")
	sealed := app.Seals(1)
	d.SQL("DELETE FROM key_use")
	d.why(1, blob.VaultText(sealed), "Only a decryption shows")
	app.Opens(sealed)
	d.why(7, blob.VaultText(sealed), "key orders has decrypted it")
	d.Kill() // a graceful stop would wait for the sweeper
}

func TestWhyChecksTheAnswerOfTheServer(t *testing.T) {
	t.Parallel()
	d := newAuditorDesk(site.NewKMS(t, "", ""))
	certificate := d.TempFile("www.pem", must1(d.Issue(d.Client(), d.Token(), "www.example.lab")).Certificate)
	document := d.signedFile("notes.txt", "confidential text")
	other := must1(d.Issue(d.Client(), d.Token(), "other.example.lab"))
	d.AwaitCheckpoint()

	var ofOther whyapi.Answer
	must1(d.API(d.Client(), d.Token(), "POST", whyapi.FindRecords.Path, whyapi.Question{Serial: other.Serial}, &ofOther))
	otherUse := func(a *whyapi.Answer) { a.Use, a.Tree = ofOther.Use, ofOther.Tree }

	for _, c := range []struct {
		file, reason string
		change       func(*whyapi.Answer)
	}{
		{certificate, "does not contain entry", func(a *whyapi.Answer) { a.Use.Done.Proof[0][0]++ }},
		{certificate, "does not contain entry", func(a *whyapi.Answer) { a.Use.Done.Proof = nil }},
		{certificate, "is not the done entry", func(a *whyapi.Answer) {
			a.Use.Intent.Leaf = bytes.Replace(a.Use.Intent.Leaf, []byte("admin-token"), []byte("other-token"), 1)
		}},
		{certificate, "the newest checkpoint", func(a *whyapi.Answer) {
			a.Tree.Checkpoint = strings.Replace(a.Tree.Checkpoint, "\n", "\n1", 1)
		}},
		{certificate, "is not what it commits to", func(a *whyapi.Answer) { a.Use.Evidence = append(a.Use.Evidence, "proof none\n"...) }},
		{certificate, "is missing", func(a *whyapi.Answer) { a.Use.Evidence = nil }},
		{certificate, "does not match its commitment", func(a *whyapi.Answer) { a.Use.Openings[0].Value = []byte("192.0.2.1") }},
		{certificate, "about another certificate", func(a *whyapi.Answer) { *a = ofOther }},
		{certificate, "do not record the certificate", otherUse},
		{document, "do not record the signature", otherUse},
	} {
		front := httptest.NewTLSServer(changingAnswers(d, c.change))
		roots := d.TempFile("front.pem", string(certfile.PEM(front.Certificate().Raw)))
		expect.Contains(t, "the refusal", d.at(front.URL, roots, 7, c.file), c.reason)
		front.Close()
	}
}

// changingAnswers stands before a server, and changes what that answers to a question.
func changingAnswers(d auditorDesk, change func(*whyapi.Answer)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == whyapi.ListKeys.Path {
			var keys json.RawMessage
			must1(d.API(d.Client(), d.Token(), "GET", whyapi.ListKeys.Path, nil, &keys))
			w.Write(keys)
			return
		}

		var answer whyapi.Answer
		must1(d.API(d.Client(), d.Token(), "POST", whyapi.FindRecords.Path, json.RawMessage(must1(io.ReadAll(r.Body))), &answer))
		change(&answer)
		w.Write(must1(json.Marshal(answer)))
	}
}

func TestWhyReadsTheArchive(t *testing.T) {
	t.Parallel()
	a := newArchiving(t, "")
	d := newAuditorDesk(a.KMS)
	d.Decided("connect", "default", "--for", "ssh", "--file", d.TempFile("ssh.json", whySSHPolicy))
	app := a.app()

	document := d.signedFile("notes.txt", "text")
	sshCertificate, _ := d.sshCertificate(d.Machine("deploy", "enroller").Token)
	ciphertext := blob.VaultText(app.Seals(1))
	a.archiveAll(app)
	expect.Equal(t, "uses of keys in the database", a.count("key_use WHERE intent < 256"), 0)

	d.why(0, document, "it fits", "address      127.0.0.1")
	d.why(0, sshCertificate, "machine:deploy", "policy       ssh/default")
	d.why(0, ciphertext, "machine:app-1")

	// Without the rows, the archived entries are searched.
	d.SQL("DELETE FROM document_signature")
	d.SQL("DELETE FROM ssh_certificate")
	d.why(0, document, "it fits")
	d.why(0, sshCertificate, "machine:deploy")
}
