package signlimit

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"chancery/audit/cosign"
	"chancery/internal/period"
)

// Form is a kind of message, as far as signing limits tell them apart.
type Form int

// The forms. No allowance is for the zero value.
const (
	// Fixed messages need no allowance, because their purpose leaves the server nothing to choose that an allowance could bound:
	// checkpoints, probes, key proofs, secrets, and the messages of SCEP.
	Fixed Form = iota + 1
	OfCertificate
	OfCRL
	OfOCSP
	OfSSH
	OfTimestamp
	OfSignature
	OfEncryption
	// OfRequest is a key's own CSR. It needs no allowance, but the witnesses of its key must have seen it.
	OfRequest
)

// Request is what a key is asked to sign. The caller has checked that each message has the form, and suits the key's purpose.
type Request struct {
	Key      string
	Form     Form
	Messages [][]byte
	Contents [][]byte // the TSTInfo of each message that is a timestamp
}

// Clock is the time of a check, and by how much the times in a message may miss their bounds.
type Clock struct {
	Now   time.Time
	Slack time.Duration
}

// SignerClock is the clock of a worker.
func SignerClock(now time.Time) Clock { return Clock{now, 5 * time.Minute} }

// ServerClock is stricter than [SignerClock], so that a message which has passed the server's check still passes the signer's after it
// has waited for an HSM.
func ServerClock(now time.Time) Clock { return Clock{now, 2 * time.Minute} }

// ClockWasSet reports whether the clock has jumped between two results of [time.Now], by so much that a message which passed the server's
// check at the first may fail the signer's at the second. A machine that was suspended counts too.
func ClockWasSet(first, second time.Time) bool {
	byWallClock := second.Round(0).Sub(first.Round(0))
	byMonotonicClock := second.Sub(first)
	return (byWallClock - byMonotonicClock).Abs() > 2*time.Minute
}

func (c Clock) isTooEarly(t time.Time, back period.Duration) bool {
	return t.Before(c.Now.Add(-back.Std() - c.Slack))
}

func (c Clock) isTooLate(t time.Time, ahead period.Duration) bool {
	return t.After(c.Now.Add(ahead.Std() + c.Slack))
}

// Verdict says on which conditions a request is within the signing limits.
type Verdict struct {
	// The messages must be counted under the name Counter, at most PerHour in an hour. Both are zero if there is no rate.
	Counter string
	PerHour uint64

	SignedApprovals []NeededSignedApproval

	// Witnesses must have seen the intent. It is nil if the key has none.
	Witnesses *cosign.Quorum
}

// NeededSignedApproval is a message that only a signed approval can allow.
type NeededSignedApproval struct {
	Message   int // its index
	Because   Cause
	Allowance *Allowance // the allowance that the message fits, with the approvers; nil for [IsCA]
}

// Cause is why a message needs a signed approval.
type Cause int

// The causes.
const (
	IsCA           Cause = iota + 1 // the message is the certificate of a CA, and fits no allowance for short-lived CAs
	SensitiveUsage                  // the message has a usage or an allowance that only the signer's own keys get without a vote
	NeedsApproval                   // its allowance says so
)

// ErrExceeded is wrapped by every refusal of [Set.Check].
var ErrExceeded = errors.New("above the signing limit")

// Check refuses a request unless each of its messages fits one allowance wholly, or is the certificate of a CA. The nil Set refuses
// nothing.
func (s *Set) Check(q Request, clock Clock) (Verdict, error) {
	if s == nil || q.Form == Fixed {
		return Verdict{}, nil
	}

	v := Verdict{Witnesses: s.Witnesses(q.Key)}
	if q.Form == OfRequest {
		return v, nil
	}

	rules := s.byKey[q.Key]
	for i := range q.Messages {
		fitting, cause, err := checkMessage(rules, q, i, clock)
		if err != nil {
			return Verdict{}, fmt.Errorf("%w of key %s: %w", ErrExceeded, q.Key, err)
		}
		if cause != 0 {
			v.SignedApprovals = append(v.SignedApprovals, NeededSignedApproval{Message: i, Because: cause, Allowance: fitting})
		}
	}

	v.Counter, v.PerHour = rateOf(rules, q)
	return v, nil
}

// Rates returns the rate of every counter that a [Verdict] can name.
func (s *Set) Rates() map[string]uint64 {
	if s == nil {
		return nil
	}

	rates := map[string]uint64{}
	for key, rules := range s.byKey {
		if counter, perHour := rateOf(rules, Request{Key: key}); perHour > 0 {
			rates[counter] = perHour
		}
		if slices.ContainsFunc(rules, func(r *rule) bool { return r.CA != nil }) {
			counter, perHour := rateOf(rules, Request{Key: key, Form: OfCRL})
			rates[counter] = perHour
		}
	}
	return rates
}

