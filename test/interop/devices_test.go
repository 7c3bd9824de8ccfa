package interop

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"chancery/test/fake/hsmfault"
	"chancery/test/fake/lookalike"
	"chancery/test/fake/smartcard"
	"chancery/test/fake/yubihsm"
	"chancery/test/kit/await"
	"chancery/test/kit/ports"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
	"chancery/test/kit/tier"
)

// devices are those that Debian has and those that can be played, each with what "chancery hsm qualify" says of it.
var devices = []struct {
	name, verdict string
	make          func(t testing.TB, dir string) site.Device
	profile       []string // some lines of its profile
	givenUp       string   // by the root's key
}{
	{"cloudhsm", site.AsNative, site.Played(lookalike.CloudHSM, "causer:"), []string{
		"kind: AWS CloudHSM", "refuses_private: ALLOWED_MECHANISMS, SIGN_RECOVER, SUBJECT",
		"refuses_public: PRIVATE, SUBJECT", "new_keys: late",
	}, "ALLOWED_MECHANISMS, SIGN_RECOVER, SUBJECT"},
	{"yubihsm", site.AsNative, site.Played(lookalike.YubiHSM, "0001"), yubiProfile("SUBJECT"),
		"ALLOWED_MECHANISMS, SUBJECT, WRAP_WITH_TRUSTED"},
	{"yubico", site.AsNative, yubico, yubiProfile("SUBJECT, MODIFIABLE"), "ALLOWED_MECHANISMS, SUBJECT, WRAP_WITH_TRUSTED"},
	{"nshield", site.AsNative, site.Played(lookalike.NShield, ""), []string{"kind: Entrust nShield", "new_keys: after a restart"}, ""},
	{"google", site.AsNative, site.Played(lookalike.GoogleKMS, ""), []string{"ignores: PRIVATE, SUBJECT", "serial: shared"},
		"PRIVATE, SUBJECT"},
	{"smart card", site.AsNative, card, []string{"kind: smart card", "token_objects_only: true"}, "MODIFIABLE, SUBJECT"},
	{"tpm", site.AsNative, tpm, []string{"kind: TPM 2.0", "new_keys: after a restart", "serial: shared",
		"refuses_public: ENCRYPT, VERIFY"}, ""},
	{"opencryptoki", site.AsNative, openCryptoki, []string{"kind: openCryptoki", "serial: none", "new_keys: at once"}, ""},
	{"nss", "**not usable**", nss, []string{"kind: NSS"}, ""},
	{"nss-foreign", "**not usable**", newerNSS, []string{"kind: NSS"}, ""},
	{"p11-kit", site.AsNative, remoteHSM, []string{"kind: p11-kit", "serial: own"}, ""},
	{"without a serial number", site.AsNative, nameless, []string{"serial: none", "ivs: caller"}, ""},
}

// cannotSeal are those that hold no encryption keys.
var cannotSeal = []string{"google", "smart card", "tpm"}

func yubiProfile(ignores string) []string {
	return []string{
		"refuses_private: ALLOWED_MECHANISMS, WRAP_WITH_TRUSTED", "refuses_public: SUBJECT", "ignores: " + ignores, "sessions: 16",
	}
}

// TestDevices takes each of them from an initialized token through the life of a CA. Every stage ends with a certificate.
func TestDevices(t *testing.T) {
	tier.Real(t)

	for _, d := range devices {
		t.Run(d.name, func(t *testing.T) {
			t.Parallel()

			p := site.NewOnDevices(t)
			p.Hsm = d.make(t, filepath.Join(p.Dir, "hsm"))
			p.Bin = p.Hsm.Program(t, program.Chancery)
			p.ConfigureHSMs(p.Hsm.HSM("one"))
			qualifyDevice(p, d.verdict, d.profile)
			p.ConfigureHSMs(p.Hsm.HSM("one") + p.Hsm.Ceremony)
			p.Init()
			p.Start()
			if got := p.Key("root").Attributes[0].GivenUp; strings.Join(got, ", ") != d.givenUp {
				t.Errorf("the root's key gave up %q, want %q", got, d.givenUp)
			}

			checkEncryption(p, !slices.Contains(cannotSeal, d.name))
			checkNewAndLostKeys(p)
			checkThrottlingAndOutage(p)
			addSoftHSM(p)
			p.VerifyAll()
		})
	}
}

