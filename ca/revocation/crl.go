package revocation

import (
	"bytes"
	"context"
	"crypto"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"math/big"
	mathrand "math/rand/v2"
	"slices"
	"sync"
	"time"

	"chancery/audit"
	"chancery/ca"
	"chancery/ca/certpath"
	"chancery/ca/certprofile"
	"chancery/ca/crlcache"
	"chancery/ca/internal/tosign"
	"chancery/hsmstore"
	"chancery/internal/certfile"
	"chancery/internal/refusal"
)

// Publisher issues CRLs when they are due, and serves the newest ones.
type Publisher struct {
	cfg      *ca.Config
	registry *ca.Registry

	mu     sync.Mutex // one CRL at a time
	cache  *crlcache.Cache
	future aheadCRLs

	statesMu sync.Mutex
	states   map[string]*crlState // by the name of the issuer
}

// crlState is what the publisher remembers of an issuer. It survives a renewal of the issuer's certificate.
type crlState struct {
	numbers  crlNumbers           // of CRLs that are being made
	gathered map[uint64]gathering // by shard; only while CRLs are examined
}

func (pub *Publisher) stateOf(is *ca.Issuer) *crlState {
	pub.statesMu.Lock()
	defer pub.statesMu.Unlock()

	state := pub.states[is.Name()]
	if state == nil {
		state = &crlState{gathered: map[uint64]gathering{}}
		state.numbers.older = is.HasEarlierCRLs()
		pub.states[is.Name()] = state
	}
	return state
}

// crlTick is how often CRLs are examined when nothing signals that one is due: an orphan that is closed elsewhere revokes its
// serial too, and has to appear within ten seconds (P4).
const crlTick = 5 * time.Second

// Run keeps the CRLs of all issuers fresh until ctx is done.
func (pub *Publisher) Run(ctx context.Context) error {
	var following sync.WaitGroup
	following.Go(func() { pub.registry.Follow(ctx) })
	following.Go(func() { pub.followCRLs(ctx) })
	defer following.Wait()

	for {
		next, err := pub.freshen(ctx, true)
		if err != nil && ctx.Err() == nil {
			if !errors.Is(err, audit.ErrConflict) { // a conflict means that another node is doing it
				pub.cfg.Log.Error("CRL not renewed", "err", err)
			}
			next = min(next, time.Second)
		}

		select {
		case <-ctx.Done():
			return nil
		case <-pub.registry.CRLWanted():
		case <-time.After(next):
		}
	}
}

// FreshCRLs reissues each CRL that needs it: there is none yet, half of its validity has passed, or something was revoked
// since.
func (pub *Publisher) FreshCRLs(ctx context.Context) error {
	_, err := pub.freshen(ctx, false)
	return err
}

// freshen is FreshCRLs. If it is patient, revocations of a shard are batched for as long as the settings allow since its last
// CRL; next says when to check again.
func (pub *Publisher) freshen(ctx context.Context, patient bool) (next time.Duration, err error) {
	pub.mu.Lock()
	defer pub.mu.Unlock()

	next = crlTick
	if _, err := pub.registry.Refresh(ctx); err != nil { // settings that came into force
		return next, fmt.Errorf("reading the settings of issuers: %w", err)
	}

	recs, err := pub.cfg.Storage.Issuers.Issuers(ctx)
	if err != nil {
		return next, fmt.Errorf("reading issuers: %w", err)
	}

	var errs []error
	failed := func(i *ca.Issuer, err error) {
		if err != nil {
			errs = append(errs, fmt.Errorf("issuer %s: %w", i.Name(), err))
		}
	}

	by := map[[32]byte]*ca.Issuer{}
	for _, r := range recs {
		is, err := pub.registry.Issuer(r.Name)
		if refusal.Is(err, refusal.IssuerUnavailable) { // it did not load, which was reported then
			continue
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("issuer %s: %w", r.Name, err))
			continue
		}

		by[is.SPKI()] = is
		failed(is, is.LoadRevoked(ctx))
	}

	due, err := pub.cfg.Storage.CRLs.DueCRLs(ctx, pub.cfg.Now())
	if err != nil {
		return next, errors.Join(append(errs, fmt.Errorf("looking for CRLs that are due: %w", err))...)
	}
	ahead, err := pub.futureCRLs(ctx, due)
	if err != nil {
		errs = append(errs, err)
	}

	due = append(due, ahead...)
	for _, is := range by {
		wrong, err := pub.wrongCRLsOf(ctx, is, due)
		failed(is, err)
		due = append(due, wrong...)
		if patient {
			old, err := pub.ofEarlierStart(ctx, is, due)
			failed(is, err)
			due = append(due, old...)
		}
	}

	// Several nodes find the same ones due, and should not start with the same one.
	mathrand.Shuffle(len(due), func(i, j int) { due[i], due[j] = due[j], due[i] })
	var side parallel
	for _, r := range due {
		is := by[r.Issuer]
		if is == nil || is.KeyAway() {
			continue
		}
		if wait := pub.batchDelay(is, r, pub.cfg.Now()); patient && wait > 0 && r.Number > 0 &&
			pub.cfg.Now().Before(r.Renew) && !is.Halted() {
			next = min(next, wait)
			continue
		}
		side.run(func() (*ca.Issuer, error) { return is, pub.freshCRL(ctx, is, r) })
	}

	side.wait(failed)
	for _, is := range by {
		if !is.KeyAway() {
			failed(is, pub.openNext(ctx, is))
		}
	}

	return next, errors.Join(errs...)
}

