package revocation

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"math/big"
	"slices"
	"strings"
	"time"

	"chancery/audit"
	"chancery/ca"
	"chancery/internal/certfile"
	"chancery/internal/refusal"
)

// Revoker revokes and releases certificates, blocks keys, and imports CRLs that a database has lost.
type Revoker struct {
	cfg       *ca.Config
	registry  *ca.Registry
	inventory *ca.Inventory
	publisher *Publisher
	archive   *ca.Archive
}

// NewRevoker returns the revoker for the certificates of an authority. cfg is what that authority was made with.
func NewRevoker(a *ca.Authority, publisher *Publisher, cfg ca.Config) *Revoker {
	cfg = cfg.WithDefaults()
	return &Revoker{cfg: &cfg, registry: a.Registry, inventory: a.Inventory, publisher: publisher, archive: a.Archive}
}

// Request asks for a revocation.
type Request struct {
	Issuer    string // name of the issuer; "": the default issuer
	Serial    string // lower-case hex
	Reason    ca.Reason
	Requester string // pseudonym, appears in the ledger
	Client    string // address of the requester, or ""; the ledger commits to it

	// Certificate is the DER of one that a predecessor's ledger issued: this one does not
	// have it. Issuer and Serial must be its own.
	Certificate []byte

	grant [32]byte // of officers who decided on it; zero: none did
}

// revocable are the reasons that may be asked for (RFC 5280 §5.3.1). aACompromise is about attribute certificates, which this
// CA does not issue; removeFromCRL is not a reason, but says on delta CRLs that a hold has ended.
var revocable = []ca.Reason{
	ca.Unspecified, ca.KeyCompromise, ca.CACompromise, ca.AffiliationChanged, ca.Superseded,
	ca.CessationOfOperation, ca.CertificateHold, ca.PrivilegeWithdrawn,
}

// checkReason refuses a reason that is not valid for a certificate.
func checkReason(r ca.Reason, isCA bool) error {
	switch {
	case r == ca.CACompromise && !isCA:
		return refusal.New(refusal.BadReason, "reason", "2 cACompromise is for CA certificates; for this one use 1 keyCompromise")
	case r == ca.CertificateHold && isCA:
		return refusal.New(refusal.BadReason, "reason",
			"6 certificateHold is not for CA certificates: anything signed during the hold would become valid on release")
	case !slices.Contains(revocable, r):
		var all []string
		for _, r := range revocable {
			all = append(all, fmt.Sprintf("%d %s", int(r), r))
		}
		return refusal.New(refusal.BadReason, "reason", "%d is not allowed; allowed: %s", int(r), strings.Join(all, ", "))
	}

	return nil
}

// Revoke records a revocation (RFC 5280 §5.3.1). When it returns nil the revocation is durable; the next CRL, at most seconds
// later, carries it. A certificate that is already revoked keeps its first date and reason and is refused with
// AlreadyRevoked, except that keyCompromise replaces any other reason, and that a hold is replaced by any other reason, with
// the new date. The key of a certificate that is revoked for keyCompromise is blocked, and its certificates of other kinds
// are revoked. The refusal Unpublished means that the revocation is recorded, now or before, and that no CRL can carry it.
func (rev *Revoker) Revoke(ctx context.Context, r Request) error {
	outcome := rev.revokeX509(ctx, r)
	recorded := outcome == nil || refusal.Is(outcome, refusal.AlreadyRevoked, refusal.Unpublished)
	if r.Reason != ca.KeyCompromise || !recorded {
		return outcome
	}

	// A repeated request gets here too, and so finishes what a failure has left.
	key, err := rev.keyOf(ctx, r)
	if err != nil {
		return err
	}
	if _, err := rev.revokeOtherKinds(ctx, map[[32]byte]bool{key: true}, r.Requester, r.Reason); err != nil {
		return err
	}
	return outcome
}

