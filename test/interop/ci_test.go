package interop

import (
	"encoding/json/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/chromedp/cdproto/webauthn"

	"chancery/test/kit/await"
	"chancery/test/kit/browse"
	"chancery/test/kit/expect"
	"chancery/test/kit/program"
	"chancery/test/kit/repo"
	"chancery/test/kit/site"
)

func TestComponentHasTheScriptOfTheAction(t *testing.T) {
	script := string(must1(os.ReadFile(filepath.Join(actionFolder, "sign.sh"))))
	expect.Equal(t, "the component's script", strings.Join(readComponent(t).job.Script, "\n"), "sh <<'SCRIPT'\n"+script+"SCRIPT\n")
}

// connectJobs has the officers approve a connection, and returns the workflow that the command then prints.
func connectJobs(s *site.Site, args ...string) (workflow string) {
	s.T.Helper()
	id := s.Asked(append([]string{"connect"}, args...)...)
	s.Approve(id)

	out := s.Command(0, "connect", "--request", id)
	return out[strings.Index(out, "# .git"):]
}

// built returns the workspace of a job whose build has left a program and a document in dist.
func built(t *testing.T) (dir string) {
	dir = t.TempDir()
	goroot := strings.TrimSpace(program.Must(t, nil, "go", "env", "GOROOT"))
	program.Must(t, nil, "install", "-D", "-m644", filepath.Join(goroot, "src/debug/pe/testdata/gcc-amd64-mingw-exec"),
		filepath.Join(dir, "dist", "set up $(touch ran).exe"))
	write(t, filepath.Join(dir, "dist"), "manual.pdf", onePage())
	return dir
}

// ends runs the step of a job, and returns its log.
func ends(t *testing.T, want int, step *exec.Cmd) string {
	t.Helper()
	log, _ := step.CombinedOutput()
	if code := step.ProcessState.ExitCode(); code != want {
		t.Fatalf("the step ended with the code %d, want %d:\n%s", code, want, log)
	}
	return string(log)
}

// approveJob runs a step that waits for approval, approves it, and returns the request as the officers saw it.
func approveJob(t *testing.T, s *site.Site, step *exec.Cmd) (request string) {
	t.Helper()
	var log program.Output
	step.Stdout = log.File()
	step.Stderr = log.File()
	if err := step.Start(); err != nil {
		t.Fatal(err)
	}

	var pending struct {
		Approvals []struct {
			ID string `json:"id"`
		} `json:"approvals"`
	}
	await.Until(t, "the job asks for approval", func() bool {
		return json.Unmarshal([]byte(s.Command(0, "approve", "list", "--json")), &pending) == nil && len(pending.Approvals) == 1
	})
	request = s.Command(0, "approve", "show", pending.Approvals[0].ID)
	s.Approve(pending.Approvals[0].ID)

	if err := step.Wait(); err != nil {
		t.Fatalf("the job: %v\n%s", err, log.String())
	}
	return request
}

// expectSigned has foreign verifiers check what [built] left, and expects that no name was run as a command.
func expectSigned(t *testing.T, s *site.Site, dir string) {
	t.Helper()
	root := filepath.Join(s.Dir, "root.pem")
	exe := must1(filepath.Glob(filepath.Join(dir, "dist", "*.exe")))[0]
	expect.Contains(t, "osslsigncode", program.Must(t, nil, "osslsigncode", "verify", "-CAfile", root, "-TSA-CAfile", root, "-in", exe),
		"Timestamp Server Signature verification: ok")

	out, _ := program.Run(t, nil, "pdfsig", "-nocert", filepath.Join(dir, "dist", "manual.pdf"))
	expect.Contains(t, "pdfsig", out, "Signature is Valid.")
	if _, err := os.Stat(filepath.Join(dir, "ran")); err == nil {
		t.Error("an input was run as a command")
	}
}

