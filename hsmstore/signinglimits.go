package hsmstore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"chancery/admin/approvalterms"
	"chancery/admin/quorum"
	"chancery/admin/signlimit"
	"chancery/audit"
	"chancery/hsmstore/protocol/rates"
	"chancery/hsmstore/protocol/statelog"
	"chancery/internal/refusal"
)

// ErrRate means that a key has been used as often as its signing limit allows in this hour. No intent was written.
var ErrRate = errors.New("the key has reached its hourly signing limit")

// signingLimits is the server's side of the signing limits. It reads the limits that the officers have approved, delivers them to the
// signer, and applies the signer's check before each intent, so that the signer never has to refuse.
type signingLimits struct {
	cluster  *cluster
	atSigner *statelog.SigningLimits

	inGenesis atomic.Bool // this process has begun or resumed one

	readFirst func(context.Context) (signlimit.Entries, error) // see [Config.SigningLimits]
	approved  atomic.Pointer[signlimit.Set]                    // by entry 0 and the granted requests in the database

	// There may be news while these differ.
	grants atomic.Uint64 // the grants that this node has heard of, plus one for all grants before its start
	known  atomic.Uint64 // how many of them it has read and delivered
	// retryAt is when a signature next waits for another attempt to catch up, in Unix nanoseconds.
	retryAt atomic.Int64

	reading *semaphore.Weighted // guards read; not a mutex, so that waiting ends with the context
	read    int                 // resolutions that are in approved

	mu     sync.Mutex // guards the rest
	hour   uint64
	counts map[string]uint64 // in that hour
}

func newSigningLimits(cl *cluster, readFirst func(context.Context) (signlimit.Entries, error)) *signingLimits {
	c := &signingLimits{
		cluster:   cl,
		atSigner:  statelog.SigningLimitsOf(cl.approvals.Signer.Folder),
		readFirst: readFirst,
		reading:   semaphore.NewWeighted(1),
	}
	c.grants.Store(1)
	return c
}

// SigningLimits returns the signing limits that the officers have approved, and the limits that this node enforces. The two differ while
// the signer has not been told of a change. Both are empty in an installation without limits.
//
// A signer keeps what a recovery has lost from the database. That counts as approved, so that the next change has higher versions.
func (s *Store) SigningLimits(ctx context.Context) (approved, enforced signlimit.Entries, err error) {
	c := s.signingPath.signingLimits
	if err := c.catchUp(ctx); err != nil {
		return nil, nil, err
	}

	set, err := c.enforced()
	if err != nil {
		return nil, nil, err
	}
	return set.Entries().With(c.approved.Load().Entries()), set.Entries(), nil
}

// HasSigningLimits reports whether any apply, as far as this node knows. Behind a separate signer they always do.
func (s *Store) HasSigningLimits(ctx context.Context) bool {
	c := s.signingPath.signingLimits
	c.catchUpIfBehind(ctx)

	set, _ := c.enforced() // the check of a message reports the error
	return set != nil || c.approved.Load() != nil
}

// NoteGrant brings the signing limits of a request that this node has granted into force, before it is carried out.
func (s *Store) NoteGrant(ctx context.Context) {
	c := s.signingPath.signingLimits
	c.noteGrant()
	c.catchUpIfBehind(ctx)
}

func (c *signingLimits) noteGrant() {
	c.grants.Add(1)
	c.retryAt.Store(0)
}

// onForeignEntry follows the grants of other nodes. A node that signs nothing must tell its signer too, or a lower signing limit would
// wait.
func (c *signingLimits) onForeignEntry(_ uint64, leaf audit.Leaf) {
	if leaf.Op == audit.OpGrant {
		c.noteGrant()
		go c.catchUpIfBehind(c.cluster.running)
	}
}

// retrySigningLimitsAfter keeps a lasting failure from slowing down every signature.
const retrySigningLimitsAfter = 10 * time.Second

// catchUpIfBehind only logs a failure: the keys must go on working within the signing limits that are known.
func (c *signingLimits) catchUpIfBehind(ctx context.Context) {
	if c.grants.Load() == c.known.Load() || time.Now().UnixNano() < c.retryAt.Load() {
		return
	}

	bounded, cancel := context.WithTimeout(ctx, c.cluster.signTimeout)
	defer cancel()
	if err := c.catchUp(bounded); err != nil && ctx.Err() == nil {
		c.retryLater("the signing limits could not be read", err)
	}
}

func (c *signingLimits) retryLater(failure string, err error) {
	c.cluster.log.Warn(failure, "err", err)
	c.retryAt.Store(time.Now().Add(retrySigningLimitsAfter).UnixNano())
}

