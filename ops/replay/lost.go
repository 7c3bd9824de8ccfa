package replay

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json/v2"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"chancery/audit"
	"chancery/ca"
)

// Lost holds what the journals know and the database lacks. A request carries it, so that any node can carry the request out.
type Lost struct {
	Common  uint64                 `json:"common"` // see [audit.Loss]
	Entries []audit.DecisionRecord `json:"entries"`
	Serials []audit.LostSerial     `json:"serials"`
	// Skipped are entries that are not to be restored, by leaf hash in hex, with the reason; "": not worth a mention.
	Skipped   map[string]string `json:"skipped"`
	StillHeld int               `json:"still_held"` // releases of holds that the database has
}

// Gather merges what the journals of one or more nodes know.
func (t *Table) Gather(losses ...audit.Loss) *Lost {
	l := &Lost{Common: audit.NoIndex, Skipped: map[string]string{}}
	seen := map[string]bool{}
	for _, loss := range losses {
		l.Common = min(l.Common, loss.Common)
		for _, e := range loss.Decided.Entries {
			if !seen[string(e.Leaf)] {
				seen[string(e.Leaf)] = true
				l.Entries = append(l.Entries, e)
			}
		}
	}

	slices.SortStableFunc(l.Entries, func(a, b audit.DecisionRecord) int { return cmp.Compare(a.Index, b.Index) })
	l.collectSerials(t, losses)
	return l
}

// Encode returns what the request's file holds, and the digest that the officers sign.
func (l *Lost) Encode() (text []byte, digest string, err error) {
	if text, err = json.Marshal(l, json.Deterministic(true)); err != nil {
		return nil, "", fmt.Errorf("encoding the lost entries: %w", err)
	}
	return text, digestOf(text), nil
}

func digestOf(text []byte) string { return fmt.Sprintf("%x", sha256.Sum256(text)) }

// DecodeLost reads what [Lost.Encode] wrote, if it has the digest. A request of an earlier version has neither.
func DecodeLost(text []byte, digest string) (*Lost, error) {
	l := &Lost{}
	if text == nil && digest == "" {
		return l, nil
	}
	if digestOf(text) != digest {
		return nil, errors.New("its lost entries are not those that the officers signed")
	}
	if err := json.Unmarshal(text, l); err != nil {
		return nil, fmt.Errorf("reading its lost entries: %w", err)
	}

	return l, nil
}

// Skip leaves out what an earlier run has dealt with. Requests and votes stay: that run may not have known their grant. So does
// what it passed over or had with other rows, or a changed request could silence this journal. Only the HSMs' word on a key stands.
func (l *Lost) Skip(done *Lost) {
	l.StillHeld = max(l.StillHeld-done.StillHeld, 0)
	rowsOf := map[string][]byte{}
	for _, e := range done.Entries {
		rowsOf[string(e.Leaf)] = e.Rows
	}

	for _, e := range l.Entries {
		if had, ok := rowsOf[string(e.Leaf)]; !ok || !bytes.Equal(had, e.Rows) {
			continue
		}
		hash := audit.LeafHash(e.Leaf)
		_, passedOver := done.Skipped[hex.EncodeToString(hash[:])]
		leaf, err := audit.DecodeLeaf(e.Leaf)
		if err != nil || leaf.Op == audit.OpKeyGenerate || !passedOver && leaf.Op != audit.OpProposal && leaf.Op != audit.OpVote {
			l.skip(hash, "")
		}
	}
}

func (l *Lost) skip(hash [32]byte, why string) {
	if l.Skipped == nil { // a request may leave it out
		l.Skipped = map[string]string{}
	}
	l.Skipped[hex.EncodeToString(hash[:])] = why
}

// lostSerial is the outcome for a serial in the lost time.
type lostSerial struct {
	audit.LostSerial
	unknown bool // the intent journal names it, and no decision explains that: it was issued, or an older version revoked it
}

