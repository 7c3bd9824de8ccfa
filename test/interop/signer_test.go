package interop

import (
	"strings"
	"testing"

	"chancery/test/kit/await"
	"chancery/test/kit/expect"
	"chancery/test/kit/machine"
	"chancery/test/kit/manual"
	"chancery/test/kit/repo"
	"chancery/test/kit/story"
	"chancery/test/kit/tier"
)

const (
	signerPage  = "docs/operating/signer.md"
	upgradePage = "docs/operating/upgrade.md"
)

// mustRun runs a script that has to succeed on a machine, and returns what it printed.
func mustRun(t testing.TB, m *machine.Machine, script string) string {
	t.Helper()

	out, code := m.Run(script)
	if code != 0 {
		t.Fatalf("%s\nends with %d, want 0:\n%s", script, code, out)
	}
	return out
}

// mainPID returns the process of a unit, or 0 if it has none.
func mainPID(t testing.TB, m *machine.Machine, unit string) string {
	t.Helper()
	return strings.TrimSpace(mustRun(t, m, "sudo systemctl show --property MainPID --value "+unit))
}

// reinstall installs the package again, which runs the same scripts as an upgrade.
func reinstall(t testing.TB, m *machine.Machine) {
	t.Helper()
	mustRun(t, m, "sudo dpkg -i chancery.deb")
}

// awaitIssuing waits until the server has its workers, and has issued a certificate.
func awaitIssuing(t testing.TB, m *machine.Machine) {
	t.Helper()

	await.Until(t, "a certificate is issued", func() bool {
		_, code := m.Run(`chancery cert issue www.lab.internal --out "$(mktemp -d)/www"`)
		return code == 0
	})
}

// checkSeparated tries, as the server's user and outside its sandbox, what the signer is there to prevent.
func checkSeparated(t testing.TB, m *machine.Machine) {
	t.Helper()

	token := strings.TrimSpace(mustRun(t, m, "sudo find /var/lib/softhsm/tokens -mindepth 1 -type d -print -quit"))
	for _, attempt := range []string{
		"cat /etc/chancery/pins/alpha-pin",
		"ls /run/chancery-hsm/so-pins",
		"ls /var/lib/chancery-hsm/private",
		"touch /var/lib/chancery-hsm/journals/hsm-alpha.journal",
		"rm -f /var/lib/chancery-hsm/journals/hsm-alpha.journal",
		"rm -f /run/chancery-hsm/socket",
		"touch /etc/chancery/chancery.yaml",
		"ls " + token,
		"mv " + token + " /var/lib/softhsm/tokens/renamed",
		"mkdir /var/lib/softhsm/tokens/planted",
	} {
		out, _ := m.Run("sudo runuser -u chancery -- " + attempt)
		expect.Contains(t, "as the server's user, "+attempt, out, "Permission denied")
	}

	expect.Equal(t, "the server's credentials", mustRun(t, m, "sudo ls -A /etc/chancery/credentials"), "")
	expect.Equal(t, "the processes of the server's user", mustRun(t, m, "pgrep --count --uid chancery"), "1\n")
}

