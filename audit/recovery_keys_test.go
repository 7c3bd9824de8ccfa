package audit_test

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"os"
	"testing"
	"time"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/dbstore/tables"
	"chancery/test/kit/expect"
)

// lateKey is a checkpoint key of a member that joined later.
type lateKey struct {
	private ed25519.PrivateKey
	spki    []byte
}

func newLateKey(t *testing.T) lateKey {
	t.Helper()
	pub, private, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	spki, err := x509.MarshalPKIXPublicKey(pub)
	if err != nil {
		t.Fatal(err)
	}
	return lateKey{private, spki}
}

// born records the key's generation.
func (k lateKey) born(t *testing.T, l *audit.Ledger) uint64 {
	t.Helper()

	var f audit.Fields
	f.Bytes(audit.TagSPKI, k.spki)
	f.Hash(audit.TagKey, sha256.Sum256(k.spki))

	f.Uint8(audit.TagPurpose, uint8(audit.PurposeCheckpoint))
	f.Hash(audit.TagGrant, [32]byte{7})
	a, err := l.Append(context.Background(), audit.Event(audit.OpKeyGenerate, f))
	if err != nil {
		t.Fatal(err)
	}

	return a.Index
}

// note returns a checkpoint of some tree that it alone has signed.
func (k lateKey) note(origin string, size uint64) string {
	body := audit.Head{Size: size}.Body(origin)
	id := sha256.Sum256(append([]byte(origin+"\n\x01"), k.spki[len(k.spki)-32:]...))
	return string(body) + "\n— " + origin + " " +
		base64.StdEncoding.EncodeToString(append(id[:4:4], ed25519.Sign(k.private, body)...)) + "\n"
}

