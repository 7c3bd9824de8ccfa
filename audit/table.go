package audit

import "fmt"

// The numbers in this file are part of the leaves' encoding. New numbers may be added, but none ever changes its meaning. make docs writes
// docs/reference/encoding-tables.md from their comments, and cmd/chancery-verify has its own copy. A new number also raises
// [NewestFormat].

// Kind is the role of an entry in the audit log.
type Kind uint8

// The kinds of entries. Append-only.
const (
	// entry 0 only: random value, mode, domain, predecessor, checkpoint keys and the list of users
	KindGenesis Kind = 0
	// a key is about to be used: key, purpose, algorithm, message hash and length, requester and context
	KindIntent Kind = 1
	// the signature was made, verified and recorded: hashes of intent, signature and result, and the attempts
	KindDone   Kind = 2
	KindFailed Kind = 3 // the HSM was never called, or gave no signature that verifies
	// nothing was released. The outcome is unknown, unless `reason` is `a signature was made and not released`
	KindOrphan Kind = 4
	KindEvent  Kind = 5 // something that uses no key, such as a vote or a revocation
)

var kindNames = [...]string{"genesis", "intent", "done", "failed", "orphan", "event"}

func (k Kind) String() string {
	if int(k) < len(kindNames) {
		return kindNames[k]
	}
	return fmt.Sprintf("kind(%d)", uint8(k))
}

// closesIntent reports whether entries of this kind are closing entries.
func (k Kind) closesIntent() bool {
	switch k {
	case KindDone, KindFailed, KindOrphan:
		return true
	}
	return false
}

// Op is the operation that an entry is about. For an intent, it says what kind of message is signed.
type Op uint16

