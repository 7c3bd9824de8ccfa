package ca_test

import (
	"context"
	"crypto/x509"
	"testing"
	"time"

	"chancery/admin"
	"chancery/admin/policy"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/ca"
	"chancery/ca/catalog"
	"chancery/ca/certsearch"
	"chancery/ca/firedrill"
	"chancery/ca/revocation"
	"chancery/ca/san"
	"chancery/internal/dn"
	"chancery/test/kit/catest"
	"chancery/test/kit/csrtest"
	"chancery/test/kit/entryforms"
	"chancery/test/kit/expect"
	"chancery/test/kit/inject"
	"chancery/test/kit/tier"
)

// In these tests each operation meets each of its faults once: a failed statement, unreadable policies, a failed write to the audit log,
// an unknown name or a truncated encoding. It must fail each time, and then succeed.

// faultyPolicies has no policies, and can fail.
type faultyPolicies struct{ empty *policy.Set }

func (p faultyPolicies) InForce(context.Context) (*policy.Set, error) {
	if err := inject.Point("reading the policies"); err != nil {
		return nil, err
	}
	return p.empty, nil
}

// faultyNode is a CA of its own, whose dependencies are points of package inject.
type faultyNode struct {
	*catest.Node
	t   *testing.T
	ctx context.Context
	h   *catest.CA
	cfg ca.Config
}

func newFaultyNode(t *testing.T) *faultyNode {
	tier.WithoutRace(t)
	h := catest.New(t)
	cfg := h.Config("issuing", h.Now, h.DB.CA())
	cfg.Policies = faultyPolicies{&policy.Set{}}

	n := &faultyNode{t: t, ctx: inject.Ledger(t.Context()), h: h, cfg: cfg}
	n.eachFault("New", func() (err error) {
		n.Node, err = catest.NewNode(n.ctx, cfg)
		return err
	})
	return n
}

func (n *faultyNode) eachFault(what string, operation func() error, spared ...string) {
	n.t.Helper()

	// Each of these has a fallback.
	spared = append(spared, "cache.(*Filter)", "dbstore.(*follower).follow", "(*Authority).asIfRenewed",
		"(*Publisher).revocationDates")
	expect.ErrorIs(n.t, what, inject.EachFault(n.t, what, operation, spared...), nil)
}

func (n *faultyNode) issue() *ca.Certificate {
	return n.h.Issue(n.t, n.Node, csrtest.GoodWithNewKey("www.lab.example"))
}

func errorOf[T any](_ T, err error) error { return err }

// faultyRequest asks for a server certificate.
func faultyRequest(csr []byte) ca.Request {
	return ca.Request{Profile: inject.Name("tls-server"), Issuer: inject.Name("issuing"), CSR: inject.DER(csr), Requester: "test"}
}

