package signclient

import (
	"bytes"
	"context"
	"encoding/json/v2"
	"fmt"
	"io"
	"math"
	"mime/multipart"
	"net/url"
	"os"

	"chancery/signing/release"
	"chancery/signing/signapi"
)

// uploadsEachFile reports whether a file is uploaded just before it is signed. For an approval all are uploaded before the request.
func (s *session) uploadsEachFile() bool { return s.options.upload && !s.key.Policy.Approval }

// upload has the server derive the statements of a file for itself.
func (s *session) upload(ctx context.Context, recipe release.Recipe, described release.File, content *os.File) error {
	request := signapi.CheckRequest{Timestamp: s.options.timestampChoice(), Release: s.release, Recipe: recipe, File: described}

	// The form is written around the file, which is never held in memory. A buffer takes whatever is written to it.
	var frame bytes.Buffer
	form := multipart.NewWriter(&frame)
	part, _ := form.CreateFormField("request")
	if err := json.MarshalWrite(part, request); err != nil {
		return fmt.Errorf("%s: %w", described.Name, err)
	}

	_, _ = form.CreateFormFile("file", "file")
	head := frame.Len()
	_ = form.Close()

	done := s.showStep("uploading " + described.Name)
	defer done()

	body := io.MultiReader(bytes.NewReader(frame.Bytes()[:head]), whole(content), bytes.NewReader(frame.Bytes()[head:]))
	resp, err := s.server.Upload(ctx, signapi.CheckFile.Where(url.Values{"key": {s.options.key}}).
		Operation, form.FormDataContentType(), body)
	if err != nil {
		return serverError{err}
	}
	return resp.Body.Close()
}

// whole reads a file from its beginning, wherever its offset is.
func whole(f *os.File) io.Reader { return io.NewSectionReader(f, 0, math.MaxInt64) }
