package e2e

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"chancery/api"
	"chancery/ops/requests"
	"chancery/test/fake/fakeaws"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
	"chancery/test/kit/pgcluster"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
	"chancery/test/kit/story"
	"chancery/test/kit/tier"
)

// backedUp is a [past] that writes backups.
type backedUp struct {
	*past
	key, ledger, request string
}

// newBackedUp takes an entry of backup.to.
func newBackedUp(t testing.TB, database string, nodes int, destination string, more ...string) *backedUp {
	dir := t.TempDir()
	b := &backedUp{key: filepath.Join(dir, "recovery.key"), request: filepath.Join(dir, "recovery.json")}
	program.Must(t, nil, program.Chancery, "backup", "new-key", "--out", b.key)

	settings := fmt.Sprintf("backup:\n  encrypt_to: [%s.pub]\n  to: [%s]\n", b.key, destination)
	b.past = newPast(t, database, nodes, append(more, settings)...)
	b.ledger = b.AuditVerify().Ledger
	return b
}

func toFolder(folder string) string {
	return fmt.Sprintf("{name: other-site, folder: %s, copied_elsewhere: true}", folder)
}

// recoverOn runs chancery recover with a node's settings.
func (b *backedUp) recoverOn(node *site.KMS, want int, args ...string) string {
	b.T.Helper()
	return node.Command(want, slices.Concat([]string{"recover", "--config", node.OverlayFile, "--ledger", b.ledger}, args)...)
}

// verify tests the newest backup.
func (b *backedUp) verify(want int, args ...string) string {
	b.T.Helper()
	return b.Command(want, append([]string{"backup", "verify", "--config", b.OverlayFile, "--ledger", b.ledger, "--key", b.key},
		args...)...)
}

// plan writes the request, and returns what it says.
func (b *backedUp) plan(args ...string) string {
	b.T.Helper()
	said := b.recoverOn(b.KMS, 0, append(args, "--key", b.key, "--request", b.request)...)
	b.T.Log(said)
	return said
}

func (b *backedUp) carryOut(want int, args ...string) string {
	b.T.Helper()
	return b.recoverOn(b.KMS, want, append(args, "--key", b.key, "--warrant", b.request)...)
}

// interrupt is [backedUp.carryOut] with a command that kills itself at a failpoint.
func (b *backedUp) interrupt(point string, args ...string) {
	b.T.Helper()
	command := []string{"recover", "--dir", b.Dir, "--config", b.OverlayFile, "--ledger", b.ledger, "--key", b.key, "--warrant", b.request}
	out, code := program.Run(b.T, []string{"CHANCERY_FAILPOINT=" + point + ":1"}, program.Chancery, append(command, args...)...)
	if code == 0 {
		b.T.Fatalf("%s was not reached:\n%s", point, out)
	}
}

// awaitFollowed waits until the backup's database has a revocation that is made now, and so all that came before it.
func (b *backedUp) awaitFollowed() {
	b.Command(0, "key", "disable", "document", "--reason", "it is the last decision")
	size := b.AuditVerify().Size

	verified := regexp.MustCompile(`(\d+) entries, verified`)
	await.Until(b.T, "the backup has the last decision", func() bool {
		said, _ := b.Try("backup", "verify", "--config", b.OverlayFile, "--ledger", b.ledger, "--key", b.key)
		match := verified.FindStringSubmatch(said)
		return match != nil && must1(strconv.ParseUint(match[1], 10, 64)) >= size
	})
	b.checks = append(b.checks, b.neverSigns("document"))
}

func (b *backedUp) remove(node *site.KMS, patterns ...string) {
	for _, pattern := range patterns {
		for _, path := range must1(filepath.Glob(filepath.Join(node.Dir, pattern))) {
			b.Check(os.RemoveAll(path))
		}
	}
}

// removeUpdates leaves only the snapshots in a folder of backups, as if everything since had happened in the last seconds.
func removeUpdates(t testing.TB, folder string) {
	for _, pattern := range []string{"*/update-*", "*/copies/update-*"} {
		for _, file := range must1(filepath.Glob(filepath.Join(folder, pattern))) {
			expect.ErrorIs(t, "removing an update", os.Remove(file), nil)
		}
	}
}