// catchUp reads the requests that were granted since the last time, and delivers them. A signer that is unavailable is only logged.
func (c *signingLimits) catchUp(ctx context.Context) error {
	if err := c.reading.Acquire(ctx, 1); err != nil {
		return fmt.Errorf("waiting for the signing limits: %w", err)
	}
	defer c.reading.Release(1)

	// The count is read first, so a grant that commits meanwhile leaves this node behind.
	grants := c.grants.Load()
	if err := c.addFirst(ctx); err != nil {
		return err
	}

	resolutions, err := c.cluster.approvals.AllResolutions(ctx)
	if err != nil {
		return err
	}
	for ; c.read < len(resolutions); c.read++ {
		if err := c.add(resolutions[c.read]); err != nil {
			c.cluster.log.Error("the signing limits of an approved request are left out", "err", err)
		}
	}

	if grants == c.known.Load() {
		return nil
	}
	if err := c.cluster.approvals.Deliver(ctx); err != nil {
		c.retryLater("the signer could not be told of the officers' decisions", err)
		return nil
	}

	c.known.Store(grants)
	return nil
}

// addFirst reads the signing limits that entry 0 names, before the limits of any resolution. A signer has its own copy, so their loss must
// not keep it from learning of changes.
func (c *signingLimits) addFirst(ctx context.Context) error {
	if c.readFirst == nil || c.read > 0 || c.approved.Load() != nil {
		return nil
	}

	first, err := c.readFirst(ctx)
	if errors.Is(err, audit.ErrTampered) {
		c.cluster.log.Error("the first signing limits are left out", "err", err)
		return nil
	}
	if err != nil {
		return err
	}

	set, err := signlimit.NewSet(first)
	c.approved.Store(set)
	return err
}

// add verifies a resolution as a signer does, because the database is not trusted to decide.
func (c *signingLimits) add(r quorum.Resolution) error {
	if !approvalterms.In(r.Parameters) {
		return nil
	}

	p, err := r.Check(c.cluster.ledger.ID(), r.SignedApproval.UserList.Digest())
	if err != nil {
		return err
	}
	t, err := approvalterms.Of(p.Action, r.Parameters)
	if err != nil {
		return err
	}

	set, err := signlimit.NewSet(c.approved.Load().Entries().With(t.SigningLimits))
	if err != nil {
		return err
	}
	c.approved.Store(set)
	return nil
}

// enforced returns the signing limits that a message must fit. These are the signer's own, whatever the database says.
func (c *signingLimits) enforced() (*signlimit.Set, error) {
	set, _, err := c.atSigner.Current()
	return set, err
}

// ofOperator reports whether this is an operator's command, whose workers sign whatever it asks for.
func (c *signingLimits) ofOperator() bool { return !c.cluster.approvals.Signer.IsRemote() }

// errOperatorCertifies keeps data that an intruder has left in the database from being signed by a worker that is not guarded.
var errOperatorCertifies = fmt.Errorf(
	"%w: a command run by root can sign certificates only while it creates the CA", ErrRefused)

// MayCertify reports whether this process can have certificates signed. An operator's command can do so only in a genesis, until the
// genesis has given the signer its signing limits.
func (s *Store) MayCertify() bool { return s.signingPath.signingLimits.mayCertify() }

func (c *signingLimits) mayCertify() bool {
	if !c.ofOperator() {
		return true
	}

	set, err := c.enforced()
	return c.inGenesis.Load() && err == nil && len(set.Entries()) == 0
}

// check refuses a request that is above the key's signing limit. [signingPath.checkSignedApprovals] goes on with the verdict.
func (c *signingLimits) check(ctx context.Context, k *Key, req SignRequest) (signlimit.Verdict, error) {
	form := opKinds[req.Op].Form()
	if form == signlimit.Fixed {
		return signlimit.Verdict{}, nil
	}

	if form == signlimit.OfCertificate && !c.mayCertify() {
		return signlimit.Verdict{}, errOperatorCertifies
	}

	c.catchUpIfBehind(ctx)
	set, err := c.enforced()
	if err != nil {
		return signlimit.Verdict{}, fmt.Errorf("%w: %w", ErrUnavailable, err)
	}

	// A genesis and a restore come before the first signing limits. So does the recovery of a CA that had no limits, which needs its CRLs.
	if set == signlimit.Nothing && c.ofOperator() {
		return signlimit.Verdict{}, nil
	}

	q := signlimit.Request{Key: k.name, Form: form, Messages: req.messages(), Contents: req.Contents}
	v, err := set.Check(q, signlimit.ServerClock(time.Now()))
	if err != nil {
		return v, refusalAbove(form, err)
	}
	return v, nil
}

