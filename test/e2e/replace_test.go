package e2e

import (
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"golang.org/x/crypto/acme"

	"chancery/kms/blob"
	"chancery/ops/requests"
	"chancery/test/kit/await"
	"chancery/test/kit/pgcluster"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
	"chancery/test/kit/tier"
)

// configureHSMs replaces the tokens in the configuration.
func (p *past) configureHSMs(members, backups string) {
	before, _, _ := strings.Cut(p.ReadFile(p.OverlayFile), "sealing:\n")
	text := before + "sealing:\n  timeout: 30s\nhsm:\n  members:\n" + members
	if backups != "" {
		text += "  backups:\n" + backups
	}
	p.Check(os.WriteFile(p.OverlayFile, []byte(text), 0o600))
}

func (p *past) replace(want int, member, ledger string, args ...string) string {
	p.T.Helper()
	out, code := program.Run(p.T, nil, program.Chancery,
		append([]string{"recover", "replace-hsms", "--dir", p.Dir, "--config", p.OverlayFile, "--hsm", member, "--ledger", ledger},
			args...)...)
	if code != want {
		p.T.Fatalf("recover replace-hsms %v: exit code %d, want %d\n%s", args, code, want, out)
	}
	return out
}

// replaceBesideServer asks for a replacement as another node would, which the lock of this folder does not stop.
func (p *past) replaceBesideServer(ledger string) string {
	folder := p.T.TempDir()
	p.Check(os.Mkdir(filepath.Join(folder, "node"), 0o700))
	site.CopyFile(p.T, filepath.Join(p.Dir, "chancery.yaml"), filepath.Join(folder, "node", "chancery.yaml"))
	out, _ := program.Run(p.T, nil, program.Chancery, "recover", "replace-hsms", "--dir", filepath.Join(folder, "node"),
		"--config", p.OverlayFile,
		"--hsm", "far", "--ledger", ledger, "--request", filepath.Join(folder, "request.json"))
	return out
}

// loseHSMs stops the server and returns the signed request that lets the backup token continue, with what it said.
func (p *past) loseHSMs(member string) (ledger, request, said string) {
	p.Stop()
	ledger, request = p.AuditVerify().Ledger, filepath.Join(p.T.TempDir(), "request.json")
	p.configureHSMs(p.token, "")
	said = p.replace(0, member, ledger, "--request", request)
	p.replace(4, member, ledger, "--warrant", request) // nobody has signed
	p.signFile(request)
	p.AuditorArgs = append(p.AuditorArgs, "--replacement-key", checkpointKeyIn(said))
	return ledger, request, said
}

// listedAndGood checks that a certificate stays in the list, and that OCSP answers for it.
func (p *past) listedAndGood(on *site.KMS) check {
	one, err := on.Issue(on.Client(), on.Token(), "earlier.localhost")
	p.Check(err)
	return func(s *site.KMS) {
		if out := s.Command(0, "cert", "show", one.Serial); !strings.Contains(out, "earlier.localhost") {
			p.T.Errorf("cert show:\n%s", out)
		}
		issuer, file := s.TempFile("issuing.pem", one.Chain), s.TempFile("earlier.pem", one.Certificate)
		await.Until(p.T, "OCSP says good", func() bool {
			out, _ := program.Run(p.T, nil, "openssl", "ocsp", "-noverify", "-issuer", issuer, "-cert", file,
				"-url", "http://"+s.HTTP+"/ocsp")
			return strings.Contains(out, ".pem: good")
		})
	}
}

// ordersAgain checks that an earlier ACME account gets a certificate.
func (p *past) ordersAgain(on *site.KMS) check {
	account, responder := on.AcmeClient(), site.NewResponder(p.T, on.Challenge)
	return func(*site.KMS) { p.Check(responder.Order(account, "again.localhost")) }
}

// says runs a command, and looks for texts in what it prints.
func (p *past) says(code int, command string, texts ...string) string {
	p.T.Helper()
	out := p.Command(code, strings.Fields(command)...)
	for _, text := range texts {
		if !regexp.MustCompile(text).MatchString(out) {
			p.T.Errorf("%s does not say %q:\n%s", command, text, out)
		}
	}
	return out
}