// actionlint checks a workflow together with the inputs of the action.
func actionlint(t *testing.T, workflow string) {
	found := must1(filepath.Glob(repo.Path("bin", "actionlint-*", "actionlint")))
	if len(found) == 0 {
		t.Skip("actionlint is missing: make deps-lane-2")
	}

	dir := t.TempDir()
	program.Must(t, nil, "git", "init", "-q", dir)
	program.Must(t, nil, "mkdir", "-p", filepath.Join(dir, ".github", "workflows"), filepath.Join(dir, ".github", "actions"))
	program.Must(t, nil, "cp", "-r", actionFolder, filepath.Join(dir, ".github", "actions", "chancery-sign"))

	workflows := filepath.Join(dir, ".github", "workflows")
	write(t, workflows, "sign.yml", []byte(workflow))
	program.Must(t, nil, found[0], filepath.Join(workflows, "sign.yml"))

	if !strings.Contains(workflow, "uses: ./") {
		return
	}
	write(t, workflows, "sign.yml", []byte(strings.Replace(workflow, "files:", "file:", 1)))
	out, _ := program.Run(t, nil, found[0], filepath.Join(workflows, "sign.yml"))
	expect.Contains(t, "actionlint on a misspelt input", out, `input "file" is not defined`)
}

func TestJobsSignByTheirLogin(t *testing.T) {
	t.Parallel()
	ci := newCIService(t)
	s := site.New(t)
	s.Start()

	t.Run("timestamps that nothing makes are refused before the vote", func(t *testing.T) {
		s.Command(0, "key", "disable", "timestamp", "--reason", "a test")
		policies := t.TempDir()
		program.Must(t, nil, "install", "-D", s.TempFile("p.yaml", "stamp: always"), filepath.Join(policies, "signing", "document.yaml"))
		out, code := s.Try("apply", "-f", policies)
		expect.Contains(t, "apply", out, "no key makes timestamps")
		expect.Equal(t, "apply waits for officers", code == 5, false)
	})

	t.Run("and before the key signs", func(t *testing.T) {
		out, _ := s.Try("sign", s.TempFile("notes.txt", "text"))
		expect.Contains(t, "sign", out, "no key for time-stamps")
		expect.Lacks(t, "sign", out, "Temporarily")
		expect.Equal(t, "orphans in the audit log", s.Settled().Orphans, 0)
		s.Command(0, "key", "enable", "timestamp", "--reason", "a test")
	})

	workflow := connectJobs(s, "app", "--for", "github", "--key", "release", "--algorithm", "P-256", "--repository", "example/app",
		"--tags", "v*", "--token-issuer", ci.issuer.URL)

	t.Run("actionlint accepts the workflow", func(t *testing.T) { actionlint(t, workflow) })

	t.Run("the action signs", func(t *testing.T) {
		j := job{dir: built(t), repository: "example/app", tag: "v1$(touch${IFS}ran)", inputs: map[string]any{"report": "dist/signed.json"}}
		ends(t, 0, ci.github(t, workflow, j))
		expectSigned(t, s, j.dir)

		var report struct {
			Signed int `json:"signed"`
		}
		if err := json.Unmarshal(must1(os.ReadFile(filepath.Join(j.dir, "dist", "signed.json"))), &report); err != nil {
			t.Fatal(err)
		}
		expect.Equal(t, "signed files in the report", report.Signed, 2)
	})

	t.Run("patterns and fields", func(t *testing.T) {
		inputs := map[string]any{"files": "dist/*.pdf\r\n", "fields": "rect=10,10,290,100\r\ntext=a=1, \"b\" * $(touch ran)\r\n"}
		j := job{dir: built(t), repository: "example/app", tag: "v1", inputs: inputs}
		ends(t, 0, ci.github(t, workflow, j))
		expect.Contains(t, "pdftotext", program.Must(t, nil, "pdftotext", filepath.Join(j.dir, "dist", "manual.pdf"), "-"),
			`a=1, "b" * $(touch ran)`)
	})

	t.Run("what the action refuses", func(t *testing.T) {
		for want, c := range map[string]struct {
			code        int
			input, text string
		}{
			"nothing of it was run":           {2, "client-sha256", strings.Repeat("0", 64)},
			"must be the 64 hex digits":       {2, "client-sha256", ""},
			"has no chancery-sign":            {2, "client-url", ""},
			"must be true or false":           {2, "inside", "yes"},
			"no root for 1 of the fingerprin": {7, "fingerprint", strings.Repeat("0", 64)},
			"or set CHANCERY_FINGERPRINT":     {4, "fingerprint", ""},
			"there is no login":               {4, "login", "other"},
		} {
			j := job{dir: built(t), repository: "example/app", tag: "v1", inputs: map[string]any{c.input: c.text}}
			expect.Contains(t, "the log", ends(t, c.code, ci.github(t, workflow, j)), want)
		}
	})

	t.Run("another repository is refused, and administrators learn why", func(t *testing.T) {
		log := ends(t, 4, ci.github(t, workflow, job{dir: built(t), repository: "example/fork", tag: "v1"}))
		id := regexp.MustCompile(`chancery workload refusals ([\w-]+)`).FindStringSubmatch(log)
		if id == nil {
			t.Fatalf("the log names no refusal:\n%s", log)
		}
		expect.Contains(t, "the refusal", s.Command(0, "workload", "refusals", id[1]), `["example/app"]`)
	})

	t.Run("chancery sign finds the login", func(t *testing.T) {
		j := job{dir: built(t)}
		env := append(ci.githubVariables("example/app", "v2"), "CHANCERY_URL="+s.URL(""), "CHANCERY_ROOT="+filepath.Join(s.Dir, "root.pem"))
		ends(t, 0, j.shell(t, program.Chancery+" sign dist --key release --timestamp", env))
		expectSigned(t, s, j.dir)
	})

	t.Run("the component signs after an approval", func(t *testing.T) {
		pipeline := connectJobs(s, "lab", "--for", "gitlab", "--algorithm", "P-256", "--repository", "group/sub/app", "--approval",
			"--token-issuer", ci.issuer.URL)
		expect.Contains(t, "the policy", s.Command(0, "policy", "show", "signing", "lab"), `"checked": true`)

		j := job{dir: built(t), repository: "group/sub/app", tag: "v1"}
		expect.Contains(t, "the request", approveJob(t, s, ci.gitlab(t, pipeline, j)), "v1 by ada")
		expectSigned(t, s, j.dir)
	})

	t.Run("a key that omits the login names the remedy", func(t *testing.T) {
		s.PutInForce(map[string]string{"signing/release": `{"requesters": ["officer:*"]}`})
		step := ci.github(t, workflow, job{dir: built(t), repository: "example/app", tag: "v1"})
		log, _ := step.CombinedOutput()
		expect.Contains(t, "the log", string(log), "add login:app/sign/* to the requesters")
	})
	s.Settled()
}

