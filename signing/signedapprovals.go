package signing

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"chancery/admin"
	"chancery/admin/approvalterms"
	"chancery/audit"
	"chancery/formats"
	"chancery/formats/cms"
	"chancery/hsmstore/protocol/keyuse"
	"chancery/internal/pgptrailer"
	"chancery/internal/refusal"
	"chancery/signing/release"
)

// This file puts the signatures that a request approves into its terms, and finds each of them there again for the signer.

// leaves has the messages of some statements, in their order. A statement that is listed twice is signed once.
type leaves struct {
	tree    approvalterms.Tree
	indexes map[[32]byte][]int64 // by the identity of the statement
}

func leavesOf(statements ...formats.Statement) (*leaves, error) {
	l := &leaves{indexes: map[[32]byte][]int64{}}
	for _, s := range statements {
		identity := release.StatementIdentity(s)
		if l.indexes[identity] != nil {
			continue
		}

		messages, err := messagesOf(s)
		if err != nil {
			return nil, err
		}
		for _, m := range messages {
			index, err := l.tree.Add(m)
			if err != nil {
				return nil, err
			}
			l.indexes[identity] = append(l.indexes[identity], index)
		}
	}
	return l, nil
}

// leavesOfList refuses a package that is signed after its content, because its digest does not exist at the vote.
func leavesOfList(list *release.List) (*leaves, error) {
	var statements []formats.Statement
	for _, f := range list.Files {
		if f.Package != nil && f.Format() != "" {
			return nil, refusal.New(refusal.AgainstPolicy, "/files",
				"%s: under signing limits, one approval cannot cover a package and the files inside it, "+
					"because its digest depends on their signatures; sign the files before you pack them, "+
					"and then the package without --inside", audit.Text(f.Name, 200))
		}
		statements = slices.AppendSeq(statements, f.Statements())
	}
	return leavesOf(statements...)
}

// messagesOf returns what a key signs for a statement, without the parts that depend on the key or the time. It follows [Signer.draft].
func messagesOf(s formats.Statement) ([][]byte, error) {
	frame, err := frameOf(s)
	if err != nil {
		return nil, err
	}

	switch f := frame.(type) {
	case *formats.CMS:
		attributes, err := cms.AttributesOfContent(f)
		return [][]byte{attributes}, err

	case *formats.OpenPGP:
		hash, err := pgptrailer.CheckState(f.State)
		anyKey := pgptrailer.Trailer{Type: f.Type, Algorithm: pgptrailer.RSA, Hash: hash}
		return [][]byte{slices.Concat(f.State, anyKey.Bytes())}, err

	case *formats.Bare:
		return [][]byte{keyuse.DigestMessage(f.Digest)}, nil

	case *formats.Text:
		if f.Second == nil {
			return [][]byte{f.Message}, nil
		}
		return [][]byte{f.Message, f.Second}, nil
	}
	return nil, refusal.New(refusal.AgainstPolicy, "/statement/format", "under signing limits, the format %s cannot be approved", s.Format)
}

// termsFor returns the terms of a request that has these messages signed by a key.
func (l *leaves) termsFor(key string) (approvalterms.Terms, error) {
	signatures, err := l.tree.Signatures(PolicyKind + " " + key)
	return approvalterms.Terms{Signatures: signatures}, err
}

// check refuses terms that approve other signatures than these.
func (l *leaves) check(key string, t approvalterms.Terms) error {
	want, err := l.termsFor(key)
	if err != nil {
		return err
	}
	if *t.Signatures != *want.Signatures {
		return errors.New("the terms are for other signatures than those of the files")
	}
	return nil
}

// signedApprovalsFor returns a request's signed approval for each message of a statement.
func (l *leaves) signedApprovalsFor(w approvalterms.SignedApproval, s formats.Statement) (all []*approvalterms.SignedApproval, err error) {
	for _, index := range l.indexes[release.StatementIdentity(s)] {
		one, err := l.tree.Prove(w, index)
		if err != nil {
			return nil, fmt.Errorf("finding a signature in its request: %w", err)
		}
		all = append(all, one)
	}
	return all, nil
}

func orderTerms(_ context.Context, o Order) (approvalterms.Terms, error) {
	l, err := leavesOf(o.Statement)
	if err != nil {
		return approvalterms.Terms{}, err
	}
	return l.termsFor(o.Key)
}

func checkOrderTerms(o Order, t approvalterms.Terms) error {
	if t.Signatures == nil {
		return nil
	}

	l, err := leavesOf(o.Statement)
	if err != nil {
		return err
	}
	return l.check(o.Key, t)
}

// releaseTerms returns none while the list is not stored, which is so when a new request is checked.
func (s *Signer) releaseTerms(ctx context.Context, p admin.ReleaseParameters) (approvalterms.Terms, error) {
	list, err := s.loadList(ctx, p.List)
	if errors.Is(err, errListGone) {
		return approvalterms.Terms{}, nil
	}
	if err != nil {
		return approvalterms.Terms{}, err
	}

	l, err := list.leaves()
	if err != nil {
		return approvalterms.Terms{}, err
	}
	return l.termsFor(p.Key)
}

// CheckReleaseTerms refuses the terms of a release if they approve any other signatures than the signatures of its list.
func CheckReleaseTerms(key string, list *release.List, t approvalterms.Terms) error {
	if t.Signatures == nil {
		return nil
	}

	l, err := leavesOfList(list)
	if err != nil {
		return err
	}
	return l.check(key, t)
}

// signedApprovalsOf returns the signed approvals for the messages of an order that has its consent. There are none unless its request has
// terms.
func signedApprovalsOf(o Order) ([]*approvalterms.SignedApproval, error) {
	w := o.Grant.ForSigner()
	approved := func() (*leaves, error) { return leavesOf(o.Statement) }
	if o.Release != nil {
		w = o.Release.ForSigner()
		approved = o.Release.list.leaves
	}
	if w == nil {
		return nil, nil
	}

	l, err := approved()
	if err != nil {
		return nil, err
	}
	return l.signedApprovalsFor(*w, o.Statement)
}

// takeSignedApprovals gives a plan its signed approvals. If an earlier attempt has spent the first, the plan gets that attempt's time, and
// so its bytes.
func (p *plan) takeSignedApprovals() error {
	all, err := signedApprovalsOf(p.order)
	if err != nil {
		return err
	}
	copy(p.signedApprovals[:], all)

	claimed, err := p.key.ClaimedTime(p.signedApprovals[0])
	if err != nil {
		return err
	}
	if !claimed.IsZero() {
		p.at = claimed
	}
	return nil
}
