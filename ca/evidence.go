package ca

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"time"

	"chancery/audit"
	"chancery/audit/archive"
)

// evidence returns what the decision to issue is based on: the caller's facts, followed by the facts established here. The intent has its
// digest, and the row that reserves the serial has its text.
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
	if p.fullLifetime > 0 {
		e = append(e, audit.Fact{Name: shortenedFact, Value: p.fullLifetime.String()})
	}

	if !p.chainEnds.IsZero() {
		e = append(e, audit.Fact{Name: ChainEndFact, Value: p.chainEnds.UTC().Format(time.RFC3339)})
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

	// A serial without a record is evaluated below, once the intent has shown whether there should be one.
	record, err := inv.storedEvidence(ctx, c)
	noneStored := errors.Is(err, audit.ErrNotFound) && !errors.Is(err, ErrEvidenceGone)
	if err != nil && !noneStored {
		return nil, fmt.Errorf("reading the evidence of certificate %s: %w", c.Serial, err)
	}

	// A record has a tag, so a renewal is spared the proofs. Only the entries can excuse a record that is missing.
	read := inv.cfg.Ledger.UnprovedLeaf
	if record == nil {
		read = inv.cfg.Ledger.Leaf
	}

	done, err := entryOfCertificate(ctx, read, c.Done)
	if err != nil {
		return nil, fmt.Errorf("reading the entry of certificate %s: %w", c.Serial, err)
	}

	intent, err := entryOfCertificate(ctx, read, done.Closes)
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

// entryOfCertificate reads an entry that must exist. It never returns audit.ErrNotFound, which callers of [Inventory.Evidence] would
// take for a certificate that never had evidence.
func entryOfCertificate(ctx context.Context, read func(context.Context, uint64) (audit.Leaf, error), index uint64) (audit.Leaf, error) {
	leaf, err := read(ctx, index)
	if errors.Is(err, audit.ErrNotFound) {
		return leaf, fmt.Errorf("%w: entry %d is missing", audit.ErrTampered, index)
	}
	return leaf, err
}

// storedEvidence returns the record of a certificate's evidence without a look at the audit log.
func (inv *Inventory) storedEvidence(ctx context.Context, c *Certificate) ([]byte, error) {
	i, err := inv.registry.Issuer(c.Issuer)
	if err != nil {
		return nil, err
	}
	serial, err := ParseSerial(c.Serial)
	if err != nil {
		return nil, err
	}
	return inv.cfg.Storage.Certificates.Evidence(ctx, i.spki, serial)
}

// A renewal waits archiveWait for the archive. After it has waited in vain, the renewals of the next archivePause do not ask.
const (
	archiveWait  = 3 * time.Second
	archivePause = time.Minute
)

var errArchiveHangs = fmt.Errorf("%w: it does not answer", archive.ErrUnreadable)

// LiveEvidence is [Inventory.Evidence] for daily work, which must not depend on the archive. The record of a valid certificate is
// in the database, but the entries that commit to it may be archived. If they cannot be read, the record is taken as it is stored.
// Its tag vouches for it, unless the database is not protected. A record that is missing is never excused.
func (inv *Inventory) LiveEvidence(ctx context.Context, c *Certificate) (audit.Evidence, error) {
	archived, err := inv.cfg.Storage.Certificates.ArchivedEntries(ctx)
	if err != nil {
		return nil, fmt.Errorf("reading the end of the archive: %w", err)
	}
	if c.Done >= archived {
		return inv.Evidence(ctx, c)
	}

	evidence, unavailable := inv.archivedEvidence(ctx, c)
	if !errors.Is(unavailable, archive.ErrUnreadable) {
		return evidence, unavailable
	}

	record, err := inv.storedEvidence(ctx, c)
	if errors.Is(err, audit.ErrNotFound) {
		return nil, unavailable
	}
	if err != nil {
		return nil, fmt.Errorf("reading the evidence of certificate %s: %w", c.Serial, err)
	}

	inv.cfg.Log.Warn("the evidence of a certificate is used unchecked, because its entries cannot be read", "serial", c.Serial, "err",
		unavailable)
	return audit.ParseEvidence(record)
}

// archivedEvidence is [Inventory.Evidence] with a time limit. It needs a goroutine, because no context ends a read from a network
// file system that hangs.
func (inv *Inventory) archivedEvidence(ctx context.Context, c *Certificate) (audit.Evidence, error) {
	if time.Since(time.Unix(inv.archiveHungAt.Load(), 0)).Abs() < archivePause {
		return nil, errArchiveHangs
	}

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	var evidence audit.Evidence
	read := make(chan error, 1)
	go func() {
		var err error
		evidence, err = inv.Evidence(ctx, c)
		read <- err
	}()

	select {
	case err := <-read:
		return evidence, err
	case <-time.After(archiveWait):
		inv.archiveHungAt.Store(time.Now().Unix())
		return nil, errArchiveHangs
	}
}

// personalData returns the values that the intent commits to by a salted hash. They are stored outside the audit log, so that they can be
// erased.
func (p *Prepared) personalData() []audit.Private {
	return []audit.Private{{Tag: audit.TagAddress, Value: p.req.Client}, {Tag: audit.TagAsked, Value: p.asked}}
}
