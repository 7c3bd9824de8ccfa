package interop

import (
	"fmt"
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"chancery/test/kit/expect"
	"chancery/test/kit/machine"
	"chancery/test/kit/manual"
	"chancery/test/kit/repo"
	"chancery/test/kit/tier"
)

// TestTutorials types every tutorial into a machine with systemd, after the installation, and compares what is printed with the page.
func TestTutorials(t *testing.T) {
	tier.Real(t)
	t.Parallel()

	deb := packageFile(t)

	// The pages of one journey share a machine. Each of the others has its own, so none can rest on a page that it does not name.
	sharing := []string{"tutorials/signing-in-ci", "tutorials/encrypting-data", "tutorials/two-hsms", "tutorials/yearly-audit"}
	journeys := map[string][]string{"two HSMs and their uses": sharing}
	for _, file := range must1(fs.Glob(manual.Repository, "docs/tutorials/*.md")) {
		name := strings.TrimSuffix(path.Base(file), ".md")
		if page := "tutorials/" + name; !slices.Contains(sharing, page) && page != awsTutorial {
			journeys[name] = []string{page}
		}
	}

	// A guide for migrating is typed if a script supplies the old CA.
	for _, script := range must1(fs.Glob(manual.Repository, "test/interop/testdata/tutorials/from-*.sh")) {
		name := strings.TrimSuffix(path.Base(script), ".sh")
		journeys[name] = []string{migrationGuide(name)}
	}

	for name, pages := range journeys {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := machine.Boot(t, []string{"ca.lab.internal", "www.lab.internal"}, deb)
			var reader manual.Reader
			follow(t, m, &reader, installation)
			checkInstalled(t, m)
			pretendTimeService(t, m)
			for _, page := range pages {
				file, section, isSection := strings.Cut(page, "#")
				if isSection {
					prepare(t, m, section)
				} else {
					prepare(t, m, path.Base(page))
				}
				follow(t, m, &reader, "docs/"+file+".md#"+section)
			}

			if name == "company-https" || name == "mutual-tls" {
				mustRun(t, m, makeCertbotDue)
				mustRun(t, m, "sudo sh -c 'before=$(cat /etc/letsencrypt/live/*/cert.pem); systemctl start certbot && "+
					`test "$before" != "$(cat /etc/letsencrypt/live/*/cert.pem)"'`)
			}

			// An honest server is never refused.
			expect.Contains(t, "the signer's status", mustRun(t, m, "sudo chancery-hsm status"), "Refusals     none")
		})
	}
}

// migrationGuide returns the page and section for an old CA, such as from-ejbca.
func migrationGuide(name string) string {
	if name == "from-signserver" {
		return "migrating/from-cloudhsm#" + name
	}
	return "migrating/README#" + name
}

const (
	installation = "docs/operating/install.md"
	downloadPage = "docs/operating/download.md"
)

// packageFile returns the path of the package. CHANCERY_DEB names one to use instead of building it.
func packageFile(t *testing.T) string {
	t.Helper()

	if given := os.Getenv("CHANCERY_DEB"); given != "" {
		return given
	}
	packaged(t)
	return repo.Path("bin", "chancery.deb")
}

// checkInstalled checks what the installation promises and cannot show: nothing is to be done, and nobody has voted.
func checkInstalled(t *testing.T, m *machine.Machine) {
	t.Helper()

	// The machine has no time service, and the storage is plugged in again for the tutorials.
	findings, _ := m.Run(`chancery status --json | jq -c '[.findings[] | select(.check != "clock-unsynchronized") | .text]'`)
	expect.Equal(t, "the findings after the installation", findings,
		`["The secrets in /mnt/chancery-secrets are still on this machine"]`+"\n")

	requests, _ := m.Run(`chancery approve list --state done --json | jq '.approvals | length'`)
	expect.Equal(t, "the approved requests", requests, "0\n")

	// The guide's last step has copied the officers' keys for the tutorials.
	expect.Contains(t, "doctor", mustRun(t, m, "sudo chancery doctor"), "/home/admin/bob.pem /home/admin/carol.pem /mnt")

	again, _ := m.Run("sudo chancery-softhsm-token alpha")
	expect.Contains(t, "creating a token again", again, "alpha-pin exists, and a token may need it")
}