// TestSignerService follows the installation, and then treats its two services as an administrator and the package do.
func TestSignerService(whole *testing.T) {
	tier.Real(whole)
	whole.Parallel()

	m := machine.Boot(whole, []string{"ca.lab.internal"}, packageFile(whole))
	var reader manual.Reader
	follow(whole, m, &reader, installation)

	t := story.Of(whole)
	t.Step("its status is as the manual shows it", func() {
		_, shown, _ := strings.Cut(manual.Read(whole, signerPage), "```sh status\n")
		step := manual.Steps("```sh\n" + shown)[0]
		if err := reader.Check(step.Output, mustRun(t, m, step.Commands)); err != nil {
			t.Error(err)
		}
	})
	t.Step("the server's user reaches neither PINs nor tokens", func() { checkSeparated(t, m) })
	t.Step("the signer has no capabilities", func() {
		status := mustRun(t, m, "cat /proc/"+mainPID(t, m, "chancery-hsm")+"/status")
		expect.Contains(t, "the signer's process", status, "CapBnd:\t0000000000000000\n")
	})
	t.Step("either service restarts without the other", func() {
		for restarted, other := range map[string]string{"chancery": "chancery-hsm", "chancery-hsm": "chancery"} {
			before := mainPID(t, m, other)
			mustRun(t, m, "sudo systemctl restart "+restarted)
			awaitIssuing(t, m)
			expect.Equal(t, "the process of "+other, mainPID(t, m, other), before)
		}
	})
	t.Step("after a crash the signer returns, without the SO PINs", func() {
		before := mainPID(t, m, "chancery-hsm")
		mustRun(t, m, "sudo install -o chancery-hsm -m 600 /mnt/chancery-secrets/alpha-so-pin /run/chancery-hsm/so-pins/")
		mustRun(t, m, "sudo systemctl kill --kill-who main --signal KILL chancery-hsm")
		await.Until(t, "another signer is running", func() bool {
			now := mainPID(t, m, "chancery-hsm")
			return now != "0" && now != before
		})

		awaitIssuing(t, m)
		expect.Equal(t, "the SO PINs", mustRun(t, m, "sudo ls -A /run/chancery-hsm/so-pins"), "")
	})
	t.Step("a rejected PIN is tried again once it is corrected", func() {
		mustRun(t, m, "sudo cp /etc/chancery/pins/alpha-pin right; echo wrong-pin | sudo tee /etc/chancery/pins/alpha-pin")
		m.Run("sudo systemctl restart chancery chancery-hsm")
		ended := mustRun(t, m, "sudo systemctl show --property ExecMainStatus --value chancery")
		expect.Equal(t, "the server's exit code", ended, "6\n")

		mustRun(t, m, "sudo cp right /etc/chancery/pins/alpha-pin; sudo systemctl restart chancery chancery-hsm")
		awaitIssuing(t, m)
	})
	t.Step("the server does not start while it can read a PIN", func() {
		mustRun(t, m, "sudo cp -a /etc/chancery/pins right-pins; sudo chown -R chancery /etc/chancery/pins")
		out, _ := m.Run("sudo systemctl stop chancery; sudo runuser -u chancery -- chancery serve")
		expect.Contains(t, "the server", out, "the server can read the PIN")

		mustRun(t, m, "sudo rm -r /etc/chancery/pins; sudo mv right-pins /etc/chancery/pins; sudo systemctl start chancery")
		awaitIssuing(t, m)
	})
	t.Step("hsm prepare corrects what was copied from another machine", func() {
		mustRun(t, m, `sudo systemctl stop chancery chancery-hsm
			sudo gpasswd --delete chancery-hsm softhsm; sudo gpasswd --add chancery softhsm
			sudo sh -c 'chown -R root:root /var/lib/softhsm/tokens/*; chmod 644 /etc/chancery/pins/*; chown admin /etc/chancery/pins/*'
			sudo mkdir /var/lib/softhsm/tokens/other
			sudo mv /etc/chancery/pins/far-pin .`)
		expect.Contains(t, "hsm prepare", mustRun(t, m, "sudo chancery hsm prepare"), "to do: put the user PIN of far")

		mustRun(t, m, "sudo mv far-pin /etc/chancery/pins/")
		expect.Lacks(t, "hsm prepare", mustRun(t, m, "sudo chancery hsm prepare"), "to do")
		expect.Equal(t, "the owner of another token", mustRun(t, m, "sudo stat -c %U /var/lib/softhsm/tokens/other"), "root\n")

		mustRun(t, m, "sudo rmdir /var/lib/softhsm/tokens/other; sudo systemctl start chancery-hsm chancery")
		awaitIssuing(t, m)
		checkSeparated(t, m)
	})
	t.Step("an upgrade restarts both, and gives the server nothing back", func() {
		before := map[string]string{"chancery": mainPID(t, m, "chancery"), "chancery-hsm": mainPID(t, m, "chancery-hsm")}
		reinstall(t, m)
		awaitIssuing(t, m)
		for unit, pid := range before {
			if mainPID(t, m, unit) == pid {
				t.Errorf("%s is still process %s, want a new one", unit, pid)
			}
		}
		checkSeparated(t, m)
	})
	t.Step("a removal stops both", func() {
		mustRun(t, m, "sudo dpkg --remove chancery")
		left, _ := m.Run("pgrep --list-full --uid chancery,chancery-hsm")
		expect.Equal(t, "the processes that are left", left, "")
	})
}

// TestMoveToSigner types the steps of earlier installation pages, which give a CA with one user, and then the manual's steps that move it
// over.
func TestMoveToSigner(t *testing.T) {
	tier.Real(t)
	t.Parallel()

	deb := packageFile(t)
	for _, earlier := range []string{"0.3.0", "two-hsms"} {
		t.Run(earlier, func(t *testing.T) {
			t.Parallel()

			m := machine.Boot(t, []string{"ca.lab.internal"}, deb)
			var reader manual.Reader
			follow(t, m, &reader, "test/interop/testdata/installations/"+earlier+".md")

			reinstall(t, m)
			awaitIssuing(t, m)
			expect.Equal(t, "the separate signer's process after an upgrade with one user", mainPID(t, m, "chancery-hsm"), "0")

			expect.Contains(t, "the check before an upgrade", mustRun(t, m, "sudo chancery config check --upgrade"), "no extra steps")

			// A refusal leaves the installation as it is.
			wrong := strings.Repeat("0", 64)
			_, code := m.Run("sudo chancery hsm trust --add-signer --ledger " + wrong + " --officers " + wrong)
			expect.Equal(t, "the exit code for another audit log", code, 7)
			mustRun(t, m, "sudo grep '^ *signer: child' /etc/chancery/chancery.yaml && sudo test -e /etc/chancery/credentials/alpha-pin")

			// The page's first step is for a CA without signing limits. TestCAOfThePreviousReleaseGetsASeparateSigner has that.
			follow(t, m, &reader, upgradePage+"#2-confirm-the-officers")
			follow(t, m, &reader, upgradePage+"#3-move-and-start-both-services")
			awaitIssuing(t, m)
			checkSeparated(t, m)
			mustRun(t, m, "sudo chancery audit verify; sudo chancery config check --upgrade; sudo chancery-hsm status")
		})
	}
}

// TestServicesGetCredentialsOnOldSystemd runs the installation with the drop-ins that the generator writes for systemd 249.
func TestServicesGetCredentialsOnOldSystemd(t *testing.T) {
	tier.Real(t)
	t.Parallel()

	m := machine.Boot(t, []string{"ca.lab.internal"}, packageFile(t), repo.Path("deploy", "credentials-generator.sh"))
	mustRun(t, m, `sudo sh -c 'systemctl() { echo "systemd 249 (249.11)"; }; . ./credentials-generator.sh' generator /run/systemd/system`)
	follow(t, m, &manual.Reader{}, installation)
	checkSeparated(t, m)

	const pin = "/run/chancery-hsm-credential-copies/alpha-pin"
	expect.Equal(t, "the copy of a PIN", mustRun(t, m, "stat -c '%U %a' "+pin), "chancery-hsm 400\n")
	mustRun(t, m, "sudo systemctl stop chancery-hsm; test ! -e "+pin)
}
