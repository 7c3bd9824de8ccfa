package sets

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"chancery/internal/redolog"
)

const (
	// followInterval is how soon a decision is sent.
	followInterval = 5 * time.Second
	// quietInterval is how long other changes wait. It leaves time for several attempts within the minute that the manual promises.
	quietInterval = 20 * time.Second
)

// every calls fn now and at each [followInterval], until ctx is done.
func every(ctx context.Context, fn func()) {
	ticker := time.NewTicker(followInterval)
	defer ticker.Stop()

	for {
		fn()
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
	}
}

// SendLastUpdate brings all destinations up to date once [Keeper.Run] has returned and nothing is written any more.
func (k *Keeper) SendLastUpdate() {
	ctx, cancel := context.WithTimeout(context.Background(), followInterval)
	defer cancel()

	var sending sync.WaitGroup
	for _, s := range k.sites {
		sending.Go(func() { k.update(ctx, s, true) })
	}
	sending.Wait()
}

// update brings a destination up to date. Unless all is set, changes other than decisions may wait.
func (k *Keeper) update(ctx context.Context, s *site, all bool) {
	s.sending.Lock()
	defer s.sending.Unlock()

	var err error
	for more := true; more && err == nil; {
		more, err = k.sendUpdate(ctx, s, all)
	}

	previous := s.setUpdateFailure(err)
	_ = s.rememberBehind() // other checks report a disk that fails

	// A place that stays unavailable is logged once, and not at each attempt. A gap is usual after an upgrade, and a new set closes it.
	if isOutage(err) && !isOutage(previous) && ctx.Err() == nil {
		k.cfg.Log.Error("ALARM: the backup lacks the newest changes", "to", s.Name, "err", err)
	}

	// A set that has failed must not wait for its next attempt once that can succeed, or once updates depend on it.
	outageEnded := isOutage(previous) && !isOutage(err)
	gapOpened := previous == nil && errors.Is(err, redolog.ErrGap)
	if s.state().Err != nil && (outageEnded || gapOpened) {
		k.wake()
	}
}

func isOutage(updateErr error) bool { return updateErr != nil && !errors.Is(updateErr, redolog.ErrGap) }

func (k *Keeper) sendUpdate(ctx context.Context, s *site, all bool) (more bool, err error) {
	has := s.newest()
	if has.Set == "" || has.Ledger != k.cfg.Source.Ledger {
		return false, nil
	}
	read := time.Now()
	g, err := k.cfg.Source.growthSince(ctx, has)
	if err != nil {
		return false, err
	}

	if g.rewritten || errors.Is(g.redoErr, redolog.ErrGap) {
		if err := k.askForNewSet(s); err != nil {
			return false, err
		}
		has = s.newest()
	}

	now := time.Now()
	mayWait := !all && !g.decided && !g.more && now.Sub(has.Updated).Abs() < quietInterval
	if !g.isEmpty() {
		if mayWait {
			return false, g.redoErr
		}
		if err := k.checkContinues(ctx, s, has); err != nil {
			return false, err
		}
		if err := k.putUpdate(ctx, s, has, g, now); err != nil {
			return false, err
		}
	}

	if !g.more && g.redoErr == nil {
		s.noteComplete(read)
	}
	return g.more, g.redoErr
}

// askForNewSet notes that updates cannot keep a set current any more. The caller holds s.sending.
func (k *Keeper) askForNewSet(s *site) error {
	has := s.newest()
	if has.Stale {
		return nil
	}
	has.Stale = true
	if err := s.save(has); err != nil {
		return err
	}

	// While a node without backup.to writes, each new set soon has a gap too.
	if time.Since(s.askedForSet) >= checkInterval {
		s.askedForSet = time.Now()
		k.wake()
	}
	return nil
}

// checkContinues refuses to update a set that is not as this node left it. An update that went into the empty folder of an unmounted
// share would leave a gap. An update from a machine that was reverted to a snapshot would overwrite the true lines.
func (k *Keeper) checkContinues(ctx context.Context, s *site, has progress) error {
	if err := s.compare(ctx, has); err != nil {
		return err
	}
	if s.newest().Set == "" {
		k.wake()
		return fmt.Errorf("set %s is gone", has.Set)
	}
	return nil
}

// putUpdate stores an update and its copy, and then the checkpoint that proves how far they reach.
func (k *Keeper) putUpdate(ctx context.Context, s *site, has progress, g growth, now time.Time) error {
	keys, err := k.cfg.Keys()
	if err != nil {
		return err
	}
	u := update{Secret: has.Secret, Set: has.Made, Made: now.UTC(), Tails: g.tails, Redo: g.redo}
	encrypted, err := u.encrypt(keys.Recipients)
	if err != nil {
		return err
	}

	// The attempt is counted first. So the place never has an update that this node does not know of, unless its files were restored.
	name := updateName(has.Set, has.Updates)
	has.Updates++
	if err := s.save(has); err != nil {
		return err
	}
	for _, name := range []string{name, copyOf(name)} {
		if err := putChecked(ctx, s.place, name, encrypted); err != nil {
			return err
		}
	}
	if g.checkpoint != "" {
		name := checkpointName(has.Set, has.Updates)
		for _, name := range []string{name, name + copySuffix} {
			if err := putChecked(ctx, s.place, name, g.checkpointFile); err != nil {
				return err
			}
		}
	}

	has.Sent = g.positions
	has.Redo = g.redoPosition
	has.Updated = now
	return s.save(has)
}