func TestIssuanceReportsEachFault(t *testing.T) {
	t.Parallel()
	n := newFaultyNode(t)
	ctx := n.ctx
	csr := csrtest.Good("www.lab.example")
	names := []san.Name{{Kind: san.DNS, Value: "www.lab.example"}}
	c := n.issue()
	once := ca.Once{Key: [32]byte{1}, Body: [32]byte{2}}

	n.eachFault("Admit", func() error {
		return errorOf(n.Admit(ctx, ca.Request{Profile: inject.Name("tls-server"), Requester: "test"}))
	})
	n.eachFault("Prepare", func() error { return errorOf(n.Prepare(ctx, faultyRequest(csr))) })
	n.eachFault("IssueOnce", func() error { return errorOf(n.IssueOnce(ctx, faultyRequest(csr), once)) })
	n.eachFault("Repeat", func() error { return errorOf(n.Repeat(ctx, once)) })
	n.eachFault("CheckNames", func() error { return n.CheckNames(ctx, "tls-server", "issuing", names) })
	n.eachFault("CheckValidity", func() error {
		return n.CheckValidity(ctx, inject.Name("tls-server"), time.Time{}, n.h.Now().Add(time.Hour))
	})
	n.eachFault("CertificateTerms", func() error { return errorOf(n.CertificateTerms(ctx, faultyRequest(csr))) })
	n.eachFault("KeyInTerms", func() error { return errorOf(ca.KeyInTerms(inject.DER(csr))) })
	n.eachFault("Profiles", func() error { return errorOf(n.Registry.Profiles(ctx)) })
	n.eachFault("ServingIssuer", func() error { return errorOf(n.Registry.ServingIssuer(ctx, "")) })
	profile := must(n.Registry.Profile(ctx, "tls-server"))
	n.eachFault("TryProfile", func() error { return n.TryProfile(ctx, profile) })
	n.eachFault("CreateCSR", func() error {
		return errorOf(n.CreateCSR(ctx, inject.Name("spare"), must(dn.FromDER(must(n.h.HSM.Key("spare")).Subject())), "test"))
	})

	n.eachFault("Drill", func() error { return errorOf(n.Drills.Drill(ctx, inject.Name("issuing"), "limited", nil)) })
	n.eachFault("StandIn", func() error {
		standIn, err := n.StandIn(ctx, inject.Name("issuing"), "")
		if err != nil {
			return err
		}
		return errorOf(standIn.Try(ctx, c, must(x509.ParseCertificate(c.DER))))
	})
	n.eachFault("Share", func() error {
		_, _, err := n.Drills.Share(ctx, "issuing", "limited")
		return err
	})
	n.eachFault("KeepReport", func() error {
		return errorOf(n.Drills.KeepReport(ctx, &firedrill.Report{Issuer: inject.Name("issuing")}, ""))
	})

	entryforms.Expect(t, n.h.DB)
}

func TestCertificatesOfOwnKeysReportEachFault(t *testing.T) {
	t.Parallel()
	n := newFaultyNode(t)
	ctx := n.ctx
	key := newCodeKey()
	const profile = "code-signing"

	n.eachFault("MayCertify", func() error { return n.MayCertify(ctx, inject.Name(profile), audit.PurposeCode, inject.Name("P-256")) })
	n.eachFault("CheckCertificateOfOwnKey", func() error {
		return n.CheckCertificateOfOwnKey(ctx, inject.Name("issuing"), key, inject.Name(profile))
	})
	n.eachFault("CertificateOfOwnKey", func() error {
		return errorOf(n.CertificateOfOwnKey(ctx, inject.Name("issuing"), key, inject.Name(profile)))
	})

	var first *ca.Certificate
	n.eachFault("CertificateFor", func() (err error) {
		first, err = n.CertificateFor(ctx, inject.Name("ocsp"), ca.OCSPProfile)
		return err
	})
	n.eachFault("Requested", func() error { return errorOf(n.Requested(ctx, inject.Name("ocsp"), ca.OCSPProfile)) })
	n.eachFault("CertifyLike", func() error {
		like := *first
		like.DER = inject.DER(like.DER)
		return errorOf(n.CertifyLike(ctx, inject.Name("ocsp-later"), &like))
	})
	n.eachFault("ResponderCertificate", func() error {
		return errorOf(n.ResponderCertificate(ctx, inject.Name("limited"), inject.Name("ocsp")))
	})
}

