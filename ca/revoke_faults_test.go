package ca_test

import (
	"context"
	"crypto"
	"crypto/rand"
	"crypto/x509"
	"encoding/hex"
	"math/big"
	"testing"
	"time"

	"chancery/admin/quorum"
	"chancery/ca"
	"chancery/ca/revocation"
	"chancery/test/kit/catest"
	"chancery/test/kit/csrtest"
	"chancery/test/kit/expect"
	"chancery/test/kit/inject"
)

// Revocations run concurrently and cannot be undone. So these tests use an [inject.Group], and each run has certificates of its own.

func listOf(serials ...string) func(func(string, error) bool) {
	return func(yield func(string, error) bool) {
		for _, serial := range serials {
			if !yield(serial, nil) {
				return
			}
		}
	}
}

// unrecorded returns a certificate that has no row, signed with the key of [replaceIssuerKey].
func unrecorded(a *catest.Node, key crypto.Signer, changes ...limit) *x509.Certificate {
	template := &x509.Certificate{
		SerialNumber: new(big.Int).SetBytes(ca.NewSerial()), NotAfter: time.Now().AddDate(1, 0, 0),
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	}
	for _, change := range changes {
		change(template)
	}

	issuer := must(a.Registry.Issuer("issuing")).Certificate()
	return must(x509.ParseCertificate(must(x509.CreateCertificate(rand.Reader, template, issuer, newCodeKey().Public(), key))))
}

// presenting asks for the revocation of a certificate by its bytes.
func presenting(c *x509.Certificate, reason ca.Reason) revocation.Request {
	return revocation.Request{Serial: hex.EncodeToString(c.SerialNumber.Bytes()), Certificate: c.Raw, Reason: reason, Requester: "test"}
}

// crlListing returns a CRL whose number is lower than any that the issuer has used, signed with the key of [replaceIssuerKey].
func crlListing(a *catest.Node, key crypto.Signer, entries ...x509.RevocationListEntry) revocation.CRLRequest {
	list := &x509.RevocationList{
		Number: big.NewInt(0), ThisUpdate: time.Now(), NextUpdate: time.Now().Add(time.Hour), RevokedCertificateEntries: entries,
	}
	issuer := must(a.Registry.Issuer("issuing")).Certificate()
	return revocation.CRLRequest{Issuer: "issuing", DER: must(x509.CreateRevocationList(rand.Reader, list, issuer, key))}
}

func entryFor(serial []byte, reason ca.Reason) x509.RevocationListEntry {
	return x509.RevocationListEntry{SerialNumber: new(big.Int).SetBytes(serial), RevocationTime: time.Now(), ReasonCode: int(reason)}
}

// revoking is a node whose dependencies are the points of a group.
type revoking struct {
	*catest.Node
	t      *testing.T
	h      *fixture
	ctx    context.Context
	faults inject.Group
}

func (h *fixture) revoking(t *testing.T, views ...view) *revoking {
	r := &revoking{t: t, h: h}
	r.ctx = r.faults.Context(t.Context())
	r.Node = h.nodeWith(t, append(views, pointsOf(&r.faults))...)
	return r
}

func (r *revoking) eachFault(what string, operation func() error) {
	r.t.Helper()
	eachFault(r.t, &r.faults, what, operation)
}

// twoOfOneKey issues two certificates for a new key, and returns the first.
func (r *revoking) twoOfOneKey() *ca.Certificate {
	csr := csrtest.GoodWithNewKey("twice.lab.example")
	first := r.h.Issue(r.t, r.h.Authority, csr)
	r.h.Issue(r.t, r.h.Authority, csr)
	return first
}

func TestConcurrentRevocationsReportEachFault(t *testing.T) {
	t.Parallel()
	h := &fixture{catest.New(t)}
	r := h.revoking(t)
	compromise := revocation.BulkRequest{Reason: ca.KeyCompromise, Requester: "test"}

	r.eachFault("Revoke by the key of a superseded certificate", func() error {
		c := r.twoOfOneKey()
		h.Revoke(t, c.Serial, ca.Superseded)
		return r.Revoker.Revoke(r.ctx, revocation.Request{Serial: c.Serial, Reason: ca.KeyCompromise, ByKey: true})
	})
	r.eachFault("RevokeMany that spares a certificate of the key", func() error {
		limited := compromise
		limited.Only = true
		return errorOf(r.Revoker.RevokeMany(r.ctx, limited, listOf(r.twoOfOneKey().HexSerial())))
	})
	r.eachFault("RevokeKey", func() error { return errorOf(r.Revoker.RevokeKey(r.ctx, compromise, newCodeKey().SPKIHash())) })

	renewed := holder{t, h.CA}
	chain := renewed.chain(renewed.newKey(), renewed.newKey())
	r.eachFault("Cover of a renewal chain", func() error { return errorOf(r.Revoker.Cover(r.ctx, revocation.Scope{}, chain[:1])) })

	chain[1].Archived = true
	r.eachFault("Cover of an archived certificate", func() error { return errorOf(r.Revoker.Cover(r.ctx, revocation.Scope{}, chain[1:])) })
}

func TestRevocationsWithoutRowsReportEachFault(t *testing.T) {
	t.Parallel()
	h := &fixture{catest.New(t)}
	h.FreshCRLs(t, h.Authority)

	for _, predecessor := range []string{"", "old.example"} {
		r := h.revoking(t, func(cfg *ca.Config) { cfg.Predecessor = predecessor })
		key := replaceIssuerKey(r.Node, "issuing")
		r.eachFault("Revoke of a presented certificate", func() error {
			return r.Revoker.Revoke(r.ctx, presenting(unrecorded(r.Node, key), ca.Superseded))
		})
	}

	r := h.revoking(t)
	key := replaceIssuerKey(r.Node, "issuing")
	r.eachFault("ImportCRL of a lost serial", func() error {
		return errorOf(r.Revoker.ImportCRL(r.ctx, crlListing(r.Node, key, entryFor(ca.NewSerial(), ca.Superseded))))
	})
	r.eachFault("ImportCRL of a stored certificate", func() error {
		serial := csrtest.Unhex(t, h.Issue(t, h.Authority, serverRequest().CSR).Serial)
		return errorOf(r.Revoker.ImportCRL(r.ctx, crlListing(r.Node, key, entryFor(serial, ca.Superseded))))
	})

	must(0, r.Revoker.Revoke(t.Context(), presenting(unrecorded(r.Node, key), ca.KeyCompromise)))
	r.eachFault("Escaped from an imported certificate", func() error { return errorOf(r.Revoker.Escaped(r.ctx)) })

	restored := h.revoking(t, onlyIssuers(h.madeUp("root", "root"), h.madeUp("limited", "root")))
	restored.eachFault("RevokeIssuer of a restored issuer", func() error {
		grant := grantOf(quorum.RevokeIssuerAct("limited", "unspecified"))
		return restored.Revoker.RevokeIssuer(restored.ctx, grant, "limited", "unspecified")
	})
	expect.Equal(t, "whether the node knows of it", must(restored.Registry.Issuer("limited")).Revoked(), true)
}
