package main

import (
	"regexp"
	"strings"
)

// trees are the top-level folders that can be mutated.
var trees = []string{"hsmstore", "ca", "dbstore", "audit", "admin", "api/rbac", "acme", "signing", "formats", "kms", "sshca", "enrol"}

// core is where the sample is drawn by default: the trusted core and its database.
var core = []string{"hsmstore", "ca", "dbstore", "audit", "admin"}

// errorName matches the names of variables, fields and methods that hold or return an error.
var errorName = regexp.MustCompile(`^err$|Err$`)

// keptCall matches the calls that are never dropped. Logs and failpoints change no result. Without a Lock or an Unlock any test
// crashes or hangs, which would flatter the score. Without a panic a function may not compile.
var keptCall = regexp.MustCompile(`(?i:log|logger)(\(\))?\.(Debug|Info|Warn|Error)(Context)?$|Failpoint$|\.R?(Lock|Unlock)$|^panic$`)

// denials are the names of the codes and errors that deny access, or reject a key, certificate or signature. Those for malformed
// input, invalid configuration, missing items and outages are not among them.
var denials = strings.Fields(`
	AgainstPolicy BadCiphertext BadCSR BadName BadPublicKey BadValidity Denied IssuerUnavailable KeyDisabled NeedsApproval NeedsVotes
	NotAllowed QuotaSpent VoteRefused WrongKey WrongState WrongUsage

	AccountDoesNotExist BadAttestationStatement BadNonce BadSignatureAlgorithm RejectedIdentifier StatusForbidden Unauthorized

	Denial ErrAccessEnded ErrExceeded ErrNotGranted ErrUnknownServiceAccount TokenErrorf
	ErrAltered ErrTampered Violation
	ErrKeyBlocked ErrOtherFile ErrSignedByOther ErrSpent ErrUntrusted
	ErrForeign ErrKeyStopped ErrOtherMessage ErrQuota ErrRate ErrRefused ErrReused ErrUnwitnessed ErrUsed ErrWeak errBadSig
	ExitForeign ExitGrant
`)

// gatekeepers are the folders and files that exist to accept or reject. They refuse with plain errors, so each new error counts.
var gatekeepers = strings.Fields(`
	acme/attest admin/signlimit admin/quorum/passkey.go admin/quorum/vote.go admin/quorum/signedapproval.go audit/cosign enrol/namerules
	hsmstore/protocol/keyuse hsmstore/protocol/witnessed formats/trust
`)

var (
	// verification matches the functions that verify a signature or compare a secret. Each new error in one of ours counts too.
	verification = regexp.MustCompile(`^([vV]erify|CheckSignature|ConstantTimeCompare$|CheckRecord$|CheckTree$)`)

	// invalidity matches the names that say that a credential is no longer valid.
	invalidity = regexp.MustCompile(`(?i)^(is)?(revoked|blocked|disabled|expire[sd])$`)

	// checker matches the names of functions whose job is to refuse. A call of one is a check too, if the function has checks.
	checker = regexp.MustCompile(`(?i)^(check|refuse|verify|allow|authori[sz]e|admit|may|permit|require|spend)`)
)