func (p *past) issueUnder(issuer string, key *ecdsa.PrivateKey) (one site.Issued, err error) {
	der, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{DNSNames: []string{"under.localhost"}}, key)
	p.Check(err)
	csr := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE REQUEST", Bytes: der})
	body := members{"csr": string(csr), "profile": "tls-server", "issuer": issuer}
	_, err = p.API(p.Client(), p.Token(), "POST", "/api/v1/certificates", body, &one)
	return one, err
}

// lostIssuer checks what is said of the issuer local, whose key is lost, and of its certificate.
func (p *past) lostIssuer(one site.Issued, key *ecdsa.PrivateKey) {
	p.says(0, "status", "the key local was lost")
	p.says(0, "key list", `(?m)^local .* lost `, `(?m)^confined .* lost `, `(?m)^checkpoint-alpha .* destroyed `)
	p.says(0, "key show local --json", `"state": "lost"`)
	if _, err := p.issueUnder("local", key); !strings.Contains(fmt.Sprint(err), "key local was lost") {
		p.T.Errorf("a client of the lost issuer is told: %v", err)
	}

	const remedy = "no CRL can show it.*chancery ca revoke local --cause cessationOfOperation"
	p.says(1, "cert revoke "+one.Serial, "1 certificate revoked", remedy)
	p.says(0, "cert show "+one.Serial, "revoked")
	p.says(1, "cert revoke "+one.Serial, "1 already revoked", remedy)
	p.says(1, "cert revoke "+p.TempFile("under.pem", one.Certificate), "1 already revoked", remedy)
	p.says(1, "cert revoke --cause keyCompromise "+p.TempFile("under.pem", one.Certificate), "1 certificate revoked", remedy)

	block, _ := pem.Decode([]byte(one.Certificate))
	err := p.AcmeClient().RevokeCert(p.T.Context(), key, block.Bytes, acme.CRLReasonUnspecified)
	if !regexp.MustCompile(remedy).MatchString(fmt.Sprint(err)) {
		p.T.Errorf("an ACME client that revokes is told: %v", err)
	}

	p.Decided("ca", "revoke", "local", "--cause", "cessationOfOperation", "--reason", "its key is lost")
	p.says(0, "cert revoke "+one.Serial, "1 already revoked")
	p.says(0, "cert revoke "+p.TempFile("under.pem", one.Certificate), "1 already revoked")
}

// withOtherKey returns a copy of a signed request whose checkpoint key is not the one that the officers saw.
func (p *past) withOtherKey(request string) string {
	w, err := requests.ReadSignedApprovalFile(request)
	p.Check(err)
	var parameters members
	p.Check(json.Unmarshal(w.Parameters, &parameters))
	parameters["checkpoint_key"].(members)["spki"], err = x509.MarshalPKIXPublicKey(newECDSA(p.T).Public())
	p.Check(err)
	w.Parameters, err = json.Marshal(parameters)
	p.Check(err)
	p.Check(w.Save(request + ".other"))
	return request + ".other"
}

// withReplacementKey runs a check, which must refuse until it is given the checkpoint key that recover replace-hsms said.
func (p *past) withReplacementKey(said, bin string, args ...string) string {
	p.T.Helper()
	key := checkpointKeyIn(said)
	if out, code := program.Run(p.T, nil, bin, args...); code != 7 || !strings.Contains(out, key) {
		p.T.Errorf("%v without the key: exit code %d\n%s", args, code, out)
	}
	return program.Must(p.T, nil, bin, append([]string{"--replacement-key=" + key}, args...)...)
}

func checkpointKeyIn(said string) string {
	return regexp.MustCompile(`Checkpoint key (\w{64})`).FindStringSubmatch(said)[1]
}

// provesEntry checks a proof bundle with the independent verifier.
func (p *past) provesEntry(ledger, said string) {
	var bundle json.RawMessage
	_, err := p.API(p.Client(), p.Token(), "GET", "/ledger/bundle/1", nil, &bundle)
	p.Check(err)
	out := p.withReplacementKey(said, program.Verifier(p.T), "--ledger", ledger, p.TempFile("bundle.json", string(bundle)))
	if !strings.Contains(out, "replaced lost HSMs") {
		p.T.Errorf("the verifier does not say whose key it trusts:\n%s", out)
	}
}

