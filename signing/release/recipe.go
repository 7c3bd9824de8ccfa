package release

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"chancery/formats"
	"chancery/formats/registry"
	"chancery/internal/certfile"
)

// Recipe is all that a statement depends on, besides the file and its format.
type Recipe struct {
	// The requester chooses these. They are the members of [formats.Options] with the same names, except that a field which is
	// called FORMAT:NAME is only for files of that format.
	Time        time.Time         `json:"time,omitzero"`
	Fields      map[string]string `json:"fields,omitempty"`
	Attachments map[string][]byte `json:"attachments,omitempty"`
	Detached    bool              `json:"detached,omitzero"`
	Replace     bool              `json:"replace,omitzero"`

	// These follow from the key and the caller, so the server puts its own values in place of the requester's.
	Hash      string   `json:"hash,omitzero"`
	Stamped   bool     `json:"stamped,omitzero"`
	Requester string   `json:"requester,omitzero"`
	Chain     [][]byte `json:"chain,omitempty"` // DER, the signer's certificate first

	// OpenPGPKeyIDs only let a file that somebody else has signed be refused early. No statement depends on them.
	OpenPGPKeyIDs []uint64 `json:"-"`
}

// Prepare reads a file as a format requires. Errors: any from [formats.Format.Prepare].
func (r Recipe) Prepare(f *os.File, format formats.Format) (formats.Prepared, error) {
	o := formats.Options{
		Now: r.Time.UTC(), Fields: r.fieldsOf(format.Name()), Detached: r.Detached, Replace: r.Replace,
		Stamped: r.Stamped, Requester: r.Requester, OpenPGPKeyIDs: r.OpenPGPKeyIDs,
	}
	if format.Name() == "pdf" {
		o.Attachments = r.Attachments
	}

	// A text names its own hash function.
	if !slices.Contains(registry.Textual, format.Name()) {
		o.Hash = formats.Hashes[r.Hash]
	}

	for i, der := range r.Chain {
		c, err := certfile.Parse(der)
		if err != nil {
			return nil, fmt.Errorf("reading the signer's certificates: %w", err)
		}
		if i == 0 {
			o.Signer = c
		} else {
			o.Chain = append(o.Chain, c)
		}
	}

	return format.Prepare(f, o)
}

// fieldsOf returns the fields for a format, or nil. A field that names the format takes precedence over a field for all formats.
func (r Recipe) fieldsOf(format string) map[string]string {
	fields := map[string]string{}
	for name, value := range r.Fields {
		if own, isOwn := strings.CutPrefix(name, format+":"); isOwn {
			fields[own] = value
			continue
		}
		if _, overridden := r.Fields[format+":"+name]; !overridden && !namesFormat(name) {
			fields[name] = value
		}
	}

	// The fields for all formats are meant for embedded signatures. A release also has files that only get a detached one.
	if format == "cms" || format == "openpgp" {
		maps.DeleteFunc(fields, func(name, _ string) bool { return name != "armor" && r.Fields[format+":"+name] == "" })
	}

	if len(fields) == 0 {
		return nil
	}
	return fields
}

// namesFormat reports whether a field is for one format. A misspelt format makes it a field for all, which each of them refuses.
func namesFormat(field string) bool {
	format, _, found := strings.Cut(field, ":")
	return found && registry.ByName(format) != nil
}

// ForPackage returns the recipe for the signature of a package whose content was signed. The fields for all formats apply to the content.
func (r Recipe) ForPackage() Recipe {
	r.Fields = maps.Clone(r.Fields)
	maps.DeleteFunc(r.Fields, func(name, _ string) bool { return !namesFormat(name) })
	return r
}

// maxAge is how far the time of a recipe may be from the server's. It is the age of a run that can still be resumed, and some skew.
const maxAge = 50 * time.Hour

// CheckChoices refuses what no requester may choose at this time.
func (r Recipe) CheckChoices(now time.Time) error {
	if !r.Time.IsZero() && now.Sub(r.Time).Abs() > maxAge {
		return fmt.Errorf("the signing time is %s, but the server's time is %s; set the clock",
			r.Time.UTC().Format(time.RFC3339), now.UTC().Format(time.RFC3339))
	}

	for role := range r.Attachments {
		if role != "font" && role != "picture" {
			return fmt.Errorf("there is no attachment %.32q; allowed: font, picture", role)
		}
	}
	return nil
}

// Identity is a hash over all of a recipe.
func (r Recipe) Identity() [32]byte { return identity(r) }

// Choices lists what the requester has chosen that changes a signed file, such as the text of a visible signature. Approvers must
// see these, because the file that they check does not show them.
func (r Recipe) Choices() (choices []string) {
	if !r.Time.IsZero() {
		choices = append(choices, "the time "+r.Time.UTC().Format(time.RFC3339))
	}
	for _, name := range slices.Sorted(maps.Keys(r.Fields)) {
		choices = append(choices, fmt.Sprintf("--field %s=%s", name, r.Fields[name]))
	}
	for _, role := range slices.Sorted(maps.Keys(r.Attachments)) {
		choices = append(choices, fmt.Sprintf("--%s (SHA-256 %x)", role, sha256.Sum256(r.Attachments[role])))
	}

	if r.Detached {
		choices = append(choices, "--detached")
	}
	if r.Replace {
		choices = append(choices, "--replace")
	}
	return choices
}
