package interop

import (
	"strings"
	"testing"

	"chancery/test/kit/await"
	"chancery/test/kit/expect"
	"chancery/test/kit/machine"
	"chancery/test/kit/manual"
)

// customer is a machine that has a copy of the release, and serves it to itself.
type customer struct {
	t *testing.T
	*machine.Machine
}

func (r release) boot(t *testing.T) customer {
	t.Helper()

	c := customer{t, machine.Boot(t, []string{"ca.lab.internal"}, r.dir)}
	c.must("sudo systemd-run --quiet /usr/bin/python3 -m http.server --bind 127.0.0.1 --directory /home/admin/release 8000")
	c.must("sudo rm -rf /etc/apt/sources.list /etc/apt/sources.list.d/* /etc/apt/apt.conf.d/*proxy*") // it has no network
	await.Until(t, "the release is served", func() bool {
		_, code := c.Run("curl -fsS -o /dev/null " + releaseURL)
		return code == 0
	})
	return c
}

func (c customer) must(script string) string {
	c.t.Helper()
	return mustRun(c.t, c.Machine, "RELEASE_URL="+releaseURL+"\n"+script)
}

// refuses changes the served files that match a pattern, and expects the commands to fail and to install nothing.
func (c customer) refuses(commands, pattern, change, says string) {
	c.t.Helper()

	c.must("for f in release/" + pattern + `; do cp -p "$f" "$f.good"; ` + change + "; done")
	out, code := c.Run("RELEASE_URL=" + releaseURL + "\n" + commands)
	if code == 0 || !strings.Contains(out, says) {
		c.t.Errorf("with a changed %s, the installation ends with %d; want a failure with %q:\n%s", pattern, code, says, out)
	}

	c.must("test ! -e /usr/bin/chancery; test ! -e /usr/local/bin/chancery")
	c.must("for f in release/" + pattern + `.good; do mv "$f" "${f%.good}"; done`)
}

const changeAByte = `printf X | dd of="$f" bs=1 seek=100000 conv=notrunc status=none`

// createCA types the installation guide after its first step.
func (c customer) createCA() {
	c.t.Helper()
	typeSteps(c.t, c.Machine, &manual.Reader{}, installation, stepsOf(c.t, installation)[1:])
}

// keepsData removes the package, installs it again, and expects the same CA.
func (c customer) keepsData(uninstall, install string) {
	c.t.Helper()

	const listData = `sudo find /etc/chancery /var/lib/chancery /var/lib/chancery-journal /var/lib/chancery-hsm /var/backups/chancery \
		/var/lib/softhsm -type f -exec sha256sum {} + | sort`
	c.must("sudo systemctl stop chancery chancery-hsm")
	before := c.must(listData)

	c.must(uninstall)
	c.must("test ! -e /usr/bin/chancery; test ! -e /var/lib/chancery-clients; test ! -e /etc/systemd/system/*.wants/chancery.service")
	expect.Equal(c.t, "the data after the removal", c.must(listData), before)

	c.must(install)
	c.must("sudo systemctl enable --now chancery-hsm chancery")
	awaitIssuing(c.t, c.Machine)
}

func (r release) installsWithApt(t *testing.T) {
	c := r.boot(t)
	script := manual.Steps(manual.Read(t, installation))[0].Commands

	c.refuses(script, "apt/dists/stable/InRelease", `sed -i 's/^Suite: .*/&\nVersion: 2/' "$f"`, "could not reach or verify")
	c.refuses(script, "apt/pool/chancery_*.deb", changeAByte, "Hash Sum mismatch")

	c.must("sudo dpkg --unpack release/apt/pool/chancery_*_$(dpkg --print-architecture).deb") // an interrupted installation
	expect.Contains(t, "the output of the script", c.must(script), "This is a test release")
	c.createCA()

	client := "chancery-sign_" + r.version + "_" + platform + ".tar.gz"
	c.must("curl -fsS --cacert root.pem https://ca.lab.internal/downloads/" + client + " | cmp - release/download/" + client)
	c.must("cmp /usr/share/chancery/clients/earlier/" + client + " release/download/" + client)

	running := mainPID(t, c.Machine, "chancery")
	expect.Contains(t, "the script on an installed server", c.must(script), "already installed")
	expect.Equal(t, "the server's process after the script", mainPID(t, c.Machine, "chancery"), running)
	for _, mirror := range []string{"''", "localhost:8000", releaseURL + "/mistyped"} {
		c.must("! sh install.sh --url " + mirror + " || exit 1; cmp /etc/apt/sources.list.d/chancery.sources release/apt/chancery.sources")
	}
	c.must(checkBeforeUpgrade(t))

	uninstall := namedBlock(t, installation, "uninstall-apt")
	c.keepsData(uninstall, namedBlock(t, downloadPage, "apt"))
	expect.Contains(t, "the script beside a CA's data", c.must(uninstall+script), "has the data of a CA")
}

