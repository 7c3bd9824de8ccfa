package revocation

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"chancery/ca"
)

// aheadCRLs remembers, for the health checks, the CRLs whose thisUpdate was in the future because the clock had run ahead when
// they were made. Clients reject every certificate that they check against such a CRL, so it is replaced at once.
type aheadCRLs struct {
	mu       sync.Mutex
	failed   map[ca.CRLKey]error
	replaced map[ca.CRLKey]replacedCRL // the last of each shard
}

type replacedCRL struct {
	at   time.Time
	what string
}

// aheadAlarmLifetime is how long an alarm lasts after a CRL from the future was replaced.
const aheadAlarmLifetime = time.Hour

// futureCRLs returns the CRLs that must be replaced because of their time, besides the CRLs that are due.
func (pub *Publisher) futureCRLs(ctx context.Context, due []ca.CRLRecord) (out []ca.CRLRecord, err error) {
	now := pub.cfg.Now()
	list, err := pub.cfg.Storage.CRLs.CRLsAhead(ctx, now.Add(MaxClockSkew))
	if err != nil {
		return nil, fmt.Errorf("looking for CRLs from the future: %w", err)
	}
	pub.future.forget(list)

	for _, r := range list {
		if slices.ContainsFunc(due, func(d ca.CRLRecord) bool { return d.CRLKey == r.CRLKey }) {
			continue
		}

		// A CRL also seems to be from the future if it is the present clock that is slow. It is then correct, and is kept.
		ahead, err := pub.ranAhead(ctx, r, now)
		if err != nil {
			return out, err
		}
		if ahead {
			out = append(out, r)
		}
	}

	return out, nil
}

// recordReplacement records the outcome of replacing a CRL from the future.
func (pub *Publisher) recordReplacement(is *ca.Issuer, r ca.CRLRecord, by time.Time, err error) {
	f := &pub.future
	f.mu.Lock()
	defer f.mu.Unlock()

	name := ca.CRLPath(is.Name(), r.Shard, false)
	if err != nil {
		if f.failed == nil {
			f.failed = map[ca.CRLKey]error{}
		}
		f.failed[r.CRLKey] = fmt.Errorf("the CRL %s is dated %s, ahead of the clock, and cannot be replaced: %w",
			name, later(r.Begun, r.ThisUpdate).UTC().Format(time.RFC3339), err)
		return
	}

	delete(f.failed, r.CRLKey)
	what := fmt.Sprintf(
		"the clock had run ahead: the CRL %s was dated %s and was replaced by one dated %s; "+
			"certificates issued in the meantime may be dated ahead, too",
		name, later(r.Begun, r.ThisUpdate).UTC().Format(time.RFC3339), by.UTC().Format(time.RFC3339))
	if f.replaced == nil {
		f.replaced = map[ca.CRLKey]replacedCRL{}
	}
	f.replaced[r.CRLKey] = replacedCRL{time.Now(), what}
	pub.cfg.Log.Error("ALARM: " + what)
}

// forget drops failures of CRLs that are no longer in the future.
func (f *aheadCRLs) forget(still []ca.CRLRecord) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for k := range f.failed {
		if !slices.ContainsFunc(still, func(r ca.CRLRecord) bool { return r.CRLKey == k }) {
			delete(f.failed, k)
		}
	}
}

// FromFuture reports on CRLs that were dated in the future. replaced describes the CRLs that were replaced within the last hour. err is not
// nil while such a CRL cannot be replaced.
func (pub *Publisher) FromFuture() (replaced []string, err error) {
	f := &pub.future
	f.mu.Lock()
	defer f.mu.Unlock()

	for k, r := range f.replaced {
		if time.Since(r.at) > aheadAlarmLifetime {
			delete(f.replaced, k)
			continue
		}
		replaced = append(replaced, r.what)
	}

	slices.Sort(replaced)
	for _, e := range f.failed {
		return replaced, e
	}

	return replaced, nil
}
