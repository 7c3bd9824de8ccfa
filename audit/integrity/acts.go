package integrity

import (
	"encoding/hex"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"chancery/audit"
)

// approval is what a grant allows, and how much of that has been used.
//
// An act is a line of words, as package admin writes it into the proposal that the officers sign. The first word says what is done and the
// next words to what, as in "generate-key NAME PURPOSE …".
type approval struct {
	acts  []string
	used  map[string]bool // the acts that can be carried out only once, and have been
	ended bool            // the grant's result is recorded, so it allows nothing more
}

func newApproval(list []byte) *approval {
	m := &approval{used: map[string]bool{}}
	items, _ := audit.ParseList(list) // a list that cannot be read allows nothing
	for _, b := range items {
		m.acts = append(m.acts, string(b))
	}
	return m
}

// spend uses up an act, and reports whether the grant had exactly this act left.
func (m *approval) spend(act string) bool {
	if m.used[act] || !slices.Contains(m.acts, act) {
		return false
	}
	m.used[act] = true
	return true
}

// userListChangeFrom returns the act that changes the user list with a digest, or "".
func (m *approval) userListChangeFrom(before [32]byte) string {
	for _, act := range m.acts {
		words := strings.Fields(act)
		if len(words) == 4 && words[0] == "change-roster" && words[2] == hex.EncodeToString(before[:]) {
			return act
		}
	}
	return ""
}

// actMatch says how the words from an entry are matched with the acts of a grant.
type actMatch struct {
	exact bool // the act must have no further words
	once  bool // the act must be unused, and is used up
}

// find reports whether the grant has an act that begins with these words. It quotes the words in place.
func (m *approval) find(how actMatch, words []string) bool {
	for i, w := range words {
		words[i] = actWord(w)
	}

	want := strings.Join(words, " ")
	i := slices.IndexFunc(m.acts, func(act string) bool {
		if how.once && m.used[act] {
			return false
		}
		hasMoreWords := !how.exact && strings.HasPrefix(act, want+" ")
		return act == want || hasMoreWords
	})
	if i >= 0 && how.once {
		m.used[m.acts[i]] = true
	}

	return i >= 0
}

// allows reports whether an event carries out an act of the grant, and uses the act up if it counts only once. Details that entries lack,
// such as the HSMs that get a new key, are not compared: they are the further words of an act.
//
// For a renewal of service accounts, the verifiers check how many accounts the officers approved, but not which accounts or for how long.
func (m *approval) allows(l audit.Leaf) bool {
	if m.ended {
		return false
	}

	text := func(t audit.Tag) string { b, _ := l.Get(t); return string(b) }
	key, _ := l.Hash(audit.TagKey)
	purpose, _ := l.Uint(audit.TagPurpose)
	name := text(audit.TagKeyName)
	hsm := text(audit.TagMember)
	serial := text(audit.TagSerialNumber)
	recipient := text(audit.TagRecipient)
	state := text(audit.TagState)
	hash := hex.EncodeToString(key[:])
	purposeName := audit.Purpose(purpose).String()

	has := func(words ...string) bool { return m.find(actMatch{}, words) }
	spend := func(words ...string) bool { return m.find(actMatch{once: true}, words) }
	spendExactly := func(words ...string) bool { return m.find(actMatch{exact: true, once: true}, words) }
	createsKey := func() bool { return has("generate-key", name) || has("import-key", name) }

	// This act is matched exactly, because adding an HSM with a role is a different act.
	joins := []string{"add-member", hsm, serial}
	if role := text(audit.TagRole); role != "" {
		joins = append(joins, role)
	}

	switch l.Op {
	case audit.OpKeyGenerate:
		return spend("generate-key", name, purposeName)
	case audit.OpKeyAdopt:
		return spend("adopt-key", name, purposeName)
	case audit.OpKeyImport:
		return spend("import-key", name, purposeName)

	case audit.OpKeyReplicate:
		// A key is copied when it is new, when an HSM has lost it, and when an HSM joins.
		if createsKey() {
			return true
		}
		return has("repair-key", name, hsm) || m.find(actMatch{exact: true}, joins)

	case audit.OpKeyExport:
		return spend("export-key", name, hash, recipient)
	case audit.OpKeyDestroy:
		return has("destroy-key", name, hash)
	case audit.OpHSMAdd:
		return spendExactly(joins...)

	case audit.OpHSMState:
		switch state {
		case "removed":
			return has("remove-member", hsm, serial)
		case "retired":
			return has("retire-cluster")
		}

	case audit.OpBackup:
		switch _, wrapsKey := l.Get(audit.TagKey); {
		case state == "designated":
			return spend("backup-recipient", recipient, serial)
		case state == "removed":
			return spend("remove-backup-recipient", recipient, serial)
		case wrapsKey:
			return has("backup", recipient, serial) || createsKey()
		}

	case audit.OpPolicy:
		digest, _ := l.Hash(audit.TagSubject)
		return spendExactly("policy", text(audit.TagPolicyKind), text(audit.TagPolicyName), state, hex.EncodeToString(digest[:]))

	case audit.OpIssuerAdopt:
		issuer, _ := l.Hash(audit.TagIssuer)
		cert, _ := l.Hash(audit.TagArtefact)
		number, _ := l.Uint(audit.TagCRLNumber)
		return spendExactly("adopt-issuer", text(audit.TagIssuerName), hex.EncodeToString(issuer[:]), hex.EncodeToString(cert[:]),
			strconv.FormatUint(number, 10))

	case audit.OpIssuerRenew:
		issuer, _ := l.Hash(audit.TagIssuer)
		cert, _ := l.Hash(audit.TagArtefact)
		return spendExactly("renew-issuer", text(audit.TagIssuerName), hex.EncodeToString(issuer[:]), hex.EncodeToString(cert[:]))

	case audit.OpServiceAccount:
		// The entry names the service account only by a digest, so just the number of renewals is compared.
		return spend("renew-machine")

	case audit.OpRecovery:
		return has("recover-ledger")

	case audit.OpRevoke:
		// Only a recovery may revoke a serial number as lost.
		switch {
		case has("recover-ledger"):
			return true
		case state == stateLost:
			return false
		case has("restore"), has("revoke-certificates"):
			return true
		}
		return spend("revoke-issuer")

	case audit.OpRestore:
		manifest, _ := l.Hash(audit.TagManifest)
		return has("restore", hex.EncodeToString(manifest[:]))
	}

	// What remains needs no grant, so it may name any grant that has not ended.
	return true
}

// actWord quotes a word as admin does in acts.
func actWord(w string) string {
	if w == "" || strings.ContainsFunc(w, func(r rune) bool { return r <= ' ' || r == '"' || r == 0x7f }) {
		return fmt.Sprintf("%q", w)
	}
	return w
}

// signsCACertificate reports whether an act allows signing the certificate of a CA.
func signsCACertificate(act string) bool {
	return slices.ContainsFunc([]string{"sign-root ", "sign-ca ", "cross-sign "}, func(verb string) bool {
		return strings.HasPrefix(act, verb)
	})
}

// checkCAGrant checks that the intent for a CA certificate names a grant with such an act (P7: sensitive operations need several officers).
func (a *approvals) checkCAGrant(index uint64, intent audit.Leaf) error {
	g, ok := intent.Hash(audit.TagGrant)
	m := a.grants[g]
	hasGrant := ok && m != nil
	if !hasGrant || !slices.ContainsFunc(m.acts, signsCACertificate) {
		return violate(index, "it signs the certificate of a CA without a grant for that")
	}
	return nil
}
