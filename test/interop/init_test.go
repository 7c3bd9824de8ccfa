package interop

import (
	"regexp"
	"strings"
	"testing"

	"chancery/test/kit/expect"
	"chancery/test/kit/machine"
	"chancery/test/kit/story"
	"chancery/test/kit/tier"
)

// bootWithPackage returns a machine after the first step of the installation.
func bootWithPackage(t *testing.T) *machine.Machine {
	t.Helper()

	m := machine.Boot(t, []string{"ca.lab.internal"}, packageFile(t))
	mustRun(t, m, stepsOf(t, installation)[0].Commands)
	return m
}

const logInAsAda = `chancery login https://ca.lab.internal --officer ada --officer-key /var/lib/chancery-secrets/ada.pem \
	--fingerprint "$(awk '/Root SHA-256/ {print $3}' /var/lib/chancery-secrets/ca.txt)"`

// TestInitAsksOnATerminal answers the questions with every optional choice, and follows the advice about security.
func TestInitAsksOnATerminal(whole *testing.T) {
	tier.Real(whole)
	whole.Parallel()

	m := bootWithPackage(whole)
	t := story.Of(whole)
	t.Step("without a terminal, it names the missing flags", func() {
		out, code := m.Run("sudo chancery init --host ca.lab.internal")
		expect.Contains(t, "init", out, "give --organization, --hsm")
		expect.Equal(t, "the exit code", code, 2)
	})
	t.Step("it creates the CA from the answers", func() {
		out := mustRun(t, m, `printf '%s\n' 'Müller & Söhne' ca.lab.internal '' '' softhsm '' softhsm ada 'alice, bob, carol' yes '' \
			'/srv/other site' yes | sudo --preserve-env script --quiet --return --command 'SUDO_UID=$SUDO_UID chancery init' /dev/null`)
		expect.Contains(t, "init", out, "is running at https://ca.lab.internal")
		expect.Contains(t, "init", out, "P-384 on vault")
	})
	t.Step("only the backup HSM's SO PIN is left, and no PIN of the offline HSM", func() {
		expect.Equal(t, "the PINs", mustRun(t, m, "cd /var/lib/chancery-secrets; ls *-pin; sudo ls /etc/chancery/pins"),
			"far-so-pin\nalpha-pin\nbeta-pin\nfar-pin\n")
	})
	t.Step("the server issues, and writes to the backup folder", func() {
		mustRun(t, m, logInAsAda+"; chancery cert issue www.lab.internal --out www; chancery backup")
		issuer := mustRun(t, m, "openssl x509 -in www.pem -noout -issuer -nameopt utf8")
		expect.Contains(t, "the issuer", issuer, "Müller & Söhne Issuing CA")
	})
	t.Step("status and doctor name the secrets until they are gone", func() {
		const move = "sudo mv --backup=numbered /var/lib/chancery-secrets /mnt"
		expect.Contains(t, "status", mustRun(t, m, "chancery status"), move)
		expect.Contains(t, "doctor", mustRun(t, m, "sudo chancery doctor"), move)

		// Ada keeps her key where neither command looks, as if on her own machine.
		mustRun(t, m, "cp -r /var/lib/chancery-secrets /tmp; "+strings.ReplaceAll(logInAsAda, "/var/lib/", "/tmp/"))
		mustRun(t, m, plugInStorage+move)

		const unmount = "sudo umount /mnt"
		expect.Contains(t, "status", mustRun(t, m, "chancery status"), unmount)
		expect.Contains(t, "doctor", mustRun(t, m, "sudo chancery doctor"), unmount)

		mustRun(t, m, unmount)
		expect.Contains(t, "status", mustRun(t, m, "chancery status"), "no weakness was found")
		expect.Contains(t, "doctor", mustRun(t, m, "sudo chancery doctor"), "no weakness was found")
	})
	t.Step("it never touches the CA again", func() {
		out, _ := m.Run(stepsOf(whole, installation)[1].Commands)
		expect.Contains(t, "init", out, "for a machine without a configuration file")

		out, _ = m.Run("sudo mv /etc/chancery/chancery.yaml .; " + stepsOf(whole, installation)[1].Commands)
		expect.Contains(t, "init without the file", out, "this machine has the data of a CA")
	})
}

// If init is killed just before it installs the configuration, the CA exists and nobody has seen its fingerprint.
func TestInitReportsTheCAOfAnInterruptedRun(t *testing.T) {
	tier.Real(t)
	t.Parallel()

	m := bootWithPackage(t)
	create := strings.TrimSpace(stepsOf(t, installation)[1].Commands)

	// An earlier run has left its draft, and a folder is in the way of the first step after the ceremony.
	mustRun(t, m, "sudo mkdir -p /etc/chancery/new /var/lib/chancery-secrets/ca.txt; sudo touch /etc/chancery/new/chancery.yaml")
	first, code := m.Run(create)
	expect.Equal(t, "the exit code of the run that cannot finish", code, 1)
	mustRun(t, m, "sudo rmdir /var/lib/chancery-secrets/ca.txt")

	other, _ := m.Run(create + " --domain other.internal")
	expect.Contains(t, "init with other answers", other, "the audit log was started")

	fingerprint := regexp.MustCompile(`Root SHA-256 .*`).FindString(first)
	expect.Contains(t, "init with the same answers", mustRun(t, m, create), fingerprint+"\n")
	mustRun(t, m, logInAsAda+"; chancery cert issue www.lab.internal --out www")
}

// A token that the operator has initialized is named by its URI. After a rejected PIN, the same command continues with the corrected one.
func TestInitTakesCorrectedPIN(t *testing.T) {
	tier.Real(t)
	t.Parallel()

	m := bootWithPackage(t)
	mustRun(t, m, `sudo usermod --append --groups softhsm chancery-hsm
		sudo runuser -u chancery-hsm -- softhsm2-util --init-token --free --label device --pin right-pin --so-pin right-so-pin
		mkdir pins; echo wrong-pin >pins/alpha-pin; printf 'right-so-pin\r\n' >pins/alpha-so-pin`)
	const create = `sudo chancery init --organization Lab --host ca.lab.internal --administrator ada --officer alice,bob,carol \
		--hsm 'pkcs11:module-path=/usr/lib/softhsm/libsofthsm2.so;token=device' --pins pins --backup-to /var/backups/chancery`

	out, code := m.Run(create)
	expect.Equal(t, "the exit code of init with a wrong PIN, after "+out, code, 6)
	mustRun(t, m, "! sudo test -e /etc/chancery/chancery.yaml")

	out = mustRun(t, m, "echo right-pin >pins/alpha-pin; "+create)
	expect.Contains(t, "init", out, "a second HSM")
	mustRun(t, m, logInAsAda+"; chancery cert issue www.lab.internal --out www")
}

// With --database postgres, init creates the database on the machine's own server, and protects it.
func TestInitCreatesTheLocalDatabase(t *testing.T) {
	tier.Real(t)
	t.Parallel()

	m := bootWithPackage(t)
	create := strings.TrimSpace(stepsOf(t, installation)[1].Commands) + " --database postgres"
	out, _ := m.Run(create)
	expect.Contains(t, "init without a server", out, "PostgreSQL does not answer")

	mustRun(t, m, `sudo pg_createcluster "$(ls /usr/lib/postgresql | tail -n 1)" ca --port 5432 --start`)
	expect.Contains(t, "init", mustRun(t, m, create), "protected by the secret in /var/lib/chancery-journal/intents.secret")
	mustRun(t, m, logInAsAda+"; chancery cert issue www.lab.internal --out www")
}
