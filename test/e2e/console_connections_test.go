package e2e

import (
	"encoding/json/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"chancery/test/fake/idp"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
)

const releaseCommit = "9f2c41d7be03a85c6e1f74b0d92a3c58e7106fab"

// askForRelease connects a repository, and lets one of its jobs ask for the signatures of three files. It returns the ID of the
// request, and the folder with the files.
func askForRelease(t *testing.T, s *site.Site) (id, dir string) {
	t.Helper()
	issuer := idp.New(t)
	s.Approve(s.Asked("connect", "app", "--for", "github", "--key", "app", "--algorithm", "P-256", "--repository", "example/app",
		"--tags", "v*", "--token-issuer", issuer.URL, "--approvers", "admin"))

	tokens := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		issuer.Claims = map[string]any{
			"aud": r.URL.Query().Get("audience"), "sub": "repo:example/app:ref:refs/tags/v2.4.0", "repository": "example/app",
			"ref": "refs/tags/v2.4.0", "sha": releaseCommit, "run_id": "7314159265", "run_attempt": "1", "event_name": "push",
		}
		w.Write(must1(json.Marshal(map[string]string{"value": issuer.Token()})))
	}))
	t.Cleanup(tokens.Close)

	dir = t.TempDir()
	for _, name := range []string{"app-linux-amd64.tar", "app-darwin-arm64.tar", "checksums.txt"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte("the content of "+name), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	env := []string{
		"HOME=" + t.TempDir(), "CHANCERY_URL=" + s.URL(""), "CHANCERY_ROOT=" + filepath.Join(s.Dir, "root.pem"),
		"GITHUB_ACTIONS=true", "ACTIONS_ID_TOKEN_REQUEST_URL=" + tokens.URL + "/?api-version=2.0", "ACTIONS_ID_TOKEN_REQUEST_TOKEN=job",
	}
	out, code := program.Run(t, env, "env", "-C", dir, program.Chancery, "sign", ".", "--key", "app", "--detached")
	pending := regexp.MustCompile(`\b([0-9a-f]{16})\b`).FindStringSubmatch(out)
	if code != 5 || pending == nil {
		t.Fatalf("the job made no request:\n%s", out)
	}
	return pending[1], dir
}