func TestP12SiteLost(whole *testing.T) {
	tier.Real(whole)
	whole.Parallel()
	t := story.Of(whole)
	folder := t.TempDir()
	b := newBackedUp(t, "", 1, toFolder(folder))

	t.Step("a backup is written on request, and status has its age", func() {
		b.happen(b.rotation, b.responder, b.listedAndGood)
		expect.Contains(t, "backup", b.Command(0, "backup"), "other-site: 0000")
		b.statusComes(0, func(out string) bool { return strings.Contains(out, "the last backup is 0 h 0 min old, in other-site") })

		settings := program.Must(t, nil, program.Chancery, "backup", "settings", folder, "--ledger", b.ledger, "--key", b.key)
		expect.Contains(t, "the settings in the backup", settings, "encrypt_to")
	})

	t.Step("later decisions follow it, and a rehearsal proves the keys", func() {
		b.happen(b.rotation, b.signingKey, b.denial, b.machineRevoked(), b.compromise(), b.joining)
		b.awaitFollowed()

		said := b.verify(0)
		expect.Contains(t, "the rehearsal", said, "The backup HSM far has passed the test of its keys")
		b.verify(7, "--max-age", "1s")

		elsewhere := program.Must(t, nil, program.Chancery, "backup", "verify", folder, "--ledger", b.ledger, "--key", b.key)
		expect.Contains(t, "a rehearsal without settings", elsewhere, "no backup HSM is connected")
	})

	t.Step("slips are refused with their cause", func() {
		b.Kill()
		b.remove(b.KMS, "chancery.db*", "journal", "hsm/*/tokens/*")

		other := filepath.Join(t.TempDir(), "other.key")
		program.Must(t, nil, program.Chancery, "backup", "new-key", "--out", other)
		request := []string{"--request", b.request}
		expect.Contains(t, "no key", b.recoverOn(b.KMS, 2, request...), "--key FILE")
		expect.Contains(t, "another key", b.recoverOn(b.KMS, 4, append(request, "--key", other)...), "another recovery key")
		expect.Contains(t, "the public half", b.recoverOn(b.KMS, 2, append(request, "--key", b.key+".pub")...), "without .pub")
		expect.Contains(t, "an empty folder", b.recoverOn(b.KMS, 2, append(request, t.TempDir())...), "is it mounted?")
	})

	t.Step("one vote recovers the database and replaces the HSMs", func() {
		said := b.plan()
		expect.Contains(t, "the plan", said, "The backup HSM would become the active HSM far")
		b.AuditorArgs = append(b.AuditorArgs, "--replacement-key", checkpointKeyIn(said))

		b.carryOut(4)
		b.signFile(b.request)

		// Neither half of the request counts without the other's signatures.
		signed := b.ReadFile(b.request)
		w := must1(requests.ReadSignedApprovalFile(b.request))
		w.Replacement.SignedApproval.Votes = w.Replacement.SignedApproval.Votes[:1]
		b.Check(w.Save(b.request))
		b.carryOut(4)
		w.Replacement = nil
		b.Check(w.Save(b.request))
		expect.Contains(t, "without the replacement", b.carryOut(6), "does not replace them")
		if _, err := os.Stat(filepath.Join(b.Dir, "chancery.db")); err == nil {
			t.Error("a refused warrant has put the database in place")
		}
		b.Check(os.WriteFile(b.request, []byte(signed), 0o600))

		for _, point := range []string{"recovery-installed", "recovery-begun", "recovery-recorded"} {
			b.interrupt(point)
		}
		t.Log(b.carryOut(0))
		expect.Contains(t, "a repetition", b.carryOut(0), "already carried out")

		// The file decides which checkpoint key the operator is told to keep, so it must be the ledger's on every repetition.
		other := strings.Replace(signed, `"keys": `, `"keys": 1`, 1)
		b.Check(os.WriteFile(b.request, []byte(other), 0o600))
		expect.Contains(t, "a changed replacement", b.carryOut(4), "not the replacement of HSMs that it names")
	})

	t.Step("everything holds, and both verifiers agree", func() {
		b.Start()
		b.holds(b.KMS)
		b.ExpectProtected()
		report := b.AuditVerify()
		expect.Equal(t, "recoveries and replacements", []int{report.Recovered, report.Replaced}, []int{1, 1})
		b.provesEntry(b.ledger, "Checkpoint key "+b.AuditorArgs[len(b.AuditorArgs)-1])
	})

	t.Step("the next loss continues from the backup that followed", func() {
		await.Until(t, "the server has written a backup", func() bool { return strings.Contains(b.Log.String(), "a backup was written") })
		b.Stop()
		b.remove(b.KMS, "chancery.db*")

		// A share that is not mounted must not turn this into a restore.
		b.Check(os.Rename(folder, folder+".unmounted"))
		b.Check(os.Mkdir(folder, 0o700))
		expect.Contains(t, "without the share", b.recoverOn(b.KMS, 7, "--key", b.key, "--request", b.request), "is it mounted?")
		b.Check(errors.Join(os.Remove(folder), os.Rename(folder+".unmounted", folder)))

		expect.Contains(t, "the plan", b.plan(), "HSMs that answer: far")
		b.signFile(b.request)
		b.carryOut(0)
		b.Start()
		b.holds(b.KMS)
	})
}

