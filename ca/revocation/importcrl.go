package revocation

import (
	"cmp"
	"context"
	"crypto/sha256"
	"crypto/x509"
	"encoding/asn1"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"chancery/admin"
	"chancery/audit"
	"chancery/ca"
	"chancery/ca/certpath"
	"chancery/internal/certfile"
	"chancery/internal/refusal"
)

// CRLRequest imports a CRL that an issuer published in a period that its database has lost.
type CRLRequest struct {
	Issuer    string
	DER       []byte
	DryRun    bool // only check and count
	Requester string
	Client    string
}

// CRLResult is the outcome of a [CRLRequest].
type CRLResult struct {
	Number  uint64 // of the CRL; those made here continue above it
	Entries int
	Revoked int // newly revoked; in a dry run, those missing here
	Already int // were already revoked
}

var deltaCRLIndicator = asn1.ObjectIdentifier{2, 5, 29, 27} // RFC 5280 §5.2.4

// ImportCRL revokes all that a CRL of an issuer lists and that is not revoked here, with its dates and reasons, and has the
// next CRLs continue above its number (RFC 5280 §5.2.3). The signature of the issuer's key shows that each revocation was
// authorized, by the officers where necessary, so no further approval is needed. It is safe to repeat.
func (rev *Revoker) ImportCRL(ctx context.Context, r CRLRequest) (res CRLResult, err error) {
	is, err := rev.registry.Issuer(r.Issuer)
	if err != nil {
		return res, err
	}
	l, err := ReadImportable(r.DER, is.Certificate(), rev.cfg.Now())
	if err != nil {
		return res, err
	}

	if l.Number != nil {
		res.Number = l.Number.Uint64()
	}
	res.Entries = len(l.RevokedCertificateEntries)

	// The CRL of the whole issuer does not say which shard a serial is in.
	shard, named := audit.ShardOfCRL(l)
	if !named && is.OpenShard() > 0 {
		// A node of the previous release would list such a serial nowhere.
		if err := admin.CheckOneVersion(ctx, rev.cfg.Nodes); err != nil {
			return res, err
		}
		shard = audit.AnyShard
	}
	by := ForeignSource{
		Issuer: is.SPKI(), Evidence: sha256.Sum256(r.DER), Requester: r.Requester, Client: r.Client, shard: shard, mayBeOwnSerial: true,
	}

	// The entries are imported concurrently, so that the audit log can write them in batches.
	var mu sync.Mutex
	var running sync.WaitGroup
	slots := make(chan struct{}, bulkAtOnce)
	for _, e := range l.RevokedCertificateEntries {
		slots <- struct{}{}
		running.Go(func() {
			missing, entryErr := rev.importEntry(ctx, is, by, e, r.DryRun)
			mu.Lock()
			defer mu.Unlock()

			switch {
			case entryErr != nil:
				err = cmp.Or(err, entryErr)
			case missing:
				res.Revoked++
			default:
				res.Already++
			}

			<-slots
		})
	}

	running.Wait()
	if err != nil {
		return res, err
	}
	if r.DryRun {
		return res, nil
	}

	if res.Revoked > 0 {
		rev.registry.RequestCRL()
	}

	// The number is raised last, so that a CRL which supersedes the imported CRL has all of its revocations.
	return res, rev.publisher.raiseCRLs(ctx, is, res.Number)
}

// ReadImportable reads a complete CRL that an issuer's key has signed. It refuses what [Revoker.ImportCRL] refuses.
func ReadImportable(der []byte, issuer *x509.Certificate, now time.Time) (*x509.RevocationList, error) {
	bad := func(format string, args ...any) (*x509.RevocationList, error) {
		return nil, refusal.New(refusal.BadCSR, "crl", format, args...)
	}

	l, err := certfile.ParseCRL(der)
	if err != nil {
		return bad("it cannot be read as a CRL (RFC 5280 §5.1)")
	}
	if err := certpath.CheckCRL(l, issuer); err != nil {
		return nil, err
	}

	for _, e := range l.Extensions {
		if e.Id.Equal(deltaCRLIndicator) {
			return bad("it is a delta CRL, which has only what changed; give the complete one")
		}
	}

	if l.ThisUpdate.After(now.Add(MaxClockSkew)) {
		return bad("it is dated %s, which is in the future: correct the clock", l.ThisUpdate.Format(time.RFC3339))
	}

	// Our numbers will continue above this number and can never come down again, so it must leave room.
	if l.Number != nil {
		leavesRoom := l.Number.IsUint64() && l.Number.Uint64() < 1<<62
		if !leavesRoom {
			return bad("its number %v is too high to continue from", l.Number)
		}
	}

	return l, nil
}

