// Package revocation revokes certificates, and publishes the revocations in CRLs (RFC 5280 §5).
//
// Its two halves meet in the database. The [Revoker] records a revocation as one audit log entry with its rows, and wakes the [Publisher].
// The publisher signs what the rows say, so a CRL also carries what other nodes revoked, and the serials of issuances that a crash
// interrupted. Neither issues certificates: they read issuers through [ca.Issuer], and cannot make a [ca.Prepared]. Begin with
// [Revoker.Revoke] in revoke.go, and [Publisher.Run] in crl.go.
//
// # Revoking
//
// A revocation is one transaction, so a crash leaves all of it or nothing. The compromised key of an end entity or a
// short-lived CA is blocked in the same entry, unless only the certificate's serial is known. The row names the last entry that
// changed it, so verifiers can compare rows and entries page by page.
//
// A revocation is meant to lock the holder out, so it covers more than the certificates that it names. [Revoker.Cover] decides what, for
// every interface, and [Revoker.Escaped] finds what is covered and valid all the same.
//
// A compromise can have a date, which CRLs and OCSP state in place of the date of the revocation. It is a fact about the key, so it goes to
// every certificate that the thief could use (compromise.go).
//
// Many certificates are revoked concurrently, each with an entry of its own. If officers decide on them, they decide on a stored
// list and not on a search ([ChosenList]). After a database has lost entries, [Recover] and [Revoker.ImportCRL] put the
// revocations back.
//
// # Publishing
//
// The CRL of shard 0 covers all certificates of an issuer. If the issuer's settings ask for it, later certificates are divided into further
// shards, each with a smaller CRL of its own. A shard is open once its first CRL exists, and the publisher opens the next when the last is
// full. A CRL is due when the audit log has a revocation beyond the size that it covers, or half of its validity has passed. An index finds
// these CRLs, so no history is read. The exception is a closed shard, one between shard 0 and the newest. Once all its certificates have
// been expired for a CRL's validity period, and the certificates for signatures for ten years (package crlentry), its next CRL is the last:
// that is never due again (Publisher.renewalTime).
//
// A CRL that is due is issued like a certificate:
//
//  1. Choose thisUpdate, read the shard's revocations and the ledger's size from one snapshot, and reserve a number.
//  2. Encode the TBSCertList, read it back, and lint it.
//  3. Record the intent, which uses up the number. If another node was first with that number, this fails.
//  4. Have an HSM sign, and verify the signature.
//  5. Commit the done entry together with the CRL. Only then is it served.
//
// A crash before step 5 leaves at most a gap in the numbers. The CRL is still due, and the next round on any node issues it.
// CRLs are computed in parallel and recorded in the order of their numbers. A delta CRL shares the time and number of its
// complete CRL (RFC 5280 §5.2.3). Package crlcache keeps the CRLs in memory.
package revocation
