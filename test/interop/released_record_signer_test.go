package interop

import (
	"encoding/json"
	"fmt"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/mod/sumdb/note"

	"chancery/test/fake/fakewitness"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
)

// oldSigner is the archive of a production CA behind a signer. Releases before 0.4.0 have none.
const oldSigner = "signer.tar.gz"

const (
	oldWitness         = "witness.example" // the witness's key is derived from this name
	witnessPlaceholder = "http://witness.invalid"

	sshRate     = 10 // the signing limit of the SSH CA, in certificates an hour
	rateReached = "a key that the request needs has"
)

// signerFacts is the file facts.json in [oldSigner].
type signerFacts struct {
	Recorded time.Time
	Ledger   string

	Limits    string    // the digest of the signing limits, according to the signer
	RateSpent time.Time // when the SSH CA reached its rate

	CheckpointKeys []string // the keys that the witness trusts
	Checkpoint     string   // a checkpoint that the witness has cosigned

	SignedRelease   string // the value of --request for the folder signed
	ApprovedRelease string // the same for the folder approved, whose signatures have not been collected

	KeptSerial    string // a valid certificate in the backup set
	RevokedSerial string // a certificate in the backup set that an update revokes
}

// signerCA is the CA of [oldSigner], while it is recorded or used.
type signerCA struct {
	*site.WithSigner
	facts signerFacts
}

func (c *signerCA) path(name string) string { return filepath.Join(c.Dir, name) }

// local runs a command on the node's files.
func (c *signerCA) local(args ...string) string {
	c.T.Helper()
	return program.Must(c.T, nil, c.Bin, append(args, "--config", c.Config)...)
}

// find returns the first group of a pattern in the output of a command.
func (c *signerCA) find(pattern, output string) string {
	c.T.Helper()

	match := regexp.MustCompile(pattern).FindStringSubmatch(output)
	if match == nil {
		c.T.Fatalf("the output does not match %s:\n%s", pattern, output)
	}
	return match[1]
}

// decide has the officers approve the request that a command makes.
func (c *signerCA) decide(args ...string) {
	c.T.Helper()

	id := c.find(`([0-9a-f]{16}) waits for`, c.Run(5, args...))
	if outcome := c.Approve(id); outcome.State != "done" {
		c.T.Fatalf("the request of %v is %s, want done: %s", args, outcome.State, outcome.Reason)
	}
}

func (c *signerCA) applyPolicy(name, policy string) {
	c.T.Helper()

	dir := c.T.TempDir()
	write(c.T, dir, name+".json", []byte(policy))
	c.decide("apply", "-f", dir)
}

// asAccount runs a command as a service account, with an empty cache, and expects an exit code.
func (c *signerCA) asAccount(want int, account string, args ...string) string {
	c.T.Helper()

	args = append(args, "--server", c.S.URL(""), "--roots", c.path("root.pem"), "--token-file", c.path(account+".token"))
	out, code := program.Run(c.T, []string{"XDG_CACHE_HOME=" + c.T.TempDir()}, c.Bin, args...)
	if code != want {
		c.T.Fatalf("chancery %s: exit code %d, want %d\n%s", strings.Join(args, " "), code, want, out)
	}
	return out
}

func (c *signerCA) issue(name string) (site.Issued, error) {
	return c.S.Issue(c.S.Client(), c.S.Token(), name)
}

// spendSSHRate requests SSH certificates until the signing limit is reached, and returns how many were issued.
func (c *signerCA) spendSSHRate() int {
	c.T.Helper()

	// The count starts again if a new hour begins meanwhile.
	const attempts = 2 * sshRate
	users := clients{KMS: &site.KMS{Site: c.S}}
	for issued := range attempts {
		if _, err := users.signUser(newKeyed()); err != nil {
			expect.Error(c.T, "an SSH certificate above the rate", err, rateReached)
			return issued
		}
	}

	c.T.Errorf("the SSH CA issued %d certificates, want at most %d an hour", attempts, sshRate)
	return attempts
}

// serveWitness starts the witness, and writes its URL into the configuration file.
func (c *signerCA) serveWitness(witness *fakewitness.Witness) (url string) {
	var keys []note.Verifier
	for _, key := range c.facts.CheckpointKeys {
		keys = append(keys, must1(note.NewVerifier(key)))
	}
	witness.Trust(keys...)

	server := httptest.NewServer(witness)
	c.T.Cleanup(server.Close)
	c.ReplaceInConfiguration(witnessPlaceholder, server.URL)
	return server.URL
}

// recordSigner creates a CA behind a signer, uses it, and writes it to an archive.
func recordSigner(t *testing.T, archive string) {
	if os.Geteuid() != 0 {
		t.Fatal("only root can record a CA behind a signer")
	}

	c := &signerCA{WithSigner: site.NewWithSigner(t)}
	c.configureBackups()
	c.Init("--designate", "far")
	witnessURL := c.configureWitness()
	c.StartSigner()
	c.Start()

	c.recordLimits()
	c.recordReleases()
	c.recordBackup()
	c.recordEvidence()
	c.spendSSHRate()
	c.facts.RateSpent = c.S.Now()

	c.S.Stop() // this sends the last update
	status := c.Signer(0, "status")
	c.StopSigner(syscall.SIGTERM)

	c.facts.Ledger = c.find(`Audit log ID +([0-9a-f]{64})`, status)
	c.facts.Limits = c.find(`Limits +([0-9a-f]{64})`, status)
	c.facts.Recorded = c.S.Now()
	c.Write("facts.json", string(must1(json.Marshal(c.facts))))

	c.ReplaceInConfiguration(witnessURL, witnessPlaceholder)
	c.Pack(archive)
}