// importEntry revokes the certificate of one entry; missing reports that it was not yet revoked here.
func (rev *Revoker) importEntry(
	ctx context.Context, is *ca.Issuer, by ForeignSource, e x509.RevocationListEntry, dry bool,
) (missing bool, err error) {
	octets := e.SerialNumber.Bytes()
	why := ca.Revocation{Reason: ca.Reason(e.ReasonCode), At: e.RevocationTime.UTC(), Since: CompromisedSince(e)}
	if !why.Reason.Known() {
		why.Reason = ca.Unspecified
	}

	state, err := rev.cfg.Storage.Certificates.SerialState(ctx, is.SPKI(), octets)
	if err != nil {
		return false, fmt.Errorf("checking whether %x is revoked: %w", octets, err)
	}
	if !why.Replaces(state.Revoked) {
		return false, nil
	}
	if err := CheckSince(why.Reason, why.Since, rev.cfg.Now()); err != nil {
		return false, err
	}
	if dry {
		return true, nil
	}

	if state.Issued {
		err = rev.importStored(ctx, is, by, octets, why)
	} else {
		err = rev.importLost(ctx, is, by, octets, why)
	}
	if errors.Is(err, ca.ErrAlreadyRevoked) {
		return false, nil // another request has revoked it since the check above
	}

	return err == nil, err
}

// importStored revokes a certificate that is in the database.
func (rev *Revoker) importStored(ctx context.Context, is *ca.Issuer, by ForeignSource, octets []byte, why ca.Revocation) error {
	c, err := rev.cfg.Storage.Certificates.Certificate(ctx, is.SPKI(), octets)
	if err != nil {
		return fmt.Errorf("looking up certificate %x: %w", octets, err)
	}

	w := pendingRevocation{is: is, serial: octets, reason: why.Reason, since: why.Since, requester: by.Requester, client: by.Client}
	return rev.writeRevocation(ctx, w, c, why.At)
}

// importLost revokes a serial whose issuance this audit log does not record. Unless its certificate is stored, its expiry is unknown, so it
// stays on the CRLs until the issuer expires.
func (rev *Revoker) importLost(ctx context.Context, is *ca.Issuer, by ForeignSource, octets []byte, why ca.Revocation) error {
	c := ca.ForeignCertificate{Serial: octets, NotAfter: is.Certificate().NotAfter, Revoked: &why}
	by.listedUntil = RetentionOfUnknown(why.Reason, c.NotAfter)
	known, err := rev.cfg.Storage.Certificates.Foreign(ctx, is.SPKI(), octets)
	switch {
	case err == nil && known.DER != nil:
		c.DER = known.DER
		c.NotAfter = known.NotAfter
		if cert, err := certfile.Parse(known.DER); err == nil {
			by.shard = shardOf(is, cert)
		}
	case err != nil && !errors.Is(err, audit.ErrNotFound):
		return fmt.Errorf("looking up certificate %x: %w", octets, err)
	}

	if by.shard, err = rev.shardToRevokeIn(ctx, is, octets, by.shard); err != nil {
		return err
	}
	return rev.storeRevoked(ctx, by, c)
}

// raiseCRLs makes the CRLs of an issuer continue above a number that was published, because clients that have seen it reject a
// lower one. The new lower bound is only in memory, so all CRLs are reissued at once: their intents make it durable.
func (pub *Publisher) raiseCRLs(ctx context.Context, is *ca.Issuer, number uint64) error {
	recs, err := pub.cfg.Storage.Issuers.Issuers(ctx)
	if err != nil {
		return fmt.Errorf("reading the last CRL number: %w", err)
	}

	i := slices.IndexFunc(recs, func(r ca.IssuerRecord) bool { return r.SPKI == is.SPKI() })
	if i < 0 || recs[i].CRLNumber > number {
		return nil
	}

	pub.mu.Lock()
	defer pub.mu.Unlock()

	pub.stateOf(is).numbers.raiseFloor(number)
	if is.KeyUnavailable() {
		return nil // its next CRL is made when officers activate its HSM
	}

	served, err := pub.cfg.Storage.CRLs.CRLs(ctx, is.SPKI())
	if err != nil {
		return fmt.Errorf("reading the CRLs of issuer %s: %w", is.Name(), err)
	}

	for _, r := range served {
		if err := pub.makeCRL(ctx, is, r); err != nil {
			return fmt.Errorf("issuing a CRL above number %d: %w", number, err)
		}
	}

	return nil
}