// keyOf returns the SHA-256 of the SPKI of a certificate that has just been revoked.
func (rev *Revoker) keyOf(ctx context.Context, r Request) ([32]byte, error) {
	is, err := rev.registry.Issuer(r.Issuer)
	if err != nil {
		return [32]byte{}, err
	}
	serial, err := ca.ParseSerial(r.Serial)
	if err != nil {
		return [32]byte{}, err
	}

	stored, err := rev.cfg.Storage.Certificates.Certificate(ctx, is.SPKI(), serial)
	if errors.Is(err, audit.ErrNotFound) && r.Certificate != nil {
		stored, err = &ca.StoredCertificate{DER: r.Certificate}, nil
	}
	if errors.Is(err, audit.ErrNotFound) {
		stored, err = rev.cfg.Storage.Certificates.Foreign(ctx, is.SPKI(), serial)
	}
	if err != nil {
		return [32]byte{}, fmt.Errorf("reading certificate %s after its revocation: %w", r.Serial, err)
	}

	cert, err := certfile.Parse(stored.DER)
	if err != nil {
		return [32]byte{}, fmt.Errorf("reading certificate %s after its revocation: %w", r.Serial, err)
	}
	return ca.KeyOf(cert), nil
}

// revokeX509 is [Revoker.Revoke] without the other kinds, which a bulk revocation looks for once, for all its keys.
func (rev *Revoker) revokeX509(ctx context.Context, r Request) error {
	if err := checkReason(r.Reason, r.Reason == ca.CACompromise); err != nil {
		return err
	}

	serial, err := ca.ParseSerial(r.Serial)
	if err != nil {
		return err
	}

	is, err := rev.registry.Issuer(r.Issuer)
	if err != nil {
		return err
	}

	w := pending{is: is, serial: serial, reason: r.Reason, requester: r.Requester, client: r.Client, grant: r.grant}
	stored, err := rev.cfg.Storage.Certificates.Certificate(ctx, is.SPKI(), serial)
	switch {
	case err == nil:
		err = rev.revokeStored(ctx, w, stored)

	case errors.Is(err, audit.ErrNotFound):
		if r.Certificate == nil {
			var known *ca.StoredCertificate
			if known, err = rev.cfg.Storage.Certificates.Foreign(ctx, is.SPKI(), serial); err != nil {
				break
			}
			r.Certificate = known.DER
			if known.DER == nil {
				return refusal.New(refusal.NotFound, "serial",
					"certificate %s was issued by another CA and only the serial is known; revoke it by sending the certificate itself",
					r.Serial)
			}
		}

		err = rev.revokePresented(ctx, w, r.Certificate)
	}

	switch {
	case errors.Is(err, audit.ErrExists):
		return rev.alreadyRevoked(is, r.Serial)
	case errors.Is(err, audit.ErrNotFound):
		return refusal.New(refusal.NotFound, "serial", "issuer %s has no certificate %s", is.Name(), r.Serial)
	case err != nil:
		return err
	}

	return rev.publish(is)
}

// publish asks for the CRL that shows a change just recorded.
func (rev *Revoker) publish(is *ca.Issuer) error {
	rev.registry.RequestCRL()
	return rev.unpublished(is)
}

// alreadyRevoked refuses a second revocation. Like the first, it must not look like a success if no client can learn of it.
func (rev *Revoker) alreadyRevoked(is *ca.Issuer, serial string) error {
	if err := rev.unpublished(is); err != nil {
		return repeatedError{err}
	}
	return refusal.New(refusal.AlreadyRevoked, "serial", "certificate %s is already revoked; its date and reason are unchanged", serial)
}

// repeatedError marks the refusal Unpublished of a revocation that was recorded before.
type repeatedError struct{ error }

func (e repeatedError) Unwrap() error { return e.error }

// WasRevoked reports whether an error of [Revoker.Revoke] means that the certificate was already revoked.
func WasRevoked(err error) bool {
	return errors.As(err, &repeatedError{}) || refusal.Is(err, refusal.AlreadyRevoked)
}

// unpublished returns a refusal if the issuer's key is lost, unless a CRL revokes the issuer or a CA above it.
func (rev *Revoker) unpublished(is *ca.Issuer) error {
	if !is.KeyLost() {
		return nil
	}

	nearest := "" // CA whose revocation a CRL can carry
	for at := is; !at.IsTop(); {
		up, err := rev.registry.Issuer(at.Parent())
		if err != nil {
			break
		}

		if !up.KeyLost() {
			if at.Revoked() {
				return nil
			}
			nearest = cmp.Or(nearest, at.Name())
		}

		at = up
	}

	if nearest == "" {
		return refusal.New(refusal.Unpublished, "issuer", "this is recorded, but no CRL can show it, because the key of %s was lost "+
			"with its HSMs. Have the CA above revoke it, or remove its root from the trust stores", is.Name())
	}

	return refusal.New(refusal.Unpublished, "issuer", "this is recorded, but no CRL can show it, because the key of %s was lost "+
		"with its HSMs. Revoke the CA: chancery ca revoke %s --cause cessationOfOperation", is.Name(), nearest)
}