// collectSerials reduces the revocations and releases to their result. Package ca records that result under the officers' recovery, because
// the certificate may be lost too.
func (l *Lost) collectSerials(table *Table, losses []audit.Loss) {
	var all []*lostSerial
	byName := map[string]*lostSerial{}
	find := func(s audit.LostSerial) *lostSerial {
		name := string(s.Issuer[:]) + string(s.Serial)
		if byName[name] == nil {
			byName[name] = &lostSerial{LostSerial: s}
			all = append(all, byName[name])
		}
		return byName[name]
	}

	for _, loss := range losses {
		for _, s := range loss.Serials {
			// A signer knows why a serial is lost, and an intent journal does not.
			found := find(s)
			found.unknown = found.unknown || s.WasIssued()
		}
	}

	for _, kept := range l.Entries {
		e, err := table.decodeEntry(kept)
		namesSerial := err == nil && e.Has(audit.TagSerial)
		if !namesSerial {
			continue
		}

		shard, _ := e.Uint(audit.TagShard)
		s := find(audit.LostSerial{Issuer: e.Digest(audit.TagIssuer), Serial: []byte(e.Text(audit.TagSerial)), Shard: shard})
		switch {
		case e.Op == audit.OpRevoke:
			s.revoke(e)
			s.Blocked = [32]byte{} // this entry is replayed, and so is any later entry that unblocks the key
		case e.Op == audit.OpRelease && s.Reason == hold:
			s.Reason, s.At = "", time.Time{}
		case e.Op == audit.OpRelease && s.Reason == "":
			l.StillHeld++
		case e.Kind == audit.KindIntent:
			s.IfUnknown = true
		}
	}

	for _, s := range all {
		if s.Reason == hold && (s.unknown || s.IfUnknown) { // a lost certificate is revoked for good
			s.Reason = ca.Unspecified.String()
		}
		s.IfUnknown = s.IfUnknown && s.Reason == "" && !s.unknown
		if s.unknown || s.IfUnknown || s.Reason != "" {
			l.Serials = append(l.Serials, s.LostSerial)
		}
	}
}

var hold = ca.CertificateHold.String()

// revoke follows the rule of [ca.RevokeSerial].
func (s *lostSerial) revoke(e *entry) {
	reason := e.Text(audit.TagReason)
	at, _ := e.Uint(audit.TagRevokedAt)
	switch {
	case s.Reason == "" || s.Reason == hold:
		s.Reason, s.At = reason, time.Unix(min(int64(at%(1<<62)), e.Time.Unix()), 0).UTC()
	case reason == ca.KeyCompromise.String():
		s.Reason = reason
	}

	if seconds, dated := e.Uint(audit.TagCompromised); dated {
		since := time.Unix(int64(seconds%(1<<62)), 0).UTC()
		if since.Before(e.Time.Add(time.Second)) && (s.Since.IsZero() || since.Before(s.Since)) {
			s.Since = since
		}
	}
}

// reportSerials says which revocations return, and whose holders must enrol again.
func (r *run) reportSerials() {
	var revoked, issued []string
	for _, s := range r.lost.Serials {
		switch {
		case s.WasIssued() && r.isRevoked(s): // the journals keep what an earlier recovery has lost
			r.Revoked--
		case s.Reason != "":
			revoked = append(revoked, fmt.Sprintf("%x (%s)", s.Serial, audit.Text(s.Reason, 32)))
		case s.WasIssued(), !r.kept[string(s.Serial)]:
			issued = append(issued, hex.EncodeToString(s.Serial))
		}
	}

	if len(revoked) > 0 {
		r.Back = append(r.Back, "certificates stay revoked or on hold: "+firstOf(revoked))
	}
	if len(issued) > 0 {
		r.notBack("issued certificates (%d), which are revoked; ACME clients are told to renew: %s", len(issued), firstOf(issued))
	}
}

// isRevoked reports whether the database is known to have revoked a serial for good.
func (r *run) isRevoked(s audit.LostSerial) bool {
	state, err := r.db.CA.SerialState(r.ctx, s.Issuer, s.Serial)
	return err == nil && state.Revoked != nil && state.Revoked.Reason != ca.CertificateHold
}

// firstOf joins as many serials as fit into a line of the report.
func firstOf(all []string) string {
	const shown = 4
	if len(all) > shown {
		return fmt.Sprintf("%s and %d more", strings.Join(all[:shown], ", "), len(all)-shown)
	}
	return strings.Join(all, ", ")
}