// Two nodes on PostgreSQL lose their database, and the one that recovers has lost its journals too. The backups are in a bucket.
func TestP12RecoverPostgresFromBucket(t *testing.T) {
	tier.Real(t)
	t.Parallel()
	account := fakeaws.Start(t)
	key := account.NewUserKey()
	secret := "file:" + site.SecretFile(t, t.TempDir(), "secret", key.Secret)
	bucket := fmt.Sprintf("{name: osaka, s3: {endpoint: %q, region: eu, bucket: ca, prefix: prod, access_key: %s, secret_key: %q}}",
		account.URL, key.ID, secret)

	c := pgcluster.New(t)
	b := newBackedUp(t, c.Database(), 2, bucket)
	all := b.incidents()
	b.happen(append(all[:len(all)/2:len(all)/2], b.listedAndGood, b.ordersAgain)...)
	for _, n := range b.nodes {
		n.Command(0, "backup")
	}
	b.happen(all[len(all)/2:]...)

	second := b.nodes[1]
	b.Stop()
	expect.Contains(t, "beside a running node", b.recoverOn(b.KMS, 1, "--key", b.key, "--request", b.request), "stop every node")
	second.Stop()
	b.remove(b.KMS, "journal")

	empty := c.Database()
	for _, n := range b.nodes {
		file := filepath.Join(n.Dir, "chancery.yaml")
		for _, path := range []string{file, n.OverlayFile} {
			b.Check(os.WriteFile(path, []byte(strings.ReplaceAll(n.ReadFile(path), n.DatabaseURL, empty)), 0o600))
		}
		n.DatabaseURL = empty
	}

	b.plan()
	b.signFile(b.request)
	b.carryOut(0)
	b.recoverOn(second, 0, "--warrant", b.request)
	for _, n := range b.nodes {
		n.Start()
	}
	for _, n := range b.nodes {
		b.holds(n)
		n.ExpectProtected()
	}
}

// A machine is put back from an image, so its database and journals agree. Only the backup knows better.
func TestP12MachinePutBack(t *testing.T) {
	tier.Real(t)
	t.Parallel()
	folder := t.TempDir()
	b := newBackedUp(t, "", 1, toFolder(folder))
	revoked := b.machineRevoked()
	b.Command(0, "backup")
	b.Stop()

	image := t.TempDir()
	copyAll(t, filepath.Join(b.Dir, "journal"), filepath.Join(image, "journal"))
	site.CopyDatabase(t, filepath.Join(b.Dir, "chancery.db"), filepath.Join(image, "chancery.db"))
	putBack := func() {
		b.remove(b.KMS, "journal")
		copyAll(t, filepath.Join(image, "journal"), filepath.Join(b.Dir, "journal"))
		site.CopyDatabase(t, filepath.Join(image, "chancery.db"), filepath.Join(b.Dir, "chancery.db"))
	}

	b.Start()
	b.happen(revoked)
	b.Stop()
	putBack()

	said := b.recoverOn(b.KMS, 0, "--request", b.request)
	expect.Contains(t, "the plan without the key", said, "were not opened, because --key is missing")
	released := []string{"recover", "audit-log-only", "--config", b.OverlayFile, "--request", b.request, "--reason", "it is an image"}
	expect.Contains(t, "recover audit-log-only", b.Command(1, released...), "--old-copy")
	b.Command(0, append(released, "--old-copy")...)

	// An enabled service starts at boot. Once it has seen the proof, it does not start without the backup either.
	fail(b.Site, 7, "this CA was rolled back")
	b.Check(os.Rename(folder, folder+".unmounted"))
	fail(b.Site, 7, "Run chancery recover")
	b.Check(os.Rename(folder+".unmounted", folder))

	expect.Contains(t, "the plan", b.plan(), "the journals record no others")
	b.signFile(b.request)
	b.carryOut(0)
	b.Start()
	b.holds(b.KMS)
}

