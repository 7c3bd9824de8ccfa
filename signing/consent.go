package signing

import (
	"context"
	"crypto/sha256"
	"errors"
	"slices"
	"time"

	"chancery/audit"
	"chancery/internal/refusal"
)

// consent records who, besides the requester, stands behind a signature. [Signer.consent] is the one place that decides whether that is
// enough for the key's policy.
type consent struct {
	checked audit.CheckedBy
	grant   [32]byte // of the approval; zero: nobody voted
	// id replaces the requester's own name for the request, so that what was agreed once is signed once; zero: it does not.
	id [32]byte
}

// ErrAwaitsBuilder means that the statement was noted, and is signed once another builder has sent the same.
var ErrAwaitsBuilder = refusal.New(refusal.AgainstPolicy, "",
	"this key signs only what two builders have sent, and no other builder has sent this file; repeat the request when one has")

// consent returns the consent that the policy requires for a planned signature. Errors: *refusal.Error, and ErrAwaitsBuilder.
func (s *Signer) consent(ctx context.Context, p *plan, order [32]byte) (consent, error) {
	o := p.order
	if err := p.policy.checkHasFile(o); err != nil {
		return consent{}, err
	}

	switch {
	case len(p.policy.Builders) > 0:
		return s.consentOfBuilders(ctx, p, order)
	case o.Release != nil:
		return s.consentOfRelease(ctx, p, order)
	case p.policy.needsRelease():
		return consent{}, refusal.New(refusal.AgainstPolicy, "/key",
			"key %s signs only the files of an approved release; chancery-sign sign asks for one from version 0.4 on", o.Key)
	case p.policy.Approval:
		return consent{grant: o.Grant.Hash()}, spendApproval(o)
	case o.uploaded():
		return consent{checked: audit.CheckedByServer}, nil
	case !p.policy.IsChecked() && !o.Checked:
		return consent{}, nil
	}

	checked, err := s.checks.checkedByServer(ctx, order)
	if err != nil {
		return consent{}, err
	}
	if !checked {
		return consent{}, refusal.New(refusal.AgainstPolicy, "/statement",
			"key %s signs only files that the server has seen; add --upload to chancery-sign sign", o.Key)
	}
	return consent{checked: audit.CheckedByServer}, nil
}

// checkHasFile refuses a bare digest if the policy wants files to be checked.
func (p *Policy) checkHasFile(o Order) error {
	wantsFiles := p.IsChecked() || len(p.Builders) > 0
	if wantsFiles && o.Statement.Format == Digest {
		return refusal.New(refusal.AgainstPolicy, "/key",
			"key %s signs only files that somebody besides the requester has checked, and a bare digest has no file; "+
				"to approve digests, write checked: false in its policy", o.Key)
	}
	return nil
}

// spendApproval spends the officers' grant on the order.
func spendApproval(o Order) error {
	act, err := o.Act()
	if err != nil {
		return err
	}
	if o.Grant == nil {
		return refusal.New(refusal.NeedsVotes, "", "officers must approve each signature of key %s", o.Key)
	}
	return o.Grant.Spend(act)
}

// consentOfRelease finds an order in the release that it names. The policy may have changed since that was approved.
func (s *Signer) consentOfRelease(ctx context.Context, p *plan, order [32]byte) (consent, error) {
	r := p.order.Release
	if err := r.checkTerms(p.order, p.key.SPKIHash(), p.policy); err != nil {
		return consent{}, err
	}

	c := consent{checked: r.Parameters().CheckedBy, grant: r.Grant(), id: r.signatureID(order)}
	if r.lists(p.order.Statement) {
		return c, nil
	}

	// A package has no statement in the list. The server has derived it, if the package was uploaded after the approval.
	derived, err := s.checks.checkedByServer(ctx, c.id)
	if err != nil {
		return consent{}, err
	}
	if !derived {
		return consent{}, refusal.New(refusal.AgainstPolicy, "/statement",
			"this file was not approved in request %s; it has changed since, or the options have", r.id)
	}

	c.checked = audit.CheckedByServer
	return c, nil
}

// consentOfBuilders notes that a builder has sent a statement, and looks for another who has sent the same. The statement has the
// file's SHA-256 and the digest that is signed, so a builder that lies about either agrees with nobody.
func (s *Signer) consentOfBuilders(ctx context.Context, p *plan, order [32]byte) (consent, error) {
	requester := p.order.Requester
	own := p.policy.builderOf(requester)

	checks, err := s.checks.recent(ctx, order)
	if err != nil {
		return consent{}, err
	}

	// A builder that waits asks again and again, and need not write each time.
	isFresh := func(c Check) bool { return c.By == requester && p.at.Sub(c.At) < time.Hour }
	if !slices.ContainsFunc(checks, isFresh) {
		if err := s.checks.note(ctx, requester, order); err != nil {
			return consent{}, err
		}
	}

	at := slices.IndexFunc(checks, func(c Check) bool {
		other := p.policy.builderOf(c.By)
		return c.By != byServer && other >= 0 && other != own
	})
	if at < 0 {
		return consent{}, ErrAwaitsBuilder
	}

	// Both builders get the same signature, so that packages with signed content agree too.
	id, err := s.sharedID(ctx, p, order)
	return consent{checked: audit.CheckedByBuilder(checks[at].By), id: id}, err
}

// sharedID names the one signature that a key makes for an order, as long as it has the same certificate.
func (s *Signer) sharedID(ctx context.Context, p *plan, order [32]byte) ([32]byte, error) {
	signer := p.key.SPKI()
	if p.key.Purpose() != audit.PurposeOpenPGP {
		chain, err := s.certificate(ctx, p)
		if err != nil {
			return [32]byte{}, err
		}
		if len(chain) > 0 {
			signer = chain[0].Raw
		}
	}

	hash := sha256.Sum256(signer)
	return audit.Digest("signing-builders", slices.Concat(order[:], hash[:])), nil
}

// agreedSignature returns the signature that was made under the same consent before, or nil.
func (s *Signer) agreedSignature(ctx context.Context, p *plan, id, order [32]byte) (*Signature, error) {
	sig, err := s.earlierSignature(ctx, id, order)
	if errors.Is(err, ErrInProgress) && len(p.policy.Builders) > 0 { // the other builder is fetching it just now
		return nil, ErrAwaitsBuilder
	}
	return sig, err
}