// pending is a revocation to be recorded.
type pending struct {
	is                *ca.Issuer
	serial            []byte
	shard             uint64
	reason            ca.Reason
	requester, client string
	grant             [32]byte // of officers; zero: none
}

// event is the entry of a revocation; more adds to it.
func (r pending) event(at time.Time, more func(*audit.Fields)) audit.Entry {
	var f audit.Fields
	f.Hash(audit.TagIssuer, r.is.SPKI())
	f.Bytes(audit.TagSerial, r.serial)
	f.Text(audit.TagReason, r.reason.String())
	f.Uint64(audit.TagRevokedAt, uint64(at.Unix()))
	f.Text(audit.TagRequester, r.requester)
	f.Shard(r.shard)
	if r.grant != ([32]byte{}) {
		f.Hash(audit.TagGrant, r.grant)
	}

	more(&f)
	e := audit.Event(audit.OpRevoke, f)
	e.Private = []audit.Private{{Tag: audit.TagAddress, Value: r.client}}
	return e
}

// revokeStored revokes a certificate that is in the database.
func (rev *Revoker) revokeStored(ctx context.Context, r pending, c *ca.StoredCertificate) error {
	return rev.writeRevocation(ctx, r, c, wholeSecond(rev.cfg.Now()))
}

// writeRevocation records the revocation of a certificate that is in the database, with its date.
func (rev *Revoker) writeRevocation(ctx context.Context, r pending, c *ca.StoredCertificate, at time.Time) error {
	cert, err := certfile.Parse(c.DER)
	if err != nil {
		return fmt.Errorf("reading stored certificate %x: %w", r.serial, err)
	}
	if err := checkReason(r.reason, cert.IsCA); err != nil {
		return err
	}

	r.shard = c.Shard
	rows := []audit.Projection{ca.RevokeSerial{Issuer: r.is.SPKI(), Serial: r.serial, Reason: r.reason, At: at}}
	blocks := r.reason == ca.KeyCompromise && !cert.IsCA                                       // only officers decide on CA keys
	if (&ca.Certificate{Profile: c.Profile, Requester: c.Requester, DER: c.DER}).IsBriefCA() { // its mount would certify the key again
		blocks = r.reason == ca.KeyCompromise || r.reason == ca.CACompromise
	}
	if blocks {
		rows = append(rows, ca.BlockKey{SPKI: c.SPKI, Reason: r.reason.String(), At: at})
	}

	_, err = rev.cfg.Ledger.Append(ctx, r.event(at, func(f *audit.Fields) {
		if blocks {
			f.Hash(audit.TagBlocked, c.SPKI)
		}
	}), rows...)
	if err == nil && cert.IsCA {
		rev.registry.MarkRevoked(r.is, r.serial)
	}

	return err
}

// revokePresented revokes a certificate that has no row here, by its own bytes: see [ca.Registry.IssuerOfUnrecorded].
func (rev *Revoker) revokePresented(ctx context.Context, r pending, der []byte) error {
	cert, err := certfile.Parse(der)
	if err != nil || cert.SerialNumber.Cmp(new(big.Int).SetBytes(r.serial)) != 0 || rev.registry.IssuerOfUnrecorded(cert) != r.is {
		return refusal.New(refusal.NotFound, "certificate", "issuer %s has no currently valid certificate %x that matches this one",
			r.is.Name(), r.serial)
	}
	if err := checkReason(r.reason, false); err != nil { // IssuerOfUnrecorded never matches a CA certificate
		return err
	}
	return rev.revokeWithoutRow(ctx, r, cert)
}

