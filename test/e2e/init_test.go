package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"chancery/hsmstore/protocol/statelog"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
	"chancery/test/kit/story"
	"chancery/test/kit/tier"
)

// founded is a production CA with the HSMs alpha and beta and the backup token far, from before its init.
type founded struct {
	*site.OnDevices
	tokens map[string]string // the settings of each
}

func newFounded(t *testing.T) *founded {
	p := &founded{OnDevices: site.NewOnDevices(t), tokens: map[string]string{}}
	p.Domain = "example.lab"
	for _, name := range []string{"alpha", "beta", "far"} {
		p.tokens[name] = site.NewBackupToken(t, name)
	}
	for _, name := range []string{"ada", "carol"} {
		program.Must(t, nil, p.Bin, "people", "new-key", name, "--out", p.path(name+".pem"))
	}
	program.Must(t, nil, p.Bin, "backup", "new-key", "--out", p.path("recovery.key"))
	p.configure(p.tokens["far"], "backup:\n  encrypt_to: ["+p.path("recovery.key.pub")+"]\n"+
		"  to: [{name: site, folder: "+t.TempDir()+", copied_elsewhere: true}]\n")
	return p
}

func (p *founded) path(name string) string { return filepath.Join(p.Dir, name) }

// configure writes the settings, with these backup tokens and further sections.
func (p *founded) configure(backups, more string) {
	p.ConfigureHSMs(p.tokens["alpha"] + p.tokens["beta"] + "  backup_dir: " + p.path("manifests") + "\n  backups:\n" + backups + more)
}

// safeInit are the flags that make a safe CA, besides those for the officers alice and bob.
func (p *founded) safeInit() []string {
	return []string{
		"--organization", "Example Lab", "--administrator", "ada=" + p.path("ada.pem.pub"),
		"--officer", "carol=" + p.path("carol.pem.pub"), "--designate", "far",
	}
}

// local runs a command that needs no server, and expects an exit code.
func (p *founded) local(want int, args ...string) string {
	p.T.Helper()
	out, code := program.Run(p.T, nil, p.Bin, args...)
	if code != want {
		p.T.Fatalf("chancery %s: exit code %d, want %d\n%s", strings.Join(args, " "), code, want, out)
	}
	return out
}

var soPINLine = regexp.MustCompile(`(?m)^ *so_pin: .*\n`)

// serve takes the SO PINs out of the settings, and starts the server.
func (p *founded) serve() {
	p.T.Helper()
	p.Write("chancery.yaml", soPINLine.ReplaceAllString(string(must1(os.ReadFile(p.Config))), ""))
	p.S = p.Serve()
	p.Write("root.pem", program.Must(p.T, nil, "curl", "-s", "http://"+p.HTTP+"/roots.pem"))

	// The test kit calls the API with the token in this file. The CA has no admin token, so ada supplies one of her own.
	if _, err := os.Stat(p.path("admin.token")); err != nil {
		p.asAda(0, "service-account", "create", filepath.Base(p.Dir), "--out", p.path("admin.token"),
			"--role", "administrator", "--role", "registration-officer")
	}
}

// asAda runs a command against the server with the key of ada.
func (p *founded) asAda(want int, args ...string) string {
	p.T.Helper()
	return p.as("ada", want, args...)
}

// as runs a command against the server with a user's key.
func (p *founded) as(user string, want int, args ...string) string {
	p.T.Helper()
	login := []string{"--server", p.S.URL(""), "--roots", p.path("root.pem"), "--officer", user, "--officer-key", p.path(user + ".pem")}
	return p.local(want, slices.Concat(args, login)...)
}

// verify has both verifiers check the ledger, and returns how many grants officers have made in it.
func (p *founded) verify(verifierArgs ...string) (grants int) {
	p.T.Helper()
	export := filepath.Join(p.T.TempDir(), "export")
	p.local(0, "audit", "export", "--config", p.Config, "--out", export)
	program.VerifyExport(p.T, 0, append(verifierArgs, "--signatures", export)...)

	var report struct{ Grants *int }
	out := p.local(0, "audit", "verify", "--config", p.Config, "--json")
	if err := json.Unmarshal([]byte(out), &report); err != nil || report.Grants == nil {
		p.T.Fatalf("reading the grants in the report of audit verify: %v\n%s", err, out)
	}
	return *report.Grants
}

