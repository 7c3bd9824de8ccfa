package check

import (
	"bytes"
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"encoding/json/v2"
	"errors"
	"fmt"
	"slices"
	"strings"

	"chancery/verifier/folder"
	"chancery/verifier/leaf"
)

// The decisions of an officer.
const (
	asks     = 0
	approves = 1
	rejects  = 2
)

// userLists are all user lists that were ever in force, by their digests.
type userLists struct {
	by  map[leaf.Hash]*userList
	all []*userList // oldest first
	why string      // why the user lists cannot be used; "" if they can
}

// userList says who may decide, and how many must approve.
type userList struct {
	folder.UserList
	digest leaf.Hash
	keys   map[leaf.Hash]key // by SPKI

	signedApproval folder.SignedApproval // from the previous officers; the first user list has none
	entry          uint64                // the entry that put the user list into force; 0: no entry of this audit log
}

// key is one of an officer's keys.
type key struct {
	officer string
	votes   bool
	cli     bool
	spki    []byte
}

// readUserLists takes the officers of the export if the digest of one user list appears in leaf 0. Otherwise it is only an
// error once a decision is to be checked.
func readUserLists(f *folder.Folder, g leaf.Leaf) (r userLists, err error) {
	file, err := f.UserLists()
	if errors.Is(err, folder.ErrMissing) {
		return userLists{why: "the export does not say who the officers are"}, nil
	} else if err != nil {
		return r, err
	}

	return newUserLists(file, g), nil
}

func newUserLists(file folder.UserLists, g leaf.Leaf) (r userLists) {
	r.by = map[leaf.Hash]*userList{}
	r.add(&userList{UserList: file.UserList})

	for _, c := range file.Changes {
		r.add(&userList{UserList: c.UserList, signedApproval: c.SignedApproval, entry: c.Leaf})
	}
	if want, _ := g.Hash(leaf.TagRoster); r.by[want] == nil {
		r.why = "the officers or the quorum in the export are not those that it names"
	}

	return r
}

func (r *userLists) add(one *userList) {
	one.digest, one.keys = digestOf(one.UserList), map[leaf.Hash]key{}
	names := map[string]bool{}
	put := func(k key) {
		h := leaf.Sum(k.spki)
		if _, twice := one.keys[h]; twice { // whose vote would it be?
			r.why = fmt.Sprintf("version %d of the list of users has a key of officer %.64q twice", one.Version, k.officer)
		}
		one.keys[h] = k
	}

	for _, o := range one.Officers {
		if names[o.Name] {
			r.why = fmt.Sprintf("version %d of the list of users has officer %.64q twice", one.Version, o.Name)
		}
		names[o.Name] = true

		// Crypto officers vote; all officers of version 0 are crypto officers.
		votes := one.Version == 0 || slices.Contains(o.Roles, folder.Role{Role: "crypto-officer"})
		if o.SPKI != nil {
			put(key{o.Name, votes, true, o.SPKI})
		}

		for _, k := range o.Passkeys {
			put(key{o.Name, votes, false, k.SPKI})
		}
	}

	if why := flaw(one.UserList); why != "" {
		r.why = fmt.Sprintf("version %d of the list of users %s", one.Version, why)
	}
	r.by[one.digest] = one
	r.all = append(r.all, one)
}

// maxQuorum bounds every quorum, in [2, 20] overall and [1, 20] for a group.
const maxQuorum = 20

// flaw reports why a user list is invalid even if its digest matches: the digest of version 0 covers only names, keys and the quorum, and
// every digest only 16 bits of a number.
func flaw(r folder.UserList) string {
	more := len(r.Groups) > 0 || r.CLI != 0 || r.RPID != "" || len(r.Origins) > 0
	for _, o := range r.Officers {
		more = more || len(o.Passkeys) > 0 || len(o.Roles) > 0
	}

	switch {
	case r.Version == 0 && more:
		return "has more than its digest covers"
	case r.Quorum < 2 || r.Quorum > maxQuorum:
		return fmt.Sprintf("lets %d officers decide", r.Quorum)
	case r.CLI < 0 || r.CLI > maxQuorum:
		return fmt.Sprintf("requires %d approvals by CLI keys", r.CLI)
	}

	for _, g := range r.Groups {
		members := slices.Compact(slices.Sorted(slices.Values(g.Members)))
		if g.Quorum < 1 || g.Quorum > maxQuorum || len(members) != len(g.Members) {
			return fmt.Sprintf("has a group %.64q of %d, or with a member twice", g.Name, g.Quorum)
		}
	}

	return ""
}

