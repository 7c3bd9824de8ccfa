package ca

import (
	"bytes"
	"context"
	"crypto/sha256"
	"crypto/x509"
	"errors"
	"fmt"
	"sync"
	"time"

	"chancery/audit"
	"chancery/ca/san"
	"chancery/hsmstore"
	"chancery/internal/certfile"
	"chancery/internal/refusal"
)

// ForeignCertificate is a certificate that an issuer signed before it was adopted.
type ForeignCertificate struct {
	Serial   []byte // big-endian, no leading zero
	NotAfter time.Time
	DER      []byte      // nil: only the other fields are known
	Revoked  *Revocation // nil: not revoked
}

// PutForeign stores certificates that another CA issued. They have no entry in the ledger: only their revocations do.
type PutForeign struct {
	Issuer       [32]byte // SHA-256 of the issuer's SPKI
	Certificates []ForeignCertificate
	Rows         []InventoryRow // of each, without Done: they come after all others in searches
}

// Projection marks the type as audit.Projection; dbstore applies it.
func (PutForeign) Projection() {}

// inventoryRow makes the row of a certificate that another CA issued.
func (c *ForeignCertificate) inventoryRow(issuer [32]byte) (InventoryRow, error) {
	s := StoredCertificate{PutCertificate: PutCertificate{Issuer: issuer, Serial: c.Serial, NotAfter: c.NotAfter, DER: c.DER}}
	if c.DER == nil {
		return InventoryRow{Issuer: issuer, Serial: c.Serial, NotAfter: c.NotAfter, Due: c.NotAfter}, nil
	}
	s.readDER()
	row, err := inventoryRow(&s)
	row.SPKI = s.SPKI[:]
	return row, err
}

// readDER completes a certificate that another CA issued.
func (s *StoredCertificate) readDER() {
	if c, err := certfile.Parse(s.DER); err == nil {
		s.NotBefore, s.Names, s.SPKI = c.NotBefore, san.Of(c), hashOfSPKI(c)
	}
}

// ForeignRequest imports certificates that an issuer, or the key of one to be adopted, signed elsewhere.
type ForeignRequest struct {
	Issuer       string // its name, or that of its key
	Certificates []ForeignCertificate
	Evidence     [32]byte // SHA-256 of the record that lists them
	DryRun       bool     // only check
	Requester    string
	Client       string
}

// ForeignResult is the outcome of a [ForeignRequest].
type ForeignResult struct {
	Kept    int // certificates, including those already known
	Revoked int // newly revoked; in a dry run, those that would be
	Already int // were already revoked
	Refused []ForeignRefusal
}

// ForeignRefusal is a certificate that cannot be imported, by its index in the request.
type ForeignRefusal struct {
	Place int
	Why   error // a [*refusal.Error]
}

// Foreign imports certificates that another CA issued with an issuer's key, and their revocations, each with an entry of its
// own. It is safe to repeat: existing certificates and revocations are kept. Refused items are skipped and the rest imported.
func (rev *Revoker) Foreign(ctx context.Context, r ForeignRequest) (res ForeignResult, err error) {
	key, err := rev.foreignKey(r.Issuer)
	if err != nil {
		return res, err
	}
	var good []ForeignCertificate
	for i, c := range r.Certificates {
		if err := rev.checkForeign(ctx, key, &c); err != nil {
			var denial *refusal.Error
			if !errors.As(err, &denial) {
				return res, err
			}
			res.Refused = append(res.Refused, ForeignRefusal{i, denial})
			continue
		}
		good = append(good, c)
	}
	res.Kept = len(good)
	if r.DryRun {
		return res, rev.countForeign(ctx, key.SPKIHash(), good, &res)
	}
	if len(good) == 0 {
		return res, nil
	}
	put := PutForeign{Issuer: key.SPKIHash(), Certificates: good}
	for _, c := range good {
		row, err := c.inventoryRow(put.Issuer)
		if err != nil {
			return res, err
		}
		put.Rows = append(put.Rows, row)
	}
	if err := rev.cfg.Ledger.Write(ctx, put); err != nil {
		return res, fmt.Errorf("storing certificates of another CA: %w", err)
	}
	err = rev.revokeForeign(ctx, key.SPKIHash(), r, good, &res)
	if res.Revoked > 0 {
		rev.registry.requestCRL()
	}
	return res, err
}

// countForeign counts what would be revoked.
func (rev *Revoker) countForeign(ctx context.Context, issuer [32]byte, all []ForeignCertificate, res *ForeignResult) error {
	for _, c := range all {
		if c.Revoked == nil {
			continue
		}
		state, err := rev.cfg.Storage.Certificates.SerialState(ctx, issuer, c.Serial)
		if err != nil {
			return fmt.Errorf("checking whether %x is revoked: %w", c.Serial, err)
		}
		if state.Revoked == nil {
			res.Revoked++
		} else {
			res.Already++
		}
	}
	return nil
}