// findings returns what chancery status reports, apart from the clock of the machine that runs the test, and its single user.
func (p *founded) findings() (texts []string) {
	p.T.Helper()
	var status struct {
		Findings []struct{ Check, Text string }
	}
	if err := json.Unmarshal([]byte(site.LastObject(p.asAda(0, "status", "--json"))), &status); err != nil {
		p.T.Fatal(err)
	}

	for _, f := range status.Findings {
		if f.Check != "clock-unsynchronized" && f.Check != "signer-not-separate" {
			texts = append(texts, f.Check+": "+f.Text)
		}
	}
	return texts
}

// signFile has the officers alice and bob of a CA sign a request.
func (p *founded) signFile(request string) {
	for _, name := range []string{"alice", "bob"} {
		p.local(0, "approve", "sign", "--file", request, "--officer", name, "--officer-key", p.path(name+".pem"))
	}
}

var ledgerIDLine = regexp.MustCompile(`Audit log ID +([0-9a-f]{64})`)

// One init gives two HSMs, a backup and an officer who runs the CA, without a vote. Every way back from a loss works from there.
func TestInitBuildsTheSafeCA(whole *testing.T) {
	tier.Real(whole)
	whole.Parallel()
	p := newFounded(whole)
	t := story.Of(whole)
	p.T = t

	var ledger []string
	t.Step("init backs the keys up, and finds nothing lacking", func() {
		out := p.Init(p.safeInit()...)
		expect.Contains(t, "init", out, "Key root      P-384 on alpha, beta\n  Key issuing   P-384 on alpha, beta\n")
		expect.Lacks(t, "init", out, "Admin token")
		_, err := os.Stat(p.path("admin.token"))
		expect.ErrorIs(t, "the admin token's file", err, os.ErrNotExist)
		expect.Contains(t, "init", out, "Backup HSM    far, tested with 4 keys\n")
		expect.Contains(t, "init", out, "First backup  site: ")
		expect.Lacks(t, "init", out, "still lacks")
		ledger = []string{"--ledger", ledgerIDLine.FindStringSubmatch(out)[1]}

		far := must1(statelog.Read(p.path("journal/hsm-backup-far.journal.mandates")))
		expect.Equal(t, "whether ceremonies on the backup token need a warrant", far.Sealed, true)
	})

	t.Step("ada runs the CA, and nobody has voted", func() {
		p.serve()
		p.asAda(0, "cert", "issue", "www.example.lab", "--out", p.path("www"))
		p.asAda(0, "service-account", "create", "reader", "--role", "auditor", "--out", p.path("reader.token"))
		expect.Equal(t, "the findings", p.findings(), nil)
		expect.Equal(t, "the grants of officers", p.verify(), 0)
	})

	t.Step("the CA has the organization's name, and certifies only its names", func() {
		expect.Contains(t, "ca list", p.asAda(0, "ca", "list"), "CN=Example Lab Root CA,O=Example Lab")
		expect.Contains(t, "cert issue", p.asAda(1, "cert", "issue", "*.google.com", "--out", p.path("foreign")), "server/names")
		p.asAda(0, "cert", "issue", "10.1.2.3", "--out", p.path("private"))

		p.asAda(0, "service-account", "create", "build", "--role", "signer", "--out", p.path("build.token"))
		with := []string{"--server", p.S.URL(""), "--roots", p.path("root.pem")}
		p.local(0, slices.Concat([]string{"sign", p.Write("contract.txt", "text"), "--token-file", p.path("build.token")}, with)...)
		subjects := program.Must(t, nil, "openssl", "pkcs7", "-inform", "DER", "-in", p.path("contract.txt.p7s"), "-print_certs", "-noout")
		expect.Contains(t, "the signature's certificates", subjects, "Example Lab (document)")
	})

	t.Step("the officers change the roster that gave the roles", func() {
		p.local(0, "people", "new-key", "eve", "--out", p.path("eve.pem"))
		p.Act("people", "add", "eve", "--public-key", p.path("eve.pem.pub"), "--role", "auditor")
		p.Says(0, "(version 2,", "people", "list")
		p.asAda(0, "hsm", "backup", "far", "--out", p.path("later"))
		p.S.Stop()
		expect.Equal(t, "the grants of officers", p.verify(), 1)
	})

	t.Step("the roles of the first roster cannot be changed in the database", func() {
		const swap = "UPDATE roster_change SET roster = CAST(replace(roster, ?, ?) AS BLOB) WHERE version = 1"
		p.S.SQL(swap, "registration-officer", "signer")
		expect.Contains(t, "audit verify", p.local(7, "audit", "verify", "--config", p.Config), "officers")
		p.S.SQL(swap, "signer", "registration-officer")
	})

	t.Step("the first backup can be rehearsed", func() {
		out := p.local(0, append([]string{"backup", "verify", "--config", p.Config, "--manifest", p.path("manifests")}, ledger...)...)
		expect.Contains(t, "backup verify", out, "can be fully restored")
		expect.Contains(t, "backup verify", out, "2 of the officers alice, bob, carol with")
	})

	for _, manifests := range []string{"manifests", "later"} {
		t.Step("a restore from "+manifests+" keeps the roles", func() {
			restoreFounded(whole, t, p, p.path(manifests), ledger)
		})
	}

	t.Step("the backup token replaces both HSMs", func() {
		p.ConfigureHSMs(p.tokens["far"])
		replace := append([]string{"recover", "replace-hsms", "--config", p.Config, "--hsm", "far"}, ledger...)
		said := p.local(0, append(replace, "--request", p.path("replace.json"))...)
		p.signFile(p.path("replace.json"))
		p.local(0, append(replace, "--warrant", p.path("replace.json"))...)

		p.serve()
		p.asAda(0, "cert", "issue", "replaced.example.lab", "--out", p.path("replaced"))
		p.S.Stop()
		p.verify("--replacement-key", checkpointKeyIn(said))
	})
}

