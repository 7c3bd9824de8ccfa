package check

import (
	"slices"
	"strconv"
	"strings"

	"chancery/verifier/leaf"
)

// approval is what a grant allows, and how much of it was used.
type approval struct {
	Acts  []string     `json:"acts"`
	Used  map[int]bool `json:"used,omitempty"` // by index in Acts: the acts that count once
	Ended bool         `json:"ended,omitempty"`
}

func newApproval(acts [][]byte) *approval {
	m := &approval{Used: map[int]bool{}}
	for _, a := range acts {
		m.Acts = append(m.Acts, string(a))
	}
	return m
}

// checkGrant requires the grant that an entry names to have been made earlier, for exactly that act, and not to be used up (P7); needs: the
// entry must name a grant.
func (s *State) checkGrant(index uint64, l *leaf.Leaf, needs bool) error {
	g, named := l.Hash(leaf.TagGrant)
	m := s.Grants[g]
	if err := checkRelease(index, l, m); err != nil {
		return err
	}

	switch {
	case !named && needs:
		return bad(index, "%s was done without a grant", l.Op)
	case !named:
	case m == nil:
		return bad(index, "the grant %x that it names was never made", g[:8])
	case l.Kind == leaf.Event && !m.allow(l):
		return bad(index, "the grant %x that it names is for something else, or is used up", g[:8])
	}

	return nil
}

// exceedsGenesis reports whether an entry wraps a key under the grant of leaf 0, to a token that leaf 0 does not designate. Nobody voted
// for that grant, and it never expires.
func (v *verifier) exceedsGenesis(l *leaf.Leaf) bool {
	grant, _ := l.Hash(leaf.TagGrant)
	m := v.s.Grants[grant]
	if grant != v.genesisGrant || m == nil {
		return false
	}
	return !m.use(act{words: []string{"backup-recipient", l.Text(leaf.TagRecipient), l.Text(leaf.TagSerialNumber)}})
}

// act is what an entry does in the words of the acts that officers sign: the first word says what is done, the other words to whom. The
// rest of an act, which entries do not repeat, is not compared.
type act struct {
	words []string
	once  bool // a grant allows it only once
	whole bool // nothing may follow the words
}

// actsOf lists the acts of which one has to appear in the grant; none: the grant need not name what the entry does.
func actsOf(l *leaf.Leaf) []act {
	name, member, serial := l.Text(leaf.TagKeyName), l.Text(leaf.TagMember), l.Text(leaf.TagSerialNumber)
	recipient, state := l.Text(leaf.TagRecipient), l.Text(leaf.TagState)
	purpose := ""
	if n, _ := l.Uint(leaf.TagPurpose); n < uint64(len(purposes)) {
		purpose = purposes[n]
	}

	key, named := l.Hash(leaf.TagKey)
	manifest, _ := l.Hash(leaf.TagManifest)
	once := func(words ...string) act { return act{words: words, once: true} }
	any := func(words ...string) act { return act{words: words} }

	// with a role joining is a different act
	joins := act{words: []string{"add-member", member, serial}, once: l.Op == leaf.OpHSMAdd, whole: true}
	if role := l.Text(leaf.TagRole); role != "" {
		joins.words = append(joins.words, role)
	}

	switch l.Op {
	case leaf.OpKeyGenerate:
		return []act{once("generate-key", name, purpose)}
	case leaf.OpKeyAdopt:
		return []act{once("adopt-key", name, purpose)}
	case leaf.OpKeyImport:
		return []act{once("import-key", name, purpose)}
	case leaf.OpKeyReplicate:
		return []act{any("generate-key", name), any("import-key", name), any("repair-key", name, member), joins}
	case leaf.OpKeyExport:
		return []act{once("export-key", name, key.String(), recipient)}
	case leaf.OpKeyDestroy:
		return []act{any("destroy-key", name, key.String())}
	case leaf.OpHSMAdd:
		return []act{joins}
	case leaf.OpPolicy:
		digest, _ := l.Hash(leaf.TagSubject)
		return []act{
			{
				words: []string{"policy", l.Text(leaf.TagPolicyKind), l.Text(leaf.TagPolicyName), state, digest.String()},
				once:  true,
				whole: true,
			},
		}
	case leaf.OpRestore:
		return []act{any("restore", manifest.String())}
	case leaf.OpIssuerAdopt:
		issuer, _ := l.Hash(leaf.TagIssuer)
		cert, _ := l.Hash(leaf.TagArtefact)
		number, _ := l.Uint(leaf.TagCRLNumber)
		return []act{
			{
				words: []string{"adopt-issuer", l.Text(leaf.TagIssuerName), issuer.String(), cert.String(), strconv.FormatUint(number, 10)},
				once:  true,
				whole: true,
			},
		}
	case leaf.OpIssuerRenew:
		issuer, _ := l.Hash(leaf.TagIssuer)
		cert, _ := l.Hash(leaf.TagArtefact)
		return []act{{words: []string{"renew-issuer", l.Text(leaf.TagIssuerName), issuer.String(), cert.String()}, once: true, whole: true}}
	case leaf.OpServiceAccount: // its entry names the service account by a digest, so only the number of such entries is compared
		return []act{once("renew-machine")}
	case leaf.OpRecovery:
		return []act{any("recover-ledger")}
	case leaf.OpRevoke:
		if state == stateLost {
			return []act{any("recover-ledger")}
		}
		return []act{any("recover-ledger"), any("restore"), any("revoke-certificates"), once("revoke-issuer")}
	case leaf.OpHSMState:
		switch state {
		case "removed":
			return []act{any("remove-member", member, serial)}
		case "retired":
			return []act{any("retire-cluster")}
		}
	case leaf.OpBackup:
		switch {
		case state == "designated":
			return []act{once("backup-recipient", recipient, serial)}
		case state == "removed":
			return []act{once("remove-backup-recipient", recipient, serial)}
		case named:
			return []act{any("backup", recipient, serial), any("generate-key", name), any("import-key", name)}
		}
	}

	return nil
}

// purposes are the names of keys' purposes in acts.
var purposes = [...]string{
	"", "issuer", "ocsp", "checkpoint", "code", "document", "timestamp", "probe", "secret", "openpgp", "digest", "sealing", "decrypt",
	"envelope", "ssh-user", "ssh-host",
}

// allow reports whether the grant is for what an entry does, and uses it.
func (m *approval) allow(l *leaf.Leaf) bool {
	if m.Ended {
		return false
	}
	wanted := actsOf(l)
	if slices.ContainsFunc(wanted, m.use) {
		return true
	}
	return wanted == nil
}

func (m *approval) use(a act) bool {
	for i, w := range a.words {
		a.words[i] = word(w)
	}

	want := strings.Join(a.words, " ")
	for i, have := range m.Acts {
		if (have == want || !a.whole && strings.HasPrefix(have, want+" ")) && !(a.once && m.Used[i]) {
			if a.once {
				m.Used[i] = true
			}
			return true
		}
	}

	return false
}

// word quotes what would not be one word of an act.
func word(w string) string {
	if w == "" || strings.ContainsFunc(w, func(r rune) bool { return r <= ' ' || r == '"' || r == 0x7f }) {
		return strconv.Quote(w)
	}
	return w
}

// signsCA reports whether the grant is for the certificate of a CA. Entries do not have the
// names that the act has.
func (m *approval) signsCA() bool {
	return m != nil && slices.ContainsFunc(m.Acts, func(a string) bool {
		return strings.HasPrefix(a, "sign-root ") || strings.HasPrefix(a, "sign-ca ") || strings.HasPrefix(a, "cross-sign ")
	})
}
