package signer

import (
	"crypto/x509"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"chancery/hsmstore/protocol/statelog"
	"chancery/test/kit/expect"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
	"chancery/test/kit/story"
)

// backedUp is a CA with a signer that writes backups.
type backedUp struct {
	*site.WithSigner
	ledger, key, request string
}

func newBackedUp(t *testing.T) *backedUp {
	b := prepareBackups(t)
	b.Found()
	b.ledger = must(statelog.Read(b.Folder.Authority())).Ledger
	return b
}

// prepareBackups returns a CA that is not founded yet.
func prepareBackups(t *testing.T) *backedUp {
	p := site.NewWithSigner(t)
	b := &backedUp{WithSigner: p, key: filepath.Join(p.Dir, "recovery.key"), request: filepath.Join(p.Dir, "recovery.json")}

	program.Must(t, nil, p.Bin, "backup", "new-key", "--out", b.key)
	program.Must(t, nil, "chmod", "644", b.key+".pub")
	program.Must(t, nil, "install", "-d", "-o", "nobody", filepath.Join(p.Dir, "backups"))
	p.More = fmt.Sprintf("backup:\n  encrypt_to: [%s.pub]\n  to: [{name: other-site, folder: %s/backups, copied_elsewhere: true}]\n",
		b.key, p.Dir)
	p.Reconfigure()
	return b
}

// crash ends both services after a backup, and after a checkpoint that the backup lacks.
func (b *backedUp) crash(keys int) {
	b.T.Helper()

	b.Run(0, "backup")
	awaitCheckpoint(b.WithSigner, keys)
	b.S.Kill()
	b.StopSigner(syscall.SIGTERM)
}

func (b *backedUp) lose(patterns ...string) {
	b.T.Helper()

	for _, pattern := range patterns {
		for _, path := range must(filepath.Glob(filepath.Join(b.Dir, pattern))) {
			expect.ErrorIs(b.T, "removing "+path, os.RemoveAll(path), nil)
		}
	}
}

func (b *backedUp) run(args ...string) string {
	b.T.Helper()
	return asRoot(b.WithSigner, 0, append([]string{"recover", "--ledger", b.ledger, "--key", b.key}, args...)...)
}

// recover goes through the three commands, and returns what the last one says.
func (b *backedUp) recover(args ...string) string {
	b.T.Helper()

	b.run(append(args, "--request", b.request)...)
	b.signRequest()
	return b.run(append(args, "--warrant", b.request, "--admin-token", filepath.Join(b.Dir, "admin.token"))...)
}

func (b *backedUp) signRequest() {
	b.T.Helper()

	for _, name := range []string{"alice", "bob"} {
		program.Must(b.T, nil, b.Bin, "approve", "sign", "--file", b.request, "--officer", name,
			"--officer-key", filepath.Join(b.Dir, name+".pem"))
	}
}

// resume starts both services, and expects that many keys to sign checkpoints without a refusal.
func (b *backedUp) resume(keys int) {
	b.T.Helper()

	b.StartSigner()
	b.Start()
	awaitCheckpoint(b.WithSigner, keys)
	expect.Contains(b.T, "chancery-hsm status", b.Signer(0, "status"), "Refusals     none")
}