// The operations. Append-only.
const (
	OpGenesis      Op = 1  // entry 0
	OpCertificate  Op = 2  // TBSCertificate, RFC 5280 §4.1.2
	OpCRL          Op = 3  // TBSCertList, RFC 5280 §5.1.2
	OpOCSP         Op = 4  // ResponseData, RFC 6960 §4.2.1
	OpCMS          Op = 5  // signed attributes, RFC 5652 §5.3
	OpTimestamp    Op = 6  // signed attributes over a TSTInfo, RFC 3161 §2.4.2
	OpCode         Op = 7  // a code-signing format's fixed frame
	OpKeyProof     Op = 8  // the key-proof text: a key proves that it is present
	OpKeyGenerate  Op = 9  // a key was generated in one HSM
	OpKeyReplicate Op = 10 // a key was copied to another HSM, wrapped
	OpKeyDestroy   Op = 11 // every copy of a key was destroyed
	OpHSMAdd       Op = 12 // an HSM joined the cluster
	// a certificate was revoked, RFC 5280 §5.3.1. If its issuance has no entry, `state` is `lost` in a recovery, or `unrecorded` if only
	// a signer's journal has it
	OpRevoke Op = 13
	// counts of probe and checkpoint signatures for each HSM, with journal heads: hourly, or every two hours while the node signs
	// nothing else
	OpCounts Op = 14
	// rows of the database were accepted as they are (state `rows-adopted`), or repaired (`rows-repaired`)
	OpConfig         Op = 15
	OpHSMState       Op = 32 // an HSM was drained, fenced, admitted or removed
	OpKeyState       Op = 33 // a key was disabled, enabled or quarantined
	OpKeyAdopt       Op = 34 // an existing key was adopted in place
	OpKeyImport      Op = 35 // a key came in from outside, wrapped
	OpKeyDrift       Op = 36 // a key on an HSM differs from its generation entry, or matches it again
	OpBackup         Op = 37 // keys were wrapped for a backup recipient
	OpRestore        Op = 38 // keys of a predecessor were restored from a backup
	OpSecret         Op = 39 // a secret of the server was derived from an AES key, NIST SP 800-108r1
	OpRecovery       Op = 40 // the audit log continues from an older database, as the officers decided
	OpUserList       Op = 41 // the user list changed, as the previous officers decided: users, roles, keys, quorum
	OpServiceAccount Op = 42 // an API token or client certificate got access, or lost it
	OpEnrol          Op = 43 // a link to enrol a passkey was made, used or withdrawn
	OpPolicy         Op = 51 // a profile, an issuer's settings or a provisioner came into force, or left it, as the officers decided
	OpACME           Op = 56 // an administrator changed ACME state: an external account key, an account, renewal times
	OpReport         Op = 57 // a report on an issuer, or a list to revoke, was stored: the report's hash
	OpIssuerRenew    Op = 55 // an issuer has a new certificate for its key, from an external CA
	OpActivate       Op = 52 // officers gave their shares: an offline HSM can sign, until a time
	OpDeactivate     Op = 53 // such an activation ended
	OpErase          Op = 48 // personal values of entries were erased
	OpRefusals       Op = 49 // how often policy or authentication refused, per kind and minute
	OpSession        Op = 50 // someone signed in or out, at the console or the command line
	OpRelease        Op = 60 // the hold of a certificate ended, RFC 5280 §5.3.1
	OpKeyBlock       Op = 61 // a public key gets no more certificates
	OpKeyUnblock     Op = 62 // the block of a public key was lifted
	OpIssuerAdopt    Op = 66 // an issuer of another CA continues here, with its key, certificate and CRL numbers
	OpRequest        Op = 67 // CertificationRequestInfo, RFC 2986 §4.1: a key asks another CA for its certificate
	OpDigest         Op = 68 // a caller's digest of data that the server has not seen
	OpOpenPGP        Op = 69 // an OpenPGP signature of version 4, RFC 9580 §5.2.4
	OpXML            Op = 54 // SignedInfo of an XML signature over a document, XML Signature 1.1 §4.4
	// a key was wrapped to an outside public key, as the officers decided. `recipient` is the SHA-256 of that key's SPKI in hex, and
	// `subject` is the SHA-256 of the result
	OpKeyExport Op = 70
	OpHSMDevice Op = 71 // a device with another serial number proved that it holds an HSM's keys
	// the list of TLS endpoints that the server connects to was replaced; `asked` commits to the new list
	OpEndpoints Op = 72
	// the officers replaced lost HSMs. `warrant` has the act `replace-hsms INDEX ROOT KEY`: the tree before this entry, and the SHA-256
	// of `spki`, which signs checkpoints from here on. `checkpoint` is the last one by a key of entry 0. If `state` is `with-recovery`,
	// the entry directly follows a recovery, and the act names the tree before that recovery
	OpReplace Op = 73
	// `requester` imported `count` certificates that another CA issued with the key of `issuer`. `foreign` is the SHA-256 of their source,
	// and `subject` is H("import", a line for each: its serial in hex, its expiry in seconds since 1970, the SHA-256 of its DER in hex)
	OpImport Op = 74
	// a tenant key of the family `key_name` was created, rotated, renamed, configured, stopped or started. `state` says which,
	// `subject` is the digest of its record, and from `expires` on it is destroyed
	OpTenantKey Op = 90
	// the `count` entries before entry `covers` are archived. `manifest` is the SHA-256 of their `SHA256SUMS`, and `subject` is
	// H("archive", the record in the database)
	OpArchive Op = 91
	// a one-time password for a device. `state` is `created` or `revoked`, `policy_name` is its provisioner, and `subject` is its
	// digest
	OpInvitation Op = 92
	// `ssh_key` is revoked permanently; or `ssh_serial` or `ssh_key_id` is revoked under each of `ssh_cas`, whose certificates expire
	// by `not_after`
	OpSSHRevoke Op = 93
	// an SSH certificate of a user (OpenSSH, PROTOCOL.certkeys). `profile` is the digest of the CA's policy, and the result is the
	// certificate's wire format
	OpSSHUser     Op = 86
	OpSSHHost     Op = 87 // an SSH certificate of a host
	OpProposal    Op = 16 // a sensitive act was requested
	OpVote        Op = 17 // an officer approved or rejected a proposal
	OpGrant       Op = 18 // enough officers approved: the proposal is spent on a grant
	OpGrantResult Op = 19 // the outcome of the acts of a grant
	OpProposalEnd Op = 20 // a proposal ended without a grant: rejected, expired, cancelled

	// Operations whose intents list uses; see [Uses].
	OpSeal           Op = 80 // keys of messages were derived from a sealing key
	OpDecrypt        Op = 81 // RSA ciphertexts were decrypted
	OpDigestBatch    Op = 82 // several uses of a digest key
	OpTimestampBatch Op = 83 // concurrent timestamps
	OpOCSPBatch      Op = 84 // concurrent OCSP responses, signed on demand
	OpEnvelope       Op = 85 // content keys of SCEP requests were opened, or replies signed
)

