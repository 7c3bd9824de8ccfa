package leaf

import "fmt"

// Kind is the kind of a leaf.
type Kind uint8

// The kinds.
const (
	Genesis Kind = iota // index 0 only
	Intent              // a key is about to be used
	Done                // the key was used, and the result is recorded
	Failed              // the key was not used, or produced nothing that verifies
	Orphan              // nobody knows
	Event               // an operation without a key
)

func (k Kind) String() string {
	if names := [...]string{"genesis", "intent", "done", "failed", "orphan", "event"}; int(k) < len(names) {
		return names[k]
	}
	return fmt.Sprintf("kind %d", uint8(k))
}

// Op says what a leaf is about.
type Op uint16

// The operations.
const (
	OpGenesis        Op = 1
	OpCertificate    Op = 2
	OpCRL            Op = 3
	OpOCSP           Op = 4
	OpCMS            Op = 5
	OpTimestamp      Op = 6
	OpCode           Op = 7
	OpKeyProof       Op = 8
	OpKeyGenerate    Op = 9
	OpKeyReplicate   Op = 10
	OpKeyDestroy     Op = 11
	OpHSMAdd         Op = 12
	OpRevoke         Op = 13
	OpCounts         Op = 14
	OpConfig         Op = 15
	OpProposal       Op = 16
	OpVote           Op = 17
	OpGrant          Op = 18
	OpGrantResult    Op = 19
	OpProposalEnd    Op = 20
	OpHSMState       Op = 32
	OpKeyState       Op = 33
	OpKeyAdopt       Op = 34
	OpKeyImport      Op = 35
	OpKeyExport      Op = 70
	OpHSMDevice      Op = 71
	OpEndpoints      Op = 72
	OpImport         Op = 74
	OpReplace        Op = 73
	OpTenantKey      Op = 90
	OpArchive        Op = 91
	OpInvitation     Op = 92
	OpSSHUser        Op = 86
	OpSSHHost        Op = 87
	OpSSHRevoke      Op = 93
	OpKeyDrift       Op = 36
	OpBackup         Op = 37
	OpRestore        Op = 38
	OpSecret         Op = 39
	OpRecovery       Op = 40
	OpUserList       Op = 41
	OpServiceAccount Op = 42
	OpEnrol          Op = 43
	OpPolicy         Op = 51
	OpActivate       Op = 52
	OpDeactivate     Op = 53
	OpErase          Op = 48
	OpRefusals       Op = 49
	OpSession        Op = 50
	OpRelease        Op = 60
	OpReport         Op = 57
	OpKeyBlock       Op = 61
	OpKeyUnblock     Op = 62
	OpACME           Op = 56
	OpIssuerRenew    Op = 55
	OpIssuerAdopt    Op = 66
	OpRequest        Op = 67
	OpDigest         Op = 68
	OpOpenPGP        Op = 69
	OpXML            Op = 54

	OpSeal           Op = 80
	OpDecrypt        Op = 81
	OpDigestBatch    Op = 82
	OpTimestampBatch Op = 83
	OpOCSPBatch      Op = 84
	OpEnvelope       Op = 85
)

// ops has the name of each operation and the purpose that a key must have for it: 0 if it is an operation without a key, any if every key
// does it.
var ops = map[Op]struct {
	name    string
	purpose uint8
}{
	OpGenesis:        {"genesis", 0},
	OpCertificate:    {"certificate", 1},
	OpCRL:            {"crl", 1},
	OpOCSP:           {"ocsp", 2},
	OpCMS:            {"cms", 5},
	OpTimestamp:      {"timestamp", 6},
	OpCode:           {"code", 4},
	OpKeyProof:       {"key-proof", any},
	OpKeyGenerate:    {"key-generate", 0},
	OpKeyReplicate:   {"key-replicate", 0},
	OpKeyDestroy:     {"key-destroy", 0},
	OpHSMAdd:         {"member-add", 0},
	OpRevoke:         {"revoke", 0},
	OpCounts:         {"counts", 0},
	OpConfig:         {"config", 0},
	OpProposal:       {"proposal", 0},
	OpVote:           {"vote", 0},
	OpGrant:          {"grant", 0},
	OpGrantResult:    {"grant-result", 0},
	OpProposalEnd:    {"proposal-end", 0},
	OpHSMState:       {"member-state", 0},
	OpKeyState:       {"key-state", 0},
	OpKeyAdopt:       {"key-adopt", 0},
	OpKeyImport:      {"key-import", 0},
	OpKeyExport:      {"key-export", 0},
	OpHSMDevice:      {"member-device", 0},
	OpEndpoints:      {"endpoints", 0},
	OpImport:         {"certificate-import", 0},
	OpReplace:        {"replacement", 0},
	OpTenantKey:      {"tenant-key", 0},
	OpArchive:        {"archive", 0},
	OpInvitation:     {"invitation", 0},
	OpSSHUser:        {"ssh-user", 14},
	OpSSHHost:        {"ssh-host", 15},
	OpSSHRevoke:      {"ssh-revoke", 0},
	OpKeyDrift:       {"key-drift", 0},
	OpBackup:         {"backup", 0},
	OpRestore:        {"restore", 0},
	OpSecret:         {"secret", 8},
	OpRecovery:       {"recovery", 0},
	OpUserList:       {"roster", 0},
	OpServiceAccount: {"machine", 0},
	OpEnrol:          {"enrol", 0},
	OpPolicy:         {"policy", 0},
	OpActivate:       {"member-activate", 0},
	OpDeactivate:     {"member-deactivate", 0},
	OpErase:          {"erase", 0},
	OpRefusals:       {"refusals", 0},
	OpSession:        {"session", 0},
	OpRelease:        {"release", 0},
	OpReport:         {"report", 0},
	OpKeyBlock:       {"key-block", 0},
	OpKeyUnblock:     {"key-unblock", 0},
	OpACME:           {"acme", 0},
	OpIssuerRenew:    {"issuer-renew", 0},
	OpIssuerAdopt:    {"issuer-adopt", 0},
	OpRequest:        {"request", 1},
	OpDigest:         {"digest", 10},
	OpOpenPGP:        {"openpgp", 9},
	OpXML:            {"xml", 5},

	OpSeal:           {"seal", 11},
	OpDecrypt:        {"decrypt", 12},
	OpDigestBatch:    {"digest-batch", 10},
	OpTimestampBatch: {"timestamp-batch", 6},
	OpOCSPBatch:      {"ocsp-batch", 2},
	OpEnvelope:       {"envelope", 13},
}

