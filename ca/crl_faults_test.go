package ca_test

import (
	"context"
	"crypto/x509"
	"log/slog"
	"sync"
	"testing"
	"time"

	"chancery/audit"
	"chancery/ca"
	"chancery/ca/revocation"
	"chancery/test/fake/stub"
	"chancery/test/kit/await"
	"chancery/test/kit/catest"
	"chancery/test/kit/expect"
	"chancery/test/kit/inject"
	"chancery/test/kit/program"
)

// round lets time pass, so that no CRL has to wait for its second, and reissues the CRLs that are due.
func (h *fixture) round(ctx context.Context, a *catest.Node) error {
	h.Advance(2 * time.Second)
	return a.Publisher.FreshCRLs(ctx)
}

// markWrong makes the CRL of a shard of the issuer "issuing" due in every round, until undo is called.
func markWrong(a *catest.Node, shard uint64) (undo func()) {
	issuer := must(a.Registry.Issuer("issuing"))
	issuer.MarkCRL(shard, true)
	return func() { issuer.MarkCRL(shard, false) }
}

func TestRoundOfCRLsReportsEachFault(t *testing.T) {
	t.Parallel()
	h := &fixture{catest.New(t)}
	h.FreshCRLs(t, h.Authority)

	faults := inject.Group{Spared: []string{"(*Publisher).revocationDates"}} // it falls back to the exact dates
	ctx := faults.Context(t.Context())
	olderNodes := 0
	views := []view{pointsOf(&faults), func(cfg *ca.Config) {
		cfg.Nodes = stub.Nodes(func(context.Context) (int, error) { return olderNodes, faults.Point("OlderNodes") })
	}}
	a := h.nodeWith(t, views...)
	must(a.Registry.Refresh(ctx))
	round := func() error { return h.round(ctx, a) }

	hooks(a).Set("issuing", ca.IssuerSettings{CRL: ca.CRLSettings{Delta: true}})
	undo := markWrong(a, 0)
	eachFault(t, &faults, "a complete and a delta CRL", round)
	undo()

	// A fault elsewhere does not keep a round from opening a shard, so another node fills one for each run.
	other := h.ownNode(t)
	for _, node := range []*catest.Node{a, other} {
		must(node.Registry.Refresh(ctx))
		hooks(node).Set("issuing", ca.IssuerSettings{CRL: ca.CRLSettings{ShardSize: 1}})
	}
	var issued *ca.Certificate
	eachFault(t, &faults, "opening a shard", func() error {
		if isFull := must(must(other.Registry.Issuer("issuing")).LoadShard(ctx)); !isFull {
			issued = h.Issue(t, other, serverRequest().CSR)
		}
		return round()
	})

	undo = markWrong(a, 1)
	eachFault(t, &faults, "a closed shard", round)
	undo()

	olderNodes = 1
	markWrong(a, 0)
	eachFault(t, &faults, "shard 0 beside an older node", round)

	// A publisher serves from its cache, so each run has a new one.
	cfg := h.Config("issuing", h.Now, h.DB.CA())
	pointsOf(&faults)(&cfg)
	var own []*revocation.Published
	eachFault(t, &faults, "OwnCRLs while shard 0 has a scope", func() (err error) {
		own, err = revocation.NewPublisher(a.Registry, cfg).OwnCRLs(ctx, "issuing")
		return err
	})
	expect.Equal(t, "the number of CRLs", uint64(len(own)), must(a.Registry.Issuer("issuing")).OpenShard()+1)

	eachFault(t, &faults, "Validation", func() error {
		_, _, err := revocation.NewPublisher(a.Registry, cfg).Validation(ctx, []*x509.Certificate{must(x509.ParseCertificate(issued.DER))})
		return err
	})
}

// fixedRevocations is a database that has the same revocations for every CRL.
type fixedRevocations struct {
	ca.CRLRows
	revoked []ca.RevokedSerial
}

func (f fixedRevocations) Revocations(
	ctx context.Context, issuer [32]byte, shard uint64, at time.Time,
) (uint64, []ca.RevokedSerial, error) {
	covers, _, err := f.CRLRows.Revocations(ctx, issuer, shard, at)
	return covers, f.revoked, err
}

func onlyRevocations(revoked ...ca.RevokedSerial) view {
	return func(cfg *ca.Config) { cfg.Storage.CRLs = fixedRevocations{cfg.Storage.CRLs, revoked} }
}

