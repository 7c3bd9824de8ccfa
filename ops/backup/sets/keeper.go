package sets

import (
	"context"
	"crypto/rand"
	"encoding/json/v2"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"log/slog"
	"os"
	"path"
	"slices"
	"sync"
	"time"

	"filippo.io/age"

	"chancery/hsmstore/hsmapi"
	"chancery/internal/redolog"
)

const (
	// Interval is the time between two sets.
	Interval = 24 * time.Hour
	// checkInterval is how often a place is looked at.
	checkInterval = time.Minute
	// firstRetry is how soon a set that has failed is tried again. The pause doubles, because each attempt copies the database.
	firstRetry = 15 * time.Second
	// longestPause limits that doubling, and urgentPause does so while changes are not being backed up.
	longestPause = 10 * time.Minute
	urgentPause  = MaxLoss / 2
	// alwaysKept is how many sets outlast their age, so that a clock which jumps ahead does not delete them all.
	alwaysKept = 7
)

// Destination is a place listed in the configuration file.
type Destination struct {
	Name    string
	Address string // the folder, or the bucket with its prefix
	Place   Place

	// SameDisk reports whether the place would be lost with the CA. It may hang on a share. It is nil if that need not be asked.
	SameDisk func() (bool, error)
}

// Keys are the public halves of the recovery keys.
type Keys struct {
	Recipients []age.Recipient
	Text       string // changes whenever they do
}

// Config of a [Keeper].
type Config struct {
	Source       Source
	Destinations []Destination
	Keys         func() (Keys, error) // reads the keys again
	Keep         time.Duration        // how long a folder keeps a set
	StateDir     string               // where the keeper notes what each destination has
	Log          *slog.Logger
}

// Keeper writes the sets of one node, and keeps them current. It is safe for concurrent use.
type Keeper struct {
	cfg   Config
	sites []*site

	writing  sync.Mutex    // one set at a time
	needsSet chan struct{} // wakes Run, because updates cannot continue until there is a new set

	holding sync.Mutex
	hold    redoHold
}

// NewKeeper returns a keeper that continues the sets which it wrote before a restart.
func NewKeeper(ctx context.Context, cfg Config) *Keeper {
	ctx, cancel := context.WithTimeout(ctx, followInterval) // a share may hang
	defer cancel()

	k := &Keeper{cfg: cfg, needsSet: make(chan struct{}, 1)}
	disasters, unknown := cfg.Source.Disasters(ctx) // each check reports the error
	for _, d := range cfg.Destinations {
		s := openSite(d, cfg.StateDir, cfg.Source.Node)
		s.outdated = s.has.Ledger != cfg.Source.Ledger || unknown == nil && s.has.Disasters != disasters
		s.locate(ctx)
		k.sites = append(k.sites, s)
	}
	return k
}

func (k *Keeper) wake() {
	select {
	case k.needsSet <- struct{}{}:
	default:
	}
}

// States lists the destinations in the order of the configuration file. k may be nil.
func (k *Keeper) States() (out []State) {
	if k == nil {
		return nil
	}
	for _, s := range k.sites {
		out = append(out, s.state())
	}
	return out
}

// Run writes a set whenever a set is due, and sends updates in between, until ctx is done. Failures are logged and tried again.
func (k *Keeper) Run(ctx context.Context) error {
	if len(k.sites) == 0 {
		return nil
	}

	// Each destination has its own updates, so that neither a long set nor a slow place delays a revocation.
	var running sync.WaitGroup
	defer running.Wait()
	for _, s := range k.sites {
		running.Go(func() {
			every(ctx, func() { k.update(ctx, s, false) })
		})
		if k.cfg.Source.Archive != nil {
			running.Go(func() { k.followArchive(ctx, s) })
		}
	}
	running.Go(func() {
		every(ctx, func() { _ = k.trimRedo(ctx, time.Now()) }) // other checks report a database that fails
	})

	k.removeLeftovers()

	for failures := 0; ; {
		began := time.Now()
		copied := k.writeDue(ctx, began)

		failing := slices.DeleteFunc(k.States(), func(st State) bool { return st.Err == nil })
		failures++
		if len(failing) == 0 {
			failures = 0
		}
		urgent := !copied || slices.ContainsFunc(failing, awaitsSet)

		select {
		case <-ctx.Done():
			return nil
		case <-k.needsSet:
		case <-time.After(pauseAfter(failures, time.Since(began), urgent)):
		}
	}
}

