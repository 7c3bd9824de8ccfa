package ca

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"

	"chancery/audit"
	"chancery/ca/certprofile"
	"chancery/ca/internal/tosign"
	"chancery/hsmstore"
	"chancery/internal/refusal"
)

// ErrSpent means that a Prepared was already issued.
var ErrSpent = errors.New("this prepared certificate was already issued")

// Issue has a prepared certificate signed and recorded: steps 8 to 11 of the package comment. When it returns a certificate, its row and
// its done entry are durable, together with the caller's row changes. After an error nothing was released. If the intent had been recorded,
// the serial is used up, and if an HSM may have signed it is revoked too. That includes a call that got no answer, but not a call that the
// worker refused, or that the HSM rejected as a fault of the key (hsmstore/sign.go).
//
// The errors are:
//   - a [*refusal.Error] if the issuer expired or was revoked, or the key was blocked, since Prepare
//   - hsmstore.ErrUnavailable, hsmstore.ErrBusy, audit.ErrUnavailable and audit.ErrBusy, after which the caller may try later
//   - [ErrSerialTaken], after which the caller must prepare again
//   - those of the caller's row changes
func (a *Authority) Issue(ctx context.Context, p *Prepared, with RowChanges) (*Certificate, error) {
	// The compare-and-swap lets only one of several concurrent calls through. A failure below does not make p usable again.
	if !p.spent.CompareAndSwap(false, true) {
		return nil, ErrSpent
	}

	// The issuer may have expired, or been revoked or halted, since Prepare checked it. A new root has no issuer to check.
	if p.issuer.cert != nil {
		if err := p.issuer.checkCovers(p.tmpl, p.names); err != nil {
			return nil, err
		}
	}

	// Step 8: the intent, a write-ahead record. The serial and the digests of the TBS bytes, the profile and the evidence are
	// durable before an HSM is called. A crash before this commit leaves nothing. After it, the next start closes the intent as
	// an orphan and revokes the serial.
	op, err := a.commitIntent(ctx, p, with)
	if err != nil {
		return nil, err
	}

	return a.signAndCommit(ctx, op, p, with.Done)
}

// signAndCommit runs steps 9 to 11 under an intent that is already recorded, and closes that intent whatever happens. If the audit log
// cannot be written, package hsmstore closes it later.
func (a *Authority) signAndCommit(
	ctx context.Context, op *hsmstore.Operation, p *Prepared, with []audit.RowChange,
) (*Certificate, error) {
	// Without a commit, Close records the intent as failed if no HSM can have signed, and otherwise as an orphan. An orphan's
	// serial is revoked, so a CRL may be due.
	committed := false
	defer func() {
		op.Close()
		if !committed {
			a.Registry.RequestCRL()
		}
	}()

	// Step 9: an HSM signs, and SignMessage verifies the signature with the issuer's pinned public key. A crash from here until
	// step 11 may leave a valid signature that nobody has seen, which is why an orphan is revoked.
	_, hash, err := tosign.Algorithm(p.issuer.key)
	if err != nil {
		return nil, err
	}

	sig, err := op.SignMessage(rand.Reader, p.tbs, hash)
	if err != nil {
		return nil, fmt.Errorf("signing certificate %s: %w", p.Serial(), err)
	}
	if p.newIssuer != nil {
		audit.Failpoint("issuer-signed")
	}

	// Step 10: the signature is joined to the very bytes that were linted and recorded. The result is compared with those bytes
	// and checked against the issuer's certificate (P2: what is signed is what was checked).
	der, err := tosign.Assemble(p.tbs, sig)
	if err != nil {
		return nil, err
	}

	cert, err := tosign.ParseSigned(der, p.linted)
	if err != nil {
		return nil, fmt.Errorf("reading certificate %s: %w", p.Serial(), err)
	}
	if err := tosign.CheckAssembled(cert, p.parent(cert), p.issuer.key, p.tbs, sig); err != nil {
		return nil, fmt.Errorf("checking certificate %s against its issuer: %w", p.Serial(), err)
	}

	// Step 11: the done entry, the certificate's row and the caller's rows commit in one transaction, so the database has the certificate
	// if and only if the audit log records it (P3).
	row := PutCertificate{
		Issuer:    p.issuer.spki,
		Serial:    p.serial,
		Shard:     p.shard,
		Intent:    op.Index(),
		Profile:   p.profile.Name,
		Requester: p.req.Requester,
		Names:     p.names,
		NotBefore: cert.NotBefore,
		NotAfter:  cert.NotAfter,
		SPKI:      sha256.Sum256(cert.RawSubjectPublicKeyInfo),
		DER:       der,
	}

	// The caller's come first. If they find an invitation or an order spent, the database never sees the certificate.
	rowChanges := slices.Concat(with, a.cfg.WithCompanions(row))
	if b := p.newIssuer; b != nil {
		rowChanges = append(rowChanges, PutIssuer{Name: b.Name, SPKI: row.SPKI, KeyName: b.KeyName, Parent: b.Parent, DER: der})
	}
	if p.crossCertified != "" {
		rowChanges = append(rowChanges, PutCrossCertificate{Of: row.SPKI, By: p.issuer.name, DER: der})
	}
	if p.subordinate != "" {
		rowChanges = append(rowChanges, PutSubordinate{Issuer: p.issuer.spki, Name: p.subordinate, DER: der})
	}

	// Storing the row checks the list of blocked keys again, which closes the race with a key that is blocked after Prepare. The
	// signed certificate is then withheld, and revoked as an orphan.
	done, err := op.Commit(ctx, audit.Done{Artefact: sha256.Sum256(der)}, rowChanges...)
	if errors.Is(err, ErrKeyBlocked) {
		return nil, refusal.New(refusal.BadPublicKey, "csr.subjectPublicKeyInfo",
			"the key was blocked while the certificate was being signed; create a new one")
	}
	if err != nil {
		return nil, fmt.Errorf("recording certificate %s: %w", p.Serial(), err)
	}

	committed = true
	a.issued.add(Issuance{Issuer: p.issuer.name, Profile: p.profile.Name})

	// The rest changes only this process's memory, which a restart rebuilds from the rows. A new issuer needs its first CRL.
	if b := p.newIssuer; b != nil {
		if err := a.Registry.addIssuer(PutIssuer{Name: b.Name, KeyName: b.KeyName, Parent: b.Parent, DER: der}, nil); err != nil {
			return nil, err
		}
		a.Registry.RequestCRL()
	}

	if p.crossCertified != "" {
		a.Registry.addCross(row.SPKI, CrossCertificate{By: p.issuer.name, DER: der})
	}

	c := a.Registry.Describe(&StoredCertificate{PutCertificate: row, Done: done.Index})
	c.Receipt.Leaf = done.Bytes
	if p.csr != nil {
		c.leftOut = func() certprofile.Omissions { return certprofile.LeftOutOf(p.csr, cert) }
	}

	return c, nil
}