func TestRecoveriesWithASigner(whole *testing.T) {
	whole.Parallel()
	b := newBackedUp(whole)
	t := story.Of(whole)

	t.Step("a rehearsal leaves the signer's files alone", func() {
		b.crash(2)
		before := signerFiles(b.WithSigner)
		said := asRoot(b.WithSigner, 0, "backup", "verify", "--ledger", b.ledger, "--key", b.key)
		expect.Contains(t, "the rehearsal", said, "The backup HSM far has passed the test of its keys")
		expect.Equal(t, "the signer's files", signerFiles(b.WithSigner), before)
	})

	t.Step("an HSM that is away learns of the recovery from the ledger", func() {
		b.lose("database/*")
		tokens := b.TokenFile("beta", "tokens")
		program.Must(t, nil, "mv", tokens, tokens+".away")
		expect.Contains(t, "the recovery", b.recover(), "an HSM was not told")

		program.Must(t, nil, "mv", tokens+".away", tokens)
		b.resume(2)
	})

	t.Step("the backups bring the CA onto an empty machine", func() {
		b.crash(2)
		b.lose("database/*", "journal/*", "signer/*")
		b.recover()

		expectSignersOwn(b.WithSigner, "hsm-alpha.journal")
		expectSignersOwn(b.WithSigner, "hsm-backup-far.journal.mandates")
		b.resume(2)
		b.Act("key", "create", "later", "--purpose", "document", "--algorithm", "P-256")
		asRoot(b.WithSigner, 0, "audit", "verify")
	})

	t.Step("the first CRL after a further recovery has the last revocation", func() {
		c, err := b.S.Issue(b.S.Client(), b.S.Token(), "revoked.example.lab")
		expect.ErrorIs(t, "issuing a certificate", err, nil)
		b.Run(0, "backup")
		b.Run(0, "cert", "revoke", c.Serial, "--cause", "superseded", "--yes")
		b.S.Kill()
		b.StopSigner(syscall.SIGTERM)
		b.lose("database/*")
		b.recover()

		b.StartSigner()
		b.S = b.Serve()
		crl := must(x509.ParseRevocationList(b.S.Published("/crl/issuing.crl")))
		expect.Equal(t, "the CRL lists it", site.Revokes(crl, c.Serial), true)
	})

	t.Step("the backup token takes the place of lost HSMs", func() {
		b.crash(2)
		b.lose("database/*", "journal/*", "signer/*", "hsm-alpha/tokens/*", "hsm-beta/tokens/*")
		expect.Contains(t, "the recovery", b.recover(), "has far in hsm.members")
		b.resume(1)
	})
}

// Without its account, nobody could activate an offline HSM again.
func TestUpdatesOfABackupFollowAnOfflineHSM(t *testing.T) {
	t.Parallel()
	b := newBackedUp(t)

	b.HSMs += offlineToken(b.WithSigner, "vault")
	b.Reconfigure()
	b.Act("hsm", "add", "vault")
	b.Run(0, "backup")

	// Each activation ends with a new PIN, in new shares.
	activate := func() {
		b.Run(5, "hsm", "activate", "vault", "--reason", "a test", "--no-wait")
		giveShares(b.WithSigner, "vault")
		awaitState(b.WithSigner, "vault", "up")
		b.Run(0, "hsm", "deactivate", "vault")
		awaitState(b.WithSigner, "vault", "inactive")
	}
	stop := func() {
		b.S.Stop() // this sends the last update
		b.StopSigner(syscall.SIGTERM)
	}
	image := t.TempDir()

	// The machine is lost.
	activate()
	stop()
	b.lose("database/*", "journal/*", "signer/*")
	b.recover()
	program.Must(t, nil, "cp", "-a", filepath.Join(b.Dir, "database"), filepath.Join(b.Dir, "journal"), image)
	b.resume(2)

	// It is put back from an image.
	b.Run(0, "backup")
	activate()
	stop()
	b.lose("database", "journal", "signer/journals")
	program.Must(t, nil, "cp", "-a", filepath.Join(image, "database"), filepath.Join(image, "journal"), b.Dir)
	b.recover()
	b.resume(2)
	activate()
}

// These commands put no files in place.
func TestSingleProceduresWithASigner(whole *testing.T) {
	whole.Parallel()
	b := newBackedUp(whole)
	t := story.Of(whole)
	decide := func(command []string, forRequest ...string) string {
		asRoot(b.WithSigner, 0, slices.Concat(command, forRequest, []string{"--request", b.request})...)
		b.signRequest()
		return asRoot(b.WithSigner, 0, append(command, "--warrant", b.request)...)
	}

	t.Step("recover audit-log-only", func() {
		database := filepath.Join(b.Dir, "database")
		b.S.Stop()
		program.Must(t, nil, "cp", "-a", database, database+".old")
		b.Start()
		b.crash(2)

		b.lose("database")
		program.Must(t, nil, "mv", database+".old", database)
		decide([]string{"recover", "audit-log-only"}, "--reason", "an old copy")
		b.resume(2)
	})

	t.Step("audit surplus reads the signer's journals", func() {
		var alpha struct{ Serial string }
		b.Get("hsm/members/alpha", &alpha)
		var key struct {
			Hash string `json:"spki_sha256"`
		}
		b.Get("keys/checkpoint-alpha", &key)

		line := fmt.Sprintf("%s,%s,100000,,%s\n", alpha.Serial, key.Hash, time.Now().UTC().Format(time.RFC3339))
		counts := b.Write("counts.csv", "token_serial,key_spki_sha256,count,from,to\n"+line)
		expect.Contains(t, "audit surplus", asRoot(b.WithSigner, 7, "audit", "surplus", "--counts", counts), "made outside it")
	})

	t.Step("recover replace-hsms", func() {
		b.S.Stop()
		b.StopSigner(syscall.SIGTERM)
		b.HSMs = b.Backups
		b.Backups = ""
		b.Reconfigure()

		expect.Contains(t, "recover replace-hsms", decide([]string{"recover", "replace-hsms", "--hsm", "far", "--ledger", b.ledger}),
			"is now the active HSM far")
		b.resume(1)
	})
}

