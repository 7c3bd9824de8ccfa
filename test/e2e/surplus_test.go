package e2e

import (
	"context"
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"chancery/audit"
	"chancery/hsmstore"
	"chancery/test/fake/hsmfault"
	"chancery/test/kit/await"
	"chancery/test/kit/ports"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
)

// counts writes what the tokens say of all keys that the database knows.
func counts(c *site.Counted, path string, from time.Time) string {
	c.T.Helper()

	db := c.Database()
	defer db.Close()

	members, err := db.Cluster().HSMs(context.Background())
	if err != nil {
		c.T.Fatal(err)
	}

	keys, err := db.Cluster().Keys(context.Background())
	if err != nil {
		c.T.Fatal(err)
	}

	since := ""
	if !from.IsZero() {
		since = from.UTC().Format(time.RFC3339Nano)
	}

	text := "token_serial,key_spki_sha256,count,from,to\n"
	for _, m := range members {
		for _, k := range keys {
			text += fmt.Sprintf("%s,%x,%d,%s,%s\n", m.Serial, sha256.Sum256(k.SPKI), c.Controls[m.Name].Signatures(k.ID[:]), since,
				time.Now().UTC().Format(time.RFC3339Nano))
		}
	}

	if err := os.WriteFile(path+".new", []byte(text), 0o600); err != nil {
		c.T.Fatal(err)
	}
	if err := os.Rename(path+".new", path); err != nil {
		c.T.Fatal(err)
	}

	return path
}

func countedKey(c *site.Counted, name string) (k hsmstore.KeyRecord) {
	c.T.Helper()

	db := c.Database()
	defer db.Close()

	keys, err := db.Cluster().Keys(context.Background())
	if err != nil {
		c.T.Fatal(err)
	}

	for _, k := range keys {
		if k.Name == name {
			return k
		}
	}

	c.T.Fatalf("no key %s", name)
	return k
}

// behind makes a signature as an insider with PIN and module would, bypassing the server.
func behind(c *site.Counted, member, key string) {
	c.T.Helper()

	id := countedKey(c, key).ID
	data, sig := filepath.Join(c.T.TempDir(), "data"), filepath.Join(c.T.TempDir(), "sig")
	if err := os.WriteFile(data, make([]byte, 32), 0o600); err != nil {
		c.T.Fatal(err)
	}

	cmd := exec.Command("pkcs11-tool", "--module", hsmfault.Build(c.T), "--token-label", "chancery-dev-"+member,
		"--login", "--pin", strings.TrimSpace(c.Read("hsm", member, "pin")),
		"--sign", "--mechanism", "ECDSA", "--id", fmt.Sprintf("%x", id[:]), "--input-file", data, "--output-file", sig)
	cmd.Env = append(os.Environ(),
		append(c.Controls[member].Env(), "SOFTHSM2_CONF="+filepath.Join(c.Dir, "hsm", member, "softhsm2.conf"))...)
	if out, err := cmd.CombinedOutput(); err != nil {
		c.T.Fatalf("pkcs11-tool: %v\n%s", err, out)
	}

	if b, err := os.ReadFile(sig); err != nil || len(b) != 96 { // r and s of P-384
		c.T.Fatalf("the signature has %d bytes: %v", len(b), err)
	}
}

