package site

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"chancery/hsmstore/hsmapi"
	"chancery/test/fake/hsmfault"
	"chancery/test/fake/lookalike"
	"chancery/test/kit/await"
	"chancery/test/kit/ports"
	"chancery/test/kit/program"
)

// Device is an HSM that is not SoftHSM itself, as hsm.members names it.
type Device struct {
	Module, Token, Pin string
	Env                []string
	Reserved           string
	More               string // further settings
	Ceremony           string // and those that only a ceremony may have

	Enter string            // command that leads into its namespaces; "": it has none
	Ctl   *hsmfault.Control // nil unless it is behind the fault module
}

// Program returns a command that runs a program where it can reach the device.
func (d Device) Program(t testing.TB, name string) string {
	t.Helper()
	if d.Enter == "" {
		return name
	}
	// install writes it: a file that this process had open for writing may be busy when it is run
	dir := t.TempDir()
	path := filepath.Join(dir, filepath.Base(name))
	program.Must(t, nil, "install", SecretFile(t, dir, "script", "#!/bin/sh\nexec "+d.Enter+" "+name+` "$@"`), path)
	return path
}

// HSM returns the device's entry of hsm.members.
func (d Device) HSM(name string) string {
	var b strings.Builder
	fmt.Fprintf(&b, "    - name: %s\n      module: %s\n      token: %s\n      pin: file:%s\n%s", name, d.Module, d.Token, d.Pin, d.More)
	if d.Reserved != "" {
		fmt.Fprintf(&b, "      reserved: %q\n", d.Reserved)
	}
	if len(d.Env) > 0 {
		b.WriteString("      env:\n")
	}

	for _, kv := range d.Env {
		k, v, _ := strings.Cut(kv, "=")
		fmt.Fprintf(&b, "        %s: %q\n", k, v)
	}

	return b.String()
}

const SoftHSMModule = "/usr/lib/softhsm/libsofthsm2.so"

