package main_test

import (
	"encoding/binary"
	"errors"
	"slices"
	"testing"

	"chancery/admin/quorum"
	"chancery/api/rbac"
	"chancery/audit"
	"chancery/audit/integrity"
	"chancery/test/kit/program"
)

// earlierRequest is a proposal with the roster under which it was made.
type earlierRequest struct {
	raw      []byte
	userList quorum.UserList
}

func (l *made) ask(raw []byte) earlierRequest {
	l.propose(raw)
	return earlierRequest{raw, l.userList}
}

// grantLater has the first two officers approve a request, and writes a grant that names its roster as an earlier one.
func (l *made) grantLater(q earlierRequest) (w quorum.SignedApproval, at uint64) {
	w = quorum.SignedApproval{Proposal: q.raw, UserList: q.userList}
	var indexes []byte
	for _, v := range []voter{l.cliVoter(0), l.cliVoter(1)} {
		vote := quorum.VoteRecord{Officer: v.name, SPKI: v.spki, Decision: quorum.Approve, Signature: v.sign(quorum.Approve, q.raw)}
		vote.Leaf = l.ballot(q.raw, v, quorum.Approve)
		w.Votes = append(w.Votes, vote)
		indexes = binary.BigEndian.AppendUint64(indexes, vote.Leaf)
	}

	return w, l.event(audit.OpGrant, func(f *audit.Fields) {
		f.Hash(audit.TagProposalHash, quorum.ProposalHash(q.raw))
		f.Bytes(audit.TagVotes, indexes)
		f.Hash(audit.TagGrant, w.Grant())
		f.Hash(audit.TagEarlierRoster, q.userList.Digest())
	})
}

// mergeLater puts a roster into force under the signed approval of an earlier request.
func (l *made) mergeLater(next quorum.UserList, w quorum.SignedApproval) uint64 {
	at := l.event(audit.OpUserList, func(f *audit.Fields) {
		f.Hash(audit.TagGrant, w.Grant())
		f.Hash(audit.TagRoster, next.Digest())
		f.Uint64(audit.TagVersion, next.Version)
		f.Hash(audit.TagEarlierRoster, w.UserList.Digest())
	})
	l.changes = append(l.changes, quorum.UserListChange{UserList: next, SignedApproval: w, Leaf: at})
	l.userList = next
	return at
}

// with returns the successor of the roster in force, with further officers who have passkeys.
func (l *made) with(people ...voter) quorum.UserList {
	next := l.userList.Successor()
	next.RPID = "ca.example"
	next.Origins = []string{"https://ca.example"}
	for _, v := range people {
		next.Officers = append(next.Officers, quorum.Officer{
			Name:     v.name,
			Passkeys: []quorum.Passkey{{ID: []byte(v.name), SPKI: v.spki, Label: "key"}},
			Roles:    []rbac.Assignment{{Role: rbac.CryptoOfficer}},
		})
	}
	return next
}

func (l *made) without(name string) quorum.UserList {
	next := l.userList.Successor()
	next.Officers = slices.DeleteFunc(next.Officers, func(o quorum.Officer) bool { return o.Name == name })
	return next
}

func TestRequestsOutlastOnlyTheAdditionOfPeople(t *testing.T) {
	t.Parallel()

	const accepted = 0
	dan := passkey(t, "dan", newECDSA(t), nil)
	eve := passkey(t, "eve", newECDSA(t), nil)
	fay := passkey(t, "fay", newECDSA(t), nil)
	enact := func(l *made, next quorum.UserList) { l.change(next, l.cliVoter(0), l.cliVoter(1)) }

	for name, story := range map[string]func(l *made) (violation uint64){
		"a request after two additions": func(l *made) uint64 {
			q := l.ask(l.proposal(nil))
			enact(l, l.with(dan))
			enact(l, l.with(eve))
			l.grantLater(q)
			return accepted
		},
		"an addition after another": func(l *made) uint64 {
			q := l.ask(l.changeTo(l.with(eve)))
			enact(l, l.with(dan))
			w, _ := l.grantLater(q)
			l.mergeLater(l.with(eve), w)
			return accepted
		},
		"a removal after the first passkey": func(l *made) uint64 {
			q := l.ask(l.changeTo(l.without("officer-3")))
			enact(l, l.with(dan))
			w, _ := l.grantLater(q)
			l.mergeLater(l.without("officer-3"), w)
			return accepted
		},
		"a request after a removal": func(l *made) uint64 {
			q := l.ask(l.proposal(nil))
			enact(l, l.with(dan))
			enact(l, l.without("dan"))
			enact(l, l.with(eve, fay))
			_, at := l.grantLater(q)
			return at
		},
		"a request after an addition with a higher quorum": func(l *made) uint64 {
			q := l.ask(l.proposal(nil))
			next := l.with(dan)
			next.Quorum = 3
			enact(l, next)
			_, at := l.grantLater(q)
			return at
		},
		"a merge that adds another person": func(l *made) uint64 {
			q := l.ask(l.changeTo(l.with(eve)))
			enact(l, l.with(dan))
			w, _ := l.grantLater(q)
			return l.mergeLater(l.with(eve, fay), w)
		},
		"a merge that replaces the key of who was added": func(l *made) uint64 {
			q := l.ask(l.changeTo(l.with(eve)))
			enact(l, l.with(dan))
			w, _ := l.grantLater(q)
			next := l.with(eve)
			next.Officers[3].Passkeys[0].SPKI = fay.spki
			return l.mergeLater(next, w)
		},
		"a merge that drops who was added": func(l *made) uint64 {
			q := l.ask(l.changeTo(l.with(eve)))
			enact(l, l.with(dan))
			w, _ := l.grantLater(q)
			next := l.with(eve)
			next.Officers = slices.Delete(next.Officers, 3, 4)
			return l.mergeLater(next, w)
		},
	} {
		t.Run(name, func(t *testing.T) {
			l := newMade(t, nil)
			want := story(l)
			source := l.source()
			dir := l.finish()
			_, err := integrity.Ledger(t.Context(), source.VerifySource(), nil)

			if want == accepted {
				program.VerifyExport(t, 0, dir)
				if err != nil {
					t.Errorf("audit verify = %v, want nil", err)
				}
				return
			}

			broken(t, want, "", dir)
			if v, ok := errors.AsType[*audit.Violation](err); !ok || v.Index != want {
				t.Errorf("audit verify = %v, want a violation at entry %d", err, want)
			}
		})
	}
}
