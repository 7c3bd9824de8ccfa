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
	"chancery/internal/crlentry"
	"chancery/internal/refusal"
	"chancery/internal/sharedread"
)

// Publisher issues CRLs when they are due, and serves the newest ones.
type Publisher struct {
	cfg      *ca.Config
	registry *ca.Registry

	mu       sync.Mutex // held for a whole round of issuing, within which CRLs are computed in parallel
	cache    *crlcache.Cache
	future   aheadCRLs
	failures crlFailures
	counted  uint64 // the size of the audit log at which the certificates of the open shards were last counted

	firstRound     chan struct{} // closed when [Publisher.Run] has ended its first round
	firstRoundOnce sync.Once

	statesMu sync.Mutex
	states   map[string]*crlState // by the name of the issuer
}

// crlState is what the publisher remembers of an issuer. It survives a renewal of the issuer's certificate.
type crlState struct {
	numbers crlNumbers
	batches map[uint64]revocationBatch // by shard; guarded by Publisher.mu
}

func (pub *Publisher) stateOf(is *ca.Issuer) *crlState {
	pub.statesMu.Lock()
	defer pub.statesMu.Unlock()

	state := pub.states[is.Name()]
	if state == nil {
		state = &crlState{batches: map[uint64]revocationBatch{}}
		state.numbers.hasOlderCRLs = is.HasEarlierCRLs()
		pub.states[is.Name()] = state
	}
	return state
}

// crlTick is how often the publisher looks for due CRLs when nothing wakes it. A serial can be revoked without a signal, as when
// another node closes an orphan, and must still be on a CRL within ten seconds (P4).
const crlTick = 5 * time.Second

// firstRoundAttempts is how often a failing first round is tried before clients get the old CRLs. An issuer can be broken for good.
const firstRoundAttempts = 3

