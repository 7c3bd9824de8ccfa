package e2e

import (
	"bytes"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cloudflare/circl/group"
	"github.com/cloudflare/circl/secretsharing"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/hsmstore"
	"chancery/hsmstore/softhsm"
	"chancery/test/kit/await"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
	"chancery/test/kit/story"
)

const offlineCeremony = `ceremony: Hierarchy below an offline root
steps:
- root: {name: deep-root, subject: {O: Lab, CN: Deep Root}, members: [vault]}
- intermediate: {name: deep-issuing, issuer: deep-root, subject: {O: Lab, CN: Deep Issuing}}
- intermediate: {name: deep-spare, issuer: deep-root, subject: {O: Lab, CN: Deep Spare}}
- default_issuer: {issuer: deep-issuing}
`

// vault makes the token of an offline member and has the officers let it join. Its first user
// PIN is gone with that.
func vault(c site.CommandLine) {
	c.T.Helper()

	configure(c.S, "vault", "    so_pin: file:"+filepath.Join(c.S.Dir, "hsm", "vault", "so-pin")+"\n    role: offline\n")
	home := filepath.Join(c.S.Dir, "hsm", "vault")
	text := strings.Replace(c.S.Read("chancery.yaml"), "pin: file:"+home+"/pin\n", "pin: \"shares:\"\n", 1)
	if err := os.WriteFile(filepath.Join(c.S.Dir, "chancery.yaml"), []byte(text), 0o600); err != nil {
		c.T.Fatal(err)
	}

	c.Approve(nil, "hsm", "add", "vault")
	c.Approve(nil, "hsm", "split-so-pin", "vault", "--threshold", "2") // someone who has the SO PIN can set another user PIN
	for _, name := range []string{"pin", "so-pin"} {
		if err := os.Remove(filepath.Join(home, name)); err != nil {
			c.T.Fatal(err)
		}
	}

	if err := os.WriteFile(filepath.Join(c.S.Dir, "chancery.yaml"),
		[]byte(strings.Replace(text, "so_pin: file:"+home+"/so-pin\n", "so_pin: \"shares:\"\n", 1)), 0o600); err != nil {
		c.T.Fatal(err)
	}
}

// give has officers give their shares.
func give(c site.CommandLine, names ...string) {
	c.T.Helper()
	for _, name := range names {
		c.Run(0, append([]string{"hsm", "share", "vault"}, c.Officer(name)...)...)
	}
}

func member(c site.CommandLine, name string) (m struct{ State, Why, Until string }) {
	c.T.Helper()
	if err := json.Unmarshal([]byte(c.Run(0, "hsm", "show", name, "--json")), &m); err != nil {
		c.T.Fatal(err)
	}
	return m
}

// pin works out the user PIN of the offline member from the officers' shares, by a way of its
// own, and shows that it opens the token.
func pin(c site.CommandLine) string {
	c.T.Helper()

	set, _, err := c.S.Database().Cluster().Shares(c.T.Context(), "vault", hsmstore.PINOfUser)
	if err != nil || set == nil {
		c.T.Fatalf("Shares = %v, %v; want a set", set, err)
	}

	var shares []secretsharing.Share
	for _, name := range []string{"officer-1", "officer-2"} {
		k, err := admin.LoadOfficerKey(name, filepath.Join(c.S.Dir, "officers", name+".pem"))
		if err != nil {
			c.T.Fatal(err)
		}
		b, err := k.Unseal("chancery/user-share/v1 officer vault "+set.ID, set.Boxes[name])
		if err != nil {
			c.T.Fatal(err)
		}

		//nolint:staticcheck // shares are on P-256
		one := secretsharing.Share{ID: group.P256.NewScalar().SetUint64(uint64(b[0])), Value: group.P256.NewScalar()}
		if err := one.Value.UnmarshalBinary(b[1:]); err != nil {
			c.T.Fatal(err)
		}
		shares = append(shares, one)
	}

	secret, err := secretsharing.Recover(1, shares)
	if err != nil {
		c.T.Fatal(err)
	}
	b, err := secret.MarshalBinary()
	if err != nil {
		c.T.Fatal(err)
	}

	sum := sha256.Sum256(append([]byte("chancery/user-pin/v1\n"), b...))
	pin := base64.RawURLEncoding.EncodeToString(sum[:24])
	m, err := softhsm.WriteConfig(c.S.Dir, "alpha") // for the path of the module
	if err != nil {
		c.T.Fatal(err)
	}

	list := exec.Command("pkcs11-tool", "--module", m.Module, "--token-label", "chancery-dev-vault", "--login", "--pin", pin,
		"--list-objects", "--type", "privkey")
	list.Env = append(os.Environ(), "SOFTHSM2_CONF="+filepath.Join(c.S.Dir, "hsm", "vault", "softhsm2.conf"))
	if out, err := list.CombinedOutput(); err != nil || !strings.Contains(string(out), "probe") {
		c.T.Fatalf("the PIN does not open the token: %v\n%s", err, out)
	}

	return pin
}

