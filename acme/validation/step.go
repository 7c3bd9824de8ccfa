package validation

import (
	"strconv"
	"strings"
	"time"
)

// Step is one action of a validation, for the administrator who asks why it failed. It may show what hosts inside the network answer, so it
// is not for the requester.
type Step struct {
	After  int64  `json:"after_us"`        // microseconds since the validation began
	What   string `json:"what"`            // dns, connect, tls, request, answer, again; of an attestation: root, key, os, device
	Target string `json:"target,omitzero"` // what was asked: a name and type, an address, a URL; escaped, as a redirect may have chosen it
	Result string `json:"result,omitzero"` // the result, short and escaped
}

const maxSteps = 64 // five redirects with eight addresses each, at most

func (a *attempt) addStep(what, target, result string) {
	if len(a.steps) < maxSteps {
		a.steps = append(a.steps,
			Step{After: time.Since(a.began).Microseconds(), What: what, Target: strings.Trim(quote(target), `"`), Result: result})
	}
}

// outcome returns an error as a step shows it.
func outcome(err error) string {
	if err == nil {
		return "ok"
	}
	return strings.Trim(quote(err.Error()), `"`)
}

// quote makes untrusted text safe to display: at most 200 characters of quoted ASCII without markup.
func quote(s string) string {
	const limit = 200
	cut := ""
	if len(s) > limit {
		s = s[:limit]
		cut = "…"
	}

	// Escapes can make the text too long again. A cut inside one must not leave a backslash before the closing quote.
	q := strconv.QuoteToASCII(strings.ToValidUTF8(s, "?"))
	if len(q) > limit+2 {
		q = strings.TrimRight(q[:limit], `\`) + `"`
		cut = "…"
	}
	return strings.NewReplacer("<", `\x3c`, ">", `\x3e`, "&", `\x26`).Replace(q) + cut
}