// provesCeremony checks the transcript of the ceremony of [past.newIssuer].
func (p *past) provesCeremony(ledger, said string) {
	transcript := filepath.Join(p.T.TempDir(), "transcript.json")
	p.Command(0, "ceremony", "run", p.TempFile("lab.yaml", labIssuer), "--transcript", transcript)
	out := p.withReplacementKey(said, program.Chancery, "audit", "verify", "--transcript", transcript, "--ledger", ledger)
	if !strings.Contains(out, "HSMs replaced") {
		p.T.Errorf("audit verify --transcript:\n%s", out)
	}
}

func TestP12ReplaceHSMs(t *testing.T) {
	tier.Real(t)
	t.Parallel()
	p := newPast(t, "", 1)
	p.Decided("key", "create", "pinned", "--purpose", "digest", "--algorithm", "P-256", "--hsm", "alpha")
	p.happen(p.rotation, p.signingKey, p.decryptKey, p.denial, p.machineRevoked(), p.accountDeactivated(), p.joining, p.disabling(),
		p.compromise(), p.responder, p.listedAndGood, p.ordersAgain)

	// These two keys get no backup.
	p.Decided("hsm", "backup", "far", "--remove")
	p.Decided("key", "create", "confined", "--purpose", "digest", "--algorithm", "P-256", "--hsm", "alpha")
	p.Approve(p.Waiting("ceremony", "run", p.TempFile("local.yaml",
		"ceremony: Local\nsteps:\n- intermediate: {name: local, issuer: root, subject: {CN: Local}, members: [beta]}\n")))
	p.Decided("hsm", "backup", "far", "--designate")

	key := newECDSA(t)
	under, err := p.issueUnder("local", key)
	p.Check(err)
	ledger, request, said := p.loseHSMs("far")
	if !strings.Contains(said, "key confined") || !strings.Contains(said, "key local") || strings.Count(said, "- key ") != 2 {
		t.Errorf("the request does not name the two lost keys:\n%s", said)
	}
	if out := p.replace(7, "far", strings.Repeat("0", 64), "--warrant", request); strings.Contains(out, ledger) {
		t.Errorf("the ID must come from the user's records:\n%s", out)
	}
	p.replace(2, "far", "abcd", "--warrant", request)
	p.replace(4, "far", ledger, "--warrant", p.withOtherKey(request))
	t.Log(p.replace(0, "far", ledger, "--warrant", request))
	p.ExpectProtected()
	if rep := p.AuditVerify(); rep.Ledger != ledger || rep.Replaced != 1 || rep.Signed != rep.Size {
		t.Errorf("after the replacement: %+v", rep)
	}
	p.Start()
	p.checks = append(p.checks, p.neverSigns("confined"))
	p.holds(p.KMS)
	p.provesEntry(ledger, said)
	p.lostIssuer(under, key)

	// The cluster grows again, and loses its HSMs a second time.
	spare, near := site.NewBackupToken(t, "spare"), site.NewBackupToken(t, "near")
	p.configureHSMs(p.token+spare, near)
	joining := p.Asked("hsm", "add", "spare")
	p.Approve(joining)
	if out := p.Command(0, "approve", "show", joining); strings.Contains(out, "Warning") {
		t.Errorf("the key of the replacement must prove a request:\n%s", out)
	}
	p.says(0, "key show pinned --json", `"members": \[\s*"far"\s*\]`)
	p.Decided("key", "destroy", "pinned") // far is to be drained
	p.Decided("hsm", "backup", "near", "--designate")
	p.Decided("hsm", "backup", "near")
	p.Command(0, "hsm", "check")
	p.happen(p.newIssuer)
	p.provesCeremony(ledger, said) // before the drain, during which only spare signs checkpoints
	p.Command(0, "hsm", "drain", "far", "--reason", "it is to leave")
	p.Command(0, "approve", "show", joining)
	if out := p.Command(1, "hsm", "remove", "far"); !strings.Contains(out, "last checkpoint key") {
		t.Errorf("hsm remove:\n%s", out)
	}
	await.Until(t, "no transcript is written that nobody could verify", func() bool {
		out, code := p.Try("ceremony", "run", p.TempFile("lab.yaml", labIssuer))
		return code == 1 && strings.Contains(out, "it needs a checkpoint signed by a key from entry 0")
	})
	p.Command(0, "hsm", "admit", "far", "--reason", "it must stay")
	if out := p.Command(0, "status") + p.Log.String(); strings.Contains(out, "P4: ") || strings.Contains(out, "issuer local: ") {
		t.Errorf("the lost issuer raises alarms:\n%s", out)
	}
	p.token = near
	ledger, request, _ = p.loseHSMs("near")
	p.replace(0, "near", ledger, "--warrant", request)
	p.Start()
	p.holds(p.KMS)
}