// unreadableEntries is a database whose entries cannot be read once it has an error.
type unreadableEntries struct {
	audit.Storage
	err error
}

// withUnreadableEntries gives a node an audit log that can only be read, and fails at that.
func (h *fixture) withUnreadableEntries(t *testing.T, err error) view {
	entries := &unreadableEntries{Storage: h.DB}
	ledger := must(audit.Open(t.Context(), entries, audit.Options{Node: "n2", Build: "test", Log: slog.New(slog.DiscardHandler)}))
	entries.err = err
	return func(cfg *ca.Config) { cfg.Ledger = ledger }
}

func (u *unreadableEntries) Leaves(ctx context.Context, from, to uint64, fn func(uint64, []byte) error) error {
	if u.err != nil {
		return u.err
	}
	return u.Storage.Leaves(ctx, from, to, fn)
}

// noneAhead is a database that hides the CRLs which are dated in the future.
type noneAhead struct{ ca.CRLRows }

func (noneAhead) CRLsAhead(context.Context, time.Time) ([]ca.CRLRecord, error) { return nil, nil }

func TestCRLsThatMustNotBeIssued(t *testing.T) {
	t.Parallel()
	h := &fixture{catest.New(t)}
	h.FreshCRLs(t, h.Authority)

	for name, test := range map[string]func(*testing.T, *fixture){
		"a damaged revocation":      testDamagedRevocationIsOnNoCRL,
		"another key":               testCRLMustVerifyWithTheIssuersCertificate,
		"an unknown issuer":         testIssuerOfAnotherNodeIsReportedUntilItIsLoaded,
		"an unknown age":            testCRLFromTheFutureStaysIfItsAgeIsUnknown,
		"the CRLs of another start": testBackgroundLoopLogsWhatItCannotRead,
	} {
		t.Run(name, func(t *testing.T) { test(t, h) })
	}
}

func testDamagedRevocationIsOnNoCRL(t *testing.T, h *fixture) {
	beforeOurEra := time.Date(-1, 1, 1, 0, 0, 0, 0, time.UTC)
	for reason, revoked := range map[string]ca.RevokedSerial{
		"zero RevocationTime":         {Serial: []byte{1}},
		"e_crl_has_valid_reason_code": {Serial: []byte{1}, At: h.ago(time.Hour), Reason: 7},
		"cannot represent time":       {Serial: []byte{1}, At: h.ago(time.Hour), Reason: ca.KeyCompromise, Since: beforeOurEra},
	} {
		a := h.nodeWith(t, onlyRevocations(revoked))
		markWrong(a, 0)
		h.Untouched(t, func() { expect.Error(t, "FreshCRLs", h.round(t.Context(), a), reason) })
	}
}

func testCRLMustVerifyWithTheIssuersCertificate(t *testing.T, h *fixture) {
	a := h.ownNode(t)
	markWrong(a, 0)
	whileStoring[ca.BeginCRL](t, h, func() error {
		replaceIssuerKey(a, "issuing")
		return nil
	})

	expect.Error(t, "a key that changes after the intent", h.round(t.Context(), a), "checking CRL")
	expect.Error(t, "a key that differs from the start", h.round(t.Context(), a), "the issuer's certificate has another key")
}

func testIssuerOfAnotherNodeIsReportedUntilItIsLoaded(t *testing.T, h *fixture) {
	var table growingIssuers
	table.set()
	a := h.nodeWith(t, table.view)

	table.set(h.madeUp("spare", "spare"))
	expect.Error(t, "FreshCRLs", h.round(t.Context(), a), `there is no issuer "spare"`)
}

func testCRLFromTheFutureStaysIfItsAgeIsUnknown(t *testing.T, h *fixture) {
	behind := []view{clockAt(h.ago(time.Hour)), h.withUnreadableEntries(t, inject.ErrInjected)}

	h.Untouched(t, func() {
		expect.Error(t, "CRLs that are not due", h.nodeWith(t, behind...).Publisher.FreshCRLs(t.Context()), "finding out when CRL")

		a := h.nodeWith(t, append(behind, func(cfg *ca.Config) { cfg.Storage.CRLs = noneAhead{cfg.Storage.CRLs} })...)
		markWrong(a, 0)
		expect.Error(t, "a CRL that is due", a.Publisher.FreshCRLs(t.Context()), "finding out when CRL")
	})
}

