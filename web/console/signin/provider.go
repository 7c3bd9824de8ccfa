package signin

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"net/http"
	neturl "net/url"
	"strings"
	"time"

	"chancery/admin/oidc"
	"chancery/admin/sessions"
	"chancery/audit"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

// Provider is an OpenID provider for users who are not officers; *oidc.Provider implements it.
type Provider interface {
	// Start returns the URL to send the browser to; fresh forces the user to authenticate again.
	Start(ctx context.Context, now time.Time, fresh bool) (to string, f oidc.Flow, err error)
	// Finish checks what came back against the flow. Errors wrap oidc.ErrRefused, or say that the provider does not answer.
	Finish(ctx context.Context, now time.Time, f oidc.Flow, query neturl.Values) (oidc.Person, error)
	// Fingerprint changes with the configuration: sessions that were opened under other settings end.
	Fingerprint() [32]byte
}

// flowCookie holds a sign-in in progress, its return address, and the ID of the session that it replaces: the browser comes back from
// another site, and so does not send the strict session cookie. That is why this cookie is Lax. On its own it grants nothing.
const flowCookie = "__Host-chancery-oidc"

func newFlowCookie(value string, age int) *http.Cookie {
	return &http.Cookie{
		Name:     flowCookie,
		Value:    value,
		Path:     "/",
		Secure:   true,
		HttpOnly: true,
		SameSite: http.SameSiteLaxMode,
		MaxAge:   age,
	}
}

// providerStart is GET /console/oidc/start: it redirects to the provider. A user who is already signed in must authenticate
// again there.
func (h *Handlers) providerStart(w http.ResponseWriter, r *kit.Request) error {
	if h.Provider == nil {
		return kit.ErrNotFound
	}

	to := r.Site.Returns.Parse(r.URL.Query().Get("to"))
	address, f, err := h.Provider.Start(r.Context(), h.Now(), r.Session != nil)
	if err != nil {
		r.Site.Log.Error("the OpenID provider cannot be asked", "id", r.ID, "err", err)
		return h.showSignIn(w, r, http.StatusBadGateway, signInData{To: to, Problem: "oidc.away"})
	}

	instead := ""
	if r.Session != nil {
		instead = hex.EncodeToString(r.Session.ID[:])
	}
	http.SetCookie(w, newFlowCookie(f.Encode()+"~"+to.String()+"~"+instead, 600))

	// The one redirect to another site: its address comes from the provider's own document.
	w.Header().Set("Location", address)
	w.WriteHeader(http.StatusSeeOther)
	return nil
}

// providerCallback is GET /console/oidc/callback. The answer is a page and not a redirect:
// the browser comes from another site, and would not send our strict cookie along.
func (h *Handlers) providerCallback(w http.ResponseWriter, r *kit.Request) error {
	if h.Provider == nil {
		return kit.ErrNotFound
	}
	if len(r.CookiesNamed(flowCookie)) == 0 { // there is nothing to guess at: other sites can make a browser ask this
		return h.showSignIn(w, r, http.StatusUnauthorized, signInData{Problem: "oidc.refused"})
	}

	http.SetCookie(w, newFlowCookie("", -1))
	if wait, ok := h.allowAttempt(w, r, "oidc"); !ok {
		return h.showSignIn(w, r, http.StatusTooManyRequests, signInData{Problem: "signin.wait", Minutes: int(wait/time.Minute) + 1})
	}

	ctx, cancel := r.Detach()
	defer cancel()

	who, to, instead, err := h.finishFlow(ctx, r)
	if errors.Is(err, oidc.ErrRefused) {
		r.Site.Log.Warn("failed sign-in with the OpenID provider", "id", r.ID, "remote", r.Addr(), "err", err)
		h.Recorder.Refused(audit.Refusal{Kind: "console:oidc", Detail: "refused", Client: r.ClientAddr()})
		return h.showSignIn(w, r, http.StatusUnauthorized, signInData{To: to, Problem: "oidc.refused"})
	}

	h.attempts.refund("oidc", r.Addr())
	if err != nil {
		r.Site.Log.Error("the OpenID provider cannot be asked", "id", r.ID, "err", err)
		return h.showSignIn(w, r, http.StatusBadGateway, signInData{To: to, Problem: "oidc.away"})
	}

	op := audit.NewOpID()
	if err := h.Recorder.Session(ctx, audit.Session{ID: op, Requester: who.Principal().Requester(), Client: r.ClientAddr()}); err != nil {
		return fmt.Errorf("recording a sign-in: %w", err)
	}

	roles, err := sessions.EncodeRoles(who.Principal())
	if err != nil {
		return err
	}

	now := h.Now()
	if who.At.After(now) {
		who.At = now
	}

	err = h.Sessions.Open(ctx, w, r, instead, sessions.Session{
		Kind:          sessions.OIDC,
		Subject:       who.Subject,
		Credential:    []byte{},
		Roles:         roles,
		Entry:         h.Provider.Fingerprint(),
		Authenticated: who.At,
		Op:            op,
	})
	if err != nil {
		return err
	}

	r.Site.Log.Info("signed in with the OpenID provider", "id", r.ID, "subject", who.Subject, "remote", r.Addr())
	return bundle.Show(w, http.StatusOK, "continue", r.View("", "signin.title", to))
}

// finishFlow returns the user of a callback, the return address, and the browser's previous session.
func (h *Handlers) finishFlow(ctx context.Context, r *kit.Request) (who oidc.Person, to urls.Return, had sessions.ID, err error) {
	cookies := r.CookiesNamed(flowCookie)
	if len(cookies) != 1 {
		return who, to, had, fmt.Errorf("%w: there is no sign-in in progress in this browser", oidc.ErrRefused)
	}

	text, rest, _ := strings.Cut(cookies[0].Value, "~")
	place, instead, _ := strings.Cut(rest, "~")
	to = r.Site.Returns.Parse(place)
	if b, err := hex.DecodeString(instead); err == nil && len(b) == len(had) {
		had = sessions.ID(b)
	}

	f, err := oidc.DecodeFlow(text)
	if err != nil {
		return who, to, had, err
	}

	query, err := neturl.ParseQuery(r.URL.RawQuery)
	if err != nil {
		return who, to, had, fmt.Errorf("%w: the answer cannot be read", oidc.ErrRefused)
	}

	who, err = h.Provider.Finish(ctx, h.Now(), f, query)
	return who, to, had, err
}