// digestOf is, for version 0, H("roster", quorum u16 ‖ (name, SPKI)*) in the order of the SPKIs; for other versions H("people", version u64
// ‖ quorum u16 ‖ cli u16 ‖ rp_id ‖ origins ‖ officers ‖ groups), these in the order of their names. Texts are prefixed with u32 lengths,
// lists with u16 counts.
func digestOf(r folder.UserList) leaf.Hash {
	var b []byte
	n := func(n int) { b = binary.BigEndian.AppendUint16(b, uint16(n)) }
	put := func(v ...[]byte) {
		for _, t := range v {
			b = append(binary.BigEndian.AppendUint32(b, uint32(len(t))), t...)
		}
	}

	officers, groups := slices.Clone(r.Officers), slices.Clone(r.Groups)
	if r.Version == 0 {
		slices.SortFunc(officers, func(a, b folder.Officer) int { return bytes.Compare(a.SPKI, b.SPKI) })
		n(r.Quorum)
		for _, o := range officers {
			put([]byte(o.Name), o.SPKI)
		}
		return leaf.Digest("roster", b)
	}

	slices.SortFunc(officers, func(a, b folder.Officer) int { return strings.Compare(a.Name, b.Name) })
	slices.SortFunc(groups, func(a, b folder.Group) int { return strings.Compare(a.Name, b.Name) })
	b = binary.BigEndian.AppendUint64(b, r.Version)
	n(r.Quorum)
	n(r.CLI)
	put([]byte(r.RPID))
	n(len(r.Origins))

	for _, o := range r.Origins {
		put([]byte(o))
	}

	n(len(officers))
	for _, o := range officers {
		put([]byte(o.Name), o.SPKI)
		n(len(o.Passkeys))
		for _, k := range o.Passkeys {
			put(k.ID, k.SPKI, []byte(k.Label))
		}
		n(len(o.Roles))
		for _, a := range o.Roles {
			put([]byte(a.Role), []byte(a.Issuer), []byte(a.Profile), []byte(a.Key))
		}
	}

	n(len(groups))
	for _, g := range groups {
		put([]byte(g.Name))
		n(g.Quorum)
		n(len(g.Members))
		for _, m := range g.Members {
			put([]byte(m))
		}
	}

	return leaf.Digest("people", b)
}

// signed reports whether the officer with this key signed a decision over a proposal
// (docs/reference/encodings.md, D), and may do so.
func (r *userList) signed(by leaf.Hash, decision byte, proposal, signature []byte) bool {
	k, ok := r.keys[by]
	if !ok || decision != asks && !k.votes {
		return false
	}

	d := leaf.Digest("approval", []byte{decision}, proposal)
	if !k.cli {
		return r.verifyAssertion(k.spki, d, signature) == nil
	}

	pub, err := x509.ParsePKIXPublicKey(k.spki)
	ec, ok := pub.(*ecdsa.PublicKey)
	sum := sha256.Sum256([]byte("chancery/approval/v1\n" + hex.EncodeToString(d[:]) + "\n"))
	return err == nil && ok && ecdsa.VerifyASN1(ec, sum[:], signature)
}

// maxAssertion is the maximum size of a passkey vote, in bytes.
const maxAssertion = 8 << 10

// verifyAssertion verifies what a passkey signed (W3C WebAuthn Level 3 §7.2): a list of
// authenticator data, client data and signature.
func (r *userList) verifyAssertion(spki []byte, challenge leaf.Hash, signature []byte) error {
	parts, err := leaf.List(signature)
	if err != nil || len(parts) != 3 || len(signature) > maxAssertion {
		return errors.New("it is not an assertion")
	}

	data, client, sig := parts[0], parts[1], parts[2]
	var says struct {
		Type        string `json:"type"`
		Challenge   string `json:"challenge"`
		Origin      string `json:"origin"`
		CrossOrigin bool   `json:"crossOrigin"`
	}
	if err := json.Unmarshal(client, &says); err != nil { // a JSON member that is listed twice is refused
		return err
	}

	rp := sha256.Sum256([]byte(r.RPID))
	const present, verified = 0x01, 0x04
	switch {
	case says.Type != "webauthn.get", says.CrossOrigin, says.Challenge != base64.RawURLEncoding.EncodeToString(challenge[:]):
		return errors.New("it answers a different challenge")
	case r.RPID == "", !slices.Contains(r.Origins, says.Origin), len(data) < 37, !bytes.Equal(data[:32], rp[:]):
		return errors.New("it was made for another origin or relying party")
	case data[32]&present == 0, data[32]&verified == 0:
		return errors.New("the user was not verified")
	}

	pub, err := x509.ParsePKIXPublicKey(spki)
	if err != nil {
		return err
	}

	inner := sha256.Sum256(client)
	message := slices.Concat(data, inner[:])
	sum := sha256.Sum256(message)

	good := false
	switch k := pub.(type) {
	case *ecdsa.PublicKey:
		good = k.Curve == elliptic.P256() && ecdsa.VerifyASN1(k, sum[:], sig)
	case ed25519.PublicKey:
		good = ed25519.Verify(k, message, sig)
	case *rsa.PublicKey:
		good = k.N.BitLen() >= 2048 && k.N.BitLen() <= 4096 && rsa.VerifyPKCS1v15(k, crypto.SHA256, sum[:], sig) == nil
	}

	if !good {
		return errors.New("the signature is wrong")
	}

	return nil
}

