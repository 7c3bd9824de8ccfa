package bench

import (
	"html"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"chancery/test/kit/program"
	"chancery/test/kit/site"
)

// pageTime is what the server may take for any page of the console beside a million certificates.
const pageTime = 50 * time.Millisecond

// BenchmarkPages walks through the console of a CA with a million certificates: from page to page by the links that
// are there, to two of each kind, and by the searches below. It names the slowest pages.
func BenchmarkPages(b *testing.B) {
	s, cookie := manySite(b)
	s.Start()
	c := &http.Client{Timeout: time.Minute, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	base := strings.TrimSuffix(site.ConsoleURL(s), "/console/")
	get := func(path string) (string, time.Duration) {
		r, err := http.NewRequest("GET", base+path, nil)
		if err != nil {
			b.Fatal(err)
		}

		r.Header.Set("Cookie", cookie)
		began := time.Now()
		resp, err := c.Do(r)
		if err != nil {
			b.Fatal(err)
		}
		defer resp.Body.Close()

		text, err := io.ReadAll(resp.Body)
		if err != nil || resp.StatusCode != 200 {
			b.Errorf("GET %s = %d, %v; want 200", path, resp.StatusCode, err)
		}

		return string(text), time.Since(began)
	}

	serverCPU := func() time.Duration {
		var ts unix.Timespec
		if err := unix.ClockGettime(int32(^s.Cmd.Process.Pid<<3|2), &ts); err != nil { // as clock_getcpuclockid(3) does on Linux
			b.Fatalf("reading the server's CPU time: %v", err)
		}
		return time.Duration(ts.Nano())
	}

	todo := []string{
		"/console/", "/console/live", "/console/hsm/live", "/console/keys/live", "/console/certificates?q=state%3Aoverdue",
		"/console/certificates?q=w0424", "/console/certificates?q=corp.example+-profile%3Atls-server",
		"/console/certificates?before=1000000", "/console/certificates/revoke?q=w000424", "/console/certificates/revoke?q=corp.example",
		"/console/certificates/revoke?q=state%3Aoverdue", "/console/jump?q=w0424", "/console/jump?q=corp",
		"/console/ledger/find?key=issuing", "/console/ledger/find?op=revoke", "/console/ledger/find?actor=nobody",
		"/console/ledger/find?before=1000000&outcome=orphan",
		"/console/certificates/count", "/console/certificates/count?q=corp.example", "/console/certificates/count?q=state%3Aoverdue",
		"/console/certificates?q=state%3Alapsed", "/console/certificates?q=state%3Aexpired", "/console/certificates?sort=name",
		"/console/certificates?q=w0424&sort=expires", "/console/certificates/dismiss?q=state%3Alapsed",
	}

	type page struct {
		path       string
		least, mid time.Duration
		cpu        time.Duration // of the whole server; it says more than the others on a busy machine
	}

	var pages []page
	for b.Loop() {
		pages = nil
		seen := map[string]int{}
		for queue := slices.Clone(todo); len(queue) > 0; queue = queue[1:] {
			path := queue[0]
			text, _ := get(path)
			times, cpu := make([]time.Duration, 5), time.Hour
			for i := range times {
				before := serverCPU()
				_, times[i] = get(path)
				cpu = min(cpu, serverCPU()-before)
			}

			slices.Sort(times)
			pages = append(pages, page{path, times[0], times[2], cpu})
			for _, link := range pageLink.FindAllStringSubmatch(text, -1) {
				to := html.UnescapeString(link[1])
				if kind := anyName.ReplaceAllString(to, "*"); seen[kind] < 2 && !slices.Contains(todo, to) &&
					!strings.HasPrefix(to, "/console/static/") && !strings.Contains(to, ".csv") && !strings.Contains(to, "/export") {
					seen[kind]++
					queue = append(queue, to)
				}
			}
		}
	}

	slices.SortFunc(pages, func(x, y page) int { return int(y.mid - x.mid) })
	for _, p := range pages[:12] {
		b.Logf("%6.1f ms, at least %6.1f, CPU %5.1f  %s", p.mid.Seconds()*1000, p.least.Seconds()*1000, p.cpu.Seconds()*1000, p.path)
	}

	late := 0
	for _, p := range pages {
		if p.mid > pageTime {
			late++
		}
	}

	b.ReportMetric(float64(len(pages)), "pages")
	b.ReportMetric(slices.MaxFunc(pages, func(x, y page) int { return int(x.cpu - y.cpu) }).cpu.Seconds()*1000, "most-cpu-ms")
	b.ReportMetric(float64(late), "late")
	b.ReportMetric(pages[0].mid.Seconds()*1000, "slowest-ms")
	b.ReportMetric(pages[len(pages)/2].mid.Seconds()*1000, "median-ms")
}

var (
	pageLink = regexp.MustCompile(`href="(/console[^"#]*)`)
	listens  = regexp.MustCompile(`(?m)^ +(https?): "?(127\.0\.0\.1:\d+)`)
	anyName  = regexp.MustCompile(`[0-9a-f]{16,}|\d+|=[^&]*`)
)

// manySite returns a CA with a million certificates and as many orders, and the cookie of someone who may see all. It stays
// in the user's cache, as making it takes minutes.
func manySite(b *testing.B) (*site.Site, string) {
	b.Helper()

	cache, err := os.UserCacheDir()
	if err != nil {
		b.Fatal(err)
	}

	s := site.New(b)
	s.Dir = filepath.Join(cache, "chancery-bench", "site-4")
	s.DatabaseURL = "sqlite:" + filepath.Join(s.Dir, "chancery.db")

	cookie := filepath.Join(s.Dir, "cookie") // written last
	if _, err := os.Stat(cookie); err != nil {
		if err := os.RemoveAll(s.Dir); err != nil {
			b.Fatal(err)
		}

		began := time.Now()
		s.Start()
		s.OneOrder()
		if _, err := s.Issue(s.Client(), s.Token(), firstHost+".eu.corp.example"); err != nil {
			b.Fatal(err)
		}

		value := s.SignedInCookie()
		s.Stop()
		fillMany(s, b)
		s.SQL(manyOrders)
		measured(b, "adopting the rows", program.Chancery, s.AdoptArgs()...) // it takes longer than a test would wait
		if err := os.WriteFile(cookie, []byte(value), 0o600); err != nil {
			b.Fatal(err)
		}
		b.Logf("made in %s", time.Since(began).Round(time.Second))
	}

	for _, at := range listens.FindAllStringSubmatch(s.Read("chancery.yaml"), -1) { // it stays where it was first
		*map[string]*string{"http": &s.HTTP, "https": &s.HTTPS}[at[1]] = at[2]
	}

	now := time.Now()
	s.SQLAsNode("UPDATE console_session SET created = ?, seen = ?, stepped = ?",
		now.UnixMicro(), now.UnixMicro(), now.Add(time.Hour).UnixMicro())
	return s, s.Read("cookie")
}