// NewBackupToken makes a SoftHSM token outside any site and returns its lines of a configuration.
func NewBackupToken(t testing.TB, name string) (yaml string) {
	t.Helper()

	dir := t.TempDir()
	if err := os.Mkdir(filepath.Join(dir, "tokens"), 0o700); err != nil {
		t.Fatal(err)
	}

	for file, text := range map[string]string{
		"softhsm2.conf": "directories.tokendir = " + filepath.Join(dir, "tokens") + "\nobjectstore.backend = file\nlog.level = ERROR\n",
		"pin":           "user-4711\n", "so-pin": "so-4711\n",
	} {
		if err := os.WriteFile(filepath.Join(dir, file), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	cmd := exec.Command("softhsm2-util", "--init-token", "--free", "--label", name, "--pin", "user-4711", "--so-pin", "so-4711")
	cmd.Env = append(os.Environ(), "SOFTHSM2_CONF="+filepath.Join(dir, "softhsm2.conf"))
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("softhsm2-util: %v\n%s", err, out)
	}

	return fmt.Sprintf(
		"    - name: %s\n      module: %s\n      token: %s\n      pin: file:%s/pin\n      so_pin: file:%s/so-pin\n"+
			"      copied_elsewhere: true\n      env: {SOFTHSM2_CONF: %s/softhsm2.conf}\n", name, SoftHSMModule, name, dir, dir, dir)
}

// OnDevices is a production CA whose member "one" is a device.
type OnDevices struct {
	*Production
	Hsm    Device
	Others string // further entries of hsm.members
	S      *Site
}

func NewOnDevices(t *testing.T) *OnDevices {
	dir, err := os.MkdirTemp("", "device-") // the path of a socket is short
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	return &OnDevices{Production: &Production{
		T: t, Dir: dir, Bin: program.Chancery, Database: "sqlite:" + filepath.Join(dir, "chancery.db"), HTTPS: ports.Addr(t),
		HTTP:      ports.Addr(t),
		Challenge: ports.Free(t),
	}}
}

func (p *OnDevices) Reconfigure() { p.ConfigureHSMs(p.Hsm.HSM("one") + p.Others) }

// Start starts the server and gets a certificate.
func (p *OnDevices) Start() {
	p.T.Helper()
	p.Reconfigure()
	p.S = p.Serve()
	p.Write("root.pem", program.Must(p.T, nil, "curl", "-s", "http://"+p.HTTP+"/roots.pem"))
	p.Certificate("started")
}

// Certificate gets one, named after what has just happened.
func (p *OnDevices) Certificate(after string) {
	p.T.Helper()
	if _, err := p.S.Issue(p.S.Client(), p.S.Token(), after+".example.lab"); err != nil {
		p.T.Fatalf("issuing a certificate for %s.example.lab: %v", after, err)
	}
}

// Try runs a command against the server, whatever comes of it.
func (p *OnDevices) Try(args ...string) (out string, code int) {
	p.T.Helper()
	at := []string{
		"--server", p.S.URL(""), "--roots", filepath.Join(p.Dir, "root.pem"), "--token-file", filepath.Join(p.Dir, "admin.token"),
	}
	return program.RunInTurn(p.T, p.Bin, slices.Concat(args, at)...)
}

// Run runs a command against the server and expects an exit code.
func (p *OnDevices) Run(want int, args ...string) string {
	p.T.Helper()
	out, code := p.Try(args...)
	if code != want {
		p.T.Fatalf("%v: exit code %d, want %d\n%s", args, code, want, out)
	}
	return out
}

// Says is run, and expects a text too.
func (p *OnDevices) Says(want int, text string, args ...string) {
	p.T.Helper()
	if out := p.Run(want, args...); !strings.Contains(out, text) {
		p.T.Errorf("%v does not say %q:\n%s", args, text, out)
	}
}

func (p *OnDevices) Get(path string, into any) {
	p.T.Helper()
	client := p.S.Client()
	defer client.CloseIdleConnections()
	if _, err := p.S.API(client, p.S.Token(), "GET", "/api/v1/"+path, nil, into); err != nil {
		p.T.Fatal(err)
	}
}

func (p *OnDevices) Key(name string) (k hsmapi.Key) {
	p.T.Helper()
	p.Get("keys/"+name, &k)
	return k
}

// Outcome is how a request to the officers has ended.
type Outcome struct{ ID, State, Reason string }

// Decide has both officers approve what a command asks for, and waits for the outcome.
func (p *OnDevices) Decide(args ...string) Outcome {
	p.T.Helper()
	return p.Approve(p.Ask(args...))
}

// Ask runs a command that submits a request, and returns the request's ID.
func (p *OnDevices) Ask(args ...string) string {
	p.T.Helper()
	var asked struct{ ID string }
	if err := json.Unmarshal([]byte(LastObject(p.Run(5, append(args, "--json")...))), &asked); err != nil {
		p.T.Fatal(err)
	}
	return asked.ID
}

// Vote has both officers approve a request.
func (p *OnDevices) Vote(id string) {
	p.T.Helper()
	p.S.vote(p.T, id, p.Dir, "alice", "bob")
}

// Approve has both officers approve a request, and waits for the outcome.
func (p *OnDevices) Approve(id string) Outcome {
	p.T.Helper()
	shown := Outcome{ID: id}
	p.Vote(id)
	await.Until(p.T, "the proposal has ended", func() bool {
		p.Get("approvals/"+shown.ID, &shown)
		return shown.State == "done" || shown.State == "failed"
	})
	return shown
}

// Act is decide for what must succeed. It returns the request's ID.
func (p *OnDevices) Act(args ...string) string {
	p.T.Helper()
	shown := p.Decide(args...)
	if shown.State != "done" {
		p.T.Fatalf("the request of %v is %s, want done: %s", args, shown.State, shown.Reason)
	}
	return shown.ID
}

// VerifyAll checks the tokens, the tables, and the ledger with both verifiers.
func (p *OnDevices) VerifyAll() {
	p.T.Helper()
	if out := p.Run(0, "hsm", "check"); strings.Contains(out, "not up") {
		p.T.Errorf("hsm check:\n%s", out)
	}
	expectProtected(p.T, p.Bin, "--config", p.Config)
	export := filepath.Join(p.Dir, "export")
	program.Must(p.T, nil, p.Bin, "audit", "export", "--config", p.Config, "--out", export)
	program.VerifyExport(p.T, 0, "--signatures", export)
}

const (
	AsNative   = "**usable, with keys that are not copied"
	NativeYAML = "      replication: native\n"
)

// Played returns a device that the fault module plays. Its settings name no replication: the profile supplies that.
func Played(as lookalike.Device, pinPrefix string) func(testing.TB, string) Device {
	return func(t testing.TB, dir string) Device {
		SoftHSM(t, dir, "played")
		d := Device{
			Token: "played", Pin: SecretFile(t, dir, "pin", pinPrefix+"user-pin"), Ctl: hsmfault.New(t, filepath.Join(dir, "control")),
		}
		d.Module, d.Env = as.Play(t, d.Ctl)
		d.Env = append(d.Env, "SOFTHSM2_CONF="+filepath.Join(dir, "softhsm2.conf"))
		return d
	}
}

// PlainHSM returns a SoftHSM.
func PlainHSM(t testing.TB, dir string) Device {
	SoftHSM(t, dir, "plain")
	return Device{
		Module: SoftHSMModule, Token: "plain", Pin: SecretFile(t, dir, "pin", "user-pin"),
		Ceremony: "      so_pin: file:" + SecretFile(t, dir, "so-pin", "so-pin") + "\n",
		Env:      []string{"SOFTHSM2_CONF=" + filepath.Join(dir, "softhsm2.conf")},
	}
}

// SoftHSM makes a token with the user PIN "user-pin".
func SoftHSM(t testing.TB, dir, label string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Join(dir, "tokens"), 0o700); err != nil {
		t.Fatal(err)
	}
	conf := SecretFile(t, dir, "softhsm2.conf", "directories.tokendir = "+filepath.Join(dir, "tokens"))
	program.Must(t, []string{"SOFTHSM2_CONF=" + conf}, "softhsm2-util", "--init-token", "--free", "--label", label,
		"--pin", "user-pin", "--so-pin", "so-pin")
}

