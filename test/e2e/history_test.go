package e2e

import (
	"bytes"
	"cmp"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/crypto/acme"

	"chancery/ca"
	"chancery/kms/blob"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
	"chancery/test/kit/pgcluster"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
	"chancery/test/kit/tier"
)

// past is a CA to which things happen in a random order. Each leaves a check that must hold after the database is lost (P12).
type past struct {
	*site.KMS
	random  *rand.Rand
	nodes   []*site.KMS
	token   string // configuration of the backup token
	app     site.KMSClient
	version uint16 // of the sealing key
	checks  []check
}

type (
	check    func(*site.KMS)
	incident func(on *site.KMS) check
)

func newPast(t testing.TB, database string, nodes int, more ...string) *past {
	seed, err := strconv.ParseUint(cmp.Or(os.Getenv("CHANCERY_SEED"), "1"), 10, 64)
	if err != nil {
		t.Fatalf("CHANCERY_SEED: %v", err)
	}

	t.Logf("CHANCERY_SEED=%d", seed)
	p := &past{random: rand.New(rand.NewPCG(seed, uint64(nodes))), token: site.NewBackupToken(t, "far"), version: 1}
	settings := "hsm:\n  backups:\n" + p.token + strings.Join(more, "")
	p.KMS = site.NewKMS(t, database, settings)
	p.Decided("hsm", "backup", "far", "--designate")
	p.Decided("hsm", "backup", "far")
	p.Generate("aws-access", "secret", "AES-256")
	p.Generate("orders", "sealing", "HMAC-256")
	p.manifest()
	p.app = p.Machine("app", "sealer", "opener", "signer")
	p.nodes = []*site.KMS{p.KMS}

	for len(p.nodes) < nodes {
		n := &site.KMS{Site: p.AnotherNode("second")}
		p.Check(os.WriteFile(n.OverlayFile, []byte(n.ReadFile(n.OverlayFile)+"sealing:\n  timeout: 30s\n"+settings), 0o600))
		n.Start()
		p.nodes = append(p.nodes, n)
	}

	return p
}

func (p *past) manifest() (file string) {
	out := p.T.TempDir()
	p.Command(0, "hsm", "backup", "far", "--out", out)
	files, err := filepath.Glob(out + "/*.manifest.json")
	p.Check(err)
	return files[0]
}

// at returns a client that keeps its credentials and calls another node.
func at(c site.KMSClient, s *site.KMS) site.KMSClient {
	c.Base, c.HTTP = s.URL(""), s.Client()
	return c
}

// incidents prepares what can happen, and shuffles it.
func (p *past) incidents() []incident {
	all := []incident{
		p.rotation, p.rotation, p.rotation, p.decryptKey, p.signingKey, p.importedKey, p.denial, p.newIssuer,
		p.disabling(), p.destruction(), p.machineRevoked(), p.accountDeactivated(), p.bindingRevoked(), p.compromise(), p.leaving(),
		p.joining, p.responder, p.secretKey, p.tokenRenewedThenRevoked(), p.handOver(),
	}
	p.random.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	return all
}

func (p *past) happen(list ...incident) {
	for _, one := range list {
		left := one(p.nodes[p.random.IntN(len(p.nodes))])
		p.checks = append(p.checks, left)
	}
}

func (p *past) rotation(on *site.KMS) check {
	on.Decided("key", "rotate", "orders")
	p.manifest()
	p.version++

	// The next rotation may be planned on any node.
	var sealed []byte
	for _, node := range p.nodes {
		await.Until(p.T, "the new version seals", func() bool {
			sealed = at(p.app, node).Do("Encrypt", site.ToEncrypt).CiphertextBlob
			h, _ := blob.Parse(sealed)
			return h.Version == p.version
		})
	}
	return func(s *site.KMS) { at(p.app, s).Opens(sealed) }
}

func (p *past) decryptKey(on *site.KMS) check {
	on.Generate("inbox", "decrypt", "RSA-OAEP-2048")
	p.manifest()
	oaep := members{"KeyId": "alias/inbox", "EncryptionAlgorithm": "RSAES_OAEP_SHA_256"}
	sealed := at(p.app, on).Do("Encrypt", site.ButWith(oaep, "Plaintext", site.Plaintext)).CiphertextBlob
	return func(s *site.KMS) {
		if got := at(p.app, s).Do("Decrypt", site.ButWith(oaep, "CiphertextBlob", sealed)).Plaintext; !bytes.Equal(got, site.Plaintext) {
			p.T.Errorf("it decrypts as %q", got)
		}
	}
}