func TestP12RecoveryWithLists(whole *testing.T) {
	tier.Real(whole)
	whole.Parallel()
	t := story.Of(whole)
	folder := t.TempDir()
	b := newBackedUp(t, "", 1, toFolder(folder))

	b.Decided("connect", "lab", "--for", "ssh", "--domains", "lab.example", "--users", "officer:*")
	lost := must1(b.Issue(b.Client(), b.Token(), "lost.localhost"))
	b.Command(0, "backup")
	b.Generate("later", "code", "P-256")
	unsaved := must1(b.Issue(b.Client(), b.Token(), "unsaved.localhost"))

	// Anybody can write a host's list, even one that revokes the CA itself.
	stolen := filepath.Join(t.TempDir(), "stolen")
	program.Must(t, nil, "ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", stolen)
	_, own := b.Get(b.Client(), "/ssh/lab/user_ca.pub")
	list := filepath.Join(t.TempDir(), "revoked.krl")
	program.Must(t, nil, "ssh-keygen", "-q", "-k", "-f", list, b.TempFile("spec", "sha256: "+b.ReadFile(stolen+".pub")+"key: "+own))

	// The CRL is newer than the backup, and its CA cannot sign another.
	b.Command(0, "cert", "revoke", lost.Serial)
	b.AwaitRevoked(lost.Serial)
	crl := b.TempFile("last.crl", string(b.CRL("issuing").Raw))
	b.Command(0, "key", "disable", "issuing", "--reason", "it may be stolen")
	b.Stop()
	b.remove(b.KMS, "chancery.db*")
	removeUpdates(t, folder)

	t.Step("a wrong PIN is named, and its HSM is not taken to be away", func() {
		file := filepath.Join(b.Dir, "hsm", "alpha", "pin")
		right := b.ReadFile(file)
		b.Check(os.WriteFile(file, []byte("mistyped"), 0o600))
		said := b.recoverOn(b.KMS, 6, list, "--key", b.key, "--request", b.request)
		expect.Contains(t, "the plan", said, "HSM alpha: PIN was not accepted")
		b.Check(os.WriteFile(file, []byte(right), 0o600))
	})

	t.Step("no server starts without the lists, wherever the command is interrupted", func() {
		b.plan(crl, list)
		b.signFile(b.request)

		b.interrupt("recovery-recorded", crl, list)
		withoutLists := b.Command(2, "recover", "audit-log-only", "--config", b.OverlayFile, "--warrant", b.request)
		expect.Contains(t, "recover audit-log-only", withoutLists, "carry it out with chancery recover")

		b.interrupt("recovery-before-lists", crl, list)
		expect.Contains(t, "a repetition without a list", b.carryOut(2, crl), "name that file again")
		fail(b.Site, 7, "chancery recover has not imported its lists")
		another := b.recoverOn(b.KMS, 0, "--key", b.key, "--request", b.request+".new")
		expect.Contains(t, "a new request without them", another, "an earlier attempt has not imported its CRLs or SSH lists")
	})

	t.Step("a repetition imports them, except for the CA's own key", func() {
		said := b.carryOut(0, crl, list)
		expect.Contains(t, "the result", said, "Missing revocations found in the lists: 1; they are recorded, but not all")
		expect.Contains(t, "the result", said, "revokes the SSH CA's own key")
		expect.Contains(t, "the result", said, "the key of issuing is disabled")
		expect.Contains(t, "a further repetition, which needs no lists", b.carryOut(0), "already carried out")

		b.Start()
		b.Command(0, "key", "enable", "issuing", "--reason", "it was not stolen")
		b.AwaitRevoked(lost.Serial)
		b.ExpectProtected()
		b.AuditVerify()
	})

	t.Step("status keeps the losses until their list is deleted", func() {
		status, _ := b.Try("status")
		expect.Contains(t, "status", status, "issued certificates (1), which are revoked")

		files := must1(filepath.Glob(filepath.Join(b.Dir, "journal", "*.losses")))
		expect.Equal(t, "lists", len(files), 1)
		expect.Contains(t, "the list", b.ReadFile(files[0]), strings.TrimLeft(unsaved.Serial, "0"))
		b.Check(os.Remove(files[0]))
		await.Until(t, "the finding is gone", func() bool { return len(b.FindingsOf("recovery-losses")) == 0 })

		b.Stop()
		expect.Lacks(t, "a later plan", b.recoverOn(b.KMS, 0, "--key", b.key, "--request", b.request+".later"), "issued certificates")
	})
}

