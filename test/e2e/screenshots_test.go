package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/cdproto/webauthn"
	"github.com/chromedp/chromedp"

	"chancery/test/kit/browse"
	"chancery/test/kit/site"
)

// TestScreenshots writes pictures of the console of a running server to the folder CONSOLE_SHOTS: each kind of page that links lead
// to, on a laptop and on a phone. CONSOLE_LOOKS is a pattern for the names of those that are wanted.
func TestScreenshots(t *testing.T) {
	dir := os.Getenv("CONSOLE_SHOTS")
	if dir == "" {
		t.Skip("CONSOLE_SHOTS names no folder")
	}

	s := site.New(t)
	startWithBackupToken(s)
	d := &site.Desk{Browser: site.NewBrowser(t), S: s, Base: site.ConsoleURL(s)}
	d.Authenticator(webauthn.AuthenticatorTransportInternal)
	d.Admitted(d.Line(), site.LinkIn(t, s.Banner))
	furnish(s)
	d.SignIn(d.Base)
	d.StayConfirmed()

	// The overview is pictured first, while no request waits for a vote.
	d.Open("")
	d.Do(browse.Click("#checklist form button"), browse.Until(`!document.querySelector("#checklist")`))
	if shown := d.Text("#live"); !strings.Contains(shown, "All systems operational") {
		t.Errorf("the overview shows %q, want a healthy CA", shown)
	}
	pictureInAllLooks(d, "", dir)

	request := s.Asked("key", "generate", "billing", "--purpose", "sealing", "--algorithm", "HMAC-256", "--reason", "Invoices in S3")
	queue := []string{"", "approvals/" + request, "keys/release", "policies/sealing/orders/edit"}
	seen := map[string]bool{}
	for ; len(queue) > 0; queue = queue[1:] {
		page := queue[0]
		name := pictureName(page)
		if seen[name] {
			continue
		}

		seen[name] = true
		html := d.Fetch(page)
		if !strings.HasPrefix(html, "<!DOCTYPE html>") {
			continue
		}

		for _, link := range consoleLink.FindAllStringSubmatch(html, -1) {
			queue = append(queue, link[1])
		}

		if page != "" {
			pictureInAllLooks(d, page, dir)
		}
	}
}

// pictureInAllLooks writes those pictures of a page whose names match CONSOLE_LOOKS.
func pictureInAllLooks(d *site.Desk, page, dir string) {
	wanted := regexp.MustCompile(os.Getenv("CONSOLE_LOOKS"))
	for _, look := range []look{{"light", 1280}, {"dark", 1280}, {"light", 390}} {
		if file := fmt.Sprintf("%s-%s-%d.png", pictureName(page), look.scheme, look.width); wanted.MatchString(file) {
			look.picture(d, page, filepath.Join(dir, file))
		}
	}
}

var consoleLink = regexp.MustCompile(`<a [^>]*href="/console/([^"?#]*)[^"]*"`)

// startWithBackupToken starts a development CA that has a backup. A start with --approve sets that up, and later starts keep it.
func startWithBackupToken(s *site.Site) {
	usual := s.Args
	s.Args = append(slices.Clone(usual), "--approve")
	s.Start()
	s.Stop()

	s.Args = usual
	s.Start()
}

// furnish gives a new CA the things of a small company.
func furnish(s *site.Site) {
	line, out := site.CommandLine{T: s.T, S: s}, s.T.TempDir()
	s.PutInForce(map[string]string{
		"profiles/edge": `{"description": "Load balancers", "keys": ["P-256"], "validity": "21d", "names": {"kinds": ["dns"]},
			"key_usage": ["digitalSignature"], "ext_key_usage": ["serverAuth"]}`,
		"provisioners/lab": `{"names": {"permit": ["lab.corp.internal"]}, "external_account_required": true}`,
	})

	s.Decided("key", "generate", "release", "--purpose", "code", "--algorithm", "P-256")
	s.Decided("key", "generate", "orders", "--purpose", "sealing", "--algorithm", "HMAC-256")
	line.Run(0, "machine", "new-token", "shop", "--role", "sealer,key=orders")
	s.OneOrder()

	profiles := []string{"tls-server", "mtls", "edge", "tls-server", "short-lived"}
	for i, host := range strings.Fields("api auth billing build cache chat db git grafana ldap mail metrics queue registry shop wiki") {
		for k, zone := range []string{"staging", "prod"} {
			name := host + "." + zone + ".corp.internal"
			line.Run(0, "cert", "issue", name, "--profile", profiles[(i+k)%len(profiles)], "--out", filepath.Join(out, name))
		}
	}

	line.Run(0, "cert", "revoke", "--search", "registry.staging", "--reason", "superseded")
}

// pictureName makes "certificates-ID-revoke" of a page's path. Pages of one kind get one name.
func pictureName(page string) string {
	name := regexp.MustCompile(`[\w-]{16,}|\b\d+\b`).ReplaceAllString(page, "ID")
	if !regexp.MustCompile(`/(new|add|sign|adopt)$`).MatchString(name) {
		name = regexp.MustCompile(`^(policies/\w+|hsm|cas|keys|signing)/[\w-]+`).ReplaceAllString(name, "$1/NAME")
	}
	if name == "" {
		return "overview"
	}
	return strings.ReplaceAll(name, "/", "-")
}

// look is a colour scheme and a width of the window.
type look struct {
	scheme string
	width  int64
}

func (l look) picture(d *site.Desk, page, file string) {
	d.T.Helper()

	scheme := emulation.SetEmulatedMediaParams{Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: l.scheme}}}
	must1(chromedp.Call(d.Ctx, emulation.SetEmulatedMedia, scheme))
	d.Do(chromedp.EmulateViewport(l.width, 800))
	d.Open(page)
	if d.Script("String(document.documentElement.scrollWidth > innerWidth)") != "false" {
		d.T.Errorf("%s is wider than %d px", page, l.width)
	}

	d.Do(chromedp.Func(func(ctx context.Context, tg *chromedp.Target) error {
		png, err := chromedp.CaptureScreenshot()(ctx, tg)
		if err != nil {
			return err
		}
		return os.WriteFile(file, png, 0o644)
	}))
}