func toSign(key string) members {
	return members{"KeyId": "alias/" + key, "Message": site.Plaintext, "SigningAlgorithm": "ECDSA_SHA_256"}
}

// signs checks that a key is the same one afterwards.
func (p *past) signs(on *site.KMS, key string) check {
	earlier := at(p.app, on).Do("Sign", toSign(key)).Signature
	return func(s *site.KMS) {
		for _, signature := range [][]byte{earlier, at(p.app, s).Do("Sign", toSign(key)).Signature} {
			at(p.app, s).Do("Verify", site.ButWith(toSign(key), "Signature", signature))
		}
	}
}

func (p *past) signingKey(on *site.KMS) check {
	on.Generate("release", "digest", "P-256")
	return p.signs(on, "release")
}

func (p *past) importedKey(on *site.KMS) check {
	id := on.Asked(append([]string{"key", "import", "outside", "--purpose", "digest"}, wrapForImport(on.Site)...)...)
	for _, n := range p.nodes {
		if out := n.Command(0, "approve", "show", id); strings.Contains(out, "session is not on this node") != (n != on) {
			p.T.Errorf("only the node with the session may run an import:\n%s", out)
		}
	}
	on.Approve(id)
	return p.signs(on, "outside")
}

func (p *past) secretKey(on *site.KMS) check {
	on.Generate("spare", "secret", "AES-256")
	return func(s *site.KMS) {
		if out := s.Command(0, "key", "show", "spare"); !strings.Contains(out, "usable") {
			p.T.Errorf("key show:\n%s", out)
		}
	}
}

func (p *past) neverSigns(key string) check {
	return func(s *site.KMS) {
		if _, err := at(p.app, s).Send("Sign", toSign(key)); err == nil {
			p.T.Errorf("key %s signs again", key)
		}
	}
}

// generateForAllNodes generates a signing key, and waits until every node has loaded it.
func (p *past) generateForAllNodes(key string) {
	p.Generate(key, "digest", "P-256")
	for _, node := range p.nodes {
		await.Until(p.T, "the node knows the key", func() bool {
			_, code := node.Try("key", "show", key)
			return code == 0
		})
	}
}

func (p *past) disabling() incident {
	p.generateForAllNodes("doubtful")
	return func(on *site.KMS) check {
		on.Command(0, "key", "disable", "doubtful", "--reason", "misused")
		return p.neverSigns("doubtful")
	}
}

func (p *past) destruction() incident {
	p.generateForAllNodes("old")
	return func(on *site.KMS) check {
		on.Decided("key", "destroy", "old")
		return p.neverSigns("old")
	}
}

func (p *past) machineRevoked() incident {
	leaked := p.Machine("leaked", "sealer")
	return func(on *site.KMS) check {
		on.Command(0, "service-account", "revoke", strings.Split(leaked.Token, "_")[1], "--reason", "the token leaked")
		return func(s *site.KMS) {
			at(leaked, s).Fails("InvalidSignature", "Encrypt", site.ToEncrypt)
			at(leaked, s).Fails("403", "transit/encrypt/orders", members{"plaintext": ""})
		}
	}
}

// tokenRenewedThenRevoked revokes an account by a token that an older database does not know.
func (p *past) tokenRenewedThenRevoked() incident {
	file := filepath.Join(p.T.TempDir(), "token")
	p.Command(0, "service-account", "create", "stolen", "--role", "sealer", "--token-lifetime", "48h", "--out", file)
	first := p.TempFile("first.token", p.ReadFile(file))
	return func(on *site.KMS) check {
		on.Command(0, "service-account", "renew-token", "--token-file", file)
		on.Command(0, "service-account", "revoke", strings.Split(p.ReadFile(file), "_")[1], "--reason", "the token leaked")
		return func(s *site.KMS) {
			s.Command(4, "whoami", "--token-file", first)
			s.Command(4, "whoami", "--token-file", file)
		}
	}
}