// card returns the stand-in for a SmartCard-HSM behind OpenSC.
func card(t testing.TB, dir string) site.Device {
	site.SoftHSM(t, dir, "card")
	ctl := hsmfault.New(t, filepath.Join(dir, "control"))
	c := smartcard.Play(t, ctl)
	return site.Device{
		Module: c.Module, Token: "card", Pin: site.SecretFile(t, dir, "pin", "user-pin"), Ctl: ctl,
		Env: append(c.Env, "SOFTHSM2_CONF="+filepath.Join(dir, "softhsm2.conf")),
	}
}

// yubico returns Yubico's own module before a simulated device.
func yubico(t testing.TB, _ string) site.Device {
	dir := t.TempDir()
	return site.Device{
		Module: library(t, "/usr/lib/*/pkcs11/yubihsm_pkcs11.so", "yubihsm-pkcs11 (Debian 13)"), Token: "YubiHSM",
		Pin: site.SecretFile(t, dir, "pin", yubihsm.PIN),
		Env: []string{"YUBIHSM_PKCS11_CONF=" + site.SecretFile(t, dir, "conf", "connector = "+yubihsm.Start(t))},
	}
}

// openCryptokiSOPIN is the SO PIN of a new software token.
const openCryptokiSOPIN = "87654321"

// openCryptoki returns the software token of the machine's own package.
func openCryptoki(t testing.TB, _ string) site.Device {
	installed(t, "p11sak", "opencryptoki (Debian 13)") // the version without it has no elliptic curves either
	return openCryptokiIn(t, "", "")
}

// openCryptokiIn returns the software token of the package below root. Its paths, user and group are fixed, so the daemon runs in
// namespaces where they are ours. prepare is a shell command that puts the package in place there.
func openCryptokiIn(t testing.TB, root, prepare string) site.Device {
	program.NeedNamespaces(t, "--ipc")
	dir := t.TempDir()
	d := site.Device{
		Module: filepath.Join(dir, "libopencryptoki.so.0"), Token: "soft", More: site.NativeYAML,
		Pin: site.SecretFile(t, dir, "pin", "user-pin"),
	}

	// A copy of our own: in the namespace, root's files seem to belong to a stranger.
	program.Must(t, nil, "install", library(t, root+"/usr/lib/*/opencryptoki/libopencryptoki.so.0", "opencryptoki"), d.Module)
	daemon(t, []string{"DIR=" + dir}, "", "unshare", "--map-root-user", "--mount", "--ipc", "sh", "-euc", prepare+`
		cd "$DIR"
		mkdir -p etc/opencryptoki lib/opencryptoki # mount points, which a machine without the package lacks
		[ -d /etc/opencryptoki ] || mount -t overlay -o "lowerdir=$DIR/etc:/etc" overlay /etc
		[ -d /var/lib/opencryptoki ] || mount --bind lib /var/lib
		printf 'root:x:0:0::/:/bin/sh\npkcsslotd:x:1:0::/:/bin/sh\n' >passwd; mount --bind passwd /etc/passwd
		echo pkcs11:x:0:root >group; mount --bind group /etc/group
		for d in /run /dev/shm /etc/opencryptoki /var/lib/opencryptoki; do mount -t tmpfs none $d; done
		mkdir -p -m 770 /run/opencryptoki /run/lock/opencryptoki /var/lib/opencryptoki/swtok/TOK_OBJ
		printf 'version opencryptoki-3.23\ndisable-event-support\nslot 3\n{\nstdll = libpkcs11_sw.so\ntokversion = 3.12\n}\n' \
			>/etc/opencryptoki/opencryptoki.conf
		echo 'version strength-0' >/etc/opencryptoki/strength.conf; chmod 640 /etc/opencryptoki/strength.conf
		unshare --map-user=1 --map-group=0 /usr/sbin/pkcsslotd >log 2>&1 || { cat log; echo 0 >pid; exit; }
		until [ -s /run/opencryptoki/pkcsslotd.pid ]; do sleep 0.1; done
		printf 'root:x:0:0::/:/bin/sh\npkcsslotd:x:0:0::/:/bin/sh\n' >passwd # the same user, as the library sees it
		sleep infinity &
		trap 'kill $! $(cat /run/opencryptoki/pkcsslotd.pid)' TERM
		echo $$ >pid
		wait`)

	await.Until(t, "pkcsslotd has started", func() bool {
		pid, _ := os.ReadFile(filepath.Join(dir, "pid"))
		d.Enter = "nsenter --user --mount --ipc --preserve-credentials --target " + strings.TrimSpace(string(pid))
		return len(pid) > 0
	})

	tool, at := d.Program(t, "pkcs11-tool"), []string{"--module", d.Module, "--slot", "3", "--so-pin", openCryptokiSOPIN}
	program.Must(t, nil, tool, append(at, "--init-token", "--label", d.Token)...)
	program.Must(t, nil, tool, append(at, "--login", "--login-type", "so", "--init-pin", "--new-pin", "user-pin")...)
	return d
}