var tokenFolder = regexp.MustCompile(`SOFTHSM2_CONF: (.*)/softhsm2.conf`)

// restoreFounded restores a CA at another site, on a copy of its backup token. There ada issues a certificate, and the officers
// revoke the restored issuer.
func restoreFounded(whole *testing.T, t testing.TB, old *founded, manifests string, ledger []string) {
	from := tokenFolder.FindStringSubmatch(old.tokens["far"])[1]
	to := filepath.Join(t.TempDir(), "far")
	if err := os.CopyFS(to, os.DirFS(from)); err != nil {
		t.Fatal(err)
	}
	write(t, to, "softhsm2.conf", fmt.Appendf(nil, "directories.tokendir = %s/tokens\n", to))

	p := &founded{OnDevices: site.NewOnDevices(whole)}
	p.T = t
	p.ConfigureHSMs(tokenFolder.ReplaceAllString(old.tokens["far"], "SOFTHSM2_CONF: "+to+"/softhsm2.conf"))
	for _, name := range []string{"alice.pem", "bob.pem", "ada.pem"} {
		p.Write(name, string(must1(os.ReadFile(old.path(name)))))
	}

	oldest := must1(filepath.Glob(filepath.Join(manifests, "*.manifest.json")))[0]
	restore := append([]string{"recover", "from-manifest", "--manifest", oldest}, ledger...)
	p.local(0, append(restore, "--request", p.path("restore.json"))...)
	p.signFile(p.path("restore.json"))
	p.local(0, append(restore, "--warrant", p.path("restore.json"), "--config", p.Config, "--admin-token", p.path("unused.token"))...)

	p.serve()
	p.asAda(0, "cert", "issue", "restored.example.lab", "--out", p.path("restored"))

	p.Act("ca", "revoke", "issuing", "--cause", "cessationOfOperation", "--reason", "a test")
	refused := p.asAda(1, "cert", "issue", "late.example.lab", "--out", p.path("late"))
	expect.Contains(t, "cert issue under the revoked issuer", refused, "revoked")
	p.S.Stop()
	p.verify()
}