func TestRestoreWithASigner(t *testing.T) {
	t.Parallel()
	b := newBackedUp(t)

	manifests := filepath.Join(b.Dir, "manifests")
	b.Run(0, "hsm", "backup", "far", "--out", manifests)
	b.crash(2)
	b.lose("database/*", "backups/*")

	expect.Contains(t, "the restore", b.recover(manifests), "The previous files of the signer are in")
	b.resume(1)
	if served := digestAfter(t, "Audit log ID", b.Signer(0, "status")); served == b.ledger {
		t.Errorf("the signer still serves the predecessor, %s", served)
	}
}

func TestRecoveryTakesFromTheSignerWhatAllJournalsHaveLost(t *testing.T) {
	t.Parallel()
	p := site.NewWithSigner(t)
	p.Found()
	revoked := must(p.S.Issue(p.S.Client(), p.S.Token(), "revoked.example.lab"))
	held := must(p.S.Issue(p.S.Client(), p.S.Token(), "held.example.lab"))
	p.Run(0, "cert", "hold", held.Serial)
	p.S.Stop()

	b := &backedUp{WithSigner: p, request: filepath.Join(p.Dir, "recovery.json")}
	copies := t.TempDir()
	program.Must(t, nil, "cp", "-a", filepath.Join(p.Dir, "database"), filepath.Join(p.Dir, "journal"), copies)
	recoverFrom := func(folders ...string) (report string) {
		for _, folder := range folders {
			b.lose(folder)
			program.Must(t, nil, "cp", "-a", filepath.Join(copies, folder), p.Dir)
		}
		b.lose("recovery.json")
		report = asRoot(p, 0, "recover", "audit-log-only", "--request", b.request, "--reason", "a test")
		b.signRequest()
		asRoot(p, 0, "recover", "audit-log-only", "--warrant", b.request)
		p.Start()
		return report
	}

	p.Start()
	p.Run(0, "cert", "revoke", revoked.Serial, "--cause", "keyCompromise", "--yes")
	p.Run(0, "cert", "revoke", held.Serial, "--cause", "keyCompromise", "--yes")
	lost := must(p.S.Issue(p.S.Client(), p.S.Token(), "lost.example.lab"))
	p.S.Stop()

	b.lose("database", "journal")
	program.Must(t, nil, "cp", "-a", filepath.Join(copies, "database"), filepath.Join(copies, "journal"), p.Dir)
	expect.Contains(t, "revoke-missing", asRoot(p, 7, "audit", "revoke-missing"), "run chancery recover")
	expect.Contains(t, "audit verify", asRoot(p, 7, "audit", "verify"), "the database was rolled back")
	expect.Contains(t, "doctor", asRoot(p, 1, "doctor"), "the database was rolled back")
	expect.Contains(t, "the request", recoverFrom(), lost.Serial)
	expectOnCRL(p, revoked.Serial)
	expectOnCRL(p, lost.Serial)
	expect.Contains(t, "the former hold", p.Run(0, "cert", "show", held.Serial), "keyCompromise")
	expect.Equal(t, "the blocked keys", strings.Count(p.Run(0, "cert", "blocked-keys"), "keyCompromise"), 2)

	// A CA that the decision journal brings back is in the signer's journal too, and stays valid.
	p.S.Stop()
	program.Must(t, nil, "rm", "-r", filepath.Join(copies, "database"))
	program.Must(t, nil, "cp", "-a", filepath.Join(p.Dir, "database"), copies)
	p.Start()
	decide(p, ceremonyOf(p, `intermediate: {name: lab, issuer: root, subject: {CN: Lab}}`)...)
	p.S.Stop()
	recoverFrom("database")

	awaitCheckpoint(p, 2)
	expect.Equal(t, "the revoked CAs", len(must(x509.ParseRevocationList(p.S.Published("/crl/root.crl"))).RevokedCertificateEntries), 0)
	p.Signer(0, "status")
	asRoot(p, 0, "audit", "verify")
}
