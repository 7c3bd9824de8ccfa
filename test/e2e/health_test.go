package e2e

import (
	"encoding/json/v2"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/fstest"

	"chancery/api"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
	"chancery/test/kit/ports"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
	"chancery/test/kit/story"
)

// findings runs chancery status, which must end with that exit code, and returns its findings as "check subject".
func findings(s *site.Site, code int) (out []string) {
	s.T.Helper()

	text := s.Command(code, "status", "--json")
	var status api.Status
	if err := json.Unmarshal([]byte(text[strings.Index(text, "{"):strings.LastIndex(text, "}")+1]), &status); err != nil {
		s.T.Fatalf("decoding status --json: %v: %s", err, text)
	}

	for _, f := range status.Findings {
		if f.Check != "disk-low" { // which depends on the machine
			out = append(out, f.Check+" "+f.Subject)
		}
	}

	return out
}

// P11: what stops a job shows at once in chancery status, /readyz and the metrics, and goes away with its remedy.
func TestHealth(test *testing.T) {
	test.Parallel()

	t := story.Of(test)
	s, monitor := site.New(t), ports.Addr(t)
	s.Overlay(fmt.Sprintf("listen: {metrics: '%s'}\nacme: {validation: {http_port: %d}}\nhsm:\n  backups:\n%s", monitor, s.Challenge,
		site.NewBackupToken(t, "far")))
	s.Start()

	client := s.Client()
	wantFindings := func(code int, want ...string) {
		t.Helper()
		if got := findings(s, code); !slices.Equal(got, want) {
			t.Fatalf("findings %q, want %q", got, want)
		}
	}

	t.Step("a new CA lacks only a backup, which strangers are not told", func() {
		wantFindings(0, "no-backup backup")
		if _, text := s.Get(client, "/readyz"); text != "ready\n" {
			t.Errorf("/readyz says %q, want ready", text)
		}
	})

	t.Step("a restore needs the keys and a manifest", func() {
		s.Decided("hsm", "backup", "far", "--designate")
		wantFindings(0, "backup-keys-missing far", "backup-manifest far")
		s.Decided("hsm", "backup", "far", "--out", t.TempDir())
		wantFindings(0, "backup-manifest far")
		s.Command(0, "hsm", "backup", "far", "--out", t.TempDir())
		wantFindings(0)
	})

	t.Step("a new encryption key waits for the next manifest", func() {
		s.Decided("key", "create", "orders", "--purpose", "sealing", "--algorithm", "HMAC-256")
		wantFindings(0, "key-needs-backup orders", "backup-manifest far")
		s.Command(0, "hsm", "backup", "far", "--out", t.TempDir())
		s.Stop()
		s.Start() // which must find the manifest in the ledger
		wantFindings(0)
	})

	t.Step("a disabled issuing key breaks issuance, and the node stays in service", func() {
		s.Command(0, "key", "disable", "issuing", "--reason", "test")
		wantFindings(1, "issuer-stopped issuing", "crl-old issuing.crl", "key-certificate document", "key-certificate timestamp")
		if text := s.Command(1, "status"); !strings.Contains(text, "fix: chancery key enable issuing") ||
			!strings.Contains(text, "provisioner default") {
			t.Errorf("status must name the provisioner and the fix: %s", text)
		}

		await.Until(t, "/readyz is 200 and names the issuer", func() bool {
			status, text := s.Get(client, "/readyz")
			return status == http.StatusOK && strings.Contains(text, "alarm: the issuer issuing signs no certificates\n")
		})
		_, err := s.Issue(client, s.Token(), "refused.example.org")
		expect.Error(t, "issuing with a disabled key", err, ": 503 ")

		m := scrape(t, monitor)
		if m.total("chancery_health_state", "area", "certificates") != 2 || m.total("chancery_http_requests_total", "code", "5xx") != 1 {
			t.Errorf("want the state 2 for certificates and one request with 5xx, got:\n%v\n%v",
				m["chancery_health_state"], m["chancery_http_requests_total"])
		}
	})

	t.Step("its remedy works", func() {
		s.Command(0, "key", "enable", "issuing", "--reason", "test")
		wantFindings(0)
		if _, err := s.Issue(client, s.Token(), "issued.example.org"); err != nil {
			t.Error(err)
		}
		if n := scrape(t, monitor).total("chancery_certificates_issued_total", "profile", "tls-server"); n != 1 {
			t.Errorf("%v certificates are counted since the restart", n)
		}
	})

	t.Step("officers are not asked for a provisioner that could issue nothing", func() {
		for text, why := range map[string]string{`{"profile": "root"}`: "does not certify requests", `{"issuer": "root"}`: "is a root"} {
			dir := t.TempDir()
			if err := os.CopyFS(dir, fstest.MapFS{"provisioners/web.json": {Data: []byte(text)}}); err != nil {
				t.Fatal(err)
			}
			expect.Contains(t, "applying the provisioner "+text, s.Command(1, "apply", "-f", dir), why)
		}
	})

	t.Step("a provisioner that a later change breaks is named before the vote, and found after it", func() {
		const profile = `{"keys": ["P-256"], "validity": "9d", "key_usage": ["digitalSignature"], "ext_key_usage": ["serverAuth"], ` +
			`"names": {"kinds": ["dns"], "permit": ["dns:%s"]}}`
		s.PutInForce(map[string]string{
			"profiles/web": fmt.Sprintf(profile, "a.lab"), "provisioners/web": `{"profile": "web", "names": {"permit": ["a.lab"]}}`,
		})
		wantFindings(0)

		for name, want := range map[string][]string{
			"web":        {"provisioner web would refuse every order with profile web: profile web is not for ACME accounts"},
			"tls-server": {"provisioner default would refuse every order with profile tls-server", "could no longer be renewed"},
		} {
			dir := t.TempDir()
			write(t, dir, "p.json", []byte(`{"requesters": ["machine:*"], `+fmt.Sprintf(profile, "a.lab")[1:]))
			asked := s.Command(5, "policy", "edit", "profile", name, "--file", filepath.Join(dir, "p.json"))
			id := regexp.MustCompile(`approve sign (\S+)`).FindStringSubmatch(asked)[1]
			for _, out := range []string{asked, s.Command(0, "approve", "show", id)} {
				isMissing := func(warning string) bool { return !strings.Contains(out, warning) }
				if slices.ContainsFunc(want, isMissing) || strings.Count(out, "warning") != len(want) {
					t.Errorf("want the warnings %q in:\n%s", want, out)
				}
			}

			s.Command(0, "approve", "cancel", id)
		}

		s.PutInForce(map[string]string{"profiles/web": fmt.Sprintf(profile, "b.lab")})
		wantFindings(1, "policy-unusable provisioner web")
		s.PutInForce(map[string]string{"provisioners/web": `{"profile": "web"}`})
	})

	t.Step("the built-in provisioner is broken if it has clients, and off if it has none", func() {
		const profile = `{"keys": ["P-256"], "validity": "9d", "key_usage": ["digitalSignature"], "ext_key_usage": ["serverAuth"], ` +
			`"names": {"kinds": ["dns", "ip"]}, "requesters": ["api:*", "server:*", "%s"]}`
		s.PutInForce(map[string]string{"profiles/tls-server": fmt.Sprintf(profile, "machine:*")})
		expect.Contains(t, "status without clients: output", s.Command(0, "status"),
			"provisioner default is off: profile tls-server is not for ACME")

		s.PutInForce(map[string]string{"profiles/tls-server": fmt.Sprintf(profile, "acme:*")})
		s.OneOrder()
		s.PutInForce(map[string]string{"profiles/tls-server": fmt.Sprintf(profile, "nobody")})
		wantFindings(1, "policy-unusable provisioner default")
		s.PutInForce(map[string]string{"profiles/tls-server": fmt.Sprintf(profile, "acme:*")})
	})

	t.Step("a used-up quota is found, and raising it is the remedy", func() {
		s.PutInForce(map[string]string{"sealing/orders": `{"per_hour": 1}`})
		dir := t.TempDir()
		write(t, dir, "plain", []byte("text"))
		await.Until(t, "status names the quota", func() bool { // a new hour may begin in between
			s.Try("encrypt", filepath.Join(dir, "plain"), "--key", "orders", "--out", filepath.Join(t.TempDir(), "sealed"))
			out, _ := s.Try("status")
			return strings.Contains(out, "Requests that need orders are refused until")
		})

		s.PutInForce(map[string]string{"sealing/orders": `{"per_hour": 2}`})
		wantFindings(0)
	})

	t.Step("judging signs nothing, not even a certificate that a key lacks", func() {
		before := scrape(t, monitor).total("chancery_certificates_issued_total", "", "")
		s.Decided("key", "create", "stamps", "--purpose", "timestamp", "--algorithm", "P-256")
		wantFindings(0, "backup-manifest far")
		if n := scrape(t, monitor).total("chancery_certificates_issued_total", "", ""); n != before || n == 0 {
			t.Errorf("%v certificates were issued, and %v before", n, before)
		}
	})
}