// wrongCRLsOf returns the CRLs that the sweeper found wrong, besides those that are due.
func (pub *Publisher) wrongCRLsOf(ctx context.Context, is *ca.Issuer, due []ca.CRLRecord) (out []ca.CRLRecord, err error) {
	for _, shard := range is.WrongCRLs() {
		k := ca.CRLKey{Issuer: is.SPKI(), Shard: shard}
		if slices.ContainsFunc(due, func(r ca.CRLRecord) bool { return r.CRLKey == k }) {
			continue
		}
		r, err := pub.cfg.Storage.CRLs.CRL(ctx, k, false)
		if err != nil {
			return out, err
		}
		out = append(out, *r)
	}

	return out, nil
}

// openNext opens the next shard of an issuer when the last one is full: its first CRL exists before any certificate names it.
// While there was only one shard, its CRL covered all certificates; it is given a scope first.
func (pub *Publisher) openNext(ctx context.Context, is *ca.Issuer) error {
	full, err := is.LoadShard(ctx)
	if err != nil || !full {
		return err
	}

	last := is.OpenShard()
	first, err := pub.cfg.Storage.CRLs.CRL(ctx, ca.CRLKey{Issuer: is.SPKI()}, false)
	if err != nil {
		return err
	}

	if last == 0 {
		if err := pub.makeCRL(ctx, is, *first, true); err != nil {
			return err
		}
	}

	// For an adopted or restored issuer, every CRL must be newer than the last one from the old CA. That one may have been
	// issued a moment ago, which is less than thisUpdate is backdated.
	r := ca.CRLRecord{CRLKey: ca.CRLKey{Issuer: is.SPKI(), Shard: last + 1}, Begun: first.Begun}
	if err := pub.makeCRL(ctx, is, r, true); err != nil {
		return fmt.Errorf("opening shard %d: %w", r.Shard, err)
	}

	_, err = is.LoadShard(ctx)
	return err
}

// freshCRL issues the next CRL of a shard, unless another node has started on it.
func (pub *Publisher) freshCRL(ctx context.Context, is *ca.Issuer, r ca.CRLRecord) error {
	if now, err := pub.cfg.Storage.CRLs.CRL(ctx, r.CRLKey, false); err != nil || !now.Begun.Equal(r.Begun) {
		return err
	}
	return pub.makeCRL(ctx, is, r, r.Shard > 0 || is.OpenShard() > 0)
}

// makeCRL issues the next complete CRL of a shard, and its delta CRL if enabled. sharded says that it names its scope.
func (pub *Publisher) makeCRL(ctx context.Context, is *ca.Issuer, r ca.CRLRecord, sharded bool) error {
	this, err := pub.thisUpdate(ctx, r, time.Duration(is.CRLSettings().Validity))
	if err != nil {
		return err
	}
	err = pub.makeCRLOf(ctx, is, r, this, sharded)
	if this.Before(later(r.Begun, r.ThisUpdate)) && !errors.Is(err, audit.ErrConflict) { // a conflict means that another node is doing it
		pub.recordReplacement(is, r, this, err)
	}
	return err
}

