package interop

import (
	"encoding/hex"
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
	"chancery/hsmstore/hsmapi"
	"chancery/test/fake/hsmfault"
	"chancery/test/fake/lookalike"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
)

// awaitHSMState waits until the HSM named one is in a state, and returns its status.
func awaitHSMState(p *site.OnDevices, state hsmstore.State) (m hsmapi.HSM) {
	p.T.Helper()
	await.Until(p.T, "the HSM is "+string(state), func() bool {
		m = hsmapi.HSM{}
		p.Get("hsm/members/one", &m)
		return m.State == state
	})
	return m
}

// qualifyDevice runs hsm qualify, and configures the HSM with the profile that it writes.
func qualifyDevice(p *site.OnDevices, verdict string, lines []string) {
	t := p.T
	t.Helper()

	report, path := filepath.Join(p.Dir, "report.md"), filepath.Join(p.Dir, "profile.json")
	out, code := program.Run(t, nil, p.Bin, "hsm", "qualify", "--config", p.Config, "--hsm", "one", "--out", report, "--profile", path,
		"--algorithms", "P-384,P-521,Ed25519,RSA-2048,AES-256,HMAC-256", "--timeout", "2m")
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

	p.Hsm.More += "      profile: " + path + "\n"
	p.Reconfigure()
	if out := program.Must(t, nil, p.Bin, "doctor", "--config", p.Config, "--timeout", "2m"); !strings.Contains(out,
		" 0 private and secret keys") {
		t.Errorf("the qualification left keys behind:\n%s", out)
	}
}

// checkEncryption encrypts a file and derives an AWS credential. If the device cannot, the key is refused before the vote.
func checkEncryption(p *site.OnDevices, possible bool) {
	if !possible {
		p.Says(1, "the device has no HMAC-256 keys", "key", "create", "orders", "--purpose", "sealing")
		return
	}

	p.Act("key", "create", "orders", "--purpose", "sealing", "--hsm", "one")
	p.Act("key", "create", "aws-access", "--purpose", "secret", "--hsm", "one")
	at := func(name string) string { return filepath.Join(p.Dir, name) }
	p.Run(0, "service-account", "create", "app", "--role", "sealer,key=orders", "--role", "opener,key=orders", "--out", at("app.token"))
	if err := os.MkdirAll(at("policies/sealing"), 0o700); err != nil {
		p.T.Fatal(err)
	}

	site.SecretFile(p.T, at("policies/sealing"), "orders.json", `{"vendor_backup": true, "openers": ["machine:app/admin-token"]}`)
	p.Act("apply", "-f", at("policies"))

	asApp := func(args ...string) string {
		args = append(args, "--server", p.S.URL(""), "--roots", at("root.pem"), "--token-file", at("app.token"))
		return program.Must(p.T, nil, p.Bin, args...)
	}
	asApp("encrypt", site.SecretFile(p.T, p.Dir, "order", "two crates"), "--key", "orders")
	expect.Contains(p.T, "the decrypted file", asApp("decrypt", at("order.sealed"), "--out", "-"), "two crates")
	if out := asApp("service-account", "aws-key"); !strings.Contains(out, "CHANCERY") {
		p.T.Errorf("the access key: %s", out)
	}
}

// checkNewAndLostKeys creates and destroys a key beside the running worker. Then another tool deletes a key, and the server
// restarts with the device behind the fault module.
func checkNewAndLostKeys(p *site.OnDevices) {
	t, d := p.T, &p.Hsm
	p.Act("key", "create", "papers.v1", "--purpose", "document", "--algorithm", "P-256")
	p.Act("key", "destroy", "papers.v1")
	p.Run(0, "hsm", "check")
	id := p.Key("document").ID
	which := []string{"--id", id}
	if raw, _ := hex.DecodeString(id); hsmdevice.VendorOf(d.Module, "", "").Catalogue != nil {
		which = []string{"--label", hsmdevice.PackLabel("document", "document", raw)}
	}

	p.S.Stop()
	pin, err := os.ReadFile(d.Pin)
	if err != nil {
		t.Fatal(err)
	}

	if d.Reserved != "" { // pkcs11-tool cannot open NSS
		program.Must(t, nil, "certutil", "-F", "-d", "sql:"+filepath.Dir(d.Pin), "-f", d.Pin, "-k", id)
	} else {
		program.Must(t, d.Env, d.Program(t, "pkcs11-tool"), append(which, "--module", d.Module, "--token-label", d.Token, "--login",
			"--pin", strings.TrimSpace(string(pin)), "--delete-object", "--type", "privkey")...)
	}

	if d.Ctl == nil {
		d.Ctl = hsmfault.New(t, filepath.Join(p.Dir, "control"))
		d.Ctl.Delegate(d.Module)
		d.Module, d.Env = lookalike.Named(t, d.Module), append(d.Env, d.Ctl.Env()...)
	}

	p.Start()
	p.Says(7, "document on one", "hsm", "check")
	p.Act("key", "destroy", "document")
	p.Certificate("lost-key")
}

