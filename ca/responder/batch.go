package responder

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"time"

	"golang.org/x/crypto/cryptobyte"
	cbasn1 "golang.org/x/crypto/cryptobyte/asn1"

	"chancery/audit"
	"chancery/ca"
	"chancery/hsmstore"
)

// Pre-signed responses: for each certificate that is valid and not revoked, one for the certID that most clients send (RFC
// 5019 §2.1.1 specifies SHA-1). They are signed in batches, each under one intent, stored with its done entry, and used by
// all nodes.

const (
	ocspBatch = 256              // responses per batch
	ocspTick  = 5 * time.Second  // how often to look for certificates without a response
	minRenew  = 10 * time.Second // the earliest that a response is signed again
	ocspLease = time.Minute      // a node that died in the middle of a batch keeps others waiting this long
)

// BeginBatch commits with the intent of a batch, and takes a lease so that one node at a time makes the batches of an issuer. If
// another node holds it, the error is audit.ErrConflict.
type BeginBatch struct {
	Issuer     [32]byte
	Now, Until time.Time
}

// PutBatch commits with the done entry of a batch. Certificates revoked in the meantime are left out.
type PutBatch struct {
	Issuer     [32]byte
	Mark       uint64 // see [Due]
	ThisUpdate time.Time
	NextUpdate time.Time
	Renew      time.Time
	Answers    []Presigned
}

// Presigned is a response that says that a certificate is good.
type Presigned struct {
	Serial []byte
	DER    []byte
}

// Drop deletes responses whose certificates have expired or were revoked.
type Drop struct {
	Issuer  [32]byte
	Serials [][]byte
}

// RowChange marks the change as one that package audit commits.
func (BeginBatch) RowChange() {}
func (Drop) RowChange()       {}
func (PutBatch) RowChange()   {}

// Stored is a pre-signed response in the database.
type Stored struct {
	ThisUpdate, NextUpdate time.Time
	DER                    []byte
}

// Due are certificates that need a response: valid and not revoked.
type Due struct {
	Serials [][]byte
	Over    [][]byte // have a response but no longer need one
	Mark    uint64   // done entry up to which all certificates were examined
}

// Run pre-signs responses for the issuers that enable it, until ctx is done.
func (r *Responder) Run(ctx context.Context) error {
	for {
		if err := r.Presign(ctx); err != nil && ctx.Err() == nil {
			r.warn("OCSP responses are being signed on demand instead of in advance", "err", err)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(ocspTick):
		}
	}
}

// Presign makes all responses that are missing or due.
func (r *Responder) Presign(ctx context.Context) error {
	if _, err := r.cfg.CA.Registry.Refresh(ctx); err != nil {
		return err
	}

	var errs []error
	for _, i := range r.issuers() {
		for more := i.Settings.Presign; more; {
			var err error
			// A conflict means that another node holds the lease.
			if more, err = r.presignBatch(ctx, i); err != nil && !errors.Is(err, audit.ErrConflict) {
				errs = append(errs, fmt.Errorf("issuer %s: %w", i.Name, err))
			}
		}
	}

	return errors.Join(errs...)
}

