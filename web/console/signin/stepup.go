package signin

import (
	"encoding/hex"
	"errors"
	"net/http"
	"time"

	"chancery/admin/quorum"
	"chancery/admin/sessions"
	"chancery/audit"
	"chancery/web/console/kit"
	"chancery/web/console/passkey"
	"chancery/web/console/urls"
)

// stepUpData is the page that asks for the passkey again.
type stepUpData struct {
	To      urls.Return
	Problem string
	Minutes int
}

// stepUpPage is GET /console/step-up.
func (h *Handlers) stepUpPage(w http.ResponseWriter, r *kit.Request) error {
	if r.Session.Kind == sessions.OIDC { // these users have no passkey here
		to := r.Site.Returns.Parse(r.URL.Query().Get("to"))
		return kit.Redirect(w, urls.SignIn.ProviderStart(to))
	}
	return h.showStepUp(w, r, http.StatusOK, stepUpData{To: r.Site.Returns.Parse(r.URL.Query().Get("to"))})
}

func (h *Handlers) showStepUp(w http.ResponseWriter, r *kit.Request, status int, d stepUpData) error {
	return bundle.Show(w, status, "stepup", r.View("", "stepup.title", d))
}

func stepUpPurpose(s *kit.Session) string { return toStepUp + hex.EncodeToString(s.ID[:]) }

// stepUpOptions is GET /console/step-up/options.
func (h *Handlers) stepUpOptions(w http.ResponseWriter, r *kit.Request) error {
	if r.Session.Kind != sessions.Officer {
		return kit.ErrNotFound
	}
	rp := passkey.RP{ID: r.Session.UserList.RPID, Origins: r.Session.UserList.Origins}
	b, err := rp.RequestOptions(h.NewChallenge(stepUpPurpose(r.Session)), credentials(r.Session.Officer))
	if err != nil {
		return err
	}
	return kit.SendJSON(w, b)
}

func credentials(o quorum.Officer) (out [][]byte) {
	for _, k := range o.Passkeys {
		out = append(out, k.ID)
	}
	return out
}

// stepUp is POST /console/step-up: the same person shows a passkey again, and the session
// gets a new id.
func (h *Handlers) stepUp(w http.ResponseWriter, r *kit.Request) error {
	if r.Session.Kind != sessions.Officer {
		return kit.ErrNotFound
	}

	to := r.Site.Returns.Parse(r.Fields.Get("to"))
	if wait, ok := h.allowAttempt(w, r, "step-up"); !ok {
		return h.showStepUp(w, r, http.StatusTooManyRequests,
			stepUpData{To: to, Problem: "signin.wait", Minutes: int(wait/time.Minute) + 1})
	}

	ctx, cancel := r.Detach()
	defer cancel()

	o, _, err := h.verifyAssertion(ctx, stepUpPurpose(r.Session), r.Fields.Get("assertion"), r.Session.UserList)
	if err == nil && o.Name != r.Session.Officer.Name {
		err = &refusedPasskey{errors.New("the passkey is another officer's")}
	}

	if refused, ok := errors.AsType[*refusedPasskey](err); ok {
		r.Site.Log.Warn("failed step-up", "id", r.ID, "officer", r.Session.Officer.Name, "remote", r.Addr(), "err", refused.error)
		h.Recorder.Refused(audit.Refusal{Kind: "console:step-up", Detail: "passkey refused", Client: r.ClientAddr()})
		return h.showStepUp(w, r, http.StatusUnauthorized, stepUpData{To: to, Problem: "signin.wrong"})
	}

	h.attempts.refund("step-up", r.Addr())
	if err != nil {
		return err
	}
	if err := h.Sessions.Rotate(ctx, w, r); err != nil {
		return err
	}

	return kit.Redirect(w, to.Path())
}
