package e2e

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"chancery/admin/adminapi"
	"chancery/test/kit/manual"
	"chancery/test/kit/site"
	"chancery/test/kit/story"
	"chancery/test/kit/tier"
)

// reasonTestedIn names the commands that need more than a new CA has, and the test that gives each a reason.
var reasonTestedIn = map[string]string{
	"key adopt": "TestHSMLife", "key import": "TestHSMLife", "ca adopt": "TestAdoptCA", "ca import": "TestAdoptCA",
	"ca sign":              "TestChainsOfOthers",
	"people accept":        "TestReasonReachesTheOfficers of cmd/chancery; the server takes it as it takes people add",
	"hsm ceilings propose": "TestCAOfThePreviousReleaseGetsASeparateSigner of test/signer",
	"ceremony run":         "it refuses one",
}

// Every command that asks the officers is carried out with --reason, and the officers have signed that reason.
func TestEveryRequestTakesAReason(whole *testing.T) {
	tier.Real(whole)
	whole.Parallel()
	t := story.Of(whole)
	s := site.New(t)
	s.Start()
	settings := s.Read("chancery.yaml")
	dir := t.TempDir()
	in := func(name string) string { return filepath.Join(dir, name) }
	ran := map[string]bool{}
	decide := func(words int, args ...string) {
		t.Helper()

		ran[strings.Join(args[:words], " ")] = true
		var asked adminapi.Approval
		out := s.Command(5, append(args, "--reason", "ticket 4711", "--json")...)
		_, out, _ = strings.Cut("\n"+out, "\n{")
		if err := json.Unmarshal([]byte(site.LastObject("{"+out)), &asked); err != nil {
			t.Fatalf("decoding the request of %s: %v", args, err)
		}
		if !strings.Contains(string(asked.Parameters), "ticket 4711") {
			t.Errorf("%s: the officers sign %s", args, asked.Parameters)
		}
		s.Approve(asked.ID)
	}

	t.Step("keys", func() {
		wrapping := must1(x509.MarshalPKIXPublicKey(must1(rsa.GenerateKey(rand.Reader, 2048)).Public()))
		write(t, dir, "wrap.pem", pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: wrapping}))
		decide(2, "key", "create", "orders", "--purpose", "encryption")
		decide(2, "key", "rotate", "orders")
		decide(2, "key", "create", "spare", "--purpose", "digest")
		decide(2, "key", "rotate", "spare")
		decide(2, "key", "retire", "spare", "--version", "1")
		decide(2, "key", "export", "spare.v2", "--to", in("wrap.pem"))
		decide(2, "key", "repair", "spare", "--hsm", "beta")
		decide(2, "key", "destroy", "spare")
	})
	t.Step("policies and CAs", func() {
		write(t, dir, "web.json", []byte(`{"keys": ["P-256"], "validity": "1d", "key_usage": ["digitalSignature"]}`))
		write(t, dir, "policies/sealing/orders.json", []byte(`{"per_hour": 10}`))
		write(t, dir, "policies/enrolments/network.json", []byte(`{"protocols": ["est"], "names": ["*"]}`))
		decide(1, "apply", "-f", in("policies"))
		decide(2, "policy", "edit", "profile", "web", "--file", in("web.json"))
		decide(2, "profile", "retire", "web")
		decide(2, "ca", "create", "team")
		decide(2, "ca", "ocsp", "team", "--wait=false") // the key
		decide(2, "ca", "ocsp", "team", "--wait=false") // the settings
		decide(2, "policy", "edit", "provisioner", "lab", "--file", s.TempFile("lab.json", `{"names": {"permit": ["lab.example"]}}`))
		decide(3, "acme", "provisioner", "close", "lab")
		decide(3, "acme", "provisioner", "open", "lab")
		decide(3, "acme", "provisioner", "retire", "lab")
		decide(2, "enrol", "retire", "network")
		s.Decided("connect", "lab", "--for", "ssh", "--domains", "lab.example", "--reason", "ticket 4711")
		decide(2, "ssh", "retire", "lab")
		decide(2, "ca", "rotate", "issuing", "--to", "next")
		decide(2, "ca", "revoke", "next", "--cause", "superseded")
	})
	t.Step("names", func() {
		decide(2, "names", "add", "lab.example", "old.example", "127.0.0.0/8")
		decide(2, "names", "remove", "old.example")
	})
	t.Step("machines", func() {
		s.Command(0, "service-account", "create", "shop", "--role", "signer")
		decide(2, "service-account", "renew", "shop")
		decide(2, "service-account", "adopt", "shop")
		decide(2, "service-account", "rotate", "shop", "--out", in("shop.token"))
	})
	t.Step("officers", func() {
		public := must1(x509.MarshalPKIXPublicKey(newECDSA(t).Public()))
		write(t, dir, "dan.pub", pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: public}))
		decide(2, "people", "add", "dan", "--public-key", in("dan.pub"), "--role", "signer")
		var list adminapi.OfficerList
		if err := json.Unmarshal([]byte(s.Command(0, "people", "list", "--json")), &list); err != nil {
			t.Fatal(err)
		}

		write(t, dir, "roster.json", must1(json.Marshal(list.UserList)))
		decide(2, "people", "roles", "dan", "--role", "auditor")
		decide(2, "people", "change", "--file", in("roster.json"))
		decide(2, "people", "remove", "dan")
		decide(2, "people", "quorum", "--cli-votes", "1")
	})
	t.Step("HSMs", func() {
		tokens := site.NewBackupToken(t, "gamma") + "  backups:\n" + site.NewBackupToken(t, "far")
		tokens = strings.ReplaceAll("\n"+tokens, "\n    ", "\n  ")[1:] // as chancery dev indents its lists
		write(t, s.Dir, "chancery.yaml", []byte(strings.Replace(settings, "acme:", tokens+"acme:", 1)))
		decide(2, "hsm", "add", "gamma")
		decide(2, "hsm", "backup", "far", "--designate")
		decide(2, "hsm", "backup", "far")
		decide(2, "hsm", "backup", "far", "--remove")
		s.Command(0, "hsm", "drain", "gamma", "--reason", "it leaves")
		decide(2, "hsm", "remove", "gamma")
		decide(2, "hsm", "split-so-pin", "beta")
		decide(2, "hsm", "retire")
	})
	t.Step("no command is left out", func() {
		tested := slices.Concat(slices.Collect(maps.Keys(ran)), slices.Collect(maps.Keys(reasonTestedIn)))
		manual.Compare(whole, "the commands of this test", tested, manual.Requests(whole))
	})
}