// isRequester reports whether a requester is this officer, or a service account of theirs: the requester has no vote.
func isRequester(requester, officer string) bool {
	if serviceAccount, ok := strings.CutPrefix(requester, "machine:"); ok {
		_, requester, _ = strings.Cut(serviceAccount, "/")
	}
	return requester == "officer:"+officer
}

// shortfall reports why approvals with these keys are insufficient, or "" if they suffice.
func (r *userList) shortfall(keys []leaf.Hash) string {
	names, cli := map[string]bool{}, map[string]bool{}
	for _, h := range keys {
		k := r.keys[h]
		names[k.officer] = true
		if k.cli {
			cli[k.officer] = true
		}
	}

	if len(names) < r.Quorum || len(names) == 0 {
		return fmt.Sprintf("%d approvals of %d", len(names), r.Quorum)
	}
	if len(cli) < r.CLI {
		return fmt.Sprintf("%d approvals by CLI keys of %d", len(cli), r.CLI)
	}

	for _, g := range r.Groups {
		n := 0
		for _, m := range g.Members {
			if names[m] {
				n++
			}
		}
		if n < g.Quorum {
			return fmt.Sprintf("%d approvals of %d in group %.64q", n, g.Quorum, g.Name)
		}
	}

	return ""
}

// checkSuccession checks that the officers of each user list approved the next user list, from one digest to another: in a predecessor's
// audit log, which is not available.
func (r userLists) checkSuccession(from, to, ledger leaf.Hash) error {
	at := slices.IndexFunc(r.all, func(x *userList) bool { return x.digest == from })
	if at < 0 {
		return errors.New("the export does not contain the officers of the predecessor")
	}

	for ; r.all[at].digest != to; at++ {
		if at+1 == len(r.all) {
			return errors.New("the officers of the predecessor did not approve these officers")
		}

		next := r.all[at+1]
		if err := r.checkApproved(next, r.all[at], ledger); err != nil {
			return err
		}
		if next.entry != 0 {
			return fmt.Errorf("version %d of the list of users came into force in this audit log, not before it", next.Version)
		}
	}

	return nil
}

// checkApproved checks that officers approved a user list to follow another user list, in an audit log.
func (r userLists) checkApproved(next, before *userList, ledger leaf.Hash) error {
	q, err := readRequest(next.signedApproval.Proposal)
	isChange := err == nil && q.ledger == ledger && q.action == "change-roster" && len(q.targets) == 1
	if !isChange || !slices.Contains(r.actsFor(next, before, q.userList), string(q.targets[0])) {
		return fmt.Errorf("version %d of the list of users was not approved after version %d", next.Version, before.Version)
	}
	return next.checkVotes(r.by[q.userList], q)
}

// checkVotes checks the signed approval of a user list against the officers whom its request names.
func (r *userList) checkVotes(before *userList, q request) error {
	var keys []leaf.Hash
	seen := map[string]bool{}
	for _, v := range r.signedApproval.Votes {
		by := leaf.Sum(v.SPKI)
		name := before.keys[by].officer
		if seen[name] || isRequester(q.requester, name) || !before.signed(by, approves, r.signedApproval.Proposal, v.Signature) {
			return fmt.Errorf("version %d of the list of users relies on an invalid vote", r.Version)
		}
		seen[name] = true
		keys = append(keys, by)
	}

	if why := before.shortfall(keys); why != "" {
		return fmt.Errorf("version %d of the list of users has only %s", r.Version, why)
	}

	return nil
}

func changeUserList(version uint64, before, after leaf.Hash) string {
	return fmt.Sprintf("change-roster %d %s %s", version, before, after)
}

// userListChange checks that the officers in force approved exactly this successor (P7).
func (v *verifier) userListChange(index uint64, l *leaf.Leaf) error {
	g, named := l.Hash(leaf.TagGrant)
	digest, says := l.Hash(leaf.TagRoster)
	version, counts := l.Uint(leaf.TagVersion)
	m := v.s.Grants[g]
	spend := func(text string) bool { return m.use(act{words: strings.Fields(text), once: true, whole: true}) }

	acts := []string{changeUserList(version, v.s.UserList, digest)}
	if asked, merged := l.Hash(leaf.TagEarlierRoster); merged {
		acts = v.userLists.actsFor(v.userLists.by[digest], v.userLists.by[v.s.UserList], asked)
	}

	switch {
	case !named || !says || !counts:
		return bad(index, "it changes the list of users without a grant, or without saying to what")
	case m == nil || m.Ended || !slices.ContainsFunc(acts, spend):
		return bad(index, "no officers approved this list of users as the successor of the one in force")
	}

	if v.userLists.why == "" {
		r := v.userLists.by[digest]
		if r == nil || r.entry != index || r.Version != version {
			return bad(index, "the export does not contain the list of users that it put into force")
		}
		if before := v.userLists.by[v.s.UserList]; before == nil || version != before.Version+1 {
			return bad(index, "version %d of the list of users does not follow version %d", version, version-1)
		}
	}

	v.s.UserList = digest
	return nil
}