// nowhere looks for a PIN in every file of the CA, in its log, and in what the system shows of
// its processes.
func nowhere(c site.CommandLine, pin string) {
	c.T.Helper()

	places := []string{c.S.Dir}
	for _, pid := range append(c.S.Workers(), c.S.Cmd.Process.Pid) {
		places = append(places, fmt.Sprintf("/proc/%d/cmdline", pid), fmt.Sprintf("/proc/%d/environ", pid))
	}

	// By a process of its own: anyone who opens and closes a database of SQLite loses its locks.
	holding := func(text string) string {
		out, _ := program.Run(c.T, nil, "grep", append([]string{"-raslF", "--", text}, places...)...)
		return out
	}
	if out := holding("vault"); !strings.Contains(out, "chancery.db") || !strings.Contains(out, "chancery.yaml") {
		c.T.Errorf("the search finds only %q", out)
	}
	if out := holding(pin); out != "" || strings.Contains(c.S.Log.String(), pin) {
		c.T.Errorf("ATTACK WORKED: the PIN stands in the log, or in %s", out)
	}
}

// An offline root is made by a ceremony, signs only while officers have activated its member,
// and everything else continues without it.
//
// Threat (HSMs and officers): A compromised server asks for the offline root, or collects shares for another use. Defence: its PIN
// exists only in shares; officers see duration and reason. See also TestWantsShare.
func TestOfflineRoot(whole *testing.T) {
	whole.Parallel()
	t := story.Of(whole)
	s := site.New(t)
	s.Start()
	cli := site.CommandLine{T: t, S: s}

	var first string
	t.Step("the member starts inactive", func() {
		vault(cli)
		if m := member(cli, "vault"); m.State != "inactive" {
			t.Fatalf("after it joined: %+v", m)
		}
		first = pin(cli)
		nowhere(cli, first)
	})

	var (
		file  string
		out   string
		c     *http.Client
		token string
	)
	up := func() bool { return member(cli, "vault").State == "up" }
	t.Step("only enough true shares activate it", func() {
		// Fewer officers than are needed, one of them twice, and a forged share open nothing.
		file, out = s.TempFile("deep.yaml", offlineCeremony), filepath.Join(t.TempDir(), "deep.json")
		if text := cli.Run(0, "ceremony", "plan", file); strings.Count(text, "offline HSM vault") != 1 {
			t.Errorf("the plan must name the offline HSM vault once:\n%s", text)
		}

		cli.Run(5, "ceremony", "run", file, "--transcript", out, "--no-wait")
		var waits struct{ Ceremonies []hsmstore.Collection }
		if err := json.Unmarshal([]byte(cli.Run(0, "hsm", "ceremonies", "--json")), &waits); err != nil || len(waits.Ceremonies) != 1 {
			t.Fatalf("hsm ceremonies = %+v, %v; want one that waits", waits, err)
		}

		one := waits.Ceremonies[0]
		forged, err := quorum.SealTo(one.Key, "chancery/user-share/v1 ceremony vault "+one.Sets[0].ID,
			append([]byte{2}, bytes.Repeat([]byte{7}, 32)...))
		if err != nil {
			t.Fatal(err)
		}

		c, token = s.Client(), s.Token()
		_, err = s.API(c, token, "POST", "/api/v1/hsm/ceremonies/"+one.ID+"/shares",
			map[string]any{"officer": "officer-2", "set": one.Sets[0].ID, "box": forged}, nil)
		if err == nil || !strings.Contains(err.Error(), "not a share of this user PIN") {
			t.Errorf("a forged share = %v, want it refused as not a share of this user PIN", err)
		}

		give(cli, "officer-1", "officer-1")
		if text := cli.Run(0, "hsm", "ceremonies"); !strings.Contains(text, "1 of 2 received") || member(cli, "vault").State != "inactive" {
			t.Errorf("ATTACK WORKED: one officer of two:\n%s", text)
		}

		give(cli, "officer-2")
		await.Until(t, "the offline member is up", up)
		if second := pin(cli); second == first {
			t.Error("shares that were used open the token again")
		} else {
			nowhere(cli, second)
		}
	})

	t.Step("a ceremony makes the hierarchy and deactivates it", func() {
		// The whole hierarchy is made while the member is active, and it is deactivated when that is done.
		for range 4 {
			s.Approve(s.Waiting("ceremony", "run", file, "--transcript", out))
		}

		cli.Run(0, "ceremony", "run", file, "--transcript", out)
		text := program.Must(t, nil, program.Chancery, "audit", "verify", "--any-ledger", "--transcript", out)
		if strings.Count(text, "signed by     officer-2") != 4 {
			t.Errorf("the transcript must have 4 signatures of officer-2:\n%s", text)
		}
		if m := member(cli, "vault"); m.State != "inactive" {
			t.Fatalf("after the ceremony: %+v", m)
		}
		if text := cli.Run(0, "key", "show", "deep-root", "--json"); !strings.Contains(text, `"members": [
    "vault"
  ]`) {
			t.Errorf("the key of the root:\n%s", text)
		}
	})

	refused := func() {
		t.Helper()
		_, err := s.API(c, token, "POST", "/api/v1/approvals", map[string]any{"action": "make-issuer", "parameters": map[string]any{
			"name": "late", "parent": "deep-root", "profile": "issuing", "subject": map[string]string{"CN": "Late"}, "algorithm": "P-256"}},
			nil)
		if err == nil || !strings.Contains(err.Error(), "chancery hsm activate vault") {
			t.Errorf("an intermediate of an inactive root: %v", err)
		}
	}
	t.Step("issuance continues without the root", func() {
		// Nothing else needs the root, and the root refuses with a hint about who can help.
		if leaf := issueLeaf(t, s, "www.lab.internal"); leaf.Issuer.CommonName != "Deep Issuing" {
			t.Errorf("issued by %s, want Deep Issuing", leaf.Issuer)
		}
		if code, text := s.Get(c, "/readyz"); code != 200 {
			t.Errorf("/readyz = %d %s, want 200", code, text)
		}
		refused()
	})

	t.Step("its CRL catches up at the next activation", func() {
		// What was revoked under the root comes onto its CRL as soon as officers activate it. A
		// server that ends leaves the member inactive.
		serial := issuerOf(t, s, "deep-spare").Serial
		s.Decided("ca", "revoke", "deep-spare", "--cause", "superseded")

		activate := func() {
			t.Helper()
			cli.Run(5, "hsm", "activate", "vault", "--no-wait", "--reason", "a CRL is due")
			give(cli, "officer-2", "officer-1")
			await.Until(t, "the offline member is up", up)
		}

		s.Kill()
		s.Start()
		refused()
		if s.OnCRL("deep-root", serial) {
			t.Error("ATTACK WORKED: an inactive root signed a CRL")
		}

		activate()
		await.Until(t, "the revocation is on the CRL of the offline root", func() bool { return s.OnCRL("deep-root", serial) })
		s.Kill()
		s.Start()
		if m := member(cli, "vault"); m.State != "inactive" {
			t.Errorf("after a restart the member is %+v, want it inactive", m)
		}
		activate()
	})

	t.Step("an issuer below it is rotated", func() {
		// An issuer below the root is replaced by another one like it.
		rotate := func() map[string]any { t.Helper(); return s.Decided("ca", "rotate", "deep-issuing") }
		rotate()
		if leaf := issueLeaf(t, s, "a.lab.internal"); leaf.Issuer.CommonName != "Deep Issuing" {
			t.Errorf("before the new issuer took over: %s", leaf.Issuer)
		}

		rotate()
		if leaf := issueLeaf(t, s, "b.lab.internal"); leaf.Issuer.CommonName != "Deep Issuing 2" {
			t.Errorf("after the new issuer took over: %s", leaf.Issuer)
		}
		if text := cli.Run(0, "ca", "rotate", "deep-issuing"); strings.Count(text, "  done  ") != 2 ||
			!strings.Contains(text, "not before") {
			t.Errorf("while the old certificates are valid:\n%s", text)
		}

		csr, err := site.NewCSR("c.lab.internal")
		if err != nil {
			t.Fatal(err)
		}

		var issued struct{ Issuer string }
		if _, err := s.API(c, token, "POST", "/api/v1/certificates", map[string]string{
			"csr": csr, "profile": "tls-server", "issuer": "deep-issuing",
		}, &issued); err != nil || issued.Issuer != "deep-issuing-2" {
			t.Errorf("a request for the old issuer is signed by %q, want its successor: %v", issued.Issuer, err)
		}
	})

	t.Step("deactivation is final and recorded", func() {
		cli.Run(0, "hsm", "deactivate", "vault", "--reason", "done")
		refused()
		if text := cli.Run(0, "ca", "import-crl", "deep-root",
			s.TempFile("deep-root.crl", string(s.CRL("deep-root").Raw))); !strings.Contains(text,
			"0 are revoked now") {
			t.Errorf("a CRL of an inactive root is fed back: %s", text)
		}

		begun, ended := 0, 0
		db := s.Database()
		head, err := db.Head(t.Context())
		if err != nil {
			t.Fatal(err)
		}

		err = db.Leaves(t.Context(), 0, head.Size, func(_ uint64, b []byte) error {
			l, err := audit.DecodeLeaf(b)
			switch l.Op {
			case audit.OpActivate:
				begun++
			case audit.OpDeactivate:
				ended++
			}
			return err
		})
		if err != nil || begun != 3 || ended != 3 {
			t.Errorf("the ledger has %d activations and %d ends, %v; want 3 of each", begun, ended, err)
		}

		s.AuditVerify()
		s.ExportVerify()
	})
}

// issuerOf returns an issuer as the API shows it.
func issuerOf(t testing.TB, s *site.Site, name string) (out struct{ Name, Serial string }) {
	t.Helper()

	var list struct {
		Issuers []struct{ Name, Serial string }
	}
	if _, err := s.API(s.Client(), s.Token(), "GET", "/api/v1/issuers", nil, &list); err != nil {
		t.Fatal(err)
	}

	for _, i := range list.Issuers {
		if i.Name == name {
			return i
		}
	}

	t.Fatalf("there is no issuer %s", name)
	return out
}

// issueLeaf gets a certificate by the default issuer.
func issueLeaf(t testing.TB, s *site.Site, name string) *x509.Certificate {
	t.Helper()
	got, err := s.Issue(s.Client(), s.Token(), name)
	if err != nil {
		t.Fatal(err)
	}
	return site.Certificate(t, s.TempFile(name+".pem", got.Certificate))
}
