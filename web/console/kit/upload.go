package kit

import (
	"errors"
	"io"
	"math"
	"mime/multipart"
	"net/http"
	"slices"
	"time"
)

// UploadTime is the time limit of an upload.
const UploadTime = 15 * time.Minute

// Upload is a form with a file (RFC 7578).
type Upload struct {
	Parts map[string][]byte // the fields before the file
	File  UploadedFile      // not read yet, so it is never held in memory

	form *multipart.Reader
	body *limitedBody
	file func(content io.Reader, size int64) io.Reader // charges a part to the disk
}

// UploadedFile is a file of unknown size.
type UploadedFile struct {
	Body io.Reader
	Name string // as its owner calls it; never used as a path
}

// partSlack is what a form may have besides the content of its parts, in bytes.
const partSlack = 64 << 10

// ReadUpload reads a form up to its part "file", and checks the form token. Before the file may come the parts of these names, each
// once and together at most that many bytes.
func ReadUpload(w http.ResponseWriter, r *Request, most int64, names ...string) (Upload, error) {
	conn := http.NewResponseController(w)
	_ = conn.SetReadDeadline(time.Now().Add(UploadTime)) // on failure the server's deadline for short forms applies
	_ = conn.SetWriteDeadline(time.Now().Add(UploadTime))

	body := &limitedBody{r.Content, most + partSlack}
	r.Body = body
	u := Upload{Parts: map[string][]byte{}}
	form, err := r.MultipartReader()
	if err != nil {
		return u, Failure{Status: http.StatusUnsupportedMediaType, Text: "error.form"}
	}

	for u.File.Body == nil {
		part, err := form.NextPart()
		if err != nil {
			return u, UnreadableForm(err)
		}

		name := part.FormName()
		_, twice := u.Parts[name]
		switch {
		case name == "file":
			u.File = UploadedFile{Body: r.Content.File(part, -1), Name: part.FileName()}
		case twice, name != FormToken && !slices.Contains(names, name):
			return u, ErrBadForm
		default:
			if u.Parts[name], err = io.ReadAll(part); err != nil {
				return u, UnreadableForm(err)
			}
		}
	}

	if token, sent := u.Parts[FormToken]; !sent || len(token) > 256 {
		return u, ErrBadForm
	}
	if !r.Session.HasFormToken(string(u.Parts[FormToken])) {
		return u, Failure{Status: http.StatusForbidden, Text: "error.formToken"}
	}

	body.left = math.MaxInt64
	u.form = form
	u.body = body
	u.file = r.Content.File
	return u, nil
}

// NextFile returns the next of a form's files, once the previous file has been read, or io.EOF. All have the name "file".
func (u Upload) NextFile() (UploadedFile, error) {
	u.body.left = 2 * partSlack
	part, err := u.form.NextPart()
	if err == io.EOF { // a form that is cut off wraps it
		return UploadedFile{}, io.EOF
	}
	if err != nil {
		return UploadedFile{}, UnreadableForm(err)
	}
	if part.FormName() != "file" {
		return UploadedFile{}, ErrBadForm
	}

	u.body.left = math.MaxInt64
	return UploadedFile{Body: u.file(part, -1), Name: part.FileName()}, nil
}

// Optional reads the end of the form, once the file has been read, and returns the part of that name, which may come before or
// after the file. It is nil if the part is missing or empty. Any other part after the file is [ErrBadForm].
func (u Upload) Optional(name string, most int64) ([]byte, error) {
	u.body.left = most + partSlack
	content, seen := u.Parts[name]
	for {
		part, err := u.form.NextPart()
		if err == io.EOF { // a form that is cut off wraps it
			break
		}
		if err != nil {
			return nil, UnreadableForm(err)
		}
		if seen || part.FormName() != name {
			return nil, ErrBadForm
		}

		seen = true
		if content, err = io.ReadAll(part); err != nil {
			return nil, UnreadableForm(err)
		}
	}

	switch {
	case int64(len(content)) > most:
		return nil, ErrBadForm
	case len(content) == 0:
		return nil, nil
	}

	return content, nil
}

// limitedBody fails after a number of bytes. The preamble of a form and the headers of its parts have no limit of their own.
type limitedBody struct {
	io.ReadCloser
	left int64
}

func (b *limitedBody) Read(p []byte) (int, error) {
	if b.left <= 0 {
		return 0, errors.New("the form is too long")
	}
	n, err := b.ReadCloser.Read(p[:min(int64(len(p)), b.left)])
	b.left -= int64(n)
	return n, err
}
