package web

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json/v2"
	"io"
	"strings"
	"sync"
	"time"

	"chancery/admin"
	"chancery/admin/adminapi"
	"chancery/web/problem"
)

const officerScheme = "Officer"

// byOfficer verifies a signed request against the user list in force.
func (s *Server) byOfficer(c Context, text string) (admin.Principal, error) {
	none := problem.New(problem.Unauthorized,
		"the request is not signed by an officer's CLI key, for this host, within %s, or was replayed; "+
			"check that this officer has that key, check the clock and send it to %s",
		admin.RequestTime, s.site.Base)
	var h adminapi.OfficerHeader
	raw, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil || len(raw) > 4096 || json.Unmarshal(raw, &h, json.RejectUnknownMembers(true)) != nil || len(h.Nonce) != 16 {
		return admin.Principal{}, none
	}

	// Only a short body is read before its sender is known.
	r := c.Request()
	var sum [sha256.Size]byte
	isAnnounced := len(h.BodySHA256) == len(sum)
	if isAnnounced {
		copy(sum[:], h.BodySHA256)
	} else if sum, err = bufferBody(c); err != nil {
		return admin.Principal{}, err
	}

	userLists, err := s.cfg.Approvals.UserLists(r.Context())
	if err != nil {
		return admin.Principal{}, err
	}

	userList, at, now := userLists.Current(), time.Unix(h.Time, 0), time.Now()
	o, ok := userList.Officer(h.Officer)
	signed := admin.RequestText(strings.ToLower(r.Host), r.Method, r.URL.RequestURI(), at, [16]byte(h.Nonce), sum)
	inTime := now.Sub(at).Abs() <= admin.RequestTime
	if !ok || !inTime || !admin.VerifyRequest(o, signed, h.Signature) ||
		!s.nonces.spend([16]byte(h.Nonce), now) {
		return admin.Principal{}, none
	}

	officer := admin.PrincipalOf(userList, o)
	if !isAnnounced {
		return officer, nil
	}

	budgeted := s.cfg.Bodies.OpenWithoutRole(BaseWriter(c), r, officer)
	defer budgeted.Close()
	c.Set(keyBody, budgeted)
	defer c.Set(keyBody, nil)

	actual, err := bufferBody(c)
	if err != nil {
		return admin.Principal{}, err
	}
	if actual != sum {
		return admin.Principal{}, none
	}
	return officer, nil
}

// bufferBody returns the SHA-256 of the body, and leaves the body for the handler to read.
func bufferBody(c Context) (sum [sha256.Size]byte, err error) {
	body, err := ReadBody(c, adminapi.MaxPolicyBody)
	if err != nil {
		return sum, err
	}

	c.Request().Body = io.NopCloser(bytes.NewReader(body))
	return sha256.Sum256(body), nil
}

// nonces are the nonces of signed requests, for as long as such a request could be replayed. Each node keeps its own. A request replayed at
// another node is a vote or a proposal, which counts once, or an idempotent operation.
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
