package browse_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"testing"

	"github.com/chromedp/chromedp"

	"chancery/test/kit/await"
	"chancery/test/kit/browse"
)

func TestMain(m *testing.M) {
	code := m.Run()
	browse.Close()
	os.Exit(code)
}

// The page of a request reloads itself when the request is done, which may be just when a test reads it or moves on.
func TestAPageThatReloadsItself(t *testing.T) {
	tab, stop := chromedp.NewContext(browse.Chromium(t), chromedp.WithNewBrowserContext())
	defer stop()

	ctx, cancel := context.WithDeadline(tab, await.Deadline(t))
	defer cancel()

	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Cross-Origin-Opener-Policy", "same-origin")
		w.Header().Set("Cache-Control", "no-store")
		fmt.Fprintf(w, `<!doctype html><main>%t</main><script>addEventListener('beforeunload', () => {})</script>`, r.URL.Path == "/next")
	}))
	defer srv.Close()

	if err := chromedp.Do(ctx, browse.Start(), browse.Open(srv.URL+"/live")); err != nil {
		t.Fatal(err)
	}

	read := func(expression, want string) {
		t.Helper()
		if got, err := chromedp.Run(ctx, browse.Read(expression)); err != nil || got != want {
			t.Fatalf("%s gives %q, want %q: %v", expression, got, want, err)
		}
	}

	read(`sessionStorage.reloaded ?? new Promise(() => { sessionStorage.reloaded = 'yes'; location.reload(); })`, "yes")
	for delay := range 15 {
		read(fmt.Sprintf(`setTimeout(() => { location.href = '/live'; }, %d); ''`, delay), "")
		if err := chromedp.Do(ctx, browse.Open(srv.URL+"/next")); err != nil {
			t.Fatalf("reload after %d ms: %v", delay, err)
		}
		read(`document.querySelector('main').innerText`, "true")
	}
}
