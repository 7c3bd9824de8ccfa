package e2e

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"chancery/hsmstore/hsmapi"
	"chancery/test/kit/expect"
	"chancery/test/kit/site"
	"chancery/test/kit/story"
	"chancery/test/kit/tier"
)

// Keys that encrypt, decrypt and issue go from one server's export into another's import, and are never in clear on the way.
func TestKeysMoveToAnotherServer(whole *testing.T) {
	tier.Real(whole)
	whole.Parallel()
	t := story.Of(whole)
	from, to := site.New(t), site.New(t)
	from.Start()
	to.Start()
	dir := t.TempDir()
	in := func(name string) string { return filepath.Join(dir, name) }
	says := func(code int, want string, args ...string) {
		t.Helper()
		if out := from.Command(code, args...); !strings.Contains(out, want) {
			t.Errorf("%v does not say %q:\n%s", args, want, out)
		}
	}
	// move returns what officers are shown before the two votes.
	move := func(version, name string, flags ...string) (shown string) {
		t.Helper()

		session := strings.Fields(to.Command(0, "key", "import-session", "--hsm", "alpha", "--out", in("wrap.pem")))[1]
		id := from.Asked("key", "export", version, "--to", in("wrap.pem"))
		shown = from.Command(0, "approve", "show", id)
		from.Approve(id)
		_ = os.Remove(in("blob")) // an earlier export is never replaced
		from.Command(0, "key", "export", version, "--request", id, "--out", in("blob"))
		id = to.Asked(append([]string{"key", "import", name, "--session", session, "--blob", in("blob")}, flags...)...)
		shown += to.Command(0, "approve", "show", id)
		to.Approve(id)
		return shown
	}
	publicKey := func(name string) string {
		var k hsmapi.Key
		if err := json.Unmarshal([]byte(from.Command(0, "key", "show", name, "--json")), &k); err != nil {
			t.Fatal(err)
		}
		write(t, dir, "public.txt", []byte(base64.StdEncoding.EncodeToString(k.PublicKey)+"\r\n"))
		return in("public.txt")
	}

	t.Step("each version of an encryption key decrypts there what it encrypted here", func() {
		from.Decided("key", "create", "orders", "--purpose", "encryption")
		from.Command(0, "encrypt", from.TempFile("a", "one"), "--key", "orders", "--out", in("one.sealed"))
		from.Decided("key", "rotate", "orders")
		from.Command(0, "encrypt", from.TempFile("b", "two"), "--key", "orders", "--out", in("two.sealed"))

		for i, one := range []struct{ asked, name, text string }{{"orders.v1", "orders", "one"}, {"orders.v2", "orders.v2", "two"}} {
			check := regexp.MustCompile(`check value +(\w+)`).FindStringSubmatch(from.Command(0, "key", "show", one.name))
			if check == nil {
				t.Fatal("key show has no check value")
			}

			shown := move(one.asked, one.name, "--purpose", "encryption", "--check-value", check[1])
			if !strings.Contains(shown, fmt.Sprintf("can decrypt all that version %d of orders", i+1)) ||
				strings.Contains(shown, "It becomes version 2 of orders") != (i == 1) {
				t.Errorf("the officers see:\n%s", shown)
			}

			to.Command(0, "decrypt", in(one.text+".sealed"), "--out", in(one.text))
			if got := string(must1(os.ReadFile(in(one.text)))); got != one.text {
				t.Errorf("%q, want %q", got, one.text)
			}
		}
	})
	t.Step("slips are refused before the vote", func() {
		key := must1(x509.MarshalPKCS8PrivateKey(must1(rsa.GenerateKey(rand.Reader, 2048))))
		write(t, dir, "key.der", key)
		write(t, dir, "key.pem", pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}))
		export := []string{"key", "export", "orders.v2", "--to", in("wrap.pem"), "--wait", "--out"}
		says(2, "such as orders.v2", "key", "export", "orders", "--to", in("wrap.pem"))
		says(2, "has a private key", append(export, in("key.pem"))...)
		says(2, "no such file", append(export, in("no/folder"))...)

		bring := []string{"key", "import", "--session", "none", "--blob"}
		for _, file := range []string{"key.der", "key.pem"} {
			says(2, "may be the key itself", append(bring, in(file), "old", "--public-key", publicKey("issuing"))...)
		}
		says(1, "certifies another key", append(bring, in("blob"), "old", "--public-key", publicKey("issuing"),
			"--purpose", "issuer", "--cert", filepath.Join(from.Dir, "root.pem"))...)
		says(1, "version 1 is named old,", append(bring, in("blob"), "old.v1", "--purpose", "encryption",
			"--check-value", strings.Repeat("0", 32))...)
	})
	t.Step("no version of a disabled key leaves", func() {
		pending := from.Asked("key", "export", "orders.v2", "--to", in("wrap.pem"))
		from.Command(0, "key", "disable", "orders", "--reason", "incident")
		says(0, "It can no longer work", "approve", "show", pending)
		for _, version := range []string{"orders.v1", "orders.v2"} {
			says(1, "is disabled", "key", "export", version, "--to", in("wrap.pem"))
		}
	})
	t.Step("a decryption key moves", func() {
		from.Decided("key", "create", "inbox", "--purpose", "decrypt", "--algorithm", "RSA-OAEP-2048")
		move("inbox", "inbox", "--purpose", "decrypt", "--public-key", publicKey("inbox"))
	})
	t.Step("the key of a CA moves only with the setting, and that of checkpoints never", func() {
		says(1, "hsm.export_ca_keys", "key", "export", "root", "--to", in("wrap.pem"))
		from.Stop()
		from.Overlay("hsm:\n  export_ca_keys: true\n")
		from.Start()

		cert := filepath.Join(from.Dir, "root.pem")
		shown := move("root", "former", "--purpose", "issuer", "--public-key", publicKey("root"), "--cert", cert)
		if !strings.Contains(shown, "can issue certificates as the CA") || !strings.Contains(shown, "It signs as the CA ") {
			t.Errorf("the officers see:\n%s", shown)
		}
		says(1, "is for checkpoint and never leaves", "key", "export", "checkpoint-alpha", "--to", in("wrap.pem"))
	})
	t.Step("a new CA does not take an imported key of its name", func() {
		expect.Contains(t, "ca rotate", to.Command(1, "ca", "rotate", "issuing", "--to", "former"), "key former was imported")
	})
	t.Step("both verifiers name the keys that have left", func() {
		from.AwaitCheckpoint()
		inside, outside := from.AuditVerify().Exported, from.ExportVerify().Exported
		if len(inside) != 4 || inside[3].Key != "root" || fmt.Sprint(inside) != fmt.Sprint(outside) {
			t.Errorf("audit verify: %v; chancery-verify: %v", inside, outside)
		}
	})
}
