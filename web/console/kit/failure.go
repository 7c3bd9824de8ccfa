package kit

import (
	"errors"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"chancery/admin"
	"chancery/api/rbac"
	"chancery/audit"
	"chancery/ca/clienterror"
	"chancery/hsmstore"
	"chancery/internal/refusal"
)

// Failures that many handlers return.
var (
	ErrNotFound  = Failure{Status: http.StatusNotFound, Text: "error.notFound"}
	ErrBadForm   = Failure{Status: http.StatusBadRequest, Text: "error.form"}
	ErrBadCursor = Failure{Status: http.StatusBadRequest, Text: "error.page"}
)

// Failure is an error that is meant for the user.
type Failure struct {
	Status     int
	Text       string // key of the catalogue; text+".cure" says what to do
	RetryAfter int    // seconds, for Retry-After
	Detail     Untrusted

	cause error // what Detail is the text of, or nil
}

func (f Failure) Error() string { return strconv.Itoa(f.Status) + " " + f.Text }

// AsFailure returns what the user may be told about an error. Unknown errors are "internal".
func AsFailure(err error) Failure {
	var f Failure
	var denied *admin.PermissionError
	var denial *refusal.Error
	var field FieldError
	switch {
	case errors.As(err, &f):
		return f

	case errors.As(err, &field):
		return Failure{Status: http.StatusUnprocessableEntity, Text: "error.board", Detail: field.Text}

	case errors.As(err, &denied):
		if denied.Principal.NeedsPasskey(denied.Needs) {
			return Failure{Status: http.StatusForbidden, Text: "error.needsPasskey"}
		}
		return Failure{Status: http.StatusForbidden, Text: "error.forbidden"}

	case errors.As(err, &denial):
		return failureOf(denial)
	}

	told := clienterror.For(err)
	switch {
	case told.Class == clienterror.NotFound:
		return ErrNotFound
	case told.Class == clienterror.Incomplete:
		return ErrBadForm
	case told.Class == clienterror.Conflict:
		return Failure{Status: told.Status(), Text: "error.refused", Detail: Untrusted(told.Message)}
	case errors.Is(err, audit.ErrDiskFull): // its page says that waiting alone does not help
		return Failure{Status: told.Status(), Text: "error.diskFull", RetryAfter: told.RetryAfter()}
	case told.Transient():
		// Every transient failure has the status 503 here, also a full disk for uploads.
		return Failure{
			Status: http.StatusServiceUnavailable, Text: "error.busy", RetryAfter: told.RetryAfter(), Detail: Untrusted(told.Message),
		}
	}

	return Failure{Status: http.StatusInternalServerError, Text: "error.internal"}
}

// failureOf returns what the user is told about a refusal.
func failureOf(refused *refusal.Error) Failure {
	with := func(status int, text string) Failure {
		return Failure{Status: status, Text: text, Detail: Untrusted(refused.Detail), cause: refused}
	}

	switch refused.Code {
	case refusal.NotFound:
		if refused.Field == "name" { // of an issuer
			return with(http.StatusNotFound, "error.refused")
		}
		return Failure{Status: http.StatusNotFound, Text: "error.noCertificate"}
	case refusal.IssuerUnavailable:
		return Failure{Status: http.StatusServiceUnavailable, Text: "error.busy", RetryAfter: clienterror.Unavailable.RetryAfter()}
	case refusal.Unpublished:
		return with(http.StatusConflict, "error.unpublished")
	case refusal.NoSuchItem:
		return with(http.StatusNotFound, "error.notFound")
	case refusal.FeatureOff:
		return with(http.StatusNotFound, "error.featureOff")
	case refusal.NotAllowed:
		return with(http.StatusForbidden, "error.board")
	case refusal.Closed:
		return with(http.StatusConflict, "error.board")
	case refusal.BadProposal, refusal.VoteRefused:
		return with(http.StatusUnprocessableEntity, "error.board")
	}
	return with(http.StatusConflict, "error.refused")
}

// Forbidden is the error for a user who lacks a permission.
func (r *Request) Forbidden(p rbac.Permission) error {
	return &admin.PermissionError{Principal: r.Session.Principal, Needs: p}
}

// errorData is what the error page shows.
type errorData struct {
	Status    int
	Text      string
	Detail    Untrusted
	RequestID string
}

// Fail answers with a page that says what went wrong and what to do. It never shows the text of an error that is not made for users.
func Fail(w http.ResponseWriter, r *Request, err error) {
	f := AsFailure(err)
	if denied, ok := errors.AsType[*admin.PermissionError](err); ok && !denied.Principal.NeedsPasskey(denied.Needs) {
		var roles []string
		for _, role := range RolesWith(denied.Needs) {
			roles = append(roles, r.Lang.Text("role."+string(role)))
		}
		f.Detail = Untrusted(r.Lang.Text("forbidden.roles", strings.Join(roles, ", ")))
	}

	if f.Status >= 500 {
		r.Site.Log.Error("console request failed", "id", r.ID, "method", r.Method, "status", f.Status, "err", err)
	}
	if f.RetryAfter > 0 {
		w.Header().Set("Retry-After", strconv.Itoa(f.RetryAfter))
	}

	r.Partial = false
	v := r.View("", "error.title", errorData{Status: f.Status, Text: f.Text, Detail: Untrusted(r.Lang.Detail(f)), RequestID: r.ID})
	if e := shared.Show(w, f.Status, "error", v); e != nil {
		r.Site.Log.Error("the error page failed", "id", r.ID, "err", e)
		http.Error(w, "error "+r.ID, http.StatusInternalServerError)
	}
}

// clusterErrors are outages to other callers. An administrator who acts on an HSM or a key needs the errors' own text.
var clusterErrors = []error{hsmstore.ErrUnavailable, hsmstore.ErrNoKey, hsmstore.ErrToken, hsmstore.ErrPIN, hsmstore.ErrModule}

// ClusterFailure shows the user an error of the HSM cluster. These are written for users and include the remedy.
func ClusterFailure(err error) error {
	unknown := AsFailure(err).Status == http.StatusInternalServerError
	ofAnHSM := slices.ContainsFunc(clusterErrors, func(known error) bool { return errors.Is(err, known) })
	if !unknown && !ofAnHSM {
		return err
	}

	status := http.StatusConflict
	if errors.Is(err, hsmstore.ErrNoHSM) {
		status = http.StatusNotFound
	}
	return Failure{Status: status, Text: "error.cluster", Detail: Untrusted(err.Error()), cause: err}
}

// InvalidRequest tells the user why a request to the officers cannot be drafted.
func InvalidRequest(err error) error {
	return Failure{Status: http.StatusUnprocessableEntity, Text: "error.board", Detail: Untrusted(err.Error()), cause: err}
}