// makeCRLOf is makeCRL with a thisUpdate.
func (pub *Publisher) makeCRLOf(ctx context.Context, is *ca.Issuer, r ca.CRLRecord, this time.Time, sharded bool) error {
	set := is.CRLSettings()

	// An entry stays until it has appeared on a published CRL issued after the certificate expired (RFC 5280 §3.3). A CRL
	// that was intended and failed does not count, nor does one from the future, in which certificates seemed to have
	// expired. Read after thisUpdate: whatever was revoked before it is in the CRL.
	covers, revoked, err := pub.cfg.Storage.CRLs.Revocations(ctx, is.SPKI(), r.Shard, earlier(r.ThisUpdate, this))
	if err != nil {
		return fmt.Errorf("reading revocations: %w", err)
	}

	turn, number, err := pub.nextNumber(ctx, is)
	if err != nil {
		return err
	}
	defer pub.stateOf(is).numbers.endTurn(turn)

	l := crlPlan{
		revoked: revoked,
		made:    later(wholeSecond(pub.cfg.Now()), this),
		scope:   audit.CRLScope{Number: number, ThisUpdate: this, Covers: covers, Shard: r.Shard},
		next:    this.Add(time.Duration(set.Validity)),
		sharded: sharded,
		delta:   set.Delta,
	}

	if l.renew, err = pub.renewalTime(ctx, is, l); err != nil {
		return err
	}
	l.turn = turn
	if err := pub.issueCRL(ctx, is, l); err != nil || !set.Delta {
		return err
	}

	return pub.makeDelta(ctx, is, l)
}

// nextNumber returns a number above all those assigned to any CRL of the issuer, as far as the database and the clock know,
// see [crlNumbers.atStart]. The intents of concurrently issued CRLs enter the ledger in the order of their turns.
func (pub *Publisher) nextNumber(ctx context.Context, is *ca.Issuer) (turn, number uint64, err error) {
	recs, err := pub.cfg.Storage.Issuers.Issuers(ctx)
	if err != nil {
		return 0, 0, fmt.Errorf("reading the last CRL number: %w", err)
	}

	for _, r := range recs {
		if r.SPKI == is.SPKI() {
			numbers := &pub.stateOf(is).numbers
			turn, number = numbers.reserve(max(r.CRLNumber, numbers.atStart(r.CRLNumber)))
			return turn, number, nil
		}
	}

	return 0, 0, fmt.Errorf("reading the last CRL number: %w", audit.ErrNotFound)
}

// renewalTime returns the midpoint of a CRL's validity, or Never if the shard gets no new certificates and all of them expired at
// least one CRL validity period ago.
func (pub *Publisher) renewalTime(ctx context.Context, is *ca.Issuer, l crlPlan) (time.Time, error) {
	validity := l.next.Sub(l.scope.ThisUpdate)
	if l.scope.Shard < is.OpenShard() {
		ends, err := pub.cfg.Storage.CRLs.ShardEnds(ctx, is.SPKI(), l.scope.Shard)
		if err != nil {
			return ends, fmt.Errorf("checking when the certificates of shard %d expire: %w", l.scope.Shard, err)
		}
		if ends.Add(validity).Before(l.scope.ThisUpdate) {
			return ca.Never, nil
		}
	}

	return l.scope.ThisUpdate.Add(validity / 2), nil
}

