package sets

import (
	"cmp"
	"context"
	"encoding/json/v2"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"chancery/audit/archive"
	"chancery/internal/redolog"
	"chancery/internal/safefile"
)

// progress records what a destination has received. It is kept in a file, so that a restart continues the set.
type progress struct {
	Address   string    `json:"address"`
	Set       string    `json:"set"` // "": there is none to continue
	Made      time.Time `json:"made"`
	Size      int64     `json:"size"`
	Ledger    string    `json:"ledger"`
	Disasters Disasters `json:"disasters"`
	Keys      string    `json:"keys"`
	Secret    string    `json:"secret"`

	Parts    []uint32 `json:"parts,omitempty"`   // their CRC-32
	Settings uint32   `json:"settings,omitzero"` // see [Source.settingsSum]

	Damage   string    `json:"damage,omitzero"`    // what was wrong with the database when the set was made
	LastGood time.Time `json:"last_good,omitzero"` // when the last set without damage was made

	Updates int                 `json:"updates"` // attempts so far
	Updated time.Time           `json:"updated"`
	Sent    map[string]position `json:"sent"`
	Redo    redolog.Position    `json:"redo"`
	Stale   bool                `json:"stale"`          // a new set is due
	Alone   bool                `json:"alone,omitzero"` // no older set leads to this one, so it needs a second snapshot

	Behind time.Time `json:"behind,omitzero"` // [State.Complete] while updates fail, so that a restart does not hide that
}

// continuesAs reports whether another set is of the same history, and for the same recovery keys.
func (p progress) continuesAs(next progress) bool {
	return p.Set != "" && p.Ledger == next.Ledger && p.Disasters == next.Disasters && p.Keys == next.Keys
}

// isAmong reports whether the files in the set's folder include its label and all its parts.
func (p progress) isAmong(files []string) bool {
	for n := 0; int64(n)*partSize < p.Size; n++ {
		if !slices.Contains(files, partName("", n)) {
			return false
		}
	}
	return slices.Contains(files, labelFile)
}

// site is a destination with what it has.
type site struct {
	Destination
	file  string // of its progress
	node  string
	place *withTimeout // the destination's, with a limit on the time

	// removing has a limit of its own, so that updates continue while a large folder is slowly pruned.
	removing withTimeout

	// These are guarded by Keeper.writing.
	wroteAlone bool      // the last set needed a second snapshot
	reread     time.Time // when a part was last found intact
	nextPart   int

	sending     sync.Mutex // is held while the progress changes
	askedForSet time.Time  // guarded by sending

	mu       sync.Mutex
	has      progress
	observed State // the fields that has lacks
	outdated bool  // has is of the history before a recovery
}

// openSite reads the progress of a destination. If that is missing, damaged or about another place, a new set is due.
func openSite(d Destination, stateDir, node string) *site {
	s := &site{Destination: d, node: node, place: &withTimeout{place: d.Place, limit: answerTime}}
	s.removing.limit = answerTime
	s.file = filepath.Join(stateDir, "backup-"+d.Name+".json")
	text, err := os.ReadFile(s.file)
	if err == nil {
		err = json.Unmarshal(text, &s.has)
	}
	if err != nil || s.has.Address != d.Address {
		s.has = progress{}
	}
	s.observed.Complete = cmp.Or(s.has.Behind, time.Now())
	return s
}

