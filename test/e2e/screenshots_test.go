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
	pictureInAllLooks(d, dir, "overview", "")

	request := s.Asked("key", "create", "billing", "--purpose", "sealing", "--algorithm", "HMAC-256", "--reason", "Invoices in S3")
	pictureScenes(t, d, dir)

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
			pictureInAllLooks(d, dir, name, page)
		}
	}
}

// pictureScenes pictures what no link leads to.
func pictureScenes(t *testing.T, d *site.Desk, dir string) {
	release, _ := askForRelease(t, d.S)
	pictureInAllLooks(d, dir, "release", "approvals/"+release)

	pictureInAllLooks(d, dir, "palette", "", browse.Click("#open-palette"), site.Enter("#jump", "rotaet"),
		browse.Shown("[data-query=rotaet]"))
	pictureInAllLooks(d, dir, "panel", "ledger/find?op=certificate", browse.Click(".entries th a"), browse.Shown("#overlay h1"))
	pictureInAllLooks(d, dir, "dialog", "connect", disconnect("shop"), browse.Shown("#overlay h1"))
	pictureInAllLooks(d, dir, "revoke", "certificates?q=wiki.prod", browse.Click("#results tbody a"), browse.Click("#revoke"),
		browse.Shown("#overlay h1"))
	pictureInAllLooks(d, dir, "connect-steps", "connect?use=acme", site.Enter("#domains", "wiki.corp.internal"), browse.Click("#review"),
		browse.Click("#ask"), browse.Shown("#setup"))
	pictureInAllLooks(d, dir, "connect-form", "connect?use=github")
	pictureInAllLooks(d, dir, "review", "connect?use=acme",
		site.Enter("#domains", "lab.corp.internal"), site.Enter("#name", "lab-servers"),
		browse.Click("#review"), browse.Shown("#ask"))

	contract := chromedp.SetUploadFiles("#file", []string{d.S.TempFile("contract.pdf", contractPDF)})
	pictureInAllLooks(d, dir, "sign-pdf", "sign", contract, browse.Click("#visible"), site.Enter("#reason", "Approved"),
		browse.Shown("#box"))
}

// contractPDF lacks its cross-reference table, which a viewer rebuilds.
const contractPDF = `%PDF-1.7
1 0 obj <</Type/Catalog/Pages 2 0 R>> endobj
2 0 obj <</Type/Pages/Kids[3 0 R]/Count 1>> endobj
3 0 obj <</Type/Page/Parent 2 0 R/MediaBox[0 0 595 842]/Contents 4 0 R
/Resources<</Font<</F <</Type/Font/Subtype/Type1/BaseFont/Helvetica>>>>>>>> endobj
4 0 obj <</Length 0>> stream
BT /F 24 Tf 72 750 Td (Service agreement) Tj /F 12 Tf 0 -40 Td (The parties agree to the terms below.) Tj ET
endstream endobj
trailer <</Root 1 0 R>>`

// pictureInAllLooks writes those pictures of a page whose names match CONSOLE_LOOKS, each after some steps on the page.
func pictureInAllLooks(d *site.Desk, dir, name, page string, steps ...chromedp.Action[chromedp.Void]) {
	wanted := regexp.MustCompile(os.Getenv("CONSOLE_LOOKS"))
	for _, look := range []look{{"light", 1280}, {"dark", 1280}, {"light", 390}, {"dark", 390}} {
		if file := fmt.Sprintf("%s-%s-%d.png", name, look.scheme, look.width); wanted.MatchString(file) {
			look.picture(d, page, filepath.Join(dir, file), steps)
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

	s.Decided("key", "create", "release", "--purpose", "code", "--algorithm", "P-256")
	s.Approve(s.Asked("connect", "shop", "--key", "orders", "--out", filepath.Join(out, "shop.token")))
	s.Approve(s.Asked("connect", "web", "--for", "acme", "--domains", "web.corp.internal"))
	s.OneOrder()
	for _, name := range []string{"contract.txt", "invoice.txt", "report.txt", "offer.txt"} {
		line.Run(0, "sign", s.TempFile(name, "the text of "+name), "--key", "document")
	}

	const devices = 2000
	client := s.Client()
	for i := range devices {
		must1(s.Issue(client, s.Token(), fmt.Sprintf("node-%04d.fleet.corp.internal", i)))
	}

	profiles := []string{"tls-server", "mtls", "edge", "tls-server", "short-lived"}
	for i, host := range strings.Fields("api auth billing build cache chat db git grafana ldap mail metrics queue registry shop wiki") {
		for k, zone := range []string{"staging", "prod"} {
			name := host + "." + zone + ".corp.internal"
			line.Run(0, "cert", "issue", name, "--profile", profiles[(i+k)%len(profiles)], "--out", filepath.Join(out, name))
		}
	}

	line.Run(0, "cert", "revoke", "--search", "registry.staging", "--cause", "superseded")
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

func (l look) picture(d *site.Desk, page, file string, steps []chromedp.Action[chromedp.Void]) {
	d.T.Helper()

	scheme := emulation.SetEmulatedMediaParams{Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: l.scheme}}}
	must1(chromedp.Call(d.Ctx, emulation.SetEmulatedMedia, scheme))
	d.Do(chromedp.EmulateViewport(l.width, 800))
	d.Open(page)
	d.Do(steps...)
	d.Do(browse.Until("document.fonts.status === 'loaded'"))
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