// makeDelta issues the delta CRL for a complete one: at the same time, with the same number, and with all that changed since
// its base (RFC 5280 §5.2.3, §5.2.4). The base stays for as long as a CRL is valid; then the newest complete CRL takes its
// place.
func (pub *Publisher) makeDelta(ctx context.Context, is *ca.Issuer, l crlPlan) error {
	base := audit.CRLBase{Number: l.scope.Number, Covers: l.scope.Covers}
	last, err := pub.cfg.Storage.CRLs.CRL(ctx, ca.CRLKey{Issuer: is.SPKI(), Shard: l.scope.Shard, Delta: true}, false)
	if err != nil && !errors.Is(err, audit.ErrNotFound) {
		return err
	}

	l.renew = l.next
	if err == nil && last.Number > 0 && l.scope.ThisUpdate.Before(last.Renew) && !last.ThisUpdate.After(l.scope.ThisUpdate) {
		base, l.renew = last.Base, last.Renew
	}

	changed, err := pub.cfg.Storage.CRLs.Released(ctx, is.SPKI(), l.scope.Shard, base.Covers, l.scope.Covers)
	if err != nil {
		return fmt.Errorf("reading releases: %w", err)
	}

	held := map[string]bool{} // again
	for _, r := range l.revoked {
		held[string(r.Serial)] = true
	}

	changed = slices.DeleteFunc(changed, func(r ca.RevokedSerial) bool { return held[string(r.Serial)] })
	for i := range changed {
		changed[i].At = l.scope.ThisUpdate
	}

	for _, r := range l.revoked {
		if r.Leaf >= base.Covers {
			changed = append(changed, r)
		}
	}

	l.revoked, l.scope.Base = changed, &base
	return pub.issueCRL(ctx, is, l)
}

func earlier(a, b time.Time) time.Time {
	if a.Before(b) {
		return a
	}
	return b
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

func sleep(ctx context.Context, d time.Duration) error {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-t.C:
		return nil
	}
}

// crlPlan is the planned content of a CRL.
type crlPlan struct {
	scope   audit.CRLScope
	made    time.Time // to the second; scope has thisUpdate
	next    time.Time // nextUpdate
	renew   time.Time // see [ca.PutCRL]; of a delta CRL: how long its base stays
	revoked []ca.RevokedSerial
	turn    uint64 // of a complete CRL: when its intent may be written, see [crlNumbers]
	sharded bool   // it names its distribution point, as there are others
	delta   bool   // there is a delta CRL
}

// crlTemplate converts the plan for crypto/x509.
func (pub *Publisher) crlTemplate(is *ca.Issuer, l crlPlan) (*x509.RevocationList, error) {
	t := &x509.RevocationList{Number: new(big.Int).SetUint64(l.scope.Number), ThisUpdate: l.scope.ThisUpdate, NextUpdate: l.next,
		RevokedCertificateEntries: make([]x509.RevocationListEntry, len(l.revoked))}
	for i, r := range l.revoked {
		// The date can be later than thisUpdate, which is backdated. A date ahead of the clock comes from another node. NSS
		// ignores a revocation until its date, and it must take effect immediately.
		t.RevokedCertificateEntries[i] = x509.RevocationListEntry{
			SerialNumber:   new(big.Int).SetBytes(r.Serial),
			RevocationTime: earlier(r.At, l.made),
			ReasonCode:     int(r.Reason),
		}
	}

	var errs []error
	add := func(e pkix.Extension, err error) {
		t.ExtraExtensions, errs = append(t.ExtraExtensions, e), append(errs, err)
	}
	if l.sharded {
		points := []string{pub.cfg.CRLURL(is.Name(), l.scope.Shard, false)}
		if l.scope.Shard == 0 && is.Adoption() != nil {
			points = append(points, is.Adoption().Points...)
		}
		add(scopeExtension(points...))
	}

	if l.scope.Base != nil {
		add(deltaExtension(l.scope.Base.Number))
	} else if l.delta {
		add(freshestExtension(pub.cfg.CRLURL(is.Name(), l.scope.Shard, true)))
	}

	return t, errors.Join(errs...)
}

