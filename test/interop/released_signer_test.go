package interop

import (
	"database/sql"
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/mod/sumdb/tlog"

	"chancery/hsmstore/protocol/rates"
	"chancery/test/fake/fakewitness"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
	"chancery/test/kit/story"
	"chancery/test/kit/tier"
	"chancery/test/released"
)

// forEachSigner runs a subtest for each release that has an [oldSigner].
func forEachSigner(t *testing.T, test func(t *testing.T, archive string)) {
	tier.Real(t)
	forEachArchive(t, oldSigner, func(t *testing.T, release string) { test(t, filepath.Join(released.Dir(t, release), oldSigner)) })
}

func readSignerFacts(t testing.TB, dir string) (facts signerFacts) {
	t.Helper()

	text := must1(os.ReadFile(filepath.Join(dir, "facts.json")))
	if err := json.Unmarshal(text, &facts); err != nil {
		t.Fatal(err)
	}
	return facts
}

// unpackSigner prepares a recorded CA and its witness. The clock continues from the end of the recording, so nothing has expired.
func unpackSigner(t *testing.T, archive string) *signerCA {
	t.Helper()

	c := &signerCA{WithSigner: site.NewWithSigner(t)}
	c.Unpack(archive)
	c.facts = readSignerFacts(t, c.Dir)
	c.StartClockAt(c.facts.Recorded.Add(time.Second))

	// The witness cosigns only checkpoints that are consistent with the recorded checkpoint.
	lines := strings.Split(c.facts.Checkpoint, "\n")
	witness := fakewitness.New(oldWitness)
	witness.Remember(tlog.Tree{N: int64(site.MustUint(t, lines[1])), Hash: must1(tlog.ParseHash(lines[2]))})
	c.serveWitness(witness)
	return c
}

// TestReleasedSigner has today's server and signer continue with the files of each release.
func TestReleasedSigner(t *testing.T) {
	t.Parallel()
	forEachSigner(t, continueBehindSigner)
}

func continueBehindSigner(whole *testing.T, archive string) {
	c := unpackSigner(whole, archive)
	t := story.Of(whole)
	c.T = t

	t.Step("the CA starts behind its signer and issues", func() {
		c.StartSigner()
		c.Start()
		expect.Contains(t, "chancery-hsm status", c.Signer(0, "status"), c.facts.Ledger)
	})

	t.Step("the signing limits hold, and a spent rate stays spent", func() {
		issued := c.spendSSHRate()
		if rates.Hour(c.S.Now()) == rates.Hour(c.facts.RateSpent) {
			expect.Equal(t, "further SSH certificates in the hour of the recording", issued, 0)
		}
		c.expectRecordedLimits()
	})

	t.Step("revocations hold", c.expectRecordedRevocations)

	t.Step("the witness continues from its checkpoint", func() {
		proof := c.Write("new-proof.json", c.S.AwaitCosignedProof(".json", oldWitness))
		expectCosigned(t, c.Dir, proof)
	})

	t.Step("the signed release is known and verifies", func() {
		id, _, _ := strings.Cut(c.facts.SignedRelease, "@")
		c.Says(0, "install.ps1", "approve", "show", id)
		c.verifyRelease("signed")
	})

	t.Step("the approved release is signed without another vote", func() {
		c.signRelease(0, "approved", "--request", c.facts.ApprovedRelease)
		c.verifyRelease("approved")
	})

	t.Step("the server has requested a timestamp key, and signatures then get timestamps", func() {
		type request struct{ ID, Action string }
		isKeyRequest := func(r request) bool { return r.Action == "generate-key" }

		var pending struct{ Approvals []request }
		await.Until(t, "the server has made its request", func() bool {
			c.Get("approvals?state=pending", &pending)
			return slices.ContainsFunc(pending.Approvals, isKeyRequest)
		})
		id := pending.Approvals[slices.IndexFunc(pending.Approvals, isKeyRequest)].ID
		c.Says(0, "release (", "approve", "show", id)

		expect.Equal(t, "the request", c.Approve(id).State, "done")
		c.Says(0, `"timestamped": true`, "sign", c.Write("notes.txt", "text"), "--json")
	})

	t.Step("the authenticated rows and the audit log verify, and the signer has refused nothing", func() {
		c.VerifyAll()
		c.Signer(0, "status")
	})
}

// verifyRelease checks the signatures in a folder. It works offline, because the CRL URL has the port of the recording.
func (c *signerCA) verifyRelease(folder string) {
	c.T.Helper()
	program.Must(c.T, nil, c.Bin, "verify", c.path(folder), "--roots", c.path("root.pem"), "--offline")
}