// handOver has the owner replace a token, and then the officers adopt the account and give it a third.
func (p *past) handOver() incident {
	dir := p.T.TempDir()
	p.Command(0, "service-account", "create", "ours", "--role", "sealer", "--out", filepath.Join(dir, "1"))
	return func(on *site.KMS) check {
		on.Command(0, "service-account", "rotate", "ours", "--overlap", "0s", "--out", filepath.Join(dir, "2"))
		on.Decided("service-account", "adopt", "ours")
		on.Decided("service-account", "rotate", "ours", "--overlap", "0s", "--out", filepath.Join(dir, "3"))
		return func(s *site.KMS) {
			s.Command(4, "whoami", "--token-file", filepath.Join(dir, "1"))
			s.Command(4, "whoami", "--token-file", filepath.Join(dir, "2"))
			s.Command(0, "whoami", "--token-file", filepath.Join(dir, "3"))
			if list := s.Command(0, "service-account", "list"); !strings.Contains(list, "the organisation's") {
				s.T.Errorf("no account belongs to the organisation:\n%s", list)
			}
		}
	}
}

func (p *past) accountDeactivated() incident {
	good, bad := p.AcmeClient(), p.AcmeClient()
	return func(on *site.KMS) check {
		on.Command(0, "acme", "account", "deactivate", filepath.Base(string(bad.KID)))
		return func(*site.KMS) {
			if _, err := good.AuthorizeOrder(p.T.Context(), acme.DomainIDs("a.localhost")); err != nil {
				p.T.Errorf("an ACME account is lost: %v", err)
			}

			// A recovery brings the account back as deactivated, and a restore may leave it out.
			_, err := bad.AuthorizeOrder(p.T.Context(), acme.DomainIDs("a.localhost"))
			told := fmt.Sprint(err)
			if !strings.Contains(told, "cannot be used any more") && !strings.Contains(told, "accountDoesNotExist") {
				p.T.Errorf("an order of a deactivated ACME account = %v, want the account refused as deactivated or unknown", err)
			}
		}
	}
}

func (p *past) bindingRevoked() incident {
	var made struct {
		KID string
		Key string `json:"hmac_key"`
	}
	p.Check(json.Unmarshal([]byte(p.Command(0, "acme", "eab", "create", "web-team", "--json")), &made))

	key, err := base64.RawURLEncoding.DecodeString(made.Key)
	p.Check(err)
	return func(on *site.KMS) check {
		on.Command(0, "acme", "eab", "revoke", made.KID)
		return func(*site.KMS) {
			c := &acme.Client{Key: newECDSA(p.T), DirectoryURL: p.URL("/acme/directory"), HTTPClient: p.Client()}
			bound := &acme.Account{ExternalAccountBinding: &acme.ExternalAccountBinding{KID: made.KID, Key: key}}
			_, err := c.Register(p.T.Context(), bound, acme.AcceptTOS)
			expect.Error(p.T, "registering with a revoked external account key", err, "externalAccountBinding: ")
		}
	}
}

func (p *past) compromise() incident {
	csr, err := site.NewCSR("stolen.localhost")
	p.Check(err)

	request := members{"csr": csr, "profile": "tls-server"}
	var stolen site.Issued
	_, err = p.API(p.Client(), p.Token(), "POST", "/api/v1/certificates", request, &stolen)
	p.Check(err)
	return func(on *site.KMS) check {
		on.Command(0, "cert", "revoke", stolen.Serial, "--cause", "keyCompromise")
		return func(s *site.KMS) {
			s.AwaitRevoked(stolen.Serial)
			for _, e := range s.CRL("issuing").RevokedCertificateEntries {
				one := &x509.RevocationList{RevokedCertificateEntries: []x509.RevocationListEntry{e}}
				if site.Revokes(one, stolen.Serial) && ca.Reason(e.ReasonCode).String() != "keyCompromise" {
					p.T.Errorf("it is revoked for %s", ca.Reason(e.ReasonCode))
				}
			}

			_, err := s.API(s.Client(), s.Token(), "POST", "/api/v1/certificates", request, nil)
			expect.Error(p.T, "certifying a compromised key again", err, "blocked")
		}
	}
}

