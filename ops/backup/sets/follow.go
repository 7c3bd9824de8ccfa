package sets

import (
	"context"
	"fmt"
	"time"
)

const (
	// followInterval is how soon a decision is sent. It leaves time for several attempts within the minute that the manual promises.
	followInterval = 5 * time.Second
	// quietInterval is how long other lines wait. They only let a recovery revoke the certificates that it cannot bring back.
	quietInterval = time.Minute
)

// follow sends updates to a destination until ctx is done, and a last update then.
func (k *Keeper) follow(ctx context.Context, s *site) {
	ticker := time.NewTicker(followInterval)
	defer ticker.Stop()

	for {
		select {
		case <-ctx.Done():
			last, cancel := context.WithTimeout(context.WithoutCancel(ctx), followInterval)
			defer cancel()
			k.update(last, s, true)
			return
		case <-ticker.C:
			k.update(ctx, s, false)
		}
	}
}

// update brings the journals at a destination up to date. Unless all is set, lines other than decisions may wait.
func (k *Keeper) update(ctx context.Context, s *site, all bool) {
	s.sending.Lock()
	defer s.sending.Unlock()

	var err error
	for more := true; more && err == nil; {
		more, err = k.sendUpdate(ctx, s, all)
	}

	// A place that stays unavailable is logged once, and not at each attempt.
	if first := s.setUpdateFailure(err); first && ctx.Err() == nil {
		k.cfg.Log.Error("ALARM: the backup lacks the newest decisions", "to", s.Name, "err", err)
	}
}

func (k *Keeper) sendUpdate(ctx context.Context, s *site, all bool) (more bool, err error) {
	has := s.newest()
	if has.Set == "" || has.Ledger != k.cfg.Source.Ledger {
		return false, nil
	}
	g, err := k.cfg.Source.growthSince(has.Sent)
	if err != nil {
		return false, err
	}
	if g.rewritten && !has.Stale {
		has.Stale = true
		if err := s.save(has); err != nil {
			return false, err
		}
	}

	now := time.Now()
	mayWait := !all && !g.decided && !g.more && now.Sub(has.Updated).Abs() < quietInterval
	if len(g.tails) == 0 || mayWait {
		return false, nil
	}

	keys, err := k.cfg.Keys()
	if err != nil {
		return false, err
	}
	encrypted, err := update{Secret: has.Secret, Made: now.UTC(), Tails: g.tails}.encrypt(keys.Recipients)
	if err != nil {
		return false, err
	}

	// An update that went into the empty folder of an unmounted share would leave a gap. An update from a machine that was reverted to a
	// snapshot would overwrite the true lines.
	if err := s.compare(ctx, has); err != nil {
		return false, err
	}
	if s.newest().Set == "" {
		select {
		case k.setGone <- struct{}{}:
		default:
		}
		return false, fmt.Errorf("set %s is gone", has.Set)
	}

	// The attempt is counted first. So the place never has an update that this node does not know of, unless its files were restored.
	name := updateName(has.Set, has.Updates)
	has.Updates++
	if err := s.save(has); err != nil {
		return false, err
	}
	if err := putChecked(ctx, s.place, name, encrypted); err != nil {
		return false, err
	}

	has.Sent = g.positions
	has.Updated = now
	return g.more, s.save(has)
}
