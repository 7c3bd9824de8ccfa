// Package ca issues X.509 certificates (RFC 5280) with keys that are in the HSM cluster.
//
// # What it guards
//
// Requesters are not trusted. A CSR may be malformed, carry a weak or stolen key, or ask for names and rights that its sender must not
// have. This package sees to it that an issuer's key signs only what a profile allows and the issuer's chain covers, and that no
// certificate leaves the server unless the audit log records it, even if the server crashes at any moment.
//
// # Terms
//
// An issuer is a CA whose key is in the cluster. A profile says what a kind of certificate contains and who may ask for it. Profiles and
// the settings of issuers are policies, which officers put into force by vote. A grant (admin.Grant) is the outcome of a vote: it lists
// acts, each of which can be spent once. The audit log (package audit) is append-only, and a row change is a change of rows that commits in
// one transaction with one of its entries. An intent is the write-ahead entry before a signature. One more entry closes it: done, failed,
// or orphan if an HSM may have signed and nothing was released.
//
// # Prepare, then Issue
//
// [Authority.Prepare] makes every decision. It writes nothing and calls no HSM.
//
//  1. Profile: find the version in force, check that the requester may use it, and choose the issuer.
//  2. Request: parse the CSR strictly, verify its signature, and refuse a weak or blocked key, or one of the CA's own.
//  3. Names: allow only those that the requester is entitled to, and build the subject.
//  4. Validity: fit it within the issuer's, and check the result against the constraints of the whole chain.
//  5. Serial: generate 126 random bits.
//  6. TBS: encode the TBSCertificate. These very bytes are linted, recorded, signed and delivered.
//  7. Lint: under a placeholder signature, parse the bytes back, compare them with the decisions, and run zlint. If another CA
//     chose the issuer's or the subject's name, zlint gets a copy in which that name is replaced.
//
// The result, a [Prepared], is the permission to issue exactly these bytes. Only this package can make one, and
// [Authority.Issue] accepts it once. That checks again that the issuer has not expired and is neither revoked nor halted, and
// then takes the durable steps:
//
//  8. Intent: one transaction records the intent, and reserves the serial together with the evidence for the decision. If
//     the serial is taken, steps 5 to 7 are repeated with another. But a caller that brings rows of its own, as ACME does, gets
//     [ErrSerialTaken] and repeats Prepare, because its rows may name the serial.
//  9. Signature: an HSM signs, and package hsmstore verifies the signature.
//  10. Assembly: the bytes and the signature are joined, and checked against the issuer's certificate.
//  11. Done: one transaction records the done entry, the certificate and the caller's rows. Only then is it released.
//
// A signed checkpoint covers the entry shortly afterwards, which makes the certificate's receipt provable.
//
// # What a crash leaves
//
// Before step 8 has committed, nothing. Between steps 8 and 11, an open intent and a serial that is never used again. A valid
// signature may exist, although nobody has received it, so the next start closes the intent as an orphan, which revokes the
// serial. After step 11, a valid and recorded certificate, even if the client got no response. An error in place of a crash
// closes the intent at once: as an orphan if an HSM may have signed, and otherwise as failed, which revokes nothing.
//
// With several nodes, an open intent does not have to wait for a restart: the other nodes close the intents of a dead node.
//
// # Revocation and CRLs
//
// A revocation is one transaction, with an entry and a row. A background loop signs a new CRL from the rows, by steps like 6
// to 11, so a crash only delays it. An issuer has one CRL, and can divide it into smaller shards. An end
// entity's key that is revoked as compromised is blocked, which both step 2 and step 11 check. Package revocation tells the rest.
//
// # The life cycle of an issuer
//
// [Hierarchy] prepares the certificates of CAs, and the same Issue signs them. Each needs a grant, which is spent after all
// checks; short-lived CAs have a standing approval instead. A new issuer is the one exception to the rule of crashes: its TBS
// bytes are stored with the intent, and the next start signs them under that intent ([Hierarchy.FinishIssuers]), so that
// there is never a second root. Issuers can also be adopted from another CA, or restored (package adopt).
//
// Every node's [Registry] loads the issuers from their rows, and requires each certificate to be for the HSM key that its row names.
// Officers can cross-certify an issuer, give it a new certificate, and close it in favour of a successor. An issuer that is closed or
// revoked accepts no requests, but still signs CRLs, which need no vote. An issuer whose CRL is found to be wrong is halted: it signs no
// certificates until that CRL is replaced.
//
// # What it does not defend against
//
// Callers authenticate the requester, check roles and validate names: [Request] is trusted. Anyone who controls the server's process can
// bypass this package, and anyone who can write to an unprotected database can forge what callers rely on. See docs/security/model.md. The
// promises that comments cite as P1 to P15 are listed in docs/security/model.md#the-promises.
//
// # Where to begin
//
// Read prepare.go, encode.go and issue.go, beside docs/developing/architecture.md#issuing-a-certificate, and then hsmstore/signingpath.go
// for the intent. The limits of a chain are in validity.go and checkissuer.go. makeissuer.go and pending.go create issuers, registry.go and
// rules.go keep them and the policies in memory, and rowchanges.go lists the main writes. [Inventory] finds certificates. The rules
// for CSRs and profiles are in package certprofile, and OCSP is in package responder.
package ca
