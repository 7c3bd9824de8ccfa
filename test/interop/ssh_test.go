package interop

import (
	"encoding/json/v2"
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"chancery/sshca/sshapi"
	"chancery/test/kit/await"
	"chancery/test/kit/loopback"
	"chancery/test/kit/ports"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
	"chancery/test/kit/story"
	"chancery/test/kit/tier"
)

// sshPolicy takes the account, and what the names of the keys begin with. Certificates are backdated by five minutes, so those of
// these hosts are always due for renewal.
const sshPolicy = `{
	"users": {"key": "%[2]s-user", "roles": {
		"default": {"requesters": ["machine:jane/*"], "principals": [%[1]q]},
		"admins": {"requesters": ["machine:jane/*"], "principals": ["web-admins"]},
		"backup": {"requesters": ["machine:jane/*"], "principals": [%[1]q], "force_command": "echo forced"}}},
	"hosts": {"key": "%[2]s-host", "roles": {"default": {"principals": ["dns:*.example.internal"], "ttl": "5m"}}}}`

// TestOpenSSH has the real sshd and ssh do what docs/certificates/ssh.md says, configured with the lines that ssh setup prints.
func TestOpenSSH(whole *testing.T) {
	tier.Real(whole)
	needPrograms(whole, sshd, "ssh", "ssh-agent", "ssh-keygen")
	whole.Parallel()
	t := story.Of(whole)
	m := newSSHMachine(t)
	m.createCA("ssh", "P-256")

	t.Step("a host enrols and is trusted, and a user logs in with a signed key", func() {
		printed := m.do("setup")
		m.enrol()
		m.configure(printed)
		m.startServer()
		m.says(m.do("sign"), "\nhello\n")
		m.log.Await(t, "ID machine:jane/")
	})
	t.Step("a host is not trusted under another name", func() {
		m.fails("ssh -i .ssh/id_ed25519 -o HostKeyAlias=web2.example.internal web2.example.internal true", "name is not a listed principal")
	})
	t.Step("a user logs in through an agent", func() {
		m.start("ssh-agent", "-D", "-a", m.dir+"/agent").Await(t, "Agent pid")
		m.says(m.must("export SSH_AUTH_SOCK=~/agent\n"+m.block("login")), "ssh-agent: user certificate", "\nhello\n")
	})
	t.Step("a forced command replaces the user's", func() {
		m.newKey("backup", "--role backup")
		if out := m.must(sshWith("backup")); out != "forced\n" {
			t.Errorf("the server answers %q", out)
		}
	})
	t.Step("another principal is refused unless the account's file lists it", func() {
		m.newKey("admin", "--role admins")
		m.refuses("admin", "name is not a listed principal")
		m.do("principals")
		m.reload(m.serverConfig + m.block("principals-file"))
		m.admits("admin")
		m.refuses(".ssh/id_ed25519", "does not contain an authorized principal")
		m.reload(m.serverConfig)
	})
	t.Step("a revoked certificate is refused after the next update", func() {
		m.newKey("left", "")
		m.Command(0, "ssh", "revoke", m.dir+"/left-cert.pub")
		m.admits("left")
		m.update()
		m.refuses("left", "revoked by file")
		m.must("chancery ssh sign left.pub")
		m.admits("left")
	})
	t.Step("a revoked key is refused, and gets no other certificate", func() {
		m.newKey("stolen", "")
		m.Command(0, "ssh", "revoke", "--key", m.dir+"/stolen.pub")
		m.update()
		m.refuses("stolen", "revoked by file")
		m.fails("chancery ssh sign stolen.pub", "revoked")
	})
	t.Step("after a rotation both versions work until the first is retired", func() {
		m.Decided("key", "rotate", "ssh-user")
		m.Decided("key", "rotate", "ssh-host")
		m.newKey("rotated", "")
		m.fails(sshWith("rotated"), "Permission denied")
		m.update()
		m.admits("rotated")
		m.admits(".ssh/id_ed25519")
		if _, keys := m.Get(m.Client(), "/v1/ssh/public_key"); strings.Count(keys, "\n") != 2 {
			t.Errorf("Vault's API has these keys:\n%s", keys)
		}

		m.Decided("key", "retire", "ssh-user", "--version", "1")
		m.update()
		m.admits("rotated")
		m.fails(sshWith(".ssh/id_ed25519"), "Permission denied")
	})
	whole.Run("vault ssh logs in", m.vaultLogsIn) // not a step, as the story continues if it is skipped
	t.Step("a revoked host is refused with its renewals, and gets no other", func() {
		m.Command(0, "ssh", "revoke", m.dir+"/enrolled-cert.pub")
		m.fails(m.block("update"), "revoked")
		m.fails(sshWith("rotated"), "revoked by file")
	})
	t.Step("the keys of the CA can be RSA", func() {
		m.createCA("rsa", "RSA-3072")
		m.enrol()
		m.update()
		m.newKey("by-rsa", "")
		m.admits("by-rsa")
		m.log.Await(t, ") CA RSA ")
	})
	for _, block := range sshBlock.FindAllStringSubmatch(m.page, -1) {
		if !m.used[block[1]] {
			t.Errorf("no step runs the block %s of ssh.md", block[1])
		}
	}
}

