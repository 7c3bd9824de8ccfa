package ca

import (
	"context"
	"crypto/sha256"
	"crypto/x509"
	"fmt"
	"maps"
	"slices"
	"time"

	"chancery/audit"
	"chancery/internal/refusal"
)

// Predecessor is the ledger whose issuers continue here.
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
	Adoption              *Adoption         // nil: it was created there
}

// numberRange is how many bits of a CRL number count within one ledger. A successor begins the next range, so that its CRLs
// are newer than any that the predecessor may still have issued (RFC 5280 §5.2.3).
const numberRange = 40

// numbersBegin returns where the CRL numbers of a successor begin: the next range, or one derived from the clock, so that a
// second restore from one backup is above the first.
func numbersBegin(last uint64, now time.Time) uint64 {
	return max((last>>numberRange+1)<<numberRange, uint64(now.Unix())<<24)
}

// Check checks an issuer for consistency and returns its CRLs by shard. parent is the certificate of the issuer above, its
// own for a root.
func (r RestoredIssuer) Check(parent *x509.Certificate) (map[uint64]*x509.RevocationList, error) {
	cert, err := x509.ParseCertificate(r.DER)
	if err != nil {
		return nil, fmt.Errorf("issuer %s: %w", r.Name, err)
	}
	if d := r.Adoption; d != nil && len(d.Above) > 0 {
		if err := checkAbove(cert, d.Above, cert.NotBefore); err != nil {
			return nil, fmt.Errorf("issuer %s: %w", r.Name, err)
		}
	} else if err := cert.CheckSignatureFrom(parent); err != nil {
		return nil, fmt.Errorf("issuer %s: its certificate: %w", r.Name, err)
	}
	if r.CRLNumber >= 1<<62 {
		return nil, fmt.Errorf("issuer %s: CRL number %d leaves no room for another range", r.Name, r.CRLNumber)
	}
	out := map[uint64]*x509.RevocationList{}
	for shard, der := range r.crls() {
		l, err := x509.ParseRevocationList(der)
		if err != nil {
			return nil, fmt.Errorf("issuer %s: reading its CRL: %w", r.Name, err)
		}
		if err := l.CheckSignatureFrom(cert); err != nil {
			return nil, fmt.Errorf("issuer %s: its CRL: %w", r.Name, err)
		}
		if !l.Number.IsUint64() || l.Number.Uint64() > r.CRLNumber {
			return nil, fmt.Errorf("issuer %s: its CRL has number %v, the last one assigned is %d", r.Name, l.Number, r.CRLNumber)
		}
		if named, ok := audit.ShardOfCRL(l); ok && named != shard || !ok && shard != 0 {
			return nil, fmt.Errorf("issuer %s: the CRL of shard %d belongs to another shard", r.Name, shard)
		}
		out[shard] = l
	}
	return out, nil
}

// crls returns the newest CRLs by shard.
func (r RestoredIssuer) crls() map[uint64][]byte {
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
// revocations of its last CRL. Parents come first. Call [New] afterwards, then [Publisher.FreshCRLs]. It returns how many
// revocations it has carried over.
func RestoreIssuers(ctx context.Context, ledger *audit.Ledger, from Predecessor, issuers []RestoredIssuer) (carried uint64, err error) {
	certs := map[string]*x509.Certificate{}
	for _, r := range issuers {
		cert, err := x509.ParseCertificate(r.DER)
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
		row := PutRestoredIssuer{
			PutIssuer: PutIssuer{Name: r.Name, SPKI: spki, KeyName: r.KeyName, Parent: r.Parent, DER: r.DER},
			CRLNumber: numbersBegin(r.CRLNumber, time.Now()),
			CRLThis:   time.Unix(0, 0),
			Until:     cert.NotAfter,
			Adoption:  r.Adoption,
		}
		shards := slices.Sorted(maps.Keys(crls))
		for _, shard := range shards {
			if crls[shard].ThisUpdate.After(row.CRLThis) {
				row.CRLThis = crls[shard].ThisUpdate
			}
			if shard != 0 {
				row.Shards = append(row.Shards, shard)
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
		r.Adoption.record(&f)
		if _, err := ledger.Append(ctx, audit.Event(audit.OpRestore, f), row); err != nil {
			return carried, fmt.Errorf("recording the restored issuer %s: %w", r.Name, err)
		}
		audit.Failpoint("restored-issuer")
		for _, shard := range shards {
			n, err := carryOver(ctx, ledger, from, crls[shard], CarryRevocation{Issuer: spki, Shard: shard, NotAfter: cert.NotAfter})
			carried += n
			if err != nil {
				return carried, err
			}
		}
	}
	return carried, nil
}

// carryOver records the revocations of a CRL; like says what they have in common.
func carryOver(
	ctx context.Context, ledger *audit.Ledger, from Predecessor, crl *x509.RevocationList, like CarryRevocation,
) (n uint64, err error) {
	for _, e := range crl.RevokedCertificateEntries {
		row := like
		row.Serial, row.Reason, row.At = e.SerialNumber.Bytes(), Reason(e.ReasonCode), e.RevocationTime
		var f audit.Fields
		f.Hash(audit.TagIssuer, row.Issuer)
		f.Bytes(audit.TagSerial, row.Serial)
		f.Text(audit.TagReason, row.Reason.String())
		f.Uint64(audit.TagRevokedAt, uint64(row.At.Unix()))
		f.Text(audit.TagSource, from.Origin)
		f.Hash(audit.TagManifest, from.Manifest)
		f.Shard(row.Shard)
		if _, err := ledger.Append(ctx, audit.Event(audit.OpRevoke, f), row); err != nil {
			return n, fmt.Errorf("carrying over the revocation of %x: %w", e.SerialNumber, err)
		}
		n++
	}
	return n, nil
}

// PutRestoredIssuer commits with the OpRestore or OpIssuerAdopt entry of an issuer: its CRLs continue above CRLNumber and
// after CRLThis.
type PutRestoredIssuer struct {
	PutIssuer
	CRLNumber uint64
	CRLThis   time.Time
	Shards    []uint64  // besides 0
	Until     time.Time // up to when the predecessor's certificates may be in them
	Adoption  *Adoption // nil: it was created in the predecessor ledger
}

// CarryRevocation commits with the OpRevoke entry of a serial that a predecessor issued. NotAfter is the expiry of its
// certificate. For one that the predecessor revoked only the serial is known, so it stays on the CRLs until its issuer's
// certificate expires. audit.ErrExists if it is already revoked, but keyCompromise replaces another reason.
type CarryRevocation struct {
	Issuer   [32]byte // SHA-256 of the issuer's SPKI
	Serial   []byte
	Shard    uint64 // that its certificate's distribution point names
	Reason   Reason
	At       time.Time
	NotAfter time.Time
	Foreign  bool // another CA issued it: a serial that was assigned here is audit.ErrConflict
}

// Projection marks the types as audit.Projection; dbstore applies them.
func (PutRestoredIssuer) Projection() {}
func (CarryRevocation) Projection()   {}