// With the disk of the journals full, workers end and the ledger refuses. Clients and operators are told about the disk.
func TestFullJournalDisk(t *testing.T) {
	t.Parallel()

	program.NeedNamespaces(t)
	s, disk := site.New(t), t.TempDir()
	s.OwnGenesis, s.Alarms = true, true // no checkpoint can be stored
	s.Overlay("ledger: {journal: " + disk + "/intents, anchors: ['file:" + disk + "/checkpoints']}\n")

	// The server is not dumpable, so a process beside it gives the way into its mount namespace.
	s.Program = s.TempFile("on-small-disk", fmt.Sprintf(`#!/bin/sh
exec unshare --map-root-user --mount sh -c 'mount -t tmpfs -o size=2m none %[1]s &&
	{ tail --pid=$$ -f /dev/null >/dev/null 2>&1 & echo $! >%[1]s.pid; } && exec "$@"' sh %[2]s "$@"
`, disk, program.Chancery))
	if err := os.Chmod(s.Program, 0o700); err != nil {
		t.Fatal(err)
	}

	s.Start()
	client, token := s.Client(), s.Token()
	inside, err := os.OpenRoot("/proc/" + strings.TrimSpace(s.ReadFile(disk+".pid")) + "/root" + disk)
	if err != nil {
		t.Fatal(err)
	}
	defer inside.Close()

	if err := inside.WriteFile("ballast", make([]byte, 2<<20), 0o600); !errors.Is(err, syscall.ENOSPC) {
		t.Fatalf("writing the ballast = %v, want a full disk", err)
	}

	told := func(what, text string) {
		t.Helper()
		if !strings.Contains(text, "disk") || !strings.Contains(text, "is full") {
			t.Errorf("%s says %q, want it to say that a disk is full", what, text)
		}
	}

	refusals := 0
	await.Until(t, "the last pages of the journals are used up", func() bool {
		if _, err := s.Issue(client, token, "full.example.org"); err != nil {
			refusals++
			told("a client reads", err.Error())
		}
		return refusals == 3
	})

	// Idle workers take minutes to use up their last page. New ones without a journal need a page at once.
	for _, member := range []string{"alpha", "beta"} {
		if err := inside.Rename("hsm-"+member+".journal", member); err != nil {
			t.Fatal(err)
		}
	}

	for _, pid := range s.Workers() {
		_ = syscall.Kill(pid, syscall.SIGKILL) // it may just have ended
	}

	await.Until(t, "no worker has room", func() bool {
		return strings.Count(s.Command(1, "status", "--all"), "worker ended: the disk is full") == 2
	})

	_, err = s.Issue(client, token, "full.example.org")
	told("without workers a client reads", fmt.Sprint(err))
	_, text := s.Get(client, "/readyz")
	told("/readyz says", text)
	if got := findings(s, 1); got[0] != "disk-full journal" || slices.Contains(got, "no-hsm HSMs") {
		t.Errorf("the findings are %q, want disk-full first and no no-hsm", got)
	}
	expect.Equal(t, "the findings that status shows as broken", strings.Count(s.Command(1, "status"), "BROKEN"), 1)
	if err := inside.Remove("ballast"); err != nil {
		t.Fatal(err)
	}

	await.Until(t, "certificates are issued again", func() bool {
		_, err := s.Issue(client, token, "after.example.org")
		return err == nil
	})
}
