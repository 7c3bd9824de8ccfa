package credential

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"chancery/admin"
	"chancery/audit"
	"chancery/audit/archive"
	"chancery/ca"
	"chancery/internal/refusal"
)

// Origin is where a line of certificates began. Each renewal copies it into its evidence, so it outlasts the first certificate, which
// may leave for the archive.
type Origin struct {
	Requester  string // the requester of the first certificate, or [UnknownRequester]
	Serial     string // the serial of the first certificate, or of the oldest that is known
	Inviter    string // who created the invitation that was used for it, or "" if there was none
	Invitation string // the ID of that invitation
	Entry      uint64 // the audit log entry of the invitation, or else of the first certificate

	// These are known from release 0.6.0 on, if the first certificate was requested directly.
	Access string    // with which it was requested; see [AccessFact]
	Ends   time.Time // the end that the requester has chosen, or zero
}

// UnknownRequester stands for the requester of a line that began before release 0.4.0, and whose early certificates are archived.
const UnknownRequester = "unknown"

// The facts of a renewal's evidence that hold its [Origin].
const (
	requesterFact  = "first-requester"
	serialFact     = "first-certificate"
	entryFact      = "first-entry"
	inviterFact    = "invited-by"
	invitationFact = "invitation"
	accessFact     = "requester-access"
)

// AccessFact returns the fact that ties the renewal chain of a new certificate to the access of its requester.
func AccessFact(requester admin.Principal) (audit.Fact, error) {
	// A short token is only the way in which a service account has logged in, and a recovery ends all such tokens.
	origin := requester.Origin()
	if origin.Kind == admin.ByServiceAccount {
		origin.Token = nil
	}

	text, err := origin.Text()
	return audit.Fact{Name: accessFact, Value: text}, err
}

// Facts returns the facts that the evidence of a renewal must have.
func (o Origin) Facts() audit.Evidence {
	facts := audit.Evidence{
		{Name: requesterFact, Value: o.Requester},
		{Name: serialFact, Value: o.Serial},
		{Name: entryFact, Value: strconv.FormatUint(o.Entry, 10)},
	}
	if o.Inviter != "" {
		facts = append(facts, audit.Fact{Name: inviterFact, Value: o.Inviter}, audit.Fact{Name: invitationFact, Value: o.Invitation})
	}
	if o.Access != "" {
		facts = append(facts, audit.Fact{Name: accessFact, Value: o.Access})
	}
	if !o.Ends.IsZero() {
		facts = append(facts, audit.Fact{Name: ca.ChainEndFact, Value: o.Ends.Format(time.RFC3339)})
	}
	return facts
}

// InvitationProof returns the fact "proof" of a certificate for which an invitation was used.
func InvitationProof(id, inviter string, entry uint64) string {
	return fmt.Sprintf("password of invitation %s (created by %s in entry %d)", id, inviter, entry)
}

var invitationProof = regexp.MustCompile(`^password of invitation (\w+) \(created by (.+) in entry (\d+)\)$`)

// RenewalProof returns the fact "proof" of a certificate that its holder got for its previous one.
func RenewalProof(serial string) string { return fmt.Sprintf("key of certificate %s", serial) }

// renewalRequest begins the fact "request" of a renewal at the API. The serial of the previous certificate follows.
const renewalRequest = "POST /api/v1/renew with the certificate "

// RenewalEvidence returns the evidence of a renewal at the API.
func (p *Proof) RenewalEvidence() audit.Evidence {
	return append(audit.Evidence{{Name: "request", Value: renewalRequest + p.Record.Serial}}, p.Origin.Facts()...)
}

// AncestorIn returns the [ca.RenewalLink.Ancestor] that a certificate's evidence names, or "" if it is not a renewal.
func AncestorIn(evidence audit.Evidence) string {
	l := Link{Evidence: evidence}
	return cmp.Or(l.fact(serialFact), l.previous())
}

// Link is one certificate of a renewal chain, of whatever kind.
type Link struct {
	Serial    string
	Requester string
	Entry     uint64
	Evidence  audit.Evidence
}

func (l Link) fact(name string) string { return strings.Join(l.Evidence.All(name), "") }