func TestHierarchyReportsEachFault(t *testing.T) {
	t.Parallel()
	n := newFaultyNode(t)
	ctx, hierarchy := n.ctx, n.Hierarchy
	spec := func() ca.IssuerSpec {
		spec := catest.SpareSpec
		spec.Profile = inject.Name(spec.Profile)
		spec.RawSubject = must(n.h.HSM.Key("spare")).Subject()
		return spec
	}
	grant := func(acts ...string) *admin.Grant { return inject.Input(grantOf(acts...), grantOf("something else")) }

	n.eachFault("IssuerTerms", func() error {
		return errorOf(hierarchy.IssuerTerms(ctx, spec(), "P-256"))
	})
	n.eachFault("MayMakeIssuer", func() error {
		spec := spec()
		spec.Parent = inject.Name(spec.Parent)
		return hierarchy.MayMakeIssuer(ctx, spec, "P-256")
	})
	n.eachFault("PrepareIssuer", func() error {
		spec := spec()
		spec.Parent = inject.Name(spec.Parent)
		spec.KeyName = inject.Name(spec.KeyName)
		return errorOf(hierarchy.PrepareIssuer(ctx, grant(quorum.SignCAAct("root", "spare")), spec))
	})

	n.eachFault("CrossTerms", func() error {
		return errorOf(hierarchy.CrossTerms(ctx, inject.Name("limited"), inject.Name("issuing")))
	})
	n.eachFault("PrepareCross", func() error {
		g := grant(quorum.CrossSignAct("root", "issuing"))
		return errorOf(hierarchy.PrepareCross(ctx, g, inject.Name("root"), inject.Name("issuing"), inject.Name("issuing")))
	})
	n.eachFault("PrepareRollover", func() error {
		next := ca.IssuerSpec{Name: inject.Name("issuing"), Profile: inject.Name("issuing")}
		return errorOf(hierarchy.PrepareRollover(ctx, grant(quorum.CrossSignAct("root", "issuing")), inject.Name("root"), next))
	})

	csr := csrtest.WithSubject(catest.SpareSpec.Subject, x509.CertificateRequest{})
	mesh := func() admin.SubordinateParameters {
		r := meshRequest(inject.DER(csr))
		r.Profile = inject.Name(r.Profile)
		r.Validity = inject.Input("30d", "soon")
		r.Permit = []string{inject.Input("dns:mesh.test", "mesh:")}
		return r
	}
	n.eachFault("SubordinateTerms", func() error { return errorOf(hierarchy.SubordinateTerms(ctx, mesh())) })
	var prepared *ca.Prepared
	n.eachFault("PrepareSubordinate", func() (err error) {
		r := mesh()
		r.Issuer = inject.Name(r.Issuer)
		prepared, err = hierarchy.PrepareSubordinate(ctx, grant(r.Act()), r)
		return err
	})
	must(n.Issue(ctx, prepared, ca.RowChanges{}))

	n.eachFault("Issuers", func() error { return errorOf(n.Registry.Issuers(ctx)) })
	n.eachFault("Refresh", func() error { return errorOf(n.Registry.Refresh(ctx)) })
	n.eachFault("Chains", func() error { return errorOf(n.Registry.Chains(inject.Name("issuing"))) })
	n.eachFault("CheckNoSubordinate", func() error { return ca.CheckNoSubordinate(ctx, n.cfg.Storage.Issuers, inject.Input("a", "mesh")) })

	serial := must(n.Registry.Subordinates(t.Context()))[0].Serial()
	n.eachFault("RevokeSubordinate", func() error {
		r := admin.RevokeIssuerParameters{Name: "mesh", Cause: inject.Name("superseded"), Serials: []string{inject.Name(serial)}}
		return n.Revoker.RevokeSubordinate(ctx, grant(r.Acts()...), r)
	})
	n.eachFault("MayRevokeIssuer", func() error {
		return n.Revoker.MayRevokeIssuer(ctx, inject.Name("limited"), inject.Name("superseded"))
	})
	n.eachFault("RevokeIssuer", func() error {
		return n.Revoker.RevokeIssuer(ctx, grant(quorum.RevokeIssuerAct("limited", "superseded")), inject.Name("limited"), "superseded")
	})

	entryforms.Expect(t, n.h.DB)
}

