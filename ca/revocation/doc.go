// Package revocation revokes certificates, and publishes the revocations in CRLs (RFC 5280 §5).
//
// The two halves meet in the database. The [Revoker] records a revocation as one ledger entry with its rows, and wakes the
// [Publisher]. That signs what the rows say, so a CRL also carries what other nodes revoked, and what a crash left as an orphan.
// Neither can have a certificate signed: they read issuers through [ca.Issuer], and cannot make a [ca.Prepared].
//
// # Revoking
//
// A revocation's row names the last entry that changed it, so verifiers can compare rows and entries page by page. A key that
// is compromised is blocked in the same entry. Many certificates are revoked concurrently, each with an entry of its own; if
// officers decide on them, they decide on a stored list and not on a search ([ChosenList]). After a database has lost entries,
// [Recover] and [Revoker.ImportCRL] put the revocations back.
//
// # Publishing
//
// The certificates of an issuer are divided into shards, each with a CRL of its own. A shard is open once its first CRL exists,
// and the CRL loop opens the next when the last is full. Due CRLs are found by index (an entry newer than the CRL, or half its
// validity gone), never by reading history. They are computed in parallel and recorded in number order. A delta CRL shares the
// time and number of its complete CRL (RFC 5280 §5.2.3). Package crlcache keeps the CRLs in memory.
package revocation