const any = 255

func (o Op) String() string {
	if s, ok := ops[o]; ok {
		return s.name
	}
	return fmt.Sprintf("op %d", uint16(o))
}

// Known reports whether the table has the operation.
func (o Op) Known() bool { _, ok := ops[o]; return ok }

// SubjectSize returns how many bytes name the message of a use; 0 if intents of the operation list no uses.
func (o Op) SubjectSize() int {
	switch o {
	case OpSeal:
		return 16
	case OpDecrypt, OpDigestBatch, OpTimestampBatch, OpOCSPBatch, OpEnvelope:
		return 32
	}
	return 0
}

// Signs reports whether an operation uses a key: then it has an intent.
func (o Op) Signs() bool { return ops[o].purpose != 0 }

// Allows reports whether a key of a purpose may do the operation (P8). Other CAs certify keys for code, documents and
// time-stamps too, not only issuers.
func (o Op) Allows(purpose uint64) bool {
	p := ops[o].purpose
	if o == OpRequest && purpose >= 4 && purpose <= 6 {
		return true
	}
	return p == any && purpose != 0 || p != 0 && uint64(p) == purpose
}

// Tag names a field.
type Tag uint16

// optional is the first tag that may be skipped if it is unknown.
const optional Tag = 0x8000

// The tags.
const (
	TagRandom         Tag = 1
	TagMode           Tag = 2
	TagDomain         Tag = 3
	TagPrevious       Tag = 4
	TagCheckpointKeys Tag = 5
	TagRoster         Tag = 6
	TagActs           Tag = 7
	TagKey            Tag = 16
	TagPurpose        Tag = 17
	TagAlgorithm      Tag = 18
	TagTBSHash        Tag = 19
	TagTBSLength      Tag = 20
	TagIssuer         Tag = 21
	TagSerial         Tag = 22
	TagProfile        Tag = 23
	TagEvidence       Tag = 24
	TagRequester      Tag = 25
	TagGrant          Tag = 26
	TagMaxAttempts    Tag = 27
	TagNode           Tag = 28
	TagBuild          Tag = 29
	TagCRLNumber      Tag = 30
	TagThisUpdate     Tag = 31
	TagCovers         Tag = 32
	TagIntentHash     Tag = 48
	TagSignature      Tag = 49
	TagArtefact       Tag = 50
	TagAttempts       Tag = 51
	TagReason         Tag = 64
	TagKeyName        Tag = 65
	TagMember         Tag = 66
	TagSerialNumber   Tag = 67
	TagSPKI           Tag = 68
	TagSource         Tag = 69
	TagMechanism      Tag = 70
	TagCounts         Tag = 71
	TagRevokedAt      Tag = 72
	TagAttributes     Tag = 73
	TagSubject        Tag = 74
	TagProposal       Tag = 80
	TagProposalHash   Tag = 81
	TagOfficer        Tag = 82
	TagDecision       Tag = 83
	TagVote           Tag = 84
	TagVotes          Tag = 85
	TagOutcome        Tag = 86
	TagApprovers      Tag = 87
	TagEarlierRoster  Tag = 88
	TagState          Tag = 100
	TagAttestation    Tag = 101
	TagManifest       Tag = 102
	TagRecipient      Tag = 103
	TagWeak           Tag = 104
	TagCopies         Tag = 105
	TagFindings       Tag = 106
	TagWarrant        Tag = 107
	TagPredecessor    Tag = 108
	TagCount          Tag = 109
	TagNotAfter       Tag = 110
	TagKnown          Tag = 111
	TagCheckpoint     Tag = 112
	TagCommon         Tag = 113
	TagVersion        Tag = 125
	TagRoles          Tag = 126
	TagExpires        Tag = 127
	TagRole           Tag = 130
	TagPolicyKind     Tag = 131
	TagPolicyName     Tag = 132
	TagAddress        Tag = 120
	TagAsked          Tag = 121
	TagErased         Tag = 122
	TagSince          Tag = 123
	TagRefusal        Tag = 124
	TagShard          Tag = 140
	TagBaseNumber     Tag = 141
	TagBaseCovers     Tag = 142
	TagBlocked        Tag = 143
	TagCompromised    Tag = 158
	TagForeign        Tag = 155
	TagIssuerName     Tag = 156
	TagChain          Tag = 157
	TagBatch          Tag = 150
	TagUses           Tag = 33001
	TagCallers        Tag = 33002
	TagNotesRoot      Tag = 33003
	TagNotes          Tag = 33004
	TagResults        Tag = 33005
	TagWithheld       Tag = 33006
	TagNotesOf        Tag = 33007
	TagReplays        Tag = 33008
	TagTenantKey      Tag = 33020
	TagSSHSerial      Tag = 33030
	TagSSHKeyID       Tag = 33031
	TagSSHKey         Tag = 33032
	TagSSHCAs         Tag = 33033
	TagChecked        Tag = 33060
	TagApproval       Tag = 33061
	TagSignerReport   Tag = 33070
	TagListedUntil    Tag = 33050
	TagComment        Tag = 33051
)