// issueCRL makes, signs and records one CRL (RFC 5280 §5).
func (pub *Publisher) issueCRL(ctx context.Context, is *ca.Issuer, l crlPlan) error {
	scope := l.scope

	// An issuer does not hand out its key: only those who were given the cluster can sign with it.
	key, err := pub.cfg.Keys.KeyInAnyState(is.KeyName())
	if err != nil {
		return err
	}
	if err := tosign.CheckIssuerKey(is.Certificate(), key); err != nil {
		return err
	}

	sigAlg, hash, err := tosign.Algorithm(key)
	if err != nil {
		return err
	}
	tmpl, err := pub.crlTemplate(is, l)
	if err != nil {
		return fmt.Errorf("CRL %d: %w", scope.Number, err)
	}
	tmpl.SignatureAlgorithm = sigAlg
	tbs, err := tosign.Capture(key.Public(), func(s crypto.Signer) error {
		_, err := x509.CreateRevocationList(rand.Reader, tmpl, is.Certificate(), s)
		return err
	})
	if err != nil {
		return err
	}
	if err := checkCRL(is, key.Public(), tbs, tmpl); err != nil {
		return fmt.Errorf("CRL %d: %w", scope.Number, err)
	}
	if scope.Base == nil {
		pub.stateOf(is).numbers.await(l.turn)
	}
	op, err := key.Begin(ctx, hsmstore.SignRequest{Op: audit.OpCRL, Message: tbs, Issuer: is.SPKI(), Requester: "crl", CRL: &scope,
		Class: hsmstore.ClassRevocation, Projections: []audit.Projection{ca.BeginCRL{Issuer: is.SPKI(), Scope: scope}}})
	if scope.Base == nil {
		pub.stateOf(is).numbers.endTurn(l.turn)
	}
	if err != nil {
		return err
	}
	defer op.Close()
	sig, err := op.SignMessage(rand.Reader, tbs, hash)
	if err != nil {
		return fmt.Errorf("signing CRL %d: %w", scope.Number, err)
	}
	der, err := tosign.Assemble(tbs, sig)
	if err != nil {
		return err
	}
	// The entries were read back before; what is new is the signature.
	if err := is.Certificate().CheckSignature(sigAlg, tbs, sig); err != nil {
		return fmt.Errorf("checking CRL %d: %w", scope.Number, err)
	}
	row := ca.PutCRL{Issuer: is.SPKI(), Shard: scope.Shard, Base: scope.Base, Delta: l.delta, Number: scope.Number, Covers: scope.Covers,
		ThisUpdate: scope.ThisUpdate, NextUpdate: l.next, Renew: l.renew, DER: der}
	_, err = op.Commit(ctx, audit.Done{Artefact: sha256.Sum256(der)}, pub.cfg.WithCompanions(row)...)
	if err != nil {
		return fmt.Errorf("recording CRL %d: %w", scope.Number, err)
	}
	pub.cache.Add(ca.CRLKey{Issuer: is.SPKI(), Shard: scope.Shard, Delta: scope.Base != nil},
		&Published{DER: der, Number: scope.Number, ThisUpdate: scope.ThisUpdate, NextUpdate: l.next})
	pub.cfg.Log.Info("CRL issued", "issuer", is.Name(), "shard", scope.Shard, "delta", scope.Base != nil, "number", scope.Number,
		"entries", len(l.revoked), "next", l.next)
	return nil
}

// checkCRL reads a CRL back before it is signed, checks it against what was decided, and lints it.
func checkCRL(is *ca.Issuer, pub crypto.PublicKey, tbs []byte, want *x509.RevocationList) error {
	der, err := tosign.AssembleUnsigned(tbs, pub)
	if err != nil {
		return err
	}
	l, err := certfile.ParseCRL(der)
	if err != nil {
		return fmt.Errorf("reading it back: %w", err)
	}

	same := func(a, b x509.RevocationListEntry) bool {
		return a.SerialNumber.Cmp(b.SerialNumber) == 0 && a.ReasonCode == b.ReasonCode && a.RevocationTime.Equal(b.RevocationTime)
	}
	switch {
	case !bytes.Equal(l.RawTBSRevocationList, tbs) || !bytes.Equal(l.RawIssuer, is.Certificate().RawSubject) ||
		!bytes.Equal(l.AuthorityKeyId, is.Certificate().SubjectKeyId):
		return errors.New("reading it back: unexpected bytes or issuer")
	case l.Number.Cmp(want.Number) != 0 || !l.ThisUpdate.Equal(want.ThisUpdate) || !l.NextUpdate.Equal(want.NextUpdate):
		return errors.New("reading it back: unexpected number or times")
	case !slices.EqualFunc(l.RevokedCertificateEntries, want.RevokedCertificateEntries, same):
		return errors.New("reading it back: unexpected entries")
	}

	return certprofile.LintCRL(certpath.WithPlainNames(der, is.Adoption() != nil, false))
}
