package ca_test

import (
	"crypto"
	"crypto/rand"
	"crypto/x509"
	"slices"
	"strings"
	"testing"
	"time"

	"chancery/audit"
	"chancery/ca"
	"chancery/ca/credential"
	"chancery/ca/csr"
	"chancery/ca/revocation"
	"chancery/internal/refusal"
	"chancery/test/kit/catest"
	"chancery/test/kit/expect"
)

// holder issues and renews certificates for one name.
type holder struct {
	t *testing.T
	*catest.CA
}

func (h holder) newKey() crypto.Signer { return must(csr.GenerateKey("P-256")) }

func (h holder) issue(key crypto.Signer, r ca.Request) *ca.Certificate {
	r.Profile = "tls-server"
	r.Requester = "test"
	r.CSR = must(x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{DNSNames: []string{"chain.lab.example"}}, key))
	return must(h.Authority.Issue(h.t.Context(), must(h.Authority.Prepare(h.t.Context(), r)), ca.RowChanges{}))
}

// chain issues a certificate for the first key, and renews it for each further key.
func (h holder) chain(keys ...crypto.Signer) []*ca.Certificate {
	all := []*ca.Certificate{h.issue(keys[0], ca.Request{})}
	for _, key := range keys[1:] {
		proof := credential.Proof{Record: all[len(all)-1], Origin: credential.Origin{Requester: "test", Serial: all[0].Serial}}
		all = append(all, h.issue(key, ca.Request{Evidence: proof.RenewalEvidence()}))
	}
	return all
}

func (h holder) revoke(c *ca.Certificate, r revocation.Request) ([]*ca.Certificate, error) {
	r.Serial = c.Serial
	r.Requester = "test"
	return h.Authority.Revoker.RevokeListing(h.t.Context(), r)
}

// states returns the reason of each certificate, or "good".
func (h holder) states(certs ...*ca.Certificate) (states []string) {
	for _, c := range certs {
		state := "good"
		if revoked := must(h.Authority.Inventory.Certificate(h.t.Context(), c.HexSerial())).Revoked; revoked != nil {
			state = revoked.Reason.String()
		}
		states = append(states, state)
	}
	return states
}

// escaped returns the serials of those among some certificates that have escaped a revocation.
func (h holder) escaped(among ...*ca.Certificate) (serials []string) {
	all := must(h.Authority.Revoker.Escaped(h.t.Context()))
	for _, c := range among {
		if slices.ContainsFunc(all, func(e revocation.Covered) bool { return e.Serial == c.Serial }) {
			serials = append(serials, c.Serial)
		}
	}
	return serials
}

func TestWhatARevocationCovers(t *testing.T) {
	const good, stolen, withdrawn, ceased = "good", "keyCompromise", "privilegeWithdrawn", "cessationOfOperation"
	const held = "certificateHold"

	// The first chain changes its key twice, and its middle is revoked. The second chain begins with that middle's key. The last
	// certificate has only the name in common.
	for name, test := range map[string]struct {
		request    revocation.Request
		want       []string
		endsChains bool
	}{
		"superseded": {revocation.Request{Reason: ca.Superseded}, []string{good, "superseded", good, good, good, good}, false},
		"ceased":     {revocation.Request{Reason: ca.CessationOfOperation}, []string{ceased, ceased, ceased, good, good, good}, true},
		"hold":       {revocation.Request{Reason: ca.CertificateHold}, []string{held, held, held, good, good, good}, true},
		"compromise": {revocation.Request{Reason: ca.KeyCompromise}, []string{withdrawn, stolen, withdrawn, stolen, withdrawn, good}, true},
		"only one":   {revocation.Request{Reason: ca.KeyCompromise, Only: true}, []string{good, stolen, good, good, good, good}, false},
		"only the key": {
			revocation.Request{Reason: ca.KeyCompromise, Only: true, SameKey: true},
			[]string{good, stolen, good, stolen, good, good}, false,
		},
	} {
		t.Run(name, func(t *testing.T) {
			h := holder{t, catest.Shared(t)}
			key := h.newKey()
			all := slices.Concat(h.chain(h.newKey(), key, h.newKey()), h.chain(key, h.newKey()), h.chain(h.newKey()))

			scope := revocation.Scope{Reason: test.request.Reason, Extent: test.request.Extent}
			previewed := must(h.Authority.Revoker.Cover(t.Context(), scope, all[1:2]))
			also := must(h.revoke(all[1], test.request))

			expect.Equal(t, "the states", h.states(all...), test.want)
			revoked := slices.DeleteFunc(slices.Clone(test.want), func(state string) bool { return state == good })
			expect.Equal(t, "the certificates in the preview", len(previewed), len(revoked)-1)
			expect.Equal(t, "the certificates in the result", len(also), len(revoked)-1)

			ended := must(h.Authority.Inventory.RevokedInChain(t.Context(), all[0].Serial)) != ""
			expect.Equal(t, "whether the chain has ended", ended, test.endsChains)
			expect.Equal(t, "the escaped certificates", len(h.escaped(all...)), 0)
		})
	}
}

