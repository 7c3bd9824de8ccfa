package ca

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"time"

	"chancery/audit"
	"chancery/internal/refusal"
)

// Archive keeps documents whose digest is in the ledger: drill reports, and lists of certificates to revoke.
type Archive struct {
	cfg      *Config
	registry *Registry
}

// DrillReport is the record of a fire drill or of a real issuer replacement: a document for people and auditors. Its hash is
// recorded in the ledger, so that a signed checkpoint covers it.
type DrillReport struct {
	Version   int    `json:"version"` // 1
	ID        string `json:"id"`      // random: no two reports are the same, and a hash does not reveal the content
	Ledger    string `json:"ledger"`  // origin of its checkpoints
	Issuer    string `json:"issuer"`
	SHA256    string `json:"issuer_sha256"` // of its certificate
	Successor string `json:"successor"`
	// Rehearsal: no step had been done; nothing has changed.
	Rehearsal bool         `json:"rehearsal"`
	By        string       `json:"by"`
	Reason    string       `json:"reason"`
	Begun     time.Time    `json:"begun"`
	Ended     time.Time    `json:"ended"`
	Steps     []DrillStep  `json:"steps"`
	Toll      Toll         `json:"toll"`
	Pace      Pace         `json:"pace"`
	Entries   []DrillEntry `json:"entries"` // of the ledger, oldest first
}

// DrillStep is a step from an issuer to its successor.
type DrillStep struct {
	What  string `json:"what"`
	State string `json:"state"` // done, next, later
}

// DrillEntry is what the ledger says of the replacement.
type DrillEntry struct {
	Index uint64    `json:"index"`
	Time  time.Time `json:"time"`
	What  string    `json:"what"`
	By    string    `json:"by,omitempty"`
	Why   string    `json:"why,omitempty"`
}

// Pace is how quickly certificates could be replaced.
type Pace struct {
	// PerSecond is the recent rate of the HSM members that hold the key, signing one at a time; they can do more. 0 means
	// unknown.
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

// PutReport commits with the entry that has its hash.
type PutReport struct {
	Issuer string
	Body   []byte
}

// Projection marks the type as audit.Projection; dbstore applies it.
func (PutReport) Projection() {}

// ReportRecord is a stored report.
type ReportRecord struct {
	Entry  uint64 // of the ledger
	Issuer string // "": it is a [ChosenList]
	Body   []byte // JSON of a [DrillReport], exactly the bytes whose hash the ledger has
}

// Report reads the body.
func (r *ReportRecord) Report() (*DrillReport, error) {
	var d DrillReport
	if err := json.Unmarshal(r.Body, &d); err != nil {
		return nil, fmt.Errorf("reading the report of entry %d: %w", r.Entry, err)
	}
	return &d, nil
}

// KeepReport records a report permanently. client is the address of the requester, or "".
func (arc *Archive) KeepReport(ctx context.Context, d *DrillReport, client string) (*ReportRecord, error) {
	is, err := arc.registry.Issuer(d.Issuer)
	if err != nil {
		return nil, err
	}
	sum := sha256.Sum256(is.Certificate().Raw)
	d.Version, d.ID, d.Ledger, d.SHA256, d.Ended = 1, rand.Text(), arc.cfg.Ledger.Origin(), fmt.Sprintf("%x", sum), arc.cfg.Now().UTC().
		Truncate(time.Second)
	d.Reason = audit.Text(d.Reason, MaxKeyReason)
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
	return arc.Keep(ctx, d.Issuer, f, body, client)
}

// Keep stores a document, with an entry that has its hash and the fields f. issuer names the issuer that a report is about, and
// is "" for a list of certificates. client is the address of the requester, or "".
func (arc *Archive) Keep(ctx context.Context, issuer string, f audit.Fields, body []byte, client string) (*ReportRecord, error) {
	f.Hash(audit.TagArtefact, sha256.Sum256(body))
	entry := audit.Event(audit.OpReport, f)
	entry.Private = []audit.Private{{Tag: audit.TagAddress, Value: client}}
	at, err := arc.cfg.Ledger.Append(ctx, entry, PutReport{Issuer: issuer, Body: body})
	if err != nil {
		return nil, fmt.Errorf("recording the report: %w", err)
	}
	return &ReportRecord{Entry: at.Index, Issuer: issuer, Body: body}, nil
}

// Report finds the report of a ledger entry, or refuses with [refusal.NotFound]. It checks that the report is the one
// recorded.
func (arc *Archive) Report(ctx context.Context, entry uint64) (*ReportRecord, error) {
	r, err := arc.cfg.Storage.Issuers.Report(ctx, entry)
	if errors.Is(err, audit.ErrNotFound) {
		return nil, refusal.New(refusal.NotFound, "entry", "entry %d of the ledger does not record a report", entry)
	}
	if err != nil {
		return nil, err
	}
	leaf, err := arc.cfg.Ledger.Leaf(ctx, entry)
	if err != nil {
		return nil, fmt.Errorf("reading the entry of the report: %w", err)
	}
	if sum, ok := leaf.Hash(audit.TagArtefact); !ok || sum != sha256.Sum256(r.Body) {
		return nil, fmt.Errorf("the report of entry %d does not match the hash in the ledger", entry)
	}
	return r, nil
}

// Reports lists the entries with reports on an issuer, newest first.
func (arc *Archive) Reports(ctx context.Context, issuer string, limit int) ([]uint64, error) {
	return arc.cfg.Storage.Issuers.Reports(ctx, issuer, limit)
}