// newDevDesk starts a development CA, and signs its administrator in.
func newDevDesk(t *testing.T) *site.Desk {
	s := site.New(t)
	s.Start()
	d := &site.Desk{Browser: site.NewBrowser(t), S: s, Base: site.ConsoleURL(s), Downloads: t.TempDir()}
	d.DownloadTo(d.Downloads)
	d.Authenticator(webauthn.AuthenticatorTransportInternal)
	d.Do(browse.Open(site.LinkIn(t, s.Banner)), browse.Click("#enter"), browse.Shown("#who"))
	d.StayConfirmed()
	return d
}

func TestConnectGitHubInTheConsole(t *testing.T) {
	t.Parallel()
	d := newDevDesk(t)

	d.Open("connect?use=github")
	d.Do(site.Enter("#name", "release"), site.Enter("#repository", "app"), browse.Click("#review"), browse.Shown("#repository-error"))
	d.Do(site.Enter("#repository", "https://github.com/example/app"), site.Enter("#tags", "v*"))
	d.Do(site.Enter("#issuer", newCIService(t).issuer.URL), browse.Click("#review"), browse.Shown("#ask"))
	d.Contains(d.Text("#main"), "example/app", "with file verification")

	d.Do(browse.Click("#ask"), browse.Click("#dev-approve"), browse.Shown("#connected"))
	d.Contains(d.Text("[data-client=github] code"), "tags: ['v**']", "id-token: write", `login: "release"`)
	d.Contains(d.Text("#setup"), "install the package chancery-clients")
	d.Contains(d.S.Command(0, "policy", "show", "signing", "release"), `"approval": true`, `"checked": true`, "login:release/sign/*")

	d.Open("keys/release/access")
	d.Contains(d.Text("#holders"), "with role sign (login release)")
	d.Open("sign")
	d.Contains(d.Text("#elsewhere"), "sign FILE --key release --wait")
}
