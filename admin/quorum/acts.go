package quorum

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// An act is one line of text that names one operation and all that matters about it. It is recorded in the audit log (entry 0, TagActs;
// proposals), so the words below never change. Hashes are written as 64 hex digits.

// GenerateKeyAct allows the generation of one key, its copies and its proofs. purpose is the text of an audit.Purpose, algorithm a name
// such as "P-256" or "RSA-3072". subject is the issuer Name (DER) that an issuer key is bound to forever, else nil: it appears in the act
// as its SHA-256. members names the HSMs that are to hold the key, in any order; none means every HSM.
func GenerateKeyAct(name, purpose, algorithm string, subject []byte, members ...string) string {
	words := append([]string{"generate-key", name, purpose, algorithm}, subjectHash(subject)...)
	if len(members) > 0 {
		words = append(words, "on", memberList(members))
	}
	return Act(words...)
}

// AdoptKeyAct allows a key that an HSM already holds to be adopted into the cluster as it is. spkiHash is the SHA-256 of its SPKI DER, weak
// names the attributes that are accepted although they are weaker than our own keys', such as "DECRYPT=true", in any order; the rest is as
// for [GenerateKeyAct].
func AdoptKeyAct(name, purpose, algorithm string, subject []byte, spkiHash [32]byte, weak ...string) string {
	words := append([]string{"adopt-key", name, purpose, algorithm, HexHash(spkiHash)}, subjectHash(subject)...)
	if len(weak) > 0 {
		words = append(words, "accepting", memberList(weak))
	}
	return Act(words...)
}

// ImportKeyAct allows a key that comes from outside the cluster to be unwrapped into it. The arguments are as for [AdoptKeyAct].
func ImportKeyAct(name, purpose, algorithm string, subject []byte, spkiHash [32]byte) string {
	return Act(append([]string{"import-key", name, purpose, algorithm, HexHash(spkiHash)}, subjectHash(subject)...)...)
}

// DestroyKeyAct allows the destruction of every copy of one key. spkiHash is the SHA-256 of its SPKI DER, so that a later key
// of that name is safe.
func DestroyKeyAct(name string, spkiHash [32]byte) string {
	return Act("destroy-key", name, HexHash(spkiHash))
}

// RepairKeyAct allows a key to be copied again to an HSM that lost it.
func RepairKeyAct(name, member string) string { return Act("repair-key", name, member) }

// SignRootAct allows the self-signed certificate of one root.
func SignRootAct(name string) string { return Act("sign-root", name) }

// SignCAAct allows the certificate of one subordinate CA.
func SignCAAct(issuer, name string) string { return Act("sign-ca", issuer, name) }

// CrossSignAct allows issuer by to sign one more certificate for the name and key of issuer of.
func CrossSignAct(by, of string) string { return Act("cross-sign", by, of) }

// RevokeIssuerAct allows the certificate of an issuer to be revoked, for a CRLReason.
func RevokeIssuerAct(name, cause string) string { return Act("revoke-issuer", name, cause) }

// RevokeManyAct allows many certificates to be revoked, for a CRLReason. digest identifies them.
func RevokeManyAct(number int, digest [32]byte, cause string) string {
	return Act("revoke-certificates", strconv.Itoa(number), HexHash(digest), cause)
}

// AdoptIssuerAct allows an issuer of another CA to continue here, or an issuer whose certificate another CA signed: by the SHA-256 of its
// SPKI and of its certificate, DER. Its CRLs continue above number.
func AdoptIssuerAct(name string, spki, certificate [32]byte, number uint64) string {
	return Act("adopt-issuer", name, HexHash(spki), HexHash(certificate), strconv.FormatUint(number, 10))
}

// RenewIssuerAct allows an issuer that another CA has signed to get a new certificate from elsewhere for its key. The hashes are as for
// [AdoptIssuerAct].
func RenewIssuerAct(name string, spki, certificate [32]byte) string {
	return Act("renew-issuer", name, HexHash(spki), HexHash(certificate))
}

// RenewServiceAccountAct extends the access of a service account until a time.
func RenewServiceAccountAct(id, name string, until time.Time) string {
	return Act("renew-machine", id, name, until.UTC().Format(time.RFC3339))
}

// SignFileAct allows one signature by a key that requires officers' approval. artefact is the SHA-256 of the file as the
// requester states it, order the digest of the whole request.
func SignFileAct(key, format string, artefact, order [32]byte) string {
	return Act("sign-file", key, format, HexHash(artefact), HexHash(order))
}

// AddHSMAct allows one HSM to join the cluster with one token. serial is the token's serial number (PKCS#11 CK_TOKEN_INFO), role is what
// the token is for, "" for all keys.
func AddHSMAct(name, serial, role string) string {
	if role == "" {
		return Act("add-member", name, serial)
	}
	return Act("add-member", name, serial, role)
}

// RemoveHSMAct allows one HSM to leave the cluster; name and serial are as for [AddHSMAct].
func RemoveHSMAct(name, serial string) string { return Act("remove-member", name, serial) }

// RotateSOPINAct allows an HSM's SO PIN to be changed to a PIN that threshold of the officers hold in shares.
func RotateSOPINAct(member string, threshold int) string {
	return Act("rotate-so-pin", member, strconv.Itoa(threshold))
}

