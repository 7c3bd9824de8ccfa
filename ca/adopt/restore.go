package adopt

import (
	"bytes"
	"context"
	"crypto/sha256"
	"crypto/x509"
	"fmt"
	"maps"
	"slices"
	"time"

	"chancery/audit"
	"chancery/ca"
	"chancery/ca/certpath"
	"chancery/ca/revocation"
	"chancery/internal/certfile"
	"chancery/internal/refusal"
)

// Predecessor is the audit log whose issuers continue here.
type Predecessor struct {
	Origin   string
	Manifest [32]byte // SHA-256 of the manifest of the backup
	Grant    [32]byte
}

// RestoredIssuer is an issuer as a predecessor had it. Its key is in the cluster already.
type RestoredIssuer struct {
	Name, KeyName, Parent string
	DER                   []byte            // its certificate, which stays valid
	CRL                   []byte            // the newest, DER; nil if there was none
	CRLNumber             uint64            // the last CRL number assigned
	Shards                map[uint64][]byte // the newest CRLs of the shards from 1 on that were still renewed
	Adoption              *ca.Adoption      // nil: it was created there
	Cross                 []ca.CrossCertificate
	Subordinates          []ca.PutSubordinate // without Issuer

	// Revoked, if not nil, replaces the entries of the CRLs. Each has Serial, Shard, Reason, At and Since.
	Revoked []ca.CarryRevocation
}

// Check checks an issuer for consistency and returns its CRLs by shard. parent is the certificate of the issuer above, its
// own for a root.
func (r RestoredIssuer) Check(parent *x509.Certificate) (map[uint64]*x509.RevocationList, error) {
	cert, err := certfile.Parse(r.DER)
	if err != nil {
		return nil, fmt.Errorf("issuer %s: %w", r.Name, err)
	}

	var above []*x509.Certificate
	if r.Adoption != nil {
		if above, err = parseAbove(r.Adoption.Above); err != nil {
			return nil, fmt.Errorf("issuer %s: %w", r.Name, err)
		}
	}

	// An adopted issuer has its own chain, and a root has none. Any other issuer was signed by its parent.
	if len(above) > 0 || cert.Equal(parent) {
		err = certpath.CheckSignatures(cert, above)
	} else {
		err = cert.CheckSignatureFrom(parent)
	}
	if err != nil {
		return nil, fmt.Errorf("issuer %s: its certificate: %w", r.Name, err)
	}

	for _, c := range r.Cross {
		other, err := certfile.Parse(c.DER)
		sameKey := err == nil && bytes.Equal(other.RawSubjectPublicKeyInfo, cert.RawSubjectPublicKeyInfo)
		if !sameKey {
			return nil, fmt.Errorf("issuer %s: one of its cross-certificates is not for its key", r.Name)
		}
	}

	for _, s := range r.Subordinates {
		below, err := certfile.Parse(s.DER)
		if err == nil {
			err = below.CheckSignatureFrom(cert)
		}
		if err != nil {
			return nil, fmt.Errorf("issuer %s: the certificate of its subordinate CA %s: %w", r.Name, refusal.Clip(s.Name), err)
		}
	}

	if r.CRLNumber >= 1<<62 {
		return nil, fmt.Errorf("issuer %s: CRL number %d leaves no room for another range", r.Name, r.CRLNumber)
	}

	out := map[uint64]*x509.RevocationList{}
	for shard, der := range r.CRLs() {
		l, err := certfile.ParseCRL(der)
		if err != nil {
			return nil, fmt.Errorf("issuer %s: reading its CRL: %w", r.Name, err)
		}

		if err := l.CheckSignatureFrom(cert); err != nil {
			return nil, fmt.Errorf("issuer %s: its CRL: %w", r.Name, err)
		}
		if !l.Number.IsUint64() || l.Number.Uint64() > r.CRLNumber {
			return nil, fmt.Errorf("issuer %s: its CRL has number %v, the last one assigned is %d", r.Name, l.Number, r.CRLNumber)
		}

		// A CRL that names no shard belongs to shard 0.
		named, ok := audit.ShardOfCRL(l)
		if !ok {
			named = 0
		}
		if named != shard {
			return nil, fmt.Errorf("issuer %s: the CRL of shard %d belongs to another shard", r.Name, shard)
		}
		out[shard] = l
	}

	return out, nil
}