func TestP12RestoreAfterReplacement(t *testing.T) {
	tier.Real(t)
	t.Parallel()

	p := newPast(t, pgcluster.New(t).Database(), 1)
	p.happen(p.rotation, p.signingKey)
	ledger, request, said := p.loseHSMs("far")
	p.replace(0, "far", ledger, "--warrant", request)

	near := site.NewBackupToken(t, "near")
	p.configureHSMs(p.token, near)
	p.Start()
	if out := p.replaceBesideServer(ledger); !strings.Contains(out, "1 nodes are still running") {
		t.Errorf("beside a running node:\n%s", out)
	}

	p.happen(p.joining, p.denial)
	p.Decided("hsm", "backup", "near", "--designate")
	p.Decided("hsm", "backup", "near")
	out := t.TempDir()
	p.Command(0, "hsm", "backup", "near", "--out", out, "--verify")
	files, err := filepath.Glob(out + "/*.manifest.json")
	p.Check(err)

	source := []string{"--manifest", files[0]}
	p.withReplacementKey(said, program.Chancery, slices.Concat([]string{"backup", "verify", "--ledger", ledger, "--out", out + "/report.md",
		"--config", p.TempFile("site.yaml", "hsm:\n  backups:\n"+near)}, source)...)
	p.token = near
	p.withReplacementKey(said, program.Chancery, "recover", "from-manifest", "--ledger", ledger, "--manifest", files[0],
		"--request", request+".2")
	p.restore(append(source, "--replacement-key", checkpointKeyIn(said))...)
}

func TestP12RecoveryAfterReplacement(t *testing.T) {
	tier.Real(t)
	t.Parallel()

	p := newPast(t, "", 1)
	ledger, request, _ := p.loseHSMs("far")
	database, older := filepath.Join(p.Dir, "chancery.db"), filepath.Join(t.TempDir(), "backup")
	site.CopyDatabase(t, database, older+".before")
	p.replace(0, "far", ledger, "--warrant", request)
	site.CopyDatabase(t, database, older)
	p.Start()
	p.happen(p.signingKey, p.denial)
	replayed := p.Asked("key", "create", "replayed", "--purpose", "document", "--algorithm", "P-256")
	p.Approve(replayed)
	p.Stop()
	site.CopyDatabase(t, older+".before", database)

	out := p.Command(1, "recover", "audit-log-only", "--config", p.OverlayFile, "--request", request+".2", "--reason", "the disk died")
	if !strings.Contains(out, "older than a replacement") {
		t.Errorf("a database from before the replacement:\n%s", out)
	}

	site.CopyDatabase(t, older, database)
	p.recover()
	p.holds(p.KMS)
	if out := p.Command(0, "approve", "show", replayed); !strings.Contains(out, ", done") || strings.Contains(out, "Warning") {
		t.Errorf("a replayed request must have a proof:\n%s", out)
	}
}