var opNames = map[Op]string{
	OpGenesis:        "genesis",
	OpCertificate:    "certificate",
	OpCRL:            "crl",
	OpOCSP:           "ocsp",
	OpCMS:            "cms",
	OpTimestamp:      "timestamp",
	OpCode:           "code",
	OpKeyProof:       "key-proof",
	OpKeyGenerate:    "key-generate",
	OpKeyReplicate:   "key-replicate",
	OpKeyDestroy:     "key-destroy",
	OpHSMAdd:         "member-add",
	OpRevoke:         "revoke",
	OpCounts:         "counts",
	OpConfig:         "config",
	OpHSMState:       "member-state",
	OpKeyState:       "key-state",
	OpKeyAdopt:       "key-adopt",
	OpKeyImport:      "key-import",
	OpKeyExport:      "key-export",
	OpHSMDevice:      "member-device",
	OpEndpoints:      "endpoints",
	OpReplace:        "replacement",
	OpImport:         "certificate-import",
	OpTenantKey:      "tenant-key",
	OpArchive:        "archive",
	OpInvitation:     "invitation",
	OpSSHUser:        "ssh-user",
	OpSSHHost:        "ssh-host",
	OpSSHRevoke:      "ssh-revoke",
	OpKeyDrift:       "key-drift",
	OpBackup:         "backup",
	OpRestore:        "restore",
	OpSecret:         "secret",
	OpRecovery:       "recovery",
	OpUserList:       "roster",
	OpServiceAccount: "machine",
	OpEnrol:          "enrol",
	OpPolicy:         "policy",
	OpACME:           "acme",
	OpActivate:       "member-activate",
	OpDeactivate:     "member-deactivate",
	OpReport:         "report",
	OpErase:          "erase",
	OpRefusals:       "refusals",
	OpSession:        "session",
	OpRelease:        "release",
	OpKeyBlock:       "key-block",
	OpKeyUnblock:     "key-unblock",
	OpIssuerAdopt:    "issuer-adopt",
	OpIssuerRenew:    "issuer-renew",
	OpRequest:        "request",
	OpDigest:         "digest",
	OpOpenPGP:        "openpgp",
	OpXML:            "xml",
	OpProposal:       "proposal",
	OpVote:           "vote",
	OpGrant:          "grant",
	OpGrantResult:    "grant-result",
	OpProposalEnd:    "proposal-end",

	OpSeal:           "seal",
	OpDecrypt:        "decrypt",
	OpDigestBatch:    "digest-batch",
	OpTimestampBatch: "timestamp-batch",
	OpOCSPBatch:      "ocsp-batch",
	OpEnvelope:       "envelope",
}

func (o Op) String() string {
	if s, ok := opNames[o]; ok {
		return s
	}
	return fmt.Sprintf("op(%d)", uint16(o))
}

// ParseOp is the inverse of [Op.String]; 0 is not an operation.
func ParseOp(name string) Op {
	for o, n := range opNames {
		if n == name {
			return o
		}
	}
	return 0
}

// Tag names a field of a leaf.
type Tag uint16

// tagOptional is the first tag that a reader may skip when it does not know it.
const tagOptional Tag = 0x8000

