package web

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/labstack/echo/v5"

	"chancery/api"
	"chancery/api/rbac"
	"chancery/ca/san"
	"chancery/internal/certfile"
)

// response returns the record of what has been sent. It is always there, because no middleware replaces the writer.
func response(c Context) *echo.Response { return c.Response().(*echo.Response) }

// Committed reports whether the response has begun, so that an error can no longer become a problem document.
func Committed(c Context) bool { return response(c).Committed }

// BaseWriter returns the writer below the framework's, for [http.MaxBytesReader], which does not unwrap writers. Responses are
// written to c.Response() instead, which records their status and size.
func BaseWriter(c Context) http.ResponseWriter { return response(c).ResponseWriter }

// ServeBytes answers with bytes that have a strong ETag, including 304 and HEAD (RFC 9110
// §13). Ranges are ignored, as §14.2 allows, and with them the preconditions that
// protect ranges: net/http would refuse them in plain text.
func ServeBytes(c Context, contentType string, body []byte, modified time.Time, age time.Duration) error {
	return ServeTagged(c, contentType, body, sha256.Sum256(body), modified, age)
}

// ServeTagged is [ServeBytes] for bytes whose SHA-256 is known.
func ServeTagged(c Context, contentType string, body []byte, sum [32]byte, modified time.Time, age time.Duration) error {
	h := c.Response().Header()
	h.Set("Content-Type", contentType)
	h.Set("Etag", `"`+hex.EncodeToString(sum[:16])+`"`)

	if age > 0 {
		h.Set("Cache-Control", fmt.Sprintf("public, max-age=%d, must-revalidate", int(age.Seconds())))
	} else {
		h.Set("Cache-Control", "no-cache")
	}

	r := c.Request()
	for _, name := range []string{"Range", "If-Range", "If-Match", "If-Unmodified-Since"} {
		r.Header.Del(name)
	}

	http.ServeContent(c.Response(), r, "", modified, bytes.NewReader(body))
	return nil
}

// Stream answers with the bytes that write writes. If that fails half-way the connection is cut, so that nobody mistakes a
// partial response for a complete one.
func Stream(c Context, status int, write func(io.Writer) error) error {
	w := response(c)
	err := write(&lateStatus{w, status})
	if err != nil && w.Committed {
		panic(http.ErrAbortHandler)
	}
	return err
}

// lateStatus sends the status with the first byte: until then the response can still be a problem.
type lateStatus struct {
	*echo.Response
	status int
}

func (l *lateStatus) Write(p []byte) (int, error) {
	if !l.Committed {
		l.Header().Set("Content-Type", "application/octet-stream")
		l.WriteHeader(l.status)
	}
	return l.Response.Write(p)
}

// PEMText encodes DER certificates as PEM.
func PEMText(ders ...[]byte) string { return string(certfile.PEM(ders...)) }

// NamesOf converts names for a response.
func NamesOf(list []san.Name) []api.Name {
	out := []api.Name{}
	for _, n := range list {
		out = append(out, api.Name{Type: string(n.Kind), Value: n.Value})
	}
	return out
}

// RoleTexts converts roles for a response.
func RoleTexts(as []rbac.Assignment) []string {
	out := []string{}
	for _, a := range as {
		out = append(out, a.String())
	}
	return out
}

// How long caches may keep what is published.
const (
	// A CRL is replaced at once when something is revoked, and no response may call a certificate good 10 s later. So caches
	// revalidate after seconds, however far nextUpdate is unavailable; an unchanged CRL costs a 304.
	CRLAge    = 5 * time.Second
	IssuerAge = 24 * time.Hour
	RootsAge  = 10 * time.Minute
)