// SecretFile writes a line that only we can read.
func SecretFile(t testing.TB, dir, name, text string) string {
	t.Helper()
	path := filepath.Join(dir, name)
	if err := os.WriteFile(path, []byte(text+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// Counted is a CA whose tokens keep an account of their own.
type Counted struct {
	*Site
	hsms     []string
	Controls map[string]*hsmfault.Control
}

// NewCounted makes one with that text in its configuration besides.
func NewCounted(t testing.TB, more string, perMember func(member string) string) *Counted {
	t.Helper()

	c := &Counted{Site: New(t), hsms: []string{"alpha", "beta"}, Controls: map[string]*hsmfault.Control{}}
	module, dir := hsmfault.Build(t), t.TempDir()
	var text strings.Builder
	text.WriteString(more + "hsm:\n  members:\n")
	for _, m := range c.hsms {
		c.Controls[m] = hsmfault.New(t, filepath.Join(dir, m+".control"))
		home := filepath.Join(c.Dir, "hsm", m)
		text.WriteString(fmt.Sprintf(
			"    - name: %s\n      module: %s\n      token: chancery-dev-%s\n      pin: file:%s/pin\n      so_pin: file:%s/so-pin\n"+
				"%s      env:\n        SOFTHSM2_CONF: %s/softhsm2.conf\n",
			m, module, m, home, home, perMember(m), home))
		for _, e := range c.Controls[m].Env() {
			k, v, _ := strings.Cut(e, "=")
			text.WriteString("        " + k + ": " + v + "\n")
		}
	}

	c.Overlay(text.String())
	return c
}