// AUD-22: a signature that an insider makes straight on the HSM is a surplus over what
// the ledger records.
//
// Threat AUD-22 (audit log and deployment): Signing directly on the HSM. Defence: detected by counts, not prevented.
func TestAttack_AUD_22_SignatureDirectlyOnHSM(t *testing.T) {
	t.Parallel()
	c := site.NewCounted(t, "", func(string) string { return "" })
	c.Start()
	client, token := c.Client(), c.Token()
	issue := func(n int) {
		t.Helper()
		for i := range n {
			if _, err := c.Issue(client, token, fmt.Sprintf("n%d.example.org", i)); err != nil {
				t.Fatal(err)
			}
		}
	}
	issue(5)
	surplus := func(want int, files ...string) string {
		t.Helper()

		args := []string{"audit", "surplus", "--dir", c.Dir, "--config", c.Args[1]}
		for _, f := range files {
			if !strings.HasPrefix(f, "--") {
				f = "--counts=" + f
			}
			args = append(args, f)
		}

		out, code := program.Run(t, nil, program.Chancery, args...)
		if code != want {
			t.Fatalf("audit surplus: exit code %d, want %d\n%s", code, want, out)
		}

		return out
	}
	birth := func(name string) string { return counts(c, filepath.Join(c.Dir, name), time.Time{}) }
	out := surplus(0, birth("all.csv"))
	if strings.Contains(out, "note: ") || strings.Count(out, "ok: ") < 8 {
		t.Errorf("not all compared:\n%s", out)
	}
	// A crash in between leaves an orphan, which may have signed or not, and loses the
	// server's own counts of checkpoints.
	c.Stop()
	c.Env = []string{"CHANCERY_FAILPOINT=after-signature:40"}
	c.Start()
	c.Env = nil
	l := c.Load(4)
	c.Ended() // at the failpoint
	l.End()
	proofs := leavesOf(t, c.Site, audit.OpKeyProof) + len(c.OpenIntents()) // the start closes what is open
	c.Start()
	surplus(0, birth("all.csv"))

	// An invalid or missing counts file is reported.
	if out := surplus(2); !strings.Contains(out, "--counts") {
		t.Errorf("without a file: %s", out)
	}
	bad := filepath.Join(c.Dir, "bad.csv")
	if err := os.WriteFile(bad, []byte("token_serial,key_spki_sha256,count,from,to\nT1,ab,1,,2026-07-01T00:00:00Z\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if out := surplus(1, bad); !strings.Contains(out, "bad.csv: line 2: key_spki_sha256") {
		t.Errorf("a bad file: %s", out)
	}

	// Between two times that hold no crash: what a crash left open counts as perhaps signed.
	await.Until(t, "the server checks its keys", func() bool { return leavesOf(t, c.Site, audit.OpKeyProof) > proofs })
	c.Command(0, "hsm", "check") // waits for the end of that: a proof in flight counts as perhaps signed, too
	began := time.Now()
	// the ledger's times are compared by the second
	await.Until(c.T, "the second has passed", func() bool { return time.Now().Unix() > began.Unix()+1 })
	earlier := counts(c, filepath.Join(c.Dir, "earlier.csv"), began)
	client = c.Client()
	issue(3)
	behind(c, "beta", "issuing")
	later := counts(c, filepath.Join(c.Dir, "later.csv"), began)
	key := fmt.Sprintf("%x", sha256.Sum256(countedKey(c, "issuing").SPKI))
	for _, out := range []string{surplus(7, birth("all.csv")), surplus(7, earlier, later, "--skew=0s")} {
		if !strings.Contains(out, "ALARM: key issuing ("+key+")") || strings.Count(out, "ALARM") != 1 {
			t.Errorf("which key it was:\n%s", out)
		}
	}
}

// The running server reads the counts itself: no alarm under load, one for a signature
// behind its back.
func TestSurplusWhileServing(t *testing.T) {
	t.Parallel()
	file, monitor := filepath.Join(t.TempDir(), "counts.csv"), ports.Addr(t)
	c := site.NewCounted(t, "ledger:\n  sweep: 100ms\nlisten:\n  metrics: "+monitor+"\n", func(m string) string {
		if m == "alpha" {
			return "      counts: " + file + "\n" // of both tokens
		}
		return ""
	})
	c.Alarms = true
	c.Start() // the first start makes the keys that are counted
	counts(c, file, time.Time{})
	c.Stop()
	c.Log = nil // it has the alarm about the missing file
	c.Start()
	l := c.Load(4)
	for range 30 {
		counts(c, file, time.Time{})
		before := len(l.Snapshot())
		await.Until(c.T, "20 more certificates are issued", func() bool { return len(l.Snapshot()) > before+20 })
	}
	l.End()
	client := c.Client()
	quiet := func() {
		t.Helper()
		if _, text := c.Get(client, "/readyz"); text != "ready\n" || strings.Contains(c.Log.String(), "ALARM") {
			t.Fatalf("an alarm without a cause: %s", text)
		}
	}
	quiet()
	counts(c, file, time.Time{})
	behind(c, "alpha", "issuing")
	quiet()                                                             // nobody counted it yet
	await.Until(c.T, "the surplus signature is an alarm", func() bool { // a CRL that is signed after a reading hides one until the next
		counts(c, file, time.Time{})
		status, text := c.Get(client, "/readyz")
		return status == 200 && strings.Contains(text, "alarm: surplus: key issuing (") &&
			strings.Contains(text, ": 1 were made outside it")
	})
	c.Log.Await(t, `msg="ALARM: surplus: key issuing`)
	await.Until(t, "the metrics show the surplus", func() bool {
		return scrape(t, monitor).total("chancery_ledger_violations", "promise", "surplus") == 1
	})
	if _, err := c.Issue(client, c.Token(), "goes-on.example.org"); err != nil {
		t.Error(err)
	}

	// A file that cannot be read is an alarm of its own, which ends with it.
	if err := os.Rename(c.TempFile("counts.csv", "token_serial,key_spki_sha256,count,from,to,to\n"), file); err != nil {
		t.Fatal(err)
	}
	await.Until(c.T, "/readyz says that the counts cannot be read", func() bool {
		_, text := c.Get(client, "/readyz")
		return strings.Contains(text, "cannot be read") && strings.Contains(text, "made outside it") // which stands
	})
	// the log says what is wrong
	await.Until(c.T, "the log says what is wrong with the counts", func() bool {
		return strings.Contains(c.Log.String(), "counts.csv: line 1: column")
	})
	counts(c, file, time.Time{})
	await.Until(c.T, "the counts are read again", func() bool {
		_, text := c.Get(client, "/readyz")
		return !strings.Contains(text, "cannot be read")
	})
}