// With nothing but a manifest, the same command restores. What was revoked after it comes back from the lists that clients have kept.
func TestP12RecoverFromManifestAndLists(t *testing.T) {
	tier.Real(t)
	t.Parallel()
	b := &backedUp{past: newPast(t, "", 1), request: filepath.Join(t.TempDir(), "recovery.json")}
	b.ledger = b.AuditVerify().Ledger
	later := must1(b.Issue(b.Client(), b.Token(), "later.localhost"))
	manifests := filepath.Dir(b.manifest())

	stolen := filepath.Join(t.TempDir(), "stolen")
	program.Must(t, nil, "ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", stolen)
	list := filepath.Join(t.TempDir(), "revoked.krl")
	program.Must(t, nil, "ssh-keygen", "-q", "-k", "-f", list, b.TempFile("spec", "sha256: "+b.ReadFile(stolen+".pub")))
	b.Command(0, "cert", "revoke", later.Serial)
	b.AwaitRevoked(later.Serial)
	crl := b.TempFile("last.crl", string(b.CRL("issuing").Raw))

	b.Stop()
	b.remove(b.KMS, "chancery.db*", "hsm/*/tokens/*", "admin.token")
	left := []string{manifests, crl, list, "--admin-token", filepath.Join(b.Dir, "admin.token")}
	expect.Contains(t, "the plan", b.recoverOn(b.KMS, 0, append(left, "--request", b.request)...), "No database is left")
	b.signFile(b.request)
	expect.Contains(t, "without a list", b.recoverOn(b.KMS, 2, append(slices.Delete(slices.Clone(left), 1, 2), "--warrant", b.request)...),
		"the officers signed for a CRL of issuing")
	said := b.recoverOn(b.KMS, 0, append(left, "--warrant", b.request)...)
	expect.Contains(t, "the result", said, "Missing revocations found in the lists: 2")
	expect.Contains(t, "the result", said, "The previous journals are in")

	b.Start()
	b.AwaitRevoked(later.Serial)
	b.holds(b.KMS)
	b.ExpectProtected()
}

// History that is lost for good must not take the replacement of HSMs away.
func TestP12ReplaceWithoutWholeArchive(t *testing.T) {
	tier.Real(t)
	t.Parallel()
	folder := t.TempDir()
	p := newPast(t, "", 1, "ledger:\n  sweep: 200ms\n"+fmt.Sprintf(archiveSettings, folder))
	a := &archiving{KMS: p.KMS, folder: folder}
	p.happen(p.responder, p.listedAndGood)
	a.archiveAll(p.app)
	p.Stop()
	b := &backedUp{past: p, ledger: p.AuditVerify().Ledger, request: filepath.Join(t.TempDir(), "recovery.json")}

	file := a.file("tile/entries/000")
	p.Check(os.Rename(file, file+".lost"))
	b.remove(p.KMS, "hsm/*/tokens/*")
	said := b.recoverOn(p.KMS, 0, "--request", b.request)
	expect.Contains(t, "the plan", said, "which the archive cannot supply")
	p.signFile(b.request)
	b.recoverOn(p.KMS, 0, "--warrant", b.request)

	p.Start()
	p.Check(os.Rename(file+".lost", file))
	p.AuditorArgs = append(p.AuditorArgs, "--replacement-key", checkpointKeyIn(said))
	p.holds(p.KMS)
}

