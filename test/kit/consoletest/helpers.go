package consoletest

import (
	"bytes"
	"io"
	"mime/multipart"
	"net/http/httptest"
	"strings"
	"testing"
)

// Lacks expects texts not to be on a page.
func Lacks(t *testing.T, page string, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if strings.Contains(page, text) {
			t.Errorf("the page has %s", text)
		}
	}
}

// Has expects texts on a page. It reads over the marks around the names in a sentence.
func Has(t *testing.T, w *httptest.ResponseRecorder, status int, texts ...string) string {
	t.Helper()

	body := strings.NewReplacer("&#43;", "+", "<bdi>", "", "</bdi>", "").Replace(w.Body.String())
	if w.Code != status {
		t.Fatalf("status %d, want %d: %.1500s", w.Code, status, body[max(0, strings.Index(body, "<main")):])
	}

	for _, text := range texts {
		if !strings.Contains(body, text) {
			t.Errorf("the page lacks %s", text)
		}
	}

	return body
}

// Upload posts a form with a file.
func (v *Visitor) Upload(path string, parts [][3]string, edits ...Edit) *httptest.ResponseRecorder {
	var b bytes.Buffer
	m := multipart.NewWriter(&b)
	for _, p := range parts {
		make := m.CreateFormField
		if p[1] != "" {
			make = func(name string) (io.Writer, error) { return m.CreateFormFile(name, p[1]) }
		}
		w, _ := make(p[0])
		_, _ = w.Write([]byte(p[2]))
	}

	m.Close()
	return v.Do("POST", path, b.String(), append([]Edit{Header("Content-Type", m.FormDataContentType())}, edits...)...)
}

// Must panics on an error.
func Must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}
