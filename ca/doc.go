// Package ca issues X.509 certificates and CRLs (RFC 5280) with keys that are in
// the HSM cluster.
//
// A certificate takes two steps. [Authority.Prepare] decides: it reads the CSR, checks key and names against the profile,
// generates the serial, encodes the TBSCertificate once, adds a placeholder signature and lints the result. What it returns,
// a [Prepared], is the permission to issue exactly these bytes; only Prepare can make one and it is spent once.
// [Authority.Issue] has no decisions left: intent, signature by the cluster, verification, and one commit that holds the done
// entry and the certificate row.
//
// The root and the issuing CA are created by the same two steps ([Hierarchy.PrepareIssuer]). docs/developing/issuance.md walks through
// them.
//
// The parts are [Authority], [Registry], [Publisher], [Inventory], [Revoker] and [Archive]. Profiles and issuer settings are
// policies; the registry reads them through one value, rules, which is rebuilt whenever the set in force changes on any node.
//
// # Issuance
//
// The TBS bytes are captured by running x509.CreateCertificate with a signer that only keeps the
// message. The same bytes are linted, recorded, signed and put in the certificate; nothing is encoded
// twice.
//
// Blocked keys are checked in Prepare and again when the row is written. A certificate signed in
// between is withheld and revoked as an orphan.
//
// Evidence records what entitled the requester, the CSR, the profile and the lint result. Its digest
// is in the intent and its text in the serial's row, so it costs no extra row. It has no personal
// data: names are indexes into a list that the entry commits to.
//
// # Issuers
//
// The make-issuer warrant is spent with the certificate's intent. After a crash, the next request signs the recorded bytes
// under that intent, or nothing. Other nodes accept a new issuer's row only if its certificate verifies under a known issuer.
// A cross-certificate is an additional certificate of an issuer and gives an alternate chain. The server renews the root's
// CRL itself: the genesis act sign-root covers the root's certificate, not its CRLs.
//
// A drill prepares each certificate's successor as Prepare would, under a stand-in issuer, and signs nothing. Renewal waves
// are one row: the serial determines the wave, so the cost is independent of the number of certificates and nothing has to
// keep running until the last wave.
//
// # Revocation
//
// A certificate's distribution point names the CRL of its shard, and its intent names the shard. A shard is open once its
// first CRL exists. The CRL loop opens the next when the last is full, and each node estimates the space left, so choosing a
// shard needs no write. Due CRLs are found by index (an entry newer than the CRL, or half its validity gone), never by
// reading history. They are computed in parallel and recorded in number order. A delta CRL shares the time and number of its
// complete CRL (RFC 5280 §5.2.3). A revocation's row names the last entry that changed it, so verifiers can compare rows and
// entries page by page.
//
// OCSP is in package responder, the CRLs in memory in package crlcache, taking over from another CA or ledger in package
// adopt, the language of searches in package certsearch, and their design in package dbstore.
package ca