// locate notes whether the destination shares a disk with the CA, which changes when a share is mounted or unmounted. A place that does
// not answer fails the other checks.
func (s *site) locate(ctx context.Context) {
	if s.SameDisk == nil {
		return
	}
	sameDisk, err := inTime(ctx, s.place, s.SameDisk)
	if err != nil {
		return
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.observed.SameDisk = sameDisk
}

func (s *site) newest() progress {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.has
}

// save replaces the progress. The caller holds s.sending.
func (s *site) save(p progress) error {
	text, err := json.Marshal(p)
	if err != nil {
		return err
	}
	if err := safefile.Write(s.file, text, 0o600); err != nil {
		return fmt.Errorf("noting what the backup has: %w", err)
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.has = p
	return nil
}

// begin has the updates go to a new set, whose snapshot was taken after a time.
func (s *site) begin(set string, p progress, after time.Time) error {
	s.sending.Lock()
	defer s.sending.Unlock()

	p.Address = s.Address
	p.Set = set
	p.Updated = p.Made
	p.LastGood = p.Made
	if p.Damage != "" {
		p.LastGood = s.newest().LastGood
	}

	// The previous set may have had updates while the snapshot was written.
	if after.After(s.state().Complete) {
		s.noteComplete(after)
	}
	_ = s.setUpdateFailure(nil) // the previous failure concerned the previous set
	if err := s.save(p); err != nil {
		return err
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.outdated = false
	return nil
}

// errEmptied means that a folder has none of its sets.
var errEmptied = errors.New("has lost all its backups; mount it, or run chancery backup --start-over if it was emptied on purpose")

// ErrPutBack means that a destination has a later history of this node than the node itself.
var ErrPutBack = errors.New("has newer data than this node, which seems to have been restored from a copy")

// distrust notes that a new set is begun. If that fails half way, the place may have a newer set than the set that gets the updates, so a
// set stays due until a set has succeeded.
func (s *site) distrust() error {
	s.sending.Lock()
	defer s.sending.Unlock()

	has := s.newest()
	if has.Set == "" || has.Stale {
		return nil
	}
	has.Stale = true
	return s.save(has)
}

// check compares the place with what this node has sent there. It gives up a set that is gone, or lacks a part.
func (s *site) check(ctx context.Context) error {
	s.sending.Lock()
	defer s.sending.Unlock()

	has := s.newest()
	if has.Set == "" {
		return nil
	}
	return s.compare(ctx, has)
}

// bucketRereadInterval is long because a bucket guards its objects itself, and charges for each byte that is read.
const bucketRereadInterval = time.Hour

// rereadPart reads the next part of the set again, and gives up the set if that has changed. The caller holds Keeper.writing.
func (s *site) rereadPart(ctx context.Context) error {
	has := s.newest()
	_, isFolder := s.Place.(Folder)
	if len(has.Parts) == 0 || !isFolder && time.Since(s.reread) < bucketRereadInterval {
		return nil
	}

	n := s.nextPart % len(has.Parts)
	part, err := s.place.Get(ctx, partName(has.Set, n))
	if err != nil && !errors.Is(err, archive.ErrAltered) {
		return fmt.Errorf("reading backup %s again: %w", has.Set, err)
	}
	if crc32.ChecksumIEEE(part) == has.Parts[n] {
		s.reread = time.Now()
		s.nextPart++
		return nil
	}

	s.sending.Lock()
	defer s.sending.Unlock()
	return errors.Join(fmt.Errorf("backup %s: %w", has.Set, ErrDamaged), s.save(progress{}))
}

// compare is [site.check] for a caller who holds s.sending.
func (s *site) compare(ctx context.Context, has progress) error {
	files, err := s.place.List(ctx, has.Set)
	if err != nil {
		return fmt.Errorf("checking backup %s: %w", has.Set, err)
	}

	later, err := s.laterSet(ctx, has)
	if err != nil {
		return err
	}
	next := fmt.Sprintf("%s%06d", updatePrefix, has.Updates)
	if later == "" && slices.ContainsFunc(updatesAmong(files), func(name string) bool { return name >= next }) {
		later = has.Set
	}

	// The node's files were restored from a copy. A new set would bury the only record of what happened after that copy.
	if later != "" {
		return fmt.Errorf("backup %s %w", later, ErrPutBack)
	}

	if has.isAmong(files) {
		return nil
	}
	if err := s.checkMounted(ctx); err != nil {
		return err
	}
	return s.save(progress{})
}

// laterSet returns the newest set that this node has written after the set that it knows of, or "".
func (s *site) laterSet(ctx context.Context, has progress) (string, error) {
	all, err := names(ctx, s.place)
	if err != nil {
		return "", err
	}

	for _, name := range all {
		if numberOf(name) <= numberOf(has.Set) {
			break
		}

		// A higher number alone is not enough: the known set may have been written while the share was not mounted.
		set, err := Read(ctx, s.place, name)
		ofThisNode := err == nil && set.Ledger == has.Ledger && set.Node == s.node
		isLater := ofThisNode && set.Recoveries >= has.Disasters.Recoveries && !set.Made.Before(has.Made)

		// An attempt that seemed to fail may have left a set, but has sent no updates there.
		if isLater && (!has.Stale || hasUpdates(ctx, s.place, name)) {
			return name, nil
		}
	}
	return "", nil
}

// checkMounted refuses a folder that has lost all its sets. That is how a share looks which is not mounted, and a new set would
// then stay on this machine.
func (s *site) checkMounted(ctx context.Context) error {
	if _, isFolder := s.Place.(Folder); !isFolder {
		return nil
	}

	all, err := names(ctx, s.place)
	if err == nil && len(all) == 0 {
		return fmt.Errorf("the folder %s %w", s.Address, errEmptied)
	}
	return err
}

// setFailure notes the outcome of a set or a check, and returns the previous one.
func (s *site) setFailure(err error) (previous error) {
	s.mu.Lock()
	defer s.mu.Unlock()

	previous = s.observed.Err
	s.observed.Err = err
	return previous
}

// setUpdateFailure notes the outcome of an update, and returns the previous one.
func (s *site) setUpdateFailure(err error) (previous error) {
	s.mu.Lock()
	defer s.mu.Unlock()

	previous = s.observed.UpdateErr
	s.observed.UpdateErr = err
	return previous
}

// noteComplete notes that the destination has all changes up to a time.
func (s *site) noteComplete(at time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()

	s.observed.Complete = at
}

// rememberBehind saves since when updates have failed, or that they no longer do. The caller holds s.sending.
func (s *site) rememberBehind() error {
	var behind time.Time
	if st := s.state(); st.UpdateErr != nil {
		behind = st.Complete
	}

	has := s.newest()
	if has.Behind.Equal(behind) {
		return nil
	}
	has.Behind = behind
	return s.save(has)
}

func (s *site) state() State {
	s.mu.Lock()
	defer s.mu.Unlock()

	st := s.observed
	st.Name = s.Name
	if s.outdated {
		return st
	}

	st.Set = s.has.Set
	st.Made = s.has.Made
	st.Size = s.has.Size
	st.Damage = s.has.Damage
	st.LastGood = s.has.LastGood
	return st
}