const sshd = "/usr/sbin/sshd"

var sshBlock = regexp.MustCompile("(?ms)^```[a-z]+ ssh:([a-z-]+)\n(.*?)^```$")

// sshMachine is both the server web1.example.internal and its client. Its folder stands for /etc and for the home.
type sshMachine struct {
	*site.KMS
	dir, address   string
	account, token string
	env            []string
	here           *strings.Replacer // makes the page's text that of this machine
	page           string
	used           map[string]bool // its blocks

	serverConfig string
	log          *program.Output // of sshd
}

func newSSHMachine(t testing.TB) *sshMachine {
	m := &sshMachine{KMS: site.NewKMS(t, "", ""), address: ports.Addr(t), account: "jane", used: map[string]bool{}}
	if os.Getuid() != 0 {
		m.account = must1(user.Current()).Username
	}
	m.dir = must1(os.MkdirTemp("", "ssh")) // short enough for the agent's socket
	t.Cleanup(func() { os.RemoveAll(m.dir) })

	m.page = m.ReadFile("../../docs/certificates/ssh.md")
	m.here = strings.NewReplacer("https://ca.example.internal", m.URL(""), "/etc/", m.dir+"/", "jane", m.account, "deploy", m.account)
	m.token = m.Machine("jane", "enroller").Token
	m.env = []string{
		"HOME=" + m.dir, "XDG_CONFIG_HOME=" + m.dir, "SSH_AUTH_SOCK=",
		"PATH=" + m.dir + "/bin:" + filepath.Dir(program.Signer(t)) + ":" + os.Getenv("PATH"),
		"CHANCERY_URL=" + m.URL(""), "CHANCERY_ROOT=" + m.Dir + "/root.pem", "CHANCERY_TOKEN=" + m.token,
	}

	write(t, m.dir, "ssl/chancery-root.pem", []byte(m.Read("root.pem")))

	// ssh finds its usual files by the account's entry, not by HOME.
	write(t, m.dir, "bin/ssh", []byte("#!/bin/sh\nexec "+must1(exec.LookPath("ssh"))+` -F "$HOME/ssh_config" "$@"`))
	write(t, m.dir, "bin/systemctl", []byte("#!/bin/sh\nkill -HUP $(cat ~/sshd.pid)"))
	m.must("chmod +x bin/*; mkdir ssh .ssh; for key in ssh/ssh_host_ed25519_key .ssh/id_ed25519; do " + sshKeygen + "$key; done")
	return m
}

const sshKeygen = "ssh-keygen -q -t ed25519 -N '' -f "

func (m *sshMachine) createCA(keys, algorithm string) {
	m.Decided("connect", "default", "--for", "ssh", "--algorithm", algorithm,
		"--file", m.TempFile("ssh.json", fmt.Sprintf(sshPolicy, m.account, keys)))
}

