package adopt_test

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"slices"
	"testing"
	"time"

	"chancery/admin"
	"chancery/audit"
	"chancery/ca"
	"chancery/ca/adopt"
	"chancery/test/kit/catest"
	"chancery/test/kit/csrtest"
	"chancery/test/kit/expect"
	"chancery/test/kit/inject"
)

func grantFor(in adopt.Issuer) *admin.Grant {
	return must(admin.Genesis(audit.Head{}, []string{must(in.Act())}))
}

func TestRestoredIssuerMustBeReadableAndLeaveRoomForCRLs(t *testing.T) {
	root := csrtest.NewExternalCA(time.Now()).Cert
	check := func(r adopt.RestoredIssuer) error {
		_, err := r.Check(root)
		return err
	}

	expect.Error(t, "an unreadable certificate", check(adopt.RestoredIssuer{DER: []byte{1}}), "malformed certificate")
	withChain := adopt.RestoredIssuer{DER: root.Raw, Adoption: &ca.Adoption{Above: [][]byte{{1}}}}
	expect.Error(t, "an unreadable chain", check(withChain), "certificate 1 in the chain cannot be read")
	expect.Boundary(t, "the CRL number", 1<<62-1, 1<<62, func(n uint64) error {
		return check(adopt.RestoredIssuer{DER: root.Raw, CRLNumber: n})
	})
}

func TestRestoredIssuerTakesWhatItCannotReadForRevoked(t *testing.T) {
	der := csrtest.NewExternalCA(time.Now()).Cert.Raw

	expect.Equal(t, "a certificate on no CRL", adopt.RestoredIssuer{}.Revokes(der), false)
	expect.Equal(t, "an unreadable certificate", adopt.RestoredIssuer{}.Revokes([]byte{1}), true)
	expect.Equal(t, "an unreadable CRL", adopt.RestoredIssuer{CRL: []byte{1}}.Revokes(der), true)
}

func TestOtherChainMustBeReadable(t *testing.T) {
	h := catest.Shared(t)
	in := adoptable(t, h)
	in.Others = [][][]byte{{in.DER, {1}}}

	_, err := h.Adoptions.Adoptable(t.Context(), in)
	expect.Error(t, "Adoptable", err, "certificate 2 in the chain cannot be read")
}

// withoutRoot is a database that lacks the issuer "root".
type withoutRoot struct{ ca.IssuerRows }

func (w withoutRoot) Issuers(ctx context.Context) ([]ca.IssuerRecord, error) {
	all, err := w.IssuerRows.Issuers(ctx)
	return slices.DeleteFunc(all, func(r ca.IssuerRecord) bool { return r.Name == "root" }), err
}

func TestRootIsItsOwnParentWhenItIsAdopted(t *testing.T) {
	h := catest.Shared(t)
	cfg := h.Config("issuing", h.Now, h.DB.CA())
	cfg.Storage.Issuers = withoutRoot{cfg.Storage.Issuers}
	service := adopt.New(must(catest.NewNode(t.Context(), cfg)).Registry, cfg)

	// The key has an issuer in the real database, so the row is only looked at.
	var parent string
	h.DB.Fail.Store(new(func(change audit.RowChange) error {
		if row, isIssuer := change.(ca.PutRestoredIssuer); isIssuer {
			parent = row.Parent
			return inject.ErrInjected
		}
		return nil
	}))
	defer h.DB.Fail.Store(nil)

	in := adopt.Issuer{Name: "old-root", KeyName: "root", DER: must(h.Authority.Registry.IssuerCertificate("root"))}
	expect.ErrorIs(t, "Adopt", service.Adopt(t.Context(), grantFor(in), in), inject.ErrInjected)
	expect.Equal(t, "its parent", parent, "old-root")
}

