// Package certificates has the SQL of the CA: issuers, reserved serials, certificates, revocations, blocked keys, CRLs, presigned OCSP
// responses and reports. They are one store because nearly every question needs several of them.
//
// Issuers and everything that revokes access are protected tables. What grows with each certificate has tags. A forged certificate raises
// the alarm and then counts as missing, which its forger could have had by deleting it. So it proves nothing, and can still be revoked by
// its bytes. The statements that join a protected table see its mirror, and are only for reports and for the verifier.
//
// A certificate that has expired may have left for the archive; the readers then look there. Searches are in package inventory, and
// what is archived when is in package history.
package certificates

import (
	"chancery/ca"
	"chancery/dbstore"
	"chancery/dbstore/cache"
)

// Cache is what is kept in memory. The zero value keeps nothing.
type Cache struct {
	blocked *cache.Filter // hashes of keys
}

// NewCache returns an empty cache, to be shared by one [TableSet] and the readers of the same database.
func NewCache() Cache {
	return Cache{blocked: cache.NewFilter()}
}

// TableSet declares the row changes that this package stores, and what each does to the cache.
func TableSet(c Cache) dbstore.TableSet {
	return dbstore.TableSet{
		Protected:  protectedTables,
		Checks:     tableChecks(),
		Adopt:      adopt,
		Tag:        tagAll,
		Restorable: restorable(),
		Derived:    []dbstore.Derived{{Table: "crl", Rebuild: rebuildCRLs}},
		Caches:     []dbstore.Cache{c.blocked},
		Writers: []dbstore.Writer{
			dbstore.WriteAt(reserveSerial).KeepsCache(),
			dbstore.WriteAt(putCertificate).KeepsCache(),
			dbstore.WriteAt(putOnce).KeepsCache(),

			dbstore.WriteAt(putPendingIssuer).KeepsCache(),
			dbstore.Write(createIssuer).KeepsCache(),
			dbstore.WriteAt(restoreIssuer).KeepsCache(),
			dbstore.WriteAt(renewIssuer).KeepsCache(),
			dbstore.WriteAt(putCrossCertificate).KeepsCache(),
			dbstore.WriteAt(certifySubordinate).KeepsCache(),

			dbstore.WriteAt(revoke).KeepsCache(),
			dbstore.WriteAt(revokeOrphan).KeepsCache(),
			dbstore.WriteAt(carryRevocation).KeepsCache(),
			dbstore.WriteAt(loseSerial).KeepsCache(),
			dbstore.WriteAt(release).KeepsCache(),
			dbstore.WriteAt(blockKey).Forgets(func(p ca.BlockKey) { c.blocked.Add(string(p.SPKI[:])) }),
			dbstore.WriteAt(unblockKey).KeepsCache(),

			dbstore.WriteAt(beginCRL).KeepsCache(),
			dbstore.Write(putCRL).KeepsCache(),
			dbstore.Write(raiseCRLs).KeepsCache(),
			dbstore.Write(beginOCSP).KeepsCache(),
			dbstore.Write(putOCSP).KeepsCache(),
			dbstore.Write(dropOCSP).KeepsCache(),

			dbstore.WriteAt(putReport).KeepsCache(),
			dbstore.Write(putSetting).KeepsCache(),
		},
	}
}

// Reader reads issuers, certificates, revocations and CRLs.
type Reader struct {
	db    *dbstore.DB
	cache Cache
}

// NewReader returns the reader of a database or of a snapshot.
func NewReader(db *dbstore.DB, c Cache) *Reader { return &Reader{db: db, cache: c} }
