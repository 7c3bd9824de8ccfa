package web

import (
	"bytes"
	"cmp"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"mime"
	"net/http"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"chancery/internal/period"
	"chancery/internal/plaintext"
	"chancery/web/bodies"
	"chancery/web/problem"
)

// bodyDepth bounds the nesting of JSON. A request that changes a provisioner with groups has nine levels.
const bodyDepth = 16

// ReadJSON reads a request's body into a struct, strictly: RFC 8259 with the restrictions of RFC 7493 (I-JSON), one object,
// no duplicate members, none that dst does not know. So two parsers cannot interpret it differently.
func ReadJSON(c Context, dst any) error { return readJSON(c, dst, bodies.Small) }

func readJSON(c Context, dst any, limit int64) error {
	if err := wantJSON(c.Request().Header); err != nil {
		return err
	}

	body, err := ReadBody(c, limit)
	if err != nil {
		return err
	}
	if len(bytes.TrimSpace(body)) == 0 {
		return problem.New(problem.BadJSON, "the body is empty; send a JSON object with the fields %s", memberNames(dst))
	}

	if err := checkDepth(body); err != nil {
		return err
	}
	if err := json.Unmarshal(body, dst, json.RejectUnknownMembers(true)); err != nil {
		return ExplainJSON(err, dst)
	}

	return nil
}

func wantJSON(h http.Header) error {
	ct := h.Values("Content-Type")
	if len(ct) == 1 {
		if t, params, err := mime.ParseMediaType(ct[0]); err == nil && t == "application/json" &&
			(len(params) == 0 || len(params) == 1 && strings.EqualFold(params["charset"], "utf-8")) {
			if e := h.Get("Content-Encoding"); e == "" || strings.EqualFold(e, "identity") {
				return nil
			}
			return problem.New(problem.UnsupportedMediaType, "Content-Encoding is not supported; send the body unencoded").
				At("", "Content-Encoding")
		}
	}

	return problem.New(problem.UnsupportedMediaType, "the body must be JSON in UTF-8, sent with Content-Type: application/json").
		At("", "Content-Type")
}

// TooLong returns the problem of a body above [bodies.Small].
func TooLong() *problem.Problem {
	return problem.New(problem.TooLarge, "the body is longer than the limit of %d bytes", bodies.Small)
}

// checkDepth walks the body once without keeping it. It finds syntax errors, too.
func checkDepth(body []byte) error {
	d := jsontext.NewDecoder(bytes.NewReader(body))
	for {
		_, err := d.ReadToken()
		if err == io.EOF {
			return nil
		}
		if err != nil {
			return ExplainJSON(err, nil)
		}
		if d.StackDepth() > bodyDepth {
			return problem.New(problem.BadJSON, "it nests deeper than %d levels", bodyDepth).
				At(pointer(d.StackPointer()), "")
		}

		if d.StackDepth() == 0 {
			if _, err := d.ReadToken(); err != io.EOF {
				return problem.New(problem.BadJSON, "something follows the JSON object at byte %d; send one object and nothing else",
					d.InputOffset())
			}
			return nil
		}
	}
}

// ExplainJSON says what was wrong, where, and the remedy, without the raw input.
func ExplainJSON(err error, dst any) error {
	var syntax *jsontext.SyntacticError
	var semantic *json.SemanticError
	switch {
	case errors.As(err, &syntax) && errors.Is(err, jsontext.ErrDuplicateName):
		return problem.New(problem.BadJSON, "field %s appears twice; send it once", quoteMember(syntax.JSONPointer)).
			At(pointer(syntax.JSONPointer), "")
	case errors.As(err, &syntax):
		return problem.New(problem.BadJSON, "it is not JSON (RFC 8259) in valid UTF-8: the error is at byte %d of the body",
			syntax.ByteOffset).At(pointer(syntax.JSONPointer), "")
	case errors.As(err, &semantic) && errors.Is(err, json.ErrUnknownName):
		return problem.New(problem.BadJSON, "field %s is unknown; allowed: %s",
			quoteMember(semantic.JSONPointer), memberNames(dst)).
			At(pointer(semantic.JSONPointer), "")
	case errors.As(err, &semantic):
		return problem.New(problem.BadJSON, "the value has the wrong type: it is %s, expected %s",
			kindName(semantic.JSONKind), wanted(semantic.GoType)).At(pointer(semantic.JSONPointer), "")
	}

	return problem.New(problem.BadJSON, "the body cannot be read; send a JSON object with the fields %s", memberNames(dst))
}

// pointer is p, unless the client's own member names in it are too long or too odd to
// be shown as they are.
func pointer(p jsontext.Pointer) string {
	plain := func(r rune) bool {
		return r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || strings.ContainsRune("/_-.~", r)
	}
	if len(p) > 64 || strings.ContainsFunc(string(p), func(r rune) bool { return !plain(r) }) {
		return ""
	}
	return string(p)
}

func quoteMember(p jsontext.Pointer) string { return problem.Quote(p.LastToken()) }

func kindName(k jsontext.Kind) string {
	switch k {
	case jsontext.KindNull:
		return "null"
	case jsontext.KindTrue, jsontext.KindFalse:
		return "a boolean"
	case jsontext.KindString:
		return "a string"
	case jsontext.KindNumber:
		return "a number"
	case jsontext.KindBeginObject:
		return "an object"
	case jsontext.KindBeginArray:
		return "an array"
	}

	return "something else"
}

func wanted(t reflect.Type) string {
	switch {
	case t == nil:
	case t == reflect.TypeFor[time.Time]():
		return "a time like 2027-01-31T12:00:00Z (RFC 3339)"
	case t == reflect.TypeFor[period.Duration]():
		return "a duration in a string, like 7d or 12h"
	case t.Kind() == reflect.Bool:
		return "true or false"
	case t.Kind() == reflect.String:
		return "a string"
	case t.Kind() == reflect.Int64:
		return "a whole number"
	case t.Kind() == reflect.Slice && t.Elem().Kind() == reflect.Uint8:
		return "a string in base64 (RFC 4648 §4)"
	case t.Kind() == reflect.Slice:
		return "an array"
	}

	return "an object"
}

// memberNames lists the members of a request's struct for messages.
func memberNames(dst any) string {
	if dst == nil {
		return "of the description in openapi.yaml"
	}

	var out []string
	for _, f := range reflect.VisibleFields(reflect.TypeOf(dst).Elem()) {
		if f.Anonymous { // its own fields follow
			continue
		}
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		out = append(out, cmp.Or(name, f.Name))
	}

	return strings.Join(out, ", ")
}

// WriteJSON answers with a value.
func WriteJSON(c Context, status int, v any) error {
	b, err := json.Marshal(v)
	if err != nil {
		return fmt.Errorf("encoding the response: %w", err)
	}

	// Users read responses too, as curl prints them. In UTF-8 every control that JSON leaves begins with one of these bytes.
	if slices.ContainsFunc([]byte{0x7f, 0xc2, 0xd8, 0xe2}, func(first byte) bool { return bytes.IndexByte(b, first) >= 0 }) {
		b = []byte(plaintext.ShowControls(string(b)))
	}

	h := c.Response().Header()
	if h.Get("Cache-Control") == "" {
		h.Set("Cache-Control", "no-store")
	}
	h.Set("Content-Length", strconv.Itoa(len(b)+1)) // or a long answer is sent in chunks
	return c.Blob(status, "application/json", append(b, '\n'))
}
