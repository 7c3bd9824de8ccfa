package browse

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"chancery/test/kit/await"
	"chancery/test/kit/tier"
)

// Chromium returns the one browser of this process, and starts it at the first call. Tests share nothing in it if each opens
// its tabs with chromedp.WithNewBrowserContext. TestMain calls [Close].
func Chromium(t testing.TB) context.Context {
	t.Helper()
	tier.Real(t)
	browser, err := launchOnce()
	if err != nil {
		t.Fatal(err)
	}
	return browser
}

// Close ends the browser, if a test started it.
func Close() { stop() }

var (
	launchOnce = sync.OnceValues(launch)
	stop       = func() {}
)

func launch() (context.Context, error) {
	path, err := find()
	if err != nil {
		return nil, err
	}

	profile, err := os.MkdirTemp("", "chancery-chromium-")
	if err != nil {
		return nil, err
	}

	options := append(chromedp.DefaultExecAllocatorOptions[:],
		chromedp.ExecPath(path), chromedp.Headless, chromedp.DisableGPU, chromedp.UserDataDir(profile),
		chromedp.WSURLReadTimeout(await.Patience), chromedp.Flag("no-sandbox", os.Geteuid() == 0))
	for _, flag := range []string{
		"disable-quic", "no-first-run", "disable-background-networking", "disable-component-update", "disable-sync",
	} {
		options = append(options, chromedp.Flag(flag, true))
	}

	allocator, stopAllocator := chromedp.NewExecAllocator(context.Background(), options...)
	browser, stopBrowser := chromedp.NewContext(allocator)
	stop = func() {
		stopBrowser()
		stopAllocator()
		removeProfile(profile)
	}

	if err := chromedp.Do(browser, chromedp.Navigate("about:blank")); err != nil {
		return nil, err
	}

	return browser, nil
}

func find() (string, error) {
	if path := os.Getenv("CHROMIUM"); path != "" {
		return path, nil
	}
	for _, name := range []string{"chromium", "chromium-browser", "google-chrome"} {
		if path, err := exec.LookPath(name); err == nil {
			return path, nil
		}
	}
	return "", errors.New("no Chromium found: make deps-test installs it, or set CHROMIUM")
}

// removeProfile tries for a while, because Chromium's children may write to the folder after the browser has ended.
func removeProfile(dir string) {
	deadline := time.Now().Add(10 * time.Second)
	for os.RemoveAll(dir) != nil && time.Now().Before(deadline) {
		time.Sleep(20 * time.Millisecond)
	}
}
