package kit

import (
	"cmp"
	"html/template"
	"net/http"
)

// FieldError is what is wrong with one field of a form. The handler calls [View.Reject] or [View.RejectFor], and shows the form
// again with status 422 and the values that were sent. The template marks the field, and puts the message below it:
//
//	<input id="name" name="name" value="{{.Sent "name"}}" {{.Invalid "name"}}>{{template "fieldError" (.FieldError "name")}}
type FieldError struct {
	Field string
	Text  Untrusted
}

func (e FieldError) Error() string { return e.Field + ": " + e.Text.String() }

// Reject notes what is wrong with a field, in the user's language.
func (v *View) Reject(field, message string) {
	v.rejected = append(v.rejected, FieldError{field, Untrusted(message)})
}

// RejectFor is Reject for an error of a lower package or of a draft. It reports false for an error that other input would not fix, which
// the handler returns as usual.
func (v *View) RejectFor(field string, err error) bool {
	blamed, ok := v.request.Blame(field, err).(FieldError)
	if ok {
		v.rejected = append(v.rejected, blamed)
	}
	return ok
}

// Blame is [View.RejectFor] for a [Form]. It returns a [FieldError] if other input might fix err, and otherwise err, which may be nil.
func (r *Request) Blame(field string, err error) error {
	if err == nil {
		return nil
	}

	f := AsFailure(err)
	if f.Status != http.StatusUnprocessableEntity && f.Status != http.StatusConflict {
		return err
	}
	return FieldError{field, Untrusted(cmp.Or(r.Lang.Detail(f), r.Lang.Text(f.Text)))}
}

// Reject returns the error of a field, with the key and the arguments of its text.
func (r *Request) Reject(field, text string, args ...any) error {
	return FieldError{field, Untrusted(r.Lang.Text(text, args...))}
}

// FieldError returns the error of a field, or nil.
func (v *View) FieldError(field string) *FieldError {
	for _, e := range v.rejected {
		if e.Field == field {
			return &e
		}
	}
	return nil
}

// Invalid returns the attributes that tie a field to its error, if it has one.
func (v *View) Invalid(field string) template.HTMLAttr {
	if v.FieldError(field) == nil {
		return ""
	}
	return template.HTMLAttr(`aria-invalid="true" aria-describedby="` + template.HTMLEscapeString(field) + `-error" autofocus`)
}

// Sent is the value of a field in the form that the page answers; "" if it answers none.
func (v *View) Sent(field string) string { return v.request.Fields.Get(field) }