// removeLeftovers deletes the unencrypted copy of the database that a crash may have left.
func (k *Keeper) removeLeftovers() {
	k.writing.Lock()
	defer k.writing.Unlock()

	if err := os.RemoveAll(k.cfg.Source.workFolder()); err != nil {
		k.cfg.Log.Warn("a copy of the database could not be removed", "err", err)
	}
}

// awaitsSet reports whether a destination gets no changes until it has a new set. While it refuses updates, their success wakes
// [Keeper.Run].
func awaitsSet(st State) bool { return st.Set == "" || errors.Is(st.UpdateErr, redolog.ErrGap) }

// pauseAfter returns the time until the next check, after so many failures in a row. Sets get at most a fifth of the time, unless they
// take longer than that allows.
func pauseAfter(failures int, took time.Duration, urgent bool) time.Duration {
	pause := checkInterval
	if failures > 0 {
		pause = firstRetry << min(failures-1, 10)
	}
	if failures > 0 && urgent {
		pause = min(pause, urgentPause)
	}
	return min(max(pause, 4*took), longestPause)
}

// WriteNow writes a set to every destination. Their states say how it went.
//
// Unless startOver is set, it leaves out a place that cannot be read or knows a later history, and a folder that has lost all its sets.
func (k *Keeper) WriteNow(ctx context.Context, startOver bool) []State {
	k.writing.Lock()
	defer k.writing.Unlock()

	var to []*site
	for _, s := range k.sites {
		_, err := k.isDue(ctx, s, time.Now())
		if err == nil || startOver {
			to = append(to, s)
			continue
		}
		k.noteOutcome(ctx, s, err)
	}

	k.write(ctx, to)
	return k.States()
}

// writeDue reports whether it has attempted a set.
func (k *Keeper) writeDue(ctx context.Context, now time.Time) bool {
	k.writing.Lock()
	defer k.writing.Unlock()

	var due []*site
	for _, s := range k.sites {
		isDue, err := k.isDue(ctx, s, now)
		if isDue {
			due = append(due, s)
			continue
		}
		k.noteOutcome(ctx, s, err)
	}
	k.write(ctx, due)
	return len(due) > 0
}

// isDue reports whether a destination needs a new set.
func (k *Keeper) isDue(ctx context.Context, s *site, now time.Time) (bool, error) {
	s.locate(ctx)
	keys, err := k.cfg.Keys()
	if err != nil {
		return false, err
	}
	disasters, err := k.cfg.Source.Disasters(ctx)
	if err != nil {
		return false, err
	}

	// After a restore or a recovery, the place is expected to know another history.
	before := s.newest()
	if before.Ledger != k.cfg.Source.Ledger {
		return true, nil
	}
	if before.Disasters != disasters {
		err := s.checkMounted(ctx)
		return err == nil, err
	}
	if err := s.check(ctx); err != nil {
		return false, err
	}
	if err := s.rereadPart(ctx); errors.Is(err, ErrDamaged) {
		k.cfg.Log.Error("ALARM: the destination has damaged a backup, so a new one is written", "to", s.Name, "err", err)
	} else if err != nil {
		return false, err
	}

	has := s.newest()
	age := now.Sub(has.Made)
	current := age >= 0 && age < Interval && !has.Stale && has.Settings == k.cfg.Source.settingsSum()
	if protected := k.cfg.Source.Protected; protected != nil {
		since := protected()
		lacksSecret := has.Made.Before(since) && !since.After(now)
		current = current && !lacksSecret
	}
	isRepaired := has.Damage != "" && k.cfg.Source.Damage() == nil
	return has.Set == "" || !current || isRepaired || has.Keys != keys.Text, nil
}

