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
)

// Recover does the CA's part after the database lost its newest entries: CRLs continue above all numbers that may have been
// assigned meanwhile, and every serial of a lost entry is revoked, whether it was issued or revoked there. grant is the
// officers' grant. It may be called again. strange counts serials of issuers that were themselves lost.
func Recover(
	ctx context.Context, ledger *audit.Ledger, st ca.Storage, grant [32]byte, lost []audit.LostSerial,
) (revoked, strange uint64, err error) {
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
			strange++
			continue
		}

		err := revokeLost(ctx, ledger, st, grant, l, now, end)
		if err != nil && !errors.Is(err, audit.ErrExists) {
			return revoked, strange, fmt.Errorf("revoking %x: %w", l.Serial, err)
		}
		if err == nil {
			revoked++
		}
	}

	return revoked, strange, nil
}

// revokeLost revokes a serial of a lost entry; audit.ErrExists if it is already revoked, or is to stay valid.
func revokeLost(
	ctx context.Context, ledger *audit.Ledger, st ca.Storage, grant [32]byte, l audit.LostSerial, now, issuerEnds time.Time,
) error {
	reason := ca.Unspecified
	if i := slices.IndexFunc(revocable, func(r ca.Reason) bool { return r.String() == l.Reason }); i >= 0 {
		reason = revocable[i]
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

	var row audit.Projection
	known, err := st.Certificates.Certificate(ctx, l.Issuer, l.Serial)
	switch {
	case errors.Is(err, audit.ErrNotFound):
		f.Text(audit.TagState, "lost")
		row = ca.LoseSerial{CarryRevocation: ca.CarryRevocation{
			Issuer: l.Issuer, Serial: l.Serial, Shard: l.Shard, Reason: reason, At: at, NotAfter: issuerEnds,
		}}
	case err != nil:
		return err
	case l.IfUnknown:
		return audit.ErrExists
	default:
		l.Shard = known.Shard
		row = ca.RevokeSerial{Issuer: l.Issuer, Serial: l.Serial, Reason: reason, At: at}
	}

	f.Shard(l.Shard)
	_, err = ledger.Append(ctx, audit.Event(audit.OpRevoke, f), row)
	return err
}