// pretendTimeService lets the server issue timestamps on a machine that shares the host's clock. Its call to adjtimex then succeeds
// without filling in a status, which reads as synchronized (SystemCallFilter in systemd.exec(5)).
func pretendTimeService(t *testing.T, m *machine.Machine) {
	t.Helper()

	// The unit itself must allow the call.
	mustRun(t, m, `openssl ts -query -data root.pem -sha256 | curl -s -H 'Content-Type: application/timestamp-query' --data-binary @- \
		-o /dev/null http://ca.lab.internal/tsa`)
	expect.Lacks(t, "the server's log", mustRun(t, m, "sudo journalctl --unit chancery"), "operation not permitted")

	mustRun(t, m, `sudo mkdir -p /run/systemd/system/chancery.service.d
		printf '[Service]\nSystemCallFilter=~adjtimex:0\n' | sudo tee /run/systemd/system/chancery.service.d/clock.conf
		sudo systemctl daemon-reload; sudo systemctl restart chancery`)
}

// A command is a line, with the lines that continue it and the text that it is given.
var (
	continuation = regexp.MustCompile(`(?s)\\\n| <<'END'\n.*?\nEND`)
	packing      = regexp.MustCompile(`[;&]| \| |\bfor \w+ in\b`)
)

// The installation has as many commands as it says, and none is several in one.
func TestInstallationIsShort(t *testing.T) {
	page, _, _ := strings.Cut(manual.Read(t, installation), "\n## Log in and issue a certificate\n")

	count := 0
	for _, step := range manual.Steps(page) {
		for command := range strings.Lines(continuation.ReplaceAllString(step.Commands, "")) {
			expect.Equal(t, "what joins commands in "+command, packing.FindString(command), "")
			count++
		}
	}

	expect.Contains(t, "the page", strings.Join(strings.Fields(page), " "), fmt.Sprintf("That takes %d commands", count))
	if count > 6 {
		t.Errorf("the installation has %d commands, want at most 6", count)
	}
}

// prepare runs the script that gives a machine what a page's reader brings along, such as an old CA.
func prepare(t *testing.T, m *machine.Machine, page string) {
	t.Helper()
	script, err := os.ReadFile("testdata/tutorials/" + page + ".sh")
	if os.IsNotExist(err) {
		return
	}
	if out, code := m.Run(string(must1(script, err))); code != 0 {
		t.Fatalf("preparing for %s ends with %d:\n%s", page, code, out)
	}
}

func follow(t *testing.T, m *machine.Machine, reader *manual.Reader, page string) {
	t.Helper()

	steps := stepsOf(t, page)
	if len(steps) == 0 {
		t.Fatalf("%s has nothing to type", page)
	}
	typeSteps(t, m, reader, page, steps)
}

// stepsOf returns the steps of a page. These machines have the package as a file, so they install it as the manual says for that case.
// TestRelease types the installation's own first step.
func stepsOf(t *testing.T, page string) []manual.Step {
	t.Helper()

	steps := manual.Steps(manual.Read(t, page))
	if page == installation {
		steps[0].Commands = namedBlock(t, downloadPage, "package-file")
	}

	for i, step := range steps {
		if page == installation && strings.Contains(step.Commands, " /mnt") {
			steps[i].Commands = plugInStorage + step.Commands
		}
	}
	return steps
}

// plugInStorage gives a machine the removable storage that the installation asks for.
const plugInStorage = "mountpoint -q /mnt || { sudo mkdir -p /srv/removable; sudo mount --bind /srv/removable /mnt; }\n"

// namedBlock returns the commands of a code block that begins with "```sh NAME".
func namedBlock(t *testing.T, page, name string) string {
	t.Helper()

	for _, block := range tested.FindAllStringSubmatch(manual.Read(t, page), -1) {
		if block[1] == name {
			return block[2]
		}
	}
	t.Fatalf("%s has no code block %s", page, name)
	return ""
}

func typeSteps(t *testing.T, m *machine.Machine, reader *manual.Reader, page string, steps []manual.Step) {
	t.Helper()

	for _, step := range steps {
		commands := reader.Type(step.Commands)
		out, code := m.Run(commands)
		if code != step.Exit {
			t.Fatalf("%s:\n%s\nends with %d, want %d:\n%s", page, commands, code, step.Exit, out)
		}
		if step.Output == "" {
			continue
		}
		if err := reader.Check(step.Output, out); err != nil {
			t.Errorf("%s shows other output than these commands print:\n%s\n%v", page, commands, err)
		}
	}
}