// noteOutcome records why a destination could not be given a set or be looked at, or that all is well.
func (k *Keeper) noteOutcome(ctx context.Context, s *site, err error) {
	if errors.Is(ctx.Err(), context.Canceled) {
		return
	}
	previous := s.setFailure(err)
	isNew := err != nil && (previous == nil || previous.Error() != err.Error())
	if isNew {
		k.cfg.Log.Error("ALARM: backup failed", "to", s.Name, "err", err)
	}
}

// delivery is one set on its way to one destination.
type delivery struct {
	*site
	set string
	err error
}

// write sends one set to several destinations. A destination that fails does not affect the others.
func (k *Keeper) write(ctx context.Context, to []*site) {
	began := time.Now()
	made := began.UTC().Truncate(time.Second)
	var all []*delivery
	for _, s := range to {
		d := &delivery{site: s}
		d.set, d.err = nextName(ctx, s.place, made)
		if d.err == nil {
			d.err = s.distrust()
		}
		all = append(all, d)
	}

	defer k.releaseRedo()
	written, err := k.send(ctx, all, made)
	for _, d := range all {
		if d.err == nil {
			d.err = err
		}

		// The previous set's updates then reach beyond the new snapshot, and a recovery can pass over that if it is damaged.
		previous := d.newest()
		continues := previous.continuesAs(written)
		if d.err == nil && continues {
			k.update(ctx, d.site, true)
		}

		// No update leads across a recovery, a new key or a gap in the redo log, so one damaged snapshot would lose all that follows. A
		// second one is then due at once, but not a third.
		isBridged := continues && d.state().UpdateErr == nil
		isFirstEver := previous.Set == "" && numberOf(d.set) == 1 && written.Disasters.Recoveries == 0
		isSecond := continues && previous.Alone
		begun := written
		begun.Alone = !isBridged && !isFirstEver && !isSecond
		begun.Stale = begun.Alone
		if d.err == nil {
			d.err = d.begin(d.set, begun, began)
		}
		if d.err == nil {
			// A place that seems to lose every set must not get them without a pause.
			if begun.Alone && !d.wroteAlone {
				k.wake()
			}
			d.wroteAlone = begun.Alone
		}
		k.noteOutcome(ctx, d.site, d.err)
		k.cleanUp(ctx, d, made)
	}
}

// errNowhere aborts a set that no destination accepts any more. Each destination has its own error by then.
var errNowhere = errors.New("no destination accepts the set")

// send packs a set, and stores its parts and then its label.
func (k *Keeper) send(ctx context.Context, all []*delivery, made time.Time) (progress, error) {
	accepts := func(d *delivery) bool { return d.err == nil }
	if !slices.ContainsFunc(all, accepts) {
		return progress{}, errNowhere
	}
	store := func(name func(set string) string, data []byte) error {
		for _, d := range all {
			if accepts(d) {
				d.err = putChecked(ctx, d.place, name(d.set), data)
			}
		}
		if !slices.ContainsFunc(all, accepts) {
			return errNowhere
		}
		return ctx.Err()
	}

	source := k.cfg.Source
	keys, err := k.cfg.Keys()
	if err != nil {
		return progress{}, err
	}
	disasters, err := source.Disasters(ctx)
	if err != nil {
		return progress{}, err
	}

	written := progress{Made: made, Ledger: source.Ledger, Disasters: disasters, Keys: keys.Text}
	written.Secret = k.secretFor(written)
	written.Settings = source.settingsSum()
	if damage := source.Damage(); damage != nil {
		written.Damage = damage.Error()
	}
	if written.Redo, err = k.holdRedoForNewSet(ctx); err != nil {
		return progress{}, err
	}
	checkpoint, _ := source.Checkpoint(ctx) // a new CA has none, and each update brings another

	label := Label{
		Version: version, Ledger: source.Ledger, Node: source.Node, Made: made, Recoveries: disasters.Recoveries,
		Damaged: written.Damage != "",
	}
	parts := &partWriter{store: func(n int, part []byte) error {
		written.Parts = append(written.Parts, crc32.ChecksumIEEE(part))
		return store(func(set string) string { return partName(set, n) }, part)
	}}
	if written.Sent, err = source.pack(ctx, parts, innerLabel{Label: label, Secret: written.Secret}, keys.Recipients); err != nil {
		return progress{}, err
	}
	if err := parts.flush(); err != nil {
		return progress{}, err
	}
	proof := checkpointFile(checkpoint, disasters.Recoveries, made, source.Secret)
	if err := store(func(set string) string { return checkpointName(set, 0) }, proof); err != nil {
		return progress{}, err
	}

	label.Parts = parts.parts
	label.Size = parts.size
	label.Checksum = label.checksum()
	text, err := json.Marshal(label)
	if err != nil {
		return progress{}, err
	}
	for _, file := range []string{labelFile, copyOf(labelFile)} {
		if err := store(func(set string) string { return path.Join(set, file) }, text); err != nil {
			return progress{}, err
		}
	}

	written.Size = parts.size
	return written, nil
}