func TestInitRefusesSlipsBeforeItCreatesAnything(t *testing.T) {
	tier.Real(t)
	t.Parallel()
	p := newFounded(t)
	far := p.tokens["far"]
	wrongPIN := soPINLine.ReplaceAllString(far, "      so_pin: file:"+site.SecretFile(t, p.Dir, "wrong", "so-4712")+"\n")

	sets := func(key, folder string) string {
		return far + "backup:\n  encrypt_to: [" + p.path(key) + "]\n  to: [{name: site, folder: " + folder + "}]\n"
	}

	for _, slip := range []struct {
		backups string // and the settings after them
		flags   string
		code    int
		reason  string
	}{
		{far, "--role carol=administrator", 2, "with the NAME of an --officer"},
		{far, "--role alice=admin", 2, `there is no role "admin"`},
		{far, "--role alice=auditor", 2, "auditor"},
		{far, "--domain co.uk", 2, "shared by many organizations"},
		{far, "--domain any", 2, "cannot be listed with domains"},
		{far, "--features ssh", 2, "already has features"},
		{far, "--host ca.example.lab", 2, "for a machine without a configuration file"},
		{far, "--designate near", 3, `hsm.backups has no "near"`},
		{far, "--designate far --designate far", 2, "is given twice"},
		{soPINLine.ReplaceAllString(far, ""), "--designate far", 3, "so_pin is missing"},
		{sets("absent.pub", p.Dir), "--designate far", 3, "backup.encrypt_to[0]"},
		{sets("recovery.key.pub", p.path("unmounted")), "--designate far", 3, "create or mount it"},
		{wrongPIN, "--designate far", 6, "backup HSM far"},
		{strings.Replace(far, "token: far", "token: absent", 1), "--designate far", 8, "backup HSM far"},
		{strings.Replace(p.tokens["beta"], "name: beta", "name: far", 1), "--designate far", 1, "is HSM beta in the cluster"},
		{far + strings.Replace(far, "name: far", "name: twin", 1), "--designate far --designate twin", 3, "are the same token"},
	} {
		p.configure(slip.backups, "")
		out, code := program.Run(t, nil, p.Bin, append(p.InitArguments(), strings.Fields(slip.flags)...)...)
		expect.Contains(t, "init "+slip.flags, out, slip.reason)
		expect.Equal(t, "the exit code after: "+out, code, slip.code)

		for name, settings := range p.tokens {
			objects := must1(filepath.Glob(tokenFolder.FindStringSubmatch(settings)[1] + "/tokens/*/*-*.object"))
			expect.Equal(t, "the objects on "+name+" after init "+slip.flags, objects, nil)
		}
	}

	// No attempt has bound the tokens to its officers. Without the flag, a token of hsm.backups is not designated.
	p.configure(far, "")
	out := p.Init("--role", "bob=administrator")
	expect.Lacks(t, "init", out, "Backup HSM  ")
	expect.Contains(t, "init", out, "This CA still lacks:\n  - a backup of its keys, since --designate was not given")
	expect.Contains(t, "init", out, "  - daily backups of its database")
	expect.Contains(t, "init", out, "  - a spare officer")
}

func TestInitContinuesAfterACrashInItsBackup(t *testing.T) {
	tier.Real(t)
	t.Parallel()
	p := newFounded(t)
	safe := append(p.InitArguments(), p.safeInit()...)

	// The first crash comes while the keys are proved, before the designation. The third comes with the proofs of the backup open.
	for _, point := range []string{"after-intent:2", "genesis-designated:1", "after-commit:2", "genesis-backed-up:1"} {
		if out, code := program.Run(t, []string{"CHANCERY_FAILPOINT=" + point}, p.Bin, safe...); code != -1 {
			t.Fatalf("init with a crash at %s: exit code %d, want it killed\n%s", point, code, out)
		}
	}

	expect.Contains(t, "init without the token", p.local(3, safe[:len(safe)-2]...), "continue with --designate far")
	expect.Contains(t, "init with other roles", p.local(3, append(slices.Clip(safe), "--role", "bob=signer")...), "other users, roles")
	expect.Contains(t, "init with other names", p.local(3, append(slices.Clip(safe), "--domain", "other.lab")...), "other domains")
	expect.Contains(t, "init", p.local(0, safe...), "Backup HSM    far, tested with 4 keys\n")

	p.serve()
	await.Until(t, "the status has no findings", func() bool { return len(p.findings()) == 0 })
	expect.Lacks(t, "hsm check", p.asAda(0, "hsm", "check"), "not up")
	expect.Contains(t, "doctor", p.local(0, "doctor", "--config", p.Config), "Security\n")
	expect.Equal(t, "the grants of officers", p.verify(), 0)
}

