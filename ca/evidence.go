package ca

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"

	"chancery/audit"
)

// evidence returns what the decision to issue is based on: the caller's facts, followed by those established here. The intent has
// its digest, and the row that reserves the serial has its text.
//
// It leaves out the names, which may be personal data. They are in the certificate and, as they were asked for, in a commitment
// of the intent.
func (p *Prepared) evidence() audit.Evidence {
	e := append(audit.Evidence{}, p.req.Evidence...)
	if p.req.CSR != nil {
		sum := sha256.Sum256(p.req.CSR)
		e = append(e, audit.Fact{Name: "csr-sha256", Value: hex.EncodeToString(sum[:])})
	}

	// A renewal reads this fact, so that it does not inherit a lifetime that was only shortened to fit the issuer's.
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

// ErrEvidenceGone means that a certificate's evidence is missing although its intent shows that it was kept. It wraps
// audit.ErrNotFound.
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

	// A missing record is judged below, once the intent has shown whether there should be one.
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

	// The index of the done entry comes from the certificate's row. Without this check, a forged row could point to an entry
	// that keeps no evidence, and so hide that the evidence was removed.
	if released, _ := done.Hash(audit.TagArtefact); c.DER != nil && released != sha256.Sum256(c.DER) {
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

// personalData returns the values that the intent commits to by a salted hash. They are stored outside the ledger, so that they
// can be erased.
func (p *Prepared) personalData() []audit.Private {
	return []audit.Private{{Tag: audit.TagAddress, Value: p.req.Client}, {Tag: audit.TagAsked, Value: p.asked}}
}