func TestInventoryReportsEachFault(t *testing.T) {
	t.Parallel()
	n := newFaultyNode(t)
	ctx, inventory := n.ctx, n.Inventory
	c := n.issue()
	cert := must(x509.ParseCertificate(c.DER))
	serials := []string{c.Serial}

	n.eachFault("Certificate", func() error { return errorOf(inventory.Certificate(ctx, inject.Name(c.Serial))) })
	n.eachFault("CertificateByDER", func() error { return errorOf(inventory.CertificateByDER(ctx, inject.DER(c.DER))) })
	n.eachFault("SerialRevoked", func() error { return errorOf(inventory.SerialRevoked(ctx, cert.AuthorityKeyId, []byte{1})) })
	n.eachFault("Certified", func() error { return errorOf(inventory.Certified(ctx, cert.PublicKey)) })
	n.eachFault("SameKey", func() error { return errorOf(inventory.SameKey(ctx, c)) })
	n.eachFault("Chains", func() error { return errorOf(inventory.Chains(ctx, serials)) })
	n.eachFault("Issued", func() error { return errorOf(inventory.Issued(ctx, serials)) })
	n.eachFault("UnexpiredRenewals", func() error { return errorOf(inventory.UnexpiredRenewals(ctx)) })
	n.eachFault("RevokedInChain", func() error { return errorOf(inventory.RevokedInChain(ctx, c.Serial)) })
	n.eachFault("Evidence", func() error { return errorOf(inventory.Evidence(ctx, c)) })
	n.eachFault("LiveEvidence", func() error { return errorOf(inventory.LiveEvidence(ctx, c)) })
	n.eachFault("Expiry", func() error { return errorOf(inventory.Expiry(ctx, c.NotBefore, c.NotAfter, nil)) })

	must(0, n.Revoker.BlockKey(ctx, revocation.KeyChange{Key: [32]byte{1}, Reason: "test", Requester: "test"}))
	n.eachFault("BlockedKey", func() error { return errorOf(inventory.BlockedKey(ctx, [32]byte{1}, nil)) })

	// 1234 may be hexadecimal or decimal, so both are looked up, and then the revocations.
	err := inject.EachFault(t, "Certificate of an unknown serial", func() error { return errorOf(inventory.Certificate(ctx, "1234")) })
	expect.Error(t, "Certificate of an unknown serial", err, "1234")

	list := catalog.Catalog{Storage: n.h.DB.Inventory(), Describe: inventory.Describe}
	for _, search := range []string{"", "www.lab"} {
		q := ca.Query{Limit: 100, At: n.h.Now(), Terms: must(certsearch.Parse(search, n.h.Now()))}
		n.eachFault("FillPage of "+search, func() error { return errorOf(ca.FillPage(ctx, inventory.Certificates, q)) })
		n.eachFault("Sorted of "+search, func() error { return errorOf(list.Sorted(ctx, q, catalog.ByName)) })
	}
	n.eachFault("Notes", func() error { return errorOf(list.Notes(ctx, nil, c)) })
	n.eachFault("UnsavedKeys", func() error { return errorOf(list.UnsavedKeys(ctx, "test", n.h.Now())) })
}