func (c *signerCA) configureBackups() {
	key := c.path("recovery.key")
	program.Must(c.T, nil, c.Bin, "backup", "new-key", "--out", key)
	program.Must(c.T, nil, "chmod", "644", key+".pub")
	program.Must(c.T, nil, "install", "-d", "-o", site.ServerUser, c.path("backups"))

	c.More = fmt.Sprintf("backup:\n  encrypt_to: [%s.pub]\n  to: [{name: other-site, folder: %s}]\n", key, c.path("backups"))
	c.Reconfigure()
}

func (c *signerCA) configureWitness() (url string) {
	for line := range strings.Lines(c.local("audit", "keys")) {
		c.facts.CheckpointKeys = append(c.facts.CheckpointKeys, strings.Fields(line)[0])
	}

	witness := fakewitness.New(oldWitness)
	c.Write("witness.policy", fmt.Sprintf("witness ours %s\nquorum ours\n", witness.Key()))
	c.ReplaceInConfiguration("ledger:\n", site.WitnessSettings(map[string]string{witness.Key(): witnessPlaceholder}))
	return c.serveWitness(witness)
}

// recordLimits adds a list of names and a rate to the signing limits that every CA has.
func (c *signerCA) recordLimits() {
	c.applyPolicy("server/names", `{"permit": ["dns:example.lab", "dns:localhost", "ip:127.0.0.0/8", "ip:::1/128"]}`)

	const policy = `{"users": {"ceiling": {"per_hour": %d}, "roles": {"default": {"requesters": ["*"], "principals": ["jane"]}}}}`
	c.decide("connect", "default", "--for", "ssh", "--file", c.S.TempFile("ssh.json", fmt.Sprintf(policy, sshRate)))
}

// recordReleases creates a key that needs an approver and the witness. Two releases are approved, and the first is signed.
func (c *signerCA) recordReleases() {
	c.Act("key", "create", "release", "--purpose", "code", "--algorithm", "P-256")
	c.Run(0, "service-account", "create", "build", "--role", "signer,key=release", "--out", c.path("build.token"))
	program.Must(c.T, nil, c.Bin, "people", "new-key", "rita", "--out", c.path("rita.pem"))
	c.decide("people", "add", "rita", "--public-key", c.path("rita.pem.pub"), "--role", "approver")

	c.applyPolicy("signing/release", `{"checked": true, "approvers": {"people": ["rita"], "need": 1}}`)
	c.applyPolicy("server/witnessed", fmt.Sprintf(`{"keys": {"release": {"witnesses": [%q]}}}`, fakewitness.New(oldWitness).Key()))

	c.facts.SignedRelease = c.approveRelease("signed")
	c.signRelease(0, "signed", "--request", c.facts.SignedRelease)
	c.facts.ApprovedRelease = c.approveRelease("approved")
}

func (c *signerCA) signRelease(want int, folder string, flags ...string) string {
	c.T.Helper()
	return c.asAccount(want, "build", append([]string{"sign", c.path(folder), "--key", "release"}, flags...)...)
}

// approveRelease writes two scripts to a folder, has them approved, and returns the value for --request.
func (c *signerCA) approveRelease(folder string) string {
	for _, name := range []string{"install.ps1", "remove.ps1"} {
		c.Write(filepath.Join(folder, name), fmt.Sprintf("Write-Host %s %s\r\n", folder, name))
	}

	request := c.find(`--request (\S+)`, c.signRelease(5, folder))
	id, _, _ := strings.Cut(request, "@")
	program.Must(c.T, nil, c.Bin, "approve", "sign", id, "--file", c.path(folder), "--wait",
		"--server", c.S.URL(""), "--roots", c.path("root.pem"), "--officer", "rita", "--officer-key", c.path("rita.pem"))
	return request
}

// recordBackup writes a backup set, and then makes changes that only its updates hold.
func (c *signerCA) recordBackup() {
	c.facts.KeptSerial = must1(c.issue("kept.example.lab")).Serial
	c.facts.RevokedSerial = must1(c.issue("revoked.example.lab")).Serial
	for _, account := range []string{"kept", "revoked"} {
		c.Run(0, "service-account", "create", account, "--role", "registration-officer", "--out", c.path(account+".token"))
	}
	c.Run(0, "backup")

	c.Act("key", "create", "later", "--purpose", "digest", "--algorithm", "P-256")
	c.Run(0, "service-account", "revoke", "revoked", "--reason", "it is no longer used")
	c.Run(0, "cert", "revoke", c.facts.RevokedSerial, "--cause", "superseded")
	c.S.AwaitRevoked(c.facts.RevokedSerial)
}

// recordEvidence saves what an auditor and the witness would keep.
func (c *signerCA) recordEvidence() {
	c.Write("proof.json", c.S.AwaitCosignedProof(".json", oldWitness))
	c.Run(0, "audit", "evidence", "--period", "all", "--out", c.path("evidence.zip"))

	await.Until(c.T, "the checkpoint is cosigned", func() bool {
		c.facts.Checkpoint = c.S.SignedHead()
		return strings.Contains(c.facts.Checkpoint, oldWitness)
	})
}
