package revocation

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"math"
	"math/big"
	"slices"
	"strings"
	"time"

	"chancery/audit"
	"chancery/ca"
	"chancery/internal/certfile"
	"chancery/internal/crlentry"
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

// NewRevoker returns the revoker for the certificates of an authority. cfg is the configuration of that authority.
func NewRevoker(a *ca.Authority, publisher *Publisher, cfg ca.Config) *Revoker {
	cfg = cfg.WithDefaults()
	return &Revoker{cfg: &cfg, registry: a.Registry, inventory: a.Inventory, publisher: publisher, archive: a.Archive}
}

// Request asks for a revocation.
type Request struct {
	Issuer    string // name of the issuer; "": the default issuer
	Serial    string // lower-case hex
	Reason    ca.Reason
	Requester string // pseudonym, appears in the audit log
	Client    string // address of the requester, or ""; the audit log commits to it
	Comment   string // the requester's own words, for the audit log; CRLs have only Reason

	// Since is when the key was compromised, or zero if that is not known. It needs the reason KeyCompromise.
	Since time.Time
	Extent
	// May returns an error for a covered certificate that the requester may not revoke. If nil, all end-entity certificates are allowed.
	May func(*ca.Certificate) error
	// ByKey says that the requester has shown nothing but the certificate's key.
	ByKey bool

	// Certificate is the DER of the certificate. It is needed only if the database does not have it, as after a restore.
	// Issuer and Serial must be its own.
	Certificate []byte

	grant [32]byte // the hash of the officers' grant, or zero if they did not decide on it
}

// Undelivered returns the request for a renewal that is withheld from its requester. The reason says nothing about its chain, which may
// only be on hold.
func Undelivered(c *ca.Certificate) Request {
	return Request{
		Issuer: c.Issuer, Serial: c.Serial, Reason: ca.Superseded, Requester: c.Requester,
		Comment: "not delivered, because of a revocation",
	}
}

// allowedReasons are the reasons that may be asked for (RFC 5280 §5.3.1). aACompromise is about attribute certificates, which
// this CA does not issue. removeFromCRL is not a reason, but says on delta CRLs that a hold has ended.
var allowedReasons = []ca.Reason{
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
	case !slices.Contains(allowedReasons, r):
		var all []string
		for _, r := range allowedReasons {
			all = append(all, fmt.Sprintf("%d %s", int(r), r))
		}
		return refusal.New(refusal.BadReason, "reason", "%d is not allowed; allowed: %s", int(r), strings.Join(all, ", "))
	}

	return nil
}

// Revoke is [Revoker.RevokeListing] for callers that show no list.
func (rev *Revoker) Revoke(ctx context.Context, r Request) error {
	_, err := rev.RevokeListing(ctx, r)
	return err
}

// RevokeListing revokes a certificate (RFC 5280 §5.3.1) and all that this [Revoker.Cover]s, and returns the latter. When the error is nil
// the revocations are durable, and a CRL will carry them within seconds. The caller has checked that the requester may revoke the named
// certificate.
//
// A certificate that is already revoked keeps its date and reason, and is refused with [refusal.AlreadyRevoked]. The exceptions are listed
// at [ca.Revocation.Replaces]. keyCompromise also blocks the key, and revokes its certificates of other kinds.
//
// The refusal [refusal.Unpublished] means that a revocation is recorded, now or before, but that no CRL can carry it. The refusal
// [refusal.WrongState] means that the named certificate is revoked, but not all that it covers.
func (rev *Revoker) RevokeListing(ctx context.Context, r Request) (also []*ca.Certificate, err error) {
	if err := CheckSince(r.Reason, r.Since, rev.cfg.Now()); err != nil {
		return nil, err
	}

	if r.ByKey {
		if r.Extent, err = rev.extentByKey(ctx, r); err != nil {
			return nil, err
		}
	}

	outcome := rev.revokeX509(ctx, r)
	archived := errors.Is(outcome, ca.ErrArchived)
	if !isRecorded(outcome) && !archived || r.Reason == ca.Superseded {
		return nil, outcome
	}

	// The rest has entries of its own, so a failure or a crash can come between the steps. A repeated request gets here too, and finishes
	// the work.
	named, err := rev.certificateOf(ctx, r)
	if err != nil {
		return nil, fmt.Errorf("reading certificate %s after its revocation: %w", r.Serial, err)
	}

	b := &bulk{named: []*ca.Certificate{named}}
	rev.finish(ctx, b, BulkRequest{
		Reason: r.Reason, Comment: r.Comment, Since: wholeSecond(r.Since), Extent: r.Extent, May: r.May,
		Requester: r.Requester, Client: r.Client,
	})
	result, err := b.result()
	if err != nil {
		return result.Also, err
	}

	// An old file still identifies its holder, although no CRL would list that certificate itself.
	if archived && len(result.Also) > 0 {
		outcome = nil
	}
	return result.Also, result.joinedTo(outcome)
}

