package ca_test

import (
	"bytes"
	"context"
	"crypto/x509"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"chancery/audit"
	"chancery/ca"
	"chancery/ca/certprofile"
	"chancery/dbstore/tables"
	"chancery/test/kit/await"
	"chancery/test/kit/catest"
	"chancery/test/kit/csrtest"
	"chancery/test/kit/expect"
	"chancery/test/kit/inject"
	"chancery/test/kit/program"
)

func TestRegistryRefusesAnUnknownIssuer(t *testing.T) {
	a := home(t).Authority
	ctx, registry := t.Context(), a.Registry
	profile := must(registry.Profile(ctx, "tls-server"))
	request := serverRequest()
	request.Issuer = "nobody"

	for what, err := range map[string]error{
		"IssuerCertificate": errorOf(registry.IssuerCertificate("nobody")),
		"ChainWithRoot":     errorOf(registry.ChainWithRoot("nobody")),
		"CACertificates":    errorOf(registry.CACertificates("nobody")),
		"PathToRoot":        errorOf(registry.PathToRoot("nobody")),
		"Route":             errorOf(registry.Route(profile, "nobody")),
		"Restrict":          errorOf(ca.NameLimits{}.Restrict(registry.Route)(profile, "nobody")),
		"Responder":         errorOf(a.Responder(ctx, "nobody")),
		"Preview":           errorOf(a.Preview(ctx, "tls-server", nil, request)),
		"Shadow":            errorOf(a.Shadow(ctx, "tls-server", nil, "nobody", nil)),
		"Evidence":          errorOf(a.Inventory.Evidence(ctx, &ca.Certificate{Issuer: "nobody"})),
		"MaySignBriefCAs":   a.Hierarchy.MaySignBriefCAs(ca.StandingApproval{Issuer: "nobody"}),
	} {
		expect.Error(t, what, err, `there is no issuer "nobody"`)
	}

	expect.Equal(t, "Successors", registry.Successors("nobody"), nil)
	expect.ErrorIs(t, "Load", registry.Load(ctx, "nobody"), audit.ErrNotFound)
	expect.Outcome(t, "CheckNames, which leaves that refusal to Prepare", a.CheckNames(ctx, "tls-server", "nobody", hosts("a.example")), "")
}

func TestNothingIsPromisedBelowAnIssuerThatDoesNotLoad(t *testing.T) {
	h := home(t)
	a := h.nodeWith(t, unreadableIssuer("root"))
	ctx := t.Context()
	mesh := meshRequest(csrtest.GoodWithNewKey())
	mesh.Issuer = "issuing"
	mesh.Permit = []string{"dns:mesh.example"}

	for what, err := range map[string]error{
		"Route":              errorOf(a.Registry.Route(must(a.Registry.Profile(ctx, "tls-server")), "issuing")),
		"Lineage":            errorOf(must(a.Registry.Issuer("issuing")).Lineage()),
		"CRLs":               a.Publisher.CRLs(ctx, "issuing", nil),
		"StandIn":            errorOf(a.StandIn(ctx, "issuing", "root")),
		"MaySignBriefCAs":    a.Hierarchy.MaySignBriefCAs(ca.StandingApproval{Issuer: "issuing"}),
		"PrepareSubordinate": errorOf(a.Hierarchy.PrepareSubordinate(ctx, nil, mesh)),
		"MayRevokeIssuer":    a.Revoker.MayRevokeIssuer(ctx, "issuing", "superseded"),
	} {
		expect.Error(t, what, err, "the issuer could not be loaded")
	}

	own := must(a.Registry.IssuerCertificate("issuing"))
	expect.Equal(t, "the chains", must(a.Registry.Chains("issuing")), [][][]byte{{own}})
}

func TestMainChainLeadsToTheDefaultIssuer(t *testing.T) {
	h := home(t)
	names, root := h.Authority.Registry.MainChain()
	expect.Equal(t, "the names", names, []string{"root", "issuing"})
	expect.Equal(t, "the root", root, must(h.Authority.Registry.IssuerCertificate("root")))

	names, root = h.nodeWith(t, unreadableIssuer("issuing")).Registry.MainChain()
	expect.Equal(t, "the names without that issuer", names, nil)
	expect.Equal(t, "the root without that issuer", root, nil)
}