// tpm returns a TPM in software with its resource manager, on a bus of its own.
func tpm(t testing.TB, dir string) site.Device {
	library(t, "/usr/lib/*/libtpm2_pkcs11.so.1", "libtpm2-pkcs11-1")
	for name, from := range map[string]string{
		"swtpm": "swtpm", "dbus-daemon": "dbus-daemon", "tpm2_getrandom": "tpm2-tools", "tpm2_ptool": "libtpm2-pkcs11-tools",
	} {
		installed(t, name, from)
	}

	manager := installed(t, "tpm2-abrmd", "tpm2-abrmd")
	for _, sub := range []string{"state", "store"} {
		if err := os.MkdirAll(filepath.Join(dir, sub), 0o700); err != nil {
			t.Fatal(err)
		}
	}

	bus := "unix:path=" + filepath.Join(dir, "bus")
	port := ports.Range(t, 2) // the library looks for the control port beside the other
	control := port + 1
	env := []string{
		"DBUS_SESSION_BUS_ADDRESS=" + bus, "TPM2_PKCS11_TCTI=tabrmd:bus_type=session", "TPM2TOOLS_TCTI=tabrmd:bus_type=session",
		"TPM2_PKCS11_STORE=" + filepath.Join(dir, "store"),
	}
	daemon(t, env, "unix="+filepath.Join(dir, "bus"), "dbus-daemon", "--session", "--nofork", "--address="+bus)
	daemon(t, env, fmt.Sprintf("tcp=127.0.0.1:%d", control),
		"swtpm", "socket", "--tpm2", "--server", fmt.Sprintf("type=tcp,port=%d,bindaddr=127.0.0.1", port),
		"--ctrl", fmt.Sprintf("type=tcp,port=%d,bindaddr=127.0.0.1", control), "--tpmstate", "dir="+filepath.Join(dir, "state"),
		"--flags", "not-need-init,startup-clear")

	args := []string{"--session", fmt.Sprintf("--tcti=swtpm:host=127.0.0.1,port=%d", port)}
	if os.Getuid() == 0 {
		args = append(args, "--allow-root")
	}

	daemon(t, env, "", manager, args...)
	await.Until(t, "the TPM's resource manager answers", func() bool {
		_, code := program.Run(t, env, "tpm2_getrandom", "--hex", "4")
		return code == 0
	})

	program.Must(t, env, "tpm2_ptool", "init", "--path", filepath.Join(dir, "store"))
	program.Must(t, env, "tpm2_ptool", "addtoken", "--pid=1", "--label=chip", "--sopin=so-pin", "--userpin=user-pin", "--path",
		filepath.Join(dir, "store"))
	return site.Device{
		Module: library(t, "/usr/lib/*/libtpm2_pkcs11.so.1", "libtpm2-pkcs11-1"), Token: "chip",
		Pin:  site.SecretFile(t, dir, "pin", "user-pin"),
		More: site.NativeYAML, Env: env,
	}
}