// block returns a block of the page, as it is on this machine.
func (m *sshMachine) block(name string) string {
	m.T.Helper()
	for _, block := range sshBlock.FindAllStringSubmatch(m.page, -1) {
		if block[1] == name {
			m.used[name] = true
			return m.here.Replace(block[2])
		}
	}
	m.T.Fatalf("ssh.md has no block %q", name)
	return ""
}

func (m *sshMachine) shell(script string) (out string, code int) {
	m.T.Helper()
	return program.Run(m.T, m.env, "sh", "-ec", "cd\n"+script)
}

func (m *sshMachine) must(script string) string {
	m.T.Helper()
	return program.Must(m.T, m.env, "sh", "-ec", "cd\n"+script)
}

func (m *sshMachine) do(block string) string {
	m.T.Helper()
	return m.must(m.block(block))
}

func (m *sshMachine) says(out string, texts ...string) {
	m.T.Helper()
	for _, text := range texts {
		if !strings.Contains(out, text) {
			m.T.Errorf("%q is missing in:\n%s", text, out)
		}
	}
}

func (m *sshMachine) fails(script, why string) {
	m.T.Helper()
	out, code := m.shell(script)
	if code == 0 {
		m.T.Fatalf("%s: it succeeded:\n%s", script, out)
	}
	m.says(out, why)
}

func (m *sshMachine) newKey(name, flags string) {
	m.T.Helper()
	m.must(sshKeygen + name + "; chancery ssh sign " + name + ".pub " + flags)
}

func sshWith(key string) string { return "ssh -i " + key + " web1.example.internal echo hello" }

func (m *sshMachine) admits(key string) {
	m.T.Helper()
	m.says(m.must(sshWith(key)), "hello\n")
}

// refuses expects that a login fails, and that sshd logs why.
func (m *sshMachine) refuses(key, why string) {
	m.T.Helper()
	m.awaitLog(why, func() { m.fails(sshWith(key), "Permission denied") })
}

func (m *sshMachine) awaitLog(text string, cause func()) {
	m.T.Helper()
	before := len(m.log.String())
	cause()
	await.Until(m.T, "sshd logs "+text, func() bool { return strings.Contains(m.log.String()[before:], text) })
}

// enrol keeps a copy of the certificate, which renewals replace.
func (m *sshMachine) enrol() {
	m.T.Helper()
	var invitation struct {
		Password string `json:"password"`
	}
	m.Check(json.Unmarshal([]byte(m.Command(0, "ssh", "invite", "web1.example.internal", "--json")), &invitation))
	m.must("PASSWORD=" + invitation.Password + "\n" + m.block("enrol") + "cp ssh/ssh_host_ed25519_key-cert.pub enrolled-cert.pub")
}

const sshdListens = "Server listening"

// update runs the script of the timer, which renews the host's certificate each time.
func (m *sshMachine) update() {
	m.T.Helper()

	serial := func() uint64 {
		return must1(sshapi.ReadCertificate([]byte(m.ReadFile(m.dir + "/ssh/ssh_host_ed25519_key-cert.pub")))).Serial
	}
	before := serial()
	m.awaitLog(sshdListens, func() {
		m.do("update")
		if serial() == before {
			m.T.Fatal("the host's certificate was not renewed")
		}
	})
}

func (m *sshMachine) reload(config string) {
	m.T.Helper()
	write(m.T, m.dir, "sshd_config", []byte(config))
	m.awaitLog(sshdListens, func() { m.must("systemctl reload ssh") })
}

// clientConfig leads every name to the test's sshd, and keeps ssh away from the user's own files.
func (m *sshMachine) clientConfig() string {
	return "Hostname 127.0.0.1\nPort " + port(m.address)[1:] + "\nUser " + m.account + "\nHostKeyAlias web1.example.internal\n" +
		"BatchMode yes\nIdentityFile none\nUserKnownHostsFile none\n"
}

