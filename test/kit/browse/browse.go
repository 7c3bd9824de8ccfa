// Package browse has browser actions that hold on a busy machine. Those of chromedp find an element, measure it and use it in
// separate calls, between which a script may move it or a live part replace it; and its polling gives up after 30 seconds, or
// when the page is left. Each action here is a single script, tried until it succeeds or its context ends.
package browse

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/chromedp/cdproto/runtime"
	"github.com/chromedp/chromedp"
)

// attempt runs the body of a function until it throws nothing, on a page that has finished loading and is not being left.
func attempt[T any](what, body string) chromedp.Action[T] {
	return retry(what, chromedp.Evaluate[T](`(() => {
		if (document.readyState !== 'complete' || window.beingLeft) throw Error('the page is loading');
		`+body+`
	})()`, func(p *runtime.EvaluateParams) { p.UserGesture = new(true) }))
}

// retry runs a script until it succeeds or the context ends.
func retry[T any](what string, script chromedp.Action[T]) chromedp.Action[T] {
	return func(ctx context.Context, tg *chromedp.Target) (T, error) {
		var last error
		for pause := 10 * time.Millisecond; ; pause = min(pause*3/2, 200*time.Millisecond) {
			v, err := script(ctx, tg)
			if err == nil {
				return v, nil
			}

			select {
			case <-ctx.Done():
				return v, fmt.Errorf("%s: %w", what, errors.Join(last, err))
			case <-time.After(pause):
				last = err
			}
		}
	}
}

func act(what, body string) chromedp.Action[chromedp.Void] {
	return chromedp.Func(func(ctx context.Context, tg *chromedp.Target) error {
		_, err := attempt[bool](what, body+"\nreturn true;")(ctx, tg)
		return err
	})
}

func quote(text string) string {
	b, _ := json.Marshal(text) // a string always can be
	return string(b)
}

// visible is a script that names the first element of a CSS selector e.
func visible(selector string) string {
	return `const e = document.querySelector(` + quote(selector) + `);
		if (!e?.checkVisibility()) throw Error(e ? 'it is hidden' : 'it is missing');`
}

// Until waits for an expression to be true, on this page or a later one.
func Until(expression string) chromedp.Action[chromedp.Void] {
	return act("waiting until "+expression, "if (!("+expression+")) throw Error('it is false');")
}

// Shown waits for an element of a page whose scripts have run.
func Shown(selector string) chromedp.Action[chromedp.Void] {
	return act("waiting for "+selector, visible(selector))
}

// Text waits for an element and returns its text as rendered.
func Text(selector string) chromedp.Action[string] {
	return attempt[string]("reading "+selector, visible(selector)+"return e.innerText;")
}

// Read returns the text that an expression gives or promises. It is evaluated again if the page reloads itself meanwhile.
func Read(expression string) chromedp.Action[string] {
	return retry("evaluating "+expression, chromedp.Evaluate[string](expression, chromedp.EvalAwaitPromise))
}

// Click waits until a pointer could press an element, and presses it. If that leaves the page, later actions wait for the next.
func Click(selector string) chromedp.Action[chromedp.Void] {
	return act("clicking "+selector, visible(selector)+`
		if (e.matches(':disabled')) throw Error('it is disabled');
		e.scrollIntoView({block: 'center', behavior: 'instant'});
		const hit = r => e.contains(document.elementFromPoint(r.x + r.width / 2, r.y + r.height / 2));
		if (![...e.getClientRects()].some(hit)) throw Error('it is covered');
		let last;
		for (const type of ['click', 'submit']) addEventListener(type, event => { last = event; }, {once: true});
		e.focus();
		e.click();
		const follows = last?.type === 'submit' ? last.target.method !== 'dialog'
			: e.matches('a[href]:not([download], [data-export=csv], [href*="#"])');
		window.beingLeft = follows && !last.defaultPrevented;`)
}

// Reveal opens the closed menu or fold that hides an element, by a click on its summary.
func Reveal(selector string) chromedp.Action[chromedp.Void] {
	return Click("details:not([open]):has(" + selector + ") > summary")
}

// ClickInMenu opens the "…" menu that has an element, and presses the element.
func ClickInMenu(selector string) chromedp.Action[chromedp.Void] {
	return chromedp.Func(func(ctx context.Context, tg *chromedp.Target) error {
		if _, err := Reveal(selector)(ctx, tg); err != nil {
			return err
		}

		_, err := Click(selector)(ctx, tg)
		return err
	})
}
