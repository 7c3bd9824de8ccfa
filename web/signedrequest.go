package web

import (
	"bytes"
	"encoding/base64"
	"encoding/json/v2"
	"errors"
	"io"
	"net/http"
	"strings"
	"sync"
	"time"

	"chancery/admin"
	"chancery/api"
	"chancery/web/bodies"
	"chancery/web/problem"
)

const officerScheme = "Officer"

// byOfficer verifies a signed request against the roster in force.
func (s *Server) byOfficer(c Context, text string) (admin.Principal, error) {
	none := problem.New(problem.Unauthorized,
		"the request is not signed by an officer's CLI key, for this host, within %s, or was replayed; "+
			"check that this officer has that key, check the clock and send it to %s",
		admin.RequestTime, s.site.Base)
	var h api.OfficerHeader
	raw, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil || len(raw) > 4096 || json.Unmarshal(raw, &h, json.RejectUnknownMembers(true)) != nil || len(h.Nonce) != 16 {
		return admin.Principal{}, none
	}

	r := c.Request()
	body, err := bodies.ReadSmall(c.Response().Writer, r)
	if err != nil {
		var long *http.MaxBytesError
		if errors.As(err, &long) {
			return admin.Principal{}, TooLong()
		}
		return admin.Principal{}, problem.New(problem.MalformedRequest,
			"the body could not be read completely; send it again, with the right Content-Length")
	}

	r.Body = io.NopCloser(bytes.NewReader(body))
	rosters, err := s.cfg.Board.Rosters(r.Context())
	if err != nil {
		return admin.Principal{}, err
	}

	roster, at, now := rosters.Current(), time.Unix(h.Time, 0), time.Now()
	o, ok := roster.Officer(h.Officer)
	signed := admin.RequestText(strings.ToLower(r.Host), r.Method, r.URL.RequestURI(), at, [16]byte(h.Nonce), body)
	inTime := now.Sub(at).Abs() <= admin.RequestTime
	if !ok || !inTime || !admin.VerifyRequest(o, signed, h.Signature) ||
		!s.nonces.spend([16]byte(h.Nonce), now) {
		return admin.Principal{}, none
	}

	return admin.PrincipalOf(roster, o), nil
}

// nonces are those of signed requests, for as long as such a request could be replayed. Each node keeps its own. A request
// replayed at another node is a vote or a proposal, which counts once, or an idempotent act.
type nonces struct {
	mu   sync.Mutex
	seen map[[16]byte]time.Time
}

const maxNonces = 1 << 16

// spend records a nonce, and reports whether it is new and there is room for it.
func (n *nonces) spend(nonce [16]byte, now time.Time) bool {
	n.mu.Lock()
	defer n.mu.Unlock()

	if len(n.seen) >= maxNonces {
		for k, at := range n.seen {
			if now.Sub(at) > 2*admin.RequestTime {
				delete(n.seen, k)
			}
		}
	}

	if _, was := n.seen[nonce]; was || len(n.seen) >= maxNonces {
		return false
	}
	if n.seen == nil {
		n.seen = map[[16]byte]time.Time{}
	}
	n.seen[nonce] = now
	return true
}
