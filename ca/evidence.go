package ca

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"

	"chancery/audit"
)

// evidence returns what the decision to issue is based on: what the caller says, and what was decided here. The names appear
// in the certificate and, as they were asked for, in a commitment of the intent; they are not repeated here.
func (p *Prepared) evidence() audit.Evidence {
	e := append(audit.Evidence{}, p.req.Evidence...)
	if p.req.CSR != nil {
		sum := sha256.Sum256(p.req.CSR)
		e = append(e, audit.Fact{Name: "csr-sha256", Value: hex.EncodeToString(sum[:])})
	}
	if p.fullLife > 0 {
		e = append(e, audit.Fact{Name: shortenedFact, Value: p.fullLife.String()})
	}

	e = append(e, audit.Fact{Name: "profile", Value: fmt.Sprintf("%s %x", p.profile.Name, p.profile.Digest())},
		audit.Fact{Name: "linter", Value: p.profile.LintSet.Name},
		audit.Fact{
			Name: "lint",
			Value: fmt.Sprintf("%d passed, %d not applicable, 0 errors, 0 warnings, %d notices",
				p.lint.Ran-len(p.lint.Notices), p.lint.NotApplicable, len(p.lint.Notices)),
		})
	for _, n := range p.lint.Notices {
		e = append(e, audit.Fact{Name: "lint-notice", Value: n})
	}

	return e
}

// ErrEvidenceGone is the audit.ErrNotFound of evidence that was kept, as its intent shows.
var ErrEvidenceGone = fmt.Errorf("%w: its evidence was removed from the database", audit.ErrNotFound)

// Evidence returns what a certificate is based on, checked against the digest in its intent. If none was kept, or another CA
// issued it, it returns audit.ErrNotFound.
func (inv *Inventory) Evidence(ctx context.Context, c *Certificate) (audit.Evidence, error) {
	if c.Predecessor {
		return nil, fmt.Errorf("%w: certificate %s was issued elsewhere", audit.ErrNotFound, c.Serial)
	}

	i, err := inv.registry.Issuer(c.Issuer)
	if err != nil {
		return nil, err
	}

	serial, err := ParseSerial(c.Serial)
	if err != nil {
		return nil, err
	}
	record, err := inv.cfg.Storage.Certificates.Evidence(ctx, i.spki, serial)
	if err != nil && !errors.Is(err, audit.ErrNotFound) {
		return nil, fmt.Errorf("reading the evidence of certificate %s: %w", c.Serial, err)
	}

	done, err := inv.cfg.Ledger.Leaf(ctx, c.Done)
	if err != nil {
		return nil, fmt.Errorf("reading the entry of certificate %s: %w", c.Serial, err)
	}

	intent, err := inv.cfg.Ledger.Leaf(ctx, done.Closes)
	if err != nil {
		return nil, fmt.Errorf("reading the intent of certificate %s: %w", c.Serial, err)
	}
	if made, _ := done.Hash(audit.TagArtefact); c.DER != nil && made != sha256.Sum256(c.DER) { // another entry may keep no evidence
		return nil, fmt.Errorf("%w: certificate %s is not what entry %d released", audit.ErrTampered, c.Serial, c.Done)
	}
	if record == nil && intent.KeepsEvidence() {
		return nil, fmt.Errorf("certificate %s: %w", c.Serial, ErrEvidenceGone)
	}

	if record == nil {
		return nil, fmt.Errorf("reading the evidence of certificate %s: %w", c.Serial, audit.ErrNotFound)
	}
	if digest, _ := intent.Hash(audit.TagEvidence); digest != audit.EvidenceDigest(record) {
		return nil, fmt.Errorf("%w: the evidence of certificate %s is not what entry %d commits to",
			audit.ErrTampered, c.Serial, done.Closes)
	}

	return audit.ParseEvidence(record)
}

// private returns what the ledger commits to without revealing it.
func (p *Prepared) private() []audit.Private {
	return []audit.Private{{Tag: audit.TagAddress, Value: p.req.Client}, {Tag: audit.TagAsked, Value: p.asked}}
}