func (c *signerCA) expectRecordedLimits() {
	expect.Contains(c.T, "chancery-hsm status", c.Signer(0, "status"), c.facts.Limits)
	c.Says(0, c.facts.Limits, "hsm", "ceilings", "show")

	_, err := c.issue("www.foreign.example")
	expect.Error(c.T, "a certificate for a name that is not permitted", err, "www.foreign.example")
}

func (c *signerCA) expectRecordedRevocations() {
	c.S.AwaitRevoked(c.facts.RevokedSerial)
	expect.Equal(c.T, "whether the valid certificate is on the CRL", c.S.OnCRL("issuing", c.facts.KeptSerial), false)

	c.asAccount(0, "kept", "cert", "show", c.facts.KeptSerial)
	c.asAccount(4, "revoked", "cert", "show", c.facts.KeptSerial)
}

// expectCosigned verifies a file against the witness policy in the folder of a recorded CA.
func expectCosigned(t testing.TB, dir, file string) {
	t.Helper()

	out := program.Must(t, nil, program.Verifier(t), "--any-ledger", "--policy", filepath.Join(dir, "witness.policy"), file)
	expect.Contains(t, "the report on "+filepath.Base(file), out, "by "+oldWitness)
}

// TestReleasedRows checks that an upgrade verifies the recorded rows, and does not simply authenticate whatever it finds.
func TestReleasedRows(t *testing.T) {
	t.Parallel()
	forEachSigner(t, func(t *testing.T, archive string) {
		c := unpackSigner(t, archive)
		db := must1(sql.Open("sqlite3", c.path("database/chancery.db")))
		must1(db.Exec("DELETE FROM machine WHERE name = 'kept'"))
		expect.ErrorIs(t, "closing the database", db.Close(), nil)

		// The server migrates the database, and may then refuse to start.
		c.StartSigner()
		if server, ready := c.TryServe(); ready {
			server.Stop()
		} else {
			server.Ended()
		}

		out, code := program.Run(t, nil, c.Bin, "audit", "verify", "--config", c.Config)
		expect.Equal(t, "the exit code of audit verify", code, 7)
		expect.Contains(t, "audit verify", out, "tables of the database: machine")
	})
}

// TestReleasedBackup recovers the CA of each release on an empty machine, from its backup set and the updates.
func TestReleasedBackup(t *testing.T) {
	t.Parallel()
	forEachSigner(t, func(t *testing.T, archive string) {
		c := unpackSigner(t, archive)
		c.Remove("database/*", "journal/*", "signer/*")

		// The plan lists only the changes that the restored database lacks. Since 0.5.0, the redo log of the updates has them all.
		request := c.path("recovery.json")
		plan := c.local("recover", "--ledger", c.facts.Ledger, "--key", c.path("recovery.key"), "--request", request)
		changes := []string{"the journals record no others"}
		if lacksRedoLog := filepath.Base(filepath.Dir(archive)) == "a9a3429"; lacksRedoLog {
			changes = []string{"key later", "service account revoked"}
		}
		for _, change := range changes {
			expect.Contains(t, "the recovery plan", plan, change)
		}

		for _, officer := range []string{"alice", "bob"} {
			program.Must(t, nil, c.Bin, "approve", "sign", "--file", request, "--officer", officer, "--officer-key", c.path(officer+".pem"))
		}
		c.local("recover", "--ledger", c.facts.Ledger, "--key", c.path("recovery.key"), "--warrant", request)

		c.StartSigner()
		c.Start()
		c.expectRecordedRevocations()
		c.expectRecordedLimits()

		digests := members{"key": "later", "hash": "sha256", "digests": [][]byte{make([]byte, 32)}}
		_, err := c.S.API(c.S.Client(), c.S.Token(), "POST", "/api/v1/sign/batched", digests, nil)
		expect.ErrorIs(t, "signing with the key that only the updates hold", err, nil)
		c.VerifyAll()
	})
}

// TestReleasedEvidence verifies the files that an auditor has kept. It uses the real clock, because these files must not expire.
func TestReleasedEvidence(t *testing.T) {
	t.Parallel()
	forEachSigner(t, func(t *testing.T, archive string) {
		dir := t.TempDir()
		program.Must(t, nil, "tar", "-xzf", archive, "--no-same-owner", "-C", dir)

		evidence := filepath.Join(dir, "evidence.zip")
		verdict := program.VerifyExport(t, 0, "--signatures", evidence)
		expect.Equal(t, "the ledger ID of the evidence", verdict.Ledger, readSignerFacts(t, dir).Ledger)

		expectCosigned(t, dir, evidence)
		expectCosigned(t, dir, filepath.Join(dir, "proof.json"))
	})
}