// Revokes reports whether the issuer had revoked a certificate, DER. It fails closed: it also reports true if the certificate or
// a CRL cannot be read.
func (r RestoredIssuer) Revokes(der []byte) bool {
	cert, err := certfile.Parse(der)
	if err != nil {
		return true
	}

	crls := map[uint64]*x509.RevocationList{}
	for shard, crl := range r.CRLs() {
		if crls[shard], err = certfile.ParseCRL(crl); err != nil {
			return true
		}
	}

	return slices.ContainsFunc(append(revocationsOn(crls), r.Revoked...), func(e ca.CarryRevocation) bool {
		return bytes.Equal(e.Serial, cert.SerialNumber.Bytes())
	})
}

// CRLs returns the newest CRLs by shard.
func (r RestoredIssuer) CRLs() map[uint64][]byte {
	out := maps.Clone(r.Shards)
	if out == nil {
		out = map[uint64][]byte{}
	}
	if r.CRL != nil {
		out[0] = r.CRL
	}
	return out
}

// RestoreIssuers takes issuers over from a predecessor: each with its certificate, the next range of CRL numbers, and the
// revocations of its last CRL. Parents come first. Call [ca.New] afterwards, then [revocation.Publisher.FreshCRLs]. It returns how many
// revocations it has carried over.
func RestoreIssuers(ctx context.Context, ledger *audit.Ledger, from Predecessor, issuers []RestoredIssuer) (carried uint64, err error) {
	certs := map[string]*x509.Certificate{}
	for _, r := range issuers {
		cert, err := certfile.Parse(r.DER)
		if err != nil {
			return carried, fmt.Errorf("issuer %s: %w", r.Name, err)
		}
		certs[r.Name] = cert
		parent, ok := certs[r.Parent]
		if !ok {
			return carried, fmt.Errorf("issuer %s: its parent %q is not listed before it", r.Name, refusal.Clip(r.Parent))
		}

		crls, err := r.Check(parent)
		if err != nil {
			return carried, err
		}

		spki := sha256.Sum256(cert.RawSubjectPublicKeyInfo)
		row := ca.PutRestoredIssuer{
			Name: r.Name, SPKI: spki, KeyName: r.KeyName, Parent: r.Parent, DER: r.DER,
			CRLNumber: revocation.NumbersBegin(r.CRLNumber, time.Now()),
			CRLThis:   time.Unix(0, 0),
			Until:     cert.NotAfter,
			Adoption:  r.Adoption,
			Cross:     r.Cross,

			Subordinates: r.Subordinates,
		}

		// The next CRLs must be later than all of the predecessor's, and every shard that had a CRL or has a revocation needs
		// one.
		shards := slices.Sorted(maps.Keys(crls))
		for _, shard := range shards {
			if crls[shard].ThisUpdate.After(row.CRLThis) {
				row.CRLThis = crls[shard].ThisUpdate
			}
			if shard != 0 {
				row.Shards = append(row.Shards, shard)
			}
		}

		revoked := r.Revoked
		if revoked == nil {
			revoked = revocationsOn(crls)
		}

		for _, one := range revoked {
			if one.Shard != 0 && one.Shard != audit.AnyShard && !slices.Contains(row.Shards, one.Shard) {
				row.Shards = append(row.Shards, one.Shard)
			}
		}

		var f audit.Fields
		f.Hash(audit.TagIssuer, spki)
		f.Hash(audit.TagArtefact, sha256.Sum256(r.DER))
		f.Uint64(audit.TagCRLNumber, row.CRLNumber)
		f.Uint64(audit.TagThisUpdate, uint64(row.CRLThis.Unix()))
		f.Text(audit.TagSource, from.Origin)
		f.Hash(audit.TagManifest, from.Manifest)
		f.Hash(audit.TagGrant, from.Grant)
		recordChain(&f, r.Adoption)

		// The issuer commits first, and then each revocation with its own entry. A crash in between leaves an issuer that lacks some
		// revocations. The verifiers reject an audit log whose restore was never finished, and it must be repeated with an empty database.
		if _, err := ledger.Append(ctx, audit.Event(audit.OpRestore, f), row); err != nil {
			return carried, fmt.Errorf("recording the restored issuer %s: %w", r.Name, err)
		}

		audit.Failpoint("restored-issuer")
		for _, one := range revoked {
			// A CRL does not say when a certificate expires, so its revocation is kept until the issuer does.
			one.Issuer = spki
			one.NotAfter = cert.NotAfter
			one.ListedUntil = revocation.RetentionOfUnknown(one.Reason, cert.NotAfter)
			if err := carryOver(ctx, ledger, from, one); err != nil {
				return carried, err
			}
			carried++
		}
	}

	return carried, nil
}

