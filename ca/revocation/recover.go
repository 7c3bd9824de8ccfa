package revocation

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"chancery/audit"
	"chancery/ca"
	"chancery/internal/certfile"
	"chancery/internal/crlentry"
)

// Recover does the CA's part of a recovery, after the database has lost its newest entries. It raises the CRL numbers above all that may
// have been used meanwhile. It then revokes the serials of the lost entries, whether these issued or revoked them, except for certificates
// that the recovery has restored.
//
// grant is the hash of the officers' grant. ofLostIssuers counts the serials that cannot be revoked, because their issuers were
// lost too. After a failure or a crash, Recover may be called again.
func Recover(
	ctx context.Context, ledger *audit.Ledger, st ca.Storage, grant [32]byte, lost []audit.LostSerial,
) (revoked, ofLostIssuers uint64, err error) {
	issuers, err := st.Issuers.Issuers(ctx)
	if err != nil {
		return 0, 0, fmt.Errorf("reading issuers: %w", err)
	}

	now := time.Now().UTC().Truncate(time.Second)
	ends := map[[32]byte]time.Time{}
	for _, i := range issuers {
		cert, err := certfile.Parse(i.DER)
		if err != nil {
			return 0, 0, fmt.Errorf("issuer %s: %w", i.Name, err)
		}
		ends[i.SPKI] = cert.NotAfter

		row := ca.RaiseCRLs{Issuer: i.SPKI, Number: NumbersBegin(i.CRLNumber, now), This: now}
		var f audit.Fields
		f.Hash(audit.TagIssuer, i.SPKI)
		f.Uint64(audit.TagCRLNumber, row.Number)
		f.Uint64(audit.TagThisUpdate, uint64(now.Unix()))
		f.Hash(audit.TagGrant, grant)
		if _, err := ledger.Append(ctx, audit.Event(audit.OpRecovery, f), row); err != nil {
			return 0, 0, fmt.Errorf("raising the CRL numbers of issuer %s: %w", i.Name, err)
		}
	}

	for _, l := range lost {
		end, known := ends[l.Issuer]
		if !known {
			ofLostIssuers++
			continue
		}

		err := revokeLost(ctx, ledger, st, stateLost, grant, l, end)
		switch {
		case err == nil:
			revoked++
		case errors.Is(err, ca.ErrAlreadyRevoked), errors.Is(err, errStaysValid):
		default:
			return revoked, ofLostIssuers, fmt.Errorf("revoking %x: %w", l.Serial, err)
		}
	}

	return revoked, ofLostIssuers, nil
}

var errStaysValid = errors.New("the certificate stays valid")

// stateLost is the audit.TagState of the revocation of a serial whose entry a recovery has given up.
const stateLost = "lost"

// RevokeUnrecorded revokes a certificate that a signer has signed without an entry in the audit log. It returns ca.ErrAlreadyRevoked if
// there is nothing to do.
func RevokeUnrecorded(ctx context.Context, ledger *audit.Ledger, st ca.Storage, l audit.LostSerial) error {
	issuers, err := st.Issuers.Issuers(ctx)
	if err != nil {
		return fmt.Errorf("reading issuers: %w", err)
	}
	at := slices.IndexFunc(issuers, func(i ca.IssuerRecord) bool { return i.SPKI == l.Issuer })
	if at < 0 {
		return errors.New("its key belongs to no CA")
	}
	issuer, err := certfile.Parse(issuers[at].DER)
	if err != nil {
		return fmt.Errorf("issuer %s: %w", issuers[at].Name, err)
	}

	// An intruder may have chosen the serial of a real certificate, even of a CA, in order to have it revoked.
	l.IfUnknown = true
	l.Reason = ca.KeyCompromise.String()
	err = revokeLost(ctx, ledger, st, audit.StateUnrecorded, [32]byte{}, l, issuer.NotAfter)
	if errors.Is(err, errStaysValid) {
		return errors.New("a recorded certificate has the same serial number; revoking that one revokes both")
	}
	return err
}

// revokeLost revokes the serial of a lost entry. It returns ca.ErrAlreadyRevoked or errStaysValid if there is nothing to do.
func revokeLost(
	ctx context.Context, ledger *audit.Ledger, st ca.Storage, state string, grant [32]byte, l audit.LostSerial, issuerEnds time.Time,
) error {
	now := time.Now().UTC().Truncate(time.Second)

	// A revocation that the decision journal knows keeps its reason and its date.
	reason := ca.Unspecified
	if i := slices.IndexFunc(allowedReasons, func(r ca.Reason) bool { return r.String() == l.Reason }); i >= 0 {
		reason = allowedReasons[i]
	}

	at := now
	if l.At.Unix() > 0 && l.At.Before(now) {
		at = l.At
	}

	var f audit.Fields
	f.Hash(audit.TagIssuer, l.Issuer)
	f.Bytes(audit.TagSerial, l.Serial)
	f.Text(audit.TagReason, reason.String())
	f.Uint64(audit.TagRevokedAt, uint64(at.Unix()))
	f.Hash(audit.TagGrant, grant)

	var since time.Time
	if CheckSince(reason, l.Since, now) == nil {
		since = l.Since
	}

	var row audit.RowChange
	var listedUntil time.Time
	known, err := st.Certificates.Certificate(ctx, l.Issuer, l.Serial)
	switch {
	case errors.Is(err, audit.ErrNotFound):
		// Somebody may hold a certificate that the database does not know. Its expiry is unknown too, so the serial stays on
		// the CRL until the issuer expires.
		f.Text(audit.TagState, state)
		listedUntil = RetentionOfUnknown(reason, issuerEnds)
		row = ca.LoseSerial{
			Issuer: l.Issuer, Serial: l.Serial, Shard: l.Shard, Reason: reason, At: at, NotAfter: issuerEnds,
			Since: since, ListedUntil: listedUntil}
	case err != nil:
		return err
	case l.IfUnknown:
		// The lost entry only assigned the serial, and its certificate has been restored.
		return errStaysValid
	default:
		l.Shard = known.Shard
		listedUntil = crlentry.RetainedUntil(known.DER)
		row = ca.RevokeSerial{Issuer: l.Issuer, Serial: l.Serial, Reason: reason, At: at, Since: since, ListedUntil: listedUntil}
	}

	f.Shard(l.Shard)
	AddTerms(&f, since, listedUntil)
	rows := []audit.RowChange{row}
	if l.Blocked != ([32]byte{}) {
		f.Hash(audit.TagBlocked, l.Blocked)
		rows = append(rows, ca.BlockKey{SPKI: l.Blocked, Reason: reason.String(), At: at})
	}

	_, err = ledger.Append(ctx, audit.Event(audit.OpRevoke, f), rows...)
	return err
}