// rateOf returns the counter and the rate of a key. If its allowances disagree, the lowest rate holds.
func rateOf(rules []*rule, q Request) (counter string, perHour uint64) {
	if q.Form == OfCRL {
		return q.Key + " (CRLs)", crlRate
	}

	for _, r := range rules {
		if r.PerHour > 0 && (perHour == 0 || r.PerHour < perHour) {
			counter = q.Key
			perHour = r.PerHour
		}
	}
	return counter, perHour
}

func checkMessage(rules []*rule, q Request, i int, clock Clock) (*Allowance, Cause, error) {
	if q.Form == OfCertificate {
		return checkCertificate(rules, q.Messages[i], clock)
	}

	evaluate, err := evaluatorOf(q, i, clock)
	if err != nil {
		return nil, 0, err
	}
	return choose(rules, evaluate)
}

// evaluatorOf parses a message once, and returns the function that compares it with an allowance.
func evaluatorOf(q Request, i int, clock Clock) (func(*rule) misfit, error) {
	switch q.Form {
	case OfCRL:
		next, err := nextUpdateOfCRL(q.Messages[i])
		return func(r *rule) misfit { return r.CA.evaluateCRL(next, clock) }, err
	case OfOCSP:
		next, err := nextUpdateOfOCSP(q.Messages[i])
		return func(r *rule) misfit { return r.OCSP.evaluate(next, clock) }, err
	case OfSSH:
		cert, err := parseSSH(q.Messages[i])
		return func(r *rule) misfit { return r.evaluateSSH(cert, clock) }, err
	case OfTimestamp:
		if len(q.Contents) != len(q.Messages) {
			return nil, errors.New("a timestamp must come with its TSTInfo")
		}
		at, err := timeOfStamp(q.Messages[i], q.Contents[i])
		return func(r *rule) misfit { return r.Timestamps.evaluate(at, clock) }, err
	case OfSignature:
		return evaluatorOfUse(Signatures), nil
	case OfEncryption:
		return evaluatorOfUse(Encryption), nil
	}
	return nil, errors.New("no allowance is for such messages")
}

func evaluatorOfUse(use Use) func(*rule) misfit {
	return func(r *rule) misfit {
		if r.Use != use {
			return misfit{part: partKind}
		}
		return fits
	}
}

// choose returns an allowance that a message fits, if possible an allowance without a condition, or else an allowance for the signer's own
// keys. If it fits none, the error says what conflicts with the allowance that comes closest.
func choose(rules []*rule, evaluate func(*rule) misfit) (*Allowance, Cause, error) {
	var forOwnKeys, withApproval *Allowance
	var closest *rule
	why := misfit{part: partKind}
	for _, r := range rules {
		m := evaluate(r)
		switch {
		case m == fits && r.Approval:
			withApproval = r.Allowance
		case m == fits && r.Certificates != nil && r.Certificates.OwnKeys:
			forOwnKeys = r.Allowance
		case m == fits:
			return r.Allowance, 0, nil
		case m.part > why.part:
			closest = r
			why = m
		}
	}

	if forOwnKeys != nil {
		return forOwnKeys, SensitiveUsage, nil
	}
	if withApproval != nil {
		return withApproval, NeedsApproval, nil
	}
	if closest == nil {
		return nil, 0, errors.New("it has no allowance for such messages")
	}
	return nil, 0, fmt.Errorf("no allowance fits; the closest, of %s, does not allow %s", closest.entry, why)
}

// misfit is the first part of a message that an allowance does not allow. It is no error, because most allowances that are tried do
// not fit, and their reasons are never put into words.
type misfit struct {
	part  part
	value string
}

// fits is the absence of a misfit.
var fits misfit

// part is a part of a message. They are evaluated in this order.
type part int

const (
	partKind part = iota + 1
	partUsage
	partStart
	partEnd
	partName
	partSubject
	partOption
	partConstraints
)

var partNames = map[part]string{
	partUsage:       "its usages",
	partStart:       "its time or start",
	partEnd:         "its end",
	partName:        "the name",
	partSubject:     "the subject's attribute",
	partOption:      "the extension or option",
	partConstraints: "its constraints",
}

func (m misfit) String() string {
	if m.value == "" {
		return partNames[m.part]
	}
	return fmt.Sprintf("%s %.100q", partNames[m.part], m.value)
}
