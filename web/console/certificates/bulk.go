package certificates

import (
	"context"
	"encoding/hex"
	"encoding/json/v2"
	"errors"
	"net/http"
	"slices"
	"strings"
	"time"

	"chancery/admin"
	"chancery/api/rbac"
	"chancery/ca"
	"chancery/ca/certsearch"
	"chancery/internal/refusal"
	"chancery/ops/ra"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

// All results of a search can be revoked at once. The page shows their number and the first few. The form repeats a digest of
// the whole set, so a different set of the same size is not revoked.

const (
	bulkCountLimit = 500              // certificates that the page counts without being asked
	bulkLimit      = 5_000            // certificates; for more there is the command line
	bulkTime       = 10 * time.Minute // for all of them
)

// bulkData is what the page shows.
type bulkData struct {
	Query         string
	Bad           string // why the search is invalid
	Number        int
	Shown         string // digest of the set
	TooMany       bool
	Uncounted     bool // more than bulkCountLimit; Shown is not valid
	First         []Row
	Reasons       []kit.Choice
	NoReason      bool
	Changed       bool // the set differs from the form's
	Line          kit.Snippet
	Done          *bulkDone
	Officers      bool   // so many that officers must approve
	CannotRequest bool   // … and the user cannot submit a request
	Asked         string // ID of the submitted request
	selection     *ra.Selection

	Only          bool  // the user spares what the revocation covers
	InChains      int   // other certificates of the same renewal chains
	IfCompromised int   // these, and what only a key compromise covers
	Covered       []Row // the first of them
}

// bulkDone is the result.
type bulkDone struct {
	Revoked, Already int
	Failed           []bulkFailure
	Unpublished      []kit.Untrusted
	Exposed          int    // valid certificates that share a compromised key
	SameKey          []Row  // the first of them that the user may revoke
	Search           string // finds those

	Replace []Row // the first of the certificates that were revoked

	Stopped   *kit.Failure // why it ended early, or nil
	RequestID string       // under which the log has the cause
}

type bulkFailure struct {
	Serial string
	Why    kit.Untrusted
}

// notRevoked says why one result of a search was not revoked.
func notRevoked(err error) kit.Failure {
	switch {
	case errors.As(err, &ra.UncountedError{}):
		return kit.Failure{Text: "error.later"}
	case refusal.Is(err, refusal.NeedsApproval):
		return errNeedsOfficers
	case refusal.Is(err, refusal.NotFound): // the certificate is from another CA, and only the serial is known
		return kit.Failure{Text: "error.refused"}
	}
	return kit.AsFailure(err)
}

// countRevocable counts the search results that the user may revoke, up to a limit.
func (h *Handlers) countRevocable(v *kit.View, r *kit.Request, q string, limit int) (bulkData, error) {
	d := bulkData{Query: q, Line: v.Site.Shell.Command("cert revoke --search " + kit.ShellQuote(q) + " --cause superseded")}
	for _, why := range allowedReasons {
		d.Reasons = append(d.Reasons, kit.Choice{Value: why.String(), Text: reasonText(v, why)})
	}

	d.Only = v.Sent("only") == "yes"
	search := ra.Search{Text: q, At: v.Now, Limit: limit, Comment: v.Sent("comment"), Only: d.Only}
	selection, err := h.RA.Select(r.Context(), r.Caller(), search)
	if bad, ok := errors.AsType[*certsearch.Error](err); ok {
		d.Bad = SearchError(v, bad)
		return d, nil
	}
	if err != nil {
		return d, err
	}

	d.selection = selection
	d.Number = selection.Number
	d.First = Rows(v, selection.First)
	d.Shown = hex.EncodeToString(selection.Digest[:])
	d.TooMany = selection.More && limit == bulkLimit
	d.Uncounted = selection.More && !d.TooMany
	d.Officers = selection.NeedsApproval()
	d.CannotRequest = d.Officers && v.NeedsPasskey()
	if selection.More {
		return d, nil
	}

	chains, err := selection.Cover(r.Context(), ca.Unspecified)
	if err != nil {
		return d, err
	}
	all, err := selection.Cover(r.Context(), ca.KeyCompromise)
	if err != nil {
		return d, err
	}

	d.InChains = len(chains.Certificates) + chains.Hidden
	d.IfCompromised = len(all.Certificates) + all.Hidden
	d.Covered = Rows(v, all.Certificates[:min(len(all.Certificates), kit.PerPage)])
	return d, nil
}

// revokeFoundPage is GET /console/certificates/revoke: it changes nothing.
func (h *Handlers) revokeFoundPage(w http.ResponseWriter, r *kit.Request) error {
	v := r.View("certificates", "bulk.title", nil)
	d, err := h.countRevocable(v, r, strings.TrimSpace(r.URL.Query().Get("q")), bulkCountLimit)
	if err != nil {
		return err
	}
	v.Data = d
	return Bundle.Show(w, http.StatusOK, "bulk", v)
}

// revokeFound is POST of the same path. Once begun, it continues when the browser disconnects; it may be repeated.
func (h *Handlers) revokeFound(w http.ResponseWriter, r *kit.Request) error {
	v := r.View("certificates", "bulk.title", nil)
	// the usual time limit applies to the search
	d, err := h.countRevocable(v, r, strings.TrimSpace(r.Fields.Get("q")), bulkLimit)
	if err != nil {
		return err
	}

	again := func(status int) error {
		v.Data = d
		return Bundle.Show(w, status, "bulk", v)
	}
	reason := slices.IndexFunc(allowedReasons, func(a ca.Reason) bool { return a.String() == r.Fields.Get("reason") })
	switch {
	case r.Fields.Get("shown") == "" && r.Fields.Get("reason") == "": // only to be counted
		return again(http.StatusOK)
	case d.Bad != "" || d.Number == 0 || d.TooMany:
		return again(http.StatusUnprocessableEntity)
	case reason < 0:
		d.NoReason = true
		return again(http.StatusUnprocessableEntity)
	case r.Fields.Get("shown") != d.Shown:
		d.Changed = true
		return again(http.StatusConflict)
	}

	if d.Officers {
		p, err := d.selection.Draft(r.Context(), allowedReasons[reason])
		if err != nil {
			return err
		}
		r.Fields.Set("reason", r.Fields.Get("why")) // the justification, under its usual field name
		return h.Drafts.Show(w, r, "certificates", admin.RevokeMany, p)
	}

	ctx, cancel := context.WithTimeout(context.WithoutCancel(r.Context()), bulkTime)
	defer cancel()

	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(bulkTime)) // on failure the server's deadline applies
	res, err := d.selection.Revoke(ctx, allowedReasons[reason])
	r.Site.Log.Info("certificates revoked at the console",
		"id", r.ID, "search", d.Query, "revoked", res.Revoked, "failed", len(res.Failed), "remote", r.Addr(), "err", err)
	d.Done = &bulkDone{Revoked: res.Revoked, Already: res.Already}

	status := http.StatusOK
	if err != nil {
		if res.Revoked == 0 && res.Exposed == 0 {
			return err
		}
		why := kit.AsFailure(err)
		r.Site.Log.Error("revocation at the console stopped", "id", r.ID, "status", why.Status, "err", err)
		d.Done.Stopped, d.Done.RequestID, status = &why, r.ID, why.Status
	}

	for _, shown := range d.First {
		if now, err := h.Inventory.Certificate(ctx, shown.Serial); err == nil && now.Revoked != nil { // the result counts without the list
			d.Done.Replace = append(d.Done.Replace, newRow(v, now))
		}
	}

	var serials []string
	for _, other := range res.SameKey {
		if ra.MayRevoke(r.Session.Principal, other) == nil && len(serials) < kit.PerPage {
			d.Done.SameKey, serials = append(d.Done.SameKey, newRow(v, other)), append(serials, other.Serial)
		}
	}

	d.Done.Exposed, d.Done.Search = res.Exposed, serialSearch(serials...)
	for _, why := range slices.Concat(res.Unpublished, res.Delayed) {
		d.Done.Unpublished = append(d.Done.Unpublished, kit.Untrusted(why))
	}

	for _, f := range res.Failed {
		why := notRevoked(f.Err)
		text := kit.Untrusted(v.Lang.Text(why.Text))
		if why.Detail != "" {
			text += kit.Untrusted(" " + v.Lang.Detail(why))
		}
		d.Done.Failed = append(d.Done.Failed, bulkFailure{kit.Sanitize(f.Serial, 64), text})
	}

	return again(status)
}