// nss returns a database of NSS, whose protections an operator has to renounce.
func nss(t testing.TB, dir string) site.Device {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	pin := site.SecretFile(t, dir, "pin", "user-pin")
	program.Must(t, nil, installed(t, "certutil", "libnss3-tools"), "-N", "-d", "sql:"+dir, "-f", pin)
	return site.Device{
		Module: library(t, "/usr/lib/*/libsoftokn3.so", "libnss3"), Token: "NSS Certificate DB", Pin: pin,
		More:     "      weak_unwrap: true\n",
		Reserved: "configdir='sql:" + dir + "' certPrefix='' keyPrefix='' secmod='secmod.db'",
	}
}

// newerNSS is that of make test-all: it lists Ed25519, which does not work there.
func newerNSS(t testing.TB, dir string) site.Device {
	path := program.ForeignLibrary("libsoftokn3.so")
	if path == "" {
		t.Skip("there is no other NSS in PATH; make test-all has one")
	}
	d := nss(t, dir)
	d.Module = path
	return d
}

// remoteHSM returns a SoftHSM on another machine, as far as the module knows: p11-kit carries the calls there.
func remoteHSM(t testing.TB, dir string) site.Device {
	site.SoftHSM(t, dir, "far")
	socket := filepath.Join(dir, "socket")
	daemon(t, []string{"SOFTHSM2_CONF=" + filepath.Join(dir, "softhsm2.conf")}, "unix="+socket, installed(t, "p11-kit", "p11-kit"),
		"server", "-f", "-n", socket, "--provider", "/usr/lib/softhsm/libsofthsm2.so", "pkcs11:token=far")
	return site.Device{
		Module: library(t, "/usr/lib/*/pkcs11/p11-kit-client.so", "p11-kit-modules"), Token: "far",
		Pin:      site.SecretFile(t, dir, "pin", "user-pin"),
		Ceremony: "      so_pin: file:" + site.SecretFile(t, dir, "so-pin", "so-pin") + "\n",
		Env:      []string{"P11_KIT_SERVER_ADDRESS=unix:path=" + socket},
	}
}

// nameless returns a SoftHSM that shows no serial number, as openCryptoki's software token.
func nameless(t testing.TB, dir string) site.Device {
	site.SoftHSM(t, dir, "nameless")
	ctl := hsmfault.New(t, filepath.Join(dir, "control"))
	ctl.SetSerial(" ")
	return site.Device{Ctl: ctl, Module: hsmfault.Build(t), Token: "nameless", Pin: site.SecretFile(t, dir, "pin", "user-pin"),
		Ceremony: "      so_pin: file:" + site.SecretFile(t, dir, "so-pin", "so-pin") + "\n",
		Env:      append(ctl.Env(), "SOFTHSM2_CONF="+filepath.Join(dir, "softhsm2.conf"))}
}

// daemon runs a program until the end of the test, and waits until it answers at an address.
func daemon(t testing.TB, env []string, ready, name string, args ...string) {
	t.Helper()

	log := &program.Output{}
	cmd := exec.Command(name, args...)
	cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), env...), log, log
	if err := cmd.Start(); err != nil {
		t.Skipf("%s does not start: %v", name, err)
	}

	t.Cleanup(func() {
		_ = cmd.Process.Signal(syscall.SIGTERM)
		_ = cmd.Wait()
		if t.Failed() {
			t.Logf("%s said: %s", name, program.Tail(log.String(), 2000))
		}
	})

	if network, addr, ok := strings.Cut(ready, "="); ok {
		await.Until(t, name+" answers", func() bool {
			c, err := net.Dial(network, addr)
			if err == nil {
				c.Close()
			}
			return err == nil
		})
	}
}

// installed finds a program, also where ordinary users do not look.
func installed(t testing.TB, name, from string) string {
	t.Helper()
	for _, path := range []string{name, "/usr/sbin/" + name} {
		if found, err := exec.LookPath(path); err == nil {
			return found
		}
	}
	t.Skipf("there is no %s; apt-get install %s", name, from)
	return ""
}

// library finds a library that a package of Debian has.
func library(t testing.TB, pattern, from string) string {
	t.Helper()
	found, err := filepath.Glob(pattern)
	if len(found) == 0 { // Debian 13 has moved some modules
		found, err = filepath.Glob(filepath.Join(filepath.Dir(pattern), "pkcs11", filepath.Base(pattern)))
	}
	if err != nil || len(found) == 0 {
		t.Skipf("there is no %s; apt-get install %s", pattern, from)
	}
	return found[0]
}