func TestIssuersAreListedByName(t *testing.T) {
	h := home(t)
	names := []string{"issuing", "limited", "odd", "parted", "root", "spare"}
	var records []ca.IssuerRecord
	for _, name := range slices.Backward(names) {
		records = append(records, h.madeUp(name, name))
	}
	a := h.nodeWith(t, onlyIssuers(records...))

	var loaded []string
	for _, i := range a.Registry.Loaded() {
		loaded = append(loaded, i.Name)
	}
	expect.Equal(t, "the loaded issuers", loaded, names)
	expect.Equal(t, "whether the roots are sorted", slices.IsSortedFunc(a.Registry.Roots(), bytes.Compare), true)

	_, err := a.Inventory.Certificates(t.Context(), ca.Query{Terms: searchFor("issuer:nobody")})
	expect.Error(t, "a search for an unknown issuer", err, "allowed: "+strings.Join(names, ", "))
}

func TestLoadedIssuerIsCompletedAndKnowsOfEarlierCRLs(t *testing.T) {
	h := home(t)
	old := h.madeUp("root", "root", func(c *x509.Certificate) { c.KeyUsage = 0 })
	old.CRLNumber = 1
	a := h.nodeWith(t, onlyIssuers(old, h.madeUp("issuing", "root")))
	root, issuing := must(a.Registry.Issuer("root")), must(a.Registry.Issuer("issuing"))

	expect.Equal(t, "the key usage of a CA without one", root.Certificate().KeyUsage, x509.KeyUsageCertSign|x509.KeyUsageCRLSign)
	expect.Equal(t, "HasEarlierCRLs", []bool{root.HasEarlierCRLs(), issuing.HasEarlierCRLs()}, []bool{true, false})
	expect.Equal(t, "SignedElsewhere below a local root", issuing.SignedElsewhere(), false)
}

func TestCrossCertificatesAddChainsAndRoots(t *testing.T) {
	h := home(t)
	external := csrtest.NewExternalCA(h.Now()).Cert.Raw
	byExternal, byLocal, damagedChain := h.madeUp("issuing", "").DER, h.madeUp("issuing", "").DER, h.madeUp("issuing", "").DER
	root, other, issuing := h.madeUp("root", "root"), h.madeUp("spare", "spare"), h.madeUp("issuing", "root")
	issuing.Cross = []ca.CrossCertificate{
		{DER: byExternal, Above: [][]byte{external}},
		{DER: byLocal, By: "spare"},
		{DER: damagedChain, Above: [][]byte{truncated(external)}},
	}
	a := h.nodeWith(t, onlyIssuers(root, other, issuing))

	expect.Equal(t, "the chains", must(a.Registry.Chains("issuing")), [][][]byte{{issuing.DER}, {byExternal}, {byLocal}, {damagedChain}})
	roots := slices.SortedFunc(slices.Values([][]byte{root.DER, other.DER, external}), bytes.Compare)
	expect.Equal(t, "the roots", a.Registry.Roots(), roots)

	// A cross-certificate by a local issuer has no chain of its own.
	issuing.Cross = []ca.CrossCertificate{{DER: byLocal, By: "nobody"}}
	a = h.nodeWith(t, onlyIssuers(root, issuing))
	expect.Equal(t, "the chains without that issuer", must(a.Registry.Chains("issuing")), [][][]byte{{issuing.DER}})
}

func TestChainLeadsThroughTheOldRootIfItsSuccessorAsksForThat(t *testing.T) {
	h := home(t)
	oldRoot, newRoot, issuing := h.madeUp("spare", "spare"), h.madeUp("root", "root"), h.madeUp("issuing", "root")
	cross := h.madeUp("root", "").DER
	newRoot.Cross = []ca.CrossCertificate{{By: "spare", DER: cross}}
	a := h.nodeWith(t, onlyIssuers(oldRoot, newRoot, issuing))

	for via, want := range map[string][][]byte{
		"":       {issuing.DER, newRoot.DER},
		"spare":  {issuing.DER, cross, oldRoot.DER},
		"nobody": {issuing.DER, newRoot.DER},
	} {
		hooks(a).Set("root", ca.IssuerSettings{ChainVia: via})
		expect.Equal(t, "the chain via "+via, must(a.Registry.ChainWithRoot("issuing")), want)
	}
}