// askRevocation is POST /console/certificates/revoke/ask. Anyone who may revoke can submit this one kind of request without
// the general permission to submit requests.
func (h *Handlers) askRevocation(w http.ResponseWriter, r *kit.Request) error {
	if r.Fields.Get("action") != admin.RevokeMany {
		return kit.ErrBadForm
	}

	parameters, err := hex.DecodeString(r.Fields.Get("parameters"))
	if err != nil {
		return kit.ErrBadForm
	}
	var draft admin.RevokeManyParameters
	if err := json.Unmarshal(parameters, &draft); err != nil {
		return kit.ErrBadForm
	}

	if err := h.RA.CheckRevocationDraft(r.Context(), r.Session.Principal, draft); err != nil {
		return err
	}

	a, err := h.Drafts.Submit(r)
	if err != nil {
		return err
	}

	return h.showRequested(w, r, a)
}

// showRequested says that officers were asked: not everybody who may revoke may look at requests.
func (h *Handlers) showRequested(w http.ResponseWriter, r *kit.Request, a *admin.Approval) error {
	if r.Session.Principal.MaySome(rbac.ReadApprovals) {
		return kit.Redirect(w, urls.Approvals.Show(a.ID))
	}
	return Bundle.Show(w, http.StatusOK, "bulk", r.View("certificates", "bulk.title", bulkData{Asked: a.ID}))
}
