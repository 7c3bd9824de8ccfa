// Package witnessed checks that witnesses have seen the intent of a signature, for the keys whose signing limits demand that. The server
// asks before it sends a request, and a guarded worker asks again.
//
// The worker trusts nothing in the [Evidence]. From its own files it has the witnesses' keys and the ledger ID. The ID is the hash of entry
// 0, and entry 0 has the log's origin. A witness cosigns only one history of an origin, so the intent is in the log that auditors get, or
// the witness refuses that log from then on.
//
// An intent is not spent, because failover signs the same bytes again. It names its messages, so it is of no use for others, and it
// counts only for a short time, so that the log also shows when they were signed.
package witnessed

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"time"

	"chancery/admin/signlimit"
	"chancery/audit/cosign"
	"chancery/audit/logformat"
	"chancery/hsmstore/protocol/logentry"
)

// Evidence travels with a signing request.
type Evidence struct {
	Genesis   []byte            `json:"genesis"` // entry 0
	Intent    []byte            `json:"intent"`
	Sightings []cosign.Sighting `json:"sightings"`
}

// Request is what a key is asked to sign, and under which intent.
type Request struct {
	signlimit.Request
	Ledger   logformat.LedgerID
	SPKIHash [32]byte
	Intent   uint64
}

// fresh is how far the times of an intent and of its cosignatures may be in the past, besides the clock's slack.
const fresh = 10 * time.Minute

// The operations of docs/reference/encodings.md under which a key with witnesses signs.
const (
	opCertificate = 2
	opCRL         = 3
	opCMS         = 5
	opCode        = 7
	opXML         = 54
	opRequest     = 67
	opDigest      = 68
	opOpenPGP     = 69
	opDigestBatch = 82
	opSSHUser     = 86
	opSSHHost     = 87
)

// opsOf keeps a signature from being announced as something that an auditor passes over, such as a key proof. A key with witnesses
// signs no message of another form.
var opsOf = map[signlimit.Form][]uint16{
	signlimit.OfCertificate: {opCertificate},
	signlimit.OfCRL:         {opCRL},
	signlimit.OfRequest:     {opRequest},
	signlimit.OfSSH:         {opSSHUser, opSSHHost},
	signlimit.OfSignature:   {opCMS, opCode, opXML, opDigest, opOpenPGP, opDigestBatch},
}

// Check refuses a request unless a quorum has seen its intent.
func Check(witnesses *cosign.Quorum, q Request, e Evidence, clock signlimit.Clock) error {
	if err := check(witnesses, q, e, clock); err != nil {
		return fmt.Errorf("key %s signs only what its witnesses have seen: %w", q.Key, err)
	}
	return nil
}

func check(witnesses *cosign.Quorum, q Request, e Evidence, clock signlimit.Clock) error {
	if len(e.Sightings) == 0 {
		return errors.New("the request has no cosigned checkpoint")
	}

	origin, err := logentry.Origin(q.Ledger, e.Genesis)
	if err != nil {
		return err
	}

	window := fresh + clock.Slack
	entry := cosign.Entry{Origin: origin, Index: q.Intent, Leaf: e.Intent}
	if err := witnesses.Check(e.Sightings, entry, clock.Now.Add(-window)); err != nil {
		return err
	}

	intent, err := logentry.Read(e.Intent)
	if err != nil {
		return err
	}
	if age := clock.Now.Sub(intent.Time); age > window || age < -clock.Slack {
		return fmt.Errorf("the intent is not current, but dated %s", intent.Time.Format(time.RFC3339))
	}
	return checkAnnounces(intent, q)
}

// checkAnnounces refuses an entry that is not the intent of exactly this use.
func checkAnnounces(intent logentry.Entry, q Request) error {
	switch {
	case intent.Kind != logentry.Intent || intent.Ledger != q.Ledger:
		return errors.New("the entry is not an intent of this audit log")
	case !slices.Equal(intent.Get(logentry.TagKey), q.SPKIHash[:]):
		return errors.New("the intent is for another key")
	case !slices.Contains(opsOf[q.Form], intent.Op):
		return errors.New("the intent is for another operation")
	}

	announced, size := intent.Digests()
	for _, message := range q.Messages {
		if digest := sha256.Sum256(message); !logentry.Announces(announced, digest[:], size) {
			return errors.New("the intent is for another message")
		}
	}
	return nil
}