// The tags, with the shape of their value. Append-only.
const (
	TagRandom         Tag = 1   // 32 bytes
	TagMode           Tag = 2   // u8: ModeDev or ModeProduction
	TagDomain         Tag = 3   // text: operator domain, host part of the checkpoint origin
	TagPrevious       Tag = 4   // text: last checkpoint of the previous audit log
	TagCheckpointKeys Tag = 5   // list of SPKI DER (RFC 5280 §4.1.2.7)
	TagRoster         Tag = 6   // 32 bytes: digest of the user list
	TagActs           Tag = 7   // list of text: the acts that genesis allows
	TagKey            Tag = 16  // 32 bytes: SHA-256 of the key's SPKI DER
	TagPurpose        Tag = 17  // u8: Purpose
	TagAlgorithm      Tag = 18  // AlgorithmIdentifier DER (RFC 5280 §4.1.1.2)
	TagTBSHash        Tag = 19  // 32 bytes: SHA-256 of the message
	TagTBSLength      Tag = 20  // u64: bytes of the message
	TagIssuer         Tag = 21  // 32 bytes: SHA-256 of the issuer's SPKI DER
	TagSerial         Tag = 22  // 1..20 bytes, big-endian, positive (RFC 5280 §4.1.2.2)
	TagProfile        Tag = 23  // 32 bytes: profile digest
	TagEvidence       Tag = 24  // 32 bytes: digest of what the decision relies on
	TagRequester      Tag = 25  // text: pseudonym of the requester
	TagGrant          Tag = 26  // 32 bytes: grant
	TagMaxAttempts    Tag = 27  // u8
	TagNode           Tag = 28  // text: node_id
	TagBuild          Tag = 29  // text: version of the program
	TagCRLNumber      Tag = 30  // u64 (RFC 5280 §5.2.3)
	TagThisUpdate     Tag = 31  // u64: seconds since 1970 (RFC 5280 §5.1.2.4)
	TagCovers         Tag = 32  // u64: the audit log size up to which revocations are contained
	TagIntentHash     Tag = 48  // 32 bytes: Merkle leaf hash of the intent
	TagSignature      Tag = 49  // 32 bytes: SHA-256 of the signature
	TagArtefact       Tag = 50  // 32 bytes: SHA-256 of the finished result
	TagAttempts       Tag = 51  // list of (text HSM, u32 count): tries per HSM
	TagReason         Tag = 64  // text: why (failed, orphan), or the CRLReason name
	TagKeyName        Tag = 65  // text: name of the key in the cluster
	TagMember         Tag = 66  // text: name of the HSM
	TagSerialNumber   Tag = 67  // text: token serial number (PKCS#11 CK_TOKEN_INFO)
	TagSPKI           Tag = 68  // SPKI DER
	TagSource         Tag = 69  // text: HSM that a copy came from
	TagMechanism      Tag = 70  // text: how a key was copied
	TagCounts         Tag = 71  // list of (text HSM, u64 probes, u64 checkpoints, 32 bytes journal head)
	TagRevokedAt      Tag = 72  // u64: seconds since 1970 (RFC 5280 §5.1.2.6)
	TagAttributes     Tag = 73  // list of text: PKCS#11 attribute snapshot at generation
	TagSubject        Tag = 74  // 32 bytes: digest of the object that an act concerns
	TagState          Tag = 100 // text: the state that an HSM or key is in from now on
	TagAttestation    Tag = 101 // the vendor's attestation evidence for a key, as it is
	TagManifest       Tag = 102 // 32 bytes: SHA-256 of a backup manifest
	TagRecipient      Tag = 103 // text: name of a backup recipient
	TagWeak           Tag = 104 // list of text: attributes of an adopted key that are weaker than ours and were accepted
	TagCopies         Tag = 105 // list of text: every copy of a destroyed key: "member NAME token SERIAL", "backup RECIPIENT"
	TagFindings       Tag = 106 // list of text: what differs between tokens, database and audit log; empty: no differences remain
	// list: a proposal (docs/reference/encodings.md) of the predecessor's officers, then for each vote the SHA-256 of the officer's
	// SPKI DER ‖ signature as in TagVote
	TagWarrant     Tag = 107
	TagPredecessor Tag = 108 // entry 0 of the previous audit log
	TagCount       Tag = 109 // u64: how many revocations a restore carried over
	TagRole        Tag = 130 // text: what an HSM is for, if not for all keys: checkpoint
	TagNotAfter    Tag = 110 // u64: seconds since 1970: expiry of a certificate that a predecessor issued
	TagKnown       Tag = 111 // u64: size of the audit log that journal and anchors knew before a recovery
	TagCheckpoint  Tag = 112 // the newest anchored checkpoint, a signed note, of what a recovery abandoned
	TagCommon      Tag = 113 // u64: entries below this one were not abandoned by a recovery
	TagVersion     Tag = 125 // u64: version of the user list that is in force from now on
	TagRoles       Tag = 126 // list of text: roles, each with its limits
	TagExpires     Tag = 127 // u64: seconds since 1970: when access ends
	TagPolicyKind  Tag = 131 // text: kind of a policy: profile, issuer, provisioner
	TagPolicyName  Tag = 132 // text: its name
	TagAddress     Tag = 120 // commitment: address of the client, or one per line
	// commitment: the requested names, one per line: attributes of the subject, then the names in their order
	TagAsked      Tag = 121
	TagErased     Tag = 122 // openings that were erased: (index u64, tag u16) each, by index
	TagSince      Tag = 123 // u64: seconds since 1970: when counting began
	TagRefusal    Tag = 124 // text: what kind of request was refused
	TagShard      Tag = 140 // u64: the shard of its issuer that a certificate, a revocation or a CRL belongs to; absent: 0
	TagBaseNumber Tag = 141 // u64: of a delta CRL: the number of its base (RFC 5280 §5.2.4)
	TagBaseCovers Tag = 142 // u64: of a delta CRL: the audit log size that its base covers; it has every change from there on
	TagBlocked    Tag = 143 // 32 bytes: SHA-256 of the SPKI DER of a subject's key that is blocked from now on, or unblocked
	// u64, seconds since 1970: since when the key is compromised (RFC 5280 §5.3.2). Only with the reason `keyCompromise`; a later
	// revocation of the serial may add it, or make it earlier
	TagCompromised Tag = 158
	// 32 bytes: SHA-256 of the evidence that another CA issued a certificate, which is its DER or the record that lists it
	TagForeign    Tag = 155
	TagIssuerName Tag = 156 // text: name of an issuer
	TagChain      Tag = 157 // 32 bytes: SHA-256 of the certificates above an adopted issuer that have no key here, DER, nearest first
	// u64: how many messages an intent is for, each to be signed; TagTBSHash is then the root of their tree, TagTBSLength
	// their total length; absent: one
	TagBatch        Tag = 150
	TagProposal     Tag = 80 // proposal (docs/reference/encodings.md): TLV of its own
	TagProposalHash Tag = 81 // 32 bytes: H("proposal", proposal)
	TagOfficer      Tag = 82 // 32 bytes: SHA-256 of an officer's SPKI DER
	TagDecision     Tag = 83 // u8: 0 request, 1 approve, 2 reject
	// by a CLI key: ECDSA signature over the CLI vote text, DER (RFC 3279 §2.2.3); by a passkey: list of authenticator data,
	// client data, signature (WebAuthn Level 3 §6.3.3)
	TagVote    Tag = 84
	TagVotes   Tag = 85 // leaf indexes of the votes of a grant, u64 each, ascending
	TagOutcome Tag = 86 // text: done, failed, rejected, expired, cancelled
	// of a proposal that the approvers of a signing key decide: the JSON of that key's policy, which names them
	TagApprovers Tag = 87
	// 32 bytes: of a grant or a change of the user list: the user list that its proposal names, if users were added since
	TagEarlierRoster Tag = 88

	// The remaining tags are optional ones, which an older version skips.

	TagUses      Tag = 33001 // for each use: flags u8, and what differs from the previous use in caller and subject
	TagCallers   Tag = 33002 // list of text: action, a space, requester
	TagNotesRoot Tag = 33003 // batch root over the hashes of the notes
	TagNotes     Tag = 33004 // commitment: the notes, compressed
	// 32 bytes for each use: SHA-256 of its finished result; absent for the operations seal, decrypt and envelope
	TagResults   Tag = 33005
	TagWithheld  Tag = 33006 // positions u8, ascending, of the uses that released nothing
	TagNotesOf   Tag = 33007 // u64: the intent whose remaining notes an erasure keeps
	TagReplays   Tag = 33008 // u64: the index that the entry had before it was lost, and a recovery put it back
	TagTenantKey Tag = 33020 // text: the ID of a tenant key and its names, separated by spaces
	TagSSHSerial Tag = 33030 // text: the serial of an SSH certificate, in decimal
	TagSSHKeyID  Tag = 33031 // text: the key ID that the SSH certificates of one host share
	TagSSHKey    Tag = 33032 // text: the SHA-256 fingerprint of an SSH key, as ssh-keygen prints it
	TagSSHCAs    Tag = 33033 // list of SPKI DER: the keys of SSH CAs for which a revocation holds
	// text: who besides the requester derived the signed digest from the file: `server`, `approvers`, or `builder` and a requester
	TagChecked Tag = 33060
	// of an intent under a signed approval: the proposal's hash ‖ u64, the position among its certificates or signatures
	TagApproval Tag = 33061
	// of an entry of counts: a signer's report (docs/reference/encodings.md), as a list of statement, SPKI DER and signature
	TagSignerReport Tag = 33070

	TagListedUntil Tag = 33050 // u64: seconds since 1970: until when CRLs list a revocation, if that is after its certificate's end
	TagComment     Tag = 33051 // text: why a user has revoked or released a certificate, in their own words
)

