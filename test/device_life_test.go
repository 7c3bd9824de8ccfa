package test

import (
	"encoding/hex"
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/miekg/pkcs11"

	"chancery/hsmstore"
	hsmdevice "chancery/hsmstore/device"
	"chancery/internal/api"
	"chancery/test/fake/hsmfault"
	"chancery/test/fake/lookalike"
	"chancery/test/kit/await"
)

// deviceSite is a production CA whose member "one" is a device.
type deviceSite struct {
	*production
	hsm    device
	others string // further entries of hsm.members
	s      *site
}

func newDeviceSite(t *testing.T) *deviceSite {
	dir, err := os.MkdirTemp("", "device-") // the path of a socket is short
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	return &deviceSite{production: &production{
		t: t, dir: dir, bin: chancery, database: "sqlite:" + filepath.Join(dir, "chancery.db"), https: freeAddr(t), http: freeAddr(t),
		challenge: freePort(t),
	}}
}

func (p *deviceSite) reconfigure() { p.configureMembers(p.hsm.member("one") + p.others) }

// start starts the server and gets a certificate.
func (p *deviceSite) start() {
	p.t.Helper()
	p.reconfigure()
	p.s = p.serve()
	p.write("root.pem", must(p.t, nil, "curl", "-s", "http://"+p.http+"/roots.pem"))
	p.certificate("started")
}

// certificate gets one, named after what has just happened.
func (p *deviceSite) certificate(after string) {
	p.t.Helper()
	if _, err := p.s.issue(p.s.client(), p.s.token(), after+".example.lab"); err != nil {
		p.t.Fatalf("%s: %v", after, err)
	}
}

// run runs a command against the server and expects an exit code.
func (p *deviceSite) run(want int, args ...string) string {
	p.t.Helper()
	at := []string{
		"--server", p.s.url(""), "--roots", filepath.Join(p.dir, "root.pem"), "--token-file", filepath.Join(p.dir, "admin.token"),
	}
	out, code := runInTurn(p.t, p.bin, slices.Concat(args, at)...)
	if code != want {
		p.t.Fatalf("%v: exit code %d, want %d\n%s", args, code, want, out)
	}
	return out
}

// says is run, and expects a text too.
func (p *deviceSite) says(want int, text string, args ...string) {
	p.t.Helper()
	if out := p.run(want, args...); !strings.Contains(out, text) {
		p.t.Errorf("%v does not say %q:\n%s", args, text, out)
	}
}

func (p *deviceSite) get(path string, into any) {
	p.t.Helper()
	client := p.s.client()
	defer client.CloseIdleConnections()
	if _, err := p.s.api(client, p.s.token(), "GET", "/api/v1/"+path, nil, into); err != nil {
		p.t.Fatal(err)
	}
}

func (p *deviceSite) key(name string) (k api.Key) {
	p.t.Helper()
	p.get("keys/"+name, &k)
	return k
}

// once waits until member one is in a state.
func (p *deviceSite) once(state hsmstore.State) (m api.Member) {
	p.t.Helper()
	await.Until(p.t, "the member is "+string(state), func() bool {
		m = api.Member{}
		p.get("hsm/members/one", &m)
		return m.State == state
	})
	return m
}

// decide has both officers approve what a command asks for, and waits for the outcome.
func (p *deviceSite) decide(args ...string) (shown struct{ ID, State, Reason string }) {
	p.t.Helper()
	if err := json.Unmarshal([]byte(lastObject(p.run(5, append(args, "--json")...))), &shown); err != nil {
		p.t.Fatal(err)
	}
	for _, name := range []string{"alice", "bob"} {
		p.run(0, "approve", "sign", shown.ID, "--officer", name, "--key", filepath.Join(p.dir, name+".pem"))
	}
	await.Until(p.t, "the proposal has ended", func() bool {
		p.get("approvals/"+shown.ID, &shown)
		return shown.State == "done" || shown.State == "failed"
	})
	return shown
}

// act is decide for what must succeed. It returns the request's ID.
func (p *deviceSite) act(args ...string) string {
	p.t.Helper()
	shown := p.decide(args...)
	if shown.State != "done" {
		p.t.Fatalf("%v: %s", args, shown.Reason)
	}
	return shown.ID
}

// qualify has the program judge the device and write its profile, which the member uses from then on.
func (p *deviceSite) qualify(verdict string, lines []string) {
	t := p.t
	t.Helper()
	report, path := filepath.Join(p.dir, "report.md"), filepath.Join(p.dir, "profile.json")
	out, code := run(t, nil, p.bin, "hsm", "qualify", "--config", p.config, "--member", "one", "--out", report, "--profile", path,
		"--algorithms", "P-384,P-521,Ed25519,RSA-2048,AES-256", "--timeout", "2m")
	if b, err := os.ReadFile(report); err != nil || !strings.Contains(string(b), verdict) {
		t.Errorf("hsm qualify: %d %v\n%s\n%s", code, err, out, b)
	}
	text, _ := os.ReadFile(path)
	profile, err := hsmdevice.Parse(text)
	if err != nil {
		t.Fatalf("the profile: %v\n%s", err, out)
	}
	t.Log(profile.Lines())
	for _, line := range lines {
		if name, value, _ := strings.Cut(line, ": "); !slices.Contains(profile.Lines(), hsmdevice.Line{Name: name, Value: value}) {
			t.Errorf("the profile lacks %q", line)
		}
	}
	p.hsm.more += "      profile: " + path + "\n"
	p.reconfigure()
	if out := must(t, nil, p.bin, "doctor", "--config", p.config, "--timeout", "2m"); !strings.Contains(out, " 0 private and secret keys") {
		t.Errorf("the qualification left keys behind:\n%s", out)
	}
}