func TestBulkRevocationsCoverChains(t *testing.T) {
	h := holder{t, catest.Shared(t)}
	revoker := h.Authority.Revoker
	request := revocation.BulkRequest{Reason: ca.Unspecified, Requester: "test"}

	bySerial := h.chain(h.newKey(), h.newKey())
	result := must(revoker.RevokeMany(t.Context(), request, func(yield func(string, error) bool) { yield(bySerial[1].HexSerial(), nil) }))
	expect.Equal(t, "revoked by serial", result.Revoked, 2)
	expect.Equal(t, "the covered certificate", result.Also[0].Serial, bySerial[0].Serial)

	byKey := h.chain(h.newKey(), h.newKey())
	expect.Equal(t, "the preview by key", len(must(revoker.CoverKey(t.Context(), revocation.Scope{}, byKey[0].Key))), 2)
	expect.Equal(t, "revoked by key", must(revoker.RevokeKey(t.Context(), request, byKey[0].Key)).Revoked, 2)
}

// A thief who has renewed to a key of their own must not be safe once the stolen key's certificate is gone.
func TestCompromiseCoversTheRenewalsOfSupersededCertificates(t *testing.T) {
	h := holder{t, catest.Shared(t)}
	chain := h.chain(h.newKey(), h.newKey())
	h.Revoke(t, chain[0].Serial, ca.Superseded)

	must(h.Authority.Revoker.RevokeKey(t.Context(), revocation.BulkRequest{Reason: ca.KeyCompromise, Requester: "test"}, chain[0].Key))
	expect.Equal(t, "the renewal", h.states(chain[1]), []string{"privilegeWithdrawn"})
}

// Up to release 0.3.0, a renewal named only its predecessor.
func TestChainOfAnEarlyReleaseIsCovered(t *testing.T) {
	h := holder{t, catest.Shared(t)}
	chain := h.chain(h.newKey())
	for _, fact := range []audit.Fact{
		{Name: "request", Value: "POST /api/v1/renew with the certificate "},
		{Name: "proof", Value: "key of certificate "},
		{Name: "request", Value: "POST /api/v1/renew with the certificate "},
	} {
		fact.Value += chain[len(chain)-1].Serial
		chain = append(chain, h.issue(h.newKey(), ca.Request{Evidence: audit.Evidence{fact}}))
	}

	expect.Equal(t, "the covered certificates", len(must(h.revoke(chain[2], revocation.Request{}))), 3)
}

