package repository

import (
	"encoding/base64"
	"encoding/hex"
	"errors"
	"io"
	"net/http"
	"net/netip"
	"net/url"
	"strconv"
	"strings"
	"time"

	"golang.org/x/crypto/ocsp"

	"chancery/ca/responder"
	"chancery/web"
	"chancery/web/problem"
)

// ocspAge is how long caches may keep an OCSP response. RFC 5019 §6.1 would allow it until nextUpdate; but no response may
// call a certificate good 10 s after it was revoked.
const ocspAge = 5 * time.Second

// ocspPost handles POST /ocsp (RFC 6960 §A.1). A malformed request gets an OCSP error response, with status 200.
func (s *Handlers) ocspPost(c web.Context) error {
	request, err := io.ReadAll(io.LimitReader(c.Request().Body, responder.MaxRequest+1))
	if err != nil {
		return problem.New(problem.MalformedRequest, "the request ended early")
	}
	return s.ocsp(c, request)
}

// ocspGet handles GET /ocsp/{base64 of the request} (RFC 6960 §A.1, RFC 5019 §5). Some clients leave + and / unescaped, which
// the escaped path shows; some add a slash.
func (s *Handlers) ocspGet(c web.Context) error {
	text, err := url.PathUnescape(strings.TrimPrefix(c.Request().URL.EscapedPath(), "/ocsp/"))
	var request []byte
	if err == nil {
		request, err = base64.StdEncoding.DecodeString(strings.TrimLeft(strings.ReplaceAll(text, " ", "+"), "/"))
	}
	if err != nil {
		request = nil // which is not an OCSPRequest
	}
	return s.ocsp(c, request)
}

var errNoAddress = errors.New("no address")

func addressOf(r *http.Request) (netip.Addr, error) {
	ap, err := netip.ParseAddrPort(r.RemoteAddr)
	if err != nil {
		return netip.Addr{}, errNoAddress
	}
	return ap.Addr(), nil
}

func (s *Handlers) ocsp(c web.Context, request []byte) error {
	from, err := addressOf(c.Request())
	if err != nil {
		from = netip.IPv6Unspecified() // all of these share one budget
	}

	a := s.Responder.OCSP(c.Request().Context(), request, from)
	switch a.Status {
	case ocsp.Success:
	case ocsp.TryLater, ocsp.InternalError:
		web.CountAs(c, http.StatusServiceUnavailable)
	default:
		web.CountAs(c, http.StatusBadRequest)
	}

	h := c.Response().Header()
	if a.Own || a.ThisUpdate.IsZero() {
		h.Set("Cache-Control", "no-store")
		return c.Blob(http.StatusOK, "application/ocsp-response", a.DER)
	}

	now := time.Now()
	age := max(0, min(ocspAge, a.NextUpdate.Sub(now)))
	tag := `"` + hex.EncodeToString(a.Hash[:16]) + `"`
	h["Etag"] = []string{tag}
	h["Last-Modified"] = []string{a.ThisUpdate.UTC().Format(http.TimeFormat)}
	h["Expires"] = []string{now.Add(age).UTC().Format(http.TimeFormat)}
	h["Cache-Control"] = []string{"max-age=" + strconv.Itoa(int(age.Seconds())) + ", public, no-transform, must-revalidate"}
	if c.Request().Method != http.MethodPost && strings.Contains(c.Request().Header.Get("If-None-Match"), tag) {
		return c.NoContent(http.StatusNotModified)
	}

	return c.Blob(http.StatusOK, "application/ocsp-response", a.DER)
}