func testBackgroundLoopLogsWhatItCannotRead(t *testing.T, h *fixture) {
	var log program.Output
	a := h.nodeWith(t, logTo(&log), failing(inject.ErrInjected, "CRLs"))
	defer catest.Background(a.Publisher.Run)()

	awaitLogged(t, &log, "looking for CRLs from before this start: injected fault")
	awaitLogged(t, &log, "CRLs cannot be read")
}

func TestBackgroundLoopFollowsIssuersAndEndsQuietly(t *testing.T) {
	h := home(t)
	var log program.Output
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()

	// The issuer loads at the second attempt. Reading its CRLs then lasts until the shutdown.
	var table growingIssuers
	spare := h.madeUp("spare", "spare")
	early := spare
	early.KeyName = "not replicated yet"
	table.set(h.madeUp("odd", "odd"), early)
	reading := make(chan struct{}, 9)
	a := h.nodeWith(t, logTo(&log), table.view, failing(inject.ErrInjected, "DueCRLs"), beforeEachRead(func(method string) error {
		if method != "CRLs" {
			return nil
		}
		reading <- struct{}{}
		<-ctx.Done()
		return ctx.Err()
	}))
	table.set(spare)

	ended := make(chan error)
	go func() { ended <- a.Publisher.Run(ctx) }()
	awaitLogged(t, &log, "another node has created or renewed an issuer")
	await.Receive(t, "a read of CRLs", reading)

	cancel()
	expect.ErrorIs(t, "Run", await.Receive(t, "the end of the loop", ended), nil)
	expect.Lacks(t, "the log", log.String(), "CRLs cannot be read")
}

// racingRevocations calls a function once, right after the revocations for a CRL were read.
type racingRevocations struct {
	ca.CRLRows
	race func()
}

func (r racingRevocations) Revocations(
	ctx context.Context, issuer [32]byte, shard uint64, at time.Time,
) (uint64, []ca.RevokedSerial, error) {
	defer r.race()
	return r.CRLRows.Revocations(ctx, issuer, shard, at)
}

func TestWhatCRLsList(t *testing.T) {
	t.Parallel()
	h := &fixture{catest.New(t)}
	h.FreshCRLs(t, h.Authority)

	t.Run("a delta CRL has the first entry after its base", func(t *testing.T) {
		c := h.Issue(t, h.Authority, serverRequest().CSR)
		revoke := sync.OnceFunc(func() { h.Revoke(t, c.Serial, ca.Superseded) })
		a := h.nodeWith(t, func(cfg *ca.Config) { cfg.Storage.CRLs = racingRevocations{cfg.Storage.CRLs, revoke} })
		hooks(a).Set("issuing", ca.IssuerSettings{CRL: ca.CRLSettings{Delta: true}})
		markWrong(a, 0)

		h.FreshCRLs(t, a)
		h.FreshCRLs(t, a)
		expect.Equal(t, "the number of its entries", len(entriesOf(t, a, true)), 1)
	})

	t.Run("only a thousand recent revocations are dated back", func(t *testing.T) {
		at := h.ago(time.Second)
		var revoked []ca.RevokedSerial
		for range 1001 {
			revoked = append(revoked, ca.RevokedSerial{Serial: ca.NewSerial(), At: at})
		}
		a := h.nodeWith(t, onlyRevocations(revoked...), onlyCertificates(), failing(audit.ErrNotFound, "Foreign"))
		markWrong(a, 0)
		h.FreshCRLs(t, a)

		entries := entriesOf(t, a, false)
		expect.Equal(t, "whether the 1000th is dated back", entries[999].RevocationTime.Before(at), true)
		expect.Equal(t, "the date of the 1001st", entries[1000].RevocationTime, at)
	})

	t.Run("a bare serial keeps its exact date", func(t *testing.T) {
		serial, at := ca.NewSerial(), h.ago(time.Second)
		h.plant(t, "issuing", serial)
		a := h.nodeWith(t, onlyRevocations(ca.RevokedSerial{Serial: serial, At: at}))
		markWrong(a, 0)
		h.FreshCRLs(t, a)
		expect.Equal(t, "its date", entriesOf(t, a, false)[0].RevocationTime, at)
	})
}

func entriesOf(t *testing.T, a *catest.Node, delta bool) []x509.RevocationListEntry {
	return must(x509.ParseRevocationList(must(a.Publisher.CRL(t.Context(), "issuing", 0, delta)).DER)).RevokedCertificateEntries
}