// anchor appends a note to the anchor.
func (b *bench) anchor(note string) {
	b.Helper()
	f, err := os.OpenFile(b.path("anchor"), os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	if err != nil {
		b.Fatal(err)
	}
	_, err = f.WriteString(note + "\n")
	if err := errors.Join(err, f.Close()); err != nil {
		b.Fatal(err)
	}
}

// A checkpoint signed only by a key whose generation entry was lost too does not stop the start after the recovery that gave
// it up; any other does.
func TestAnchorOfLostKey(t *testing.T) {
	b := newPredecessor(t)
	b.fill(3)
	b.checkpoint()

	size := b.ledger.Head().Size
	b.recover(size, size+20, b.officers[:2])
	k, origin := newLateKey(t), b.ledger.Origin()
	for _, c := range []struct {
		size uint64
		want error
	}{{size + 5, nil}, {size + 20, nil}, {size + 21, audit.ErrTampered}} {
		b.stop()
		b.anchor(k.note(origin, c.size))
		what := fmt.Sprintf("a start with a checkpoint of %d entries, after %d to %d were given up", c.size, size, size+20)
		expect.ErrorIs(t, what, b.open(), c.want)
	}
}

// recover writes the leaf of a recovery with the votes of these officers.
func (p *predecessor) recover(common, known uint64, voters []*admin.OfficerKey) {
	p.Helper()
	must(0, p.ledger.Write(context.Background(), admin.PutUserList{Base: p.userList}))
	p.recoverBy(common, known, voters)
}

// recoverBy is recover when the officers are already stored.
func (p *predecessor) recoverBy(common, known uint64, voters []*admin.OfficerKey) {
	p.Helper()

	ctx := context.Background()
	head := p.ledger.Head()
	terms := admin.Terms{
		Ledger: p.ledger.ID(), UserList: p.userList, UserListDigest: p.userList.Digest(), PolicyDigest: p.userList.PolicyDigest(),
	}
	proposal := must(terms.Draft(admin.RecoverLedger, []string{quorum.RecoverAct(head.Size, head.Root(), common, known)}, []byte("{}"),
		quorum.AdminToken, time.Now(), time.Hour).Encode())
	w := &quorum.SignedApproval{Proposal: proposal}
	for i, k := range voters {
		w.Votes = append(w.Votes, quorum.VoteRecord{
			Officer: k.Name, SPKI: must(k.Officer()).SPKI, Decision: quorum.Approve,
			Signature: must(k.SignVote(quorum.Approve, proposal)), Leaf: uint64(i),
		})
	}

	var f audit.Fields
	f.List(audit.TagWarrant, w.Evidence()...)
	f.Hash(audit.TagGrant, w.Grant())

	f.Uint64(audit.TagCommon, common)
	f.Uint64(audit.TagKnown, known)
	must(p.ledger.Append(ctx, audit.Event(audit.OpRecovery, f), audit.PutRecovery{}))
}

// The start trusts no recovery that a quorum did not sign.
func TestStartWithoutQuorum(t *testing.T) {
	b := newPredecessor(t)
	b.fill(3)
	b.checkpoint()
	size := b.ledger.Head().Size
	b.recover(size, size+20, []*admin.OfficerKey{b.officers[0], b.officers[0]})
	b.stop()
	b.anchor(newLateKey(t).note(b.ledger.Origin(), size+5))
	if err := b.open(); !errors.Is(err, audit.ErrTampered) {
		t.Errorf("a recovery that one officer signed twice lets the ledger start: %v", err)
	}
}

// The start trusts a recovery of the officers who were in force then, and no one else's.
func TestStartAfterOfficersChanged(t *testing.T) {
	for what, c := range map[string]struct {
		voters func(b *predecessor) []*admin.OfficerKey
		old    bool // the signed approval is of the officers before
		rows   func(c *quorum.UserListChange)
		want   error
	}{
		"of those in force": {func(b *predecessor) []*admin.OfficerKey { return b.officers[:2] }, false, nil, nil},
		"of who left":       {func(b *predecessor) []*admin.OfficerKey { return b.officers[1:] }, false, nil, audit.ErrTampered},
		"of those before":   {func(b *predecessor) []*admin.OfficerKey { return b.officers[1:] }, true, nil, audit.ErrTampered},
		"of those whom nobody decided on": {func(b *predecessor) []*admin.OfficerKey { return b.officers[:2] }, false,
			func(c *quorum.UserListChange) {
				c.SignedApproval.Votes = c.SignedApproval.Votes[:1]
			}, audit.ErrTampered},
	} {
		t.Run(what, func(t *testing.T) {
			b := newPredecessor(t)
			before := b.userList
			must(0, b.ledger.Write(t.Context(), admin.PutUserList{Base: before}))
			change := b.change(b.ledger.ID())
			if c.rows != nil {
				c.rows(&change)
			}

			var f audit.Fields
			f.Hash(audit.TagGrant, change.SignedApproval.Grant())
			f.Hash(audit.TagRoster, change.UserList.Digest())

			f.Uint64(audit.TagVersion, 1)
			must(b.ledger.Append(t.Context(), audit.Event(audit.OpUserList, f), admin.PutUserListChange{UserListChange: change}))
			b.fill(3)
			b.checkpoint()
			if b.userList = change.UserList; c.old {
				b.userList = before
			}

			size := b.ledger.Head().Size
			b.recoverBy(size, size+20, c.voters(b))
			b.stop()
			b.anchor(newLateKey(t).note(b.ledger.Origin(), size+5))
			expect.ErrorIs(t, "the start", b.open(), c.want)
		})
	}
}

// What only a later key has signed shows a loss too, if its generation entry survives.
func TestLossByLaterKey(t *testing.T) {
	b := newLedger(t)
	k := newLateKey(t)
	birth := k.born(t, b.ledger)
	b.fill(3)
	b.checkpoint()

	size, origin := b.ledger.Head().Size, b.ledger.Origin()
	b.anchor(k.note(origin, size+9))
	b.stop()
	ctx := context.Background()
	db, err := tables.Open(ctx, b.url)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()

	j, err := audit.OpenJournal(b.path("journal"))
	if err != nil {
		t.Fatal(err)
	}
	defer j.Close()

	for _, c := range []struct {
		births []uint64
		known  uint64
	}{{nil, size}, {[]uint64{0, birth}, size + 9}} {
		l, err := audit.FindLoss(ctx, db, j, audit.AnchorFile{Path: b.path("anchor")}, 0, c.births)
		if err != nil || l.Known != c.known || (l.Checkpoint != "") != (c.known > size) {
			t.Errorf("births %v: %d entries are known, want %d: %v", c.births, l.Known, c.known, err)
		}
	}
}
