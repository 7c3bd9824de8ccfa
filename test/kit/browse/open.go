package browse

import (
	"context"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/page"
	"github.com/chromedp/chromedp"
)

// Start is the first action of a tab. From then on, actions wait for the next page when a live part has begun to load one.
func Start() chromedp.Action[chromedp.Void] {
	watch := page.AddScriptToEvaluateOnNewDocumentParams{Source: `addEventListener('htmx:after:request', e => {
		if (e.detail.ctx.hx?.redirect && !e.defaultPrevented) window.beingLeft = true;
	});`}
	return chromedp.Steps(chromedp.Navigate("about:blank"), chromedp.Func(func(ctx context.Context, tg *chromedp.Target) error {
		_, err := cdp.Call(ctx, tg, page.AddScriptToEvaluateOnNewDocument, watch)
		return err
	}))
}

// Open loads an address as if it were typed. It goes by way of an empty page: if the current one reloads itself at the same moment,
// Chromium aborts a navigation that DevTools asked for, or never finishes it.
func Open(url string) chromedp.Action[chromedp.Void] {
	leave := retry("leaving the page", chromedp.Evaluate[bool](`(() => {
		if (location.href === 'about:blank' && document.readyState === 'complete') return true;
		if (!window.beingEmptied) location.replace('about:blank');
		window.beingEmptied = true;
		throw Error('it is still shown');
	})()`))

	return chromedp.Func(func(ctx context.Context, tg *chromedp.Target) error {
		if _, err := leave(ctx, tg); err != nil {
			return err
		}
		_, err := chromedp.Navigate(url)(ctx, tg)
		return err
	})
}
