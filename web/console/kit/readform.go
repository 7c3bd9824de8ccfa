package kit

import (
	"cmp"
	"errors"
	"mime"
	"net/http"
	neturl "net/url"
	"regexp"
	"slices"
	"strings"

	"chancery/audit"
	"chancery/web/bodies"
)

// formBytes is the default limit for the body of a POST: enough for a passkey response.
const formBytes = 16 << 10

// FormToken is the hidden field that shows that a form came from a page of this session.
const FormToken = "form_token"

// ReadForm reads a form strictly: URL-encoded, in the body only, only the fields that
// the route takes, each at most once unless it is a list. read returns the body, if it has at most limit bytes.
func ReadForm(r *Request, rt Route, read func(limit int64) ([]byte, error)) (neturl.Values, error) {
	bad := ErrBadForm
	if t, _, err := mime.ParseMediaType(r.Header.Get("Content-Type")); err != nil || t != "application/x-www-form-urlencoded" {
		return nil, Failure{Status: http.StatusUnsupportedMediaType, Text: "error.form"}
	}

	body, err := read(cmp.Or(rt.MaxForm, formBytes))
	if _, long := errors.AsType[*http.MaxBytesError](err); long {
		return nil, Failure{Status: http.StatusRequestEntityTooLarge, Text: "error.form"}
	}
	if err != nil {
		return nil, UnreadableForm(err)
	}

	form, err := neturl.ParseQuery(string(body))
	if err != nil {
		return nil, bad
	}
	for name, values := range form {
		isToken := rt.Permission != Public && name == FormToken
		isSingle := len(values) == 1 && (isToken || isDeclared(rt.Fields, name))
		if !isSingle && !isDeclared(rt.Lists, name) {
			return nil, bad
		}
	}
	return form, nil
}

// partNumber is the place of a part that a form repeats, as in group.2.name.
var partNumber = regexp.MustCompile(`\.(0|[1-9][0-9]{0,3})\.`)

func isDeclared(fields []string, name string) bool {
	return !strings.Contains(name, "*") && slices.Contains(fields, partNumber.ReplaceAllString(name, ".*."))
}

// UnreadableForm returns what the user is told when reading a form fails: that the server is busy, or else [ErrBadForm].
func UnreadableForm(err error) error {
	if bodies.Refused(err) {
		return err
	}
	return ErrBadForm
}

// RequiredReason returns the reason in the form, prefixed with the requester, for whom the audit log entry has no other field. An empty
// reason is an error.
func RequiredReason(r *Request) (string, error) {
	reason := strings.TrimSpace(r.Fields.Get("reason"))
	if reason == "" {
		return "", Failure{Status: http.StatusUnprocessableEntity, Text: "error.reason"}
	}
	return r.Session.Principal.Requester() + ": " + audit.Text(reason, 400), nil
}
