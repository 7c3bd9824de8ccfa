package e2e

import (
	"math/big"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"chancery/test/kit/await"
	"chancery/test/kit/expect"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
	"chancery/test/kit/story"
)

// Yesterday's database is put back. Nothing starts on it before the officers decided; then
// the CA continues, what was issued and revoked meanwhile is on its CRL, and everyone who
// verifies sees what happened (AUD-04).
func TestAttack_AUD_04_recovery(whole *testing.T) {
	whole.Parallel()
	t := story.Of(whole)
	s := site.New(t)
	s.Start()
	c := site.CommandLine{T: t, S: s}
	// who decides with officer-1 below
	c.Approve(nil, "people", "add", "officer-3", "--public-key", newOfficer(s, "officer-3"), "--role", "crypto-officer")
	client, token := s.Client(), s.Token()
	issue := func(name string) string {
		t.Helper()
		c, err := s.Issue(client, token, name)
		if err != nil {
			t.Fatal(err)
		}
		return c.Serial
	}
	revoke := func(serial string) {
		t.Helper()
		if _, err := s.API(client, token, "POST", "/api/v1/certificates/"+serial+"/revoke", map[string]string{"reason": "keyCompromise"},
			nil); err != nil {
			t.Fatal(err)
		}
		s.AwaitRevoked(serial)
	}
	kept, compromised := issue("kept.example.lab"), issue("compromised.example.lab")
	s.Stop()
	old := filepath.Join(t.TempDir(), "old.db")
	site.CopyDatabase(t, filepath.Join(s.Dir, "chancery.db"), old)
	c.Run(1, "recover", "audit-log-only", "--request", filepath.Join(t.TempDir(), "nothing.json"), "--reason", "nothing is lost")

	var (
		lost   string
		gone   string
		stolen string
		number *big.Int
		note   string
	)
	back := func() {
		t.Helper()
		site.CopyDatabase(t, old, filepath.Join(s.Dir, "chancery.db"))
	}
	t.Step("a database that was put back stops the start", func() {
		s.Start()
		lost, gone = issue("lost.example.lab"), issue("gone.example.lab")
		victim, err := s.Issue(client, token, "stolen.example.lab")
		if err != nil {
			t.Fatal(err)
		}

		stolen = filepath.Join(t.TempDir(), "stolen.pem")
		write(t, filepath.Dir(stolen), "stolen.pem", []byte(victim.Certificate))
		revoke(compromised)
		revoke(gone)
		number = s.CRL("issuing").Number
		note = s.SignedHead()
		s.Stop()
		back()
		fail(s, 7, "it was rolled back", "-wal", "chancery recover")
	})

	var request string
	t.Step("recovery needs the officers and survives crashes", func() {
		request = filepath.Join(t.TempDir(), "request.json")
		c.Run(2, "recover", "audit-log-only")
		c.Run(0, "recover", "audit-log-only", "--request", request, "--reason", "the disk died; the backup is of yesterday")
		c.Run(4, "recover", "audit-log-only", "--warrant", request) // nobody has signed

		officer := func(name string) {
			t.Helper()
			if out, code := program.Run(t, nil, program.Chancery,
				append([]string{"approve", "sign", "--file", request}, c.Officer(name)...)...); code != 0 {
				t.Fatalf("approve sign exits with %d, want 0: %s", code, out)
			}
		}

		officer("officer-1")
		c.Run(4, "recover", "audit-log-only", "--warrant", request) // one is not enough
		officer("officer-3")
		forged := filepath.Join(t.TempDir(), "forged.json")
		b, err := os.ReadFile(request)
		if err != nil {
			t.Fatal(err)
		}

		write(t, filepath.Dir(forged), "forged.json", []byte(strings.Replace(string(b), "of yesterday", "of tomorrow", 1)))
		c.Run(4, "recover", "audit-log-only", "--warrant", forged)

		for _, point := range []string{"recovery-begun:1", "recovery-recorded:1"} { // killed in between, it is called again
			if out, code := program.Run(t, []string{"CHANCERY_FAILPOINT=" + point}, program.Chancery, "recover", "audit-log-only",
				"--warrant",
				request,
				"--dir", s.Dir); code == 0 {
				t.Fatalf("%s was not reached:\n%s", point, out)
			}
			fail(s, 7, "recovery was started and not finished")
		}

		t.Log(c.Run(0, "recover", "audit-log-only", "--warrant", request))
	})

	t.Step("what was lost is revoked", func() {
		s.Start()
		client = s.Client()
		for _, serial := range []string{lost, gone, compromised} {
			s.AwaitRevoked(serial)
		}

		if s.OnCRL("issuing", kept) {
			t.Error("a certificate that was not lost is revoked")
		}
		if now := s.CRL("issuing").Number; now.Cmp(number) <= 0 {
			t.Errorf("CRL number %v follows %v, which the lost entries had given", now, number)
		}
		issue("after.example.lab")

		// Its key is known to be stolen later: the certificate itself says what the database has lost.
		c.Run(0, "cert", "revoke", stolen, "--cause", "keyCompromise")
		s.CheckReconciled()
		s.ExpectProtected()
		expect.Equal(t, "recoveries in the ledger", s.Settled().Recovered, 1)

		// the workers sign smaller trees again
		await.Until(s.T, "the workers sign a new checkpoint", func() bool { return s.SignedHead() != note })
	})

	t.Step("the recovered ledger verifies", func() {
		s.Stop()
		s.Start()
		out := filepath.Join(t.TempDir(), "export")
		c.Run(0, "audit", "export", "--out", out)

		kp := filepath.Join(t.TempDir(), "kept.txt")
		write(t, filepath.Dir(kp), "kept.txt", []byte(note))
		v := program.VerifyExport(t, 0, "--trusted-checkpoint", kp, out)
		if len(v.Recoveries) != 1 {
			t.Errorf("chancery-verify found the recoveries %+v, want one", v.Recoveries)
		}
	})

	t.Step("the warrant is for that loss alone", func() {
		s.Stop()
		c.Run(0, "recover", "audit-log-only", "--warrant", request)
		back()
		c.Run(4, "recover", "audit-log-only", "--warrant", request)
		fail(s, 7, "it was rolled back")
	})
}
