package main_test

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/audit/integrity"
	"chancery/test/kit/mask"
	"chancery/test/kit/program"
)

// replacing says how a replacement of lost HSMs differs from a right one.
type replacing struct {
	proposal  func(p *quorum.Proposal)
	votes     []int // officers; nil: two
	strangers bool  // sign, and are shown as the officers
	otherKey  bool  // the entry names a key that the officers did not see
	otherTree bool
}

// replace appends the entry, and returns it with the officers that it claims.
func (l *made) replace(k late, x replacing) admin.Replacement {
	by := l
	if x.strangers {
		by = newMade(l.t, nil)
	}

	root, signed := audit.Head{Size: l.size, Range: l.rng}.Root(), k.spki
	if x.otherTree {
		root[0]++
	}
	if x.otherKey {
		signed = spkiOf(l.t, newECDSA(l.t))
	}

	w := quorum.SignedApproval{Proposal: by.proposal(func(p *quorum.Proposal) {
		p.Ledger, p.Action, p.Acts = l.id, admin.ReplaceHSMs, []string{quorum.ReplaceAct(l.size, root, signed)}
		if x.proposal != nil {
			x.proposal(p)
		}
	})}

	if x.votes == nil {
		x.votes = []int{0, 2}
	}

	for i, v := range x.votes {
		vote := quorum.VoteRecord{SPKI: by.userList.Officers[v].SPKI, Signature: l.sign(by.officers[v], 1, w.Proposal), Leaf: uint64(i)}
		w.Votes = append(w.Votes, vote)
	}

	at := l.event(audit.OpReplace, func(f *audit.Fields) {
		f.List(audit.TagWarrant, w.Evidence()...)
		f.Hash(audit.TagGrant, w.Grant())
		f.Bytes(audit.TagSPKI, k.spki)
	})

	return admin.Replacement{Entry: l.source().leaves[at], Officers: admin.History{Base: by.base}}
}

// TestAttack_AUD_05_Replacement: anyone who checks a ledger, a proof bundle or a manifest trusts a new checkpoint key only if a quorum
// of the officers signed that key.
func TestAttack_AUD_05_Replacement(t *testing.T) {
	t.Parallel()

	for name, x := range map[string]struct {
		replacing
		says  string
		alone bool // the entry alone shows nothing wrong
	}{
		"all is well":       {replacing{}, "", true},
		"one officer":       {replacing{votes: []int{1}}, "1 approvals of 2", false},
		"one officer twice": {replacing{votes: []int{1, 1}}, "is a duplicate", false},
		"strangers":         {replacing{strangers: true}, "other officers", false},
		"another key":       {replacing{otherKey: true}, "something else", false},
		"another tree":      {replacing{otherTree: true}, "something else", true},
		"another action":    {replacing{proposal: func(p *quorum.Proposal) { p.Action = admin.Restore }}, "something else", false},
		"another ledger":    {replacing{proposal: func(p *quorum.Proposal) { p.Ledger[0]++ }}, "another audit log", false},
	} {
		t.Run(name, func(t *testing.T) {
			l, k := newMade(t, nil), newLate(t)
			r, note := l.replace(k, x.replacing), l.by(k)
			if _, err := integrity.Ledger(t.Context(), l.source().VerifySource(), nil); (err == nil) != (x.says == "") {
				t.Errorf("audit verify = %v, want it to pass: %t", err, x.says == "")
			}

			genesis, _, _, err := audit.OpenGenesis(l.zero)
			if err != nil {
				t.Fatal(err)
			}
			if _, err := r.Open(genesis); (err == nil) != x.alone {
				t.Errorf("opening the replacement in a manifest = %v, want it to pass: %t", err, x.alone)
			}

			dir := l.finish()
			write(t, dir, "checkpoint", []byte(note))
			if x.says != "" {
				broken(t, 1, x.says, "--replacement-key", k.digest(), dir)
			} else if v := program.VerifyExport(t, 0, "--replacement-key", k.digest(), dir); v.Size != 2 {
				t.Errorf("the verifier saw %d entries, want 2", v.Size)
			}

			bundle := l.bundleWith(t, r, note)
			out, code := program.Run(t, nil, program.Verifier(t), "--any-ledger", "--replacement-key", k.digest(), bundle)
			if (code == 0) != x.alone || x.alone && !strings.Contains(out, k.digest()) {
				t.Errorf("in a bundle: exit code %d\n%s", code, out)
			}
		})
	}
}

// TestAttack_AUD_05_UnknownReplacement: officers who have left can still sign, so their signatures alone never give exit code 0.
func TestAttack_AUD_05_UnknownReplacement(t *testing.T) {
	t.Parallel()

	l, k := newMade(t, nil), newLate(t)
	r, note := l.replace(k, replacing{}), l.by(k)
	dir, state := l.finish(), filepath.Join(t.TempDir(), "state")
	write(t, dir, "checkpoint", []byte(note))
	for _, file := range []string{dir, l.bundleWith(t, r, note)} {
		broken(t, 1, k.digest(), file)
		broken(t, 1, k.digest(), "--replacement-key", newLate(t).digest(), file)
		program.VerifyExport(t, 0, "--replacement-key", newLate(t).digest(), "--replacement-key", strings.ToUpper(k.digest()), file)
	}

	broken(t, 1, k.digest(), "--state", state, dir)
	program.VerifyExport(t, 0, "--state", state, "--replacement-key", k.digest(), dir)
	broken(t, 1, k.digest(), "--state", state, dir)
}

func (k late) digest() string { return fmt.Sprintf("%x", sha256.Sum256(k.spki)) }

// bundleWith writes the proof bundle of a replacement that is entry 1 of 2.
func (l *made) bundleWith(t *testing.T, r admin.Replacement, note string) (file string) {
	zero, text := audit.LeafHash(l.zero), base64.StdEncoding.EncodeToString
	b := audit.Bundle{Genesis: l.zero}
	b.Proof = fmt.Sprintf("c2sp.org/tlog-proof@v1\nextra %s\nindex 1\n%s\n\n%s", text(r.Entry), text(zero[:]), note)
	var err error
	if b.Replacement, err = json.Marshal(r); err != nil {
		t.Fatal(err)
	}

	encoded, err := b.Encode()
	if err != nil {
		t.Fatal(err)
	}

	dir := t.TempDir()
	write(t, dir, "bundle.json", encoded)
	return filepath.Join(dir, "bundle.json")
}

func FuzzReplacement(f *testing.F) {
	l, k := newMade(f, nil), late{spki: []byte("the signed key")}
	r := l.replace(k, replacing{})
	genesis, _, _, err := audit.OpenGenesis(l.zero)
	if err != nil {
		f.Fatal(err)
	}

	f.Add(r.Entry)
	f.Add(mask.None(r.Entry))

	f.Fuzz(func(t *testing.T, input []byte) {
		for _, entry := range [][]byte{input, mask.Apply(r.Entry, input)} {
			named, err := (&admin.Replacement{Entry: entry, Officers: r.Officers}).Open(genesis)
			if err == nil && string(named.SPKI) != string(k.spki) {
				t.Errorf("key %q is trusted", named.SPKI)
			}
		}
	})
}
