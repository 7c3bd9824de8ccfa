package publish

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"strings"
	"time"

	"chancery/internal/egress"
	"chancery/internal/safefile"
)

const (
	sendTime     = 60 * time.Second
	maxFile      = 256 << 20
	maxErrorText = 64 << 10
)

// Folder is a folder that a web server serves.
type Folder string

// Put implements [Target]: the file is renamed into place once it is complete and on disk.
func (d Folder) Put(_ context.Context, f File) error {
	if !filepath.IsLocal(f.Name) { // names come from the database
		return fmt.Errorf("%q leads out of the folder", f.Name)
	}
	at := filepath.Join(string(d), filepath.FromSlash(f.Name))
	if err := os.MkdirAll(filepath.Dir(at), 0o755); err != nil {
		return err
	}
	return safefile.Write(at, f.Bytes, 0o644)
}

// Get implements [Target].
func (d Folder) Get(_ context.Context, name string) ([]byte, error) {
	b, err := os.ReadFile(filepath.Join(string(d), filepath.FromSlash(name)))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, ErrNothing
	}
	return b, err
}

// HTTP uploads files by PUT (RFC 9110 §9.3.4) below a URL.
type HTTP struct {
	base      *url.URL
	authorize func() (string, error)
	client    *http.Client
}

// NewHTTP checks the URL. authorize returns the value of the Authorization header each time; nil: none.
func NewHTTP(base string, authorize func() (string, error), g *egress.Guard) (*HTTP, error) {
	u, err := egress.BaseURL(base)
	if err != nil {
		return nil, err
	}

	return &HTTP{base: u, authorize: authorize, client: g.Client(sendTime)}, nil
}

// isCRL tells CRLs from the files of a backup or the archive, which no cache should keep.
func isCRL(name string) bool { return path.Ext(name) == ".crl" }

func contentType(name string) string {
	if isCRL(name) {
		return "application/pkix-crl" // RFC 2585 §4.2
	}
	return "application/octet-stream"
}

func (h *HTTP) do(ctx context.Context, method string, at *url.URL, body []byte) (*http.Response, error) {
	r, err := http.NewRequestWithContext(ctx, method, at.String(), bytes.NewReader(body))
	if err != nil {
		return nil, err
	}

	if method == http.MethodPut {
		r.Header.Set("Content-Type", contentType(at.Path))
	}

	if h.authorize != nil {
		value, err := h.authorize()
		if err != nil {
			return nil, fmt.Errorf("reading the secret: %w", err)
		}
		r.Header.Set("Authorization", value)
	}

	resp, err := h.client.Do(r)
	return resp, withoutURL(err)
}

// Put implements [Target].
func (h *HTTP) Put(ctx context.Context, f File) error {
	at := h.at(f.Name)
	err := h.expectSuccess(ctx, http.MethodPut, at, f.Bytes)
	if !missingFolder(err) || !strings.Contains(f.Name, "/") {
		return err
	}
	if made := h.makeFolder(ctx, at.JoinPath("../")); made != nil {
		return fmt.Errorf(
			"%w; its folder does not exist and could not be created: %w; create it, or allow MKCOL (nginx: dav_methods PUT MKCOL)",
			err, made)
	}

	return h.expectSuccess(ctx, http.MethodPut, at, f.Bytes)
}

func (h *HTTP) at(name string) *url.URL { return h.base.JoinPath(path.Clean(name)) }

// expectSuccess sends a request for which only the status matters.
func (h *HTTP) expectSuccess(ctx context.Context, method string, at *url.URL, body []byte) error {
	resp, err := h.do(ctx, method, at, body)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	_, _ = io.Copy(io.Discard, io.LimitReader(resp.Body, maxErrorText)) // to the end, so that the connection can be reused
	if resp.StatusCode/100 != 2 {
		return &statusError{method: method, status: resp.StatusCode}
	}
	return nil
}

// missingFolder reports whether a PUT failed because the collection for the file does not exist (RFC 4918 §9.7.1: 409; some
// hosts say 404).
func missingFolder(err error) bool {
	var a *statusError
	return errors.As(err, &a) && (a.status == http.StatusConflict || a.status == http.StatusNotFound)
}

// makeFolder makes a collection (RFC 4918 §9.3), and first the collection above it if that is missing too.
func (h *HTTP) makeFolder(ctx context.Context, at *url.URL) error {
	err := h.expectSuccess(ctx, "MKCOL", at, nil)
	var a *statusError
	if errors.As(err, &a) && a.status == http.StatusMethodNotAllowed { // the collection exists, or PUT will show that it does not
		return nil
	}

	above := at.JoinPath("../")
	if !missingFolder(err) || len(above.Path) >= len(at.Path) {
		return err
	}
	if err := h.makeFolder(ctx, above); err != nil {
		return err
	}

	return h.expectSuccess(ctx, "MKCOL", at, nil)
}

// Get implements [Target].
func (h *HTTP) Get(ctx context.Context, name string) ([]byte, error) {
	resp, err := h.do(ctx, http.MethodGet, h.at(name), nil)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	if resp.StatusCode == http.StatusOK {
		return io.ReadAll(io.LimitReader(resp.Body, maxFile))
	}
	return nil, &statusError{method: http.MethodGet, status: resp.StatusCode}
}