// revokedWithoutCRL must be the last incident, because it stops the issuer.
func (p *past) revokedWithoutCRL() incident {
	compromise := p.compromise()
	return func(on *site.KMS) check {
		on.Command(0, "key", "disable", "issuing", "--reason", "it signs no CRL")
		p.checks = slices.Insert(p.checks, 0, func(s *site.KMS) {
			s.Command(0, "key", "enable", "issuing", "--reason", "it is fine")
			s.Stop() // for its HTTPS certificate
			s.Start()
		})
		return compromise(on)
	}
}

func (p *past) denial(on *site.KMS) check {
	var profile members
	p.Check(json.Unmarshal([]byte(on.Command(0, "profile", "show", "tls-server")), &profile))

	profile["names"].(members)["deny"] = []string{"dns:bank.localhost"}
	text, err := json.Marshal(profile)
	p.Check(err)

	on.PutInForce(map[string]string{"profiles/tls-server": string(text)})
	return func(s *site.KMS) {
		_, err := s.Issue(s.Client(), s.Token(), "www.bank.localhost")
		expect.Error(p.T, "certifying a denied name", err, "the rule deny dns:bank.localhost")
	}
}

const labIssuer = "ceremony: Lab\nsteps:\n- intermediate: {name: lab, issuer: root, subject: {CN: Lab}}\n"

func (p *past) newIssuer(on *site.KMS) check {
	file := on.TempFile("lab.yaml", labIssuer)
	on.Approve(on.Waiting("ceremony", "run", file))
	return func(s *site.KMS) {
		if out := s.Command(0, "ca", "show", "lab"); !strings.Contains(out, "CN=Lab") {
			p.T.Errorf("ca show:\n%s", out)
		}
	}
}

func (p *past) responder(on *site.KMS) check {
	on.Generate("responder", "ocsp", "P-256")
	on.PutInForce(map[string]string{"issuers/issuing": `{"ocsp": {"enabled": true, "key": "responder"}}`})
	return func(s *site.KMS) {
		one, err := s.Issue(s.Client(), s.Token(), "asked.localhost")
		p.Check(err)
		issuer := s.TempFile("issuing.pem", one.Chain)
		await.Until(p.T, "OCSP says good", func() bool {
			out, _ := program.Run(p.T, nil, "openssl", "ocsp", "-CAfile", filepath.Join(p.Dir, "root.pem"), "-issuer", issuer,
				"-verify_other", issuer, "-cert", s.TempFile("asked.pem", one.Certificate), "-url", "http://"+s.HTTP+"/ocsp")
			return strings.Contains(out, "verify OK") && strings.Contains(out, ".pem: good")
		})
	}
}

func (p *past) listsOfficer(name string, want bool) check {
	return func(s *site.KMS) {
		if out := s.Command(0, "people", "list"); strings.Contains(out, name) != want {
			p.T.Errorf("%s is an officer: %t\n%s", name, !want, out)
		}
	}
}

func (p *past) joining(on *site.KMS) check {
	on.Decided("people", "add", "newcomer", "--public-key", newOfficer(p.Site, "newcomer"), "--role", "crypto-officer")
	return p.listsOfficer("newcomer", true)
}

func (p *past) leaving() incident {
	p.Decided("people", "add", "leaver", "--public-key", newOfficer(p.Site, "leaver"), "--role", "crypto-officer")
	return func(on *site.KMS) check {
		on.Decided("people", "remove", "leaver")
		return p.listsOfficer("leaver", false)
	}
}

func (p *past) fencing(on *site.KMS) check {
	on.Command(0, "hsm", "fence", "beta", "--reason", "looks odd")
	return func(s *site.KMS) {
		if out := s.Command(0, "hsm", "show", "beta"); !strings.Contains(out, "fenced") {
			p.T.Errorf("hsm show:\n%s", out)
		}
	}
}

func (p *past) signFile(request string) {
	for _, name := range []string{"officer-1", "officer-2"} {
		program.Must(p.T, nil, program.Chancery, append([]string{"approve", "sign", "--file", request},
			site.CommandLine{T: p.T, S: p.Site}.Officer(name)...)...)
	}
}

// holds runs every check, and both verifiers.
func (p *past) holds(s *site.KMS) {
	for _, c := range p.checks {
		c(s)
	}
	at(p.app, s).Seals(p.version)
	s.AuditVerify()
}