func TestRevocationReportsEachFault(t *testing.T) {
	t.Parallel()
	n := newFaultyNode(t)
	ctx, revoker := n.ctx, n.Revoker
	held, stolen := n.issue(), n.issue()
	n.h.Issue(t, n.Node, csrtest.Good("fleet.lab.example"))
	bulk := revocation.BulkRequest{Reason: ca.Superseded, Requester: "test"}

	n.eachFault("Revoke", func() error {
		return revoker.Revoke(ctx, revocation.Request{
			Issuer: inject.Name("issuing"), Serial: inject.Name(held.Serial), Reason: inject.Input(ca.CertificateHold, 7),
		})
	}, "(*Revoker).certificateOf", "(*Revoker).finish") // these follow the revocation, which cannot be repeated
	n.eachFault("Release", func() error {
		return revoker.Release(ctx, revocation.ReleaseRequest{Issuer: inject.Name("issuing"), Serial: inject.Name(held.Serial)})
	})

	compromise := revocation.Scope{Reason: ca.KeyCompromise}
	n.eachFault("Cover", func() error { return errorOf(revoker.Cover(ctx, compromise, []*ca.Certificate{stolen})) })
	n.eachFault("CoverKey", func() error { return errorOf(revoker.CoverKey(ctx, compromise, stolen.Key)) })
	n.eachFault("Exposed", func() error {
		for _, err := range revoker.Exposed(ctx, stolen.Key, n.h.Now().Add(-time.Hour)) {
			if err != nil {
				return err
			}
		}
		return nil
	})

	// The second certificate of the key escapes the limited revocation of the first.
	shared := csrtest.GoodWithNewKey("shared.lab.example")
	first := n.h.Issue(t, n.Node, shared)
	n.h.Issue(t, n.Node, shared)
	must(n.h.Ledger.Append(t.Context(), audit.Event(audit.OpConfig, nil),
		ca.RevokeSerial{Issuer: must(n.Registry.Issuer("issuing")).SPKI(), Serial: must(ca.ParseSerial(first.Serial)),
			Reason: ca.KeyCompromise, At: n.h.Now()},
		ca.BlockKey{SPKI: first.Key, At: n.h.Now()}))
	n.eachFault("RevokeEscaped", func() error { return errorOf(revoker.RevokeEscaped(ctx, bulk)) }, "(*Revoker).revokeEach")

	var chosen revocation.Chosen
	parameters := admin.RevokeManyParameters{Search: "fleet.lab", Cause: "superseded"}
	n.eachFault("Choose", func() (err error) {
		search := inject.Input(parameters.Search, "state:none")
		chosen, err = revocation.Choose(ctx, n.Inventory.Certificates, search, ca.Query{At: n.h.Now()}, 9, (*ca.Certificate).EndEntity)
		return err
	})
	n.eachFault("KeepChosen", func() error { return revoker.KeepChosen(ctx, &chosen, &parameters, "test", "") })
	n.eachFault("RevokeChosen", func() error {
		return errorOf(revoker.RevokeChosen(ctx, grantOf(quorum.RevokeManyAct(1, chosen.Digest, "superseded")), parameters))
	})

	n.eachFault("RevokeMany", func() error {
		return errorOf(revoker.RevokeMany(ctx, bulk, func(yield func(string, error) bool) { yield(held.Serial, inject.Point("the list")) }))
	})
	n.eachFault("RevokeFound", func() error {
		q := ca.Query{At: n.h.Now(), Terms: must(certsearch.Parse("shared.lab", n.h.Now()))}
		return errorOf(revoker.RevokeFound(ctx, bulk, q))
	})
	n.eachFault("RevokeOfKey", func() error { return revoker.RevokeOfKey(ctx, stolen.Key, func(string) bool { return true }) },
		"(*Revoker).certificateOf", "(*Revoker).finish")
	n.eachFault("RevokeKey", func() error {
		return errorOf(revoker.RevokeKey(ctx, revocation.BulkRequest{Reason: ca.KeyCompromise, Requester: "test"}, held.Key))
	})

	change := revocation.KeyChange{Key: [32]byte{1}, Reason: "test", Requester: "test"}
	n.eachFault("BlockKey", func() error { return revoker.BlockKey(ctx, change) })
	n.eachFault("BlockedKeys", func() error { return errorOf(revoker.BlockedKeys(ctx, 0, 9)) })
	n.eachFault("UnblockKey", func() error { return revoker.UnblockKey(ctx, change) })

	entryforms.Expect(t, n.h.DB)
}