// checkBeforeUpgrade returns the first step of an upgrade, whose code block is indented in a list.
func checkBeforeUpgrade(t *testing.T) string {
	return manual.Find("(?s)```sh check-apt\n(.*?)```", manual.Read(t, "docs/operating/upgrade.md"))[0]
}

// The machine is Debian with dnf. Its rpm database is empty, so one package declares what a Red Hat system has installed.
const becomeRedHat = `
cat >base.spec <<'END'
Name: base
Version: 1
Release: 1
Summary: The base system
License: none
Provides: glibc = 2.34, shadow-utils, coreutils, /bin/sh, system-release(releasever) = 9
%description
%files
END
rpmbuild --quiet -bb base.spec
sudo rpm -i rpmbuild/RPMS/*/base-*.rpm
sudo mv /etc/debian_version /etc/debian_version.hidden
sudo groupadd --system ods
sudo chgrp -R ods /var/lib/softhsm
sudo chmod -R a+rX /etc/softhsm
`

func (r release) installsWithDNF(t *testing.T) {
	needPrograms(t, "dnf", "rpmbuild")
	c := r.boot(t)
	c.must(becomeRedHat)
	script := manual.Steps(manual.Read(t, installation))[0].Commands

	c.refuses(script, "rpm/repodata/repomd.xml", `sed -i 's/<revision>/&1/' "$f"`, "Bad GPG signature")
	c.refuses(script, "rpm/packages/chancery-[0-9]*.rpm", changeAByte, "checksum")
	c.must(script)
	c.createCA()
	c.must("sudo rpm --verify chancery chancery-clients")

	running := mainPID(t, c.Machine, "chancery")
	c.must("sudo dnf reinstall -y chancery")
	if mainPID(t, c.Machine, "chancery") == running {
		t.Error("an upgrade leaves the old version running")
	}
	awaitIssuing(t, c.Machine)

	c.must("echo exclude=chancery | sudo tee -a /etc/yum.repos.d/chancery.repo")
	c.must(script)
	c.must(`test "$(grep -cx exclude=chancery /etc/yum.repos.d/chancery.repo)" = 1`)
	c.must("sudo sed -i /^exclude/d /etc/yum.repos.d/chancery.repo")

	c.keepsData(namedBlock(t, installation, "uninstall-dnf"), namedBlock(t, downloadPage, "dnf"))
}

func (r release) installsArchive(t *testing.T) {
	c := r.boot(t)
	script := namedBlock(t, downloadPage, "archive")

	c.refuses(script, "download/chancery_*_linux-*.tar.gz", changeAByte, "nothing was installed")
	c.must(script)
	expect.Contains(t, "the version", c.must("/usr/local/bin/chancery version"), r.version)
	c.must(stepsOf(t, installation)[1].Commands)

	out, _ := c.Run("sh install.sh")
	expect.Contains(t, "installing the package beside the archive", out, "first remove it")

	const ownScript = "/usr/local/sbin/chancery-renew-www"
	c.must("sudo touch " + ownScript)
	c.must(namedBlock(t, installation, "uninstall-archive"))
	expect.Equal(t, "what is left", c.must("find /usr/local/{bin,sbin,lib/systemd,share} -name '*chancery*'"), ownScript+"\n")
	c.must("sh install.sh")
}
