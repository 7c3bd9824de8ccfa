package console_test

import (
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"golang.org/x/net/html"

	"chancery/admin"
	"chancery/admin/policy"
	"chancery/test/kit/browse"
	. "chancery/test/kit/consoletest"
	"chancery/test/kit/expect"
	"chancery/test/kit/requesttest"
	"chancery/test/kit/tier"
)

const (
	jobLogin = `{"method":"jwt","issuer":"https://token.actions.githubusercontent.com","roles":{"sign":{"grants":["signer,key=app"],` +
		`"claims":{"event_name":["push","release"],"repository":["example/app"]}}}}`
	releaseOfAJob = `{"key":"app","signatures":3,"list_sha256":"00ff","checked_by":"approvers",` +
		`"requester":"login:app/sign/repo:example/app:ref:refs/tags/v2.4.0","approvers":{"people":["ada"],"need":1},` +
		`"claims":{"repository":"example/app","ref":"refs/tags/v2.4.0","sha":"9f2c41d7be03a85c","run_id":"77","run_attempt":"1"}}`
)

// detailedRequests have the nested parameters that the general examples lack.
var detailedRequests = [][2]string{
	{admin.SignRelease, releaseOfAJob},
	{admin.GenerateKey, `{"name":"k","purpose":"sealing","algorithm":"HMAC-256"}`},
	{admin.ConnectProgram, `{"name":"app","use":"github","key":"app","repository":"example/app","login":` + jobLogin +
		`,"policy":{"requesters":["officer:*","login:app/sign/*"]}}`},
	{admin.ConnectProgram, `{"name":"web","use":"acme","domains":["web.lab"],"exclusive":true,"policy":{"names":{"permit":["web.lab"]}},` +
		`"default":{"names":{"deny":["web.lab"],"permit":[]}}}`},
	{admin.ChangePolicy, `{"changes":[{"kind":"login","name":"app","document":` + jobLogin + `}]}`},
	{admin.ChangePolicy, `{"changes":[{"kind":"profile","name":"odd","document":{"extensions":[{"oid":"1.2.3"}],"some_later_member":1}}]}`},
}

// everyRequest submits one request of each kind, and returns their pages by what they are.
func everyRequest(f *Fixture) map[string]string {
	pages := map[string]string{}
	put := func(action, parameters string) {
		a := f.Approvals.Put("officer:bob", action, parameters, "x")
		a.Expires = f.Clock().Add(time.Hour)
		pages[action+" "+parameters] = "/console/approvals/" + a.ID
	}

	for action, example := range requesttest.ByAction {
		put(action, example.Parameters)
	}
	for _, request := range detailedRequests {
		put(request[0], request[1])
	}
	return pages
}

// unfolded returns the text of a page's main part that no closed fold hides, and the labels in it.
func unfolded(page string) (text string, labels []string) {
	var walk func(n *html.Node, inMain bool) string
	walk = func(n *html.Node, inMain bool) (text string) {
		if n.Type == html.TextNode && inMain {
			return n.Data + " "
		}

		isClosed := n.Data == "details" && !slices.ContainsFunc(n.Attr, func(a html.Attribute) bool { return a.Key == "open" })
		for child := range n.ChildNodes() {
			if !isClosed || child.Data == "summary" {
				text += walk(child, inMain || n.Data == "main")
			}
		}

		isFileName := n.Parent != nil && n.Parent.Data == "tr" && (strings.Contains(text, "SHA-256") || strings.Contains(text, " · "))
		if inMain && (n.Data == "dt" || n.Data == "th") && !isFileName {
			labels = append(labels, strings.TrimSpace(text))
		}
		return text
	}

	return walk(Must(html.Parse(strings.NewReader(page))), false), labels
}

var (
	rawJSON = regexp.MustCompile(`[\[{]\s*["{]|\[\]|\{\}|":|\b(officer|machine|login|api):\S`)
	// A label begins with a capital letter. A name from JSON does not, and may have underscores or dots.
	unlabelled = regexp.MustCompile(`^[^A-Z]|^[^:]*\w[_.]\w|^Claim `)
)

func TestNoRequestShowsRawData(t *testing.T) {
	f := Filled(t)
	v := f.As(t, "ada")

	for what, path := range everyRequest(f) {
		text, labels := unfolded(Has(t, v.Get(path), 200))
		if raw := rawJSON.FindString(text); raw != "" {
			t.Errorf("%s shows the raw data %q: %s", what, raw, text)
		}
		for _, label := range labels {
			if unlabelled.MatchString(label) {
				t.Errorf("%s shows the field %q, want a label", what, label)
			}
		}
	}
}

func TestAChangeWithoutALabelIsAnnounced(t *testing.T) {
	f := Filled(t)
	a := f.Approvals.Put("officer:bob", admin.ChangePolicy, detailedRequests[len(detailedRequests)-1][1], "x")

	text, _ := unfolded(Has(t, f.As(t, "ada").Get("/console/approvals/"+a.ID), 200, "some_later_member"))
	expect.Contains(t, "the page", text, "Also changes 2 advanced settings")
}

func TestAReleaseLinksToItsJob(t *testing.T) {
	f := Filled(t)
	f.Policies.Docs = []policy.Document{{Kind: "login", Name: "app", Version: 1, State: policy.Active, Leaf: 5, JSON: []byte(jobLogin)}}
	a := f.Approvals.Put("officer:bob", admin.SignRelease, releaseOfAJob, "x")

	Has(t, f.As(t, "ada").Get("/console/approvals/"+a.ID), 200, "setup.exe", `id="compare"`,
		`href="https://github.com/example/app"`, `href="https://github.com/example/app/tree/v2.4.0"`,
		`href="https://github.com/example/app/commit/9f2c41d7be03a85c"`, `href="https://github.com/example/app/actions/runs/77"`)
}

func TestBrowserApproveIsOnTheFirstScreen(t *testing.T) {
	tier.Long(t)

	f, base := serveFilled(t)
	pages := everyRequest(f)
	tb := newTab(t, browse.Chromium(t), "en")
	tb.signIn(t, base)

	const inView = `(() => {
		const button = document.querySelector('#approve, #approve-later'), box = button.getBoundingClientRect();
		return scrollY === 0 && box.bottom <= innerHeight && button.contains(document.elementFromPoint(box.x + 9, box.y + 9));
	})()`
	for _, what := range slices.Sorted(maps.Keys(pages)) {
		tb.open(t, base+pages[what])
		for _, size := range [][2]int64{{390, 660}, {1280, 720}} {
			tb.do(t, chromedp.EmulateViewport(size[0], size[1]))
			if !get(t, tb, chromedp.Evaluate[bool](inView)) {
				t.Errorf("%s: Approve is not on the first screen at %d px", what, size[0])
			}
		}
	}
}
