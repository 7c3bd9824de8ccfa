package e2e

import (
	"encoding/json/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"github.com/chromedp/cdproto/webauthn"
	"github.com/chromedp/chromedp"

	"chancery/test/fake/idp"
	"chancery/test/kit/browse"
	"chancery/test/kit/expect"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
	"chancery/test/kit/story"
	"chancery/test/kit/tier"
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

// TestConnectionsInTheConsole follows connections from their forms to their ends.
func TestConnectionsInTheConsole(whole *testing.T) {
	tier.Real(whole)
	whole.Parallel()
	t := story.Of(whole)

	s := site.New(t)
	s.Start()
	d := &site.Desk{Browser: site.NewBrowser(t), S: s, Base: site.ConsoleURL(s)}
	d.Authenticator(webauthn.AuthenticatorTransportInternal)
	d.Admitted(d.Line(), site.LinkIn(t, s.Banner))
	d.SignIn(d.Base)
	d.StayConfirmed()
	d.Do(chromedp.EmulateViewport(1280, 900))

	row := func(name string) string {
		d.Open("connect")
		return d.Text("[data-connection=" + name + "]")
	}
	submitAndApprove := func() {
		d.Do(browse.Click("#ask"), browse.Shown("#progress"))
		id := path.Base(d.Script("location.pathname"))
		d.Open("keys") // the page of a request reloads when it is decided
		s.Approve(id)
	}

	t.Step("Edit and Back lead from a review to the filled form", func() {
		const isFilled = `document.querySelector('#domains')?.value === 'web.localhost' && document.querySelector('#one').checked`
		d.Open("connect?use=acme")
		d.Do(site.Enter("#domains", "web.localhost"), browse.Click("#one"), browse.Click("#review"))
		d.Do(browse.Click("#edit-request"), browse.Until(isFilled), browse.Click("#review"), browse.Shown("#ask"))

		d.JS("history.back()")
		d.Do(browse.Until(isFilled), browse.Click("#review"))
		submitAndApprove()
	})

	t.Step("officers end the connection of ACME clients", func() {
		d.Contains(row("web"), "Awaiting first use", "Never", "web.localhost")
		d.Do(disconnect("web"), browse.Shown("#overlay #reason"), site.Enter("#overlay #reason", "moved"), browse.Click("#overlay #do-act"))
		d.Do(browse.Click("#edit-request"), browse.Until(`document.querySelector('main #reason')?.value === 'moved'`))
		d.Do(browse.Click("#do-act"), browse.Shown("#ask"))
		d.Contains(d.Text("#decision"), "All clients that depend on the ACME provisioner web lose their access.")
		submitAndApprove()

		d.Contains(row("web"), "Disconnected")
		d.Do(browse.Click("[data-connection=web] th a"), browse.Shown("#ended"))
		if status, _ := s.Get(s.Client(), "/acme/web/directory"); status != http.StatusNotFound {
			t.Errorf("the directory answers %d, want 404", status)
		}

		out, _ := s.Try("connect", "web", "--for", "acme", "--domains", "other.localhost")
		d.Contains(out, "the name web was used before")
	})

	t.Step("an application is disconnected at once", func() {
		token := filepath.Join(t.TempDir(), "token")
		s.Approve(s.Asked("connect", "build", "--for", "signing", "--key", "document", "--out", token))
		sign := func() (string, int) {
			return s.Try("sign", s.TempFile("a.txt", "text"), "--key", "document", "--token-file", token)
		}
		if out, code := sign(); code != 0 {
			t.Fatalf("signing ends with %d: %s", code, out)
		}

		d.Contains(row("build"), "Connected", time.Now().UTC().Format("Jan 2006"))
		d.Do(disconnect("build"), browse.Shown("#overlay #reason"), site.Enter("#overlay #reason", "moved"))
		d.Do(browse.Click("#overlay #do-act"))
		d.Do(browse.Until(`document.querySelector("[data-connection=build]").innerText.includes("Disconnected")`))
		if out, code := sign(); code != 4 {
			t.Errorf("signing after the disconnection ends with %d, want 4: %s", code, out)
		}
	})

	t.Step("a release is compared and approved on one page", func() {
		id, dir := askForRelease(whole, s)
		d.Open("approvals/" + id)
		d.Contains(d.Text("#source"), "example/app", "v2.4.0", releaseCommit[:12], "7314159265")

		files := must1(filepath.Glob(filepath.Join(dir, "*")))
		d.Do(browse.Shown("#approve-later"), chromedp.SetUploadFiles("#files", files), browse.Shown("#checked.done"))
		d.Do(browse.Click("#approve"), browse.Shown("#outcome"))
	})

	t.Step("a request is rejected with a reason", func() {
		d.Open("approvals/" + s.Asked("key", "create", "spare", "--purpose", "code", "--algorithm", "P-256"))
		d.Do(browse.Click("#open-reject"), site.Enter("#objection", "not needed"), browse.Click("#reject"), browse.Shown("#vote-rows q"))
		d.Contains(d.Text("#vote-rows"), "Rejected", "not needed")
	})

	t.Step("all pages count the same signatures", func() {
		for range 3 {
			s.Command(0, "sign", s.TempFile("b.txt", "text"), "--key", "document")
		}

		d.Open("")
		expect.Equal(t, "signatures on the overview", d.Text("#trend-signatures b"), "4")
		d.Open("keys/document/activity")
		d.Contains(d.Text("#total"), "4 uses")
		d.Do(browse.Click("#entries"), browse.Shown("[data-rows='4']"))
		d.Contains(d.Text("#count"), "4 uses")
		d.Do(browse.Click(".entries th a"), browse.Shown("#overlay[data-kind=panel]"))
		d.Contains(d.Text("#overlay h1"), "Signed file", "Done")

		d.Open("keys/document/activity")
		d.Do(browse.Click("#evidence"), browse.Click("#make"), browse.Shown("#by-key"))
		if uses := regexp.MustCompile(`document\s+4\s+and \d self-tests?`); !uses.MatchString(d.Text("#main")) {
			t.Errorf("the evidence says %q, want 4 uses of document and its self-tests", d.Text("#main"))
		}
	})

	t.Step("the overview counts refusals", func() {
		s.Stop() // which writes the counts of refusals
		s.Start()
		d.Open("")
		if failures := d.Text("#trend-failures b"); failures == "0" {
			t.Error("the overview has no failure, want the refusal of the revoked API token")
		}
	})

	t.Step("a dialog keeps its input while the server is down", func() {
		d.Open("keys/document")
		d.Do(browse.Click("a[href$='/disable']"), browse.Shown("#overlay #reason"), site.Enter("#overlay #reason", "lost"))
		s.Stop()

		d.Do(browse.Click("#overlay #do-act"), browse.Shown("#unreachable"))
		expect.Equal(t, "the reason", d.Script("document.querySelector('#overlay #reason').value"), "lost")
	})
}

// disconnect presses Disconnect in the menu of a connection.
func disconnect(name string) chromedp.Action[chromedp.Void] {
	return browse.ClickInMenu(".danger:is([data-connection=" + name + "] *)")
}