// previous returns the serial of the certificate that this one renewed, or "".
func (l Link) previous() string {
	if serial, renewed := strings.CutPrefix(l.Requester, RenewalPrefix); renewed {
		return serial
	}
	if serial, renewed := strings.CutPrefix(l.fact("request"), renewalRequest); renewed {
		return serial
	}
	if serial, renewed := strings.CutPrefix(l.fact("proof"), RenewalProof("")); renewed {
		return serial
	}
	return ""
}

// ownOrigin returns the origin without reading other certificates: a renewal states it in its evidence, and the first certificate
// of a line is its own. ok is false for a renewal by a release before 0.4.0, which did not state it.
func (l Link) ownOrigin() (origin Origin, ok bool) {
	// The time and the number parse, because this program wrote them and the audit log commits to them.
	origin.Access = l.fact(accessFact)
	origin.Ends, _ = time.Parse(time.RFC3339, l.fact(ca.ChainEndFact))

	if serial := l.fact(serialFact); serial != "" {
		origin.Requester = l.fact(requesterFact)
		origin.Serial = serial
		origin.Inviter = l.fact(inviterFact)
		origin.Invitation = l.fact(invitationFact)
		origin.Entry, _ = strconv.ParseUint(l.fact(entryFact), 10, 64)
		return origin, true
	}
	if l.previous() != "" {
		return Origin{}, false
	}

	origin.Requester = l.Requester
	origin.Serial = l.Serial
	origin.Entry = l.Entry
	if parts := invitationProof.FindStringSubmatch(l.fact("proof")); parts != nil {
		origin.Invitation = parts[1]
		origin.Inviter = parts[2]
		origin.Entry, _ = strconv.ParseUint(parts[3], 10, 64)
	}
	return origin, true
}

// maxLinks bounds the walk along the renewals of earlier releases. It is made once for a line, as its next renewal states the result.
const maxLinks = 2000

// Follow returns the origin of a certificate. find reads an earlier certificate of its renewal chain, and returns audit.ErrNotFound if that
// certificate is gone.
func (l Link) Follow(ctx context.Context, find func(ctx context.Context, serial string) (Link, error)) (Origin, error) {
	for range maxLinks {
		if origin, ok := l.ownOrigin(); ok {
			return origin, nil
		}

		earlier, err := find(ctx, l.previous())
		if errors.Is(err, audit.ErrNotFound) {
			break
		}
		if err != nil {
			return Origin{}, fmt.Errorf("reading certificate %s, which %s renewed: %w", l.previous(), l.Serial, err)
		}
		l = earlier
	}

	// The beginning of the line is out of reach. Earlier releases noted the requester of the previous certificate, which is the
	// first requester unless that was a renewal too.
	origin := Origin{Requester: l.fact(requesterFact), Serial: l.previous(), Entry: l.Entry}
	if origin.Requester == "" || strings.HasPrefix(origin.Requester, RenewalPrefix) {
		origin.Requester = UnknownRequester
	}
	return origin, nil
}

// OriginOf returns the origin of any certificate of this CA. Errors: ca.ErrEvidenceGone, and errors from the storage.
func (c *Checker) OriginOf(ctx context.Context, record *ca.Certificate) (Origin, error) {
	evidence, err := c.evidenceOf(ctx, record)
	if err != nil {
		return Origin{}, err
	}
	return c.traceOrigin(ctx, record, evidence)
}

func (c *Checker) traceOrigin(ctx context.Context, record *ca.Certificate, evidence audit.Evidence) (Origin, error) {
	return linkOf(record, evidence).Follow(ctx, c.findLink)
}

// findLink reads an earlier certificate of a line, for [Link.Follow]. The prefix 0x keeps its serial from being read as decimal.
func (c *Checker) findLink(ctx context.Context, serial string) (Link, error) {
	record, err := c.Inventory.Certificate(ctx, "0x"+serial)

	// An expired certificate may have left for the archive, without which a renewal must still work.
	if refusal.As(err) != nil || errors.Is(err, archive.ErrUnreadable) {
		return Link{}, audit.ErrNotFound
	}
	if err != nil {
		return Link{}, err
	}

	evidence, err := c.Inventory.LiveEvidence(ctx, record)
	return linkOf(record, evidence), err
}

func linkOf(record *ca.Certificate, evidence audit.Evidence) Link {
	return Link{Serial: record.Serial, Requester: record.Requester, Entry: record.Done, Evidence: evidence}
}