// parent returns the certificate whose key verifies the new certificate: the issuer's, or self for a root.
func (p *Prepared) parent(self *x509.Certificate) *x509.Certificate {
	if p.issuer.cert == nil {
		return self
	}
	return p.issuer.cert
}

// commitIntent records the intent of a certificate, and returns the operation that may sign it.
//
// If the serial is taken, the certificate is encoded and linted again with a new serial. That is not possible if the caller brings row
// changes of its own, because they may name the discarded serial. The caller then gets [ErrSerialTaken], and must prepare again.
func (a *Authority) commitIntent(ctx context.Context, p *Prepared, with RowChanges) (*hsmstore.Operation, error) {
	for try := 1; ; try++ {
		// The serial is reserved in the intent's transaction, so no two certificates of an issuer are ever signed with the same
		// serial, even if one of them is lost in a crash (P4).
		record := p.evidence().Record()
		intent := append([]audit.RowChange{
			ReserveSerial{Issuer: p.issuer.spki, Serial: p.serial, Shard: p.shard, NotAfter: p.NotAfter(), Evidence: record},
		}, with.Intent...)

		// For a new issuer the TBS bytes are stored too, so that the next start can finish it after a crash.
		if p.newIssuer != nil {
			intent = append(intent, PutPendingIssuer{p.pending()})
		}

		op, err := p.issuer.key.Begin(ctx, hsmstore.SignRequest{
			Op:             audit.OpCertificate,
			Message:        p.tbs,
			Issuer:         p.issuer.spki,
			Serial:         p.serial,
			Shard:          p.shard,
			Profile:        p.profile.Digest(),
			Evidence:       audit.EvidenceDigest(record),
			Requester:      p.req.Requester,
			Private:        p.personalData(),
			Grant:          p.grant.Hash(),
			SignedApproval: p.grant.ForSigner(),
			Class:          hsmstore.ClassAPI,
			RowChanges:     intent,
		})
		switch {
		case !errors.Is(err, ErrSerialTaken):
			return op, err
		case len(with.Intent)+len(with.Done) > 0:
			return nil, err
		case try == maxSerialTries:
			return nil, fmt.Errorf("%w: %d times in a row; the random source is broken", err, try)
		}

		if err := p.encode(); err != nil {
			return nil, err
		}
	}
}

// maxSerialTries is how many serials are tried for one certificate. With 126 random bits, repeated collisions are not chance.
const maxSerialTries = 3