func TestChainOfAnAdoptedIssuerTakesOnlyALongerPath(t *testing.T) {
	h := home(t)
	root, otherRoot := csrtest.NewExternalCA(h.Now()).Cert.Raw, csrtest.NewExternalCA(h.Now()).Cert.Raw
	issuing := h.madeUp("issuing", "issuing")
	issuing.Adoption = &ca.Adoption{Above: [][]byte{root}}
	first, second := h.madeUp("spare", "").DER, h.madeUp("spare", "").DER
	issuing.Cross = []ca.CrossCertificate{
		{DER: issuing.DER, Above: [][]byte{first, otherRoot}},
		{DER: issuing.DER, Above: [][]byte{second, otherRoot}},
	}

	a := h.nodeWith(t, onlyIssuers(issuing))
	expect.Equal(t, "the chain", must(a.Registry.ChainWithRoot("issuing")), [][]byte{issuing.DER, first, otherRoot})
}

func TestUnknownSuccessorTakesNoPlace(t *testing.T) {
	a := home(t).ownNode(t)
	hooks(a).Set("issuing", ca.IssuerSettings{Closed: true, Successor: "nobody", Overlap: certprofile.Duration(time.Hour)})
	expect.Equal(t, "the successors", a.Registry.Successors("issuing"), nil)

	request := serverRequest()
	request.Profile = "mtls"
	expectPrepare(t, "a closed issuer whose successor is unknown", a, request, "is closed")
}

func TestIssuerIsHaltedWhileAnyOfItsCRLsIsWrong(t *testing.T) {
	issuer := must(home(t).ownNode(t).Registry.Issuer("issuing"))

	for _, step := range []struct {
		shard       uint64
		wrong       bool
		before, now bool
	}{{0, false, false, false}, {0, true, false, true}, {1, true, true, true}, {0, false, true, true}, {1, false, true, false}} {
		before, now := issuer.MarkCRL(step.shard, step.wrong)
		expect.Equal(t, "whether it was and is halted", []bool{before, now, issuer.Halted()}, []bool{step.before, step.now, step.now})
	}
}

// growingIssuers is a table of issuers that a test replaces while a node follows it.
type growingIssuers struct {
	rows   atomic.Pointer[[]ca.IssuerRecord]
	broken atomic.Pointer[string] // the method of the storage that fails
}

func (g *growingIssuers) set(rows ...ca.IssuerRecord) { g.rows.Store(&rows) }

func (g *growingIssuers) view(cfg *ca.Config) {
	issuersChangedBy(func([]ca.IssuerRecord) []ca.IssuerRecord { return *g.rows.Load() })(cfg)
	beforeEachRead(func(method string) error {
		if broken := g.broken.Load(); broken != nil && *broken == method {
			return inject.ErrInjected
		}
		return nil
	})(cfg)
}

// follow runs [ca.Registry.Follow] until the test ends.
func follow(t *testing.T, a *catest.Node) {
	t.Cleanup(catest.Background(func(ctx context.Context) error {
		a.Registry.Follow(ctx)
		return nil
	}))
}

func awaitLogged(t *testing.T, log *program.Output, text string) {
	t.Helper()
	await.Until(t, "the log says "+text, func() bool { return strings.Contains(log.String(), text) })
}

func TestLoadPutsAnIssuerIntoServiceWithItsSettingsAndCrossCertificates(t *testing.T) {
	h := home(t)
	var table growingIssuers
	table.set()
	a := h.nodeWith(t, table.view, policies(document(ca.IssuerPolicy, "spare", `{"crl": {"shard_size": 7}}`)))
	must(a.Registry.Refresh(t.Context()))

	spare := h.madeUp("spare", "spare")
	spare.Cross = []ca.CrossCertificate{{DER: h.madeUp("spare", "").DER, Above: [][]byte{spare.DER}}}
	table.set(spare)
	expect.ErrorIs(t, "Load", a.Registry.Load(t.Context(), "spare"), nil)

	expect.Equal(t, "the size of its shards", must(a.Registry.Issuer("spare")).CRLSettings().ShardSize, 7)
	expect.Equal(t, "the number of its chains", len(must(a.Registry.Chains("spare"))), 2)
}

func TestFailedLoadIsRepeatedInTheBackground(t *testing.T) {
	h := home(t)

	for _, method := range []string{"Issuers", "Unrevoked"} {
		var table growingIssuers
		var log program.Output
		table.set()
		a := h.nodeWith(t, table.view, logTo(&log))

		table.set(h.madeUp("spare", "spare"))
		table.broken.Store(new("Issuers"))
		expect.ErrorIs(t, "Load", a.Registry.Load(t.Context(), "spare"), inject.ErrInjected)

		table.broken.Store(&method)
		follow(t, a)
		awaitLogged(t, &log, "the issuers of other nodes cannot be read now")

		table.broken.Store(nil)
		awaitLogged(t, &log, "another node has created or renewed an issuer")
	}
}

