// Package signlimit defines signing limits, the most that each key may ever sign, and checks messages against them.
//
// An [Allowance] is one kind of message that may be signed, such as the certificates of one profile. A message must fit one allowance
// wholly, so the names of one profile cannot be combined with the lifetime of another. Anything that no allowance mentions is refused.
//
// Allowances are derived from the policies, and kept by the name of their policy, as [Entries]. A request that changes a policy carries
// the new entries in its terms (package approvalterms), so the officers' votes sign them. Each entry has a version, and replaces only a
// lower one. So an old entry cannot be replayed, and a node that has missed some still takes the next.
//
// A signer's workers enforce the signing limits. The server runs the same check before it writes an intent, so that its clients get
// ordinary refusals, and each refusal of the signer is an alarm.
//
// Some messages need a signed approval besides, which package approvalterms checks. approved.go compares a certificate with the certificate
// that officers have approved, and ownkey.go has the certificates that the server gets for its own keys without a vote. witnessed.go has
// the keys that sign only what witnesses have seen.
//
// Begin with allowance.go, and then read [Set.Check].
//
// # What signing limits do not prevent
//
// An attacker in the server obtains everything that the limits allow. In particular:
//
//   - The signer does not know who is asking, so {user} in an SSH role stands for any name except root. The limit of an SSH role is also
//     wider than the role: it omits a denied host pattern with a single *, lets a permitted pattern match at any depth, and denies a user
//     only as written (admin, but not admin@corp).
//   - Extension values, CRL numbers, and what CRLs and OCSP responses say about a certificate are not limited.
//   - Where SCEP's key is in software, the attacker can have a key of their own certified as a SCEP server.
//   - The attacker can deliver the limits of a request that had all its votes and was then cancelled. An approved entry whose version is
//     too high outranks later changes, so the attacker can withhold it and deliver it after them.
//   - A closed issuer keeps its limits, and the profiles that named it.
//
// A request holds 256 KiB, which is enough for the initial limits of about 1,500 keys.
package signlimit
