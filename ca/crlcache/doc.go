// Package crlcache keeps CRLs in memory, so that serving an unchanged CRL reads only its number, and so that they can be served while the
// database is unavailable.
//
// [Cache.Current] returns what the database has now, or an error. It is for copies that outlive the request: mirrors, and
// validation data in signatures. [Cache.Serve] and [Cache.ServeAll] are for relying parties, which reject every certificate if they
// get no CRL. When the database does not answer, they return the newest valid CRLs in memory. These can lack what another node
// published since the last [Cache.Refresh]. That is the one exception to the promise that a revocation reaches the CRL within
// ten seconds (P4).
//
// No method returns a CRL older than a CRL returned before it was called: a database that was rolled back does not make revoked
// certificates valid again (RFC 5280 §5.2.3).
package crlcache
