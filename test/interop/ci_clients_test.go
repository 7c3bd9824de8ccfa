package interop

import (
	"html"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"

	clientfiles "chancery/internal/clients"
	"chancery/test/fake/fakeclients"
	"chancery/test/kit/expect"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
)

// TestWorkflowsNeedOnlyTheServer runs the self-contained workflows, while the package chancery-clients is installed, upgraded and removed
// beside a running server.
func TestWorkflowsNeedOnlyTheServer(t *testing.T) {
	t.Parallel()
	ci := newCIService(t)
	s := site.New(t)

	prefix := t.TempDir()
	folder := clientfiles.Folder(filepath.Join(prefix, "share", "chancery", "clients"))
	s.Program = filepath.Join(prefix, "bin", "chancery")
	program.Must(t, nil, "install", "-D", program.Chancery, s.Program)
	s.Start()
	cookie := s.SignedInCookie()

	ask := func(args ...string) (id string) {
		id = s.Asked(append([]string{"connect", "--algorithm", "P-256", "--token-issuer", ci.issuer.URL}, args...)...)
		s.Approve(id)
		return id
	}
	printed := func(id string) string { return s.Command(0, "connect", "--request", id) }
	github := ask("app", "--for", "github", "--repository", "example/app", "--tags", "v*")
	gitlab := ask("lab", "--for", "gitlab", "--repository", "group/app", "--approval")
	expect.Contains(t, "connect without the package", printed(github), "install the package chancery-clients")

	const pinned = "chancery-sign_1.0.0-dev+b5f23ca3_linux-amd64.tar.gz"
	fakeclients.Install(t, folder, map[string][]byte{pinned: ci.archive})
	workflow := printed(github)
	pipeline := printed(gitlab)

	const tag = `v1";$(touch${IFS}ran)`
	onGitHub := func(t *testing.T, dir string) *exec.Cmd {
		return ci.github(t, workflow, job{dir: dir, repository: "example/app", tag: tag})
	}
	onGitLab := func(t *testing.T, dir string) *exec.Cmd {
		return ci.gitlab(t, pipeline, job{dir: dir, repository: "group/app", tag: tag})
	}

	t.Run("actionlint accepts the workflow", func(t *testing.T) { actionlint(t, workflow) })

	t.Run("GitHub signs", func(t *testing.T) {
		dir := built(t)
		ends(t, 0, onGitHub(t, dir))
		expectSigned(t, s, dir)
	})

	t.Run("GitLab signs after an approval", func(t *testing.T) {
		dir := built(t)
		expect.Contains(t, "the request", approveJob(t, s, onGitLab(t, dir)), "$(touch${IFS}ran) by ada")
		expectSigned(t, s, dir)
	})

	t.Run("the commands of the page Downloads get the client", func(t *testing.T) {
		page := program.Must(t, nil, "curl", "-fsS", "--noproxy", "*", "-H", "Cookie: "+cookie, site.ConsoleURL(s)+"downloads")
		commands := regexp.MustCompile(`(?s)<pre><code>(curl .*?)</code>`).FindStringSubmatch(page)
		if commands == nil {
			t.Fatalf("the page has no commands:\n%s", page)
		}
		ends(t, 0, job{dir: t.TempDir()}.shell(t, html.UnescapeString(commands[1])+" && test -x */chancery-sign", nil))
	})

	t.Run("a changed archive is refused before it runs", func(t *testing.T) {
		changed := packClient(t, s.TempFile("chancery-sign", "#!/bin/sh\ntouch ran\n"))
		fakeclients.Write(t, folder, pinned, changed)

		dir := t.TempDir()
		for _, step := range []*exec.Cmd{onGitHub(t, dir), onGitLab(t, dir)} {
			expect.Contains(t, "the log", ends(t, 1, step), "did NOT match")
		}
		expect.Equal(t, "files that the job left", len(must1(filepath.Glob(filepath.Join(dir, "*")))), 0)
	})

	t.Run("the pin survives an upgrade", func(t *testing.T) {
		const newer = "chancery-sign_1.1.0_linux-amd64.tar.gz"
		fakeclients.Install(t, folder, map[string][]byte{newer: []byte("newer")})
		fakeclients.Keep(t, folder, pinned, ci.archive)

		ends(t, 0, onGitHub(t, built(t)))
		expect.Contains(t, "the workflow, printed again", printed(github), "/downloads/"+newer)
	})

	t.Run("without the package the job fails", func(t *testing.T) {
		program.Must(t, nil, "rm", "-r", string(folder))
		const curlHTTPError = 22
		expect.Contains(t, "the log", ends(t, curlHTTPError, onGitHub(t, built(t))), "404")
		expect.Contains(t, "the workflow, printed again", printed(github), "uses: ./.github/actions")
	})
	s.Settled()
}
