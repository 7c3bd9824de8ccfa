// Package certificates has the SQL of the CA: issuers, reserved serials, certificates, revocations, blocked keys, CRLs, presigned OCSP
// responses and reports. They are one noun because nearly every statement joins several of them.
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
	unrevoked *cache.Rows[int] // certificates of keys of the cluster, by serialKey
	blocked   *cache.Filter    // hashes of keys
}

// NewCache returns an empty cache, to be shared by one [Noun] and the readers of the same store.
func NewCache() Cache {
	return Cache{unrevoked: cache.NewRows[int](cache.Size), blocked: cache.NewFilter()}
}

func serialKey(issuer [32]byte, serial []byte) string { return string(issuer[:]) + string(serial) }

// writer has the writers that revoke, because they must tell the cache which serials.
type writer struct{ cache Cache }

// forgetUnrevoked is called beside each statement that adds a revocation.
func (w writer) forgetUnrevoked(t *dbstore.Tx, issuer [32]byte, serial []byte) {
	key := serialKey(issuer, serial)
	t.AfterCommit(func() { w.cache.unrevoked.Forget(key) })
}

// Noun declares the projections that this package stores, and what each does to the cache.
func Noun(c Cache) dbstore.Noun {
	w := writer{cache: c}
	return dbstore.Noun{
		Caches: []dbstore.Cache{c.unrevoked, c.blocked},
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

			dbstore.WriteAt(w.revoke).KeepsCache(),
			dbstore.WriteAt(w.revokeOrphan).KeepsCache(),
			dbstore.WriteAt(w.carryRevocation).KeepsCache(),
			dbstore.WriteAt(w.loseSerial).KeepsCache(),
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
