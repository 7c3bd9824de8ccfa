package acme

import (
	"crypto/rand"
	"encoding/base64"
	"encoding/json/v2"
	"maps"
	"net/http"
	"strconv"
	"strings"
	"time"

	"chancery/audit"
	"chancery/ca/clienterror"
)

// writeReply writes a reply.
func (s *Server) writeReply(w http.ResponseWriter, dir directory, rep *reply) {
	body, ok := rep.body.([]byte)
	if !ok && rep.body != nil {
		var err error
		if body, err = json.Marshal(rep.body); err != nil {
			s.cfg.Log.Error("acme response cannot be encoded", "err", err)
			rep = &reply{status: http.StatusInternalServerError}
		}
	}

	h := w.Header()
	setCommonHeaders(h, dir)

	// RFC 8555 §6.5 requires the nonce on successes too, so that a client needs newNonce only once.
	if !rep.withoutNonce {
		h["Replay-Nonce"] = []string{s.nonces.issue()}
	}
	if rep.location != "" {
		h.Set("Location", rep.location)
	}

	for _, l := range rep.links {
		h.Add("Link", l)
	}
	if rep.retryAfter > 0 {
		h.Set("Retry-After", seconds(rep.retryAfter))
	}

	if rep.body != nil {
		h.Set("Content-Type", "application/json")
		if rep.contentType != "" {
			h.Set("Content-Type", rep.contentType)
		}
		h.Set("Content-Length", strconv.Itoa(len(body)))
	}

	if rep.status == 0 {
		rep.status = http.StatusOK
	}

	w.WriteHeader(rep.status)
	w.Write(body)
}

// setCommonHeaders sets the headers that all responses have.
func setCommonHeaders(h http.Header, dir directory) {
	maps.Copy(h, fixedHeaders)
	h["Link"] = []string{"<" + dir.base + `/directory>;rel="index"`}
}

var fixedHeaders = http.Header{
	"Cache-Control":               {"no-store"},
	"X-Content-Type-Options":      {"nosniff"},
	"Access-Control-Allow-Origin": {"*"}, // clients in browsers (RFC 8555 §6.1); nothing here relies on cookies
}

// writeProblem answers with the problem document for err, after counting and recording the refusal. req is nil if the request was
// not authenticated.
func (s *Server) writeProblem(w http.ResponseWriter, r *http.Request, dir directory, req *request, err error) {
	p, internal := problemFor(err)

	// recordIncident changes the problem, and the original may belong to a stored object.
	copied := *p
	p = &copied
	s.countRefusal(r, p)
	s.recordIncident(r, req, p)
	if internal {
		level := clienterror.For(err).LogLevel()
		s.cfg.Log.Log(r.Context(), level, "acme request failed", "path", r.URL.Path, "status", p.Status, "err", err)
	}

	h := w.Header()
	if p.allow != "" {
		h.Set("Allow", p.allow)
	}

	rep := &reply{status: p.Status, location: p.location, retryAfter: p.retryAfter, contentType: "application/problem+json", body: p}
	if p.link != "" {
		rep.links = []string{p.link}
	}
	s.writeReply(w, dir, rep)
}

// countedProblems are the problems caused by policy or authentication. All others concern syntax or state.
var countedProblems = map[ProblemType]bool{
	Unauthorized:       true,
	RateLimited:        true,
	RejectedIdentifier: true,
	BadCSR:             true,
	BadPublicKey:       true,
	UserActionRequired: true,
}

// countRefusal has the audit log count a refusal, by its type and the requested resource.
func (s *Server) countRefusal(r *http.Request, p *Problem) {
	if !countedProblems[p.Type] {
		return
	}

	// The client chooses the path, so only the pattern of a known route is passed on to the audit log.
	parts := strings.Split(strings.TrimPrefix(r.URL.EscapedPath(), "/acme/"), "/")
	if namesProvisioner := !resourceNames[parts[0]]; namesProvisioner {
		parts = parts[1:]
	}
	if len(parts) > 1 {
		parts[1] = "{id}"
	}
	route := strings.Join(parts, "/")
	if _, known := s.routes[route]; !known {
		route = ""
	}

	s.cfg.Ledger.Refused(audit.Refusal{Kind: "acme:" + strings.TrimPrefix(string(p.Type), errorNS), Detail: route, Client: clientOf(r)})
}

// seconds returns the value of a Retry-After in whole seconds, rounded up. The header's other form, a date, breaks clients.
func seconds(d time.Duration) string {
	return strconv.Itoa(max(1, int((d+time.Second-1)/time.Second)))
}

// newID generates an unguessable id: 128 bits. It does not begin with "-", as users pass it to programs that would take it for a flag.
func newID() string { return randomWord(16) }

// newTimedID is newID for the objects of an order: 36 bits of time and 92 random ones. Ids of the same moment are neighbours in
// the database's indexes, so a commit writes one page of each instead of one per row.
func newTimedID() string {
	const digits = "-0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZ_abcdefghijklmnopqrstuvwxyz" // the digits of base64url, sorted
	id := []byte(randomText(16))

	// The first six characters count ticks of 4 ms, and wrap around every eight years. The very first is never "-".
	ticks := uint64(time.Now().UnixMilli()) / 4
	for i := 5; i > 0; i-- {
		id[i] = digits[ticks%64]
		ticks /= 64
	}
	id[0] = digits[1+ticks%63]
	return string(id)
}

// randomWord returns n random bytes in base64url, and never begins with "-".
func randomWord(n int) string {
	for {
		if s := randomText(n); s[0] != '-' {
			return s
		}
	}
}

// newToken generates the token of a challenge: 43 base64url characters (RFC 8555 §8.3 asks for at least 128 bits).
func newToken() string { return randomText(32) }

func randomText(n int) string { return base64.RawURLEncoding.EncodeToString(randomBytes(n)) }

func randomBytes(n int) []byte {
	b := make([]byte, n)
	rand.Read(b)
	return b
}

// IsID reports whether s could be the id of an account, order, challenge, binding or problem.
func IsID(s string) bool {
	b, err := base64.RawURLEncoding.Strict().DecodeString(s)
	if err != nil {
		return false
	}
	return len(b) == 16 && len(s) == 22
}
