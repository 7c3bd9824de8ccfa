package e2e

import (
	"encoding/json/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"chancery/api/whyapi"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
	"chancery/test/kit/story"
)

// follow runs chancery audit list --follow, which appends to the file lines, until stop is called.
func (l laptop) follow(from string) (stop func()) {
	lines := must1(os.OpenFile(l.path("lines"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600))
	defer lines.Close()

	args := slices.Concat([]string{"audit", "list", "--follow", "--from", from, "--cursor", l.path("cursor")}, l.flags)
	cmd := exec.CommandContext(l.t.Context(), program.Chancery, args...)
	cmd.Stdout = lines
	expect.ErrorIs(l.t, "starting the follower", cmd.Start(), nil)

	return func() {
		expect.ErrorIs(l.t, "stopping the follower", cmd.Process.Signal(syscall.SIGTERM), nil)
		expect.ErrorIs(l.t, "the follower's end", cmd.Wait(), nil)
	}
}

func TestSIEMFollowsTheAuditLog(whole *testing.T) {
	whole.Parallel()
	t := story.Of(whole)
	s := site.New(t)
	s.Start()
	siem := newLaptop(s, "siem", "auditor")

	issue := func(name string) { must1(s.Issue(s.Client(), s.Token(), name)) }
	awaitLine := func(part string) {
		await.Until(t, "a line has "+part, func() bool { return strings.Contains(s.ReadFile(siem.path("lines")), part) })
	}

	t.Step("an auditor searches from another machine, and a signer cannot", func() {
		issue("pay.example.lab")
		table := siem.run(0, "audit", "list", "--name", "pay.", "--key", "issuing", "--since", "1h")
		cells := strings.Join(strings.Fields(table), " ")
		expect.Contains(t, "the table", cells, "certificate done api:admin-token issuing pay.example.lab")
		expect.Contains(t, "personal data", siem.run(0, "audit", "list", "--name", "pay.", "--json", "--with-personal-data"), "127.0.0.1")
		expect.Contains(t, "the export", siem.run(0, "audit", "export", "--format", "jsonl"), `"certificate":["pay.example.lab"]`)

		newLaptop(s, "build", "signer").run(4, "audit", "list", "--follow")
	})

	t.Step("the lines have no gap after restarts of the server and of the follower", func() {
		stop := siem.follow("0")
		awaitLine("pay.example.lab")
		s.Stop()
		s.Start()
		issue("restarted.example.lab")
		awaitLine("restarted.example.lab")
		stop()

		issue("meanwhile.example.lab")
		stop = siem.follow("0")
		awaitLine("meanwhile.example.lab")
		stop()

		for i, line := range slices.Collect(strings.Lines(s.ReadFile(siem.path("lines")))) {
			var e whyapi.Event
			if err := json.Unmarshal([]byte(line), &e); err != nil || e.Index != uint64(i) || e.Names.Incomplete {
				t.Fatalf("line %d is not that entry with complete names (%v): %s", i, err, line)
			}
		}
	})

	t.Step("after a recovery the follower stops, and says where to continue", func() {
		s.Stop()
		putBackAfter(whole, s, func() {
			issue("lost.example.lab")
			stop := siem.follow("0")
			awaitLine("lost.example.lab")
			stop()
		})

		request := filepath.Join(t.TempDir(), "request.json")
		recoverAuditLog(whole, s, 0, "--request", request, "--reason", "the database was restored")
		signAsOfficers(whole, s, request)
		recoverAuditLog(whole, s, 0, "--warrant", request)
		s.Start()

		out := siem.run(7, "audit", "list", "--follow", "--cursor", siem.path("cursor"))
		found := regexp.MustCompile(`recovered to a shorter log \(entry (\d+)\).* --from (\d+)`).FindStringSubmatch(out)
		if found == nil {
			t.Fatalf("the message names no recovery and no position: %s", out)
		}

		expect.ErrorIs(t, "deleting the cursor file", os.Remove(siem.path("cursor")), nil)
		defer siem.follow(found[2])()
		awaitLine(`"op":"recovery"`)
	})
}