// foreignKey finds the key of an issuer, or of one that is to be adopted.
func (rev *Revoker) foreignKey(name string) (*hsmstore.Key, error) {
	if is, err := rev.registry.issuer(name); name != "" && err == nil {
		return is.key, nil
	}
	key, err := rev.cfg.Keys.Key(name)
	if err != nil || key.Purpose() != audit.PurposeIssuer {
		return nil, refusal.New(refusal.NotFound, "issuer", "there is no issuer or issuer key named %q", refusal.Clip(name))
	}
	return key, nil
}

// firstRevocation is the earliest date that a CRL may name: with an earlier one the lint would refuse every later CRL of the
// issuer. X.509 CRLs have been in use since then (RFC 2459).
var firstRevocation = time.Date(1999, 1, 1, 0, 0, 0, 0, time.UTC)

// checkForeign fills in a record from the certificate itself.
func (rev *Revoker) checkForeign(ctx context.Context, key *hsmstore.Key, c *ForeignCertificate) error {
	bad := func(field, format string, args ...any) error {
		return refusal.New(refusal.BadCSR, field, format, args...)
	}
	if c.DER != nil {
		cert, err := certfile.Parse(c.DER)
		if err != nil {
			return bad("certificate", "it cannot be read as a certificate (RFC 5280 §4.1)")
		}
		serial := cert.SerialNumber.Bytes()
		switch over := (&x509.Certificate{PublicKey: key.Public(), PublicKeyAlgorithm: cert.PublicKeyAlgorithm}); {
		case !bytes.Equal(cert.RawIssuer, key.Subject()):
			return bad("certificate", "another CA issued it: %s", refusal.Clip(cert.Issuer.String()))
		case over.CheckSignature(cert.SignatureAlgorithm, cert.RawTBSCertificate, cert.Signature) != nil:
			return bad("certificate",
				"it is not signed by key %s, or with an algorithm that is no longer secure (%s); for such a certificate, "+
					"give only the serial and expiry", key.Name(), cert.SignatureAlgorithm)
		case len(c.Serial) > 0 && !bytes.Equal(c.Serial, serial):
			return bad("serial", "the certificate has a different one: %x", serial)
		}
		c.Serial, c.NotAfter = serial, cert.NotAfter
	}
	if len(c.Serial) == 0 || len(c.Serial) > 20 || c.Serial[0] == 0 {
		return bad("serial", "it must be positive and at most 20 bytes (RFC 5280 §4.1.2.2)")
	}
	if c.DER == nil {
		known, err := rev.cfg.Storage.Certificates.Foreign(ctx, key.SPKIHash(), c.Serial)
		if err != nil && !errors.Is(err, audit.ErrNotFound) {
			return err
		}
		if err == nil && (known.DER != nil || c.NotAfter.Before(known.NotAfter)) {
			c.NotAfter, c.DER = known.NotAfter, known.DER
		}
	}
	if c.NotAfter.Unix() <= 0 {
		return bad("not_after", "the certificate's expiry is required: its revocation stays on CRLs until then")
	}
	if why := rev.onlyOfficers(key, c); why != "" {
		return bad("certificate", "%s", why)
	}
	rev.doubtEnd(key, c)
	if v := c.Revoked; v != nil {
		if _, known := reasonNames[v.Reason]; !known {
			v.Reason = Unspecified // aACompromise, and undefined codes
		}
		if v.At.Before(firstRevocation) || v.At.After(rev.cfg.Now().Add(maxEarly)) {
			return bad("revoked_at", "it must be between %s and now", firstRevocation.Format(time.DateOnly))
		}
	}
	_, err := rev.cfg.Storage.Certificates.Certificate(ctx, key.SPKIHash(), c.Serial)
	if err == nil {
		return bad("serial", "certificate %x was issued here", c.Serial)
	}
	if !errors.Is(err, audit.ErrNotFound) {
		return err
	}
	return nil
}

// onlyOfficers returns why an importer may not make a revocation, or "". A serial alone does not show that it belongs to a
// CA, so it is compared with those of our issuers. Before an issuer is adopted everything is accepted, because the officers
// then decide on the adoption.
func (rev *Revoker) onlyOfficers(key *hsmstore.Key, c *ForeignCertificate) string {
	if c.Revoked == nil {
		return ""
	}
	cert, err := certfile.Parse(c.DER)
	isCA := err == nil && cert.IsCA
	here, createdHere := false, false
	for _, i := range rev.registry.all() {
		isCA = isCA || bytes.Equal(i.cert.RawIssuer, key.Subject()) && bytes.Equal(i.cert.SerialNumber.Bytes(), c.Serial)
		if i.spki == key.SPKIHash() {
			here, createdHere = true, i.adoption == nil
		}
	}
	switch {
	case createdHere:
		return "the issuer was created here, so no other CA has signed with its key; " +
			"revoke by the certificate itself (chancery cert revoke)"
	case here && isCA:
		return "it belongs to a CA; officers must approve its revocation"
	}
	return ""
}