func TestCRLsReportEachFault(t *testing.T) {
	t.Parallel()
	n := newFaultyNode(t)
	ctx := n.ctx
	c := n.issue()
	n.h.Revoke(t, c.Serial, ca.Superseded)

	n.eachFault("FreshCRLs", func() error {
		n.h.Advance(2 * time.Second)
		return n.Publisher.FreshCRLs(ctx)
	})
	n.h.FreshCRLs(t, n.Node)

	// A publisher serves from its cache, so each attempt has a new one.
	publisher := func() *revocation.Publisher { return revocation.NewPublisher(n.Registry, n.cfg) }
	n.eachFault("CurrentCRL", func() error { return errorOf(publisher().CurrentCRL(ctx, inject.Name("issuing"), 0, false)) })
	n.eachFault("OwnCRLs", func() error { return errorOf(publisher().OwnCRLs(ctx, inject.Name("issuing"))) })
	n.eachFault("CRLs", func() error {
		return publisher().CRLs(ctx, inject.Name("issuing"), func(*revocation.Published) error { return inject.Point("the callback") })
	})

	crl := must(n.Publisher.CRL(t.Context(), "issuing", 0, false))
	n.eachFault("ImportCRL", func() error {
		r := revocation.CRLRequest{Issuer: inject.Name("issuing"), DER: inject.DER(crl.DER), Requester: "test"}
		n.h.Advance(2 * time.Second)
		return errorOf(n.Revoker.ImportCRL(ctx, r))
	})

	entryforms.Expect(t, n.h.DB)
}

func TestRecoveryRevokesWhatWasLostAndReportsEachFault(t *testing.T) {
	t.Parallel()
	n := newFaultyNode(t)
	ctx, ledger, storage := n.ctx, n.h.Ledger, n.cfg.Storage
	issuer := must(n.Registry.Issuer("issuing")).SPKI()
	revoked, kept := n.issue(), n.issue()
	at := n.h.Now().Add(-time.Minute).UTC().Truncate(time.Second)
	grant := [32]byte{9}
	lost := []audit.LostSerial{
		{Issuer: issuer, Serial: must(ca.ParseSerial(kept.Serial)), IfUnknown: true},
		{Issuer: [32]byte{1}, Serial: []byte{1}},
		{Issuer: issuer, Serial: must(ca.ParseSerial(revoked.Serial)), At: time.Unix(0, 0)},
		{Issuer: issuer, Serial: []byte{2}, Shard: 3, Reason: "keyCompromise", At: at, Since: at, Blocked: [32]byte{2}},
	}

	n.eachFault("Recover", func() error {
		_, ofLostIssuers, err := revocation.Recover(ctx, ledger, storage, grant, lost)
		if err == nil {
			expect.Equal(t, "the serials of lost issuers", ofLostIssuers, 1)
		}
		return err
	})

	expect.Equal(t, "the certificate that the database still has", must(n.Inventory.Certificate(t.Context(), kept.Serial)).Revoked, nil)
	undated := must(n.Inventory.Certificate(t.Context(), revoked.Serial)).Revoked
	expect.Equal(t, "whether a revocation without a date has the recovery's", undated.At.After(at), true)

	entry := must(ledger.Leaf(t.Context(), ledger.Head().Size-1))
	var want audit.Fields
	want.Hash(audit.TagIssuer, issuer)
	want.Bytes(audit.TagSerial, []byte{2})
	want.Text(audit.TagReason, "keyCompromise")
	want.Uint64(audit.TagRevokedAt, uint64(at.Unix()))
	want.Hash(audit.TagGrant, grant)
	want.Text(audit.TagState, "lost")
	want.Shard(3)
	want.Hash(audit.TagBlocked, [32]byte{2})
	issuerEnds := must(n.Registry.Issuer("issuing")).Certificate().NotAfter
	revocation.AddTerms(&want, at, revocation.RetentionOfUnknown(ca.KeyCompromise, issuerEnds))
	expect.Equal(t, "the fields of the last entry", entry.Fields, want.Sorted())

	n.eachFault("RevokeUnrecorded", func() error {
		unrecorded := audit.LostSerial{Issuer: inject.Input(issuer, [32]byte{1}), Serial: []byte{3}}
		return revocation.RevokeUnrecorded(ctx, ledger, storage, unrecorded)
	})

	entryforms.Expect(t, n.h.DB)
}
