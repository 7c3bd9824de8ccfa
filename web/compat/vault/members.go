package vault

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"chancery/internal/period"
	"chancery/internal/refusal"
	"chancery/kms"
	"chancery/web/compat/gateway"
)

// Vault converts between strings, numbers and booleans, and its command line sends them all as strings. The types of this file
// read members as it does.

// text is a string, or a number or boolean as it was written.
type text string

func (t *text) UnmarshalJSON(b []byte) error {
	switch jsontext.Value(b).Kind() {
	case '"':
		return json.Unmarshal(b, (*string)(t))
	case '{', '[':
		return kms.Refuse(refusal.Invalid, "must be a single value")
	case 'n':
		return nil
	}
	*t = text(b)
	return nil
}

// encoded is bytes in base64, which may have line breaks. It is nil only if the member is missing.
type encoded []byte

func (e *encoded) UnmarshalJSON(b []byte) error {
	var t text
	if err := t.UnmarshalJSON(b); err != nil {
		return err
	}
	decoded, err := base64.StdEncoding.DecodeString(string(t))
	if err != nil {
		return kms.Refuse(refusal.Invalid, "is not valid base64")
	}
	*e = decoded
	return nil
}

// flag is true for true, 1, "t", "True" and the like.
type flag bool

func (f *flag) UnmarshalJSON(b []byte) error {
	var t text
	if err := t.UnmarshalJSON(b); err != nil {
		return err
	}
	value, err := strconv.ParseBool(cmp.Or(string(t), "false"))
	if err != nil {
		return kms.Refuse(refusal.Invalid, "must be true or false")
	}
	*f = flag(value)
	return nil
}

// number is a whole number.
type number int

func (n *number) UnmarshalJSON(b []byte) error {
	var t text
	if err := t.UnmarshalJSON(b); err != nil {
		return err
	}
	value, err := strconv.ParseInt(cmp.Or(string(t), "0"), 0, 32)
	if err != nil {
		return kms.Refuse(refusal.Invalid, "must be a whole number")
	}
	*n = number(value)
	return nil
}

// harmless is a member that Vault knows, and has no use for with the kinds of keys that exist here.
type harmless = jsontext.Value

// isPeriod reports whether a duration is given and is not zero.
func isPeriod(duration string) bool {
	if duration == "" {
		return false
	}
	d, err := time.ParseDuration(duration)
	if err != nil {
		return true
	}
	return d != 0
}

var lineBreaks = strings.NewReplacer("\r", "", "\n", "")

// givenMembers returns the names of the members of a request that have a value and are not [harmless].
func givenMembers(request any) (names []string) {
	v := reflect.ValueOf(request)
	for _, field := range reflect.VisibleFields(v.Type()) {
		if field.Anonymous || field.Type == reflect.TypeFor[harmless]() {
			continue
		}
		value := v.FieldByIndex(field.Index)
		empty := value.IsZero() || value.Kind() == reflect.Slice && value.Len() == 0
		if !empty {
			names = append(names, field.Tag.Get("json"))
		}
	}

	return names
}

// addNames adds the names of an object's members that a list lacks, as far as a warning has room for them.
func addNames(names []string, object jsontext.Value) []string {
	const maxNames = 20
	d := jsontext.NewDecoder(bytes.NewReader(object))
	_, err := d.ReadToken()

	for err == nil && d.PeekKind() == '"' && len(names) < maxNames {
		token, _ := d.ReadToken() // the object has been decoded before
		if name := refusal.Clip(token.String()); !slices.Contains(names, name) {
			names = append(names, name)
		}
		err = d.SkipValue()
	}

	return names
}

// warnOfUnknown names the members that the operation does not have, in the words of Vault, which ignores them too.
func (c *call) warnOfUnknown(where string, names []string) {
	if names != nil {
		slices.Sort(names)
		c.warnings = append(c.warnings, "Endpoint ignored these unrecognized parameters"+where+": ["+strings.Join(names, " ")+"]")
	}
}

// duration is seconds, or a text like 1h30m or 30d.
type duration time.Duration

func (d *duration) UnmarshalJSON(b []byte) error {
	var t text
	if err := t.UnmarshalJSON(b); err != nil {
		return err
	}

	written := cmp.Or(strings.TrimSpace(string(t)), "0")
	if _, err := strconv.ParseFloat(written, 64); err == nil {
		written += "s"
	}

	value, err := time.ParseDuration(written)
	if err != nil {
		var withDays period.Duration
		withDays, err = period.Parse(written)
		value = withDays.Std()
	}
	if err != nil || value < 0 || 0 < value && value < time.Second {
		return kms.Refuse(refusal.Invalid, "must be a number of seconds, or a duration like 72h or 30d")
	}

	*d = duration(value.Truncate(time.Second))
	return nil
}

// list is a list of strings, or one string. Empty ones are left out.
type list []string

func (l *list) UnmarshalJSON(b []byte) error {
	items := make([]text, 1)
	into := any(&items[0])
	if jsontext.Value(b).Kind() == '[' {
		into = &items
	}
	if err := json.Unmarshal(b, into); err != nil {
		return kms.Refuse(refusal.Invalid, "must be a string or a list of strings")
	}

	for _, item := range items {
		if item != "" {
			*l = append(*l, string(item))
		}
	}

	return nil
}

// split returns the values of a list in which commas separate them too.
func (l list) split() (values []string) {
	for value := range strings.SplitSeq(strings.Join(l, ","), ",") {
		if value = strings.TrimSpace(value); value != "" {
			values = append(values, value)
		}
	}
	return values
}

// decode reads the body of a call, and warns of unknown members.
func decode[Request any](c *call) (Request, error) {
	var in struct {
		Members Request        `json:",embed"`
		Unknown jsontext.Value `json:",embed"`
	}
	if err := gateway.Decode(c.body, &in); err != nil {
		return in.Members, err
	}
	c.warnOfUnknown("", addNames(nil, in.Unknown))
	return in.Members, nil
}
