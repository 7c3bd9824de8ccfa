package signer

import (
	"crypto/x509"
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"chancery/api"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
)

// withOfflineRoot returns a CA with the root "deep" on the offline HSM vault, and a key that is pinned to alpha. Both are backed up.
func withOfflineRoot(t *testing.T) (b *backedUp, vault string) {
	b = newBackedUp(t)
	vault = offlineToken(b.WithSigner, "vault")
	b.HSMs += vault
	b.Reconfigure()
	b.Act("hsm", "add", "vault")

	b.activate("vault")
	decide(b.WithSigner, ceremonyOf(b.WithSigner, "root: {name: deep, subject: {CN: Deep}, members: [vault]}")...)
	await.Until(t, "the root has a CRL", func() bool { return b.deepCRL() != nil })
	b.Run(0, "hsm", "deactivate", "vault")
	b.Act("key", "create", "pinned", "--purpose", "document", "--algorithm", "P-256", "--hsm", "alpha")

	b.Run(0, "hsm", "backup", "far", "--verify", "--out", filepath.Join(b.Dir, "manifests"))
	b.Run(0, "backup")
	var status api.Status
	b.Get("status", &status)
	expect.Equal(t, "whether the CA could be restored", status.Restorable, true)
	return b, vault
}

func (b *backedUp) activate(hsm string) {
	b.T.Helper()
	b.Run(5, "hsm", "activate", hsm, "--reason", "a test", "--no-wait")
	giveShares(b.WithSigner, hsm)
	awaitState(b.WithSigner, hsm, "up")
}

// deepCRL returns nil if none is served.
func (b *backedUp) deepCRL() *x509.RevocationList {
	file := filepath.Join(b.T.TempDir(), "deep.crl")
	if _, code := program.Run(b.T, nil, "curl", "-fs", "-o", file, "http://"+b.HTTP+"/crl/deep.crl"); code != 0 {
		return nil
	}
	return must(x509.ParseRevocationList(must(os.ReadFile(file))))
}

func (b *backedUp) hsmsOf(key string) []string {
	var k struct{ Members []string }
	expect.ErrorIs(b.T, "reading key "+key, json.Unmarshal([]byte(b.Run(0, "key", "show", key, "--json")), &k), nil)
	return k.Members
}

// keysOn lists the private keys that somebody with the user PIN finds on a token.
func keysOn(p *site.WithSigner, token string) string {
	return program.Must(p.T, []string{"SOFTHSM2_CONF=" + p.TokenFile(token, "softhsm2.conf")}, "setpriv", "--reuid", site.SignerUser,
		"pkcs11-tool", "--module", site.SoftHSMModule, "--token-label", token, "--login", "--pin", "user-pin", "-O", "--type", "privkey")
}

// bringBackOfflineRoot checks a CA in which the backup HSM has taken the place of all HSMs, and gives its root a new offline HSM. others
// are the entries of the configuration that stay.
func (b *backedUp) bringBackOfflineRoot(others string) {
	t, p := b.T, b.WithSigner
	below := ceremonyOf(p, "intermediate: {name: below, issuer: deep, subject: {CN: Below}}")

	keys := keysOn(p, "far")
	expect.Contains(t, "the keys on the former backup HSM", keys, "pinned")
	expect.Lacks(t, "the keys on the former backup HSM", keys, "deep")
	last := b.deepCRL()
	if last == nil {
		t.Fatal("the last CRL of the offline root is not served")
	}

	// An HSM that is online gets neither the offline root nor the pinned key.
	b.HSMs = b.Backups + others + p.NewToken("spare") + offlineToken(p, "safe")
	b.Backups = ""
	b.Reconfigure()
	b.Act("hsm", "add", "spare")
	expect.Equal(t, "the HSMs of the pinned key", b.hsmsOf("pinned"), []string{"far"})
	expect.Lacks(t, "the keys on the new HSM", keysOn(p, "spare"), "deep")

	// The vote alone does not unlock the backup, nor does one officer's share.
	id := regexp.MustCompile(`([0-9a-f]{16}) waits`).FindStringSubmatch(p.Run(5, "hsm", "add", "safe"))[1]
	share := func(name string) {
		p.Run(0, "hsm", "share", "vault", "--officer", name, "--officer-key", filepath.Join(p.Dir, name+".pem"))
	}
	p.Vote(id)
	waits := regexp.MustCompile(`shares of the backup key, \d of 2`)
	await.Until(t, "the backup waits for shares", func() bool { return waits.MatchString(p.Run(0, "hsm", "ceremonies")) })
	share("alice")
	share("alice")
	expect.Contains(t, "the ceremonies", p.Run(0, "hsm", "ceremonies"), "1 of 2 received")
	share("bob")
	var outcome site.Outcome
	await.Until(t, "the request has ended", func() bool {
		p.Get("approvals/"+id, &outcome)
		return outcome.State == "done" || outcome.State == "failed"
	})
	if outcome.State != "done" {
		t.Fatalf("adding the offline HSM: %s", outcome.Reason)
	}

	expect.Equal(t, "the state of the new offline HSM", stateOf(p, "safe"), "inactive")
	expect.Lacks(t, "the keys on the former backup HSM", keysOn(p, "far"), "deep")
	refused, _ := p.Try("ca", "create", "early", "--issuer", "deep")
	expect.Contains(t, "a CA below the inactive root", refused, "HSM safe waits for the officers' shares")
	p.Run(1, "key", "repair", "deep", "--hsm", "spare")

	giveShares(p, "safe")
	awaitState(p, "safe", "up")
	decide(p, below...)
	b.Act("ca", "revoke", "below", "--cause", "superseded")
	await.Until(t, "the root signs a CRL again", func() bool { return len(b.deepCRL().RevokedCertificateEntries) == 1 })
	expect.Equal(t, "the key that signed that CRL", b.deepCRL().AuthorityKeyId, last.AuthorityKeyId)
}

