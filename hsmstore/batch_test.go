package hsmstore_test

import (
	"crypto/ecdsa"
	"crypto/sha256"
	"errors"
	"testing"

	"golang.org/x/crypto/ocsp"

	"chancery/audit"
	"chancery/hsmstore"
	"chancery/test/kit/expect"
	"chancery/test/kit/tier"
)

// A batch is one intent, whose hash names all messages; each is signed once, and nothing else.
func TestBatch(t *testing.T) {
	tier.Journey(t)
	t.Parallel()

	c := newCluster(t)
	k := c.Key(t, "ocsp")
	messages := [][]byte{responseData(t, ocsp.Good), responseData(t, ocsp.Revoked), responseData(t, ocsp.Unknown)}
	req := hsmstore.SignRequest{Op: audit.OpOCSP}
	op, err := k.BeginBatch(t.Context(), req, messages)
	if err != nil {
		t.Fatal(err)
	}
	defer op.Close()

	_, err = op.SignMessage(nil, messages[0], k.Hash())
	expect.ErrorIs(t, "SignMessage of one message of a batch", err, hsmstore.ErrOtherMessage)
	_, err = op.SignMessage(nil, nil, k.Hash())
	expect.ErrorIs(t, "SignMessage of nothing, in a batch", err, hsmstore.ErrUsed)

	sigs, err := op.SignAll()
	if err != nil {
		t.Fatal(err)
	}

	for i, m := range messages {
		if d := sha256.Sum256(m); !ecdsa.VerifyASN1(k.Public().(*ecdsa.PublicKey), d[:], sigs[i]) {
			t.Errorf("signature %d does not verify", i)
		}
	}

	if _, err := op.SignAll(); !errors.Is(err, hsmstore.ErrUsed) {
		t.Errorf("second use: %v", err)
	}

	done, err := op.Commit(t.Context(), audit.Done{})
	if err != nil {
		t.Fatal(err)
	}

	in := c.DB.Leaf(op.Index())
	if h, _ := in.Hash(audit.TagTBSHash); h != audit.BatchRoot(messages) || in.Messages() != 3 {
		t.Errorf("the intent is for %d messages %x", in.Messages(), h)
	}
	if h, _ := done.Leaf.Hash(audit.TagSignature); h != audit.BatchRoot(sigs) {
		t.Error("done does not name the signatures")
	}

	tries := uint32(0)
	for _, a := range op.Attempts() {
		tries += a.Count
	}
	if tries != 3 {
		t.Errorf("the attempts are %v, want 3 in all", op.Attempts())
	}

	size := c.DB.Size()
	issuing := c.Key(t, "issuing")
	for what, try := range map[string]func() error{
		"nothing":        func() error { _, err := k.BeginBatch(t.Context(), req, nil); return err },
		"other messages": func() error { _, err := k.BeginBatch(t.Context(), req, [][]byte{messages[0], []byte("x")}); return err },
		"certificates": func() error {
			r := issue(t, issuing)
			m := r.Message
			r.Message = nil
			_, err := issuing.BeginBatch(t.Context(), r, [][]byte{m})
			return err
		},
	} {
		expect.ErrorIs(t, "BeginBatch of "+what, try(), hsmstore.ErrRefused)
	}

	if c.DB.Size() != size {
		t.Error("a refused batch is on the ledger")
	}
}