func TestRevocationFailsForWhatItMayNotCover(t *testing.T) {
	for name, test := range map[string]struct {
		refusal error
		names   bool
	}{
		"forbidden": {refusal.New(refusal.NotAllowed, "serial", "forbidden"), true},
		"hidden":    {refusal.New(refusal.NotFound, "serial", "hidden"), false},
	} {
		t.Run(name, func(t *testing.T) {
			h := holder{t, catest.Shared(t)}
			chain := h.chain(h.newKey(), h.newKey())

			_, err := h.revoke(chain[0], revocation.Request{May: func(*ca.Certificate) error { return test.refusal }})
			if !refusal.Is(err, refusal.WrongState) {
				t.Fatalf("RevokeListing = %v, want the refusal WrongState", err)
			}
			expect.Equal(t, "whether the refusal names the renewal", strings.Contains(err.Error(), chain[1].Serial), test.names)
			expect.Equal(t, "the escaped certificates", h.escaped(chain...), []string{chain[1].Serial})

			must(h.Authority.Revoker.RevokeEscaped(t.Context(), revocation.BulkRequest{Requester: "test"}))
			expect.Equal(t, "the states", h.states(chain...), []string{"unspecified", "unspecified"})
		})
	}
}

func TestUnblockedKeyHasNotEscaped(t *testing.T) {
	h := holder{t, catest.Shared(t)}
	key := h.newKey()
	first := h.issue(key, ca.Request{})
	h.Revoke(t, first.Serial, ca.KeyCompromise)
	err := h.Authority.Revoker.UnblockKey(t.Context(), revocation.KeyChange{Key: first.Key, Requester: "test"})
	expect.ErrorIs(t, "UnblockKey", err, nil)

	expect.Equal(t, "the escaped certificates", len(h.escaped(h.issue(key, ca.Request{}))), 0)
}

func TestChosenEndIsRecordedAndKept(t *testing.T) {
	h := holder{t, catest.Shared(t)}
	key := h.newKey()
	endOf := func(c *ca.Certificate) []string {
		return must(h.Authority.Inventory.Evidence(t.Context(), c)).All(ca.ChainEndFact)
	}

	byDate := h.issue(key, ca.Request{NotAfter: h.Now().Add(time.Hour)})
	byLifetime := h.issue(key, ca.Request{Choices: ca.Choices{Lifetime: time.Hour}})
	for _, c := range []*ca.Certificate{byDate, byLifetime} {
		expect.Equal(t, "the end of the chain", endOf(c), []string{c.NotAfter.UTC().Format(time.RFC3339)})
	}

	byProfile := h.issue(key, ca.Request{})
	renewable := h.issue(key, ca.Request{Choices: ca.Choices{Lifetime: time.Hour}, Renewable: true})
	expect.Equal(t, "the ends of other chains", len(endOf(byProfile))+len(endOf(renewable)), 0)

	renewal := h.issue(key, ca.Request{Renews: must(x509.ParseCertificate(byProfile.DER)), RenewsUntil: byDate.NotAfter})
	expect.Equal(t, "the end of a renewal", renewal.NotAfter, byDate.NotAfter)
}

func TestOldKeyDoesNotRevokeTheRenewals(t *testing.T) {
	hidden := func(*ca.Certificate) error { return refusal.New(refusal.NotFound, "serial", "hidden") }
	for name, test := range map[string]struct {
		before *revocation.Request
		want   string
	}{
		"valid":      {nil, "privilegeWithdrawn"},
		"superseded": {&revocation.Request{Reason: ca.Superseded}, "good"},
		"spared":     {&revocation.Request{Reason: ca.KeyCompromise, Only: true}, "good"},
		"escaped":    {&revocation.Request{May: hidden}, "privilegeWithdrawn"},
	} {
		t.Run(name, func(t *testing.T) {
			h := holder{t, catest.Shared(t)}
			chain := h.chain(h.newKey(), h.newKey())
			if test.before != nil {
				_, _ = h.revoke(chain[0], *test.before) // it fails if the renewal escapes
				expect.Equal(t, "the renewal at first", h.states(chain[1]), []string{"good"})
			}

			_, _ = h.revoke(chain[0], revocation.Request{Reason: ca.KeyCompromise, ByKey: true}) // it may be revoked already
			expect.Equal(t, "the states", h.states(chain...), []string{"keyCompromise", test.want})
		})
	}
}