// refusalAbove explains a message that is above its signing limit. The usual cause for a certificate is a template.
func refusalAbove(form signlimit.Form, err error) error {
	if form == signlimit.OfCertificate {
		return refusal.New(refusalCodes[form], "profile",
			"%v; see chancery hsm ceilings show. If the profile has a template, its field \"ceiling\" must state what the template writes",
			err)
	}
	return refusal.New(refusalCodes[form], "key", "%v; see chancery hsm ceilings show", err)
}

// timeOfCheck returns the present time if a guarded worker is going to check a message again, and otherwise the zero time.
func (c *signingLimits) timeOfCheck() time.Time {
	if c.ofOperator() {
		return time.Time{}
	}
	return time.Now()
}

// refusalCodes has the codes with which the protocols of each form refuse what a policy forbids.
var refusalCodes = map[signlimit.Form]refusal.Code{
	signlimit.OfCertificate: refusal.BadProfile,
	signlimit.OfCRL:         refusal.BadProfile,
	signlimit.OfOCSP:        refusal.BadProfile,
	signlimit.OfSSH:         refusal.NotAllowed,
	signlimit.OfTimestamp:   refusal.AgainstPolicy,
	signlimit.OfSignature:   refusal.AgainstPolicy,
	signlimit.OfEncryption:  refusal.Denied,
}

// take counts n messages, and returns the function that undoes the count if no intent is written for them.
func (c *signingLimits) take(v signlimit.Verdict, n int) (giveBack func(), err error) {
	if v.PerHour == 0 {
		return func() {}, nil
	}

	c.mu.Lock()
	defer c.mu.Unlock()

	now := time.Now()
	if hour := rates.Hour(now); hour != c.hour {
		c.hour = hour
		c.counts = map[string]uint64{}
	}

	counts := c.counts
	limit := serverLimit(v.PerHour)
	count := c.used(v.Counter, limit, now, c.countsAtSigner)
	if count+uint64(n) > limit {
		return nil, fmt.Errorf("%w: key %s, %d an hour", ErrRate, v.Counter, v.PerHour)
	}
	counts[v.Counter] = count + uint64(n)

	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		counts[v.Counter] -= uint64(n)
	}, nil
}

// serverLimit is where the server stops: at nine tenths of the rate, counted over all HSMs, while the signer counts for each. The rest
// is for the messages that are sent twice, or that are counted here in one hour and there in the next.
func serverLimit(perHour uint64) uint64 { return perHour - perHour/10 }

// used returns how much of its limit a counter has used. The caller holds c.mu.
//
// The signer's counts outlast this process, so its own begins with their sum. After that they are read only near the limit, where
// messages that were sent twice could bring one HSM to the signer's.
func (c *signingLimits) used(counter string, limit uint64, now time.Time, atSigner func() []rates.Snapshot) uint64 {
	count, counted := c.counts[counter]
	switch {
	case !counted || c.hour != rates.Hour(now):
		count = 0
		for _, hsm := range atSigner() {
			count += hsm.Count(counter, now)
		}
	case count > limit/2:
		for _, hsm := range atSigner() {
			count = max(count, hsm.Count(counter, now))
		}
	}
	return count
}

// countsAtSigner reads the counts of each HSM.
func (c *signingLimits) countsAtSigner() (all []rates.Snapshot) {
	for _, m := range c.cluster.list() {
		all = append(all, rates.Read(c.cluster.approvals.Signer.Folder, m.cfg.Name))
	}
	return all
}

// SpentRates returns, sorted, the counters for which this node would refuse any request with [ErrRate]. A counter has the name of its key.
// The counter of an issuer's CRLs has a suffix after the name.
func (s *Store) SpentRates() (spent []string) {
	c := s.signingPath.signingLimits
	set, _ := c.enforced() // the check of a message reports the error
	inForce := set.Rates()
	atSigner := c.countsAtSigner()

	c.mu.Lock()
	defer c.mu.Unlock()

	now := time.Now()
	for counter, perHour := range inForce {
		limit := serverLimit(perHour)
		used := c.used(counter, limit, now, func() []rates.Snapshot { return atSigner })
		if used >= limit {
			spent = append(spent, counter)
		}
	}

	slices.Sort(spent)
	return spent
}

// contentsToSend returns the contents of a request as its workers get them: only a guarded worker needs them.
func (c *signingLimits) contentsToSend(req SignRequest) [][]byte {
	if c.ofOperator() {
		return nil
	}
	return req.Contents
}