// presignBatch makes one batch; more reports that there may be another batch.
func (r *Responder) presignBatch(ctx context.Context, is *issuer) (more bool, err error) {
	now := r.cfg.Now().UTC().Truncate(time.Second)
	due, err := r.cfg.Storage.OCSPDue(ctx, is.SPKI, is.presigned.Load(), now, ocspBatch)
	if err != nil {
		return false, fmt.Errorf("looking for certificates without an OCSP response: %w", err)
	}

	if len(due.Over) > 0 {
		if err := r.cfg.Ledger.Write(ctx, Drop{Issuer: is.SPKI, Serials: due.Over}); err != nil {
			return false, fmt.Errorf("deleting OCSP responses: %w", err)
		}
	}

	// With nothing to sign, there may still be more to delete, or more certificates to examine beyond the mark.
	if len(due.Serials) == 0 && len(due.Over) > 0 {
		return true, nil
	}
	if len(due.Serials) == 0 {
		before := is.presigned.Swap(due.Mark)
		return due.Mark > before, nil
	}

	all := make([]ocspData, len(due.Serials))
	messages := make([][]byte, len(all))
	var first ocspData // has what all of them share
	key, err := r.completeOCSP(ctx, is, &first)
	if err != nil {
		return false, err
	}

	for i, serial := range due.Serials {
		all[i] = first
		all[i].certs = []certID{is.certID(serial)}
		all[i].states = []ca.SerialState{{Issued: true, Ends: ca.Never}}
		if messages[i], err = all[i].tbs(); err != nil {
			return false, fmt.Errorf("encoding an OCSP response: %w", err)
		}
	}

	// One intent covers all messages, and commits with the lease. If this returns before the commit below, Close ends the intent.
	op, err := key.BeginBatch(ctx, hsmstore.SignRequest{Op: audit.OpOCSP, Issuer: is.SPKI, Requester: "ocsp", Class: hsmstore.ClassBulk,
		RowChanges: []audit.RowChange{BeginBatch{Issuer: is.SPKI, Now: now, Until: now.Add(ocspLease)}}}, messages)
	if err != nil {
		return false, err
	}
	defer op.Close()

	sigs, err := op.SignAll()
	if err != nil {
		return false, fmt.Errorf("signing %d OCSP answers: %w", len(messages), err)
	}

	// The responses are signed again after a third of their validity at the latest. They are served until half of it has passed.
	renew := first.this.Add(min(is.Settings.RenewAfter(true), first.next.Sub(first.this)/3))
	if soonest := first.produced.Add(minRenew); renew.Before(soonest) {
		renew = soonest
	}

	row := PutBatch{Issuer: is.SPKI, Mark: due.Mark, ThisUpdate: first.this, NextUpdate: first.next, Renew: renew}
	ders := make([][]byte, len(all))
	for i, d := range all {
		answer, err := d.answer(is, key, messages[i], sigs[i])
		if err != nil {
			return false, err
		}
		ders[i] = answer.DER
		row.Answers = append(row.Answers, Presigned{Serial: due.Serials[i], DER: answer.DER})
	}

	if _, err := op.Commit(ctx, audit.Done{Artefact: audit.BatchRoot(ders)}, row); err != nil {
		return false, fmt.Errorf("recording %d OCSP answers: %w", len(all), err)
	}

	r.cfg.Log.Info("OCSP responses signed in advance", "issuer", is.Name, "answers", len(all), "until", first.next)
	return true, nil
}

// certID returns the CertID that most clients send for a serial: the CertID that names the issuer by SHA-1.
func (i *issuer) certID(serial []byte) certID {
	var b cryptobyte.Builder
	b.AddASN1(cbasn1.SEQUENCE, func(b *cryptobyte.Builder) {
		b.AddASN1(cbasn1.SEQUENCE, func(b *cryptobyte.Builder) {
			b.AddASN1(cbasn1.OBJECT_IDENTIFIER, func(b *cryptobyte.Builder) { b.AddBytes(oidSHA1) })
			b.AddASN1NULL()
		})
		b.AddASN1OctetString([]byte(i.hashed[0].name))
		b.AddASN1OctetString([]byte(i.hashed[0].key))

		b.AddASN1(cbasn1.INTEGER, func(b *cryptobyte.Builder) {
			if serial[0] >= 0x80 {
				b.AddUint8(0)
			}
			b.AddBytes(serial)
		})
	})

	return certID{raw: b.BytesOrPanic(), issuer: i.hashed[0], serial: serial}
}

// presignedOCSP finds the response that was signed in advance, if there is one that a client can use. Otherwise the error is
// audit.ErrNotFound, or an error from the storage.
func (r *Responder) presignedOCSP(ctx context.Context, is *issuer, certs []certID, states []ca.SerialState) (*Answer, error) {
	set := is.Settings
	if !set.Presign || len(certs) != 1 {
		return nil, audit.ErrNotFound
	}

	// A stored response says "good", and is not deleted at once when its certificate is revoked. So the rows decide.
	good := states[0].Issued && states[0].Revoked == nil
	if !good {
		return nil, audit.ErrNotFound
	}

	// Clients look for the bytes of their own CertID in the response.
	if string(certs[0].raw) != string(is.certID(certs[0].serial).raw) {
		return nil, audit.ErrNotFound
	}

	s, err := r.cfg.Storage.PresignedOCSP(ctx, is.SPKI, certs[0].serial)
	if err != nil {
		return nil, err
	}
	halfway := s.ThisUpdate.Add(s.NextUpdate.Sub(s.ThisUpdate) / 2)
	if now := r.cfg.Now(); now.Before(s.ThisUpdate) || !now.Before(halfway) {
		return nil, audit.ErrNotFound
	}

	key, err := r.cfg.Keys.Key(set.Key)
	if err != nil {
		return nil, err
	}

	// The database is not trusted, so the content and the signer are checked again.
	d := ocspData{certs: certs, states: states, this: s.ThisUpdate, next: s.NextUpdate}
	by, err := d.readBack(s.DER, is.Certificate)
	if err != nil {
		return nil, audit.ErrNotFound
	}
	if sha256.Sum256(by.RawSubjectPublicKeyInfo) != key.SPKIHash() { // the responder has another key now
		return nil, audit.ErrNotFound
	}

	return signedOCSP(s.DER, d), nil
}