// secretFor keeps the secret of the previous set, so that the updates of a set can be verified without that set's snapshot. A new recovery
// key gets a new secret, because the holder of the previous key knows it.
func (k *Keeper) secretFor(next progress) string {
	for _, s := range k.sites {
		if has := s.newest(); has.continuesAs(next) {
			return has.Secret
		}
	}
	return rand.Text()
}

// cleanUp removes from a folder the set that has failed, or else the sets that are too old. Nothing is ever deleted from a bucket.
func (k *Keeper) cleanUp(ctx context.Context, d *delivery, now time.Time) {
	if d.err == nil {
		k.cfg.Log.Info("a backup was written", "to", d.Name, "set", d.set)
	}

	folder, isFolder := d.Place.(Folder)
	if !isFolder || d.set == "" || errors.Is(d.err, errNoAnswer) {
		return
	}

	err := d.removing.do(ctx, func() error {
		if d.err != nil {
			return folder.remove(d.set)
		}
		return k.prune(ctx, folder, now)
	})
	if err != nil && ctx.Err() == nil {
		k.cfg.Log.Warn("a backup that is not needed could not be removed", "from", d.Name, "err", err)
	}
}

// prune removes this node's sets that are too old, and the incomplete ones before them. Other nodes and CAs keep theirs.
func (k *Keeper) prune(ctx context.Context, folder Folder, now time.Time) error {
	all, err := names(ctx, folder)
	if err != nil {
		return err
	}

	own, tooOld := 0, false
	for _, name := range all {
		set, err := Read(ctx, folder, name)
		isOwn := err == nil && set.Ledger == k.cfg.Source.Ledger && set.Node == k.cfg.Source.Node
		if isOwn && !set.Damaged { // a damaged set needs an older one
			own++
			tooOld = own > alwaysKept && now.Sub(set.Made) > k.cfg.Keep
		}

		if tooOld && (isOwn || errors.Is(err, fs.ErrNotExist)) {
			if err := folder.remove(name); err != nil {
				return fmt.Errorf("set %s: %w", name, err)
			}
		}
	}
	return nil
}

// WriteAll writes a set to each destination now, and says for each how it went.
func (k *Keeper) WriteAll(ctx context.Context, startOver bool) (out []hsmapi.BackupSet) {
	for _, st := range k.WriteNow(ctx, startOver) {
		if errors.Is(st.Err, ErrPutBack) {
			st.Err = fmt.Errorf("%w. Stop the server and run chancery recover; --start-over would give that history up", st.Err)
		}
		if st.Err == nil && st.Damage != "" {
			st.Err = fmt.Errorf("backup %s was written, but cannot be restored without an older one: %s", st.Set, st.Damage)
		}
		if st.Err != nil {
			out = append(out, hsmapi.BackupSet{To: st.Name, Error: st.Err.Error()})
			continue
		}
		out = append(out, hsmapi.BackupSet{To: st.Name, Name: st.Set, Made: st.Made, Bytes: st.Size})
	}
	return out
}

// Backup is [Keeper.WriteAll] with the failures as an error. Without backup.to it does nothing.
func (k *Keeper) Backup(ctx context.Context) (written []hsmapi.BackupSet, err error) {
	for _, set := range k.WriteAll(ctx, false) {
		if set.Error != "" {
			err = errors.Join(err, fmt.Errorf("backup to %s: %s", set.To, set.Error))
			continue
		}
		written = append(written, set)
	}
	return written, err
}
