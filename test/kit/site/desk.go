package site

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/chromedp/chromedp"

	"chancery/test/kit/browse"
)

// Desk is an administrator at the console of a real server.
type Desk struct {
	*Browser
	S         *Site
	Base      string
	Downloads string
}

func (d *Desk) Line() CommandLine { return CommandLine{d.T, d.S} }

// StayConfirmed keeps a slow machine from adding a passkey prompt to a journey.
func (d *Desk) StayConfirmed() {
	d.S.SQLAsNode("UPDATE console_session SET stepped = ?", time.Now().Add(time.Hour).UnixMicro())
}

func (d *Desk) Open(page string) {
	d.T.Helper()
	d.Do(browse.Open(d.Base+page), browse.Shown("#main"))
}

func (d *Desk) Contains(text string, parts ...string) {
	d.T.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			d.T.Errorf("%q is missing in:\n%.2500s", part, text)
		}
	}
}

// Fetch returns the HTML of a page without showing it.
func (d *Desk) Fetch(page string) string {
	d.T.Helper()
	return d.Script(fmt.Sprintf("fetch(%q).then(r => r.text())", d.Base+page))
}

// Task is what an administrator wants to get done, step by step: one click, or one field filled. The steps are bounded, as
// people take seconds for each; how long the console takes is only reported.
type Task struct {
	b     *Browser
	name  string
	steps int
	began time.Time
}

func (k *Task) Step(a ...chromedp.Action[chromedp.Void]) {
	k.b.T.Helper()
	k.steps++
	k.b.Do(a...)
}

func (k *Task) Done(most int) {
	k.b.T.Helper()
	k.b.T.Logf("task %q: %d steps, in which browser and server took %s", k.name, k.steps, time.Since(k.began).Round(10*time.Millisecond))
	if k.steps > most {
		k.b.T.Errorf("%s takes %d steps, %d were enough", k.name, k.steps, most)
	}
}

// Enter returns a value that someone pastes or chooses.
func Enter(selector, value string) chromedp.Action[chromedp.Void] {
	text, _ := json.Marshal(value) // a string always can be
	return doing(fmt.Sprintf(
		`{ const e = document.querySelector(%q); e.value = %s; e.dispatchEvent(new Event('input', {bubbles: true})); }`, selector, text))
}

func doing(script string) chromedp.Action[chromedp.Void] {
	return chromedp.Func(func(ctx context.Context, tg *chromedp.Target) error {
		_, err := chromedp.Evaluate[any](script)(ctx, tg)
		return err
	})
}
