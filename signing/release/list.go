package release

import (
	"crypto/sha256"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"iter"
	"maps"
	"path"
	"slices"
	"strings"

	"chancery/formats"
)

// The limits of a list.
const (
	MaxSignatures = 10_000
	MaxList       = 32 << 20 // bytes of its JSON, which has the recipe's font and picture
	maxName       = 1024     // bytes
	// maxReadings bounds the different descriptions of one content, since a check reads it again for each.
	maxReadings = 20
)

// List is the files of a release. Its JSON is part of the API, and approvers sign the SHA-256 of that.
type List struct {
	Recipe Recipe `json:"recipe"`
	Files  []File `json:"files"`
}

// File is a file of a release. It has either a statement or a package.
type File struct {
	Name      string             `json:"name"` // as the requester calls it
	Statement *formats.Statement `json:"statement,omitzero"`
	Package   *Package           `json:"package,omitzero"`
}

// Package is an archive whose files are signed before it is.
type Package struct {
	SHA256 []byte `json:"sha256"` // of the unsigned package
	Size   int64  `json:"size"`
	Format string `json:"format,omitzero"` // of its own signature; a plain ZIP archive has none
	Files  []File `json:"files"`           // the files that are signed, by their names in the archive
	// Unsigned names the files that a requester may expect to be signed too. They are no part of a request.
	Unsigned []string `json:"-"`
}

// Decode reads the JSON of a list, strictly, and checks its shape.
func Decode(text []byte) (*List, error) {
	l := &List{}
	if err := json.Unmarshal(text, l, json.RejectUnknownMembers(true)); err != nil {
		return nil, fmt.Errorf("the list of files cannot be read: %w", err)
	}
	return l, l.Check()
}

// Encode returns the one JSON of a list.
func (l *List) Encode() ([]byte, error) { return json.Marshal(l, json.Deterministic(true)) }

// Check checks the shape of a list. Whether its statements fit their formats is for the signer to say.
func (l *List) Check() error {
	seen := map[[32]byte]bool{}
	readings := map[string]int{}
	for _, f := range l.Files {
		if err := f.Check(); err != nil {
			return err
		}

		if reading := f.reading(); !seen[reading] {
			seen[reading] = true
			readings[string(f.SHA256())]++
		}
		if readings[string(f.SHA256())] > maxReadings {
			return fmt.Errorf("the content of %.200q is listed for more than %d different signatures", f.Name, maxReadings)
		}
	}

	if len(l.Recipe.Attachments) > 0 && l.Formats()["pdf"] == 0 {
		return errors.New("a font or a picture is for PDFs, and the release has none")
	}
	if n := l.Signatures(); n < 1 || n > MaxSignatures {
		return fmt.Errorf("a release has 1 to %d signatures, and this one has %d", MaxSignatures, n)
	}
	return nil
}

// Signatures counts the signatures that the list asks for.
func (l *List) Signatures() (n int) {
	for _, f := range l.Files {
		n += f.Signatures()
	}
	return n
}

// Formats counts the signatures by their format.
func (l *List) Formats() map[string]int {
	counts := map[string]int{}
	for _, f := range l.Files {
		for _, one := range slices.Concat([]File{f}, f.Inside()) {
			if one.Format() != "" {
				counts[one.Format()]++
			}
		}
	}
	return counts
}

// packageFormats are the formats in which a package can be signed after its content. Their statements follow from the bytes alone.
var packageFormats = []string{"", "nuget", "msix"}

// Check checks the shape of a file's description.
func (f File) Check() error {
	switch {
	case f.Name == "" || len(f.Name) > maxName:
		return fmt.Errorf("each file needs a name of at most %d bytes", maxName)
	case (f.Statement == nil) == (f.Package == nil):
		return fmt.Errorf("%.200q must have either a statement or a package", f.Name)
	case len(f.SHA256()) != sha256.Size:
		return fmt.Errorf("%.200q lacks the SHA-256 of the whole file", f.Name)
	case f.Package == nil:
		return nil
	case !slices.Contains(packageFormats, f.Package.Format):
		return fmt.Errorf("the package %.200q can be signed as nuget or msix, not as %.32q", f.Name, f.Package.Format)
	case len(f.Package.Files) == 0 || len(f.Package.Files) > MaxSignatures:
		return fmt.Errorf("the package %.200q must list 1 to %d files", f.Name, MaxSignatures)
	}

	seen := map[string]bool{}
	for _, inner := range f.Package.Files {
		if inner.Package != nil {
			return errors.New("the content of a package inside a package is not signed")
		}
		if seen[inner.Name] {
			return fmt.Errorf("the package %.200q lists %.200q twice", f.Name, inner.Name)
		}
		seen[inner.Name] = true

		if err := inner.Check(); err != nil {
			return err
		}
	}
	return nil
}

// SHA256 returns the hash of the unsigned file.
func (f File) SHA256() []byte {
	if f.Package != nil {
		return f.Package.SHA256
	}
	return f.Statement.Artefact
}

// Size returns the size of the unsigned file, in bytes.
func (f File) Size() int64 {
	if f.Package != nil {
		return f.Package.Size
	}
	return f.Statement.Size
}

// Format returns the format of the file's own signature, or "" for an archive that gets none.
func (f File) Format() string {
	if f.Package != nil {
		return f.Package.Format
	}
	return f.Statement.Format
}

// Inside returns the signed files of a package, and nil for any other file.
func (f File) Inside() []File {
	if f.Package == nil {
		return nil
	}
	return f.Package.Files
}

// Signatures counts the signatures of a file and of its content.
func (f File) Signatures() int {
	if f.Format() == "" {
		return len(f.Inside())
	}
	return len(f.Inside()) + 1
}

// Statements yields what can be signed at once: the file's own statement, or the statements of a package's content.
func (f File) Statements() iter.Seq[formats.Statement] {
	return func(yield func(formats.Statement) bool) {
		for _, one := range slices.Concat([]File{f}, f.Inside()) {
			if one.Statement != nil && !yield(*one.Statement) {
				return
			}
		}
	}
}

// Details returns what the file's signature says besides the digest, such as a description, with long values cut.
func (f File) Details() string {
	if f.Statement == nil {
		return ""
	}

	var details []string
	for _, name := range slices.Sorted(maps.Keys(f.Statement.Fields)) {
		details = append(details, fmt.Sprintf("%.32s=%.300q", name, f.Statement.Fields[name]))
	}
	return strings.Join(details, ", ")
}

// Identity is a hash over a description. Of the name it has the last element, which some formats sign.
func (f File) Identity() [32]byte {
	f.Name = path.Base(f.Name)
	return identity(f)
}

// reading is a hash over all that a description says about a file's content.
func (f File) reading() [32]byte {
	f.Name = ""
	return identity(f)
}

// identity hashes the JSON of a value of this package, or of a statement. These have no member that cannot be encoded.
func identity(v any) [32]byte {
	h := sha256.New()
	_ = json.MarshalWrite(h, v, json.Deterministic(true), jsontext.AllowInvalidUTF8(true))
	return [32]byte(h.Sum(nil))
}

// StatementIdentity is a hash over all of a statement.
func StatementIdentity(s formats.Statement) [32]byte { return identity(s) }