// doubtEnd distrusts an expiry date that no certificate backs. A revocation is permanent and leaves the CRL when its
// certificate expires. For a bare serial it stays until the issuer expires, whatever the list says: a misread date must not
// make a certificate good again.
func (rev *Revoker) doubtEnd(key *hsmstore.Key, c *ForeignCertificate) {
	if c.DER != nil || c.Revoked == nil {
		return
	}
	for _, i := range rev.registry.all() {
		if i.spki == key.SPKIHash() && c.NotAfter.Before(i.cert.NotAfter) {
			c.NotAfter = i.cert.NotAfter
		}
	}
}

// revokeForeign writes the revocations of certificates that have been stored. Many run concurrently, as the ledger writes
// them together.
func (rev *Revoker) revokeForeign(
	ctx context.Context, issuer [32]byte, r ForeignRequest, all []ForeignCertificate, res *ForeignResult,
) error {
	var mu sync.Mutex
	var under sync.WaitGroup
	var failed error
	by := shown{issuer: issuer, evidence: r.Evidence, requester: r.Requester, client: r.Client}
	places := make(chan struct{}, bulkAtOnce)
	for _, c := range all {
		if c.Revoked == nil {
			continue
		}
		places <- struct{}{}
		under.Go(func() {
			err := rev.carryForeign(ctx, by, c)
			mu.Lock()
			defer mu.Unlock()
			switch {
			case err == nil:
				res.Revoked++
			case errors.Is(err, audit.ErrExists):
				res.Already++
			default:
				failed = errors.Join(failed, err)
			}
			<-places
		})
	}
	under.Wait()
	return failed
}

// shown is what revocations of certificates without an entry have in common.
type shown struct {
	issuer            [32]byte
	shard             uint64   // whose CRL their certificates name
	evidence          [32]byte // SHA-256 of what shows that the issuer's key signed them, or that they are revoked
	requester, client string
	here              bool // their serials may have been assigned here: the issuer's own signature shows whose they are
}

// carryForeign records the revocation of a certificate that has no entry here; the rows to be stored commit with it.
func (rev *Revoker) carryForeign(ctx context.Context, by shown, c ForeignCertificate, keep ...audit.Projection) error {
	var f audit.Fields
	f.Hash(audit.TagIssuer, by.issuer)
	f.Bytes(audit.TagSerial, c.Serial)
	f.Text(audit.TagReason, c.Revoked.Reason.String())
	f.Uint64(audit.TagRevokedAt, uint64(c.Revoked.At.Unix()))
	f.Uint64(audit.TagNotAfter, uint64(c.NotAfter.Unix()))
	f.Hash(audit.TagForeign, by.evidence)
	f.Text(audit.TagRequester, by.requester)
	f.Shard(by.shard)
	rows := append(keep, CarryRevocation{
		Issuer:   by.issuer,
		Serial:   c.Serial,
		Shard:    by.shard,
		Reason:   c.Revoked.Reason,
		At:       c.Revoked.At,
		NotAfter: c.NotAfter,
		Foreign:  !by.here,
	})
	if cert, err := certfile.Parse(c.DER); err == nil && c.Revoked.Reason == KeyCompromise && !cert.IsCA {
		f.Hash(audit.TagBlocked, hashOfSPKI(cert))
		rows = append(rows, BlockKey{SPKI: hashOfSPKI(cert), Reason: c.Revoked.Reason.String(), At: c.Revoked.At})
	}
	e := audit.Event(audit.OpRevoke, f)
	e.Private = []audit.Private{{Tag: audit.TagAddress, Value: by.client}}
	_, err := rev.cfg.Ledger.Append(ctx, e, rows...)
	if err != nil && !errors.Is(err, audit.ErrExists) {
		return fmt.Errorf("recording the revocation of %x: %w", c.Serial, err)
	}
	return err
}

// revokeUnrecorded revokes a certificate that an issuer's key signed but this ledger has no entry for, either before the
// issuer was adopted, or in a period that was lost with a database. The certificate itself is the proof, and is stored, so
// that it is found by its serial from now on.
func (rev *Revoker) revokeUnrecorded(ctx context.Context, r revocation, cert *x509.Certificate) error {
	c := ForeignCertificate{
		Serial:   r.serial,
		NotAfter: cert.NotAfter,
		DER:      cert.Raw,
		Revoked:  &Revocation{Reason: r.reason, At: rev.cfg.wholeSecond()},
	}
	row, err := c.inventoryRow(r.is.spki)
	if err != nil {
		return err
	}
	keep := PutForeign{Issuer: r.is.spki, Certificates: []ForeignCertificate{c}, Rows: []InventoryRow{row}}
	return rev.carryForeign(ctx, shown{
		issuer:    r.is.spki,
		shard:     r.shard,
		evidence:  sha256.Sum256(cert.Raw),
		requester: r.requester,
		client:    r.client,
		here:      true,
	}, c, keep)
}
