package ca

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"errors"
	"fmt"

	"chancery/audit"
	"chancery/ca/certprofile"
	"chancery/ca/internal/tosign"
	"chancery/hsmstore"
	"chancery/internal/refusal"
)

// ErrSpent means that a Prepared was already issued.
var ErrSpent = errors.New("this prepared certificate was already issued")

// Issue has a prepared certificate signed. When it returns nil, certificate row and done entry are durable together with the
// caller's projections. On any error nothing was released; the serial is used up, and revoked if the HSM was called. Errors:
// a [*refusal.Error] if the issuer expired or was revoked meanwhile, hsmstore.ErrUnavailable, hsmstore.ErrBusy,
// audit.ErrUnavailable, audit.ErrBusy (try later), [ErrSerialTaken] (prepare again), and what the caller's projections
// return.
func (a *Authority) Issue(ctx context.Context, p *Prepared, with Projections) (*Certificate, error) {
	if !p.spent.CompareAndSwap(false, true) {
		return nil, ErrSpent
	}

	if p.issuer.cert != nil {
		if err := p.issuer.checkCovers(p.tmpl, p.names); err != nil {
			return nil, err
		}
	}

	// 8. The intent: serial, digest of the TBS, profile and evidence are durable before the HSM is called.
	op, err := a.begin(ctx, p, with)
	if err != nil {
		return nil, err
	}

	return a.finish(ctx, op, p, with.Done)
}

// finish is Issue from the intent on.
func (a *Authority) finish(ctx context.Context, op *hsmstore.Operation, p *Prepared, with []audit.Projection) (*Certificate, error) {
	committed := false
	defer func() {
		op.Close() // without Commit: failed, or orphan with the serial revoked
		if !committed {
			a.Registry.RequestCRL()
		}
	}()

	// 9. The cluster signs; the signature is verified with the pinned key.
	_, hash, err := tosign.Algorithm(p.issuer.key)
	if err != nil {
		return nil, err
	}

	sig, err := op.SignMessage(rand.Reader, p.tbs, hash)
	if err != nil {
		return nil, fmt.Errorf("signing certificate %s: %w", p.Serial(), err)
	}
	if p.becomes != nil {
		audit.Failpoint("issuer-signed")
	}

	// 10. The certificate is assembled from the captured TBS and checked once more.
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

	// 11. Done entry, certificate row and the caller's rows commit together.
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

	projections := append(a.cfg.WithCompanions(row), with...)
	if b := p.becomes; b != nil {
		projections = append(projections, PutIssuer{Name: b.Name, SPKI: row.SPKI, KeyName: b.KeyName, Parent: b.Parent, DER: der})
	}
	if p.crosses != "" {
		projections = append(projections, PutCrossCertificate{Of: row.SPKI, By: p.issuer.name, DER: der})
	}
	if p.subordinate != "" {
		projections = append(projections, PutSubordinate{Issuer: p.issuer.spki, Name: p.subordinate, DER: der})
	}

	done, err := op.Commit(ctx, audit.Done{Artefact: sha256.Sum256(der)}, projections...)
	if errors.Is(err, ErrKeyBlocked) {
		return nil, refusal.New(refusal.BadPublicKey, "csr.subjectPublicKeyInfo",
			"the key was blocked while the certificate was being signed; create a new one")
	}
	if err != nil {
		return nil, fmt.Errorf("recording certificate %s: %w", p.Serial(), err)
	}

	committed = true
	a.issued.add(Issuance{Issuer: p.issuer.name, Profile: p.profile.Name})

	if b := p.becomes; b != nil {
		if err := a.Registry.addIssuer(PutIssuer{Name: b.Name, KeyName: b.KeyName, Parent: b.Parent, DER: der}, nil); err != nil {
			return nil, err
		}
		a.Registry.RequestCRL()
	}

	if p.crosses != "" {
		a.Registry.addCross(row.SPKI, CrossCertificate{By: p.issuer.name, DER: der})
	}

	c := a.Registry.Describe(&StoredCertificate{PutCertificate: row, Done: done.Index})
	c.Receipt.Leaf = done.Bytes
	if p.csr != nil {
		c.leftOut = func() certprofile.Omissions { return certprofile.LeftOutOf(p.csr, cert) }
	}

	return c, nil
}

// parent returns the certificate that verifies the new one.
func (p *Prepared) parent(self *x509.Certificate) *x509.Certificate {
	if p.issuer.cert == nil {
		return self
	}
	return p.issuer.cert
}

// begin commits the intent. If the serial is taken, a new one is generated, unless the caller brings projections of its own:
// they may name the discarded serial, so the caller must prepare again.
func (a *Authority) begin(ctx context.Context, p *Prepared, with Projections) (*hsmstore.Operation, error) {
	for try := 1; ; try++ {
		record := p.evidence().Record()
		intent := append([]audit.Projection{
			ReserveSerial{Issuer: p.issuer.spki, Serial: p.serial, Shard: p.shard, NotAfter: p.NotAfter(), Evidence: record},
		}, with.Intent...)
		if p.becomes != nil {
			intent = append(intent, PutPendingIssuer{p.pending()})
		}

		op, err := p.issuer.key.Begin(ctx, hsmstore.SignRequest{
			Op:          audit.OpCertificate,
			Message:     p.tbs,
			Issuer:      p.issuer.spki,
			Serial:      p.serial,
			Shard:       p.shard,
			Profile:     p.profile.Digest(),
			Evidence:    audit.EvidenceDigest(record),
			Requester:   p.req.Requester,
			Private:     p.private(),
			Grant:       p.grant,
			Class:       hsmstore.ClassAPI,
			Projections: intent,
		})
		switch {
		case !errors.Is(err, ErrSerialTaken):
			return op, err
		case len(with.Intent)+len(with.Done) > 0:
			return nil, err
		case try == maxDraws:
			return nil, fmt.Errorf("%w: %d times in a row; the random source is broken", err, try)
		}

		if err := p.encode(); err != nil {
			return nil, err
		}
	}
}

// maxDraws is how many serials are tried for one certificate.
const maxDraws = 3