// BackupRecipientAct allows a token to receive backups. serial is its serial number
// (PKCS#11 CK_TOKEN_INFO).
func BackupRecipientAct(name, serial string) string { return Act("backup-recipient", name, serial) }

// RemoveRecipientAct removes a backup recipient: new keys are no longer wrapped to its token.
func RemoveRecipientAct(name, serial string) string {
	return Act("remove-backup-recipient", name, serial)
}

// BackupAct allows the keys of the cluster to be wrapped to a recipient, the token of
// that serial number.
func BackupAct(recipient, serial string) string { return Act("backup", recipient, serial) }

// RestoreAct allows the keys of one backup to be restored. manifestHash is the
// SHA-256 of the backup's manifest.
func RestoreAct(manifestHash [32]byte) string { return Act("restore", HexHash(manifestHash)) }

// UnlockBackupAct allows the backup of an offline key to be unlocked, for an offline HSM that joins. key is the SHA-256 of its SPKI, and
// shares is the hash of the backup's set of shares, both in hex.
func UnlockBackupAct(name, key, shares string) string { return Act("unlock-backup", name, key, shares) }

// RecoverAct lets the audit log continue from a database that lost its newest entries: size entries are left, whose tree has this root;
// entries from common on and up to known had different content and are given up.
func RecoverAct(size uint64, root [32]byte, common, known uint64) string {
	return Act(recoverAction, strconv.FormatUint(size, 10), HexHash(root), strconv.FormatUint(common, 10), strconv.FormatUint(known, 10))
}

// ReplaceAct lets a checkpoint key (SPKI DER) continue an audit log whose HSMs are lost, after size entries whose tree has this root.
func ReplaceAct(size uint64, root [32]byte, key []byte) string {
	return Act("replace-hsms", strconv.FormatUint(size, 10), HexHash(root), HexHash(sha256.Sum256(key)))
}

// ChangeUserListAct lets a user list, identified by its version and [UserList.Digest], replace the user list whose digest is before.
func ChangeUserListAct(version uint64, before, after [32]byte) string {
	return Act("change-roster", strconv.FormatUint(version, 10), HexHash(before), HexHash(after))
}

// ChangePolicyAct allows one document to come into force (state active), or to leave it (state retired). digest comes from
// package policy and identifies the document's exact text.
func ChangePolicyAct(kind, name, state string, digest [32]byte) string {
	return Act("policy", kind, name, state, HexHash(digest))
}

// RetireAct retires every key of a cluster, because another cluster continues with them.
func RetireAct() string { return Act("retire-cluster") }

// SetSigningLimitsAct brings the signing limits in the terms of its request into force.
func SetSigningLimitsAct() string { return Act("set-ceilings") }

// FirstSigningLimitsAct is how entry 0 names the signing limits with which its audit log begins, by their digest.
func FirstSigningLimitsAct(digest string) string { return Act("first-ceilings", digest) }

// FirstSigningLimitsIn returns the digest in a [FirstSigningLimitsAct], and false for any other act.
func FirstSigningLimitsIn(act string) (digest string, ok bool) {
	return strings.CutPrefix(act, "first-ceilings ")
}

// HexHash writes a SHA-256 hash as parameters and acts have it.
func HexHash(h [32]byte) string { return fmt.Sprintf("%x", h) }

// ParseHash reads a SHA-256 hash as parameters and acts write it, in 64 hex digits.
func ParseHash(text string) (hash [32]byte, ok bool) {
	b, err := hex.DecodeString(text)
	if err != nil {
		return hash, false
	}
	if len(b) != len(hash) {
		return hash, false
	}
	return [32]byte(b), true
}

// subjectHash returns the word for an issuer Name, if there is one.
func subjectHash(subject []byte) []string {
	if len(subject) == 0 {
		return nil
	}
	return []string{HexHash(sha256.Sum256(subject))}
}

// memberList is one word for a set of HSMs; a comma inside a name is quoted.
func memberList(members []string) string {
	names := slices.Clone(members)
	for i, m := range names {
		if m == "" || strings.ContainsAny(m, `,"`) {
			names[i] = fmt.Sprintf("%q", m)
		}
	}
	slices.Sort(names)
	return strings.Join(slices.Compact(names), ",")
}

// Act joins words with spaces; a space inside a word would let one act pass for another, so it is quoted.
func Act(words ...string) string {
	for i, w := range words {
		if w == "" || strings.ContainsFunc(w, needsQuotes) {
			words[i] = fmt.Sprintf("%q", w)
		}
	}
	return strings.Join(words, " ")
}

// needsQuotes reports whether a character is a space, a control character of ASCII, or a quotation mark.
func needsQuotes(r rune) bool { return r <= ' ' || r == '"' || r == 0x7f }

// ExportKeyAct allows one key to be wrapped to one public key. Both are named by the SHA-256 of their SPKI DER.
func ExportKeyAct(name string, key, wrappingKey [32]byte, mechanism string) string {
	return Act("export-key", name, HexHash(key), HexHash(wrappingKey), mechanism)
}
