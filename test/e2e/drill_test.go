package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/chromedp/cdproto/webauthn"
	"github.com/chromedp/chromedp"
	"golang.org/x/crypto/acme"
	"golang.org/x/sync/errgroup"

	"chancery/ca/firedrill"
	"chancery/test/kit/await"
	"chancery/test/kit/browse"
	"chancery/test/kit/expect"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
	"chancery/test/kit/story"
)

// TestFireDrill rehearses in a browser that the issuing key is compromised, on 200 names, and has the
// downloaded report verified offline. Then it happens: successor, waves, revocation, and the report again.
func TestFireDrill(whole *testing.T) {
	whole.Parallel()
	t := story.Of(whole)
	s := site.New(t)
	s.Start()
	client, token := s.Client(), s.Token()
	const clients, each, asked, quick = 8, 20, 40, 2
	r := site.NewResponder(t, s.Challenge)
	var accounts []*acme.Client
	enrol := func(accounts []*acme.Client) {
		t.Helper()

		var g errgroup.Group
		for i, c := range accounts {
			g.Go(func() error {
				for n := range each {
					if err := r.Order(c, fmt.Sprintf("n%d-%d.localhost", i, n)); err != nil {
						return err
					}
				}
				return nil
			})
		}

		if err := g.Wait(); err != nil {
			t.Fatal(err)
		}
	}
	for range clients {
		accounts = append(accounts, s.AcmeClient())
	}
	enrol(accounts)
	for i := range asked {
		c, err := s.Issue(client, token, fmt.Sprintf("asked%d.example.lab", i))
		if err != nil {
			t.Fatal(err)
		}

		if i == 0 {
			if code, err := s.API(client, token, "POST", "/api/v1/blocked-keys",
				map[string]string{"key": c.Certificate, "reason": "found in a repository"}, nil); code != 200 {
				t.Fatalf("blocking a key = %d, %v; want 200", code, err)
			}
		}
	}

	var (
		dir string
		b   *site.Browser
		own int
	)
	downloaded := func(id, pattern string) (file string) {
		t.Helper()

		b.Do(chromedp.Click(id)) // browse.Click would expect another page
		await.Until(t, "the browser has saved the file", func() bool {
			found, _ := filepath.Glob(filepath.Join(dir, pattern))
			if len(found) != 1 {
				return false
			}
			file = found[0]
			info, err := os.Stat(file) // an empty file reserves the name
			return err == nil && info.Size() > 0
		})

		return file
	}
	t.Step("a rehearsal in the console counts the damage", func() {
		var base string
		base, dir = site.ConsoleURL(s), t.TempDir()
		b = site.NewBrowser(t)
		b.Authenticator(webauthn.AuthenticatorTransportInternal)
		b.Admitted(site.CommandLine{T: t, S: s}, site.LinkIn(t, s.Banner))
		b.SignIn(base)
		b.DownloadTo(dir)
		b.Do(browse.Open(base+"cas"), browse.Shown(`[data-ca="issuing"]`),
			browse.ClickInMenu(`a[href="/console/cas/issuing/drill"]`), browse.Shown("#begin"),
			chromedp.SendKeys("#reason", "yearly exercise"), browse.Click("#begin"), browse.Shown("#kept a"),
			browse.Click("#kept a"), browse.Shown("#file"))

		own = 1 // the server's own certificate
		for field, want := range map[string]int{
			"certificates": clients*each + asked + own, "renewing": clients*each + own, "waiting": asked - 1, "refused": 1,
		} {
			if got := b.Text("#" + field); got != fmt.Sprint(want) {
				t.Errorf("%s: %s, want %d", field, got, want)
			}
		}
	})

	var (
		text []byte
		err  error
		d    firedrill.Report
	)
	report := func(text string) (d firedrill.Report) {
		t.Helper()
		if err := json.Unmarshal([]byte(text), &d); err != nil {
			t.Fatal(err)
		}
		return d
	}
	t.Step("its report is provable", func() {
		file := downloaded("#file", "report-*.json")
		entry := site.MustUint(t, strings.TrimSuffix(strings.TrimPrefix(filepath.Base(file), "report-"), ".json"))
		await.Until(s.T, "the report has a proof", func() bool { // a checkpoint comes within a second
			var proof json.RawMessage
			code, _ := s.API(client, token, "GET", fmt.Sprint("/ledger/bundle/", entry), nil, &proof)
			return code == 200
		})

		proof := downloaded("#proof", "*proof*.json")
		if v := program.VerifyExport(t, 0, proof, file); len(v.Files) != 1 {
			t.Errorf("the verifier found the files %+v, want the report", v.Files)
		}

		text, err = os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}

		d = report(string(text))
		expect.Equal(t, "the rehearsal's report: Rehearsal", d.Rehearsal, true)
		expect.Equal(t, "the rehearsal's report: Reason", d.Reason, "yearly exercise")
		if len(d.Impact.Cases) != asked {
			t.Errorf("the rehearsal's report: got %d cases, want %d: %+v", len(d.Impact.Cases), asked, d.Impact.Cases)
		}
		if d.Pace.PerSecond <= 0 {
			t.Errorf("the rehearsal's report: signatures a second is %v, want more than 0", d.Pace.PerSecond)
		}
		expect.Equal(t, "the rehearsal's report: state of the first step", d.Steps[0].State, "next")

		broken(t, entry, "does not record it", proof,
			s.TempFile("other.json", strings.Replace(string(text), "found in a", "found in no", 1)))
		b.Clean()
	})

	var all int
	t.Step("clients move to the successor", func() {
		rotate := []string{"ca", "rotate", "issuing", "--compromised"}
		s.Decided(rotate...) // the successor
		s.Decided(rotate...) // which takes over
		expect.Contains(t, "ca rotate", s.Command(0, append(rotate, "--waves", "4", "--every", "2h")...), "waves: 4, each of 2h")

		enrol(accounts[:quick])
		var now struct {
			Left, Replaced int
			Window         struct{ Waves int }
		}
		await.Until(s.T, "the quick clients have new certificates", func() bool {
			if _, err := s.API(client, token, "GET", "/api/v1/issuers/issuing/replacement", nil, &now); err != nil {
				t.Fatal(err)
			}
			return now.Replaced == quick*each
		})

		all = clients*each + asked + own
		expect.Equal(t, "the replacement: Left", now.Left, all-quick*each)
		expect.Equal(t, "the replacement: Window.Waves", now.Window.Waves, 4)

		out := s.Command(0, rotate...)
		expect.Contains(t, "ca rotate: output", out, fmt.Sprintf("certificates in use are replaced: %d of %d", quick*each, all))
		expect.Contains(t, "ca rotate: output", out, "chancery ca revoke issuing --cause cACompromise")
	})

	t.Step("the issuer is revoked, with a provable report", func() {
		s.Decided("ca", "revoke", "issuing", "--cause", "cACompromise")
		final := filepath.Join(dir, "final.json")
		out := s.Command(0, "ca", "drill", "issuing", "--reason", "key found in a backup", "--out", final)
		if text, err = os.ReadFile(final); err != nil {
			t.Fatal(err)
		}

		d = report(string(text))
		expect.Equal(t, "the final report: Rehearsal", d.Rehearsal, false)
		expect.Equal(t, "the final report: Impact.Certificates", d.Impact.Certificates, all-quick*each)
		expect.Equal(t, "the final report: state of the last step", d.Steps[len(d.Steps)-1].State, "done")
		if len(d.Entries) < 6 {
			t.Errorf("the final report: got %d entries, want at least 6: %+v", len(d.Entries), d.Entries)
		}

		s.AuditVerify()
		last := regexp.MustCompile(`audit log entry +(\d+)`).FindStringSubmatch(out)
		await.Until(s.T, "the last entry has a proof", func() bool {
			var proof json.RawMessage
			code, _ := s.API(client, token, "GET", "/ledger/bundle/"+last[1], nil, &proof)
			return code == 200
		})

		folder := filepath.Join(dir, "export")
		s.Command(0, "audit", "export", "--config", s.OverlayFile, "--out", folder)
		if v := program.VerifyExport(t, 0, folder, final); len(v.Files) != 1 || fmt.Sprint(v.Files[0].Index) != last[1] {
			t.Errorf("the verifier found the files %+v, want one at entry %s", v.Files, last[1])
		}
	})
}
