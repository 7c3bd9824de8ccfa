package e2e

import (
	"io"
	"net/http"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"chancery/test/kit/await"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
	"chancery/test/kit/story"
	"chancery/test/kit/tier"
)

func TestEverydayCommands(whole *testing.T) {
	tier.Real(whole)
	whole.Parallel()
	t := story.Of(whole)
	s := site.New(t)
	s.Start()
	matches := func(pattern, out string) {
		t.Helper()
		if !regexp.MustCompile(pattern).MatchString(out) {
			t.Errorf("%s does not match\n%s", pattern, out)
		}
	}
	onTerminal := func(command string) string {
		line := "stty cols 120; NO_COLOR=1 " + program.Chancery + " " + command + " --dir " + s.Dir + "; true"
		return program.Must(t, nil, "script", "-qec", line, "/dev/null")
	}

	t.Step("the hint of a request approves it as pasted", func() {
		hint := s.Command(5, "key", "create", "notes")
		matches(`without --purpose, this has asked for a key that signs documents \(P-256\)`, hint)
		matches(`\n.*key notes +pending .* admin token +\w{16}\n`, s.Command(0, "approve", "list"))
		out := ""
		for _, line := range regexp.MustCompile(`.* approve sign .*`).FindAllString(hint, -1) {
			out = program.Must(t, nil, "sh", "-c", line)
		}
		matches("2 of 2 approvals", out)
	})
	t.Step("roles have new words, and are stored as released", func() {
		s.Command(0, "service-account", "create", "shop", "--role", "encrypt,key=orders", "--role", "opener")
		matches(`\nshop +active +encrypt,key=orders decrypt +token .* \w{16}\n`, s.Command(0, "service-account", "list"))
		matches(`"sealer,key=orders"`, s.Command(0, "service-account", "list", "--json"))
	})
	t.Step("what ends soon comes first", func() {
		for _, one := range [][2]string{{"soon", "short-lived"}, {"late", "tls-server"}} {
			s.Command(0, "cert", "issue", one[0]+".example.org", "--profile", one[1], "--out", filepath.Join(t.TempDir(), "www"))
		}

		list := func(args ...string) string {
			return s.Command(0, append([]string{"cert", "list", "example.org"}, args...)...)
		}
		await.Until(t, "both can be sorted", func() bool { return strings.Count(list("--sort", "name"), "example.org") == 2 })
		matches(`\nsoon.*\nlate`, list("expires:<400d"))
		matches(`\nlate.*\nsoon`, list("expires:<400d", "--sort", "newest"))
		matches(`\nlate.*\nsoon`, list("--sort", "-expires"))
	})
	t.Step("on a terminal, tables lead with the name", func() {
		for command, heading := range map[string]string{"cert list": "NAMES", "service-account list": "NAME", "approve list": "REQUEST"} {
			line := "stty cols 100; " + program.Chancery + " " + command + " --dir " + s.Dir
			matches(`^`+heading+` `, program.Must(t, nil, "script", "-qec", line, "/dev/null"))
		}
	})
	t.Step("a request is told in a sentence on a terminal and in a pipe", func() {
		id := s.Asked("ca", "revoke", "issuing", "--cause", "superseded")
		defer s.Command(0, "approve", "cancel", id)

		matches(`^admin token wants to revoke the CA issuing\.\s+! At least [1-9] active certificates? will stop working\.`+
			`\s+- The CA stops issuing`,
			onTerminal("approve show "+id))
		matches(`\nRevoke the CA issuing +pending`, onTerminal("approve list"))

		matches(`^admin token wants to revoke (.|\n)*\nrequest +`+id+`(.|\n)*\nfingerprint [0-9a-f ]+\n$`,
			s.Command(0, "approve", "show", id))
		if out := s.Command(0, "approve", "show", id, "--json"); strings.Contains(out, `"brief"`) {
			t.Errorf("approve show --json has more than its released members:\n%s", out)
		}
		matches(`Revoke the CA issuing`, s.Command(0, "approve", "list"))
	})
	t.Step("the public link of a certificate verifies alone", func() {
		cert := must1(s.Issue(s.Client(), s.Token(), "www.example.org"))
		var proof []byte
		await.Until(t, "a checkpoint has the certificate", func() bool {
			resp := must1(s.Client().Get(s.URL("/api/v1/certificates/" + cert.Serial + "/proof.json")))
			defer resp.Body.Close()
			proof = must1(io.ReadAll(resp.Body))
			return resp.StatusCode == http.StatusOK
		})

		file := s.TempFile("proof.json", string(proof))
		matches("OK", program.Must(t, nil, program.Verifier(t), "--any-ledger", file, s.TempFile("www.pem", cert.Certificate)))
	})
	t.Step("a name stands for its certificate, whose state a terminal gives in the console's word", func() {
		await.Until(t, "it can be found", func() bool { return strings.Contains(s.Command(0, "cert", "list"), "www.example.org") })
		matches(`\nstate +good\n`, s.Command(0, "cert", "show", "www.example.org"))
		matches(`\nstate +valid\r`, onTerminal("cert show www.example.org"))

		matches(`1 certificate put on hold`, s.Command(0, "cert", "hold", "www.example.org"))
		matches(`is good again`, s.Command(0, "cert", "release", "www.example.org"))
		matches(`^NAMES`, s.Command(0, "acme", "order", "list", "--state", "failed"))
		matches(`there is no order for web1.team.corp`, s.Command(1, "acme", "order", "show", "web1.team.corp"))
	})
	t.Step("what is created can be listed and shown by its name", func() {
		week := `{"description": "One week", "keys": ["P-256", "RSA-2048"], "validity": "7d", "key_usage": ["digitalSignature"],
			"ext_key_usage": ["serverAuth"], "names": {"kinds": ["dns"]}, "requesters": ["acme:*"]}`
		file := s.TempFile("week.json", week)
		matches(`profile week version 1 is draft`, s.Command(0, "policy", "edit", "profile", "week", "--file", file, "--draft"))
		s.Decided("policy", "edit", "profile", "week", "--file", file)
		matches(`\nweek +\d +7d .*RSA-2048.* One week\n`, s.Command(0, "profile", "list"))
		matches(`there is no profile "wek".*\(did you mean week\?\)`, s.Command(1, "profile", "show", "wek"))

		lab := `{"names": {"permit": ["lab.example"]}, "profile": "week", "external_account_required": true}`
		s.Decided("policy", "edit", "provisioner", "lab", "--file", s.TempFile("lab.json", lab))
		matches(`\nlab +week +lab.example +need a key +/acme/lab/directory\ndefault `, s.Command(0, "acme", "provisioner", "list"))
		matches(`"external_account_required": true`, s.Command(0, "acme", "provisioner", "show", "lab"))
		matches(`^\{`, s.Command(0, "acme", "provisioner", "show", "default"))

		s.Command(0, "acme", "eab", "create", "web team", "--provisioner", "lab", "--valid-for", "1d")
		s.Command(0, "acme", "eab", "revoke", "web team")
		matches(`\nstate +revoked\n`, s.Command(0, "acme", "eab", "show", "web team"))

		s.Command(0, "people", "invite", "carla", "--role", "signer")
		matches(`: withdrawn`, s.Command(0, "people", "withdraw", "carla"))
		matches(`\nvotes +yes\n`, s.Command(0, "people", "show", "officer-1"))
		matches(`\nroles +encrypt,key=orders decrypt\n`, s.Command(0, "service-account", "show", "shop"))
	})
	t.Step("devices and SSH hosts are found by their names", func() {
		s.Decided("connect", "network", "--for", "devices", "--domains", "net.example")
		matches(`\nEST URL +https://`, s.Command(0, "enrol", "show", "network"))
		s.Command(0, "enrol", "invite", "sw1.net.example")
		matches(`^\w{16}: revoked`, s.Command(0, "enrol", "revoke", "sw1.net.example"))
		matches(`there is no SSH certificate for web1`, s.Command(1, "ssh", "show", "web1"))
	})
	t.Step("a change is shown as fields, before and after", func() {
		longer := strings.Replace(s.Command(0, "profile", "show", "week"), `"7d"`, `"14d"`, 1)
		id := s.Asked("policy", "edit", "profile", "week", "-f", s.TempFile("week.json", longer))
		matches(`in force:\r\n  validity  7d → 14d\r\n\r\n`, onTerminal("approve show "+id))
		matches(`in force:\n  validity  7d → 14d\n\n`, s.Command(0, "approve", "show", id))
		matches(`1 of 2 approvals`, s.Command(0, "approve", id, "--officer", "officer-1"))

		id = s.Asked("people", "quorum", "--cli-votes", "1")
		matches(`approval rules:\r\n  approvals by CLI key  0 → 1\r\n`, onTerminal("approve show "+id))
		matches(`\n  approvals by CLI key  0 → 1\n`, s.Command(0, "approve", "show", id))

		matches(`waits for 2 officers, .* You have asked to .*encryption key orders`, onTerminal("key create orders --purpose encryption"))
	})
	t.Step("errors name commands", func() {
		matches("key notes is already enabled", s.Command(1, "key", "enable", "notes", "--reason", "twice"))
		matches("chancery key list", s.Command(1, "key", "show", "nope"))
		matches("chancery policy list", s.Command(1, "policy", "show", "encryption", "nope"))
		matches(`\ntls-server +profile +built in`, s.Command(0, "policy", "list"))
	})
}