// A configuration file without the setting features would turn all of them on.
func TestInitGivesOnlyTheNamedFeatures(t *testing.T) {
	tier.Real(t)
	t.Parallel()
	p := newFounded(t)
	p.Write("chancery.yaml", featuresLine.ReplaceAllString(string(must1(os.ReadFile(p.Config))), ""))

	p.Init(append(p.safeInit(), "--features", "Signing")...)
	expect.Contains(t, "the configuration", string(must1(os.ReadFile(p.Config))), "\nfeatures: [signing]\n")
}

// One init, which is interrupted at each new step, leaves the root offline and every SO PIN but the backup HSM's with the officers.
func TestInitHandsThePINsToTheOfficers(t *testing.T) {
	tier.Real(t)
	t.Parallel()
	p := newFounded(t)

	p.tokens["vault"] = regexp.MustCompile(`(?m)^ *pin: .*\n`).ReplaceAllString(site.NewBackupToken(t, "vault"),
		"      pin: 'shares:'\n      role: offline\n")
	var members string
	for _, name := range []string{"alpha", "beta", "vault"} {
		members += soPINLine.ReplaceAllString(p.tokens[name], "      so_pin: 'shares:'\n")
		p.Write("safe/"+name+"-so-pin", "so-4711\n")
	}
	p.Write("safe/far-so-pin", "so-4711\n")
	far := soPINLine.ReplaceAllString(p.tokens["far"], "      so_pin: file:"+p.path("supplied/far-so-pin")+"\n")
	p.ConfigureHSMs(members + "  backups:\n" + far)

	args := append(p.InitArguments(), p.safeInit()...)
	expect.Contains(t, "init without the PINs", p.local(2, args...), "give --pins FOLDER")

	args = append(args, "--pins", p.path("safe"))
	for _, point := range []string{"genesis-offline-active:1", "genesis-backed-up:1", "genesis-split:2"} {
		if out, code := program.Run(t, []string{"CHANCERY_FAILPOINT=" + point}, p.Bin, args...); code != -1 {
			t.Fatalf("init with a crash at %s: exit code %d, want it killed\n%s", point, code, out)
		}
	}
	out := p.local(0, args...)
	expect.Contains(t, "init", out, "Key root      P-384 on vault\n")
	expect.Contains(t, "init", out, "split among the officers for alpha, beta, vault\n")
	expect.Contains(t, "init", out, "Backup HSM    far, tested with 4 keys\n")
	expect.Lacks(t, "init", out, "a second HSM")
	vault := must1(statelog.Read(p.path("journal/hsm-vault.journal.mandates")))
	expect.Equal(t, "whether ceremonies on the offline HSM need a signed approval", vault.Sealed, true)

	for _, name := range []string{"alpha", "vault"} {
		conf := []string{"SOFTHSM2_CONF=" + tokenFolder.FindStringSubmatch(p.tokens[name])[1] + "/softhsm2.conf"}
		said, _ := program.Run(t, conf, "pkcs11-tool", "--module", site.SoftHSMModule, "--token-label", name, "--login",
			"--login-type", "so", "--so-pin", "so-4711", "--init-pin", "--new-pin", "1234")
		expect.Contains(t, "a login with the old SO PIN of "+name, said, "CKR_PIN_INCORRECT")
	}

	p.S = p.Serve()
	p.Write("root.pem", program.Must(t, nil, "curl", "-s", "http://"+p.HTTP+"/roots.pem"))
	p.asAda(0, "cert", "issue", "www.example.lab", "--out", p.path("www"))
	program.Must(t, nil, "curl", "-fs", "-o", p.path("root.crl"), "http://"+p.HTTP+"/crl/root.crl")
	state := func() string { return p.asAda(0, "hsm", "show", "vault") }
	expect.Contains(t, "the offline HSM", state(), "inactive")

	p.asAda(5, "hsm", "activate", "vault", "--reason", "a test", "--no-wait")
	for _, officer := range []string{"alice", "bob"} {
		p.as(officer, 0, "hsm", "share", "vault")
	}
	await.Until(t, "the offline HSM is active", func() bool { return regexp.MustCompile(`\bup\b`).MatchString(state()) })

	p.S.Stop()
	expect.Equal(t, "the grants of officers", p.verify(), 0)
}

