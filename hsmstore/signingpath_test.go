package hsmstore_test

import (
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"errors"
	"math/big"
	"reflect"
	"testing"
	"time"

	"chancery/audit"
	"chancery/hsmstore"
	"chancery/hsmstore/internal/storetest"
	"chancery/hsmstore/protocol/keyuse"
	"chancery/hsmstore/record"
	"chancery/test/kit/expect"
	"chancery/test/kit/tier"
)

func TestSignAndCommit(t *testing.T) {
	tier.Journey(t)
	t.Parallel()

	c := newCluster(t)
	k := c.Key(t, "issuing")
	req := issue(t, k)
	req.RowChanges = []audit.RowChange{storetest.Note{Text: "reserved"}}

	ctx, cancel := context.WithCancel(t.Context())
	op, err := k.Begin(ctx, req)
	if err != nil {
		t.Fatal(err)
	}
	defer op.Close()

	sig, err := op.SignMessage(nil, req.Message, k.Hash())
	if err != nil {
		t.Fatal(err)
	}

	digest := sha256.Sum256(req.Message)
	if !ecdsa.VerifyASN1(k.Public().(*ecdsa.PublicKey), digest[:], sig) {
		t.Fatal("signature does not verify")
	}

	cancel() // what is signed is committed all the same
	a, err := op.Commit(ctx, audit.Done{Artefact: sha256.Sum256(sig)}, storetest.Note{Text: "row"})
	if err != nil {
		t.Fatal(err)
	}

	if err := op.Close(); err != nil {
		t.Fatal(err)
	}
	if a.Leaf.Closes != op.Index() || c.DB.Closing(op.Index()) != audit.KindDone || len(op.Attempts()) != 1 {
		t.Errorf("closed %d as %v after %v", a.Leaf.Closes, c.DB.Closing(op.Index()), op.Attempts())
	}
	if h, _ := a.Leaf.Hash(audit.TagSignature); h != sha256.Sum256(sig) {
		t.Error("done does not name the signature")
	}

	in := c.DB.Leaf(op.Index())
	if h, _ := in.Hash(audit.TagTBSHash); h != digest {
		t.Error("the intent does not name the message")
	}
	if h, _ := in.Hash(audit.TagIssuer); h != k.SPKIHash() {
		t.Error("the intent does not name the issuer")
	}

	last := c.DB.Applied[len(c.DB.Applied)-3:]
	if seen, ok := last[2].(record.SeenNonce); last[0] != (storetest.Note{Text: "reserved"}) ||
		last[1] != (storetest.Note{Text: "row"}) || !ok ||
		seen.Key != k.SPKIHash() || seen.Message != digest {
		t.Errorf("rows: %v", last)
	}
	if _, err := op.Commit(ctx, audit.Done{}); !errors.Is(err, hsmstore.ErrUsed) {
		t.Errorf("second commit: %v", err)
	}
}

// An Operation is what x509 takes as a signer.
func TestOperationInX509(t *testing.T) {
	t.Parallel()

	c := newCluster(t)
	k := c.Key(t, "root")
	template := &x509.Certificate{
		SerialNumber: big.NewInt(77), RawSubject: k.Subject(), NotBefore: time.Unix(1e9, 0), NotAfter: time.Unix(2e9, 0), IsCA: true,
		BasicConstraintsValid: true,
	}
	lint := lint384()
	der, err := x509.CreateCertificate(rand.Reader, template, template, k.Public(), lint)
	if err != nil {
		t.Fatal(err)
	}

	dry, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}

	op, err := k.Begin(t.Context(), hsmstore.SignRequest{Op: audit.OpCertificate, Message: dry.RawTBSCertificate, Serial: []byte{77}})
	if err != nil {
		t.Fatal(err)
	}
	defer op.Close()

	der, err = x509.CreateCertificate(rand.Reader, template, template, k.Public(), op)
	if err != nil {
		t.Fatal(err)
	}

	root, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	if err := root.CheckSignatureFrom(root); err != nil {
		t.Error(err)
	}
}

