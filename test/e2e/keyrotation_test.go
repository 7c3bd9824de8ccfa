package e2e

import (
	"bytes"
	"crypto"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"path"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"chancery/admin/adminapi"
	"chancery/audit/activity"
	"chancery/internal/certfile"
	"chancery/kms"
	"chancery/kms/kmsapi"
	"chancery/ops/keys"
	"chancery/signing/signapi"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
	"chancery/test/kit/pgcluster"
	"chancery/test/kit/site"
	"chancery/test/kit/story"
	"chancery/test/kit/tier"
)

// digestKey signs with a P-256 key of the server.
type digestKey struct {
	site   *site.Site
	name   string
	public crypto.PublicKey
}

func (k digestKey) Public() crypto.PublicKey { return k.public }

func (k digestKey) Sign(_ io.Reader, digest []byte, _ crypto.SignerOpts) ([]byte, error) {
	var made signapi.Signature
	request := signapi.DigestRequest{Key: k.name, Hash: "sha256", Digest: digest}
	_, err := k.site.API(k.site.Client(), k.site.Token(), "POST", "/api/v1/sign/digest", request, &made)
	return made.Signature, err
}

func TestKeysRotate(whole *testing.T) {
	tier.Real(whole)
	whole.Parallel()
	t := story.Of(whole)
	s := site.New(t)
	s.UseMovableClock()
	s.Start()
	says := func(code int, line string, want ...string) {
		s.T.Helper()
		out := s.Command(code, strings.Fields(line)...)
		for _, text := range want {
			if !strings.Contains(strings.Join(strings.Fields(out), " "), text) {
				s.T.Errorf("%s lacks %q:\n%s", line, text, out)
			}
		}
	}
	decided := func(line string) { s.T.Helper(); s.Decided(strings.Fields(line)...) }
	key := func(name string) (k keys.Key) {
		must1(s.API(s.Client(), s.Token(), "GET", "/api/v1/keys/"+name+"/versions", nil, &k))
		return k
	}
	current := func(name string) keys.Version { return key(name).InUse() }
	signingKey := func(name string) (k signapi.Key) {
		must1(s.API(s.Client(), s.Token(), "GET", "/api/v1/sign/keys/"+name, nil, &k))
		return k
	}
	sealed := filepath.Join(t.TempDir(), "sealed")
	first, second := s.TempFile("first.txt", "one"), s.TempFile("second.txt", "two")

	t.Step("the new version signs under the name, identity and policy of the key", func() {
		decided("key create release --purpose code --algorithm P-256")
		s.PutInForce(map[string]string{"signing/release": `{"total": 3}`})
		says(0, "sign "+first+" --key release")

		before := signingKey("release")
		decided("key rotate release")
		after := signingKey("release")
		was := must1(certfile.Parse(must1(certfile.Certificates([]byte(before.Chain)))[0]))
		now := must1(certfile.Parse(must1(certfile.Certificates([]byte(after.Chain)))[0]))
		if after.SPKI == before.SPKI || after.SPKI != current("release").SPKI || now.Subject.String() != was.Subject.String() ||
			now.URIs[0].String() != was.URIs[0].String() {
			t.Errorf("%s %s became %s %s, want the current version's key under the same subject and URI",
				before.SPKI, was.Subject, after.SPKI, now.Subject)
		}

		csr := filepath.Join(t.TempDir(), "release.csr")
		says(0, "ca csr release --subject CN=Release --out "+csr)

		block, _ := pem.Decode([]byte(s.ReadFile(csr)))
		if !bytes.Equal(must1(x509.ParseCertificateRequest(block.Bytes)).RawSubjectPublicKeyInfo, now.RawSubjectPublicKeyInfo) {
			t.Error("a CSR is for an earlier version")
		}
		says(0, "sign "+second+" --key release")
		if out, code := s.Try("sign", s.TempFile("third.txt", "three"), "--key", "release.v2"); code == 0 {
			t.Errorf("a version signs past the policy of its key: %s", out)
		}

		says(0, "sign "+s.TempFile("third.txt", "three")+" --key release")
		if out, code := s.Try("sign", s.TempFile("fourth.txt", "four"), "--key", "release"); code == 0 {
			t.Errorf("the rotation has reset the limit: %s", out)
		}
		says(0, "audit list --summary --key release", "admin token sign 3")
		says(0, "audit list --summary --key issuing --csv", "key:release.v2,certificate,1,")
	})
	t.Step("an old version is retired before it is destroyed, which revokes its certificate", func() {
		out, _ := s.Try("key", "destroy", "release")
		expect.Contains(t, "key destroy: output", out, "retire it")

		old := "key:" + key("release").Versions[0].SPKI
		decided("key retire release --version 1")
		id := s.Asked("key", "destroy", "release")
		says(0, "approve show "+id, "never signs again", "admin token used it 1 time in the last 30 days")

		s.Approve(id)
		says(0, "cert list "+old, "revoked")
		says(0, "key list", "release code P-256 usable")
		says(0, "key show release", "version 2;", "state usable", current("release").SPKI)
		says(0, "key show release.v1", "version 1;", "state destroyed")
		says(2, "key destroy release", "give --version N")
		says(0, "key destroy release --version 2 --dry-run", "Version 2 of release never signs again", `"release.v2"`)
		says(0, "key disable release --reason test", "Nothing is signed with release", "used it 4 times", "No version of release signs")
		if out, _ := s.Try("sign", s.TempFile("fifth.txt", "five"), "--key", "release"); !strings.Contains(out, "key enable release") {
			t.Errorf("signing with a disabled key: %s", out)
		}
		says(0, "key enable release --reason test")
	})
	t.Step("keys without versions say how they are replaced", func() {
		says(2, "key rotate issuing", "chancery ca rotate issuing")
		says(2, "key rotate probe-alpha", "chancery hsm add")
		says(0, "key disable issuing --dry-run", "signs no certificates", "CRL")
	})
	t.Step("an OpenPGP key exports its prepared versions", func() {
		decided("key create packages --purpose openpgp")
		one := signingKey("packages").OpenPGP
		decided("key rotate packages --ahead 1")
		two := signingKey("packages").OpenPGP
		if len(two) < len(one)*3/2 {
			t.Errorf("the prepared version: the OpenPGP key must grow by a version, but was:\n%s\nand is:\n%s", one, two)
		}
		expect.Equal(t, "the prepared version: the current version", current("packages").Number, 1)

		says(0, "key find packages --state prepared", "packages.v2 openpgp P-256 prepared")
		decided("key rotate packages")
		says(0, "sign "+first+" --key packages --format openpgp")
	})
	t.Step("an agent with the earlier public key gets no signature", func() {
		decided("key create tls --purpose digest")
		request := signapi.DigestRequest{Key: "tls", Hash: "sha256", Digest: make([]byte, 32), SPKI: signingKey("tls").SPKI}
		must1(s.API(s.Client(), s.Token(), "POST", "/api/v1/sign/digest", request, &struct{}{}))
		decided("key rotate tls")
		if status, _ := s.API(s.Client(), s.Token(), "POST", "/api/v1/sign/digest", request, &struct{}{}); status < http.StatusBadRequest {
			t.Errorf("signing for the earlier public key: status %d, want a refusal", status)
		}
	})
	t.Step("verify --key refuses another file, and a retired version", func() {
		digest := sha256.Sum256([]byte("one"))
		signature := " --sig " + s.TempFile("one.sig", string(must1(digestKey{site: s, name: "tls"}.Sign(nil, digest[:], nil))))
		decided("key rotate tls --hsm alpha")
		says(0, "verify --key tls "+first+signature, "version 2")
		inVault := "vault:v2:" + base64.StdEncoding.EncodeToString([]byte(s.ReadFile(strings.Fields(signature)[1])))
		says(0, "verify "+first+" --key tls --json --sig "+s.TempFile("one.txt", inVault), `"version"`)
		says(7, "verify --key tls "+second+signature, "not a signature of key tls")
		decided("key retire tls --version 2")
		says(7, "verify --key tls "+first+signature, "that version is retired")
	})
	t.Step("the API brings a key back to all HSMs", func() {
		var asked adminapi.Approval
		must1(s.API(s.Client(), s.Token(), "POST", "/api/v1/keys/tls/rotate", members{"all_hsms": true}, &asked))
		s.Approve(asked.ID)
		k := key("tls")
		expect.Equal(t, "the key tls: Current", k.Current, 4)
		if len(k.Versions[2].Confined) != 1 {
			t.Errorf("the key tls: got %d HSMs to which version 3 is confined, want 1: %+v",
				len(k.Versions[2].Confined), k.Versions[2].Confined)
		}
		if len(k.InUse().Confined) != 0 {
			t.Errorf("the key tls: the new version is confined to %v, want it on all HSMs", k.InUse().Confined)
		}
	})
	t.Step("a new version of a digest key gets no certificate for code without approval", func() {
		decided("key create modules --purpose digest")
		public := must1(x509.ParsePKIXPublicKey(must1(certfile.OnlyBlock([]byte(signingKey("modules").PublicKey), "PUBLIC KEY"))))
		template := &x509.CertificateRequest{Subject: pkix.Name{CommonName: "Modules"}}
		der := must1(x509.CreateCertificateRequest(rand.Reader, template, digestKey{s, "modules", public}))
		csr := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE REQUEST", Bytes: der})
		s.IssueApproved(s.TempFile("modules.csr", string(csr)), "code-signing", filepath.Join(s.Dir, "modules"))
		expect.Contains(t, "the chain of the first version", signingKey("modules").Chain, "BEGIN CERTIFICATE")

		decided("key rotate modules")
		if chain := signingKey("modules").Chain; chain != "" {
			t.Errorf("the new version has a certificate that nobody has approved:\n%s", chain)
		}
	})
	policies := whole.TempDir()
	t.Step("the name of an encryption key means version 1, and a new policy restarts the waiting time", func() {
		decided("key create cards --purpose encryption")
		decided("key rotate cards")
		says(0, "key show cards", "version 1; current is 2")
		says(0, "key show cards.v2", "version 2; current is 2")
		says(0, "key disable cards --reason unused")

		destroyable := func() time.Time { // version 2, which version 1 stops
			var k kms.Description
			must1(s.API(s.Client(), s.Token(), "GET", "/api/v1/sealing/keys/cards", nil, &k))
			return k.Versions[1].Destroyable
		}

		before := destroyable()
		write(t, policies, "sealing/cards.json", []byte(`{"vendor_backup":true}`))
		decided("apply -f " + policies)
		if after := destroyable(); before.IsZero() || !after.After(before) {
			t.Errorf("it could be destroyed from %s, and now from %s", before, after)
		}
	})
	t.Step("a schedule needs no further vote, and survives a jump of the clock", func() {
		decided("key create orders --purpose encryption")
		decided("key rotate orders --every 20d --ahead 2")
		says(0, "key rotate orders --every 20d", "Nothing to do")

		write(t, policies, "signing/release.json", []byte(`{"total":3}`))
		says(0, "apply --prune -f "+policies, "Nothing to do")

		turn := func(days, want int) {
			s.SetClock(time.Now().Add(time.Duration(days) * day))
			await.Until(t, "the server answers at that time", func() bool { _, code := s.Try("whoami"); return code == 0 })
			if got := current("orders"); got.Number != want {
				t.Fatalf("on day %d the current version is %+v, want version %d", days, got, want)
			}
		}

		turn(19, 1)
		turn(41, 3)
		says(0, "encrypt "+first+" --key orders --out "+sealed)
		out, _ := s.Try("status")
		expect.Contains(t, "status: output", out, "key rotate orders --ahead")

		turn(0, 1)
		says(0, "decrypt "+sealed+" --out -", "one")
	})
	t.Step("the ledger verifies, and self-tests are not uses", func() {
		var r activity.Report
		must1(s.API(s.Client(), s.Token(), "GET", "/api/v1/keys/document/activity?period=all", nil, &r))
		expect.Equal(t, "uses of the key document", r.Total, 0)
		s.Stop()
		s.AuditVerify()
		s.ExportVerify()
	})
}

