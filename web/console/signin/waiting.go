package signin

import (
	"context"
	"crypto/hmac"
	"encoding/hex"
	"encoding/json/v2"
	"errors"
	"net/http"
	"slices"
	"strings"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/web/console/kit"
	"chancery/web/console/officers"
	"chancery/web/console/urls"
)

// waitingData is the page of someone whose passkeys are not on the user list yet.
type waitingData struct {
	Ticket   string
	Approved bool
	Request  *pendingRequest // nil: none is open
}

// pendingRequest is a request that waits for the officers, with the lines that sign it.
type pendingRequest struct {
	ID          string
	Fingerprint string
	Have, Want  int // approvals
	Lines       []kit.Snippet
}

// ticket lets its holder see how an enrolment stands, and nothing else.
func (h *Handlers) ticket(enrolment string) string {
	return enrolment + "-" + hex.EncodeToString(h.challengeMAC("waiting", []byte(enrolment))[:16])
}

// waitingPage is GET /console/enrol/waiting. It polls itself until the officers have decided.
func (h *Handlers) waitingPage(w http.ResponseWriter, r *kit.Request) error {
	ticket := r.URL.Query().Get("ticket")
	id, _, _ := strings.Cut(ticket, "-")
	if !hmac.Equal([]byte(ticket), []byte(h.ticket(id))) {
		return kit.ErrNotFound
	}

	all, err := h.Enrolments.List(r.Context())
	if err != nil {
		return err
	}

	at := slices.IndexFunc(all, func(e admin.Enrolment) bool { return e.ID == id && len(e.Passkeys) > 0 })
	if at < 0 {
		return kit.ErrNotFound
	}

	return h.showWaiting(w, r, all[at])
}

func (h *Handlers) showWaiting(w http.ResponseWriter, r *kit.Request, e admin.Enrolment) error {
	userLists, err := h.Approvals.UserLists(r.Context())
	if err != nil {
		return err
	}

	d := waitingData{Ticket: h.ticket(e.ID), Approved: e.Used(userLists)}
	if d.Approved && r.Partial {
		return kit.RedirectPage(w, r, urls.SignIn.Waiting(d.Ticket))
	}
	if d.Request, err = h.requestFor(r.Context(), r.Site.Shell, userLists.Current(), e); err != nil {
		return err
	}

	v := r.View("", "waiting.title", d)
	if r.Partial {
		return bundle.ShowBlock(w, http.StatusOK, "waiting", "part", v)
	}

	return bundle.Show(w, http.StatusOK, "waiting", v)
}

// requestFor finds the open request that would put an enrolment's passkeys on the user list, or returns nil.
func (h *Handlers) requestFor(ctx context.Context, shell kit.Shell, userList quorum.UserList, e admin.Enrolment) (*pendingRequest, error) {
	pending, err := h.Approvals.List(ctx, admin.Pending)
	if err != nil {
		return nil, err
	}

	for _, a := range pending {
		var p admin.UserListParameters
		if a.Asked.Action != quorum.ChangeUserList || json.Unmarshal(a.Parameters, &p) != nil {
			continue
		}
		if _, _, ok := p.UserList.ByPasskey(e.Passkeys[0].ID); !ok {
			continue
		}

		out := &pendingRequest{ID: a.ID, Fingerprint: quorum.Fingerprint(a.Proposal), Want: a.Quorum}
		for _, v := range a.Votes {
			if v.Decision == quorum.Approve {
				out.Have++
			}
		}

		deciding, _ := a.Voters(userList)
		for _, o := range deciding.ShareHolders() {
			voted := slices.ContainsFunc(a.Votes, func(v quorum.VoteRecord) bool { return v.Officer == o.Name })
			if !voted && !userList.Asked(a.Asked.Requester, o.Name) {
				out.Lines = append(out.Lines, shell.AsOfficer("approve sign "+a.ID, o.Name))
			}
		}

		return out, nil
	}

	return nil, nil
}

// waitingEnrolment returns the ID of the enrolment whose passkey, which is not on the user list yet, signed an assertion; or "".
func (h *Handlers) waitingEnrolment(ctx context.Context, userLists admin.History, response string) (string, error) {
	all, err := h.Enrolments.List(ctx)
	if err != nil {
		return "", err
	}
	all = slices.DeleteFunc(slices.Clone(all), func(e admin.Enrolment) bool { return !officers.AwaitsUserList(e, userLists, h.Now()) })
	var waiting quorum.UserList
	if waiting.RPID, waiting.Origins, err = h.Enrolments.RP(ctx); err != nil {
		return "", err
	}

	for _, e := range all {
		waiting.Officers = append(waiting.Officers, quorum.Officer{Name: e.Name, Passkeys: e.Passkeys})
	}

	_, credential, err := h.verifyAssertion(ctx, toSignIn, response, waiting)
	if _, refused := errors.AsType[*refusedPasskey](err); refused {
		return "", nil
	}
	if err != nil {
		return "", err
	}

	for _, e := range all {
		if slices.ContainsFunc(e.Passkeys, func(k quorum.Passkey) bool { return hmac.Equal(k.ID, credential) }) {
			return e.ID, nil
		}
	}

	return "", nil
}
