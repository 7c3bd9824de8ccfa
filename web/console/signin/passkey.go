package signin

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/web/console/kit"
	"chancery/web/console/passkey"
	"chancery/web/console/urls"
)

// signInData is what the sign-in page shows.
type signInData struct {
	To      urls.Return
	Nobody  bool   // has a passkey yet
	OIDC    bool   // there is a provider
	Problem string // key of the catalogue, or ""
	Minutes int
}

// signInPage is GET /console/sign-in.
func (h *Handlers) signInPage(w http.ResponseWriter, r *kit.Request) error {
	to := r.Site.Returns.Parse(r.URL.Query().Get("to"))
	if r.Session != nil {
		return kit.Redirect(w, to.Path())
	}
	return h.showSignIn(w, r, http.StatusOK, signInData{To: to})
}

func (h *Handlers) showSignIn(w http.ResponseWriter, r *kit.Request, status int, d signInData) error {
	userLists, err := h.Approvals.UserLists(r.Context())
	if err != nil {
		return err
	}
	d.Nobody, d.OIDC = !userLists.Current().Enrolled(), h.Provider != nil
	return bundle.Show(w, status, "signin", r.View("", "signin.title", d))
}

// signInOptions is GET /console/sign-in/options: what script needs to ask for a passkey.
// It names no credential, so it says the same to everybody.
func (h *Handlers) signInOptions(w http.ResponseWriter, r *kit.Request) error {
	rp, err := h.relyingParty(r.Context())
	if err != nil {
		return err
	}
	b, err := rp.RequestOptions(h.NewChallenge(toSignIn), nil)
	if err != nil {
		return err
	}
	return kit.SendJSON(w, b)
}

func (h *Handlers) relyingParty(ctx context.Context) (passkey.RP, error) {
	id, origins, err := h.Enrolments.RP(ctx)
	return passkey.RP{ID: id, Origins: origins}, err
}

// allowAttempt counts an attempt before it is made; when there were too many, it tells how long to
// wait.
func (h *Handlers) allowAttempt(w http.ResponseWriter, r *kit.Request, kind string) (time.Duration, bool) {
	wait, ok := h.attempts.allow(kind, r.Addr(), h.Now())
	if !ok {
		w.Header().Set("Retry-After", strconv.Itoa(int(wait/time.Second)+1))
		r.Site.Log.Warn("too many failed attempts", "id", r.ID, "kind", kind, "remote", r.Addr())
		h.Recorder.Refused(audit.Refusal{Kind: "console:" + kind, Detail: "too many attempts", Client: r.ClientAddr()})
	}
	return wait, ok
}

// signIn is POST /console/sign-in. Every passkey that is refused gets the same answer, whether it is known or not; only the proven holder
// of a passkey that waits for approval learns more. The session is always new, whatever cookie came with the request (session fixation).
func (h *Handlers) signIn(w http.ResponseWriter, r *kit.Request) error {
	to := r.Site.Returns.Parse(r.Fields.Get("to"))
	if wait, ok := h.allowAttempt(w, r, "sign-in"); !ok {
		return h.showSignIn(w, r, http.StatusTooManyRequests,
			signInData{To: to, Problem: "signin.wait", Minutes: int(wait/time.Minute) + 1})
	}

	ctx, cancel := r.Detach()
	defer cancel()

	userLists, err := h.Approvals.UserLists(ctx)
	if err != nil {
		return err
	}

	userList := userLists.Current()
	o, credential, err := h.verifyAssertion(ctx, toSignIn, r.Fields.Get("assertion"), userList)
	if refused, ok := errors.AsType[*refusedPasskey](err); ok {
		waiting, err := h.waitingEnrolment(ctx, userLists, r.Fields.Get("assertion"))
		if err != nil {
			return err
		}
		if waiting != "" {
			h.attempts.refund("sign-in", r.Addr())
			return kit.Redirect(w, urls.SignIn.Waiting(h.ticket(waiting)))
		}

		r.Site.Log.Warn("failed sign-in", "id", r.ID, "remote", r.Addr(), "err", refused.error)
		h.Recorder.Refused(audit.Refusal{Kind: "console:sign-in", Detail: "passkey refused", Client: r.ClientAddr()})
		return h.showSignIn(w, r, http.StatusUnauthorized, signInData{To: to, Problem: "signin.wrong"})
	}

	h.attempts.refund("sign-in", r.Addr())
	if err != nil {
		return err
	}

	return h.enter(ctx, w, r, userList, o, credential, to)
}

// enter records a sign-in and opens its session.
func (h *Handlers) enter(
	ctx context.Context, w http.ResponseWriter, r *kit.Request, userList quorum.UserList, o quorum.Officer, credential []byte,
	to urls.Return,
) error {
	op := audit.NewOpID()
	entry := audit.Session{ID: op, Requester: quorum.OfficerRequester(o.Name), Client: r.ClientAddr()}
	if err := h.Recorder.Session(ctx, entry); err != nil {
		return fmt.Errorf("recording a sign-in: %w", err)
	}
	if err := h.Sessions.OpenForOfficer(ctx, w, r, userList, o, credential, op); err != nil {
		return err
	}
	r.Site.Log.Info("signed in", "id", r.ID, "officer", o.Name, "remote", r.Addr())
	return kit.Redirect(w, urls.SignIn.Done(to))
}

// signedInCheck is GET /console/signed-in: where a sign-in leads, to see whether the
// browser kept the cookie. It does not over plain HTTP to another host than localhost.
func (h *Handlers) signedInCheck(w http.ResponseWriter, r *kit.Request) error {
	to := r.Site.Returns.Parse(r.URL.Query().Get("to"))
	if r.Session == nil {
		return h.showSignIn(w, r, http.StatusBadRequest, signInData{To: to, Problem: "signin.noCookie"})
	}
	return kit.Redirect(w, to.Path())
}

// signOut is POST /console/sign-out. The user is signed out even if the audit log cannot record it.
func (h *Handlers) signOut(w http.ResponseWriter, r *kit.Request) error {
	ctx, cancel := r.Detach()
	defer cancel()
	if err := h.Sessions.Close(ctx, w, r); err != nil {
		return err
	}
	if err := h.Recorder.Session(ctx,
		audit.Session{ID: r.Session.Op, Requester: r.Session.Principal.Requester(), Client: r.ClientAddr(), Out: true}); err != nil {
		r.Site.Log.Error("a sign-out could not be recorded", "id", r.ID, "err", err)
	}
	return kit.Redirect(w, urls.SignIn.Page(urls.Return{}))
}