func TestP12SiteLostWithItsArchive(t *testing.T) {
	tier.Real(t)
	t.Parallel()
	folder := t.TempDir()
	backups := t.TempDir()
	b := newBackedUp(t, "", 1, toFolder(backups), "ledger:\n  sweep: 200ms\n"+fmt.Sprintf(archiveSettings, folder))
	b.happen(b.rotation, b.machineRevoked())
	a := &archiving{KMS: b.KMS, folder: folder}
	a.archiveAll(b.app)
	b.Stop()

	b.Check(errors.Join(os.RemoveAll(folder), os.Mkdir(folder, 0o700)))
	b.remove(b.KMS, "hsm/*/tokens/*", "chancery.db*", "journal")
	b.verify(0)
	said := b.plan()
	expect.Lacks(t, "the plan", said, "which the archive cannot supply")
	b.AuditorArgs = append(b.AuditorArgs, "--replacement-key", checkpointKeyIn(said))
	b.signFile(b.request)
	expect.Contains(t, "the result", b.carryOut(0), "Files of the archive that were restored")

	b.Start()
	b.holds(b.KMS)
	b.Command(0, "backup")
	b.Stop()

	// A single file needs no vote.
	b.Check(os.Remove(a.file("tile/entries/000")))
	expect.Contains(t, "the repair", b.Command(0, "audit", "repair", "--config", b.OverlayFile), "restored from the backups: 1")
	b.AuditVerify()

	// The archive itself must not hide that the backup lacks it.
	b.Check(os.RemoveAll(must1(filepath.Glob(filepath.Join(backups, "archive-*")))[0]))
	expect.Contains(t, "a test of the backup", b.verify(7), "the backup lacks the audit log's entries 0 to")
}

func TestRehearsalFailsOnATokenWithoutKeys(t *testing.T) {
	tier.Real(t)
	t.Parallel()
	folder := t.TempDir()
	b := newBackedUp(t, "", 1, toFolder(folder))
	b.Command(0, "backup")

	// An HSM answers too, but was never designated.
	hsm := filepath.Join(b.Dir, "hsm", "alpha")
	settings := b.TempFile("site.yaml", fmt.Sprintf("hsm:\n  backups:\n    - {name: other, module: /usr/lib/softhsm/libsofthsm2.so, "+
		"token: chancery-dev-alpha, pin: 'file:%s/pin', env: {SOFTHSM2_CONF: %[1]s/softhsm2.conf}}\n", hsm))
	said, code := program.Run(t, nil, program.Chancery,
		"backup", "verify", folder, "--config", settings, "--ledger", b.ledger, "--key", b.key)
	expect.Equal(t, "the exit code", code, 7)
	expect.Contains(t, "the rehearsal", said, "other is not a backup HSM of this CA")
}

func TestBackupTokenInItsSafeIsNormal(t *testing.T) {
	tier.Real(t)
	t.Parallel()
	folder := t.TempDir()
	b := newBackedUp(t, "", 1, toFolder(folder))
	b.Stop()

	_, rest, _ := strings.Cut(b.token, "SOFTHSM2_CONF: ")
	tokens := filepath.Join(filepath.Dir(strings.TrimSuffix(strings.TrimSpace(rest), "}")), "tokens")
	b.Check(os.Rename(tokens, tokens+".safe"))
	b.Check(os.Mkdir(tokens, 0o700))
	b.Start()
	await.Until(t, "the daily job has looked for the token", func() bool { return strings.Contains(b.Log.String(), "is not connected") })
	b.Command(0, "backup")

	var status api.Status
	must1(b.API(b.Client(), b.Token(), "GET", "/api/v1/status", nil, &status))
	for _, f := range status.Findings {
		expect.Lacks(t, "a finding", f.Check, "backup")
	}

	b.Check(os.Rename(folder, folder+".unmounted"))
	expect.Contains(t, "backup", b.Command(1, "backup"), "create or mount it")
	b.statusComes(0, func(out string) bool { return strings.Contains(out, "and the next one fails") })

	b.Check(os.Mkdir(folder, 0o700))
	expect.Contains(t, "backup to the empty mount point", b.Command(1, "backup"), "has lost all its backups")
	b.Command(0, "backup", "--start-over")
}