// A former backup token lacks the newest version of a sealing key.
func TestP12ReplacementLosesOneVersion(t *testing.T) {
	tier.Real(t)
	t.Parallel()

	p := newPast(t, "", 1)
	p.happen(p.rotation)
	p.Decided("hsm", "backup", "far", "--remove")
	p.Decided("key", "rotate", "orders")
	p.Generate("unsaved", "sealing", "HMAC-256")

	lost := fmt.Sprintf("orders.v%d", p.version+1)
	ledger, request, said := p.loseHSMs("far")
	if strings.Count(said, "- key orders") != 1 {
		t.Errorf("the request does not name the lost version:\n%s", said)
	}

	out, _ := program.Run(t, nil, program.Chancery, "dev", "--dir", p.Dir, "--config", p.OverlayFile)
	if strings.Contains(out, "hsm add") || !strings.Contains(out, "chancery recover") {
		t.Errorf("a start before the replacement:\n%s", out)
	}

	unused := request + ".unused"
	p.replace(0, "far", ledger, "--request", unused)
	shown := program.Must(t, nil, program.Chancery,
		append([]string{"approve", "sign", "--file", unused}, site.CommandLine{T: t, S: p.Site}.Officer("officer-1")...)...)
	if !regexp.MustCompile(`(?s)cannot be undone.*Removed +HSM alpha.*Lost +key `+lost).MatchString(shown) || strings.Contains(shown, "{") {
		t.Errorf("an officer reads:\n%s", shown)
	}

	p.replace(2, "far", ledger, "--request", p.OverlayFile)
	p.replace(0, "far", ledger, "--warrant", request)
	p.replace(3, "far", ledger, "--warrant", unused)
	p.configureHSMs(p.token, site.NewBackupToken(t, "near"))
	p.Start()
	p.Command(0, "hsm", "check")
	p.says(0, "key show orders --usage", lost+", lost")
	p.says(0, "key list --usable", `(?m)^unsaved .* 1, lost`)
	if out := p.says(1, "status", "chancery key rotate unsaved"); strings.Contains(out, "until a backup") {
		t.Errorf("status asks for a backup of lost keys:\n%s", out)
	}
	p.says(1, "key destroy "+lost, "must be able to encrypt first")

	p.Decided("key", "rotate", "unsaved")
	p.statusComes(1, func(out string) bool {
		return strings.Contains(out, "BROKEN (keys): Programs cannot encrypt with unsaved")
	})
	p.holds(p.KMS)
	p.Decided("hsm", "backup", "near", "--designate")
	p.Decided("hsm", "backup", "near")
	p.Decided("key", "rotate", "orders")
	p.Command(0, "hsm", "backup", "near", "--out", t.TempDir())
	p.version += 2

	await.Until(t, "the version after the lost one seals", func() bool {
		h, _ := blob.Parse(p.app.Do("Encrypt", site.ToEncrypt).CiphertextBlob)
		return h.Version == p.version
	})
	p.Command(0, "key", "disable", lost, "--reason", "it stops the other versions")
	p.Command(0, "key", "enable", lost, "--reason", "they work again")
	p.says(0, "status", lost+" was lost", "chancery key destroy "+lost)

	p.Decided("key", "destroy", lost)
	p.statusComes(0, func(out string) bool { return !strings.Contains(out, lost) })
	p.holds(p.KMS)
	p.Stop()
	p.SQLAsNode("UPDATE hsm_key SET members = '' WHERE name = 'orders'") // the backup token has brought it back
	p.Start()
	p.says(1, "key destroy orders", "a waiting time begins")
}

// statusComes waits until status has an exit code and a text that fits, and returns that.
func (p *past) statusComes(want int, fits func(out string) bool) (out string) {
	p.T.Helper()
	defer func() {
		if p.T.Failed() {
			p.T.Log(out)
		}
	}()

	await.Until(p.T, "status has changed", func() bool {
		var code int
		out, code = p.Try("status")
		return code == want && fits(out)
	})

	return out
}

// follow waits until the first remedy of status ends in a command, and has the officers decide on that.
func (p *past) follow(code int, command string) {
	p.T.Helper()
	p.statusComes(code, func(out string) bool {
		return strings.HasSuffix(regexp.MustCompile(`fix: .*`).FindString(out), "chancery "+command)
	})
	p.Decided(strings.Fields(command)...)
}