// isRecorded reports whether the outcome of a revocation means that the certificate is revoked, now or before.
func isRecorded(outcome error) bool {
	return outcome == nil || refusal.Is(outcome, refusal.AlreadyRevoked, refusal.Unpublished)
}

// certificateOf returns the certificate that a request names.
func (rev *Revoker) certificateOf(ctx context.Context, r Request) (*ca.Certificate, error) {
	is, err := rev.registry.Issuer(r.Issuer)
	if err != nil {
		return nil, err
	}
	serial, err := ca.ParseSerial(r.Serial)
	if err != nil {
		return nil, err
	}

	stored, err := rev.cfg.Storage.Certificates.Certificate(ctx, is.SPKI(), serial)
	if errors.Is(err, audit.ErrNotFound) && r.Certificate != nil {
		stored = &ca.StoredCertificate{Issuer: is.SPKI(), Serial: serial, DER: r.Certificate}
		err = nil
	}
	if errors.Is(err, audit.ErrNotFound) {
		stored, err = rev.cfg.Storage.Certificates.Foreign(ctx, is.SPKI(), serial)
	}
	if err != nil {
		return nil, err
	}
	return rev.registry.Describe(stored), nil
}

// revokeX509 revokes exactly one certificate. A bulk revocation looks only once for what all its certificates cover.
func (rev *Revoker) revokeX509(ctx context.Context, r Request) error {
	// Whether the certificate is a CA's is not known yet, so this refuses only a reason that is valid for none. It is checked
	// again once the certificate has been read.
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

	w := pendingRevocation{
		is: is, serial: serial, reason: r.Reason, comment: r.Comment, since: wholeSecond(r.Since),
		requester: r.Requester, client: r.Client, grant: r.grant, limited: r.Only,
	}
	stored, err := rev.cfg.Storage.Certificates.Certificate(ctx, is.SPKI(), serial)
	switch {
	case err == nil:
		err = rev.revokeStored(ctx, w, stored)

	case errors.Is(err, audit.ErrNotFound):
		// This audit log did not issue it. It can still be revoked if the certificate itself is available, from the caller or an import,
		// since its signature shows the issuer.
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
	case errors.Is(err, ca.ErrAlreadyRevoked):
		return rev.alreadyRevoked(is, r.Serial)
	case errors.Is(err, audit.ErrNotFound):
		return refusal.New(refusal.NotFound, "serial", "issuer %s has no certificate %s", is.Name(), r.Serial)
	case err != nil:
		return err
	}

	return rev.requestCRL(is)
}

// requestCRL wakes the publisher after a change was recorded. It returns the refusal Unpublished if no CRL can show the change.
func (rev *Revoker) requestCRL(is *ca.Issuer) error {
	rev.registry.RequestCRL()
	return rev.checkPublishable(is)
}