func TestOperationSignsOneMessageOnce(t *testing.T) {
	t.Parallel()

	c := newCluster(t)
	k := c.Key(t, "issuing")
	req := issue(t, k)
	op, err := k.Begin(t.Context(), req)
	if err != nil {
		t.Fatal(err)
	}

	other := tbs(t, "Issuing CA", newSerial())
	if _, err := op.SignMessage(nil, other, k.Hash()); !errors.Is(err, hsmstore.ErrOtherMessage) {
		t.Errorf("other message: %v", err)
	}

	wrong := sha256.Sum256(other)
	if _, err := op.Sign(nil, wrong[:], crypto.SHA256); !errors.Is(err, hsmstore.ErrOtherMessage) {
		t.Errorf("other digest: %v", err)
	}
	if _, err := op.SignMessage(nil, req.Message, crypto.SHA384); !errors.Is(err, hsmstore.ErrOtherMessage) {
		t.Errorf("other hash: %v", err)
	}
	_, err = op.Commit(t.Context(), audit.Done{})
	expect.Error(t, "Commit before signing", err, "has no signature to commit")

	digest := sha256.Sum256(req.Message)
	if _, err := op.Sign(nil, digest[:], crypto.SHA256); err != nil {
		t.Errorf("digest of the message: %v", err)
	}
	if _, err := op.SignMessage(nil, req.Message, k.Hash()); !errors.Is(err, hsmstore.ErrUsed) {
		t.Errorf("second use: %v", err)
	}

	if err := op.Close(); err != nil {
		t.Fatal(err)
	}
	if kind := c.DB.Closing(op.Index()); kind != audit.KindOrphan {
		t.Errorf("signed and not committed was closed as %v", kind)
	}

	o := c.DB.Orphans()
	if len(o) != 1 || o[0].Intent != op.Index() || o[0].Issuer != k.SPKIHash() || string(o[0].Serial) != string(req.Serial) ||
		time.Since(o[0].At) > time.Minute {
		t.Errorf("the orphans are %+v, want only the serial %x of intent %d, dated now", o, req.Serial, op.Index())
	}
}

func TestCloseWithoutSignature(t *testing.T) {
	t.Parallel()

	c := newCluster(t)
	k := c.Key(t, "issuing")
	ctx, cancel := context.WithCancel(t.Context())
	op, err := k.Begin(ctx, issue(t, k))
	if err != nil {
		t.Fatal(err)
	}

	cancel() // a client that has gone does not leave an open intent
	if err := errors.Join(op.Close(), op.Close()); err != nil {
		t.Fatal(err)
	}
	if kind := c.DB.Closing(op.Index()); kind != audit.KindFailed || len(c.DB.Orphans()) != 0 {
		t.Errorf("the intent was closed as %v with %d orphans, want as failed with none", kind, len(c.DB.Orphans()))
	}
	_, err = op.SignMessage(nil, op.Message(), k.Hash())
	expect.ErrorIs(t, "SignMessage after Close", err, hsmstore.ErrUsed)
}

// What Begin refuses leaves no intent in the ledger; it is counted there.
func TestBeginRefuses(t *testing.T) {
	t.Parallel()

	c := newCluster(t)
	issuing, document := c.Key(t, "issuing"), c.Key(t, "document")
	good := issue(t, issuing)
	with := func(change func(*hsmstore.SignRequest)) hsmstore.SignRequest { r := good; change(&r); return r }
	size := c.DB.Size()

	for what, tc := range map[string]struct {
		key *hsmstore.Key
		req hsmstore.SignRequest
	}{
		"other serial":       {issuing, with(func(r *hsmstore.SignRequest) { r.Serial = []byte{1} })},
		"no serial":          {issuing, with(func(r *hsmstore.SignRequest) { r.Serial = nil })},
		"other operation":    {issuing, with(func(r *hsmstore.SignRequest) { r.Op = audit.OpCRL })},
		"event as operation": {issuing, with(func(r *hsmstore.SignRequest) { r.Op = audit.OpRevoke })},
		"CRL without scope":  {issuing, hsmstore.SignRequest{Op: audit.OpCRL, Message: crl(t, "Issuing CA")}},
		"TBS, document key":  {document, good},
		"code, document key": {document, hsmstore.SignRequest{Op: audit.OpCode, Message: attributes(oidData, 32)}},
	} {
		t.Run(what, func(t *testing.T) {
			_, err := tc.key.Begin(t.Context(), tc.req)
			expect.ErrorIs(t, "Begin", err, hsmstore.ErrRefused)
		})
	}

	if c.DB.Size() != size {
		t.Errorf("%d leaves were written", c.DB.Size()-size)
	}

	ended, end := context.WithCancel(t.Context())
	end()
	if err := c.Ledger.RunRefusals(ended); err != nil { // writes what is counted
		t.Fatalf("recording the refusals: %v", err)
	}

	l, err := c.Ledger.Leaf(t.Context(), size)
	if err != nil {
		t.Fatal(err)
	}

	kind, _ := l.Get(audit.TagRefusal)
	if n, _ := l.Uint(audit.TagCount); l.Op != audit.OpRefusals || string(kind) != "hsm:door" || n != 7 {
		t.Errorf("an entry of %s counts %d of %s, want that one of refusals counts 7 of hsm:door", l.Op, n, kind)
	}
}