// Run keeps the CRLs of all issuers fresh until ctx is done.
func (pub *Publisher) Run(ctx context.Context) error {
	var following sync.WaitGroup
	following.Go(func() { pub.registry.Follow(ctx) })
	following.Go(func() { pub.followCRLs(ctx) })
	defer following.Wait()

	for round := 1; ; round++ {
		next, err := pub.reissueDue(ctx, true)
		if err == nil || round == firstRoundAttempts {
			pub.firstRoundOnce.Do(func() { close(pub.firstRound) })
		}
		if err != nil && ctx.Err() == nil {
			// Every node runs this loop. A conflict only means that another node got there first.
			if !errors.Is(err, audit.ErrConflict) {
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

// AwaitFirstRound waits until [Publisher.Run] has tried to replace the CRLs from before this start, or ctx is done. After a recovery those
// lack revocations that were already published.
func (pub *Publisher) AwaitFirstRound(ctx context.Context) {
	select {
	case <-pub.firstRound:
	case <-ctx.Done():
	}
}

func (pub *Publisher) isStarting() bool {
	select {
	case <-pub.firstRound:
		return false
	default:
		return true
	}
}

// FreshCRLs reissues each CRL that needs it: there is none yet, half of its validity has passed, or something was revoked
// since. A closed shard that has had its last CRL needs none; see renewalTime.
func (pub *Publisher) FreshCRLs(ctx context.Context) error {
	_, err := pub.reissueDue(ctx, false)
	return err
}

// reissueDue runs one round: it reissues every CRL that needs it, and returns how long to wait for the next round. A failure
// of one issuer does not keep the others from their CRLs.
//
// The background loop sets inBackground. A CRL may then wait for more revocations, as long as the issuer's settings allow, and
// the CRLs from before this start are replaced too.
func (pub *Publisher) reissueDue(ctx context.Context, inBackground bool) (next time.Duration, err error) {
	pub.mu.Lock()
	defer pub.mu.Unlock()

	// What another node changes during a round is left to the next one.
	issuing := ctx
	ctx = sharedread.AsOfNow(ctx)

	// Only an entry can fill a shard, or change its size. The count comes first, so that the settings are at least as new.
	size := pub.cfg.Ledger.Head().Size

	next = crlTick
	if _, err := pub.registry.Refresh(ctx); err != nil {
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

	// Each round also tells this node of issuers that another node has revoked.
	issuers := map[[32]byte]*ca.Issuer{}
	for _, r := range recs {
		is, err := pub.registry.Issuer(r.Name)
		if refusal.Is(err, refusal.IssuerUnavailable) {
			continue // the issuer did not load, which has raised an alarm of its own
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("issuer %s: %w", r.Name, err))
			continue
		}

		issuers[is.SPKI()] = is
		failed(is, is.LoadRevoked(ctx))
	}

	// A CRL is reissued if the database finds it due, if it is dated in the future, if the sweeper found it wrong, or if it is
	// from before this start.
	due, err := pub.cfg.Storage.CRLs.DueCRLs(ctx, pub.cfg.Now())
	if err != nil {
		return next, errors.Join(append(errs, fmt.Errorf("looking for CRLs that are due: %w", err))...)
	}
	ahead, err := pub.futureCRLs(ctx, due)
	if err != nil {
		errs = append(errs, err)
	}

	due = append(due, ahead...)
	for _, is := range issuers {
		wrong, err := pub.wrongCRLsOf(ctx, is, due)
		failed(is, err)
		due = append(due, wrong...)
		if inBackground {
			old, err := pub.crlsOfEarlierStarts(ctx, is, due)
			failed(is, err)
			due = append(due, old...)
		}
	}

	// All nodes find the same CRLs due. In a random order they share the work instead of colliding.
	mathrand.Shuffle(len(due), func(i, j int) { due[i], due[j] = due[j], due[i] })

	var tasks parallel
	for _, r := range due {
		is := issuers[r.Issuer]
		if is == nil || is.KeyUnavailable() {
			continue
		}

		wait := pub.batchDelay(is, r, pub.cfg.Now())
		batching := inBackground && wait > 0
		if batching && !pub.isUrgent(is, r) {
			next = min(next, wait)
			continue
		}

		tasks.run(func() (*ca.Issuer, error) {
			err := pub.reissueUnlessBegun(issuing, is, r)
			pub.failures.note(r.CRLKey, err)
			return is, err
		})
	}
	tasks.wait(failed)
	pub.failures.endRound()

	for _, is := range issuers {
		if size != pub.counted && !is.KeyUnavailable() {
			failed(is, pub.openNextShard(issuing, is))
		}
	}
	if len(errs) == 0 {
		pub.counted = size
	}

	return next, errors.Join(errs...)
}

// isUrgent reports whether a CRL must not wait for more revocations: it is the shard's first, or the server is starting, or its time for
// renewal has come, or its issuer is halted until a wrong CRL is replaced.
func (pub *Publisher) isUrgent(is *ca.Issuer, r ca.CRLRecord) bool {
	if r.Number == 0 || pub.isStarting() {
		return true
	}
	return !pub.cfg.Now().Before(r.Renew) || is.Halted()
}

// wrongCRLsOf returns the CRLs that the sweeper found wrong, besides the CRLs that are due.
func (pub *Publisher) wrongCRLsOf(ctx context.Context, is *ca.Issuer, due []ca.CRLRecord) (out []ca.CRLRecord, err error) {
	for _, shard := range is.WrongCRLs() {
		k := ca.CRLKey{Issuer: is.SPKI(), Shard: shard}
		if slices.ContainsFunc(due, func(r ca.CRLRecord) bool { return r.CRLKey == k }) {
			continue
		}
		r, err := pub.cfg.Storage.CRLs.CRL(ctx, k, false)
		if err != nil {
			return out, fmt.Errorf("reading the CRL of shard %d: %w", shard, err)
		}
		out = append(out, *r)
	}

	return out, nil
}

// openNextShard opens another shard if the issuer's last shard is full. It does so by issuing the shard's first CRL, so that no certificate
// ever names a CRL that does not exist.
func (pub *Publisher) openNextShard(ctx context.Context, is *ca.Issuer) error {
	full, err := is.LoadShard(ctx)
	if err != nil {
		return err
	}
	if !full {
		return nil
	}

	// An older node opens the shard instead, because it first gives shard 0 its scope.
	mixed, err := pub.olderNodesRun(ctx)
	if err != nil {
		return err
	}
	if mixed {
		return nil
	}

	first, err := pub.cfg.Storage.CRLs.CRL(ctx, ca.CRLKey{Issuer: is.SPKI()}, false)
	if err != nil {
		return fmt.Errorf("reading the CRL of shard 0: %w", err)
	}

	// The new CRL is dated after the CRL of shard 0. For an adopted or restored issuer, every CRL must be newer than the old CA's last CRL,
	// and a backdated thisUpdate would not be if that CRL was issued a moment ago.
	r := ca.CRLRecord{Issuer: is.SPKI(), Shard: is.OpenShard() + 1, Begun: first.Begun}
	if err := pub.makeCRL(ctx, is, r); err != nil {
		return fmt.Errorf("opening shard %d: %w", r.Shard, err)
	}

	_, err = is.LoadShard(ctx)
	return err
}

// reissueUnlessBegun issues the next CRL of a shard, unless another node has begun one since r was read. That only saves work:
// if two nodes do race, [ca.BeginCRL] keeps their CRLs in order.
func (pub *Publisher) reissueUnlessBegun(ctx context.Context, is *ca.Issuer, r ca.CRLRecord) error {
	current, err := pub.cfg.Storage.CRLs.CRL(ctx, r.CRLKey, false)
	if err != nil {
		return fmt.Errorf("reading the CRL of shard %d: %w", r.Shard, err)
	}
	if !current.Begun.Equal(r.Begun) {
		return nil
	}

	return pub.makeCRL(ctx, is, r)
}

// makeCRL issues the next complete CRL of a shard, and its delta CRL if enabled.
func (pub *Publisher) makeCRL(ctx context.Context, is *ca.Issuer, r ca.CRLRecord) error {
	this, err := pub.thisUpdate(ctx, r, time.Duration(is.CRLSettings().Validity))
	if err != nil {
		return err
	}
	err = pub.makeCRLAt(ctx, is, r, this)

	// thisUpdate goes back only to replace a CRL from the future, which operators must learn of. After a conflict that is left
	// to the node that won.
	replacesFutureCRL := this.Before(later(r.Begun, r.ThisUpdate))
	if replacesFutureCRL && !errors.Is(err, audit.ErrConflict) {
		pub.recordReplacement(is, r, this, err)
	}
	return err
}

// makeCRLAt is makeCRL once thisUpdate has been chosen.
func (pub *Publisher) makeCRLAt(ctx context.Context, is *ca.Issuer, r ca.CRLRecord, this time.Time) error {
	set := is.CRLSettings()

	// The revocations are read after thisUpdate was chosen, so the CRL has everything that was revoked before that time.
	//
	// A serial stays listed until it has appeared on a CRL issued after its certificate expired (RFC 5280 §3.3). So expiry is evaluated by
	// the thisUpdate of the last published CRL, and not by the thisUpdate of an intent that failed. If that CRL is dated in the future, the
	// new date is used, or certificates would seem to have expired that have not. Certificates for signatures stay ten years more.
	covers, revoked, err := pub.cfg.Storage.CRLs.Revocations(ctx, is.SPKI(), r.Shard, earlier(r.ThisUpdate, this))
	if err != nil {
		return fmt.Errorf("reading revocations: %w", err)
	}

	points, err := pub.scopeOf(ctx, is, r.Shard)
	if err != nil {
		return err
	}

	turn, number, err := pub.nextNumber(ctx, is)
	if err != nil {
		return err
	}
	defer pub.stateOf(is).numbers.endTurn(turn)

	plan := crlPlan{
		points: points,
		made:   later(wholeSecond(pub.cfg.Now()), this),
		scope:  audit.CRLScope{Number: number, ThisUpdate: this, Covers: covers, Shard: r.Shard},
		next:   nextUpdate(this, pub.cfg.Now(), time.Duration(set.Validity)),
		turn:   turn,
		delta:  set.Delta,
	}
	plan.revoked = plan.withinScope(revoked)
	if plan.renew, err = pub.renewalTime(ctx, is, plan); err != nil {
		return err
	}

	if err := pub.issueCRL(ctx, is, plan); err != nil {
		return err
	}
	if !set.Delta {
		return nil
	}

	// A crash here leaves the delta CRL behind the complete one, which makes the shard due again.
	return pub.makeDelta(ctx, is, plan)
}

// nextNumber reserves a CRL number above all that the issuer has used, as far as the database and the clock can tell (see
// [crlNumbers.floorAtStart]). turn is its place in the queue for recording intents, and must be ended.
func (pub *Publisher) nextNumber(ctx context.Context, is *ca.Issuer) (turn, number uint64, err error) {
	recs, err := pub.cfg.Storage.Issuers.Issuers(ctx)
	if err != nil {
		return 0, 0, fmt.Errorf("reading the last CRL number: %w", err)
	}

	for _, r := range recs {
		if r.SPKI == is.SPKI() {
			numbers := &pub.stateOf(is).numbers
			turn, number = numbers.reserve(max(r.CRLNumber, numbers.floorAtStart(r.CRLNumber)))
			return turn, number, nil
		}
	}

	return 0, 0, fmt.Errorf("reading the last CRL number: %w", audit.ErrNotFound)
}

// renewalTime returns the midpoint of a CRL's validity, or Never if the shard gets no new certificates and no CRL has had to list
// one of them for a validity period. Shard 0 and the newest shard never end, as the issuer's settings can put certificates into either.
func (pub *Publisher) renewalTime(ctx context.Context, is *ca.Issuer, plan crlPlan) (time.Time, error) {
	validity := plan.next.Sub(plan.scope.ThisUpdate)
	if plan.scope.Shard > 0 && plan.scope.Shard < is.OpenShard() {
		ends, err := pub.cfg.Storage.CRLs.ShardEnds(ctx, is.SPKI(), plan.scope.Shard)
		if err != nil {
			return ends, fmt.Errorf("checking when the certificates of shard %d expire: %w", plan.scope.Shard, err)
		}
		if ends.Add(validity).Before(plan.scope.ThisUpdate) {
			return ca.Never, nil
		}
	}

	return plan.scope.ThisUpdate.Add(validity / 2), nil
}

// makeDelta issues the delta CRL that goes with a complete one. It has the same thisUpdate and number, and lists all that has
// changed since its base (RFC 5280 §5.2.3, §5.2.4).
func (pub *Publisher) makeDelta(ctx context.Context, is *ca.Issuer, plan crlPlan) error {
	base := audit.CRLBase{Number: plan.scope.Number, Covers: plan.scope.Covers}
	last, err := pub.cfg.Storage.CRLs.CRL(ctx, ca.CRLKey{Issuer: is.SPKI(), Shard: plan.scope.Shard, Delta: true}, false)
	if err != nil && !errors.Is(err, audit.ErrNotFound) {
		return fmt.Errorf("reading the delta CRL of shard %d: %w", plan.scope.Shard, err)
	}

	// A base is kept for one validity period of a CRL, and then the newest complete CRL takes its place. The base of a delta CRL from the
	// future is not kept.
	plan.renew = plan.next
	if err == nil && last.Number > 0 {
		baseStillServes := plan.scope.ThisUpdate.Before(last.Renew)
		fromFuture := last.ThisUpdate.After(plan.scope.ThisUpdate)
		if baseStillServes && !fromFuture {
			base = last.Base
			plan.renew = last.Renew
		}
	}

	// A hold that was released since the base is listed with the reason removeFromCRL, unless the serial is revoked again.
	changed, err := pub.cfg.Storage.CRLs.Released(ctx, is.SPKI(), plan.scope.Shard, base.Covers, plan.scope.Covers)
	if err != nil {
		return fmt.Errorf("reading releases: %w", err)
	}

	revokedNow := map[string]bool{}
	for _, r := range plan.revoked {
		revokedNow[string(r.Serial)] = true
	}

	changed = slices.DeleteFunc(plan.withinScope(changed), func(r ca.RevokedSerial) bool { return revokedNow[string(r.Serial)] })
	for i := range changed {
		changed[i].At = plan.scope.ThisUpdate
	}

	// The base has the revocations below its audit log size. The others are new, or have a new reason.
	for _, r := range plan.revoked {
		if r.Leaf >= base.Covers {
			changed = append(changed, r)
		}
	}

	plan.revoked = changed
	plan.scope.Base = &base
	return pub.issueCRL(ctx, is, plan)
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

// crlPlan is the planned content of a CRL.
type crlPlan struct {
	scope   audit.CRLScope
	made    time.Time // when it is really made, as opposed to the backdated thisUpdate in scope
	next    time.Time // nextUpdate
	renew   time.Time // when the next CRL is due; for a delta CRL, when its base is replaced
	points  []string  // the distribution points of its scope
	revoked []ca.RevokedSerial
	turn    uint64 // a complete CRL's place in the queue for recording intents, see [crlNumbers]
	delta   bool   // the shard has a delta CRL
}

// crlTemplate converts the plan for crypto/x509.
func (pub *Publisher) crlTemplate(ctx context.Context, is *ca.Issuer, plan crlPlan) (*x509.RevocationList, error) {
	t := &x509.RevocationList{Number: new(big.Int).SetUint64(plan.scope.Number), ThisUpdate: plan.scope.ThisUpdate, NextUpdate: plan.next,
		RevokedCertificateEntries: make([]x509.RevocationListEntry, len(plan.revoked))}

	dates := pub.revocationDates(ctx, is, plan)
	for i, r := range plan.revoked {
		t.RevokedCertificateEntries[i] = x509.RevocationListEntry{
			SerialNumber:   new(big.Int).SetBytes(r.Serial),
			RevocationTime: dates[i],
			ReasonCode:     int(r.Reason),
		}

		// The extension tells a compromise with a known date from one without. It must repeat the entry's date (CA/Browser Forum,
		// Baseline Requirements for Code Signing Certificates, §7.2.2).
		if !r.Since.IsZero() {
			invalidity, err := crlentry.InvalidityExtension(dates[i])
			if err != nil {
				return nil, err
			}
			t.RevokedCertificateEntries[i].ExtraExtensions = []pkix.Extension{invalidity}
		}
	}

	var errs []error
	add := func(e pkix.Extension, err error) {
		t.ExtraExtensions = append(t.ExtraExtensions, e)
		errs = append(errs, err)
	}

	// A CRL without a scope is valid for every certificate of the issuer, whichever URL that names (RFC 5280 §6.3.3).
	if len(plan.points) > 0 {
		add(scopeExtension(plan.points...))
	}

	if plan.scope.Base != nil {
		add(deltaExtension(plan.scope.Base.Number))
	} else if plan.delta {
		add(freshestExtension(pub.cfg.CRLURL(is.Name(), plan.scope.Shard, true)))
	}

	return t, errors.Join(errs...)
}

// issueCRL encodes, checks, signs and records one CRL (RFC 5280 §5), by the same steps as a certificate.
func (pub *Publisher) issueCRL(ctx context.Context, is *ca.Issuer, plan crlPlan) error {
	scope := plan.scope

	// A ca.Issuer does not hand out its key, so that only code which was given the cluster can sign.
	key, err := pub.cfg.Keys.KeyInAnyState(is.KeyName())
	if err != nil {
		return err
	}
	if err := tosign.CheckIssuerKey(is.Certificate(), key); err != nil {
		return err
	}

	// The TBS bytes are encoded once, and are read back and linted before anything is recorded.
	sigAlg, hash, err := tosign.Algorithm(key)
	if err != nil {
		return err
	}
	tmpl, err := pub.crlTemplate(ctx, is, plan)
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

	// The intent uses up the number. Intents must be recorded in the order of their numbers, so a complete CRL waits for its
	// turn; a delta CRL repeats a number and has none. A crash from here on leaves a gap in the numbers, and the CRL still due.
	if scope.Base == nil {
		pub.stateOf(is).numbers.await(plan.turn)
	}
	op, err := key.Begin(ctx, hsmstore.SignRequest{
		Op:         audit.OpCRL,
		Message:    tbs,
		Issuer:     is.SPKI(),
		Requester:  "crl",
		CRL:        &scope,
		Class:      hsmstore.ClassRevocation,
		RowChanges: []audit.RowChange{ca.BeginCRL{Issuer: is.SPKI(), Scope: scope}},
	})
	if scope.Base == nil {
		pub.stateOf(is).numbers.endTurn(plan.turn)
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

	// The content was checked above. What is left to check is the signature, against the certificate that clients will use.
	if err := is.Certificate().CheckSignature(sigAlg, tbs, sig); err != nil {
		return fmt.Errorf("checking CRL %d: %w", scope.Number, err)
	}

	// The CRL is served only after it has committed together with its done entry.
	row := ca.PutCRL{
		Issuer:     is.SPKI(),
		Shard:      scope.Shard,
		Base:       scope.Base,
		Delta:      plan.delta,
		Number:     scope.Number,
		Covers:     scope.Covers,
		ThisUpdate: scope.ThisUpdate,
		NextUpdate: plan.next,
		Renew:      plan.renew,
		DER:        der,
	}
	_, err = op.Commit(ctx, audit.Done{Artefact: sha256.Sum256(der)}, pub.cfg.WithCompanions(row)...)
	if err != nil {
		return fmt.Errorf("recording CRL %d: %w", scope.Number, err)
	}

	pub.cache.Add(ca.CRLKey{Issuer: is.SPKI(), Shard: scope.Shard, Delta: scope.Base != nil},
		&Published{DER: der, Number: scope.Number, ThisUpdate: scope.ThisUpdate, NextUpdate: plan.next})
	pub.cfg.Log.Info("CRL issued", "issuer", is.Name(), "shard", scope.Shard, "delta", scope.Base != nil, "number", scope.Number,
		"entries", len(plan.revoked), "next", plan.next)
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

	sameIssuer := bytes.Equal(l.RawIssuer, is.Certificate().RawSubject) && bytes.Equal(l.AuthorityKeyId, is.Certificate().SubjectKeyId)
	sameTimes := l.ThisUpdate.Equal(want.ThisUpdate) && l.NextUpdate.Equal(want.NextUpdate)
	sameEntry := func(a, b x509.RevocationListEntry) bool {
		sameInvalidity := crlentry.InvalidityDate(a.Extensions).Equal(crlentry.InvalidityDate(b.ExtraExtensions))
		sameDates := a.RevocationTime.Equal(b.RevocationTime) && sameInvalidity
		return a.SerialNumber.Cmp(b.SerialNumber) == 0 && a.ReasonCode == b.ReasonCode && sameDates
	}

	switch {
	case !bytes.Equal(l.RawTBSRevocationList, tbs) || !sameIssuer:
		return errors.New("reading it back: unexpected bytes or issuer")
	case l.Number.Cmp(want.Number) != 0 || !sameTimes:
		return errors.New("reading it back: unexpected number or times")
	case !slices.EqualFunc(l.RevokedCertificateEntries, want.RevokedCertificateEntries, sameEntry):
		return errors.New("reading it back: unexpected entries")
	}

	return certprofile.LintCRL(certpath.WithPlainNames(der, is.Adoption() != nil, false))
}