// shape is what a tag's value must look like.
type shape uint8

const (
	shapeBytes shape = iota // 1..n bytes
	shapeHash               // 32 bytes
	shapeU8
	shapeU64
	shapeText   // UTF-8 NFC, no controls
	shapeSerial // 1..20 bytes, first not 0
)

var tagShapes = map[Tag]shape{
	TagRandom:         shapeHash,
	TagMode:           shapeU8,
	TagDomain:         shapeText,
	TagPrevious:       shapeBytes,
	TagCheckpointKeys: shapeBytes,
	TagRoster:         shapeHash,
	TagActs:           shapeBytes,
	TagKey:            shapeHash,
	TagPurpose:        shapeU8,
	TagAlgorithm:      shapeBytes,
	TagTBSHash:        shapeHash,
	TagTBSLength:      shapeU64,
	TagIssuer:         shapeHash,
	TagSerial:         shapeSerial,
	TagProfile:        shapeHash,
	TagEvidence:       shapeHash,
	TagRequester:      shapeText,
	TagGrant:          shapeHash,
	TagMaxAttempts:    shapeU8,
	TagNode:           shapeText,
	TagBuild:          shapeText,
	TagCRLNumber:      shapeU64,
	TagThisUpdate:     shapeU64,
	TagCovers:         shapeU64,
	TagIntentHash:     shapeHash,
	TagSignature:      shapeHash,
	TagArtefact:       shapeHash,
	TagAttempts:       shapeBytes,
	TagReason:         shapeText,
	TagKeyName:        shapeText,
	TagMember:         shapeText,
	TagSerialNumber:   shapeText,
	TagSPKI:           shapeBytes,
	TagSource:         shapeText,
	TagMechanism:      shapeText,
	TagCounts:         shapeBytes,
	TagRevokedAt:      shapeU64,
	TagAttributes:     shapeBytes,
	TagSubject:        shapeHash,
	TagState:          shapeText,
	TagAttestation:    shapeBytes,
	TagManifest:       shapeHash,
	TagRecipient:      shapeText,
	TagWeak:           shapeBytes,
	TagCopies:         shapeBytes,
	TagFindings:       shapeBytes,
	TagWarrant:        shapeBytes,
	TagPredecessor:    shapeBytes,
	TagCount:          shapeU64,
	TagNotAfter:       shapeU64,
	TagKnown:          shapeU64,
	TagCommon:         shapeU64,
	TagCheckpoint:     shapeBytes,
	TagRole:           shapeText,
	TagPolicyKind:     shapeText,
	TagPolicyName:     shapeText,
	TagVersion:        shapeU64,
	TagRoles:          shapeBytes,
	TagExpires:        shapeU64,
	TagAddress:        shapeHash,
	TagAsked:          shapeHash,
	TagErased:         shapeBytes,
	TagSince:          shapeU64,
	TagRefusal:        shapeText,
	TagShard:          shapeU64,
	TagBaseNumber:     shapeU64,
	TagBaseCovers:     shapeU64,
	TagBlocked:        shapeHash,
	TagCompromised:    shapeU64,
	TagListedUntil:    shapeU64,
	TagComment:        shapeText,
	TagBatch:          shapeU64,
	TagForeign:        shapeHash,
	TagIssuerName:     shapeText,
	TagChain:          shapeHash,
	TagProposal:       shapeBytes,
	TagProposalHash:   shapeHash,
	TagOfficer:        shapeHash,
	TagDecision:       shapeU8,
	TagVote:           shapeBytes,
	TagVotes:          shapeBytes,
	TagOutcome:        shapeText,
	TagApprovers:      shapeBytes,
	TagEarlierRoster:  shapeHash,
	TagChecked:        shapeText,
	TagApproval:       shapeBytes,
	TagSignerReport:   shapeBytes,
	TagUses:           shapeBytes,
	TagCallers:        shapeBytes,
	TagNotesRoot:      shapeHash,
	TagNotesOf:        shapeU64,
	TagReplays:        shapeU64,
	TagTenantKey:      shapeText,
	TagSSHSerial:      shapeText,
	TagSSHKeyID:       shapeText,
	TagSSHKey:         shapeText,
	TagSSHCAs:         shapeBytes,
	TagNotes:          shapeHash,
	TagResults:        shapeBytes,
	TagWithheld:       shapeBytes,
}