// newAndLostKeys has the running worker notice a key's generation and destruction. Then another tool deletes a key, and the
// server restarts with the device behind the fault module.
func (p *deviceSite) newAndLostKeys() {
	t, d := p.t, &p.hsm
	p.act("key", "generate", "papers.v1", "--purpose", "document", "--algorithm", "P-256")
	p.act("key", "destroy", "papers.v1")
	p.run(0, "hsm", "verify")
	id := p.key("document").ID
	which := []string{"--id", id}
	if raw, _ := hex.DecodeString(id); hsmdevice.HabitsOf(d.module, "", "").Catalogue != nil {
		which = []string{"--label", hsmdevice.PackLabel("document", "document", raw)}
	}
	p.s.stop()
	pin, err := os.ReadFile(d.pin)
	if err != nil {
		t.Fatal(err)
	}
	if d.reserved != "" { // pkcs11-tool cannot open NSS
		must(t, nil, "certutil", "-F", "-d", "sql:"+filepath.Dir(d.pin), "-f", d.pin, "-k", id)
	} else {
		must(t, d.env, d.program(t, "pkcs11-tool"), append(which, "--module", d.module, "--token-label", d.token, "--login",
			"--pin", strings.TrimSpace(string(pin)), "--delete-object", "--type", "privkey")...)
	}
	if d.ctl == nil {
		d.ctl = hsmfault.New(t, filepath.Join(p.dir, "control"))
		d.ctl.Delegate(d.module)
		d.module, d.env = lookalike.Named(t, d.module), append(d.env, d.ctl.Env()...)
	}
	p.start()
	p.says(7, "document on one", "hsm", "verify")
	p.act("key", "destroy", "document")
	p.certificate("lost-key")
}

// badDays throttles the device and takes it away. A native member also gets a key late, and returns as other hardware.
func (p *deviceSite) badDays() {
	ctl := p.hsm.ctl
	native := p.once(hsmstore.Up).Replication == hsmstore.ReplicateNative
	if native {
		ctl.SetInvisible(300 * time.Millisecond)
		p.act("key", "generate", "late", "--purpose", "document")
		ctl.SetInvisible(0)
		ctl.FailSign(pkcs11.CKR_FUNCTION_FAILED, 5)
		p.certificate("throttled")
	}
	ctl.SetAbsent(true)
	if m := p.once(hsmstore.Down); m.Why == "" || !strings.Contains(m.Cure, "chancery doctor --member one") {
		p.t.Errorf("without its token: %+v", m)
	}
	p.says(6, "not up", "hsm", "verify")
	replacement := ""
	if native {
		replacement = "SPARE-1"
		ctl.SetSerial(replacement)
		p.hsm.more += "      replacement_serial: " + replacement + "\n"
		p.reconfigure()
	}
	ctl.SetAbsent(false)
	if m := p.once(hsmstore.Up); m.Replacement != replacement {
		p.t.Errorf("replaced by %q, want %q", m.Replacement, replacement)
	}
	p.certificate("back")
}

// secondKind lets a SoftHSM join, which signs with its own keys.
func (p *deviceSite) secondKind() {
	two := plainHSM(p.t, filepath.Join(p.dir, "two"))
	if p.hsm.enter != "" { // in a user namespace, root's files look like a stranger's
		two.module = filepath.Join(p.dir, "libsofthsm2.so")
		must(p.t, nil, "install", softHSMModule, two.module)
	}
	if p.others = two.member("two") + nativeYAML; p.once(hsmstore.Up).Replication == hsmstore.ReplicateNative {
		p.others = two.member("two") + two.ceremony
	}
	p.reconfigure()
	p.act("hsm", "add", "two")
	if k := p.key("checkpoint-two"); !slices.Equal(k.Ready, []string{"two"}) {
		p.t.Errorf("the new member's key: %+v", k)
	}
	p.certificate("joined")
}

// verifyAll checks the tokens, and the ledger with both verifiers.
func (p *deviceSite) verifyAll() {
	p.t.Helper()
	if out := p.run(0, "hsm", "verify"); strings.Contains(out, "not up") {
		p.t.Errorf("hsm verify:\n%s", out)
	}
	must(p.t, nil, p.bin, "audit", "verify", "--config", p.config)
	export := filepath.Join(p.dir, "export")
	must(p.t, nil, p.bin, "audit", "export", "--config", p.config, "--out", export)
	verifyExport(p.t, 0, "--signatures", export)
}

// Two devices with the same serial number and without P-384 begin a CA. They have no profile files.
func TestInitOnSmallTwins(t *testing.T) {
	t.Parallel()
	p := newDeviceSite(t)
	twin := func(label string) device {
		d := played(lookalike.Small, "")(t, filepath.Join(p.dir, label))
		d.ctl.SetSerial("0000000000000000")
		d.ctl.SetLabel(label)
		d.token, d.more = label, nativeYAML
		return d
	}
	p.hsm, p.others = twin("left"), twin("right").member("another")
	p.reconfigure()
	if out := p.init(); !regexp.MustCompile(`Key root +P-256 on one\n`).MatchString(out) {
		t.Errorf("init:\n%s", out)
	}
	p.start()
	p.says(0, "0000000000000000/right", "hsm", "info", "another")
	if got := p.key("root").Attributes[0].GivenUp; !slices.Equal(got, []string{"MODIFIABLE"}) {
		t.Errorf("given up: %q", got)
	}
	p.says(1, "the device has no P-384 keys", "key", "generate", "large", "--algorithm", "P-384", "--members", "one")
	p.others += twin("third").member("third")
	p.reconfigure()
	p.act("hsm", "add", "third")
	p.verifyAll()
}
