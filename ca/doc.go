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
// This package holds all that can make a [Prepared], and the vocabulary that the packages above it share. [Authority] decides on
// end entities and issues, [Hierarchy] decides on CAs, [Registry] knows each [Issuer], [Inventory] finds certificates, and
// [Archive] keeps documents. Profiles and issuer settings are policies; the registry reads them through one value, rules, which
// is rebuilt whenever the set in force changes on any node.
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
// A certificate's distribution point names the CRL of its shard, and its intent names the shard. Each node estimates the space
// left in the open shard, so choosing one needs no write.
//
// # What is elsewhere
//
// Revocation and CRLs are in package revocation, OCSP in package responder, fire drills in package drill, taking over from
// another CA or ledger in package adopt, the language of searches in package certsearch, and their design in dbstore/inventory.
package ca
