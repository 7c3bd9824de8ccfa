package verify

import (
	"encoding/hex"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"chancery/audit"
)

// mandate is what a grant allows, and how much of it was used.
type mandate struct {
	acts  []string
	used  map[string]bool // acts that count once: key generations, adoptions, imports, members that join
	ended bool            // its outcome is recorded
}

func newMandate(list []byte) *mandate {
	m := &mandate{used: map[string]bool{}}
	items, _ := audit.ParseList(list) // a list that cannot be read allows nothing
	for _, b := range items {
		m.acts = append(m.acts, string(b))
	}
	return m
}

// spend uses up the act that matches exactly.
func (m *mandate) spend(act string) bool {
	if m.used[act] || !slices.Contains(m.acts, act) {
		return false
	}
	m.used[act] = true
	return true
}

// allows reports whether an event is about an act of the grant. The acts are those of admin: words, the first says what is
// done, the next to whom. Details that leaves lack, such as a key's members, are not compared.
func (m *mandate) allows(l audit.Leaf) bool {
	if m.ended {
		return false
	}

	text := func(t audit.Tag) string { b, _ := l.Get(t); return string(b) }
	key, _ := l.Hash(audit.TagKey)
	purpose, _ := l.Uint(audit.TagPurpose)
	name, member, serial, hash := text(audit.TagKeyName), text(audit.TagMember), text(audit.TagSerialNumber), hex.EncodeToString(key[:])
	recipient, state := text(audit.TagRecipient), text(audit.TagState)

	find := func(once, whole bool, words []string) bool {
		for i, w := range words {
			words[i] = actWord(w)
		}

		want := strings.Join(words, " ")
		i := slices.IndexFunc(m.acts, func(act string) bool {
			return (act == want || !whole && strings.HasPrefix(act, want+" ")) && !(once && m.used[act])
		})
		if i >= 0 && once {
			m.used[m.acts[i]] = true
		}

		return i >= 0
	}

	has := func(once bool, words ...string) bool { return find(once, false, words) }
	p := audit.Purpose(purpose).String()
	joins := []string{"add-member", member, serial} // nothing may follow: the act of a member with a role is a different one
	if role := text(audit.TagRole); l.Op == audit.OpMemberAdd && role != "" {
		joins = append(joins, role)
	}

	switch l.Op {
	case audit.OpKeyGenerate:
		return has(true, "generate-key", name, p)
	case audit.OpKeyAdopt:
		return has(true, "adopt-key", name, p)
	case audit.OpKeyImport:
		return has(true, "import-key", name, p)
	case audit.OpKeyReplicate:
		return has(false, "generate-key", name) || has(false, "import-key", name) || has(false, "repair-key", name, member) ||
			find(false, true, joins)
	case audit.OpKeyExport:
		return has(true, "export-key", name, hash, recipient)
	case audit.OpKeyDestroy:
		return has(false, "destroy-key", name, hash)
	case audit.OpMemberAdd:
		return find(true, true, joins)
	case audit.OpMemberState:
		switch state {
		case "removed":
			return has(false, "remove-member", member, serial)
		case "retired":
			return has(false, "retire-cluster")
		}
	case audit.OpBackup:
		switch _, named := l.Get(audit.TagKey); {
		case state == "designated":
			return has(true, "backup-recipient", recipient, serial)
		case state == "removed":
			return has(true, "remove-backup-recipient", recipient, serial)
		case named:
			return has(false, "backup", recipient, serial) || has(false, "generate-key", name) || has(false, "import-key", name)
		}
	case audit.OpPolicy:
		digest, _ := l.Hash(audit.TagSubject)
		return find(true, true,
			[]string{"policy", text(audit.TagPolicyKind), text(audit.TagPolicyName), state, hex.EncodeToString(digest[:])})
	case audit.OpIssuerAdopt:
		issuer, _ := l.Hash(audit.TagIssuer)
		cert, _ := l.Hash(audit.TagArtefact)
		number, _ := l.Uint(audit.TagCRLNumber)
		return find(true, true, []string{
			"adopt-issuer", text(audit.TagIssuerName), hex.EncodeToString(issuer[:]), hex.EncodeToString(cert[:]),
			strconv.FormatUint(number, 10),
		})
	case audit.OpIssuerRenew:
		issuer, _ := l.Hash(audit.TagIssuer)
		cert, _ := l.Hash(audit.TagArtefact)
		return find(true, true,
			[]string{"renew-issuer", text(audit.TagIssuerName), hex.EncodeToString(issuer[:]), hex.EncodeToString(cert[:])})
	case audit.OpMachine: // its entry names the machine by a digest, so only their number is compared
		return has(true, "renew-machine")
	case audit.OpRecovery:
		return has(false, "recover-ledger")
	case audit.OpRevoke:
		return has(false, "recover-ledger") ||
			state != stateLost && (has(false, "restore") || has(false, "revoke-certificates") || has(true, "revoke-issuer"))
	case audit.OpRestore:
		manifest, _ := l.Hash(audit.TagManifest)
		return has(false, "restore", hex.EncodeToString(manifest[:]))
	}

	return true
}

// actWord quotes a word as admin does in acts.
func actWord(w string) string {
	if w == "" || strings.ContainsFunc(w, func(r rune) bool { return r <= ' ' || r == '"' || r == 0x7f }) {
		return fmt.Sprintf("%q", w)
	}
	return w
}

// signsCA requires a grant for the certificate of a CA (P7).
func (a *approvals) signsCA(index uint64, intent audit.Leaf) error {
	g, ok := intent.Hash(audit.TagGrant)
	m := a.grants[g]
	if !ok || m == nil || !slices.ContainsFunc(m.acts, func(act string) bool {
		return strings.HasPrefix(act, "sign-root ") || strings.HasPrefix(act, "sign-ca ") || strings.HasPrefix(act, "cross-sign ")
	}) {
		return violate(index, "it signs the certificate of a CA without a grant for that")
	}
	return nil
}