// Two nodes count each use once, and a database from before the counts existed gets them.
func TestUsesAreCountedOnce(t *testing.T) {
	tier.Real(t)
	t.Parallel()

	cluster := pgcluster.New(t)
	database := cluster.Database()
	s := site.NewOn(t, database)
	s.Start()
	s.AnotherNode("second").Start()
	s.Decided("key", "create", "orders", "--purpose", "encryption")

	const uses = 150
	client, request := s.Client(), kmsapi.Request{Key: "orders", Plaintext: []byte("text")}
	for range uses {
		must1(s.API(client, s.Token(), "POST", "/api/v1/sealing/seal", request, &struct{}{}))
	}

	sql := func(statement string) string {
		return cluster.SQL(path.Base(must1(url.Parse(database)).Path), statement)
	}
	counted := func() bool { return strings.TrimSpace(sql("SELECT counted > 0 FROM key_use_mark")) == "t" }
	for _, when := range []string{"as they are made", "after an upgrade"} {
		await.Until(t, "uses are counted "+when, counted)
		var r activity.Report
		must1(s.API(client, s.Token(), "GET", "/api/v1/keys/orders/activity", nil, &r))
		what := fmt.Sprintf("the uses %v", when)
		expect.Equal(t, what+": Total", r.Total, uses)
		if len(r.Uses) != 1 {
			t.Fatalf("the uses %v: got %d kinds of use, want 1: %+v", when, len(r.Uses), r.Uses)
		}
		expect.Equal(t, what+": Uses[0].Count", r.Uses[0].Count, uses)
		expect.Equal(t, what+": Uses[0].Action", r.Uses[0].Action, "encrypt")

		sql("WITH gone AS (DELETE FROM key_use_day) UPDATE key_use_mark SET counted = 0")
	}
}