// The status promises a restore only from evidence, which a restart does not erase.
func TestRestoreIsPromisedOnlyWhenItWouldWork(whole *testing.T) {
	tier.Real(whole)
	whole.Parallel()
	p := newFounded(whole)
	t := story.Of(whole)
	p.T = t

	stated := string(must1(os.ReadFile(p.Config)))
	unstated := strings.ReplaceAll(stated, "      copied_elsewhere: true\n", "")
	tokens := tokenFolder.FindStringSubmatch(p.tokens["far"])[1] + "/tokens"
	expectStatus := func(restorable bool, text string) {
		t.Helper()
		out := p.asAda(0, "status", "--json")
		expect.Contains(t, "the status", out, fmt.Sprintf(`"restorable": %t`, restorable))
		expect.Contains(t, "the status", out, text)
	}
	restart := func() {
		p.S.Stop()
		p.serve()
	}

	t.Step("a software token on the CA's disk is no backup", func() {
		p.Write("chancery.yaml", unstated)
		expect.Contains(t, "init", p.Init(p.safeInit()...), "a backup of its keys on another disk")
		p.serve()
		expectStatus(false, "backup-hsm-same-disk")
	})

	t.Step("nor is it one after it has disappeared from that disk", func() {
		program.Must(t, nil, "mv", tokens, tokens+".safe")
		program.Must(t, nil, "mkdir", tokens)
		restart()
		expectStatus(false, "backup-hsm-same-disk")
		program.Must(t, nil, "mv", "-T", tokens+".safe", tokens)
	})

	t.Step("a token that is copied elsewhere is a backup", func() {
		p.Write("chancery.yaml", stated)
		restart()
		expectStatus(true, "could be restored from far")
	})

	t.Step("a key that cannot be wrapped needs the vendor's backup", func() {
		conf := []string{"SOFTHSM2_CONF=" + tokenFolder.FindStringSubmatch(p.tokens["alpha"])[1] + "/softhsm2.conf"}
		program.Must(t, conf, "pkcs11-tool", "--module", site.SoftHSMModule, "--token-label", "alpha", "--login", "--pin", "user-4711",
			"--keypairgen", "--key-type", "EC:prime256v1", "--label", "old", "--id", "0badc0de", "--usage-sign")
		adopt := []string{"key", "adopt", "old", "--hsm", "alpha", "--label", "old", "--purpose", "digest", "--algorithm", "P-256"}
		var report struct{ Weak []string }
		expect.ErrorIs(t, "the dry run", json.Unmarshal([]byte(p.asAda(0, append(adopt, "--dry-run", "--json")...)), &report), nil)

		asked := p.as("carol", 5, append(adopt, "--accept", strings.Join(report.Weak, ","))...)
		id := regexp.MustCompile(`\b[0-9a-f]{16}\b`).FindString(asked)
		expect.Contains(t, "the request", p.asAda(0, "approve", "show", id), "No backup HSM can hold the new key")
		p.Approve(id)
		expectStatus(false, "chancery key confirm-backup old")

		expect.Contains(t, "another key", p.as("alice", 1, "key", "confirm-backup", "root", "--reason", "tape 7"), "needs no backup by")
		p.as("alice", 0, "key", "confirm-backup", "old", "--reason", "tape 7")
		restart()
		expectStatus(true, "in their vendor's backup: old")
	})

	t.Step("a failed verification outlasts a restart, also with the token in its safe", func() {
		program.Must(t, nil, "cp", "-a", tokens, tokens+".whole")
		for _, object := range must1(filepath.Glob(tokens + "/*/*-*.object")) {
			expect.ErrorIs(t, "wiping the token", os.Remove(object), nil)
		}
		verify := []string{"hsm", "backup", "far", "--verify", "--out", p.path("later")}
		p.as("alice", 1, verify...)

		program.Must(t, nil, "mv", tokens, tokens+".wiped")
		program.Must(t, nil, "mkdir", tokens)
		restart()
		expectStatus(false, "backup-unverified")

		program.Must(t, nil, "mv", "-T", tokens+".whole", tokens)
		p.as("alice", 0, verify...)
		expectStatus(true, "could be restored from far")
		p.S.Stop()
		p.verify()
	})
}