func TestIssuerThatDoesNotLoadAtTheStartIsTriedAgain(t *testing.T) {
	h := home(t)
	var table growingIssuers
	var log program.Output
	spare := h.madeUp("spare", "spare")
	early := spare
	early.KeyName = "not replicated yet"
	table.set(early)
	a := h.nodeWith(t, table.view, logTo(&log))
	expect.Error(t, "Load", errorOf(a.Registry.Issuer("spare")), "could not be loaded")

	follow(t, a)
	awaitLogged(t, &log, "an issuer of another node cannot sign here yet")

	table.set(spare)
	awaitLogged(t, &log, "another node has created or renewed an issuer")
	expect.Equal(t, "the number of unusable issuers", len(a.Registry.Unusable()), 0)
}

func TestEntriesOfAnotherNodeMakeTheRegistryReload(t *testing.T) {
	h := home(t)
	ctx := t.Context()
	db := must(tables.Open(ctx, "sqlite:"+filepath.Join(t.TempDir(), "chancery.db")))
	t.Cleanup(func() { db.Close() })
	open := func(node string) *audit.Ledger {
		ledger := must(audit.Open(ctx, db, audit.Options{Node: node, Build: "test", Log: slog.New(slog.DiscardHandler), Shared: true}))
		t.Cleanup(catest.Background(ledger.Run))
		return ledger
	}
	own := open("n1")
	must(0, own.Genesis(ctx, audit.Genesis{Dev: true, Domain: "ca.example"}))
	other := open("n2")

	var table growingIssuers
	table.set()
	a := h.nodeWith(t, table.view, func(cfg *ca.Config) { cfg.Ledger = own })
	follow(t, a)

	for name, write := range map[string]func(){
		"odd": func() { must(other.Append(ctx, audit.Event(audit.OpIssuerAdopt, nil))) },
		"spare": func() {
			key := must(h.HSM.Key("root"))
			intent := must(other.Begin(ctx, audit.Intent{
				Op: audit.OpCertificate, Key: key.SPKIHash(), Purpose: key.Purpose(), Algorithm: key.AlgorithmIdentifier(),
				TBSHash: [32]byte{1}, TBSLength: 1, MaxAttempts: 1, Requester: "ceremony", Grant: [32]byte{1},
			}))
			must(other.Failed(ctx, intent, "no signature was made", nil))
		},
	} {
		table.set(h.madeUp(name, name))
		write()
		must(own.Append(ctx, audit.Event(audit.OpConfig, nil))) // a write reads the entries of other nodes first
		await.Until(t, "issuer "+name+" is loaded", func() bool { return a.Registry.HasIssuer(name) })
	}
}

func TestClosedIssuerShowsWhenItsLastCertificateExpires(t *testing.T) {
	h := home(t)
	h.FreshCRLs(t, h.Authority)
	issued := h.Issue(t, h.Authority, serverRequest().CSR)
	var faults inject.Group
	a := h.nodeWith(t, beforeEachRead(faults.Point))
	hooks(a).Set("issuing", ca.IssuerSettings{Closed: true})

	var all []ca.IssuerInfo
	expect.ErrorIs(t, "Issuers", faults.Each(t, "Issuers", func() (err error) {
		all, err = a.Registry.Issuers(t.Context())
		return err
	}), nil)

	for _, i := range all {
		if i.Name == "issuing" && i.LastEnds.Before(issued.NotAfter.Add(-time.Second)) {
			t.Errorf("LastEnds = %v, want %v or later", i.LastEnds, issued.NotAfter)
		}
	}
}

func TestSubordinatesAreListedByExpiryWithoutUnreadableOnes(t *testing.T) {
	h := home(t)
	root := h.madeUp("root", "root")
	root.Subordinates = []ca.PutSubordinate{
		{Name: "late", DER: h.madeUp("odd", "", endingAt(h.Now().AddDate(2, 0, 0))).DER},
		{Name: "damaged", DER: []byte{1}},
		{Name: "early", DER: h.madeUp("spare", "", endingAt(h.Now().AddDate(1, 0, 0))).DER},
	}

	var names []string
	for _, s := range must(h.nodeWith(t, onlyIssuers(root)).Registry.Subordinates(t.Context())) {
		names = append(names, s.Name)
	}
	expect.Equal(t, "the subordinate CAs", names, []string{"early", "late"})
}