// Committed reports whether a value is a commitment: H("commit", ledger_id ‖ op_id ‖ tag ‖ salt ‖ value).
func (t Tag) Committed() bool { return t == TagAddress || t == TagAsked || t == TagNotes }

// shape is what a value must look like.
type shape uint8

const (
	octets shape = iota // one or more bytes
	hash                // 32
	u8
	u64
	text   // UTF-8 in normal form C without controls
	serial // 1 to 20 bytes, the first is not 0
)

// shapes are the known tags.
var shapes = map[Tag]shape{
	TagRandom:         hash,
	TagMode:           u8,
	TagDomain:         text,
	TagPrevious:       octets,
	TagCheckpointKeys: octets,
	TagRoster:         hash,
	TagActs:           octets,
	TagKey:            hash,
	TagPurpose:        u8,
	TagAlgorithm:      octets,
	TagTBSHash:        hash,
	TagTBSLength:      u64,
	TagIssuer:         hash,
	TagSerial:         serial,
	TagProfile:        hash,
	TagEvidence:       hash,
	TagRequester:      text,
	TagGrant:          hash,
	TagMaxAttempts:    u8,
	TagNode:           text,
	TagBuild:          text,
	TagCRLNumber:      u64,
	TagThisUpdate:     u64,
	TagCovers:         u64,
	TagIntentHash:     hash,
	TagSignature:      hash,
	TagArtefact:       hash,
	TagAttempts:       octets,
	TagReason:         text,
	TagKeyName:        text,
	TagMember:         text,
	TagSerialNumber:   text,
	TagSPKI:           octets,
	TagSource:         text,
	TagMechanism:      text,
	TagCounts:         octets,
	TagRevokedAt:      u64,
	TagAttributes:     octets,
	TagSubject:        hash,
	TagProposal:       octets,
	TagProposalHash:   hash,
	TagOfficer:        hash,
	TagDecision:       u8,
	TagVote:           octets,
	TagVotes:          octets,
	TagOutcome:        text,
	TagState:          text,
	TagAttestation:    octets,
	TagManifest:       hash,
	TagRecipient:      text,
	TagWeak:           octets,
	TagCopies:         octets,
	TagFindings:       octets,
	TagWarrant:        octets,
	TagPredecessor:    octets,
	TagCount:          u64,
	TagNotAfter:       u64,
	TagKnown:          u64,
	TagCheckpoint:     octets,
	TagCommon:         u64,
	TagVersion:        u64,
	TagRoles:          octets,
	TagExpires:        u64,
	TagRole:           text,
	TagPolicyKind:     text,
	TagPolicyName:     text,
	TagAddress:        hash,
	TagAsked:          hash,
	TagErased:         octets,
	TagSince:          u64,
	TagRefusal:        text,
	TagShard:          u64,
	TagBaseNumber:     u64,
	TagBaseCovers:     u64,
	TagBlocked:        hash,
	TagCompromised:    u64,
	TagListedUntil:    u64,
	TagComment:        text,
	TagForeign:        hash,
	TagIssuerName:     text,
	TagChain:          hash,
	TagBatch:          u64,
	TagUses:           octets,
	TagCallers:        octets,
	TagNotesRoot:      hash,
	TagNotesOf:        u64,
	TagReplays:        u64,
	TagTenantKey:      text,
	TagSSHSerial:      text,
	TagSSHKeyID:       text,
	TagSSHKey:         text,
	TagSSHCAs:         octets,
	TagApprovers:      octets,
	TagEarlierRoster:  hash,
	TagChecked:        text,
	TagApproval:       octets,
	TagSignerReport:   octets,
	TagNotes:          hash,
	TagResults:        octets,
	TagWithheld:       octets,
}