// checkThrottlingAndOutage makes the device unavailable. An HSM with native replication is also throttled, shows a new key late, and
// returns as replacement hardware.
func checkThrottlingAndOutage(p *site.OnDevices) {
	ctl := p.Hsm.Ctl
	native := awaitHSMState(p, hsmstore.Up).Replication == hsmstore.ReplicateNative
	if native {
		ctl.SetInvisible(300 * time.Millisecond)
		p.Act("key", "create", "late", "--purpose", "document")
		ctl.SetInvisible(0)
		ctl.FailSign(pkcs11.CKR_FUNCTION_FAILED, 5)
		p.Certificate("throttled")

		if awaitHSMState(p, hsmstore.Up).Profile.Kind == "Google Cloud KMS" {
			checkGoogleQuotaAndOutage(p)
		}
	}

	ctl.SetAbsent(true)
	if m := awaitHSMState(p, hsmstore.Down); m.Why == "" || !strings.Contains(m.Remedy, "chancery doctor --hsm one") {
		p.T.Errorf("the HSM without its token = %+v, want a reason and a remedy", m)
	}
	p.Says(6, "not up", "hsm", "check")

	replacement := ""
	if native {
		replacement = "SPARE-1"
		ctl.SetSerial(replacement)
		p.Hsm.More += "      replacement_serial: " + replacement + "\n"
		p.Reconfigure()
	}

	ctl.SetAbsent(false)
	if m := awaitHSMState(p, hsmstore.Up); m.Replacement != replacement {
		p.T.Errorf("replaced by %q, want %q", m.Replacement, replacement)
	}
	p.Certificate("back")
}

// checkGoogleQuotaAndOutage fails signatures with the code that Google's module returns both for an exceeded quota and for an outage.
func checkGoogleQuotaAndOutage(p *site.OnDevices) {
	ctl := p.Hsm.Ctl
	before := p.S.Workers()
	overQuota := func() {
		ctl.FailSign(pkcs11.CKR_DEVICE_ERROR, 5)
		p.Certificate("over-quota")
	}

	// The pause is longer than a worker accepts errors without a signature in between.
	overQuota()
	time.Sleep(11 * time.Second)
	overQuota()
	if after := p.S.Workers(); !slices.Equal(before, after) {
		p.T.Errorf("the worker was restarted: %v, then %v", before, after)
	}

	// Without the service, the module cannot be initialized either.
	ctl.Fail(hsmfault.Initialize, pkcs11.CKR_DEVICE_ERROR, hsmfault.Always)
	ctl.FailSign(pkcs11.CKR_DEVICE_ERROR, hsmfault.Always)
	if _, err := p.S.Issue(p.S.Client(), p.S.Token(), "outage.example.lab"); err == nil {
		p.T.Error("a certificate was issued although no signature succeeds")
	}
	expect.Contains(p.T, "why the HSM is down", awaitHSMState(p, hsmstore.Down).Why, "CKR_DEVICE_ERROR")

	ctl.Heal(hsmfault.Initialize)
	ctl.Heal(hsmfault.Sign)
	awaitHSMState(p, hsmstore.Up)
}

// addSoftHSM adds an HSM of another kind, which signs with its own keys.
func addSoftHSM(p *site.OnDevices) {
	two := site.PlainHSM(p.T, filepath.Join(p.Dir, "two"))
	if p.Hsm.Enter != "" { // in a user namespace, root's files look like a stranger's
		two.Module = filepath.Join(p.Dir, "libsofthsm2.so")
		program.Must(p.T, nil, "install", site.SoftHSMModule, two.Module)
	}

	p.Others = two.HSM("two") + site.NativeYAML
	if awaitHSMState(p, hsmstore.Up).Replication == hsmstore.ReplicateNative {
		p.Others = two.HSM("two") + two.Ceremony
	}

	p.Reconfigure()
	p.Act("hsm", "add", "two")
	if k := p.Key("checkpoint-two"); !slices.Equal(k.Ready, []string{"two"}) {
		p.T.Errorf("the new HSM's checkpoint key = %+v, want it ready on two", k)
	}
	p.Certificate("joined")
}

// A CA is created on two devices that have the same serial number, no P-384 and no profile files.
func TestInitOnSmallTwins(t *testing.T) {
	t.Parallel()

	p := site.NewOnDevices(t)
	twin := func(label string) site.Device {
		d := site.Played(lookalike.Small, "")(t, filepath.Join(p.Dir, label))
		d.Ctl.SetSerial("0000000000000000")
		d.Ctl.SetLabel(label)
		d.Token, d.More = label, site.NativeYAML
		return d
	}

	p.Hsm, p.Others = twin("left"), twin("right").HSM("another")
	p.Reconfigure()
	if out := p.Init(); !regexp.MustCompile(`Key root +P-256 on one\n`).MatchString(out) {
		t.Errorf("init must report the key root on the HSM one:\n%s", out)
	}

	p.Start()
	p.Says(0, "0000000000000000/right", "hsm", "show", "another")
	if got := p.Key("root").Attributes[0].GivenUp; !slices.Equal(got, []string{"MODIFIABLE"}) {
		t.Errorf("the attributes that the root key lacks = %q, want MODIFIABLE", got)
	}
	p.Says(1, "the device has no P-384 keys", "key", "create", "large", "--algorithm", "P-384", "--hsm", "one")

	p.Others += twin("third").HSM("third")
	p.Reconfigure()
	p.Act("hsm", "add", "third")
	p.VerifyAll()
}