func TestWhatAdoptionsAndRestoresLeaveBehind(t *testing.T) {
	h := catest.New(t)
	ctx := t.Context()
	lastEntry := func() audit.Leaf { return must(h.Ledger.Leaf(ctx, h.Ledger.Head().Size-1)) }

	t.Run("an import wakes the publisher only for a revocation", func(t *testing.T) {
		a, service := node(t, h, "issuing", h.DB.CA())
		for wakeups, revoked := range []*ca.Revocation{nil, {At: h.Now()}} {
			certificates := []ca.ForeignCertificate{{Serial: []byte{1}, NotAfter: h.Now(), Revoked: revoked}}
			must(service.ImportCertificates(ctx, adopt.ImportRequest{Issuer: "spare", Certificates: certificates}))
			expect.Equal(t, "the requests for a CRL", len(a.Registry.CRLWanted()), wakeups)
		}
	})

	t.Run("an issuer that is recorded but not loaded is reported", func(t *testing.T) {
		var readsFail error
		cfg := h.Config("issuing", h.Now, h.DB.CA())
		ofRegistry := cfg
		ofRegistry.Storage = catest.Intercept(cfg.Storage, func(string) error { return readsFail })
		registry := must(catest.NewNode(ctx, ofRegistry)).Registry

		for _, step := range []string{"is adopted", "is renewed"} {
			in := adoptable(t, h)
			in.Renews = step == "is renewed"
			readsFail = inject.ErrInjected
			expect.Error(t, "Adopt", adopt.New(registry, cfg).Adopt(ctx, grantFor(in), in), step+", and this node keeps trying")

			readsFail = nil
			expect.ErrorIs(t, "Load", registry.Load(ctx, in.Name), nil)
		}
	})

	t.Run("a restored issuer has a digest only of a chain, and its revocations have their shard", func(t *testing.T) {
		for _, revoked := range [][]ca.CarryRevocation{nil, {{Serial: []byte{1}, Shard: 3, At: h.Now()}}} {
			name := rand.Text()
			must(adopt.RestoreIssuers(ctx, h.Ledger, adopt.Predecessor{Origin: "lost.example"}, []adopt.RestoredIssuer{{
				Name: name, KeyName: name, Parent: name, DER: csrtest.NewExternalCA(h.Now()).Cert.Raw,
				Adoption: &ca.Adoption{}, Revoked: revoked,
			}}))

			_, hasChain := lastEntry().Hash(audit.TagChain)
			shard, _ := lastEntry().Uint(audit.TagShard)
			expect.Equal(t, "whether the entry has a chain", hasChain, false)
			expect.Equal(t, "its shard", shard, uint64(3*len(revoked)))
		}

		root := csrtest.NewExternalCA(h.Now())
		der := root.Sign(&x509.CertificateRequest{PublicKey: csrtest.ECKey().Public()}, func(*x509.Certificate) {})
		must(adopt.RestoreIssuers(ctx, h.Ledger, adopt.Predecessor{Origin: "lost.example"}, []adopt.RestoredIssuer{{
			Name: "inner", KeyName: "inner", Parent: "inner", DER: der, Adoption: &ca.Adoption{Above: [][]byte{root.Cert.Raw}},
		}}))
		chain, _ := lastEntry().Hash(audit.TagChain)
		expect.Equal(t, "the digest of a chain", chain, sha256.Sum256(root.Cert.Raw))
	})
}

func TestAdoptableCompletesACertificateWithoutKeyUsage(t *testing.T) {
	h := catest.Shared(t)
	key := must(h.HSM.Key("spare"))
	root := csrtest.NewExternalCA(h.Now())
	request := &x509.CertificateRequest{RawSubject: key.Subject(), PublicKey: key.Public()}
	der := root.Sign(request, func(c *x509.Certificate) { c.KeyUsage = 0 })

	cert := must(h.Adoptions.Adoptable(t.Context(), adopt.Issuer{Name: "old", KeyName: "spare", DER: der, Above: [][]byte{root.Cert.Raw}}))
	expect.Equal(t, "the key usage", cert.KeyUsage, x509.KeyUsageCertSign|x509.KeyUsageCRLSign)
}