// configure writes the configurations of sshd and ssh, with the lines that ssh setup has printed.
func (m *sshMachine) configure(printed string) {
	m.T.Helper()

	below := func(heading string) string {
		_, lines, _ := strings.Cut(printed, heading)
		lines, _, _ = strings.Cut(lines, "\n\n")
		lines = strings.ReplaceAll(lines, " /etc/", " "+m.dir+"/") + "\n"
		m.says(m.here.Replace(m.page), heading+lines)
		return lines
	}

	m.serverConfig = "ListenAddress " + m.address + "\nHostKey " + m.dir + "/ssh/ssh_host_ed25519_key\nPidFile " + m.dir + "/sshd.pid\n" +
		"AuthenticationMethods publickey\nAuthorizedKeysFile none\nPermitUserRC no\nStrictModes no\nSetEnv HOME=" + m.dir + "\n" +
		below("# On servers, in sshd_config, before any Match:\n")
	write(m.T, m.dir, "sshd_config", []byte(m.serverConfig))
	write(m.T, m.dir, "ssh_config", []byte(m.clientConfig()+below("# On clients, in ssh_config:\n")+m.block("strict")))
}

func (m *sshMachine) startServer() {
	m.T.Helper()

	command := []string{sshd, "-D", "-e", "-f", m.dir + "/sshd_config"}
	if os.Getuid() == 0 {
		// sshd runs as an ordinary user here too, so it needs no /run/sshd and offers none of the machine's accounts.
		// Its one account is in a list that only it sees.
		program.NeedNamespaces(m.T)
		write(m.T, m.dir, "passwd", []byte(m.account+":*:65534:65534::"+m.dir+":/bin/sh\n"))
		m.must("chown -R 65534 .")
		const asUser = `mount --bind "$0" /etc/passwd; exec setpriv --reuid 65534 --regid 65534 --clear-groups "$@"`
		command = append([]string{"unshare", "--mount", "sh", "-ec", asUser, m.dir + "/passwd"}, command...)
	}

	m.log = m.start(command[0], command[1:]...)
	m.log.Await(m.T, sshdListens)
}

// start runs a program until the story ends.
func (m *sshMachine) start(name string, args ...string) *program.Output {
	m.T.Helper()

	log := &program.Output{}
	cmd := exec.Command(name, args...)
	cmd.Stdout = log
	cmd.Stderr = log
	m.Check(cmd.Start())

	m.T.Cleanup(func() {
		_ = cmd.Process.Kill() // it may have ended
		_ = cmd.Wait()
		if m.T.Failed() {
			m.T.Logf("%s:\n%s", name, program.Tail(log.String(), 6000))
		}
	})

	return log
}

// vaultLogsIn runs on a client of its own, which knows the host first by the files of ssh setup, and then only through Vault's API.
func (m *sshMachine) vaultLogsIn(t *testing.T) {
	with := strings.Replace(m.block("vault"), "web1.example.internal", "127.0.0.1", 1) // vault resolves the name itself
	without := strings.Replace(with, "-host-key-mount-point=ssh-host", "", 1)
	needPrograms(t, "vault")
	home := t.TempDir()
	write(t, home, "ssh_config", []byte(m.clientConfig()+"GlobalKnownHostsFile "+home+"/known_hosts\n"))

	out := loopback.Run(t, loopback.Script{
		Text: "mkdir .ssh; " + sshKeygen + ".ssh/id_ed25519; cp " + m.dir + "/ssh/chancery/known_hosts .\n" +
			without + "rm known_hosts\n" + with,
		Dir: home, Reach: []string{m.HTTPS, m.address},
		Env: []string{
			"PATH=" + m.dir + "/bin:" + os.Getenv("PATH"), "VAULT_ADDR=" + m.URL(""), "VAULT_CACERT=" + m.Dir + "/root.pem",
			"VAULT_TOKEN=" + m.token,
		},
	})

	if strings.Count(out, "hello\n") != 2 {
		t.Errorf("not both logins ran their command:\n%s", out)
	}
}