// alreadyRevoked refuses a second revocation. Like the first, it must not look like a success if no client can learn of it.
func (rev *Revoker) alreadyRevoked(is *ca.Issuer, serial string) error {
	if err := rev.checkPublishable(is); err != nil {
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

// checkPublishable returns the refusal Unpublished if clients cannot learn of an issuer's revocations, because its key is lost.
func (rev *Revoker) checkPublishable(is *ca.Issuer) error {
	if !is.KeyLost() {
		return nil
	}

	// If the issuer or a CA above it is revoked by a parent that can still sign CRLs, clients already reject all its
	// certificates. Otherwise the refusal names the nearest CA that could be revoked in that way.
	nearest := ""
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

// pendingRevocation is a revocation that is about to be recorded.
type pendingRevocation struct {
	is                *ca.Issuer
	serial            []byte
	shard             uint64
	reason            ca.Reason
	comment           string
	since             time.Time // of the compromise, or zero
	listedUntil       time.Time // zero: CRLs list it until it expires
	requester, client string
	grant             [32]byte // the hash of the officers' grant, or zero
	limited           bool     // see [Extent.Only]
}

// event returns the audit log entry of the revocation. more adds fields to it.
func (r pendingRevocation) event(at time.Time, more func(*audit.Fields)) audit.Entry {
	var f audit.Fields
	f.Hash(audit.TagIssuer, r.is.SPKI())
	f.Bytes(audit.TagSerial, r.serial)
	f.Text(audit.TagReason, r.reason.String())
	f.Text(audit.TagComment, r.comment)
	f.Uint64(audit.TagRevokedAt, uint64(at.Unix()))
	f.Text(audit.TagRequester, r.requester)
	f.Shard(r.shard)
	AddTerms(&f, r.since, r.listedUntil)
	if r.grant != ([32]byte{}) {
		f.Hash(audit.TagGrant, r.grant)
	}
	if r.limited {
		f.Text(audit.TagState, ca.StateLimited)
	}

	more(&f)
	e := audit.Event(audit.OpRevoke, f)
	e.Private = []audit.Private{{Tag: audit.TagAddress, Value: r.client}}
	return e
}

// revokeStored revokes a certificate that is in the database.
func (rev *Revoker) revokeStored(ctx context.Context, r pendingRevocation, c *ca.StoredCertificate) error {
	return rev.writeRevocation(ctx, r, c, wholeSecond(rev.cfg.Now()))
}

// writeRevocation records the revocation of a certificate that is in the database, with its date.
func (rev *Revoker) writeRevocation(ctx context.Context, r pendingRevocation, c *ca.StoredCertificate, at time.Time) error {
	cert, err := certfile.Parse(c.DER)
	if err != nil {
		return fmt.Errorf("reading stored certificate %x: %w", r.serial, err)
	}
	if err := checkReason(r.reason, cert.IsCA); err != nil {
		return err
	}

	r.shard = c.Shard
	r.listedUntil = crlentry.RetainedUntil(c.DER)
	if cert.IsCA && r.is.IsTop() {
		// A signer holds a root's CRL to the revocations whose entries say how long they must be listed.
		r.listedUntil = crlentry.ListedUntil(cert)
	}
	rows := []audit.RowChange{
		ca.RevokeSerial{
			Issuer: r.is.SPKI(), Serial: r.serial, Reason: r.reason, At: at, Since: r.since, ListedUntil: r.listedUntil,
			Known: &ca.KnownCertificate{Row: c, Parsed: cert},
		},
	}

	// A compromised key is blocked in the same transaction, so there is no moment at which it could be certified again. Only
	// officers decide on the keys of CAs. A short-lived CA is the exception: its mount would certify the key again without a vote.
	blocks := r.reason == ca.KeyCompromise && !cert.IsCA
	if (&ca.Certificate{Profile: c.Profile, Requester: c.Requester, DER: c.DER}).IsBriefCA() {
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
func (rev *Revoker) revokePresented(ctx context.Context, r pendingRevocation, der []byte) error {
	cert, err := certfile.Parse(der)

	// The certificate must have the serial that is to be revoked, and a valid signature of that very issuer. Otherwise a caller
	// could fill the CRL with invented serials.
	hasSerial := err == nil && cert.SerialNumber.Cmp(new(big.Int).SetBytes(r.serial)) == 0
	genuine := hasSerial && rev.registry.IssuerOfUnrecorded(cert) == r.is
	if !genuine {
		return refusal.New(refusal.NotFound, "certificate", "issuer %s has no currently valid certificate %x that matches this one",
			r.is.Name(), r.serial)
	}

	// IssuerOfUnrecorded never matches the certificate of a CA.
	if err := checkReason(r.reason, false); err != nil {
		return err
	}
	return rev.revokeWithoutRow(ctx, r, cert)
}

// revokeWithoutRow revokes a certificate that is known to be the issuer's, and has no row here.
func (rev *Revoker) revokeWithoutRow(ctx context.Context, r pendingRevocation, cert *x509.Certificate) error {
	shard, err := rev.shardToRevokeIn(ctx, r.is, r.serial, shardOf(r.is, cert))
	if err != nil {
		return err
	}
	r.shard = shard

	if rev.cfg.Predecessor == "" {
		return rev.revokeUnrecorded(ctx, r, cert)
	}

	at := wholeSecond(rev.cfg.Now())

	// After a restore, the entry names the predecessor audit log as the certificate's source. The certificate is stored too, so that it can
	// be found by its serial from now on.
	put, err := ca.NewPutForeign(r.is.SPKI(), ca.ForeignCertificate{Serial: r.serial, NotAfter: cert.NotAfter, DER: cert.Raw})
	if err != nil {
		return err
	}

	r.listedUntil = crlentry.RetainedUntil(cert.Raw)
	rows := []audit.RowChange{put, ca.CarryRevocation{
		Issuer:      r.is.SPKI(),
		Serial:      r.serial,
		Shard:       r.shard,
		Reason:      r.reason,
		At:          at,
		NotAfter:    cert.NotAfter,
		Since:       r.since,
		ListedUntil: r.listedUntil,
		DER:         cert.Raw,
	}}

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

// shardOf returns the shard that a certificate's distribution point names. Certificates from before an issuer was adopted are in
// shard 0.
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
	Comment   string // as in [Request]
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
	if errors.Is(err, audit.ErrNotFound) {
		// If this audit log did not issue it, only the row of its hold says which shard it is in.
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
		return fmt.Errorf("looking up certificate %s: %w", r.Serial, err)
	}

	var f audit.Fields
	f.Hash(audit.TagIssuer, is.SPKI())
	f.Bytes(audit.TagSerial, serial)
	f.Text(audit.TagRequester, r.Requester)
	f.Text(audit.TagComment, r.Comment)
	f.Shard(c.Shard)
	e := audit.Event(audit.OpRelease, f)
	e.Private = []audit.Private{{Tag: audit.TagAddress, Value: r.Client}}

	// Whether it is on hold is checked in the transaction, so a release cannot undo a revocation that has just replaced the hold.
	_, err = rev.cfg.Ledger.Append(ctx, e, ca.ReleaseSerial{Issuer: is.SPKI(), Serial: serial})
	if errors.Is(err, audit.ErrConflict) {
		return refusal.New(refusal.NotHeld, "serial", "certificate %s is not on hold; only a hold can be released", r.Serial)
	}
	if err != nil {
		return err
	}

	return rev.requestCRL(is)
}

// RevokeOfKey revokes the unexpired certificates that a destroyed key of the cluster has under some profiles.
func (rev *Revoker) RevokeOfKey(ctx context.Context, key [32]byte, hasProfile func(name string) bool) error {
	for after := int64(math.MinInt64); ; {
		page, err := rev.cfg.Storage.Keys.CertificatesWithKey(ctx, key, rev.cfg.Now(), after, bulkPage)
		if err != nil {
			return fmt.Errorf("looking for certificates of the key: %w", err)
		}

		for i := range page {
			after = page[i].Place
			c := rev.registry.Describe(&page[i])
			if !hasProfile(c.Profile) {
				continue
			}

			err := rev.Revoke(ctx, Request{Issuer: c.Issuer, Serial: c.Serial, Reason: ca.CessationOfOperation, Requester: "officers"})
			if err != nil && !refusal.Is(err, refusal.Unpublished) {
				return err
			}
		}

		if len(page) < bulkPage {
			return nil
		}
	}
}
