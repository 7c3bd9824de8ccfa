package web

import (
	"encoding/json/v2"
	"errors"
	"log/slog"
	"net/http"
	"strconv"
	"strings"

	"github.com/labstack/echo/v5"

	"chancery/api"
	"chancery/audit"
	"chancery/hsmstore"
	"chancery/internal/refusal"
	"chancery/web/problem"
)

// fail is the one place where an error becomes a response; it is echo's HTTPErrorHandler.
func (s *Server) fail(c Context, err error) {
	p := *problem.For(err)
	switch {
	case errors.Is(err, ErrNoRoute):
		p = *s.noRoute(c)
	case errors.Is(err, echo.ErrMethodNotAllowed):
		p = *problem.New(problem.MethodNotAllowed, "the URL does not support this method; the Allow header lists the supported ones")
	}

	s.countRefusal(c, err, p.Slug)
	if errors.Is(err, audit.ErrUnavailable) || errors.Is(err, hsmstore.ErrUnavailable) || errors.Is(err, errStalled) {
		s.ready.doubted.Store(true)
	}

	k := problem.KindOf(p.Slug)
	if k.Slug == problem.FeatureOff && strings.HasPrefix(c.Request().URL.Path, "/v1/") {
		// To Vault's clients a 404 means that a key or certificate does not exist, and they do not show its text.
		k.Status = http.StatusBadRequest
	}

	if k.Status >= 500 {
		level := slog.LevelError
		if k.Retry > 0 {
			level = slog.LevelWarn // a transient error
		}
		s.site.Log.Log(c.Request().Context(), level, "request failed", "id", RequestID(c), "problem", string(p.Slug), "err", err)
	}

	if Committed(c) {
		return // the response had begun; it ends here
	}

	p.Type, p.Title, p.Status, p.Instance = problem.URL(s.site.Base, k.Slug), k.Title, k.Status, "urn:uuid:"+RequestID(c)
	h := c.Response().Header()
	for _, name := range []string{"Location", "Link", "Etag", "Last-Modified", "Content-Disposition"} {
		h.Del(name) // set for a success that did not happen
	}

	h.Set("Cache-Control", "no-store")
	if k.Retry > 0 {
		h.Set("Retry-After", strconv.Itoa(k.Retry))
	}
	if k.Status == http.StatusUnauthorized {
		h.Add("WWW-Authenticate", `Bearer realm="chancery"`)
	}

	var b []byte
	var encErr error
	contentType := "application/problem+json"
	path := c.Request().URL.Path
	switch t, ok := acmeTypes[k.Slug]; {
	case ok && strings.HasPrefix(path, "/acme/"):
		b, encErr = json.Marshal(map[string]any{"type": t, "status": k.Status, "detail": p.Detail, "instance": p.Instance})
	case k.Slug == problem.FeatureOff && path == "/": // the clients of AWS KMS show only these two members
		contentType = "application/x-amz-json-1.1"
		b, encErr = json.Marshal(map[string]string{"__type": "UnsupportedOperationException", "message": p.Detail})
	case (k.Status >= 500 || k.Slug == problem.FeatureOff) && strings.HasPrefix(path, "/v1/"): // Vault's clients know only its form
		contentType = "application/json"
		b, encErr = json.Marshal(map[string][]string{"errors": {p.Detail}})
	default:
		b, encErr = json.Marshal(p)
	}

	if encErr == nil {
		encErr = c.Blob(k.Status, contentType, append(b, '\n'))
	}
	if encErr != nil {
		s.site.Log.Debug("response not sent", "id", RequestID(c), "err", encErr)
	}
}

// noRoute describes a URL that has no route, and points the clients of other listeners and protocols to the right URL.
func (s *Server) noRoute(c Context) *problem.Problem {
	p := problem.New(problem.NotFound, "there is nothing at this URL; openapi.yaml lists the available routes")
	if c.Request().URL.Path == api.RenewCertificate.Path {
		p.Detail = "renewal is served on the listener for client certificates, listen.admin, and not here"
		p.Listener = s.adminURL
	}
	if c.QueryParam("operation") != "" {
		p.Detail = "SCEP is served at " + s.site.HTTPBase + "/scep/PROVISIONER; chancery enrol list shows the URLs"
	}
	return p
}

// acmeTypes are for the errors that hit a request to ACME before or in its handler (too many, a panic): ACME's clients know
// only ACME's types (RFC 8555 §6.7).
var acmeTypes = map[problem.Slug]string{
	problem.Internal:   "urn:ietf:params:acme:error:serverInternal",
	problem.FeatureOff: "urn:ietf:params:acme:error:unauthorized",
	problem.Busy:       "urn:ietf:params:acme:error:rateLimited",
}

// errPanic stands for a panic that was logged.
var errPanic = errors.New("panic")

// counted are the refusals of the CA that come from its policy. All others concern state.
var counted = map[refusal.Code]bool{
	refusal.BadCSR:       true,
	refusal.BadPublicKey: true,
	refusal.BadName:      true,
	refusal.BadProfile:   true,
	refusal.BadReason:    true,
}

// countRefusal has the audit log count what policy or authentication refused: what a request was, and which field or slug caused the
// refusal. Nothing of what was sent is recorded.
func (s *Server) countRefusal(c Context, err error, k problem.Slug) {
	var declined *refusal.Error
	kind, detail := "", ""
	switch {
	case errors.As(err, &declined) && counted[declined.Code]:
		kind, detail = string(declined.Code), declined.Field
	case errors.As(err, &declined) && declined.Code == refusal.VoteRefused:
		kind, detail = string(k), declined.Field
	case k == problem.Unauthorized, k == problem.Forbidden, k == problem.NeedsOfficers, k == problem.CrossOrigin, k == problem.TokenRefused:
		kind, detail = string(k), c.Path()
	default:
		return
	}

	s.cfg.Refused(audit.Refusal{Kind: "api:" + kind, Detail: detail, Client: ClientAddress(c)})
}