// recover recovers and starts every node with one approval, and returns what the request said.
func (p *past) recover() (said string) {
	request := filepath.Join(p.T.TempDir(), "request.json")
	said = p.Command(0, "recover", "audit-log-only", "--config", p.OverlayFile, "--request", request, "--reason", "the disk died")
	p.signFile(request)
	for _, n := range p.nodes {
		n.Command(0, "recover", "audit-log-only", "--config", n.OverlayFile, "--warrant", request)
	}
	for _, n := range p.nodes {
		n.Start()
	}
	return said
}

// loseDatabase backs the database up at a random point of the history, puts it back at the end, and recovers. It does
// that twice with the same copy, as the second recovery has only what the first one wrote.
func (p *past) loseDatabase(backUp, putBack func(file string)) {
	all := p.incidents()
	point, file := p.random.IntN(len(all)/2), filepath.Join(p.T.TempDir(), "backup")
	p.happen(all[:point]...)
	backUp(file)
	p.happen(append(all[point:], p.fencing)...)

	for range 2 {
		for _, n := range p.nodes {
			n.Stop()
		}
		putBack(file)
		p.T.Log(p.recover())
		for _, n := range p.nodes {
			p.holds(n)
		}
	}

	p.Command(0, "hsm", "admit", "beta", "--reason", "it is fine")
	p.rotation(p.KMS)
	p.Command(0, "hsm", "check")
	p.AuditVerify()
	p.Command(0, "export", "--all", "--config", p.OverlayFile, "--out", filepath.Join(p.T.TempDir(), "all"))
}

func TestP12Recovery(t *testing.T) {
	tier.Real(t)
	t.Parallel()
	p := newPast(t, "", 1)
	database := filepath.Join(p.Dir, "chancery.db")
	p.loseDatabase(func(file string) {
		p.Stop()
		site.CopyDatabase(t, database, file)
		p.Start()
	}, func(file string) { site.CopyDatabase(t, file, database) })
}

func TestP12RecoveryOfTwoNodes(t *testing.T) {
	tier.Real(t)
	t.Parallel()
	c := pgcluster.New(t)
	p := newPast(t, c.Database(), 2)
	p.loseDatabase(func(file string) { c.Dump(p.DatabaseURL, file) }, func(file string) { c.Restore(p.DatabaseURL, file) })
}

func TestP12Restore(t *testing.T) {
	tier.Real(t)
	t.Parallel()
	p := newPast(t, "", 1)
	all := p.incidents()
	silenced := p.revokedWithoutCRL()
	p.happen(append(all[:len(all)-p.random.IntN(len(all)/4)], silenced)...)
	p.restore("--manifest", p.manifest())
}

// restore loses every HSM, and continues at the same address on the backup token.
func (p *past) restore(source ...string) {
	t := p.T
	p.Stop()
	ledger := p.AuditVerify().Ledger
	n := &site.KMS{Site: site.New(t)}
	n.HTTPS, n.HTTP = p.HTTPS, p.HTTP
	config, request := filepath.Join(n.Dir, "chancery.yaml"), filepath.Join(t.TempDir(), "request.json")
	p.Check(os.MkdirAll(n.Dir, 0o700))

	p.Check(os.WriteFile(config,
		fmt.Appendf(nil, "listen: {https: '%s', http: '%s'}\npublic_url: %s\npublic_http_url: http://localhost%s\n"+
			"node_id: second\ndatabase: %s\nsealing: {timeout: 30s}\nledger: {journal: %s/journal/intents}\n"+
			"acme: {validation: {http_port: 80}}\n"+
			"hsm:\n  members:\n%s", n.HTTPS, n.HTTP, n.URL(""), port(n.HTTP), n.DatabaseURL, n.Dir, p.token), 0o600))

	restore := slices.Clip(append([]string{"recover", "from-manifest", "--ledger", ledger}, source...))
	program.Must(t, nil, program.Chancery, append(restore, "--request", request)...)
	p.signFile(request)
	t.Log(program.Must(t, nil, program.Chancery,
		append(restore, "--config", config, "--warrant", request, "--admin-token", n.Dir+"/admin.token")...))
	n.Start()
	p.holds(n)
}