// revokeWithoutRow revokes a certificate that is known to be the issuer's, and has no row here.
func (rev *Revoker) revokeWithoutRow(ctx context.Context, r pending, cert *x509.Certificate) error {
	r.shard = shardOf(r.is, cert)
	if rev.cfg.Predecessor == "" {
		return rev.revokeUnrecorded(ctx, r, cert)
	}

	at := wholeSecond(rev.cfg.Now())
	put, err := ca.NewPutForeign(r.is.SPKI(), ca.ForeignCertificate{Serial: r.serial, NotAfter: cert.NotAfter, DER: cert.Raw})
	if err != nil {
		return err
	}

	rows := []audit.Projection{put,
		ca.CarryRevocation{Issuer: r.is.SPKI(), Serial: r.serial, Shard: r.shard, Reason: r.reason, At: at, NotAfter: cert.NotAfter}}
	spki := ca.KeyOf(cert)
	blocks := r.reason == ca.KeyCompromise && !cert.IsCA
	if blocks {
		rows = append(rows, ca.BlockKey{SPKI: spki, Reason: r.reason.String(), At: at})
	}

	_, err = rev.cfg.Ledger.Append(ctx, r.event(at, func(f *audit.Fields) {
		f.Text(audit.TagSource, rev.cfg.Predecessor)
		f.Uint64(audit.TagNotAfter, uint64(cert.NotAfter.Unix()))
		if blocks {
			f.Hash(audit.TagBlocked, spki)
		}
	}), rows...)

	return err
}

// shardOf returns the shard that a certificate's distribution point names. Certificates from before an issuer was adopted are
// in the first.
func shardOf(is *ca.Issuer, c *x509.Certificate) uint64 {
	if is.Adoption() != nil &&
		slices.ContainsFunc(c.CRLDistributionPoints, func(url string) bool { return slices.Contains(is.Adoption().Points, url) }) {
		return 0
	}
	return audit.ShardOf(c)
}

// ReleaseRequest asks for the end of a hold.
type ReleaseRequest struct {
	Issuer    string // name of the issuer; "": the default issuer
	Serial    string // lower-case hex
	Requester string
	Client    string
}

// Release ends the hold of a certificate: it is good again, as if nothing had happened. A certificate revoked for another
// reason stays revoked (RFC 5280 §5.3.1).
func (rev *Revoker) Release(ctx context.Context, r ReleaseRequest) error {
	serial, err := ca.ParseSerial(r.Serial)
	if err != nil {
		return err
	}

	is, err := rev.registry.Issuer(r.Issuer)
	if err != nil {
		return err
	}

	c, err := rev.cfg.Storage.Certificates.Certificate(ctx, is.SPKI(), serial)
	if errors.Is(err, audit.ErrNotFound) { // it has no entry here
		if c, err = rev.cfg.Storage.Certificates.Foreign(ctx, is.SPKI(), serial); err == nil {
			var state ca.SerialState
			state, err = rev.cfg.Storage.Certificates.SerialState(ctx, is.SPKI(), serial)
			c.Shard = state.Shard
		}
	}
	if errors.Is(err, audit.ErrNotFound) {
		return refusal.New(refusal.NotFound, "serial", "issuer %s has no certificate %s", is.Name(), r.Serial)
	}
	if err != nil {
		return err
	}

	var f audit.Fields
	f.Hash(audit.TagIssuer, is.SPKI())
	f.Bytes(audit.TagSerial, serial)
	f.Text(audit.TagRequester, r.Requester)
	f.Shard(c.Shard)
	e := audit.Event(audit.OpRelease, f)
	e.Private = []audit.Private{{Tag: audit.TagAddress, Value: r.Client}}

	_, err = rev.cfg.Ledger.Append(ctx, e, ca.ReleaseSerial{Issuer: is.SPKI(), Serial: serial})
	if errors.Is(err, audit.ErrConflict) {
		return refusal.New(refusal.NotHeld, "serial", "certificate %s is not on hold; only a hold can be released", r.Serial)
	}
	if err != nil {
		return err
	}

	return rev.publish(is)
}

// RevokeOfKey revokes the unexpired certificates of a profile that a destroyed key of the cluster has.
func (rev *Revoker) RevokeOfKey(ctx context.Context, key [32]byte, profile string) error {
	for {
		stored, err := rev.cfg.Storage.Keys.CertificateOfKey(ctx, [32]byte{}, key, profile)
		if errors.Is(err, audit.ErrNotFound) {
			return nil
		}
		if err != nil {
			return err
		}

		c := rev.registry.Describe(stored)
		if rev.cfg.Now().After(c.NotAfter) {
			return nil
		}

		err = rev.Revoke(ctx, Request{Issuer: c.Issuer, Serial: c.Serial, Reason: ca.CessationOfOperation, Requester: "officers"})
		if err != nil && !refusal.Is(err, refusal.Unpublished) {
			return err
		}
	}
}