// The backup token has only the first version of a sealing key, which was made after its designation.
func TestP12RemediesOfALostRoot(t *testing.T) {
	tier.Real(t)
	t.Parallel()

	p := &past{token: site.NewBackupToken(t, "far")}
	p.KMS = site.NewKMS(t, "", "hsm:\n  backups:\n"+p.token)
	p.Decided("hsm", "backup", "far", "--designate")
	p.Generate("orders", "sealing", "HMAC-256")
	p.Decided("hsm", "backup", "far", "--remove")
	p.Decided("key", "rotate", "orders")
	policies := t.TempDir()
	p.Check(os.Mkdir(policies+"/sealing", 0o700))
	p.Check(os.WriteFile(policies+"/sealing/orders.yaml", []byte("vendor_backup: true\n"), 0o600))

	p.Decided("apply", "-f", policies)
	_, err := p.issueUnder("issuing", newECDSA(t))
	p.Check(err)

	ledger, request, _ := p.loseHSMs("far")
	p.replace(0, "far", ledger, "--warrant", request)
	p.Start()
	p.says(0, "ca list", `(?m)^issuing .*key lost`)
	p.says(1, "ca rotate issuing --compromised", "chancery ca rotate root")
	p.says(1, "ca rotate issuing --one-vote", "chancery ca rotate root")
	p.says(2, "ca revoke issuing", "--cause")
	p.says(1, "ca revoke issuing --cause cACompromise", "no CRL could show it")
	p.says(0, "ca rotate root --compromised --plan", "trusts root-2 now")

	p.follow(1, "ca rotate root")
	p.follow(1, "ca rotate issuing --compromised")
	p.follow(1, "ca rotate issuing --compromised")
	p.follow(1, "key rotate orders")
	p.follow(0, "key destroy document")
	p.follow(0, "key destroy timestamp")
	p.follow(0, "key destroy orders.v2")
	p.statusComes(0, func(out string) bool { return !strings.Contains(out, "was lost") })

	_, err = p.issueUnder("", newECDSA(t))
	p.Check(err)
	p.says(0, "ca rotate issuing --compromised", "told to renew")
	p.says(0, "ca rotate issuing --compromised", "cannot be revoked|is done")

	p.Stop()
	p.AuditVerify()
}

func TestP12ReplacementWithTwoNodes(t *testing.T) {
	tier.Real(t)
	t.Parallel()
	c := pgcluster.New(t)
	p := newPast(t, c.Database(), 2)
	second := &past{KMS: p.nodes[1]}
	p.happen(p.rotation, p.machineRevoked())
	second.Stop()
	ledger, request, _ := p.loseHSMs("far")
	p.replace(0, "far", ledger, "--warrant", request)
	p.Start()
	second.configureHSMs(p.token, "")
	if out := second.replace(0, "far", ledger, "--warrant", request); !strings.Contains(out, "already carried out") {
		t.Errorf("the warrant on the second node:\n%s", out)
	}
	second.AuditorArgs = p.AuditorArgs
	second.Start()
	for _, n := range p.nodes {
		p.holds(n)
	}

	// Then the database loses a key that only the second node knows, and that node recovers late.
	older := filepath.Join(t.TempDir(), "backup")
	c.Dump(p.DatabaseURL, older)
	p.checks = append(p.checks, p.denial(p.KMS))
	p.Stop()
	p.checks = append(p.checks, p.signingKey(second.KMS))
	second.Stop()
	c.Restore(p.DatabaseURL, older)
	request += ".2"
	p.Command(0, "recover", "audit-log-only", "--config", p.OverlayFile, "--request", request, "--reason", "the disk died")
	p.signFile(request)
	p.Command(0, "recover", "audit-log-only", "--config", p.OverlayFile, "--warrant", request)
	p.Start()
	unknown := func() bool { out, _ := p.Try("status"); return strings.Contains(out, "chancery:digest:release") }
	await.Until(t, "the first node finds an unknown key", unknown)
	second.Command(0, "recover", "audit-log-only", "--config", second.OverlayFile, "--warrant", request)
	await.Until(t, "the warning ends", func() bool { return !unknown() })
	p.holds(p.KMS)
}
