package pdf

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"chancery/formats/pdf/picture"
	"chancery/formats/pdf/typeface"
)

// The roles of the attachments in [formats.Options].
const (
	FontAttachment    = "font"
	PictureAttachment = "picture"
)

// The limits of the attachments, in bytes.
const (
	MaxFont    = typeface.MaxFile
	MaxPicture = picture.MaxFile
)

// option is one of the fields of [formats.Options].
type option struct {
	key, value string // as the help writes them
	meaning    string
	set        func(w *options, value string) error
}

// allOptions is read by the parser and by the help, so that no option can be missing from either.
var allOptions = []option{
	{"rect", "X1,Y1,X2,Y2", "show the signature in this box, in points from the lower left of the page as displayed", (*options).setRect},
	{"page", "N", "the page of rect, from 1; default 1", (*options).setPage},
	{"field", "NAME", "sign this empty signature field, in its place; if there is none, the name of the new one", (*options).setField},
	{"text", "TEXT", "what the box says in place of signer, time, reason and location; empty for a picture alone", (*options).setText},
	{"name", "TEXT", "the signer's name; the box also shows who asked", inDictionary("Name")},
	{"reason", "TEXT", "why the document is signed", inDictionary("Reason")},
	{"location", "TEXT", "where it is signed", inDictionary("Location")},
	{"contact", "TEXT", "how to reach the signer; the box does not show it", inDictionary("ContactInfo")},
	{"certify", "1|2|3", "as the first signer, allow no changes (1), forms and signatures (2), or comments too (3)", (*options).setCertify},
	{"active", "allow|refuse", "whether to sign a document that runs scripts or loads content; default allow", (*options).setActive},
}

// OptionsHelp lists the fields of the format with their meanings, one on each line, indented by two spaces.
func OptionsHelp() string {
	var help strings.Builder
	for _, o := range allOptions {
		fmt.Fprintf(&help, "  %-20s %s\n", o.key+"="+o.value, o.meaning)
	}
	return help.String()
}

func (w *options) set(key, value string) error {
	var keys []string
	for _, o := range allOptions {
		if o.key == key {
			return o.set(w, value)
		}
		keys = append(keys, o.key)
	}

	slices.Sort(keys)
	return unsupported("pdf has no field %.32q; allowed: %s", key, strings.Join(keys, ", "))
}

// inDictionary sets a text in the signature's dictionary (ISO 32000-1 Table 252).
func inDictionary(key name) func(*options, string) error {
	return func(w *options, value string) error {
		w.dict[key] = encodeText(value)
		return nil
	}
}

func (w *options) setField(value string) error {
	w.field = value
	return nil
}

func (w *options) setPage(value string) error {
	page, err := strconv.Atoi(value)
	if err != nil || page < 1 {
		return unsupported("page must be a number from 1, not %.20q", value)
	}
	w.page = page
	w.looks = true
	return nil
}

func (w *options) setText(value string) error {
	w.look.lines = []string{value}
	w.looks = true
	return nil
}

func (w *options) setCertify(value string) error {
	if len(value) != 1 || value < "1" || value > "3" {
		return unsupported("certify must be 1 (no changes), 2 (filling in forms) or 3 (annotations too), not %.20q", value)
	}
	w.certify = int(value[0] - '0')
	return nil
}

func (w *options) setActive(value string) error {
	if value != "refuse" && value != "allow" {
		return unsupported("active must be refuse or allow, not %.20q", value)
	}
	w.passive = value == "refuse"
	return nil
}

func (w *options) setRect(value string) error {
	var b box
	if parts := strings.Split(value, ","); len(parts) == len(b) {
		for i, part := range parts {
			n, err := strconv.ParseFloat(strings.TrimSpace(part), 64)
			if err != nil || math.IsNaN(n) || math.Abs(n) > maxSide {
				return unsupported("rect must be four numbers, in points, up to %d, not %.40q", maxSide, value)
			}
			b[i] = n
		}
	}

	if !b.visible() {
		return unsupported("rect must be x1,y1,x2,y2 with x1 < x2 and y1 < y2, not %.40q", value)
	}
	w.box = b
	return nil
}

// attach takes the signer's own font or picture.
func (w *options) attach(role string, file []byte) (err error) {
	w.looks = true
	w.attached = true
	switch {
	case role != FontAttachment && role != PictureAttachment:
		return unsupported("pdf takes a %s and a %s, but no %.32q", FontAttachment, PictureAttachment, role)
	case len(file) == 0:
		return unsupported("the %s cannot be used: the file is empty", role)
	case role == FontAttachment:
		w.look.font = file
		return nil
	}

	if w.look.picture, err = picture.Read(file); err != nil {
		return unsupported("the picture cannot be used: %v", err)
	}
	return nil
}
