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
)

// writeReply writes a reply.
func (s *Server) writeReply(w http.ResponseWriter, at directory, rep *reply) {
	body, ok := rep.body.([]byte)
	if !ok && rep.body != nil {
		var err error
		if body, err = json.Marshal(rep.body); err != nil {
			s.cfg.Log.Error("acme response cannot be encoded", "err", err)
			rep = &reply{status: http.StatusInternalServerError}
		}
	}

	h := w.Header()
	s.headers(h, at)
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

// headers sets the headers common to all responses. RFC 8555 §6.5 requires the nonce on successes too, so that a client needs
// newNonce only once.
func (s *Server) headers(h http.Header, at directory) {
	maps.Copy(h, fixedHeaders)
	h["Replay-Nonce"] = []string{s.nonces.make()}
	h["Link"] = []string{"<" + at.base + `/directory>;rel="index"`}
}

var fixedHeaders = http.Header{
	"Cache-Control":                 {"no-store"},
	"X-Content-Type-Options":        {"nosniff"},
	"Access-Control-Allow-Origin":   {"*"}, // clients in browsers (RFC 8555 §6.1); nothing here relies on cookies
	"Access-Control-Expose-Headers": {"Link, Location, Replay-Nonce, Retry-After"},
}

// fail writes a problem document.
func (s *Server) fail(w http.ResponseWriter, r *http.Request, at directory, q *request, err error) {
	p, internal := problemFor(err)
	copied := *p // the original may belong to a stored object
	p = &copied
	s.countRefusal(r, p)
	s.record(r, q, p)
	if internal {
		s.cfg.Log.Error("acme request failed", "path", r.URL.Path, "status", p.Status, "err", err)
	}

	h := w.Header()
	if p.allow != "" {
		h.Set("Allow", p.allow)
	}

	rep := &reply{status: p.Status, location: p.location, retryAfter: p.retryAfter, contentType: "application/problem+json", body: p}
	if p.link != "" {
		rep.links = []string{p.link}
	}
	s.writeReply(w, at, rep)
}

// counted are the problems caused by policy or authentication. All others concern syntax or state.
var counted = map[ProblemType]bool{
	Unauthorized:       true,
	RateLimited:        true,
	RejectedIdentifier: true,
	BadCSR:             true,
	BadPublicKey:       true,
	UserActionRequired: true,
}

// countRefusal has the ledger count a refusal, by its type and the requested resource.
func (s *Server) countRefusal(r *http.Request, p *Problem) {
	if !counted[p.Type] {
		return
	}

	parts := strings.Split(strings.TrimPrefix(r.URL.EscapedPath(), "/acme/"), "/")
	if len(parts) > 1 {
		parts[1] = "{id}"
	}

	at := strings.Join(parts, "/")
	if _, known := s.routes[at]; !known {
		at = ""
	}
	s.cfg.Ledger.Refused(audit.Refusal{Kind: "acme:" + strings.TrimPrefix(string(p.Type), errorNS), Detail: at, Client: clientOf(r)})
}

// seconds returns a Retry-After as whole seconds: the date form breaks clients.
func seconds(d time.Duration) string {
	return strconv.Itoa(max(1, int((d+time.Second-1)/time.Second)))
}

// newID generates an unguessable id: 128 bits. It does not begin with "-", as people pass it to programs that would take it
// for a flag.
func newID() string { return randomWord(16) }

// newTimedID is newID for the objects of an order: 36 bits of time and 92 random ones. Ids of the same moment are neighbours in
// the database's indexes, so a commit writes one page of each instead of one per row. Nodes of earlier versions refuse a longer id.
func newTimedID() string {
	const digits = "-0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZ_abcdefghijklmnopqrstuvwxyz" // those of base64url, sorted
	id, ticks := []byte(randomText(16)), uint64(time.Now().UnixMilli())/4             // starting over every eight years
	for i := 5; i > 0; i, ticks = i-1, ticks/64 {
		id[i] = digits[ticks%64]
	}
	id[0] = digits[1+ticks%63]
	return string(id)
}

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
	return err == nil && len(b) == 16 && len(s) == 22
}