// verifyLog has both verifiers check the audit log.
func (b *backedUp) verifyLog(more ...string) {
	b.T.Helper()
	b.S.Stop()
	b.StopSigner(syscall.SIGTERM)

	export := filepath.Join(b.T.TempDir(), "export")
	asRoot(b.WithSigner, 0, "audit", "verify")
	asRoot(b.WithSigner, 0, "audit", "export", "--out", filepath.Join(b.Dir, "database", "export"))
	program.Must(b.T, nil, "cp", "-r", filepath.Join(b.Dir, "database", "export"), export)
	program.VerifyExport(b.T, 0, append(more, export)...)
}

func TestOfflineRootReturnsAfterAReplacement(t *testing.T) {
	t.Parallel()
	b, vault := withOfflineRoot(t)

	b.crash(2)
	b.lose("database/*", "journal/*", "signer/*", "hsm-alpha/tokens/*", "hsm-beta/tokens/*", "hsm-vault/tokens/*")
	said := b.recover()
	b.resume(1)

	b.Run(0, "hsm", "fence", "vault", "--reason", "it is lost")
	b.bringBackOfflineRoot(vault)
	b.Act("hsm", "remove", "vault")
	expect.Equal(t, "the HSMs of the root", b.hsmsOf("deep"), []string{"safe"})
	b.verifyLog("--replacement-key", regexp.MustCompile(`(?i)checkpoint key\W+([0-9a-f]{64})`).FindStringSubmatch(said)[1])
}

func TestOfflineRootReturnsAfterARestore(t *testing.T) {
	t.Parallel()
	b, _ := withOfflineRoot(t)

	b.crash(2)
	b.lose("database/*", "backups/*", "hsm-alpha/tokens/*", "hsm-beta/tokens/*", "hsm-vault/tokens/*")
	b.recover(filepath.Join(b.Dir, "manifests"))
	b.resume(1)

	expect.Contains(t, "the status", b.Run(0, "status"), "Add a new offline HSM")
	b.bringBackOfflineRoot("")

	// A new backup HSM gets the other keys without the offline HSM.
	b.Act("hsm", "split-so-pin", "safe", "--threshold", "2")
	b.HSMs = strings.Replace(b.HSMs, "file:"+b.TokenFile("safe", "so-pin"), `"shares:"`, 1)
	b.Backups = b.NewToken("near")
	b.Reconfigure()
	b.S.Stop() // which ends the activation too
	b.Start()
	b.Act("hsm", "backup", "near", "--designate")
	backUp := []string{"hsm", "backup", "near", "--out", filepath.Join(b.Dir, "later")}
	b.Act(backUp...)
	expect.Contains(t, "the status", b.Run(0, "status"), "missing from the backup near (1): deep")

	// The root follows during an activation, with the shares of the SO PIN.
	b.activate("safe")
	b.Vote(requestID.FindString(b.Run(5, backUp...)))
	giveShares(b.WithSigner, "safe")
	await.Until(t, "the root is backed up", func() bool { return !strings.Contains(b.Run(0, "status"), "missing from the backup") })
	b.Run(0, append(backUp, "--verify")...)
	b.verifyLog()
}