// revocationsOn returns the revocations on the CRLs of an issuer's shards. Shard 0 comes last, because its CRL repeats the others.
func revocationsOn(crls map[uint64]*x509.RevocationList) (out []ca.CarryRevocation) {
	seen := map[string]bool{}
	for _, shard := range slices.Backward(slices.Sorted(maps.Keys(crls))) {
		for _, e := range crls[shard].RevokedCertificateEntries {
			if seen[e.SerialNumber.String()] {
				continue
			}
			seen[e.SerialNumber.String()] = true

			out = append(out, ca.CarryRevocation{
				Serial: e.SerialNumber.Bytes(),
				Shard:  shard,
				Reason: ca.Reason(e.ReasonCode),
				At:     e.RevocationTime,
				Since:  revocation.CompromisedSince(e),
			})
		}
	}
	return out
}

// carryOver records one revocation of the predecessor in this audit log.
func carryOver(ctx context.Context, ledger *audit.Ledger, from Predecessor, row ca.CarryRevocation) error {
	var f audit.Fields
	f.Hash(audit.TagIssuer, row.Issuer)
	f.Bytes(audit.TagSerial, row.Serial)
	f.Text(audit.TagReason, row.Reason.String())
	f.Uint64(audit.TagRevokedAt, uint64(row.At.Unix()))
	f.Text(audit.TagSource, from.Origin)
	f.Hash(audit.TagManifest, from.Manifest)
	f.Shard(row.Shard)
	revocation.AddTerms(&f, row.Since, row.ListedUntil)

	rows := []audit.RowChange{row}

	// A hold can be released later, which looks the certificate up by its serial. So it needs a row too.
	if row.Reason == ca.CertificateHold {
		put, err := ca.NewPutForeign(row.Issuer, ca.ForeignCertificate{Serial: row.Serial, NotAfter: row.NotAfter})
		if err != nil {
			return err
		}
		rows = []audit.RowChange{put, row}
	}

	if _, err := ledger.Append(ctx, audit.Event(audit.OpRevoke, f), rows...); err != nil {
		return fmt.Errorf("carrying over the revocation of %x: %w", row.Serial, err)
	}

	return nil
}

// CarryBlocked blocks the keys that were blocked in the predecessor audit log.
func CarryBlocked(ctx context.Context, ledger *audit.Ledger, from Predecessor, keys []ca.BlockedKey) error {
	for _, k := range keys {
		var f audit.Fields
		f.Hash(audit.TagBlocked, k.SPKI)
		f.Text(audit.TagReason, k.Reason)
		f.Text(audit.TagSource, from.Origin)
		f.Uint64(audit.TagRevokedAt, uint64(k.At.Unix()))
		if _, err := ledger.Append(ctx, audit.Event(audit.OpKeyBlock, f),
			ca.BlockKey{SPKI: k.SPKI, Reason: k.Reason, At: k.At}); err != nil {
			return fmt.Errorf("blocking key %x again: %w", k.SPKI, err)
		}
	}

	return nil
}