// If the ledger cannot be written nothing is signed; if it fails afterwards the
// intent is closed by the next start and the serial goes to revocation.
func TestLedgerFails(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	k := c.Key(t, "issuing")
	c.DB.FailWith(errors.New("disk full"))
	calls := c.status("m1").Calls + c.status("m2").Calls
	if _, err := k.Begin(t.Context(), issue(t, k)); !errors.Is(err, audit.ErrUnavailable) {
		t.Errorf("Begin: %v", err)
	}
	if c.status("m1").Calls+c.status("m2").Calls != calls {
		t.Error("an HSM was called")
	}
	c.DB.FailWith(nil)

	req := issue(t, k)
	op, err := k.Begin(t.Context(), req)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := op.SignMessage(nil, req.Message, k.Hash()); err != nil {
		t.Fatal(err)
	}
	if n, err := c.Store.Reconcile(t.Context()); n != 0 || err != nil {
		t.Errorf("reconciled %d operations that are alive: %v", n, err)
	}
	c.DB.FailWith(errors.New("disk full"))
	if _, err := op.Commit(t.Context(), audit.Done{}); !errors.Is(err, audit.ErrUnavailable) {
		t.Errorf("Commit: %v", err)
	}
	expect.ErrorIs(t, "Close while the ledger cannot be written", op.Close(), audit.ErrUnavailable)
	c.DB.FailWith(nil)
	if n, err := c.Store.Reconcile(t.Context()); n != 1 || err != nil {
		t.Errorf("Reconcile = %d, %v; want 1", n, err)
	}
	if o := c.DB.Orphans(); c.DB.Closing(op.Index()) != audit.KindOrphan || len(o) != 1 || string(o[0].Serial) != string(req.Serial) {
		t.Errorf("closed as %v with %v", c.DB.Closing(op.Index()), o)
	}
}

// A row change that does not fit takes the whole commit with it.
func TestCommitConflict(t *testing.T) {
	t.Parallel()

	c := newCluster(t)
	k := c.Key(t, "issuing")
	req := issue(t, k)
	op, err := k.Begin(t.Context(), req)
	if err != nil {
		t.Fatal(err)
	}

	if _, err := op.SignMessage(nil, req.Message, k.Hash()); err != nil {
		t.Fatal(err)
	}
	if _, err := op.Commit(t.Context(), audit.Done{}, storetest.Conflict{}); !errors.Is(err, audit.ErrConflict) {
		t.Errorf("Commit: %v", err)
	}
	if err := op.Close(); err != nil || c.DB.Closing(op.Index()) != audit.KindOrphan {
		t.Errorf("closed as %v: %v", c.DB.Closing(op.Index()), err)
	}
}

// Neither Key nor anything that its methods return is a signer.
func TestKeyIsNoSigner(t *testing.T) {
	signer := reflect.TypeFor[crypto.Signer]()
	k := reflect.TypeFor[*hsmstore.Key]()
	if k.Implements(signer) {
		t.Error("Key is a crypto.Signer")
	}

	for m := range k.Methods() {
		for out := range m.Type.Outs() {
			if out := out; out.Implements(signer) && out != reflect.TypeFor[*hsmstore.Operation]() {
				t.Errorf("%s gives a %v", m.Name, out)
			}
		}
	}
}

func TestCheckpointSigner(t *testing.T) {
	t.Parallel()

	c := newCluster(t)
	s := c.Store.CheckpointSigner()
	body := checkpoint(c.Ledger.Origin(), 40, 1)
	lines, err := s.SignCheckpoint(t.Context(), body)
	if err != nil || len(lines) != 2 {
		t.Fatalf("%d lines: %v", len(lines), err)
	}

	for i, m := range []string{"m1", "m2"} {
		k := c.Key(t, hsmstore.CheckpointKeyName(m))
		if l := lines[i]; l.Err != nil || l.Key != k.Name() || k.Algorithm() != "Ed25519" ||
			!ed25519.Verify(k.Public().(ed25519.PublicKey), body, l.Signature) {
			t.Errorf("line of %s: %+v", m, l)
		}
	}

	k := c.Key(t, "checkpoint-m1")
	text := keyuse.ProofText(c.Ledger.ID(), k.SPKIHash(), c.status("m1").Serial, [32]byte{1})
	for what, body := range map[string][]byte{"other origin": checkpoint("x", 41, 1), "key proof": text} {
		_, err := s.SignCheckpoint(t.Context(), body)
		expect.ErrorIs(t, "SignCheckpoint of "+what, err, hsmstore.ErrRefused)
	}
}
