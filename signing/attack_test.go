package signing_test

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json/v2"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"chancery/admin/quorum"
	"chancery/ca"
	"chancery/ca/revocation"
	"chancery/internal/refusal"
	"chancery/signing"
	"chancery/test/kit/expect"
)

// foreign has another CA certify a key of the cluster, and gives what officers put into its policy.
func (h *fixture) foreign(t testing.TB, key string, c x509.Certificate) string {
	t.Helper()
	own := must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	other := x509.Certificate{Subject: pkix.Name{CommonName: "Another CA"}}
	c.SerialNumber, c.Subject = big.NewInt(1), pkix.Name{CommonName: "Release"}
	der := must(x509.CreateCertificate(rand.Reader, &c, &other, must(h.hsm.Key(key)).Public(), own))
	return string(must(json.Marshal(map[string]string{
		"certificates": string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})),
	})))
}

// SIG-14: a certificate that is not valid signs nothing, and nothing is recorded in the ledger.
//
// Threat SIG-14 (signing): Unusable signing certificate. Defence: checked before anything is recorded or signed.
func TestAttack_SIG_14_InvalidCertificate(t *testing.T) {
	h := useFixture(t)
	o, _, _ := h.order(t, "release", "cms", []byte("release 1"))
	now := time.Now()
	code := []x509.ExtKeyUsage{x509.ExtKeyUsageCodeSigning}
	good := x509.Certificate{NotBefore: now.Add(-time.Hour), NotAfter: now.Add(time.Hour), ExtKeyUsage: code}
	h.policy(t, "release", h.foreign(t, "release", good))
	if _, err := h.signer.Sign(t.Context(), o); err != nil {
		t.Fatalf("a good certificate: %v", err)
	}

	for name, policy := range map[string]string{
		"expired": h.foreign(t,
			"release", x509.Certificate{NotBefore: now.Add(-2 * time.Hour), NotAfter: now.Add(-time.Minute), ExtKeyUsage: code}),
		"not yet valid": h.foreign(t,
			"release", x509.Certificate{NotBefore: now.Add(time.Hour), NotAfter: now.Add(2 * time.Hour), ExtKeyUsage: code}),
		"not for code": h.foreign(t, "release", x509.Certificate{
			NotBefore: good.NotBefore, NotAfter: good.NotAfter, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
		}),
		"for another key":     h.foreign(t, "document", good),
		"for nothing special": h.foreign(t, "release", x509.Certificate{NotBefore: good.NotBefore, NotAfter: good.NotAfter}),
	} {
		h.policy(t, "release", policy)
		before := h.ledger.Head().Size
		if _, err := h.signer.Sign(t.Context(), o); !refusal.Is(err, refusal.AgainstPolicy) || h.ledger.Head().Size != before {
			t.Errorf("ATTACK WORKED: a certificate that is %s signs: %v, %d entries", name, err, h.ledger.Head().Size-before)
		}
	}

	// One of this CA that is revoked is replaced by the next.
	d, _, _ := h.order(t, "document", "cms", []byte("a deed"))
	must(h.signer.Sign(t.Context(), d)) // the next signature leaves the certificate's state in memory
	first := must(h.signer.Sign(t.Context(), d))
	serial := must(x509.ParseCertificate(first.Chain[0])).SerialNumber.Text(16)
	if len(serial)%2 == 1 {
		serial = "0" + serial
	}

	if err := h.revoker.Revoke(t.Context(), revocation.Request{Serial: serial, Reason: ca.Superseded, Requester: "test"}); err != nil {
		t.Fatal(err)
	}
	if again := must(h.signer.Sign(t.Context(), d)); bytes.Equal(again.Chain[0], first.Chain[0]) {
		t.Error("ATTACK WORKED: a revoked certificate signs")
	}
}

// SIG-19: an idempotency key is valid for what it was first used for, and nothing else.
//
// Threat SIG-19 (signing): Idempotency key reused. Defence: conflict.
func TestAttack_SIG_19_ReusedIdempotencyKey(t *testing.T) {
	h := useFixture(t)
	o, _, _ := h.order(t, "document", "cms", []byte("one"))
	rand.Read(o.ID[:])
	if _, err := h.signer.Sign(t.Context(), o); err != nil {
		t.Fatal(err)
	}

	other, _, _ := h.order(t, "document", "cms", []byte("two"))
	stamped := o
	stamped.Stamp = true

	for name, try := range map[string]signing.Order{"another file": other, "a time-stamp more": stamped} {
		try.ID = o.ID
		before := h.ledger.Head().Size
		if _, err := h.signer.Sign(t.Context(), try); !refusal.Is(err, refusal.SigningKeyReused) || h.ledger.Head().Size != before {
			t.Errorf("ATTACK WORKED: %s under the same name: %v", name, err)
		}
	}
}

// approved returns the files that the fixture's officers have approved, each once: one for each run of the test.
func approved(i int) []byte { return fmt.Appendf(nil, "what the officers saw, %d\n", i) }

const approvedFiles = 8

var runs atomic.Int64

// SIG-20: officers approve bytes. A file that changes afterwards, however little, is another one.
//
// Threat SIG-20 (signing): File changes after approval. Defence: approval is bound to its digest. See also TestAttack_SIG_20*.
func TestAttack_SIG_20_FileChangedAfterApproval(t *testing.T) {
	h := useFixture(t)
	h.policy(t, "document", `{"approval": true}`)
	seen := approved(int(runs.Add(1)-1) % approvedFiles)
	o, _, _ := h.order(t, "document", "cms", seen)
	o.Grant = h.grant

	changed, _, _ := h.order(t, "document", "cms", append(bytes.Clone(seen), ' '))
	mixed := changed
	mixed.Statement.Artefact = o.Statement.Artefact // the approved file named, another one signed
	stamped, renamed := o, o
	stamped.Stamp = true
	renamed.Statement.Format = "cms-attached"

	for name, try := range map[string]signing.Order{
		"changed": changed, "changed, with the old name": mixed, "with a time-stamp": stamped, "in another format": renamed,
	} {
		try.Grant = h.grant
		before := h.ledger.Head().Size
		_, err := h.signer.Sign(t.Context(), try)
		if name == "changed, with the old name" {
			expect.Error(t, "Sign, "+name, err, "but they differ")
		} else {
			expect.ErrorIs(t, "Sign, "+name, err, quorum.ErrNotGranted)
		}
		expect.Equal(t, name+": size of the ledger", h.ledger.Head().Size, before)
	}

	if _, err := h.signer.Sign(t.Context(), o); err != nil {
		t.Errorf("what was approved: %v", err)
	}
	if _, err := h.signer.Sign(t.Context(), o); !errors.Is(err, quorum.ErrNotGranted) {
		t.Errorf("ATTACK WORKED: one approval, two signatures: %v", err)
	}

	// A file that changes on the way from its digest to its signature is not written.
	h.policy(t, "document", `{}`)
	p, prepared, f := h.order(t, "document", "pdf", onePage)
	sig := must(h.signer.Sign(t.Context(), p))
	if err := os.WriteFile(f.Name(), bytes.Replace(onePage, []byte("300 200"), []byte("300 900"), 1), 0o600); err != nil {
		t.Fatal(err)
	}
	expect.Error(t, "Embed into another document", prepared.Embed(new(bytes.Buffer), sig.Value), "was changed while waiting")
}
