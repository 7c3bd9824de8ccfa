package firedrill

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"math"
	"time"

	"chancery/audit"
	"chancery/ca"
)

// Report is the record of a fire drill or of a real issuer replacement: a document for users and auditors. Its hash is recorded in the
// audit log, so that a signed checkpoint covers it.
type Report struct {
	Version   int    `json:"version"` // 1
	ID        string `json:"id"`      // a random salt, so that the content cannot be guessed from its hash in the audit log
	Ledger    string `json:"ledger"`  // origin of its checkpoints
	Issuer    string `json:"issuer"`
	SHA256    string `json:"issuer_sha256"` // of its certificate
	Successor string `json:"successor"`
	// Rehearsal says that no step of the replacement had been done, so nothing has changed.
	Rehearsal bool      `json:"rehearsal"`
	By        string    `json:"by"`
	Reason    string    `json:"reason"`
	Begun     time.Time `json:"begun"`
	Ended     time.Time `json:"ended"`
	Steps     []Step    `json:"steps"`
	Impact    Impact    `json:"toll"`
	Pace      Pace      `json:"pace"`
	Entries   []Entry   `json:"entries"` // of the audit log, oldest first
}

// Step is a step from an issuer to its successor.
type Step struct {
	What  string `json:"what"`
	State string `json:"state"` // done, next, later
}

// Entry is an audit log entry about the replacement.
type Entry struct {
	Index uint64    `json:"index"`
	Time  time.Time `json:"time"`
	What  string    `json:"what"`
	By    string    `json:"by,omitempty"`
	Why   string    `json:"why,omitempty"`
}

// Pace is how quickly certificates could be replaced.
type Pace struct {
	// PerSecond is the recent rate of the HSMs that hold the key, signing one at a time; they can do more. 0 means unknown.
	PerSecond float64 `json:"signatures_per_second"`
	Signing   int     `json:"signing_seconds"` // for all certificates at that rate
	Waves     int     `json:"waves"`           // signing takes at most half of each wave
	Every     int     `json:"wave_seconds"`
	// Notice is how long it takes until all clients know that they are to renew (RFC 9773 §4.3).
	Notice int `json:"notice_seconds"`
}

// The minimum length of a wave, and the interval at which clients poll for renewal information.
const (
	waveTime   = time.Hour
	noticeTime = 6 * time.Hour
)

// PaceOf says how long it takes to replace a number of certificates.
func PaceOf(certificates int, perSecond float64) Pace {
	p := Pace{PerSecond: math.Round(perSecond*10) / 10, Waves: 1, Every: int(waveTime.Seconds()), Notice: int(noticeTime.Seconds())}
	if perSecond > 0 {
		p.Signing = int(math.Ceil(float64(certificates) / perSecond))
		p.Waves = min(1000, max(1, int(math.Ceil(float64(certificates)/(perSecond*waveTime.Seconds()/2)))))
	}
	return p
}

// ReadReport reads the report stored in a record.
func ReadReport(r *ca.ReportRecord) (*Report, error) {
	var d Report
	if err := json.Unmarshal(r.Body, &d); err != nil {
		return nil, fmt.Errorf("reading the report of entry %d: %w", r.Entry, err)
	}
	return &d, nil
}

// KeepReport records a report permanently. client is the address of the requester, or "".
func (s *Service) KeepReport(ctx context.Context, d *Report, client string) (*ca.ReportRecord, error) {
	is, err := s.authority.Registry.Issuer(d.Issuer)
	if err != nil {
		return nil, err
	}

	sum := sha256.Sum256(is.Certificate().Raw)
	d.Version = 1
	d.ID = rand.Text()
	d.Ledger = s.cfg.Ledger.Origin()
	d.SHA256 = fmt.Sprintf("%x", sum)
	d.Ended = s.cfg.Now().UTC().Truncate(time.Second)
	d.Reason = audit.Text(d.Reason, ca.MaxKeyReason)

	body, err := json.MarshalIndent(d, "", " ")
	if err != nil {
		return nil, fmt.Errorf("writing the report: %w", err)
	}
	body = append(body, '\n')

	var f audit.Fields
	f.Hash(audit.TagIssuer, is.SPKI())
	f.Text(audit.TagIssuerName, d.Issuer)
	f.Text(audit.TagRequester, d.By)
	f.Text(audit.TagReason, cmp.Or(d.Reason, "fire drill"))
	return s.authority.Archive.Keep(ctx, d.Issuer, f, body, client)
}
