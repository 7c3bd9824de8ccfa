package signing_test

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/sha256"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"chancery/audit"
	"chancery/hsmstore/protocol/keyuse"
	"chancery/internal/refusal"
	"chancery/signing"
	"chancery/test/kit/tier"
)

// Concurrent callers each get their own signature and their own place in the ledger, and share the quota exactly.
func TestSignBatched(t *testing.T) {
	tier.Journey(t)

	h := useFixture(t)
	h.policy(t, "handshakes", `{"total": 37}`)
	public := must(h.hsm.Key("handshakes")).Public().(*ecdsa.PublicKey)
	var signed atomic.Int64
	var wg sync.WaitGroup
	for i := range 60 {
		wg.Go(func() {
			who := fmt.Sprint("machine:web", i)
			digest := sha256.Sum256([]byte(who))
			got, err := h.signer.SignBatched(t.Context(),
				signing.Order{
					Key: "handshakes", Statement: signing.DigestStatement("sha256", digest[:]), Requester: who, Client: "192.0.2.1",
				})
			if refusal.Is(err, refusal.QuotaSpent) {
				return
			}
			if signed.Add(1); err != nil || !ecdsa.VerifyASN1(public, digest[:], got.Value) {
				t.Errorf("%s got no valid signature: %v", who, err)
				return
			}

			done := must(h.ledger.Leaf(t.Context(), got.Done))
			use := must(h.ledger.Uses(t.Context(), done.Closes, must(h.ledger.Leaf(t.Context(), done.Closes)))).List[got.Position]
			results, _ := done.Get(audit.TagResults)
			if use.Requester != who || use.Note != "address=192.0.2.1" ||
				[32]byte(use.Subject) != sha256.Sum256(keyuse.DigestMessage(digest[:])) ||
				[32]byte(results[32*got.Position:]) != sha256.Sum256(got.Value) {
				t.Errorf("the use of %s is recorded as %+v", who, use)
			}
		})
	}

	wg.Wait()
	if signed.Load() != 37 {
		t.Errorf("%d signatures under a quota of 37", signed.Load())
	}

	signTogether(t, h, public)
	for _, policy := range []string{`{"approval": true}`, `{"requesters": ["machine:other"]}`} {
		h.policy(t, "handshakes", policy)
		_, err := h.signer.SignBatched(t.Context(),
			signing.Order{Key: "handshakes", Statement: signing.DigestStatement("sha256", make([]byte, 32))})
		if !refusal.Is(err, refusal.AgainstPolicy) {
			t.Errorf("SignBatched under the policy %s = %v, want the refusal %s", policy, err, refusal.AgainstPolicy)
		}
	}
}

// signTogether has one caller bring many digests: a bad one spends nothing, and a quota that runs out serves the first ones.
func signTogether(t *testing.T, h *fixture, public *ecdsa.PublicKey) {
	h.policy(t, "handshakes", `{"total": 74}`)
	var digests [][]byte
	for i := range byte(33) {
		digests = append(digests, bytes.Repeat([]byte{i}, 32))
	}

	o := signing.Order{Key: "handshakes", Statement: signing.DigestStatement("sha256", digests[0]), Requester: strings.Repeat("m", 1024)}
	for _, more := range [][][]byte{digests[1:], {digests[1], {1}}, {nil}} {
		if _, err := h.signer.SignTogether(t.Context(), o, more); !refusal.Is(err, refusal.BadStatement) {
			t.Errorf("too many digests, or a short one: %v", err)
		}
	}

	for _, want := range []int{32, 5, 0} {
		got, err := h.signer.SignTogether(t.Context(), o, digests[1:32])
		if len(got) != want || (want == 0) != refusal.Is(err, refusal.QuotaSpent) {
			t.Fatalf("%d signatures instead of %d: %v", len(got), want, err)
		}
		for i, r := range got {
			if !ecdsa.VerifyASN1(public, digests[i], r.Value) || want == 32 && (r.Done != got[0].Done || r.Position != i) {
				t.Errorf("digest %d got %+v", i, r)
			}
		}
	}
}
